//! `harness replay RUN`: repeats a run with the same inputs, and prints the differences.
//!
//! The inputs are the options, the seed, and the planned faults, each with its variant and its
//! seed. The timing of threads, kernel and clock is not an input: two runs with the same inputs
//! differ in timing, and may differ in their verdict.
//!
//! In a sealed world timing is an input too, so the new run must be the same, byte for byte.

mod command;
mod differences;

pub(super) use command::replay_with;
pub use command::{ReplayArgs, ReplayError, replay};
