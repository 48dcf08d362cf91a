//! One run of a cluster under faults: its options, its phases, and the failures that it finds.
//!
//! This crate is internal; programs use the crate `harness`. It does not link the built-in store.

#![warn(clippy::too_many_lines)]

pub mod bundled;
pub mod embedded;
pub mod failure;
pub mod host;
pub mod node_journal;
pub mod run;
pub mod scenario;
pub mod usage;
pub mod user_file;
