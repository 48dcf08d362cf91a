//! The consensus engine, on raft-rs.
//!
//! It takes messages, ticks and proposals, and returns messages, writes and committed entries. The
//! types of raft-rs are not visible outside, except for the protobuf messages that are sent and stored.

mod admission;
mod alone;
mod backlog;
mod engine_ready;
mod fingerprint;
mod handover;
mod invariants;
mod log_cache;
mod log_outline;
mod persistence;
mod raft_engine;
mod removal;
mod repair;
mod repair_peers;
mod repair_state;
mod repair_votes;
mod storage_health;

pub(crate) use alone::prepare_alone;
pub use engine_ready::EngineReady;
pub use raft_engine::{EngineConfig, PeerProgress, ProposeError, RaftEngine};
pub use repair::Lack;
pub use storage_health::StorageWait;
