//! The record of one finding across campaigns, and the state that follows from its numbers. Pure.
//!
//! Most findings are rare, so a campaign without the failure proves little. Both "resolved" and "last good" therefore
//! need so many clean runs that a failure with a constant rate would hardly have missed them all.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use report::words;
use serde::{Deserialize, Serialize};

use super::{FailureAge, Novelty};
use crate::grouping::Profile;

/// The largest probability that chance alone explains the clean runs.
const CHANCE_MAX: f64 = 0.01;
/// More failures than this add no certainty that matters.
const FAILURES_MAX: u64 = 1_000;

/// A campaign in which a failure has occurred.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Sighting {
    /// The name of the campaign's folder.
    pub(crate) campaign: String,
    /// The campaign's commit, or else its name.
    pub(crate) commit: String,
}

/// What the latest sighting has told about a finding.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Description {
    pub(crate) title: String,
    pub(crate) detail: Option<String>,
    pub(crate) command: Option<String>,
    /// The page of the finding, relative to the folder of any campaign.
    pub(crate) page: Option<String>,
    pub(crate) job_url: Option<String>,
    pub(crate) is_suspected: bool,
}

/// Runs that all have about the same chance to show a failure.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum RunKind {
    /// The runs of a case, or of a workload of a search. The definition is a digest of the case's options, because
    /// with others, such as a shorter time limit, the case may miss the failure.
    Case { name: String, definition: String },
    /// The clusters of the in-process search.
    InProcess,
    /// The runs of all cases, for a failure that belongs to none.
    Any,
}

impl RunKind {
    /// Whether this is the case with that name and definition. Campaigns before version 0.5.0 have recorded only the
    /// beginning of a definition.
    pub(super) fn is_case(&self, case: &str, present: &str) -> bool {
        matches!(self, RunKind::Case { name, definition } if name == case && present.starts_with(definition))
    }
}

/// The numbers of one kind of run that has had the failure.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Rate {
    pub(super) kind: RunKind,
    /// From the finding's first sighting to its last: the runs that had the failure, and those that could have had it.
    pub(super) failed: u64,
    pub(super) runs: u64,
    /// The runs since the last sighting that could have had it.
    pub(super) clean_runs: u64,
    /// The same for each of the record's campaigns before the first sighting.
    pub(super) before: Vec<u64>,
}

impl Rate {
    pub(super) fn new(kind: RunKind) -> Rate {
        Rate { kind, failed: 0, runs: 0, clean_runs: 0, before: Vec::new() }
    }

    /// The probability that all failures fall into the runs that had them, and none into `clean` further ones. This is
    /// Fisher's exact test, which needs no estimate of the rate.
    fn chance_of(&self, clean: f64) -> f64 {
        let share = |taken: u64| (self.runs - taken) as f64 / ((self.runs - taken) as f64 + clean);
        (0..self.failed.min(FAILURES_MAX)).map(share).product()
    }
}

/// All that is remembered of a finding. Each campaign copies the records of the one before, so they outlive its files.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FindingRecord {
    /// The same for each record of this failure, also in another suite or search.
    pub(crate) id: String,
    pub(super) profile: Profile,
    pub(crate) description: Description,
    pub(crate) first: Sighting,
    pub(crate) last: Sighting,
    /// A run could have had the failure only if its case had one of these sets of faults.
    pub(super) triggers: BTreeSet<BTreeSet<FaultClass>>,
    /// Each kind of run counts apart, because the passes of a case that rarely fails say nothing about another case.
    pub(super) rates: Vec<Rate>,
    /// Whether a campaign between the sightings could have had the failure, and did not.
    pub(super) has_gaps: bool,
    /// The number of campaigns since the last sighting.
    pub(super) campaigns_since: u64,
    /// The campaigns of other commits before the first sighting, newest first.
    pub(super) campaigns_before: Vec<Sighting>,
}

impl FindingRecord {
    /// Whether it is too unlikely that all kinds of run have missed the failure in their numbers of `clean` runs.
    fn is_refuted_by(&self, clean: impl Fn(&Rate) -> f64) -> bool {
        self.rates.iter().map(|it| it.chance_of(clean(it))).product::<f64>() <= CHANCE_MAX
    }

    pub(crate) fn is_resolved(&self) -> bool {
        self.is_refuted_by(|it| it.clean_runs as f64)
    }

    /// Whether the latest campaign had the failure.
    pub(crate) fn is_seen(&self) -> bool {
        self.campaigns_since == 0
    }

    /// Whether the failure has occurred in a case with this name.
    pub(super) fn has_case(&self, case: &str) -> bool {
        self.rates.iter().any(|it| matches!(&it.kind, RunKind::Case { name, .. } if name == case))
    }

    /// After a rollback, the failure may occur on a commit from before its first sighting. That commit and the later
    /// ones are then not good.
    pub(super) fn add_sighting(&mut self, sighting: Sighting) {
        let oldest = self.campaigns_before.iter().rposition(|it| it.commit == sighting.commit);
        if let Some(oldest) = oldest {
            self.first.commit.clone_from(&sighting.commit);
            self.campaigns_before.drain(..=oldest);
            for rate in &mut self.rates {
                rate.runs += rate.before.drain(..=oldest).sum::<u64>();
            }
        }
        (self.campaigns_since, self.last) = (0, sighting);
    }

    fn total(&self, number: fn(&Rate) -> u64) -> u64 {
        self.rates.iter().map(number).sum()
    }

    /// A clean run of a later commit also speaks for a commit, because a bug stays once it is there.
    fn last_good(&self) -> Option<&String> {
        let is_good = |count: usize| {
            self.is_refuted_by(|it| it.before.iter().take(count).sum::<u64>() as f64)
        };
        (1..)
            .zip(&self.campaigns_before)
            .find(|(count, _)| is_good(*count))
            .map(|(_, it)| &it.commit)
    }

    pub(crate) fn age(&self) -> FailureAge {
        let status = match self {
            _ if self.is_resolved() => Novelty::Resolved,
            FindingRecord { has_gaps: true, .. } => Novelty::Rare,
            _ if self.total(|it| it.clean_runs) > 0 => Novelty::Gone,
            FindingRecord { campaigns_since: 1.., .. } => Novelty::NotRun,
            _ if self.first.campaign == self.last.campaign => Novelty::New,
            _ => Novelty::Ongoing,
        };
        let (last_good, first_bad) = (self.last_good().cloned(), Some(self.first.commit.clone()));
        FailureAge { status, last_good, first_bad }
    }

    /// Such as `in 3 of 60 runs from 2026-11-20 to 2026-11-22, and in none of 20 since; resolved after 213 clean runs`.
    pub(crate) fn numbers(&self) -> String {
        let FindingRecord { first, last, .. } = self;
        let is_in_process = self.rates.iter().any(|it| it.kind == RunKind::InProcess);
        let unit = if is_in_process { "simulated cluster" } else { "run" };
        let (failed, runs) = (self.total(|it| it.failed), self.total(|it| it.runs));
        let mut text =
            format!("in {} of {} ", words::count(failed), words::format_count(runs, unit));
        text += &match first.campaign == last.campaign {
            true => format!("of {}", last.campaign),
            false => format!("from {} to {}", first.campaign, last.campaign),
        };
        let clean = self.total(|it| it.clean_runs);
        if clean > 0 {
            text += &format!(", and in none of {} since", words::count(clean));
        }
        if !self.is_seen() && !self.is_resolved() {
            let needed = words::format_count(clean + self.further_runs_needed(), "clean run");
            text += &format!("; resolved after {needed}");
        }
        text
    }

    /// Assumes that each kind keeps its share of the runs since the last sighting, or else of those before.
    fn further_runs_needed(&self) -> u64 {
        let has_run_since = self.total(|it| it.clean_runs) > 0;
        let weight: fn(&Rate) -> u64 =
            if has_run_since { |it| it.clean_runs } else { |it| it.runs };
        let total = self.total(weight) as f64;
        let (mut too_few, mut enough) = (0_u64, 1 << 48);
        while too_few + 1 < enough {
            let middle = too_few.midpoint(enough);
            let clean =
                |it: &Rate| it.clean_runs as f64 + middle as f64 * weight(it) as f64 / total;
            *if self.is_refuted_by(clean) { &mut enough } else { &mut too_few } = middle;
        }
        enough
    }
}
