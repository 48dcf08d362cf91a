//! `report`: judges a recorded run again, and rewrites its report.

use std::path::PathBuf;

use check::budget::CheckBudget;
use check::promise;
use platform::output;
use report::exit_code::Tally;
use report::figures::Recording;
use report::recorded_run::{self, RecordedRun};
use report::{analysis, files, terminal};

use crate::run::{failures, judging};

/// Options of `report`.
#[derive(Debug, clap::Args)]
pub(crate) struct ReportArgs {
    /// The run's folder.
    pub(crate) run: PathBuf,
}

pub(crate) fn run(ReportArgs { run: folder }: &ReportArgs) -> anyhow::Result<Tally> {
    let run = RecordedRun::read(folder)?;
    let parts = promise::parts_of_run(folder, &run.info)?;
    let budget = CheckBudget::start(std::time::Duration::from_secs(60), 2 << 30);
    let effects = report::effects::RunEffects::of_run(&run.info);
    let mut checks =
        judging::checks(&parts, &effects, &run.events, &run.faults, &run.facts, &budget);
    checks.extend(recorded_run::node_checks(folder)?);
    let recording = Recording::new(&run.info, &run.facts, &run.events, &run.faults);
    let judged = analysis::judge(Some(folder), recording, checks);
    files::write_judged(folder, &judged)?;
    failures::write(folder, &judged.results)?;
    if let Some(line) = run.truncated {
        output::note(&format!("history.jsonl: line {line} is truncated and was left out"));
    }
    let colour = terminal::Colour::for_stream(&std::io::stdout());
    let path = folder.join("report.html").display().to_string();
    let summary = terminal::summary_of(&judged, &path, colour);
    output::result(&format!("{summary}\n"));
    Ok(judged.results.exit().into())
}
