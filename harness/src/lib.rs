//! A test harness for replicated stores: runs a cluster, injects faults, records every operation,
//! and checks the history.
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
pub mod host;
mod invocation;
pub mod launch;
#[cfg(feature = "simulation")]
pub mod model_check;
#[cfg(feature = "simulation")]
mod planted;
mod released;
pub mod run;
pub mod scenario;
mod sealed_world;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod usage;
#[cfg(feature = "simulation")]
pub mod worlds;

pub use launch::main;
#[doc(hidden)]
pub use released::*;
