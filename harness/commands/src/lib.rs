//! The subcommands, one module for each. Each has one struct of options and one function `run`, which
//! prints the result and returns the tally of its work. None imports another.

pub mod accept;
pub mod bench;
pub mod compare;
pub mod confirm;
pub mod crash_points;
pub mod debug;
pub mod describe;
pub mod doctor;
pub mod exec;
pub mod export;
pub mod hunt;
pub mod init;
pub mod list;
pub mod manual;
pub mod merge;
pub mod partial;
pub mod prune;
pub mod published_findings;
pub mod replay;
pub mod report;
pub mod run;
pub mod sealed_check;
pub mod serve;
pub mod shrink;
pub mod site;
pub mod suite;
pub mod trace;
pub mod why;
