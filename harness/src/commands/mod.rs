//! The subcommands, one module for each. Each takes its arguments and returns an exit code.

pub(crate) mod archive;
pub mod bench;
pub mod checker_bench;
pub mod compare;
pub mod crash_points;
pub(crate) mod debug;
pub(crate) mod describe;
pub(crate) mod doctor;
pub mod exec;
pub mod findings;
pub mod hunt;
pub(crate) mod init;
mod job_summary;
pub mod list;
pub(crate) mod manual;
pub mod partial;
pub mod replay;
pub mod report;
pub(crate) mod rerun;
pub mod sealed_check;
pub mod serve;
pub(crate) mod shards;
pub mod shrink;
pub mod suite;
pub(crate) mod trace;
pub mod why;

#[doc(hidden)]
pub use crate::released::command_functions::*;
