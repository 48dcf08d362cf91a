//! `harness why RUN`: finds the moment of a sealed run after which its violation was certain.
//!
//! ```text
//! the run  ────────────┬────────┬──┬─────────────> invalid
//!                      │        │  └── futures ──> all invalid
//!                      │        └───── futures ──> one is valid
//!                      └────────────── futures ──> one is valid
//! ```
//!
//! A future repeats the run up to a moment. There all faults are healed, no other begins, and threads
//! and messages get another order. A valid future proves that the violation could still be avoided.
//! Invalid ones are a sample, and prove nothing about futures that were not tried. A future that is
//! undecided, or fails in another way, counts for neither side.
//!
//! Then the futures on both sides of the moment run once more with records, which `contrast` compares.
//!
//! Free cores run the futures that come next if the current ones are all invalid. They are dropped
//! otherwise, so the result does not depend on the number of jobs.

mod bisect;
mod command;
mod contrast;
mod events;

pub(super) use command::run_with;
pub use command::{WhyArgs, run};
