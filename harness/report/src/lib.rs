//! Results of a run and their presentation: `results.json`, terminal, JUnit and `report.html`.
//!
//! ```text
//! history, faults, facts, checks ──> analysis ──> Results ──┬─> terminal   the last lines of a run
//!                                    (metrics,              ├─> junit      junit.xml
//!                                     run_checks)           ├─> html       report.html
//!                                                           └─> files      run directory
//! live: one line while the run goes on
//! recorded_run: reads the files again
//! ```
//!
//! Invariants: all modules except `files`, `recorded_run`, `shell`, `stdout` and the readers of
//! logs, traces and assertions are pure; renderers return text or write to a `Write`.
//! Reports only show data that is also in the files beside them. Colour alone never carries
//! meaning. The caller runs the checkers and passes their results in.

pub mod analysis;
pub mod assertions;
pub mod background;
pub mod checklist;
pub mod combined;
pub mod commands;
mod conclusion;
pub mod coverage;
pub mod disk_losses;
pub mod effects;
pub mod exit_code;
pub mod file_record;
pub mod files;
pub mod fixtures;
mod foreign_answer;
pub mod html;
pub mod junit;
pub mod latency;
pub mod live;
pub mod measure;
mod metric_lines;
pub mod metrics;
pub mod node_log;
pub mod numbers;
pub mod operations;
pub mod output_path;
pub mod own_workload;
pub mod recorded_run;
mod recovery_check;
pub mod results;
mod run_checks;
pub mod run_options;
pub mod shown;
pub mod stdout;
pub mod terminal;
pub mod trace;
pub mod withdrawal;
pub mod words;

pub use logs::{log_level, log_lines, log_text};
