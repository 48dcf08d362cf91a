//! The accepted findings in the state of a night: which occurred, and how many runs they cost.

use std::path::Path;

use report::words;
use serde::{Deserialize, Serialize};

use super::finding::Finding;
use super::findings::Findings;
use super::occurrences::Occurrence;
use crate::acceptance::{Accepted, Label};
use crate::night::expected::EntryReport;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Acceptance {
    pub(crate) entries: Vec<EntryReport>,
    /// Number of runs that an accepted failure spoiled.
    pub(crate) lost_runs: u64,
}

/// An entry with the result of the search about it.
pub(crate) struct Standing<'a> {
    pub(crate) label: &'a Label,
    pub(crate) has_occurred: bool,
    /// Such as `occurred in 3 runs`.
    pub(crate) words: String,
}

/// Applies entries to the runs of the findings that are not accepted yet, in the night in `root`.
/// Returns the runs whose failures it has struck.
pub(crate) fn strike(findings: &mut Findings, accepted: &Accepted, root: &Path) -> Vec<Occurrence> {
    let is_struck = |run: &Occurrence| run.struck_by(accepted).is_some();
    let split = |finding: &mut Finding| {
        let of_example =
            finding.occurrences.iter().any(|run| run.folder == finding.folder && is_struck(run));
        finding.split_off(root, |run| is_struck(run) != of_example)
    };
    let parts = Vec::from_iter(
        findings.0.iter_mut().filter(|finding| finding.accepted.is_none()).filter_map(split),
    );
    findings.0.extend(parts);
    let mut struck = Vec::new();
    for finding in findings.0.iter_mut().filter(|finding| finding.accepted.is_none()) {
        let runs = &finding.occurrences;
        if runs.times() == finding.times && runs.iter().all(is_struck) {
            finding.accepted = runs.iter().find_map(|run| run.struck_by(accepted));
            struck.extend(runs.iter().cloned());
        }
    }
    struck
}

/// Takes the acceptance from each finding that these entries no longer strike.
pub(crate) fn withdraw(findings: &mut Findings, accepted: &Accepted) {
    for finding in &mut findings.0 {
        let is_struck = finding.occurrences.iter().all(|run| run.struck_by(accepted).is_some());
        finding.accepted.take_if(|label| {
            !is_struck || accepted.entries.iter().all(|entry| entry.label() != *label)
        });
    }
}

impl Acceptance {
    /// Adds another shard.
    pub(crate) fn join(&mut self, other: Acceptance) {
        self.lost_runs += other.lost_runs;
        other.entries.into_iter().for_each(|report| report.add_to(&mut self.entries));
    }

    /// All entries, those that occurred first.
    pub(crate) fn standings<'a>(&'a self, findings: &Findings) -> Vec<Standing<'a>> {
        let standing = |report: &'a EntryReport| {
            let own = findings
                .0
                .iter()
                .filter(|finding| finding.accepted.as_ref() == Some(&report.label));
            let times = report.earlier_runs + own.map(|finding| finding.times).sum::<u64>();
            Standing { label: &report.label, has_occurred: times > 0, words: report.words(times) }
        };
        let mut all = Vec::from_iter(self.entries.iter().map(standing));
        all.sort_by_key(|standing| !standing.has_occurred);
        all
    }

    /// Such as `2 of 3 occurred; they left 8 % of the runs without a verdict`; none without entries.
    pub(crate) fn totals(&self, findings: &Findings, all_runs: u64) -> Option<String> {
        let occurred =
            self.standings(findings).iter().filter(|standing| standing.has_occurred).count();
        (!self.entries.is_empty()).then(|| {
            let share = words::share(self.lost_runs.min(all_runs), all_runs.max(1));
            format!(
                "{occurred} of {} occurred; they left {share} of the runs without a verdict",
                self.entries.len()
            )
        })
    }
}

impl std::fmt::Display for Standing<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.label, self.words)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acceptance::Entry;

    const STALE: &str = "check = 'set', anomaly = 'stale-read'";

    #[test]
    fn a_later_entry_accepts_a_finding_only_if_it_strikes_every_run() {
        let mut findings = Findings::default();
        for kind in ["kill", "pause"] {
            findings.add(Finding::example(kind, &[kind], &[STALE]), 1.0);
        }
        let mut red_with = |needs| {
            let accepted = Accepted { entries: vec![Entry::example(&[needs], &[STALE])] };
            withdraw(&mut findings, &accepted);
            strike(&mut findings, &accepted, Path::new("/nowhere"));
            findings.counting().count()
        };
        assert_eq!(["kill", "pause", "kill"].map(&mut red_with), [1, 0, 1]);
    }
}
