//! A running node of the store: the threads around its replicas, and its network interfaces.
//!
//! ```text
//! api (gRPC) ──> driver ──Input──> replica (no IO, no clock) ─Effects──> driver ─┬─> log_store
//! transport  ──>    ^                                                            ├─> state_machine
//!                   └───────────── completions (Persisted, Applied) ─────────────┴─> transport
//! ```
//!
//! Invariant: a write is acknowledged only after it is durable on a quorum.

pub mod api;
pub mod backup;
pub mod config;
pub mod data_dir;
pub mod driver;
pub mod error;
pub mod exit;
pub mod layers;
pub(crate) mod leader_finder;
pub mod listeners;
pub mod metrics;
pub mod open;
pub mod open_files;
mod operations;
pub mod origin;
pub mod resharding;
pub mod security;
pub mod server;
pub mod space;
pub mod transport;

#[cfg(test)]
mod hostile_bytes_tests;

pub use exit::exit;
