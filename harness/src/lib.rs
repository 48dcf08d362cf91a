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
//! With `default-features = false` the crate needs neither RocksDB nor a C++ compiler. A
//! [`Registry`] adds clients, workloads and checkers in Rust. `docs/library.md` is the manual.
//!
//! # Structure
//!
//! ```text
//! main ── launch ── cli ─┬─> run        one run: nodes, schedule, history, verdict
//!                        ├─> commands   all other subcommands
//!                        └─> worlds     the store's replicas, simulated and under a model checker
//!
//! harness ─┬─> nemesis ──> systems ──> platform ─┬─> record    crates, each in a folder beside `src`
//!          └─> check ────> report ───────────────┘
//! ```
//!
//! Invariants: the harness knows a system only by its processes and its wire protocol. The `server`
//! crate is used in three places only: the hidden command `node`, `exec RUN -- server ...`, and the
//! simulated worlds. Every fault is undone, even after an error. The history is on disk before it
//! is judged.

mod bundled;
pub mod cli;
pub mod commands;
#[cfg(all(test, feature = "store"))]
mod documents;
mod help;
pub mod host;
mod invocation;
pub mod launch;
pub mod library;
#[cfg(feature = "store")]
mod planted;
mod released;
pub mod run;
pub mod scenario;
mod sealed_world;
pub mod usage;

#[cfg(feature = "simulation")]
pub use ::simulation::{self, model_check, worlds};
pub use launch::main;
pub use library::{Registry, main_with};
#[doc(hidden)]
pub use released::*;
pub use run::{Finished, RunSpec};
pub use {systems, workloads};
