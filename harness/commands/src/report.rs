//! `report`: checks a recorded run again, and rewrites its report.

use std::path::PathBuf;

use platform::output;
use report::exit_code::Tally;
use runner::run::recorded::complete_cut_off;
use runner::run::records::own_files;
use runner::run::story::shown;

/// Options of `report`.
#[derive(Debug, clap::Args)]
pub struct ReportArgs {
    /// The run's folder.
    pub run: PathBuf,
}

pub fn run(ReportArgs { run: folder }: &ReportArgs) -> anyhow::Result<Tally> {
    let run = complete_cut_off(folder)?;
    let (judged, checked) = runner::run::judge_recorded(&run)?;
    own_files::record_run(folder);
    if let Some(line) = run.recorded()?.truncated {
        output::note(&format!("history.jsonl: line {line} is truncated and was left out"));
    }
    let path = folder.join("report.html").display().to_string();
    let summary = shown::summary(&checked, &judged, &path);
    output::result(&format!("{summary}\n"));
    Ok(judged.results.exit().into())
}
