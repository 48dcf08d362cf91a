//! The process that makes a run: its start, its signals and its command line.

pub mod command_line;
pub mod inherited;
pub mod overtime;
pub mod progress;
pub mod relative_paths;
pub mod start;
pub mod stop;
