//! Findings that an earlier release has stored.

use std::path::Path;

use super::Finding;
use crate::acceptance::released;
use crate::failure::Signature;
use crate::grouping::{self, FailureGroup};
use crate::night::occurrences::Occurrence;
use crate::run::detection;
use crate::run::detection::evidence;

impl Finding {
    /// Gives a finding of an earlier release its signature, from its run below `root` if that is there.
    /// Its needs were partly guessed, so they are isolated anew.
    pub(crate) fn upgrade(&mut self, root: &Path) {
        if !self.lead.check.is_empty() {
            return;
        }
        let Some(folder) = self.folder.clone() else {
            self.lead = Signature::of_check(&self.symptom.kind);
            return;
        };
        let forms = released::signatures(&self.symptom, &self.title, &[]);
        let run = root.join(&folder);
        let is_own = |group: &Vec<Signature>| {
            group.iter().any(|seen| {
                forms.iter().any(|form| {
                    form.names(seen) || seen.is_wrong_data() && form.check == seen.check
                })
            })
        };
        let own = grouping::group_failures(detection::read(&run))
            .iter()
            .map(FailureGroup::signatures)
            .find(is_own);
        self.lead = own.as_ref().unwrap_or(&forms).first().cloned().unwrap_or_default();
        self.needs = None;
        self.times = self.times.max(1);
        if let Some((own, run)) = own.zip(evidence::of_run(&run).ok()) {
            self.occurrences = vec![Occurrence {
                run,
                case: None,
                own,
                times: self.times,
                folder: Some(folder),
                cpu_seconds: None,
            }]
            .into();
        }
        // Earlier releases could shrink a run to another failure.
        let shows_lead =
            |run: &String| detection::find(&root.join(run), &self.lead.in_any_workload()).is_some();
        if self.folder.iter().any(shows_lead) {
            self.shrunk.take_if(|shrunk| !shrunk.folder.iter().any(shows_lead));
        }
    }
}
