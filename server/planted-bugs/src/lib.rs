//! Planted bugs: defects on purpose in the store, which show that the harness finds such defects.
//!
//! The store is correct. Each bug is a layer between two parts of a node ([`server::layers`]), which
//! changes, drops or answers the calls that it should pass on:
//!
//! ```text
//! requests, datagrams   requests of clients, and requests that go to the leader
//! replica               inputs and effects of a replica
//! raft                  the same, for bugs in the state of raft-rs
//! commands, old_state   log entries, their outcomes, and queries
//! log                   the log store
//! process               what surrounds a node: signals, its data directory, its peers
//! rare                  a replica, its state machine and its log, for the rare bugs
//! published             all of these places, for the bugs of the benchmark
//! ```
//!
//! [`Planted`] makes the layers of one node. Real nodes start with [`run`]; the simulated and the
//! model-checked nodes use the same layers.
//!
//! A build without debug assertions, such as that of the packages, has only the names of the bugs.

pub mod benchmark;
mod bug;
#[cfg(all(debug_assertions, feature = "plant"))]
mod commands;
#[cfg(all(debug_assertions, feature = "plant", feature = "store"))]
mod datagrams;
#[cfg(all(debug_assertions, feature = "plant"))]
mod log;
#[cfg(all(debug_assertions, feature = "plant"))]
mod old_state;
#[cfg(all(debug_assertions, feature = "plant"))]
mod planted;
#[cfg(all(debug_assertions, feature = "plant", feature = "store"))]
mod process;
#[cfg(all(debug_assertions, feature = "plant"))]
mod published;
#[cfg(all(debug_assertions, feature = "plant"))]
mod raft_state;
#[cfg(all(debug_assertions, feature = "plant"))]
mod rare;
#[cfg(all(debug_assertions, feature = "plant"))]
mod replica;
#[cfg(all(debug_assertions, feature = "plant"))]
mod requests;

pub use bug::RARE_BUGS;
pub use bug::{BUGS, Bug};
#[cfg(all(debug_assertions, feature = "plant"))]
pub use planted::Planted;
#[cfg(all(debug_assertions, feature = "plant", feature = "store"))]
pub use process::run;
