//! Synthetic histories with known verdicts, for tests and benchmarks of checkers.
//!
//! ```text
//! subject (one real object) ── simulate ──> operations, valid by construction
//!                                               └── plant ──> operations with one certain violation
//! ```
//!
//! [`generate`] simulates processes that share an object. Each operation takes effect at a random
//! time between its invocation and its completion, so the order of these times explains the
//! history. A crashed operation takes effect before its `info` (40 %), at any later time (20 %), or
//! never (40 %).
//!
//! A planted violation changes results of a valid history, where a condition holds that makes every
//! order impossible; each function in `plant` states it. Values are written once, which keeps these
//! conditions simple.
//!
//! [`databases`] simulates transactions, and [`levels`] decides by definition which isolation they
//! had. [`collection`] generates histories of a single queue, stack, set or log. [`script()`]
//! parses a history that a test writes on one line.
//!
//! All functions are pure: the same options give the same history.

#![warn(missing_docs)]

pub mod collection;
pub mod databases;
pub mod levels;
mod models;
mod plant;
mod script;
mod simulate;
mod subject;

#[cfg(test)]
mod tests;

pub use models::{SYNTHETIC, SyntheticModel, Violation, find_synthetic_model};
pub use script::parse_script;
pub use simulate::{SyntheticOptions, generate, to_events};
pub use subject::BANK_TOTAL;
