//! The report of one valid run, which a suite run keeps as a sample after its valid runs are deleted.

use report::exit_code::Exit;
use runner::run::records::own_files;

use super::record::Record;
use crate::executor::folder::CampaignFolder;
use crate::render::links::{Link, rewrite_links};

/// The path of the sample report in the folder of a suite run.
pub(super) const FILE: &str = "sample/report.html";

/// Copies the report of the valid run with the most faults, and returns the title of that run.
pub(super) fn copy_sample_report(
    record: &Record,
    night: &CampaignFolder,
) -> anyhow::Result<Option<String>> {
    let valid = record.runs.iter().filter(|run| run.exit() == Exit::Valid && run.folder.is_some());
    let Some(run) = valid.max_by_key(|run| run.faults_installed) else { return Ok(None) };
    let folder = night.path.join(run.folder.as_deref().unwrap_or_default());
    let Ok(page) = std::fs::read_to_string(folder.join("report.html")) else { return Ok(None) };
    // The copy has no history or logs beside it.
    own_files::write(&night.path.join(FILE), rewrite_links(&page, |_| Link::Remove).as_bytes())?;
    Ok(Some(format!("{}, seed {}", run.case, run.seed)))
}
