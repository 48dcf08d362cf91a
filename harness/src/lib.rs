//! A test harness for replicated stores: runs a cluster, injects faults, records every operation,
//! and checks the history. An ordinary test can run your own server under faults:
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use harness::RunSpec;
//!
//! harness::embed!();
//!
//! #[test]
//! fn acknowledged_writes_survive_kills_and_partitions() {
//!     // The file says how a node starts, and names a client; `breakwater init` writes one.
//!     let finished = RunSpec::new("tests/system.toml")
//!         .workload("register")
//!         .faults("kill,partition")
//!         .nodes(3)
//!         .time_limit(Duration::from_secs(15), Duration::from_secs(3))
//!         .run()
//!         .unwrap_or_else(|error| panic!("{error}"));
//!     finished.assert_valid();
//!     assert!(finished.results.checks.iter().any(|check| check.name == "linearizable"));
//! }
//! ```
//!
//! With `default-features = false` the crate needs neither RocksDB nor a C++ compiler. [`HuntSpec`],
//! [`ShrinkSpec`] and [`WhySpec`] search and explain in the same way, and a [`Registry`] adds clients,
//! workloads and checkers in Rust. `docs/guides/rust.md` is the manual, and `docs/reference/stability.md` names the
//! interfaces to take.
//!
//! `ARCHITECTURE.md` draws the layers of this crate, and `layers.rs` keeps imports from pointing upwards.
//!
//! Invariants: the harness knows a system only by its processes and its wire protocol. The `server`
//! crate is used in three places only: the hidden command `node`, `exec RUN -- server ...`, and the
//! simulated worlds. Every fault is undone, even after an error. The history is on disk before it
//! is judged.

mod acceptance;
mod bundled;
pub mod cli;
mod comparison;
mod crash_points;
#[cfg(all(test, feature = "store"))]
mod documents;
mod evaluation;
mod executor;
mod explain;
mod failure;
mod grouping;
pub mod host;
#[cfg(test)]
mod layers;
pub mod library;
mod outcome;
#[cfg(feature = "store")]
mod planted;
mod render;
pub mod run;
pub mod scenario;
mod scheduling;
#[cfg(test)]
mod schemas;
mod search;
mod subcommands;
mod suites;
pub mod usage;
mod user_file;

pub use ::record::NodeId;
pub use {::report, systems, workloads};

pub use self::cli::main;
pub use self::explain::shrink::{ShrinkSpec, Shrunk};
pub use self::explain::why::{Explained, WhySpec};
pub use self::library::{NoVerdict, Registry, main_with};
#[doc(inline)]
pub use self::run::{Finished, RunSpec};
pub use self::search::{Found, HuntSpec, Hunted};
#[doc(inline)]
pub use self::usage::BadUsage;

/// The types of the options in specifications.
pub mod spec {
    pub use ::nemesis::plan::Program as FaultOrder;
    pub use ::platform::disk::DiskModel;
    pub use ::platform::{FabricChoice, PlatformChoice};
    pub use ::systems::setup::SetupSpec;
    pub use ::systems::{FsyncMode, ReadMode, StorageMode};

    pub use crate::explain::rerun::RerunOptions;
    pub use crate::run::spec::{Ending, FinalReads, FirstStart, World};
    pub use crate::scenario::Step;
}
