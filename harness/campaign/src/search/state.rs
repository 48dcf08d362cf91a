//! `hunt.json`: everything that a later command needs to continue a search.

use std::path::{Path, PathBuf};

use nemesis::fault::fault_kind;
use report::exit_code::Exit;
use report::words;
use runner::run::records::own_files;
use runner::usage::BadUsage;
use serde::{Deserialize, Serialize};

use super::corpus::Corpus;
use super::coverage::Gap;
use super::scope::Scope;
use crate::evaluation::{Campaign, CampaignFacts, Evaluation, RunCounts};
use crate::executor::shards::Merged;
use crate::stored::findings::{CampaignJson, FindingJson};

pub(super) const FILE: &str = "hunt.json";
pub(super) const FINDINGS: &str = "findings.json";
/// The name of the file with the functions that simulated runs need not watch.
pub(super) const SKIPPED: &str = "ordinary-functions.json";
/// Version of the file.
const FORMAT: u32 = 1;
/// Number of time buckets in which new coverage states are counted.
const PARTS: usize = 10;

/// The state of a search.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct State {
    format: u32,
    /// The name of the system.
    pub(super) system: String,
    /// The adapter file of a user's system, as an absolute path except in an export.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) adapter: Option<PathBuf>,
    /// The settings that all runs have, as on the command line.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) settings: String,
    #[serde(default)]
    pub(super) scope: Scope,
    pub(super) bug: Option<String>,
    pub(super) seed: u64,
    /// The outcomes of all runs. While the search runs, this is a copy that the driver updates at each save.
    #[serde(default)]
    pub(super) campaign: Campaign,
    /// Number of operations in all runs, and of those that succeeded.
    #[serde(default)]
    pub(super) operations: u64,
    #[serde(default)]
    pub(super) succeeded: u64,
    /// Whether the last command is running, or ended before it had used its budget.
    #[serde(default)]
    pub is_unfinished: bool,
    /// Number of simulated clusters.
    #[serde(rename = "simulated")]
    pub(super) explored: u64,
    /// For each run that reached new coverage states: its time in the search, and the number of those states.
    pub(super) novelties: Vec<(f64, usize)>,

    pub(super) corpus: Corpus,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) origin: Option<Origin>,
    /// The kinds of fault, and (below) the workloads, from which the search chooses.
    #[serde(default)]
    pub(super) faults: Vec<String>,
    #[serde(default)]
    pub(super) workloads: Vec<String>,
    /// The names of the basic runs that the search must make.
    #[serde(default)]
    pub(super) basics: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) merged: Option<Merged>,
}

/// The search from which this one started.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The name of the earlier search's folder, among the searches in a folder of results.
    pub(super) name: String,
    /// Number of simulated clusters in that search and in all searches before it.
    #[serde(rename = "simulated")]
    explored: u64,
    pub(super) findings: Vec<FindingJson>,
}

/// The content of `hunt.json`. The fields beside `state` are for scripts, and are never read back.
#[derive(Serialize)]
struct HuntJson<'a> {
    #[serde(flatten)]
    state: &'a State,
    seconds: f64,
    #[serde(flatten)]
    counts: &'a RunCounts,
    findings: &'a [FindingJson],
}

impl State {
    pub(super) fn new(system: String, bug: Option<String>, seed: u64) -> State {
        State { format: FORMAT, system, bug, seed, ..State::default() }
    }

    /// A new search with the knowledge of this one, whose folder has this name.
    pub(super) fn into_next_search(mut self, name: String, bug: Option<String>) -> State {
        self.corpus.coverage.begin_night();
        // The programs may have changed.
        self.corpus.steering = Default::default();
        let findings = self.findings_as_json(&self.evaluate());
        let origin = Origin { name, explored: self.explored_ever(), findings };
        State {
            adapter: self.adapter,
            settings: self.settings,
            corpus: self.corpus,
            origin: Some(origin),
            ..State::new(self.system, bug, self.seed)
        }
    }

    /// Whether both searches have the same system with the same fixed settings.
    pub(super) fn has_system_of(&self, other: &State) -> bool {
        // An export has only the end of the path, such as `./tests/adapter.toml`.
        let ends_like =
            |whole: &State, end: &State| {
                let end = end.adapter.as_deref().filter(|path| path.is_relative());
                whole.adapter.as_deref().zip(end).is_some_and(|(whole, end)| {
                    whole.ends_with(PathBuf::from_iter(end.iter().skip(1)))
                })
            };
        self.system == other.system
            && (self.adapter == other.adapter || ends_like(self, other) || ends_like(other, self))
            && self.settings == other.settings
    }

    /// Number of simulated clusters, including those of earlier searches.
    pub(super) fn explored_ever(&self) -> u64 {
        self.explored + self.origin.as_ref().map_or(0, |origin| origin.explored)
    }

    /// The combinations that no run has reached.
    pub(super) fn gaps(&self) -> Vec<Gap<'_>> {
        let faults: Vec<_> =
            self.faults.iter().filter_map(|name| Some(fault_kind(name).ok()?.name)).collect();
        let workloads: Vec<_> = self.workloads.iter().map(String::as_str).collect();
        self.corpus.coverage.gaps(&faults, &workloads)
    }

    /// The names of the basic runs that were not made, or whose faults took no effect.
    pub(super) fn basics_left(&self) -> Vec<&str> {
        let left = self.basics.iter().filter(|name| !self.corpus.basics.contains(*name));
        left.map(String::as_str).collect()
    }

    /// The findings of the earlier search from which this search started.
    pub(super) fn inherited_findings(&self) -> &[FindingJson] {
        self.origin.as_ref().map_or(&[], |origin| &origin.findings)
    }

    /// Adds another shard, which ran at the same time.
    pub(super) fn join(&mut self, other: State) {
        self.campaign.append(other.campaign);
        self.operations += other.operations;
        self.succeeded += other.succeeded;
        self.explored += other.explored;
        self.novelties.extend(other.novelties);
        self.corpus.join(other.corpus);
    }

    pub fn evaluate(&self) -> Evaluation {
        let named = self.scope.faults.iter().flatten();
        let ineffective = named.filter_map(|kind| {
            Some((kind.clone(), self.corpus.coverage.why_idle(kind)?.to_owned()))
        });
        self.campaign.evaluate(&CampaignFacts {
            is_finished: !self.is_unfinished,
            shard_problems: self.merged.iter().flat_map(|merged| merged.problems.clone()).collect(),
            ineffective_faults: ineffective.collect(),
            ..CampaignFacts::default()
        })
    }

    fn findings_as_json(&self, evaluation: &Evaluation) -> Vec<FindingJson> {
        evaluation
            .findings
            .iter()
            .map(|it| FindingJson::new(it, self.campaign.history.age_of(it)))
            .collect()
    }

    /// Reads the state of the search in this folder.
    pub(super) fn read(folder: &Path) -> Result<State, BadUsage> {
        let path = folder.join(FILE);
        State::read_file(folder).map_err(|reason| {
            BadUsage(format!(
                "cannot read {}: {reason}\nhint: --continue needs the folder of a search, such as \
                results/hunt/<date>",
                path.display()
            ))
        })
    }

    pub(super) fn read_file(folder: &Path) -> anyhow::Result<State> {
        #[derive(Deserialize)]
        struct Shape {
            campaign: Option<serde::de::IgnoredAny>,
        }
        let bytes = std::fs::read(folder.join(FILE))?;
        let mut state: State = serde_json::from_slice(&bytes)?;
        anyhow::ensure!(
            state.format == FORMAT,
            "this release does not know the format {}",
            state.format
        );
        if serde_json::from_slice::<Shape>(&bytes)?.campaign.is_none() {
            state.campaign =
                serde_json::from_slice::<CampaignJson>(&bytes)?.into_campaign(folder)?;
        }
        if let Some(Origin { name, findings, .. }) = &mut state.origin {
            let origin = folder.with_file_name(name);
            *findings = findings.drain(..).map(|finding| finding.with_signature(&origin)).collect();
        }
        Ok(state)
    }

    /// Writes the state of a command that has not begun its search yet.
    pub(super) fn write_unfinished(&mut self, folder: &Path) -> anyhow::Result<()> {
        let was_unfinished = std::mem::replace(&mut self.is_unfinished, true);
        let written = self.write(folder, &self.evaluate());
        self.is_unfinished = was_unfinished;
        written
    }

    pub(super) fn write(&self, folder: &Path, evaluation: &Evaluation) -> anyhow::Result<()> {
        let findings = &self.findings_as_json(evaluation);
        let (seconds, counts) = (self.campaign.seconds, &evaluation.counts);
        let state = HuntJson { state: self, seconds, counts, findings };
        own_files::write_state(&folder.join(FILE), &state)?;
        own_files::write_json(&folder.join(FINDINGS), findings)?;
        Ok(())
    }

    /// The time of the last run that showed something new, in seconds.
    pub(super) fn last_novelty(&self) -> Option<f64> {
        self.novelties.iter().filter(|(_, new)| *new > 0).map(|(time, _)| *time).reduce(f64::max)
    }

    /// The number of new coverage states in each time bucket.
    pub(super) fn curve(&self) -> [usize; PARTS] {
        let mut parts = [0; PARTS];
        for (time, new) in &self.novelties {
            parts[((time / self.campaign.seconds * PARTS as f64) as usize).min(PARTS - 1)] += new;
        }
        parts
    }

    /// The work done as text, such as `40 in 5 min, of which 1 inconclusive and 0 could not be started; 900 simulated
    /// clusters`.
    pub(super) fn effort_text(&self, counts: &RunCounts) -> String {
        let time = words::duration((self.campaign.seconds * 1e9) as u64);
        let [runs, unknown, failed] =
            [counts.runs, counts.unknown, counts.errors].map(words::count);
        let mut runs = format!(
            "{runs} in {time}, of which {unknown} inconclusive and {failed} could not be started"
        );
        if counts.experiments > 0 {
            runs += &format!("; repetitions and experiments: {}", words::count(counts.experiments));
        }
        match self.explored {
            0 => runs,
            count => format!("{runs}; {}", words::format_count(count, "simulated cluster")),
        }
    }
}

/// The result of a search in a few words, for example `no new findings`.
pub(super) fn verdict_words(evaluation: &Evaluation) -> &'static str {
    match evaluation.tally().exit() {
        Exit::Valid if evaluation.findings.is_empty() => "no findings",
        Exit::Valid => "no new findings",
        _ => evaluation.verdict_word(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_curve_covers_the_time_of_all_commands() {
        let folder = tempfile::tempdir().unwrap();
        let mut state = State::new("etcd".to_owned(), None, 7);
        state.campaign.seconds = 50.0;
        state.novelties = vec![(1.0, 30), (4.0, 2), (50.0, 1)];
        assert_eq!(state.curve(), [32, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
        state.write(folder.path(), &state.evaluate()).unwrap();
        let mut continued = State::read(folder.path()).unwrap();
        continued.campaign.seconds = 100.0;
        assert_eq!(continued.curve(), [32, 0, 0, 0, 0, 1, 0, 0, 0, 0]);
    }

    #[test]
    fn a_search_of_an_earlier_release_keeps_its_verdict() {
        let code = |runs: u64, failed: u64, unknown: u64| {
            let folder = tempfile::tempdir().unwrap();
            let mut stored = serde_json::to_value(State::new("db".to_owned(), None, 0)).unwrap();
            stored.as_object_mut().unwrap().remove("campaign");
            (stored["runs"], stored["failed"], stored["unknown"]) =
                (runs.into(), failed.into(), unknown.into());
            report::files::write_json(&folder.path().join(FILE), &stored).unwrap();
            State::read(folder.path()).unwrap().evaluate().tally().exit_code()
        };
        assert_eq!(
            [code(0, 0, 0), code(3, 1, 2), code(3, 3, 0), code(19, 1, 1), code(20, 1, 1)],
            [2, 2, 255, 2, 0]
        );
        assert_eq!(
            State { is_unfinished: true, ..State::default() }.evaluate().verdict_word(),
            "not finished"
        );
    }

    #[test]
    fn a_folder_without_a_known_state_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let reason = || State::read(folder.path()).unwrap_err().0;
        assert!(reason().contains("hunt.json: No such file"), "{}", reason());
        State { format: 2, ..State::default() }
            .write(folder.path(), &Evaluation::default())
            .unwrap();
        assert!(reason().contains("format 2"), "{}", reason());
    }
}
