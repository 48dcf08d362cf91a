//! Small groups of replicas on a perfect network, one thing at a time.

mod cluster;
mod elections;
mod late;
mod leases;
mod lost_tail;
mod membership;
mod repair;
mod sessions;
mod single;
mod snapshots;
mod storage;
mod transfer;
mod versions;
