//! `harness suite`: makes many runs, and writes one page about all of them.
//!
//! ```text
//! NAME.toml ── definition ──> cases ── order (what found something lately first) ──> jobs
//!                                                                                    │
//! index.html, junit.xml <── summary of all runs <── record.json, after every run <── execute
//! ```
//!
//! Each run is a separate process, so a failure never hides another one. An invalid run is repeated
//! with the same inputs, and the page shows how often it was invalid again; no result is ever
//! dropped. A suite that was stopped continues where it was.

pub(crate) mod archive;
mod command;
mod coverage;
mod definition;
mod execute;
mod fit;
mod folder;
mod index;
mod junit;
mod merge;
mod order;
mod outcome;
mod overruns;
mod record;
mod rounds;
mod select;
mod split;
mod summary;

pub use command::{SuiteArgs, run};
pub(crate) use command::{SuiteExtras, run_with};
pub use definition::DefinitionError;
pub(crate) use definition::arguments;
pub(crate) use execute::{End, Job, Limits, execute, expected};
pub(crate) use fit::{missing_fault, refusal, run_args, system_arguments};
pub(crate) use folder::{SuiteFolder, SuiteRunFolder, date_and_number};
pub(crate) use index::{page, report_link, sign};
pub(crate) use merge::merge;
pub(crate) use record::{Case, RunRecord, ending};
pub(crate) use rounds::{SEEDS, complete_seed, staged_seed};
