//! Violations that were found, each kind once.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use report::{exit_code, recorded_run, terminal, words};
use serde::Serialize;
use workloads::checker::{Verdict, checker};

use super::behaviour::shape;
use crate::commands::suite::RunRecord;

/// Most steps of an explanation that are printed.
const STEPS_MAX: usize = 6;
/// The promise of the checks that are not about the history.
const HEALTHY_NODES: &str = "Nodes keep running, and agree on their state.";

/// A kind of violation, described by the first one.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Finding {
    /// The check, and for checks without explanations the shape of its summary.
    kind: String,
    /// The kinds of anomaly. One defect often shows as several, so one in common is enough. The
    /// guarantees of watches and revisions break one by one, so only the first anomaly counts there.
    anomalies: BTreeSet<String>,
    /// Time from the start of the search to the first one, in seconds.
    pub(super) after: f64,
    /// The broken promise.
    pub(super) promise: String,
    pub(super) summary: String,
    /// The operations that the explanation names.
    pub(super) operations: Vec<String>,
    pub(super) explanation: Vec<String>,
    /// The command that repeats it.
    pub(super) command: String,
    /// The folder of the run, relative to that of the search; none for a simulated cluster.
    pub(super) folder: Option<String>,
    seed: u64,
    /// Number of runs with it, without repetitions.
    times: u64,
    /// Number of repetitions, and of those that had the violation again.
    repeated: u32,
    confirmed: u32,
}

impl Finding {
    /// The violation of a run, if it has one.
    pub(super) fn of_run(root: &Path, run: &RunRecord) -> Option<Finding> {
        let folder =
            root.join(run.folder.as_ref().filter(|_| run.exit_code == exit_code::INVALID)?);
        let results = recorded_run::results(&folder).ok()?;
        let check = results.checks.iter().find(|check| check.verdict == Verdict::Invalid)?;
        // An early progress notification also makes changes seem to be missing.
        let cause = check.anomalies.iter().min_by_key(|it| it.kind != "bookmarkable");
        let anomaly = cause.map(|it| (&it.operations[..], &it.explanation[..]));
        let other =
            check.counterexamples.first().map(|it| (&it.operations[..], &it.explanation[..]));
        let (operations, explanation) = anomaly.or(other).unwrap_or_default();
        let summary = format!("{}: {}", check.name, check.summary);
        let expected = ::check::promise::expectations_of_run(&folder).unwrap_or_default();
        let expected = expected.iter().find(|it| it.property == check.name);
        let is_of_watches = expected.is_some_and(|it| it.model == "watch");
        let checker = expected.and_then(|it| checker(it.model, Some(it.property)));
        Some(Finding {
            kind: if explanation.is_empty() { shape(&summary) } else { check.name.clone() },
            anomalies: match cause {
                Some(cause) if is_of_watches => BTreeSet::from([cause.kind.clone()]),
                _ => check.anomalies.iter().map(|it| it.kind.clone()).collect(),
            },
            promise: checker.map_or(HEALTHY_NODES, |it| it.about).to_owned(),
            summary,
            operations: operations.iter().map(terminal::operation_line).collect(),
            explanation: explanation.to_vec(),
            command: run.command.clone(),
            folder: run.folder.clone(),
            seed: run.seed,
            ..Finding::default()
        })
    }

    /// The violation of a simulated cluster. `more` has further arguments of its command.
    #[cfg(feature = "simulation")]
    pub(super) fn simulated(seed: u64, violation: &str, more: &str) -> Finding {
        let mut lines = violation.lines().map(str::to_owned);
        let summary = lines.next().unwrap_or_default();
        let arguments = [format!("simulate --seeds {seed} --trace{more}")];
        Finding {
            kind: format!("simulated: {}", shape(&summary)),
            promise: "The invariants of Raft hold, and the history is linearizable.".to_owned(),
            summary: format!("in a simulated cluster: {summary}"),
            explanation: lines.collect(),
            command: crate::run::command_line::with_arguments(&arguments),
            ..Finding::default()
        }
    }

    fn is_like(&self, other: &Finding) -> bool {
        self.kind == other.kind
            && (self.anomalies == other.anomalies || !self.anomalies.is_disjoint(&other.anomalies))
    }

    /// Such as `in 4 runs, and in 3 of 3 repetitions`.
    pub(super) fn frequency(&self) -> String {
        let runs = format!("in {}", words::counted(self.times, "run"));
        match self.repeated {
            0 => runs,
            all => format!("{runs}, and in {} of {all} repetitions", self.confirmed),
        }
    }
}

/// All findings.
#[derive(Debug, Default, Serialize)]
pub(super) struct Findings(pub(super) Vec<Finding>);

impl Findings {
    /// Adds a violation. Returns the text for people if its kind is new.
    pub(super) fn add(&mut self, finding: Finding, after: Duration) -> Option<String> {
        if let Some(known) = self.0.iter_mut().find(|known| known.is_like(&finding)) {
            known.times += 1;
            return None;
        }
        let took = words::duration(after.as_nanos() as u64);
        let mut text =
            format!("\nfinding {} after {took}: {}\n", self.0.len() + 1, finding.summary);
        for operation in &finding.operations {
            text += &format!("{operation}\n");
        }
        for (number, step) in (1..).zip(finding.explanation.iter().take(STEPS_MAX)) {
            text += &format!("  {number}. {step}\n");
        }
        text += &format!("  repeat  {}\n", finding.command);
        self.0.push(Finding { after: after.as_secs_f64(), times: 1, ..finding });
        Some(text)
    }

    /// Counts a repetition of the run with this seed, with the violation that it had.
    pub(super) fn add_repetition(&mut self, seed: u64, found: Option<&Finding>) {
        if let Some(known) = self.0.iter_mut().find(|known| known.seed == seed) {
            known.repeated += 1;
            known.confirmed += u32::from(found.is_some_and(|found| known.is_like(found)));
        }
    }

    /// The last lines: each kind with its number of runs.
    pub(super) fn summary(&self) -> String {
        let lines = self.0.iter().map(|it| format!("  {} ({})\n", it.summary, it.frequency()));
        lines.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_violation_of_a_kind_is_counted_and_not_told() {
        let finding = |kind: &str, anomalies: &[&str]| Finding {
            kind: kind.to_owned(),
            anomalies: anomalies.iter().map(|&it| it.to_owned()).collect(),
            summary: kind.to_owned(),
            explanation: vec!["A was lost.".to_owned()],
            ..Finding::default()
        };
        let mut findings = Findings::default();
        let mut add = |kind, all| findings.add(finding(kind, all), Duration::from_millis(1_500));
        let told = add("watch", &["reliable", "bookmarkable"]).unwrap();
        assert!(
            told.contains("finding 1 after 1.5 s") && told.contains("1. A was lost."),
            "{told}"
        );
        assert!(add("watch", &["bookmarkable"]).is_none());
        assert!(add("watch", &["unique"]).is_some());
        assert!(add("linearizable", &[]).is_some());
        assert!(add("linearizable", &[]).is_none());
        findings.add_repetition(0, Some(&finding("watch", &["reliable"])));
        findings.add_repetition(0, None);
        assert!(findings.summary().starts_with("  watch (in 2 runs, and in 1 of 2 repetitions)"));
    }
}
