//! Commands that make many runs: suites, searches, crash points, and the experiments that explain a
//! failure. A *campaign* is one execution of `suite`, `hunt` or `crash-points`.
//!
//! This crate is internal; programs use the crate `harness`. It does not link the built-in store.

pub mod acceptance;
pub mod archive;
pub mod comparison;
pub mod crash_points;
mod embedded;
pub mod evaluation;
pub mod executor;
pub mod explain;
pub mod grouping;
pub mod outcome;
pub mod render;
pub mod scheduling;
pub mod search;
pub mod stored;
pub mod suites;
