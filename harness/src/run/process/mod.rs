//! The process that makes a run: its start, its signals and its command line.

pub(crate) mod command_line;
pub(crate) mod inherited;
pub(crate) mod overtime;
pub(crate) mod progress;
pub(crate) mod relative_paths;
pub(crate) mod start;
pub(crate) mod stop;
