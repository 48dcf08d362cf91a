//! Sends Raft messages and snapshots between the nodes of a cluster.
//!
//! ```text
//! core thread ──PeerLinks──> a peer's queue ──> PeerLink task ──gRPC──> PeerService ──> inbox
//! ```
//!
//! Each node opens one stream to each peer and sends on it. It receives messages on the streams
//! that the peers opened. Before that the two nodes exchange handshakes, and store each other's
//! incarnation if necessary (see [`server_core::bootstrap`]). Forwarded requests of clients use the same
//! connection.
//!
//! ```text
//! SnapshotSender ──handshake, offer──>  SnapshotReceiver ──> staging ──> SnapshotInbox
//!                <──resume position──
//!                ──chunks──────────>
//!                <──received────────
//! ```
//!
//! Snapshots have connections of their own, so that messages need not wait behind them.
//!
//! Invariants:
//! - messages may be lost, but are never corrupted or accepted from another cluster: the handshake
//!   names protocol, cluster, sender and receiver, and each message must match it. Its header has
//!   the cluster's identity, which both sides compare (`bootstrap/admission.rs`);
//! - a node that is neither in `--peers` nor in a known configuration is admitted only if it knows
//!   one of this cluster's founders (`meet_header.rs`);
//! - a node whose data is not that of the member it claims to be gets no messages, and none are
//!   accepted from it. Messages that it sent before it lost its data are dropped after it has come
//!   back;
//! - the core thread never waits for the network: a full queue drops the newest message, and
//!   reports that;
//! - nothing is queued while there is no connection, because old messages are useless after a
//!   partition;
//! - a connection that is silent for two seconds counts as broken, and a new one is tried at least
//!   twice a second.

mod credentials;
mod directory;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod handshake;
mod meet_header;
mod message;
mod peer_link;
mod peer_links;
mod peer_service;
mod snapshot_offer;
mod snapshot_receiver;
mod snapshot_sender;
#[cfg(test)]
mod snapshot_tests;
mod stored_addresses;
mod transfer;

pub use credentials::PeerCredentials;
pub use directory::{Advertised, Directory};
pub use handshake::{Introduction, PeerServiceConfig};
pub use peer_links::{PeerConnections, PeerLinks, PeersConfig, TransportError};
pub use peer_service::PeerService;
pub use snapshot_receiver::SnapshotInbox;
pub use snapshot_sender::{PeerEndpoints, SnapshotSender};
pub use transfer::{Transfer, TransferError, TransferOptions};

/// Version of the peers' protocol.
pub const PEER_FORMAT: u32 = 2;

/// Maximum size of a frame: one message with the largest batch of entries that a replica sends, plus a margin.
const FRAME_BYTES_MAX: usize = 64 << 20;

/// HTTP/2 flow-control window of a stream: bytes that may be in flight unacknowledged.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
