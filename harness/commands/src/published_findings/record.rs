//! The record of a `findings` command: `findings.json` has the outcome of each row.

use campaign::executor::jobs::EndedJob;
use campaign::executor::run_record::RunRecord;
use report::exit_code::{Exit, Tally};
use runner::failure::FaultEffects;
use serde::Serialize;
use workloads::checker::{Anomaly, Check, Verdict};

use super::table::{Expected, Row};

/// Version of `findings.json`.
const FORMAT: u32 = 1;

/// All requested rows.
#[derive(Debug, Serialize)]
pub(super) struct FindingsRecord {
    format: u32,
    /// Start time, UTC, RFC 3339.
    pub(super) started: String,
    /// End time. `None` while the command runs, or if it was stopped.
    pub(super) finished: Option<String>,
    /// Harness version and git commit.
    pub(super) version: String,
    /// The seed from which all others are derived.
    pub(super) seed: u64,
    pub(super) rows: Vec<RowRecord>,
}

/// A row with its runs.
#[derive(Debug, Serialize)]
pub(super) struct RowRecord {
    #[serde(flatten)]
    pub(super) row: Row,
    pub(super) command: String,
    pub(super) status: Status,
    /// The reason why the row was skipped.
    pub(super) reason: Option<String>,
    pub(super) runs: Vec<RunRecord>,
    /// The outcome of each run.
    #[serde(skip)]
    pub(super) outcomes: Vec<Exit>,
    /// The violation that was found.
    pub(super) shown: Option<Violation>,
}

/// Status of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    /// The row has not run yet.
    NotRun,
    /// The row cannot run on this machine.
    Skipped,
    AsExpected,
    NotAsExpected,
    /// The row's runs neither confirm nor contradict the expectation.
    Undecided,
}

impl Status {
    pub(super) fn display_text(self) -> &'static str {
        match self {
            Status::NotRun => "not run",
            Status::Skipped => "skipped",
            Status::AsExpected => "as expected",
            Status::NotAsExpected => "not as expected",
            Status::Undecided => "undecided",
        }
    }

    /// Valid if the row is as expected, whichever verdict was expected of its runs.
    pub(super) fn exit(self) -> Exit {
        match self {
            Status::AsExpected => Exit::Valid,
            Status::NotAsExpected => Exit::Invalid,
            Status::NotRun | Status::Skipped | Status::Undecided => Exit::Unknown,
        }
    }
}

/// A violation, with its explanation.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Violation {
    pub(super) run: usize,
    /// Summary, such as `found 920 lost-element`.
    pub(super) summary: String,
    /// The operations that show it: label, operation, node and time.
    pub(super) operations: Vec<String>,
    /// The explanation in numbered steps.
    pub(super) explanation: Vec<String>,
}

impl FindingsRecord {
    /// A record before the first run.
    pub(super) fn new(started: String, seed: u64, rows: Vec<RowRecord>) -> FindingsRecord {
        let version = runner::host::version();
        FindingsRecord { format: FORMAT, started, finished: None, version, seed, rows }
    }

    /// Counts the rows that can run on this machine.
    pub(super) fn tally(&self) -> Tally {
        let statuses = self.rows.iter().map(|row| row.status).filter(|it| *it != Status::Skipped);
        let mut tally: Tally = statuses.map(Status::exit).collect();
        if self.finished.is_none() {
            tally.stop();
        }
        tally
    }
}

impl RowRecord {
    /// A row that has not run yet.
    pub(super) fn new(row: Row, command: String) -> RowRecord {
        RowRecord {
            row,
            command,
            status: Status::NotRun,
            reason: None,
            runs: Vec::new(),
            outcomes: Vec::new(),
            shown: None,
        }
    }

    pub(super) fn add(&mut self, EndedJob { run, record, .. }: EndedJob) {
        let shown =
            run.results().and_then(|results| shown(&self.row, &results.checks, self.runs.len()));
        self.outcomes.push(run.evidence_of_history(FaultEffects::Required).exit());
        self.runs.push(record);
        self.shown = self.shown.take().or(shown);
        self.status = status(self.row.expected, &self.outcomes, self.shown.is_some());
    }

    /// Counts the runs that ended as expected: `invalid in 2 of 4 runs, 1 undecided`. Without runs, the
    /// reason why the row was skipped.
    pub(super) fn outcome_text(&self) -> String {
        if self.runs.is_empty() {
            return self.reason.clone().unwrap_or_default();
        }
        let count = |is_counted: fn(&Exit) -> bool| {
            self.outcomes.iter().filter(|&outcome| is_counted(outcome)).count()
        };
        let hits = match self.row.expected {
            Expected::Valid => format!("valid in {}", count(|outcome| *outcome == Exit::Valid)),
            Expected::Invalid => {
                format!("invalid in {}", count(|outcome| matches!(outcome, Exit::Invalid)))
            }
        };
        let runs = workloads::plural::format_count(self.runs.len() as u64, "run");
        match count(is_undecided) {
            0 => format!("{hits} of {runs}"),
            undecided => format!("{hits} of {runs}, {undecided} undecided"),
        }
    }
}

fn is_undecided(outcome: &Exit) -> bool {
    matches!(outcome, Exit::Unknown)
}

/// The status of a row after these runs. `is_shown` tells whether one had the expected violation.
fn status(expected: Expected, outcomes: &[Exit], is_shown: bool) -> Status {
    let has_failed = |outcome: &Exit| matches!(outcome, Exit::Invalid | Exit::NotRecovered);
    match expected {
        Expected::Invalid if is_shown => Status::AsExpected,
        _ if outcomes.iter().all(is_undecided) => Status::Undecided,
        Expected::Invalid => Status::NotAsExpected,
        Expected::Valid if outcomes.iter().any(has_failed) => Status::NotAsExpected,
        Expected::Valid if outcomes.iter().any(is_undecided) => Status::Undecided,
        Expected::Valid => Status::AsExpected,
    }
}

/// The first violation that the row expects, if there is one.
fn shown(row: &Row, checks: &[Check], run: usize) -> Option<Violation> {
    let is_it = |check: &&Check| check.name == row.check && check.verdict == Verdict::Invalid;
    let check = checks.iter().find(is_it)?;
    let is_named =
        |anomaly: &&Anomaly| row.anomalies.is_empty() || row.anomalies.contains(&anomaly.kind);
    let anomaly = check.anomalies.iter().find(is_named);
    let (operations, explanation) = match (anomaly, check.counterexamples.first()) {
        (Some(anomaly), _) => (&anomaly.operations, &anomaly.explanation),
        (None, Some(counterexample)) if row.anomalies.is_empty() => {
            (&counterexample.operations, &counterexample.explanation)
        }
        _ => return None,
    };
    let operations = operations
        .iter()
        .map(|operation| {
            let node = operation.node.as_deref().unwrap_or("an unknown node");
            format!(
                "{}: {} (process {} on {node})",
                operation.label, operation.text, operation.process
            )
        })
        .collect();
    let summary = check.summary.clone();
    let explanation = explanation.clone();
    Some(Violation { run, summary, operations, explanation })
}

#[cfg(test)]
mod tests {
    use report::exit_code;

    use super::*;
    use crate::published_findings::table::rows;

    #[test]
    fn an_undecided_run_neither_confirms_nor_contradicts_a_row() {
        let undecided = || Exit::Unknown;
        let control = |outcomes: &[Exit]| status(Expected::Valid, outcomes, false);
        assert_eq!(control(&[Exit::Valid]), Status::AsExpected);
        assert_eq!(control(&[Exit::Valid, undecided()]), Status::Undecided);
        assert_eq!(control(&[Exit::NotRecovered, undecided()]), Status::NotAsExpected);
        let invalid = Exit::Invalid;
        assert_eq!(status(Expected::Invalid, &[undecided(), invalid], true), Status::AsExpected);
        assert_eq!(status(Expected::Invalid, &[undecided()], false), Status::Undecided);
        assert_eq!(status(Expected::Invalid, &[Exit::Valid], false), Status::NotAsExpected);
    }

    #[test]
    fn success_needs_every_row_decided() {
        let code = |statuses: &[Status]| {
            let rows = rows().unwrap().into_iter().zip(statuses);
            let rows = rows
                .map(|(row, &status)| RowRecord { status, ..RowRecord::new(row, String::new()) });
            let mut record = FindingsRecord::new(String::new(), 1, rows.collect());
            record.finished = Some(String::new());
            record.tally().exit_code()
        };
        assert_eq!(code(&[Status::AsExpected, Status::Skipped]), exit_code::VALID);
        assert_eq!(code(&[Status::Skipped]), exit_code::UNKNOWN);
        assert_eq!(code(&[Status::AsExpected, Status::Undecided]), exit_code::UNKNOWN);
        assert_eq!(code(&[Status::AsExpected, Status::NotRun]), exit_code::UNKNOWN);
        assert_eq!(code(&[Status::NotAsExpected, Status::Undecided]), exit_code::INVALID);
    }
}
