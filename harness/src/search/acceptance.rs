//! The accepted findings in the state of a search: which occurred, and how many runs they cost. Pure.

use report::words;
use serde::{Deserialize, Serialize};

use super::findings::Findings;
use crate::explain::accepted::{Accepted, Entry, Label};

/// The entries that apply to a search.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Acceptance {
    entries: Vec<Tried>,
    /// Number of runs that ended in one of them, tried one, or showed that a failure is one.
    pub(super) lost_runs: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Tried {
    label: Label,
    /// Number of runs of its scenario that had a verdict.
    runs: u32,
}

/// An entry with the result of the search about it.
pub(super) struct Standing<'a> {
    pub(super) label: &'a Label,
    pub(super) has_occurred: bool,
    /// Such as `occurred in 3 runs`.
    pub(super) words: String,
}

impl Acceptance {
    /// Takes the entries that the file has now, and marks the findings that they accept.
    pub(super) fn update(&mut self, accepted: &Accepted, findings: &mut Findings) {
        self.entries
            .retain(|tried| accepted.entries.iter().any(|entry| entry.label() == tried.label));
        for finding in &mut findings.0 {
            finding
                .accepted
                .take_if(|label| accepted.entries.iter().all(|entry| entry.label() != *label));
        }
        self.add(accepted, findings);
    }

    /// The same without dropping the entries and marks that it has.
    pub(super) fn add(&mut self, accepted: &Accepted, findings: &mut Findings) {
        for entry in &accepted.entries {
            self.count_runs(&entry.label(), 0);
        }
        // A violation that is a finding of its own needs an entry of its own.
        let own: Vec<_> = findings.0.iter().map(|finding| finding.symptom.clone()).collect();
        for finding in findings.0.iter_mut().filter(|finding| finding.accepted.is_none()) {
            let forms: Vec<_> = finding.forms().cloned().collect();
            let covers_all = |entry: &&Entry| {
                let mut companions = finding.companions.iter();
                companions.all(|further| {
                    entry.finding.covers_beside(&finding.symptom, further)
                        || own.iter().any(|symptom| symptom.is_like(further))
                })
            };
            let entry = accepted.entry(&forms, finding.needs.as_ref());
            finding.accepted = entry.filter(covers_all).map(Entry::label);
        }
    }

    /// Counts runs of the scenario of an entry.
    pub(super) fn count_runs(&mut self, label: &Label, runs: u32) {
        match self.entries.iter_mut().find(|tried| tried.label == *label) {
            Some(tried) => tried.runs += runs,
            None => self.entries.push(Tried { label: label.clone(), runs }),
        }
    }

    /// The number of those runs.
    pub(super) fn runs_of(&self, label: &Label) -> u32 {
        self.entries.iter().find(|tried| tried.label == *label).map_or(0, |tried| tried.runs)
    }

    /// Adds another shard.
    pub(super) fn join(&mut self, other: Acceptance) {
        self.lost_runs += other.lost_runs;
        other.entries.iter().for_each(|tried| self.count_runs(&tried.label, tried.runs));
    }

    /// All entries, those that occurred first.
    pub(super) fn standings(&self, findings: &Findings) -> Vec<Standing<'_>> {
        let mut all: Vec<_> = self.entries.iter().map(|tried| tried.standing(findings)).collect();
        all.sort_by_key(|standing| !standing.has_occurred);
        all
    }

    /// Such as `2 of 3 occurred, and cost 8 % of the runs`; none without entries.
    pub(super) fn totals(&self, findings: &Findings, all_runs: u64) -> Option<String> {
        let occurred =
            self.standings(findings).iter().filter(|standing| standing.has_occurred).count();
        (!self.entries.is_empty()).then(|| {
            let share = words::share(self.lost_runs.min(all_runs), all_runs.max(1));
            format!("{occurred} of {} occurred; they cost {share} of the runs", self.entries.len())
        })
    }
}

impl Tried {
    fn standing(&self, findings: &Findings) -> Standing<'_> {
        let own =
            findings.0.iter().filter(|finding| finding.accepted.as_ref() == Some(&self.label));
        let times: u64 = own.map(|finding| finding.times).sum();
        let words = match self.runs {
            _ if times > 0 => format!("occurred in {}", words::counted(times, "run")),
            0 => "not seen, and not tried".to_owned(),
            runs => format!(
                "no longer occurs in {} of its scenario; `confirm` tells whether it is repaired",
                words::counted(runs, "run")
            ),
        };
        Standing { label: &self.label, has_occurred: times > 0, words }
    }
}

impl std::fmt::Display for Standing<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.label, self.words)
    }
}
