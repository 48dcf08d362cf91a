//! A replicated key-value store: Raft consensus (raft-rs) and a deterministic state machine.
//!
//! ```text
//! api (gRPC) ──> driver ──Input──> replica (no IO, no clock) ─Effects──> driver ─┬─> log_store
//! transport  ──>    ^                                                            ├─> state_machine
//!                   └───────────── completions (Persisted, Applied) ─────────────┴─> transport
//! ```
//!
//! Invariants:
//! - a write is acknowledged only after it is durable on a quorum;
//! - the [`replica`] that runs in production is the same code that is simulated and model-checked;
//! - the state machine is a function of the log alone.

pub mod api;
mod backup;
pub mod bootstrap;
pub mod cli;
mod cluster_id;
pub mod command;
pub mod config;
pub mod consensus;
pub mod data_dir;
pub mod driver;
mod error;
mod exit;
pub mod layers;
mod leader_finder;
mod listeners;
pub mod log_store;
mod medium;
pub mod membership;
pub mod metrics;
mod open;
mod open_files;
mod raft_log_bridge;
mod removal;
pub mod replica;
pub mod resharding;
pub mod security;
mod server;
pub mod shard;
pub mod snapshot;
mod space;
pub mod state_machine;
pub mod transport;
pub mod types;
#[cfg(feature = "rocksdb")]
mod upgrade;
pub mod watch;

pub use config::{ConfigError, Limits, ServerConfig, Settings, SnapshotConfig, Storage};

pub use error::ServerError;
pub use exit::exit;
pub use listeners::Listeners;
pub use server::Server;
pub use space::SpaceLimits;

#[cfg(test)]
mod hostile_bytes_tests;
