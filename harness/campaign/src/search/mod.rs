//! The search of `hunt`: looks for violations until the time is up.
//!
//! ```text
//! Search ── next ──> several workloads, drawn options, and a chain of episodes ──> a run ──┬──┐
//!   ^                                                                                      │  │
//!   └── Corpus: the pairs so far; the sites in the nodes' code, and what leads to each <───┘  │
//! simulated clusters of the store, one after the other ─────> `scheduling` <──────────────────┘
//! ```
//!
//! The adapter file of the system gives all choices (`space`); no name of a system matters.
//! The `basics` come first, and most later runs are `mixed`.
//! A run is a set of `switches`, its times follow from what earlier runs have `measured`, and
//! `untried` says what no run has had.
//! `source` hands the runs to `scheduling` and learns from them,
//! and `steering` keeps the search away from known findings. The `State` is written every few seconds,
//! and a later command can continue from it.

pub mod archive;
mod basics;
mod behaviour;
mod chain;
mod corpus;
mod coverage;
mod draw;
mod driver;

mod function_coverage;
mod hunted;

pub mod confirm;
mod exploration;
mod first_start;
mod load;
mod measured;
pub mod merge;
mod mixed;
mod page;
mod places;
pub mod plan;
mod preflight;
mod scope;
mod sites;
pub mod source;
mod space;
mod spec;
mod start;
mod state;
mod status;
pub mod steering;
pub mod strategy;
mod summary;
mod switches;
mod timeouts;
mod trial;

mod untried;

pub use self::hunted::{Found, Hunted};
pub use self::spec::HuntSpec;
pub use self::start::hunt;

/// The subfolder of the results folder that holds all searches.
pub const GROUP: &str = "hunt";
