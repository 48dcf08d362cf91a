//! Scenarios: files with the faults of a run, one step each, and the options that they need.
//!
//! ```toml
//! format = 1
//! about = "A write in flight on the leader when it is killed is lost."
//!
//! [options]
//! workload = "register"
//! nodes = 3
//! time-limit = "15s"
//!
//! [[step]]
//! at = "3s"
//! for = "5s"
//! fault = "partition"
//! variant = "leader, incoming"
//! ```
//!
//! `--scenario FILE` replaces `--faults`. The options are the long names of command-line options;
//! those on the command line take precedence. A step without a variant gets one that is drawn from
//! its seed, and a step without a seed uses the seed of the run. Every run writes its own
//! `scenario.toml`, which `replay` repeats and `shrink` reduces.

mod begun;
mod file;
mod identity;
pub mod mixed;
mod options;
mod order;
mod plan;
mod step;

pub use begun::{BegunStep, time_in_steps};
pub use file::{Scenario, ScenarioError};
pub use identity::{Damage, Identity, Rate, Symptom};
pub(crate) use options::{INTERNAL, RETIRED};
pub use options::{LIMIT, PATHS, table_arguments};
pub use options::{Options, of_run};
pub use order::{possible, sort, with_steps_before};
pub use plan::{Setting, StepError, check_first_step, planned, steps};
pub use step::triggered_at;
pub use step::{Step, StepSeed};

/// The scenario in the folder of a run.
pub const FILE: &str = "scenario.toml";
