//! `--world simulated`: a run in virtual time, which the same seed repeats exactly.
//!
//! ```text
//! outside ── folder, run.json, scenario.toml ──> world ── the same harness: inside ── its nodes
//!         <── history, schedule, facts ────────────┘
//!    └── judges the history and writes the report, at the speed of the machine
//! ```
//!
//! Inside, the harness makes the run as in the real world. Its platform sends requests to the tracer.
//!
//! Observing a run does not change it: breakpoints and records take no virtual time. A step that
//! waits for an event changes nothing either, because the harness inside learns of the step only
//! when the tracer has triggered it. So the cause of a failure can be traced afterwards.

mod device;
mod inside;
pub mod kept_files;
mod listed_storms;
mod outside;
pub mod places;
mod platform;
pub mod repetition;
pub mod spin;
mod summary;

pub use inside::{is_inside, run as run_inside};
pub use outside::{WORLD, is_harness_inside, on_machine, run};
