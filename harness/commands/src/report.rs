//! `report`: checks a recorded run again, and rewrites its report.

use std::path::PathBuf;

use platform::output;
use report::exit_code::Tally;
use runner::run::detection;
use runner::run::records::{cut_off, own_files};

/// Options of `report`.
#[derive(Debug, clap::Args)]
pub struct ReportArgs {
    /// The run's folder.
    pub run: PathBuf,
}

pub fn run(ReportArgs { run: folder }: &ReportArgs) -> anyhow::Result<Tally> {
    let run = cut_off::read(folder)?;
    let judged = runner::run::judge_recorded(folder, &run)?;
    own_files::record_run(folder);
    if let Some(line) = run.truncated {
        output::note(&format!("history.jsonl: line {line} is truncated and was left out"));
    }
    let path = folder.join("report.html").display().to_string();
    let summary = detection::summary(folder, &judged, &path);
    output::result(&format!("{summary}\n"));
    Ok(judged.results.exit().into())
}
