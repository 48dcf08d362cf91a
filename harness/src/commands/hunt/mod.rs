//! `harness hunt`: looks for violations until the time is up.
//!
//! ```text
//! Search ── next ──> a run with random workload, faults, settings ──> behaviour, reach, sites ──┐
//!   ^           └──> an earlier run again, with a strike at one of its sites ──┘                │
//!   └──────────── new behaviour is varied, rare sites are struck ─── learn ─────────────────────┤
//! simulated clusters of the store, one after the other ─────> Findings <────────────────────────┘
//!                                                                └── explain ──> a letter for each
//! ```
//!
//! The description of the system gives all choices (`space`); no name of a system matters.
//! Runs that show nothing new are forgotten. Combinations that no run has reached are preferred
//! (`coverage`). Violations of one kind are one finding. The `State` is written every few seconds, and
//! a later command can continue from it.

pub(crate) mod archive;
mod behaviour;
mod command;
mod costs;
mod coverage;
mod driver;
mod explain;
mod finding;
mod findings;
mod goals;
mod junit;
mod letter;
mod merge;
mod page;
mod preflight;
mod reach;
mod routes;
mod search;
mod severity;
mod sites;
mod space;
mod state;
mod status;
mod strikes;
mod summary;
mod sweep;
mod trial;

pub(crate) use command::{GROUP, HuntExtras, run_with};
pub use command::{HuntArgs, run};
pub(crate) use finding::kind as violation_kind;
pub(crate) use merge::merge;
