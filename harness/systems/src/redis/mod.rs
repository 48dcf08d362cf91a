//! The protocol of Redis and Valkey: for any server that speaks it, for a primary with sentinels, and
//! for a cluster.
//!
//! Every client talks to the server of one node only, so that a run observes the writes that an old
//! primary acknowledges.
//!
//! ```text
//! resp.rs      the protocol
//! client.rs    a worker's connection, and what each interface of a workload means here
//! server.rs    the role that a server reports
//! compatible.rs  any server that speaks the protocol
//! sentinel.rs  a primary and replicas, watched by sentinels
//! existing.rs  servers that run already
//! cluster.rs   primaries that share the keys, each with replicas
//! ```

mod client;
mod cluster;
mod compatible;
mod existing;
#[cfg(test)]
pub(super) mod replies;
mod resp;
mod sentinel;
mod server;

pub(super) use self::cluster::PROTOCOL as CLUSTER;
pub(super) use self::compatible::PROTOCOL;
pub(super) use self::sentinel::PROTOCOL as SENTINEL;
