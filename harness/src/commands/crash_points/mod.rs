//! `harness crash-points RUN`: crashes a sealed run at every moment that matters for durability,
//! one at a time, and reports those that lose data.
//!
//! ```text
//! RUN/scenario.toml ── without a crash ──> the events of each node
//!                   ── with one more step, at one of them ──> a finding, or nothing
//! ```
//!
//! All these runs are the same up to their crash, so each moment means the same in all of them.

mod command;
mod moments;

pub(super) use command::crash_points_with;
pub use command::{CrashKind, CrashPointsArgs, Crashing, crash_points};
