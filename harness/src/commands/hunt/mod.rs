//! `harness hunt`: looks for violations until the time is up.
//!
//! ```text
//! Search ── next ──> a run with random workload, faults, settings ──> Behaviour ──┐
//!   ^                                                                             │
//!   └──────────── runs with new behaviour are varied ─── learn ───────────────────┤
//! simulated clusters of the store, one after the other ────────────> Findings <───┘
//! ```
//!
//! The description of the system gives all choices (`space`); no name of a system matters.
//! Runs that show nothing new are forgotten. Combinations that no run has reached are preferred
//! (`coverage`). Violations of one kind are one finding. The `State` is written after each run, and
//! a later command can continue from it.

pub(crate) mod archive;
mod behaviour;
mod command;
mod coverage;
mod driver;
mod finding;
mod findings;
mod goals;
mod page;
mod preflight;
mod search;
mod space;
mod state;
mod summary;
mod sweep;
mod trial;

pub use command::{HuntArgs, run};
pub(crate) use command::{HuntExtras, run_with};
