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

/// The runs that could show a failure.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Exposure {
    /// The cases, or the workloads of a search, in which it has occurred. Empty if it belongs to no case.
    pub(super) cases: BTreeSet<String>,
    /// The digests of those cases with their options. With others, such as a shorter time limit, a case may miss it.
    #[serde(default)]
    pub(super) definitions: BTreeSet<String>,
    /// A case must have had one of these sets of faults.
    pub(super) triggers: BTreeSet<BTreeSet<FaultClass>>,
    /// Whether the runs are the clusters of the in-process search.
    pub(super) is_in_process: bool,
}

impl Exposure {
    /// Whether the failure has occurred in a case with this `definition`. Campaigns before version 0.5.0 have recorded
    /// only the beginning of a definition.
    pub(super) fn has_definition(&self, definition: &str) -> bool {
        self.definitions.iter().any(|it| definition.starts_with(it))
    }
}

/// All that is remembered of a finding. Each campaign copies the records of the one before, so they outlive its files.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FindingRecord {
    /// The same for each record of this failure, also in another suite or search.
    pub(crate) id: String,
    pub(super) profile: Profile,
    pub(super) exposure: Exposure,
    pub(crate) description: Description,
    pub(crate) first: Sighting,
    pub(crate) last: Sighting,
    /// From the first sighting to the last: the runs that had the failure, and those that could have had it.
    pub(super) failed: u64,
    pub(super) runs: u64,
    /// Whether a campaign between the sightings could have had the failure, and did not.
    pub(super) has_gaps: bool,
    /// Since the last sighting: the runs that could have had the failure, and the number of campaigns.
    pub(super) clean_runs: u64,
    pub(super) campaigns_since: u64,
    /// The commits before the first sighting, newest first, each with its runs that could have had the failure.
    pub(super) before: Vec<(String, u64)>,
    /// The last good commit, if runs whose numbers are forgotten have proved it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) proved_good: Option<String>,
}

impl FindingRecord {
    /// Whether it is too unlikely that all failures fell into the runs that had them, and none into `clean` further ones.
    /// This is Fisher's exact test, which needs no estimate of the rate.
    fn is_refuted_by(&self, clean: u64) -> bool {
        let share = |taken: u64| (self.runs - taken) as f64 / (self.runs - taken + clean) as f64;
        (0..self.failed.min(FAILURES_MAX)).map(share).product::<f64>() <= CHANCE_MAX
    }

    pub(crate) fn is_resolved(&self) -> bool {
        self.is_refuted_by(self.clean_runs)
    }

    /// Whether the latest campaign had the failure.
    pub(crate) fn is_seen(&self) -> bool {
        self.campaigns_since == 0
    }

    /// A clean run of a later commit also speaks for a commit, because a bug stays once it is there.
    fn last_good(&self) -> Option<&String> {
        let mut clean = 0;
        let good = self.before.iter().find(|(_, runs)| {
            clean += runs;
            self.is_refuted_by(clean)
        });
        good.map(|(commit, _)| commit).or(self.proved_good.as_ref())
    }

    /// Forgets the numbers of runs, because those of an edited case say nothing about its present form. A commit that
    /// they have proved good stays so.
    pub(super) fn forget_rate(&mut self) {
        self.proved_good = self.last_good().cloned();
        self.before.clear();
        self.has_gaps |= self.clean_runs > 0;
        (self.failed, self.runs, self.clean_runs) = (0, 0, 0);
    }

    pub(crate) fn age(&self) -> FailureAge {
        let status = match self {
            _ if self.is_resolved() => Novelty::Resolved,
            FindingRecord { has_gaps: true, .. } => Novelty::Rare,
            FindingRecord { clean_runs: 1.., .. } => Novelty::Gone,
            FindingRecord { campaigns_since: 1.., .. } => Novelty::NotRun,
            _ if self.first.campaign == self.last.campaign => Novelty::New,
            _ => Novelty::Ongoing,
        };
        let (last_good, first_bad) = (self.last_good().cloned(), Some(self.first.commit.clone()));
        FailureAge { status, last_good, first_bad }
    }

    /// Such as `in 3 of 60 runs from 2026-11-20 to 2026-11-22, and in none of 20 since; resolved after 213`.
    pub(crate) fn numbers(&self) -> String {
        let FindingRecord { first, last, .. } = self;
        let unit = if self.exposure.is_in_process { "simulated cluster" } else { "run" };
        let mut text = format!(
            "in {} of {} ",
            words::count(self.failed),
            words::format_count(self.runs, unit)
        );
        text += &match first.campaign == last.campaign {
            true => format!("of {}", last.campaign),
            false => format!("from {} to {}", first.campaign, last.campaign),
        };
        if !self.is_seen() {
            text += &format!(", and in none of {} since", words::count(self.clean_runs));
        }
        if !self.is_seen() && !self.is_resolved() {
            text += &format!("; resolved after {}", words::count(self.clean_runs_needed()));
        }
        text
    }

    fn clean_runs_needed(&self) -> u64 {
        let (mut too_few, mut enough) = (0, (self.runs as f64 / CHANCE_MAX) as u64);
        while too_few + 1 < enough {
            let middle = too_few.midpoint(enough);
            *if self.is_refuted_by(middle) { &mut enough } else { &mut too_few } = middle;
        }
        enough
    }
}
