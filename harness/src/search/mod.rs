//! The search of `hunt`: looks for violations until the time is up.
//!
//! ```text
//! Search ── next ──> several workloads, drawn options, and a chain of episodes ──> a run ──┬──┐
//!   ^                                                                                      │  │
//!   └── Corpus: the pairs so far; the sites in the nodes' code, and what leads to each <───┘  │
//! simulated clusters of the store, one after the other ─────> Findings <──────────────────────┘
//!                                                                └── explain ──> a bug report for each
//! ```
//!
//! The description of the system gives all choices (`space`); no name of a system matters.
//! A run is a set of `switches`, its times follow from what earlier runs have `measured`, and
//! `untried` says what no run has had.
//! `intake` takes each run that ends, `triage` isolates triggers between the other runs,
//! and `steering` keeps the search away from known findings. The `State` is written every few seconds,
//! and a later command can continue from it.

mod acceptance;
mod alone;
pub(crate) mod archive;
mod behaviour;
#[cfg(all(debug_assertions, feature = "planted-bugs"))]
pub(crate) mod benchmark;
mod bug_report;
mod chain;
mod controls;
mod corpus;
mod coverage;
mod draw;
mod driver;
mod explain;

mod finding;
mod findings;
mod function_coverage;
mod goals;
mod hunted;

pub(crate) mod confirm;
mod intake;
mod junit;
mod load;
mod maps;
mod measured;
pub(crate) mod merge;
mod occurrences;
mod page;
mod places;
mod plan;
mod preflight;
mod scope;
#[cfg(feature = "simulation")]
mod simulated;
mod sites;
mod space;
mod spec;
mod start;
mod state;
mod status;
mod steering;
mod strategy;
mod summary;
mod switches;
mod terminal;
mod test_commands;
mod triage;
mod trial;

mod unjudged;
mod untried;

pub use self::hunted::{Found, Hunted};
pub use self::spec::HuntSpec;
pub(crate) use self::start::hunt;

/// Name of the folder with all searches, in that of the results.
pub(crate) const GROUP: &str = "hunt";
