//! The list of everything that has happened in a campaign.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::RunCounts;
use crate::acceptance::EntryReport;
use crate::executor::controls::Control;
use crate::outcome::{Explanation, Observations, RunOutcome};

/// The outcomes of all runs of a campaign, and the conclusions of its experiments. Runs and
/// explanations are only appended, and never changed or removed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Journal {
    pub runs: Vec<Arc<RunOutcome>>,
    pub(crate) explanations: Vec<Explanation>,
    /// The results of the negative controls. A command that continues the campaign runs them anew.
    pub controls: Vec<Control>,
    /// Remarks about the accepted findings, and the results of their scenarios.
    pub(crate) entry_reports: Vec<EntryReport>,
    pub(crate) imported_totals: Vec<ImportedTotals>,
    /// Whether the latest command left runs out because the disk was nearly full.
    pub(crate) ran_out_of_disk: bool,
    /// The names of the executables that were replaced while runs used them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) changed_programs: BTreeSet<String>,
}

/// The sums that an earlier release stored in place of the outcomes of single runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ImportedTotals {
    /// Seconds from the start of the campaign to the end of the last of these runs.
    pub ended_after: f64,
    pub counts: RunCounts,
    pub observations: Observations,
}

impl Journal {
    /// Adds the journal of another shard.
    pub fn append(&mut self, other: Journal) {
        self.runs.extend(other.runs);
        self.explanations.extend(other.explanations);
        self.controls.extend(other.controls);
        self.entry_reports.extend(other.entry_reports);
        self.imported_totals.extend(other.imported_totals);
        self.ran_out_of_disk |= other.ran_out_of_disk;
        self.changed_programs.extend(other.changed_programs);
    }

    /// The runs sorted by their end. This order is the same however the runs were split into shards.
    pub(super) fn runs_by_time(&self) -> Vec<&Arc<RunOutcome>> {
        let mut runs = Vec::from_iter(&self.runs);
        runs.sort_by(|one, other| {
            one.ended_after.total_cmp(&other.ended_after).then(one.id.cmp(&other.id))
        });
        runs
    }

    /// A copy in which `change` was applied to each run, also to the smaller runs of explanations.
    pub(crate) fn with_changed_runs(mut self, change: impl Fn(&mut RunOutcome)) -> Journal {
        let smaller = self.explanations.iter_mut().filter_map(|it| it.smaller_run.as_mut());
        self.runs.iter_mut().chain(smaller).for_each(|run| change(Arc::make_mut(run)));
        self
    }
}
