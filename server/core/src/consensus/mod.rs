//! Consensus engines: raft-rs, and one for a group of one member.
//!
//! ```text
//!            ┌─ RaftEngine   mode replicated: elections, messages, quorums
//! Engine ────┤
//!            └─ SoloEngine   mode single: durable is committed
//! ```
//!
//! Both engines take messages, ticks and proposals, and return messages, writes and committed
//! entries. The replica does not know which engine it has. The types of raft-rs are not visible
//! outside, except for the protobuf messages that are sent and stored.

mod admission;
mod backlog;
mod engine;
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
mod solo_engine;
mod storage_health;

pub use engine::{Engine, EngineKind};
pub use engine_ready::EngineReady;
pub use raft_engine::{EngineConfig, PeerProgress, ProposeError, RaftEngine};
pub use repair::Lack;
pub use solo_engine::SoloEngine;
pub use storage_health::StorageWait;
