//! The types through which `prune` and `site` work on the stored campaigns of suites and searches.

use std::num::NonZeroUsize;

use clap::Args;
use platform::output;
use report::exit_code::Exit;
use runner::run::records::own_files;

use super::folder::{CampaignFolder, CreationOrder, FolderLock};

/// The results that are kept.
#[derive(Debug, Args)]
pub struct Retention {
    /// Number of newest suite runs to keep for each suite, and searches for each system, with all their
    /// failed runs
    #[arg(long, default_value = "30", value_name = "NUMBER")]
    pub keep: NonZeroUsize,
    /// Number of newest suite runs, for each suite, that keep the files of their valid runs
    #[arg(long, default_value_t = 2, value_name = "NUMBER")]
    pub(crate) keep_valid: usize,
}

/// What `prune` did to the stored campaigns of one suite, or of the searches.
#[derive(Debug, Default)]
pub struct Pruned {
    /// Number of campaigns that were kept.
    pub kept: usize,
    /// Number of campaigns that were removed.
    pub nights: usize,
    /// Number of valid runs that were removed from the kept campaigns.
    pub runs: u64,
}

impl Pruned {
    /// Removes the files that Breakwater wrote for a campaign, and counts it. Returns false, and removes
    /// nothing, if another process has locked the campaign's folder.
    pub fn remove(&mut self, campaign: &CampaignFolder) -> anyhow::Result<bool> {
        let Ok(_lock) = FolderLock::take(&campaign.path) else { return Ok(false) };
        own_files::remove(&campaign.path, &own_files::of_campaign(&campaign.path))?;
        if campaign.path.exists() {
            output::note(&format!(
                "{} stays, because it has files that Breakwater did not write",
                campaign.path.display()
            ));
        }
        self.nights += 1;
        Ok(true)
    }
}

/// The summary of one campaign (an execution of a suite, or a search) for the index page of `site`.
pub struct ExportedCampaign {
    /// The name of the campaign's folder, such as `2026-11-22`.
    pub name: String,
    pub age: CreationOrder,
    pub exit: Exit,
    /// The result of the campaign in a few words.
    pub word: &'static str,
    /// A sentence that gives the number of runs.
    pub totals: String,
    /// The address of the CI job that made the campaign.
    pub job_url: Option<String>,
    /// One line of text for each failure of the campaign.
    pub failures: Vec<String>,
    /// The folder of the first run of each failure, relative to the campaign's folder.
    pub runs: Vec<String>,
    /// The folders of repetitions and further examples of the failures, relative to the campaign's
    /// folder.
    pub further_runs: Vec<String>,
}
