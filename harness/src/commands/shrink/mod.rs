//! `harness shrink RUN`: finds the smallest scenario that still fails.
//!
//! ```text
//! RUN/scenario.toml ──> candidates (fewer steps, shorter, fewer nodes, keys, clients, operations)
//!                           │ each run a few times, until it fails once
//!                           v
//!                       the smallest that failed ── run again ──> reproduction rate, RUN/shrunk.toml
//! ```
//!
//! Runs in real time are never exactly the same, so a candidate may succeed by chance. It is
//! therefore run several times before it is rejected, and the failure rate of the result is
//! measured and reported.
//!
//! In a sealed world a candidate always ends in the same way, so each try has another seed. The result
//! is exactly the last scenario that failed, with its seed, and therefore fails every time.
//!
//! Free cores run the tries and candidates that come next if the current try does not fail. They are
//! dropped otherwise, so the result of a sealed run does not depend on the number of jobs.

mod command;
mod ddmin;
mod minimise;
mod oracle;

pub(super) use command::shrink_with;
pub use command::{ShrinkArgs, ShrinkError, shrink};
