//! The result of a run.

use std::path::PathBuf;

use check::budget::CheckBudget;
use check::promise;
use report::analysis::{self, Judged};
use report::exit_code::{self, Tally};
use report::metrics::{Metrics, Recording};
use report::results::Results;
use report::{recorded_run, terminal};
use workloads::checker::Check;

use super::judging;
use super::recorded::Run;

/// A run that has a verdict.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Finished {
    /// The exit code of the command line.
    pub exit_code: i32,
    /// The verdict and the checks, as in `results.json`. For latency and availability, use [`Finished::metrics`].
    pub results: Results,
    /// The folder with the history, the logs and `report.html`.
    pub folder: PathBuf,
}

impl Finished {
    /// Passes if every check is valid and the system recovered.
    ///
    /// # Panics
    /// Otherwise, also if the run proves nothing, with its summary and the path of its report.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.exit_code == exit_code::VALID, "the run is not valid\n{}", self.summary());
    }

    /// Latency, availability, failover and recovery, as the command line prints them. They are read from
    /// the folder, so there are none once it is removed.
    pub fn figures(&self) -> Option<Metrics> {
        Run::read(&self.folder).ok()?.metrics
    }

    /// One check for each entry of `failures.json`, with a sentence and an example of that failure alone.
    pub fn failures(&self) -> Vec<Check> {
        let run = Run::read(&self.folder);
        run.iter().flat_map(Run::failures).map(|failure| failure.check.clone()).collect()
    }

    /// The summary that the command line prints.
    pub fn summary(&self) -> String {
        let report = self.folder.join("report.html").display().to_string();
        match Run::read(&self.folder) {
            Ok(Run { info, faults, metrics, .. }) => terminal::summary_with_metrics(
                &info,
                &self.results,
                &faults,
                metrics.as_ref(),
                &report,
            ),
            Err(error) => format!("exit code {}; {error}", self.exit_code),
        }
    }
}

/// The tally of a run that may have been stopped before it recorded anything.
pub fn tally_of(finished: Option<&Finished>) -> Tally {
    let mut tally = Tally::planned(1);
    tally.extend(finished.map(|finished| finished.results.exit()));
    tally
}

/// Checks `run` again, and writes its results and its report. Returns the run with these results too.
pub fn judge_recorded(run: &Run) -> anyhow::Result<(Judged<'_>, Run)> {
    let (folder, run) = (run.folder(), run.recorded()?);
    let parts = promise::parts_of_run(folder, &run.info)?;
    let budget = CheckBudget::start(std::time::Duration::from_secs(60), 2 << 30);
    let effects = &run.info.options.effects;
    let mut checks =
        judging::checks(&parts, effects, &run.events, &run.faults, &run.facts, &budget);
    checks.extend(recorded_run::node_checks(folder)?);
    let recording = Recording::new(&run.info, &run.facts, &run.events, &run.faults);
    let judged = analysis::analyze_with_metrics(Some(folder), recording, checks);
    let checked = Run::of_judged(folder, &judged);
    super::write_results(&checked, &judged, false)?;
    Ok((judged, checked))
}
