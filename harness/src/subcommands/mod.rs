//! The subcommands, one module for each. Each has one struct of options and one function `run`, which
//! prints the result and returns the tally of its work. None imports another.

pub(crate) mod accept;
pub(crate) mod bench;
pub(crate) mod compare;
pub(crate) mod confirm;
pub(crate) mod crash_points;
pub(crate) mod debug;
pub(crate) mod describe;
pub(crate) mod doctor;
pub(crate) mod exec;
pub(crate) mod export;
pub(crate) mod hunt;
pub(crate) mod init;
pub(crate) mod list;
pub(crate) mod manual;
pub(crate) mod merge;
pub(crate) mod partial;
pub(crate) mod prune;
pub(crate) mod published_findings;
pub(crate) mod replay;
pub(crate) mod report;
pub(crate) mod run;
pub(crate) mod sealed_check;
pub(crate) mod serve;
pub(crate) mod shrink;
pub(crate) mod site;
pub(crate) mod suite;
pub(crate) mod trace;
pub(crate) mod why;
