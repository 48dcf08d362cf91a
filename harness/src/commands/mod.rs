//! The subcommands, one module for each. Each takes its arguments and returns an exit code.

pub mod bench;
pub mod checker_bench;
pub mod compare;
pub mod crash_points;
pub mod exec;
pub mod findings;
pub mod hunt;
pub mod list;
pub mod partial;
pub mod replay;
pub mod report;
pub mod sealed_check;
pub mod serve;
pub mod shrink;
pub mod suite;
pub mod why;
