//! The folders of runs, and what other processes learn from them.

pub mod cut_off;
pub mod find_runs;
pub mod live_run;
pub mod own_files;
pub mod recorded_images;
pub mod recorded_variables;
pub mod run_files;
pub mod run_folder;
