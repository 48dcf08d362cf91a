//! The protocol of PostgreSQL, which other servers speak too.
//!
//! Every client talks to the server of one node only. On a standby it only reads, and only in read
//! mode `local`.
//!
//! ```text
//! servers.rs     servers that arrange their replication themselves
//! standbys.rs    servers that the harness makes a primary and its standbys
//! server_state.rs  what a server says about itself
//! failover.rs    who is promoted when the primary is gone
//! session.rs     a connection
//! encryption.rs  its TLS, in clusters that run already
//! client.rs      a worker's connection
//! errors.rs      what errors of a server mean
//! operations.rs  what each interface of a workload means here
//! ```

mod client;
mod encryption;
mod errors;
mod failover;
mod operations;
#[cfg(test)]
pub(super) mod replies;
mod server_state;
mod servers;
mod session;
mod standbys;

pub(super) use self::servers::{PATRONI, PROTOCOL};
pub(super) use self::standbys::PROTOCOL as FAILOVER;
