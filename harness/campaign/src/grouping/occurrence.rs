//! Applies the accepted findings to the failures of one run. Pure.

use std::sync::Arc;

use runner::failure::{FaultsAndSettings, Signature};

use crate::acceptance::{Accepted, Entry, Label};
use crate::outcome::{FailureId, RunFailure, RunOutcome};

/// The failures of one run that belong to one finding. A run with a crash and a lost write, for
/// example, has two occurrences.
#[derive(Debug, Clone)]
pub struct Occurrence {
    pub run: Arc<RunOutcome>,
    /// Indexes into [`RunOutcome::failures`]. The first one is the primary failure.
    indexes: Vec<usize>,
    /// The accepted finding that suppresses these failures, if there is one.
    pub accepted: Option<Label>,
}

impl Occurrence {
    /// Divides the failures of a run. Every failure is in exactly one occurrence. Failures that one
    /// entry suppresses form one occurrence, and all other failures stay in their groups.
    pub(crate) fn all_of(run: &Arc<RunOutcome>, accepted: &Accepted) -> Vec<Occurrence> {
        let mut all: Vec<Occurrence> = Vec::new();
        // A failure with several causes joins a cause that is not accepted, so the causes come first.
        let mut failures = Vec::from_iter(run.failures.iter().enumerate());
        failures.sort_by_key(|(_, it)| run.evidence.causes_of(&it.signature).len() > 1);
        for (index, failure) in failures {
            let label =
                accepted.entry_for(&failure.signature, &run.evidence).map(Entry::label).or_else(
                    || failure.accepted_as.clone().filter(|label| accepted.has_placeholder(label)),
                );
            let belongs = |known: &&mut Occurrence| {
                known.accepted == label
                    && (label.is_some()
                        || known.primary().group == failure.group
                        || known.has_caused(&failure.signature))
            };
            match all.iter_mut().find(belongs) {
                Some(known) => known.indexes.push(index),
                None => {
                    all.push(Occurrence { run: run.clone(), indexes: vec![index], accepted: label })
                }
            }
        }
        all
    }

    /// The same failure in a smaller run, which lists only that failure.
    pub(super) fn in_smaller_run(&self, run: &Arc<RunOutcome>) -> Option<Occurrence> {
        let occurrence =
            Occurrence { run: run.clone(), indexes: vec![0], accepted: self.accepted.clone() };
        (!run.failures.is_empty()).then_some(occurrence)
    }

    fn has_caused(&self, failure: &Signature) -> bool {
        self.signatures().any(|own| self.run.evidence.causes_of(failure).contains(own))
    }

    /// Identifies the primary failure.
    pub fn id(&self) -> FailureId {
        FailureId { run: self.run.id, index: self.indexes[0] }
    }

    /// The failure that probably caused the other failures of this occurrence.
    pub(crate) fn primary(&self) -> &RunFailure {
        &self.run.failures[self.indexes[0]]
    }

    /// The signatures of all failures of this occurrence, the primary failure first.
    pub fn signatures(&self) -> impl Iterator<Item = &Signature> {
        self.indexes.iter().map(|index| &self.run.failures[*index].signature)
    }

    /// The case of a suite, or the workloads of a search, in which it has occurred.
    pub(crate) fn cases(&self) -> Vec<&str> {
        match &self.primary().signature.workload {
            Some(workload) if self.run.case().is_none() => vec![workload.as_str()],
            _ => self.run.tested_cases(),
        }
    }

    /// The settings of the run, and the faults that began early enough to cause the primary failure.
    pub(crate) fn possible_causes(&self) -> FaultsAndSettings {
        self.run.evidence.had_before(std::slice::from_ref(&self.primary().signature))
    }
}
