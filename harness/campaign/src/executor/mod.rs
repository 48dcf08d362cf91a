//! Executes many runs, each in a child process, and stores what they leave behind. Suites,
//! searches, `--runs` and the commands in `explain` decide which runs they want, and use this
//! module to execute them. A *campaign* is one execution of `suite`, `hunt` or `crash-points`.
//!
//! ```text
//! Job (a RunSpec) ──> jobs ──> pool ──> child_runs ──> ChildRun ──> Evidence, RunRecord
//! ```
//!
//! | files | job |
//! |---|---|
//! | `child_runs`, `pool` | start child processes, a limited number at a time; forward signals |
//! | `jobs`, `series` | execute the runs of a campaign within its budget, or those of `--runs` |
//! | `running`, `progress`, `overruns` | pause runs, and stop those that hang or take too long |
//! | `machine`, `controls` | test beforehand that the machine and the checks work |
//! | `earlier_runs` | makes the rate probe and the negative controls of a single run |
//! | `programs` | identifies the programs that the runs test |
//! | `rate_probe`, `seeds` | choose the rate and the seed of a run |
//! | `run_evidence`, `run_record`, `key_metrics` | summarise a finished run |
//! | `folder`, `file_tree` | create and lock the folders of campaigns |
//! | `exported`, `redaction` | copy the files that may leave the machine, without its folders |
//! | `disk_space`, `node_data` | keep a campaign from filling the disk |
//! | `shards`, `maps` | split a campaign across machines, and merge the parts |

pub mod child_runs;
pub mod controls;
mod disk_space;
pub mod earlier_runs;
pub mod exported;
pub mod file_tree;
pub mod folder;
pub mod jobs;
pub mod key_metrics;
pub mod machine;
pub(crate) mod maps;
pub(crate) mod node_data;
mod overruns;
pub mod pool;
pub(crate) mod programs;
mod progress;
mod rate_probe;
pub mod redaction;
mod run_evidence;
pub mod run_record;
mod running;
pub mod seeds;
pub mod series;
pub mod shards;
