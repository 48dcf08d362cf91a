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
//! This crate is the thin top of the harness: the command line, the names that programs use, and the only
//! code that links the built-in store. `ARCHITECTURE.md` draws the crates below it.

pub mod cli;
#[cfg(all(test, feature = "store"))]
mod documents;
#[cfg(test)]
mod layers;
mod library;
#[cfg(test)]
mod schemas;
#[cfg(feature = "simulation")]
mod store;

pub use campaign::explain::shrink::{ShrinkSpec, Shrunk};
pub use campaign::explain::why::{Explained, WhySpec};
pub use campaign::search::{Found, HuntSpec, Hunted};
pub use record::NodeId;
pub use runner::embedded::NoVerdict;
pub use runner::run::{Finished, RunSpec};
pub use runner::scenario;
pub use runner::usage::BadUsage;
pub use {report, systems, workloads};

pub use self::cli::main;
pub use self::library::{Registry, main_with};

/// For the macro [`embed!`] and the executables of this repository.
#[doc(hidden)]
pub mod internal {
    pub use runner::host::set_commit;

    pub use crate::cli::stoppable;
    pub use crate::library::before_main;
}

/// The types of the options in specifications.
pub mod spec {
    pub use ::nemesis::plan::Program as FaultOrder;
    pub use ::platform::disk::DiskModel;
    pub use ::platform::{FabricChoice, PlatformChoice};
    pub use ::report::metrics::Limit;
    pub use ::systems::setup::SetupSpec;
    pub use ::systems::{FsyncMode, ReadMode, StorageMode};

    pub use campaign::explain::rerun::RerunOptions;
    pub use runner::run::spec::{Ending, FinalReads, FirstStart, World};
    pub use runner::scenario::Step;
}
