//! The search of `hunt`: looks for violations until the time is up.
//!
//! ```text
//! Search ── next ──> a run with random workload, faults, settings ──┬──> behaviour, coverage, ───┐
//!   ^           └──> an earlier run again, with triggered faults ───┘    injection points        │
//!   └──────────── new behaviour is varied, rare injection points get faults ─── learn ───────────┤
//! simulated clusters of the store, one after the other ─────> Findings <─────────────────────────┘
//!                                                                └── explain ──> a bug report for each
//! ```
//!
//! The description of the system gives all choices (`space`); no name of a system matters.
//! Runs that show nothing new are forgotten. Combinations that no run has reached are preferred
//! (`coverage`). `triage` files each failed run under a finding, by experiments between the other runs,
//! and `steering` keeps the search away from accepted ones. The `State` is written every few seconds,
//! and a later command can continue from it.

mod acceptance;
pub(crate) mod archive;
mod behaviour;
mod bug_report;
mod controls;
mod costs;
mod coverage;
mod driver;
mod explain;
mod file_crashes;
mod finding;
mod findings;
mod function_coverage;
mod goals;
mod hunted;
mod injection_points;
mod junit;
pub(crate) mod merge;
mod page;
mod preflight;
mod severity;
#[cfg(feature = "simulation")]
mod simulated;
mod space;
mod spec;
mod start;
mod state;
mod status;
mod steering;
mod strategy;
mod summary;
mod sweep;
mod terminal;
mod triage;
mod trial;
mod triggered_faults;
mod unjudged;

pub use self::hunted::{Found, Hunted};
pub use self::spec::HuntSpec;
pub(crate) use self::start::hunt;

/// Name of the folder with all searches, in that of the results.
pub(crate) const GROUP: &str = "hunt";
