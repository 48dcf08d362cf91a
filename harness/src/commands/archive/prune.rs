//! The subcommand `prune`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;
use platform::output;
use report::{exit_code, words};

use super::file_tree::{groups, no_results};
use crate::commands::suite::SuiteFolder;
use crate::commands::{hunt, suite};

/// Options of `prune`.
#[derive(Debug, Args)]
pub(crate) struct PruneArgs {
    /// Folder with the results
    #[arg(default_value = "results")]
    results: PathBuf,
    /// Keep the newest so many results of each suite, and searches of each system, with all their
    /// failed runs
    #[arg(long, default_value = "30", value_name = "NUMBER")]
    pub(crate) keep: NonZeroUsize,
    /// Keep the files of valid runs in the newest so many results of each suite
    #[arg(long, default_value_t = 2, value_name = "NUMBER")]
    pub(crate) keep_valid: usize,
}

/// The effect on one suite, or on the searches.
#[derive(Debug, Default)]
pub(crate) struct Pruned {
    /// Number of nights that are left.
    pub(crate) kept: usize,
    /// Number of removed nights.
    pub(crate) nights: usize,
    /// Number of valid runs that were removed from the nights that are left.
    pub(crate) runs: u64,
}

/// Removes old results, and prints a line for each suite and for the searches.
pub(crate) fn prune(args: &PruneArgs) -> anyhow::Result<i32> {
    let mut has_results = false;
    for group in groups(&args.results)? {
        let folder = SuiteFolder::new(&args.results, &group)?;
        for prune in [suite::archive::prune, hunt::archive::prune] {
            let Pruned { kept, nights, runs } = prune(&folder, args)?;
            if kept > 0 {
                has_results = true;
                output::result(&format!(
                    "{group}: kept {}; removed {nights} older, and the files of {}\n",
                    words::counted(kept as u64, "result"),
                    words::counted(runs, "valid run"),
                ));
            }
        }
    }
    anyhow::ensure!(has_results, no_results(&args.results));
    Ok(exit_code::VALID)
}
