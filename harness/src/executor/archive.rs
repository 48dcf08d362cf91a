//! The requests of `prune` and `site` to suites and searches, and their results.

use std::num::NonZeroUsize;
use std::path::Path;

use clap::Args;
use platform::output;
use report::exit_code::Exit;

use super::folder::{CampaignFolder, CreationOrder, FolderLock};

/// The results that are kept.
#[derive(Debug, Args)]
pub(crate) struct Retention {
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

impl Pruned {
    /// Removes a night as [`CampaignFolder::remove`] does, unless a process works in it. Returns whether it did.
    pub(crate) fn remove(
        &mut self,
        night: &CampaignFolder,
        is_own: impl Fn(&Path) -> bool,
    ) -> anyhow::Result<bool> {
        let Ok(_lock) = FolderLock::take(&night.path) else { return Ok(false) };
        if !night.remove(is_own)? {
            output::note(&format!("{} keeps the files that are yours", night.path.display()));
        }
        self.nights += 1;
        Ok(true)
    }
}

/// One run of a suite, or one search.
pub(crate) struct ExportedNight {
    /// The name of its folder.
    pub(crate) name: String,
    pub(crate) age: CreationOrder,
    pub(crate) exit: Exit,
    /// Its result in a few words.
    pub(crate) word: &'static str,
    /// The number of runs, in a sentence.
    pub(crate) totals: String,
    /// A line for each failure.
    pub(crate) failures: Vec<String>,
    /// The folder of the first run of each failure, relative to that of the night.
    pub(crate) runs: Vec<String>,
    /// The same for repetitions and further examples.
    pub(crate) further_runs: Vec<String>,
}
