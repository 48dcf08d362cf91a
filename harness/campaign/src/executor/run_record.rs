//! [`RunRecord`]: what a campaign stores about each run, and keeps after the run's own files are
//! deleted.

use std::path::Path;

use nemesis::record::FaultOutcome;
use platform::output;
use report::coverage::CoverageCell;
use report::exit_code::Exit;
use report::results::Results;
use report::words;
use runner::failure::{Evidence, Signature};
use serde::{Deserialize, Serialize};

use super::jobs::Job;
use super::key_metrics::KeyMetrics;
use super::pool::ChildRun;

/// Maximum number of lines from the end of stderr that are stored for a run without results.
const STDERR_LINES: usize = 3;
const STDERR_BYTES: usize = 2_000;

/// The stored summary of one run of a campaign.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The name of the run's test case ([`Job::name`]).
    pub case: String,
    pub seed: u64,
    /// The [`Job::slot`], which tells the runs of a case with a fixed seed apart. Empty in the records of earlier releases.
    #[serde(default)]
    pub slot: String,
    /// Whether the run repeats an invalid run with the same inputs.
    pub repetition: bool,
    /// When the run started, in UTC and RFC 3339.
    pub started: String,
    /// The wall-clock duration of the run, in seconds.
    pub seconds: f64,
    pub exit_code: i32,
    /// The folder of the run, relative to the campaign's folder. `None` if the run has no folder.
    pub folder: Option<String>,
    /// The command that repeats the run.
    pub command: String,
    /// `command` with paths relative to the user's checkout, if that makes a difference. Only
    /// suites store this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub portable_command: Option<String>,
    /// The summary from the run's results, or the reason why the run has no results.
    pub summary: String,
    /// The main metrics of the run. `None` if the run has no results, and in the records of earlier
    /// releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "figures")]
    pub metrics: Option<KeyMetrics>,
    /// The fraction of time windows in which any operation succeeded. This field, `p99` and
    /// `recovery` come from the records of earlier releases, and are shown if `figures` is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) availability: Option<f64>,
    /// 99th percentile of the latency of successful operations, in nanoseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p99: Option<u64>,
    /// The longest time from a heal until every node had served again, in nanoseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<u64>,
    /// Number of client operations.
    pub operations: u64,
    /// Number of faults whose effect was confirmed.
    pub(crate) faults_installed: u64,
    /// The combinations of fault, operation and node that the run exercised.
    #[serde(default)]
    pub coverage: Vec<CoverageCell>,
    /// A description of the first failure in `remaining`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<String>,
    /// The first entry of `struck_by`, if all failures of the run are accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<String>,
    /// The failures and inconclusive checks of the run. `None` for a valid run, and in the records
    /// of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// The failures of the run that no accepted entry suppresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remaining: Vec<Signature>,
    /// The title and link of each accepted entry that suppressed a failure of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) struck_by: Vec<String>,
}

impl RunRecord {
    /// Creates the record of `run`, which began at `started` in the campaign folder `root`.
    pub(super) fn new(
        root: &Path,
        job: &Job,
        started: String,
        run: &ChildRun,
        evidence: &Evidence,
    ) -> RunRecord {
        let stderr = run.stderr_tail(STDERR_LINES).replace('\n', " ");
        let kept_from = stderr.ceil_char_boundary(stderr.len().saturating_sub(STDERR_BYTES));
        let metrics = run.recorded.as_ref().and_then(|run| run.metrics.clone());
        // The process of a run exits with 255 if its cluster does not start, but that is a failure
        // of the system under test and not of the harness.
        let exit = if evidence.exit() == Exit::Invalid { Exit::Invalid } else { run.verdict() };
        let mut record = RunRecord {
            case: job.name.clone(),
            seed: job.seed,
            slot: job.slot.clone(),
            repetition: job.is_repetition,
            started,
            seconds: run.took.as_secs_f64(),
            exit_code: exit.code(),
            folder: run.folder.as_ref().and_then(|folder| relative(root, folder)),
            command: job.spec.shell_command().unwrap_or_default(),
            portable_command: None,
            summary: stderr[kept_from..].to_owned(),
            metrics: metrics.as_ref().map(KeyMetrics::of),
            availability: None,
            p99: None,
            recovery: None,
            operations: 0,
            faults_installed: 0,
            coverage: Vec::new(),
            accepted: None,
            violation: None,
            evidence: (exit != Exit::Valid).then(|| evidence.clone()),
            remaining: evidence.failures.clone(),
            struck_by: Vec::new(),
        };
        match run.results() {
            Some(results) => record.add_results(results),
            None if run.exit == Exit::Valid => {
                record.summary = "the run ended with exit code 0, but left no results".to_owned();
            }
            None => {}
        }
        record
    }

    fn add_results(&mut self, results: &Results) {
        self.coverage.clone_from(&results.coverage);
        self.summary.clone_from(&results.summary);
        self.operations = results.operations.iter().map(|counts| counts.invoked).sum();
        let installed =
            results.fault_windows.iter().filter(|window| window.outcome == FaultOutcome::Installed);
        self.faults_installed = installed.count() as u64;
    }

    pub fn exit(&self) -> Exit {
        Exit::from_code(self.exit_code)
    }

    /// A title for the run, such as `invalid: register kill, seed 5`.
    pub fn title(&self) -> String {
        format!("{}: {}, seed {}", self.exit().label(), self.case, self.seed)
    }

    /// Prints a progress line about the run. Unless the run is valid, adds its summary or the
    /// accepted finding that it hit.
    pub fn print_progress(&self) {
        let word = self.exit().label();
        let again = if self.repetition { " (again)" } else { "" };
        let took = words::duration((self.seconds * 1e9) as u64);
        let mut line = format!("{word:<15} {}, seed {}{again}, {took}", self.case, self.seed);
        if self.exit() != Exit::Valid {
            let accepted = self.accepted.as_ref().map(|label| format!("accepted: {label}"));
            let reason = accepted.as_ref().unwrap_or(&self.summary);
            line.push_str(&format!("\n                {reason}"));
        }
        output::note(&line);
    }
}

/// The path of a run's `folder` relative to the campaign folder `root`. `None` if `folder` lies
/// elsewhere.
pub fn relative(root: &Path, folder: &Path) -> Option<String> {
    let root = std::fs::canonicalize(root).ok()?;
    Some(folder.strip_prefix(root).ok()?.to_string_lossy().into_owned())
}
