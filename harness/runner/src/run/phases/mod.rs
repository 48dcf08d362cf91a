//! The phases of a run on a cluster that serves, and the checks that need running nodes.

mod client_programs;
pub mod control;
pub(crate) mod convergence;
pub(crate) mod each_leader;
pub(crate) mod episode_watch;
mod expiry;
pub mod final_reads;
pub(crate) mod one_cluster;
pub(crate) mod recording;
pub mod recovery;
mod remedies;
pub mod terms;
pub(crate) mod untested_faults;
mod unused_disks;
mod versions;
