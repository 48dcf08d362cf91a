//! One replica of the store, with its log, state and snapshots. This crate has no thread or socket.
//!
//! Invariants:
//! - the [`replica`] that runs in production is the same code that is tested in one process and
//!   model-checked;
//! - the state machine is a function of the log alone.

pub mod bootstrap;
pub mod cluster_id;
pub mod command;
pub mod consensus;
pub mod data_dir_error;
pub mod hostile_bytes;
pub mod log_store;
pub mod medium;
pub mod membership;
pub mod raft_log_bridge;
pub mod removal;
pub mod replica;
pub mod shard;
pub mod snapshot;
pub mod state_machine;
pub mod types;
pub mod unsynced;
pub mod watch;
