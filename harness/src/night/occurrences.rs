//! The evidence of all runs of a finding. A later command can therefore apply other accepted
//! findings to each run, although most runs have lost their files. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::acceptance::{Accepted, Label};
use crate::failure::{Evidence, FaultsAndSettings, Signature};

/// Number of runs of a finding that keep their files, besides the runs that show something new.
pub(crate) const FEW_RUNS: usize = 3;
/// Most runs that keep their files, and most runs whose evidence is kept.
const FOLDERS_MAX: usize = 20;
const OCCURRENCES_MAX: usize = 2_000;

/// Runs with equal evidence.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Occurrence {
    pub(crate) run: Evidence,
    /// The case of a suite, or the moment of `crash-points`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) case: Option<String>,
    /// The failures of the run that belong to this finding, the most telling first.
    pub(crate) own: Vec<Signature>,
    pub(crate) times: u64,
    pub(crate) folder: Option<String>,
    /// The CPU time that the command had used when the first of them ended.
    #[serde(default)]
    pub(crate) cpu_seconds: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Occurrences(Vec<Occurrence>);

impl Occurrence {
    /// The settings, and the faults that can have a part in its first failure.
    pub(crate) fn had(&self) -> FaultsAndSettings {
        self.run.had_before(&self.own[..self.own.len().min(1)])
    }

    /// The entry for its first failure, if all its failures are struck.
    pub(crate) fn struck_by(&self, accepted: &Accepted) -> Option<Label> {
        let entries: Option<Vec<_>> =
            self.own.iter().map(|failure| accepted.entry_for(failure, &self.run)).collect();
        Some(entries?.first()?.label())
    }
}

impl From<Vec<Occurrence>> for Occurrences {
    fn from(all: Vec<Occurrence>) -> Occurrences {
        Occurrences(all)
    }
}

impl Occurrences {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Occurrence> {
        self.0.iter()
    }

    pub(crate) fn times(&self) -> u64 {
        self.iter().map(|seen| seen.times).sum()
    }

    pub(crate) fn has(&self, failure: &Signature) -> bool {
        self.iter().flat_map(|seen| &seen.own).any(|own| failure.resembles(own))
    }

    /// A run keeps its folder if it has a new failure, or if it lacks a fault of each run that is kept.
    pub(crate) fn join(&mut self, other: Occurrences) {
        for mut new in other.0 {
            let kept = Vec::from_iter(self.iter().filter(|seen| seen.folder.is_some()));
            let is_milder = kept.iter().all(|seen| !new.had().meet_faults(&seen.had().faults));
            let is_new = is_milder || new.own.iter().any(|failure| !self.has(failure));
            new.folder.take_if(|_| kept.len() >= if is_new { FOLDERS_MAX } else { FEW_RUNS });
            let has_room = self.0.len() < OCCURRENCES_MAX;
            match self.0.iter_mut().find(|seen| {
                new.folder.is_none()
                    && seen.run == new.run
                    && seen.own == new.own
                    && seen.case == new.case
            }) {
                Some(seen) => {
                    seen.times += new.times;
                    seen.cpu_seconds =
                        seen.cpu_seconds.into_iter().chain(new.cpu_seconds).reduce(f64::min);
                }
                None => self.0.extend(has_room.then_some(new)),
            }
        }
    }

    pub(crate) fn extract(&mut self, leaves: impl Fn(&Occurrence) -> bool) -> Occurrences {
        Occurrences(self.0.extract_if(.., |seen| leaves(seen)).collect())
    }

    /// The failures besides this lead, in words, each with the folder of a run.
    pub(crate) fn others(&self, lead: &Signature) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for seen in self.0.iter().rev() {
            let others =
                seen.own.iter().map(Signature::in_any_workload).filter(|other| !other.names(lead));
            all.extend(others.filter_map(|other| Some((other.to_string(), seen.folder.clone()?))));
        }
        all
    }

    /// The settings that all runs had.
    pub(crate) fn common_settings(&self) -> BTreeSet<String> {
        let all = self.iter().map(|seen| seen.run.conditions.had.settings.clone());
        all.reduce(|common, own| &common & &own).unwrap_or_default()
    }

    pub(crate) fn move_runs(&mut self, folder: &dyn Fn(&str) -> Option<String>) {
        self.0.iter_mut().for_each(|seen| seen.folder = seen.folder.as_deref().and_then(folder));
    }
}
