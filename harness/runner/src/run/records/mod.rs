//! The folders of runs, and what other processes learn from them.

pub mod disk_space;
pub mod find_runs;
pub mod live_run;
pub mod machine_paths;
pub mod own_files;
pub mod recorded_images;
pub mod recorded_variables;
pub mod run_files;
pub mod run_folder;

/// The folder of a simulated run with the files that it has read from the machine.
pub const KEPT_FILES: &str = "world-files";
/// The folder in which several runs share those files.
pub const KEPT_FILES_POOL: &str = ".world-files";
/// The file in which a real run of version 0.4.0 kept what it knew of its nodes, until it was complete.
pub const NODE_NOTES: &str = "node-notes.json";
