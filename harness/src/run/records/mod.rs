//! The folders of runs, and what other processes learn from them.

pub(crate) mod cut_off;
pub(crate) mod find_runs;
pub(crate) mod live_run;
pub(crate) mod own_files;
pub(crate) mod recorded_images;
pub(crate) mod recorded_variables;
pub(crate) mod run_files;
pub(crate) mod run_folder;
