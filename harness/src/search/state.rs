//! `hunt.json`: everything that a later command needs to continue a search.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use nemesis::fault::fault_kind;
use platform::output;
use report::exit_code::{Exit, Tally};
use report::{files, words};
use serde::{Deserialize, Serialize};

use super::acceptance::{self, Acceptance};
use super::controls::Controls;
use super::corpus::Corpus;
use super::coverage::Gap;
use super::finding::Finding;
use super::findings::Findings;
use super::goals::Goals;
use super::scope::Scope;
use super::test_commands::TestCommands;
use super::unjudged::Unjudged;
use crate::campaign::shards::Merged;
use crate::findings::accepted::Accepted;
use crate::findings::green::{Ledger, Standing};
use crate::usage::BadUsage;

pub(super) const FILE: &str = "hunt.json";
pub(super) const FINDINGS: &str = "findings.json";
/// The functions that sealed runs need not watch.
pub(super) const SKIPPED: &str = "ordinary-functions.json";
/// Version of the file.
const FORMAT: u32 = 1;
/// Parts of the time for which new behaviours are counted.
const PARTS: usize = 10;

/// The state of a search.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct State {
    format: u32,
    /// The name of the system.
    pub(super) system: String,
    /// The description of a user's system, as an absolute path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) adapter: Option<PathBuf>,
    /// The settings that all runs have, as on the command line.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) settings: String,
    #[serde(default)]
    pub(super) scope: Scope,
    pub(super) bug: Option<String>,
    pub(super) seed: u64,
    /// Time of the search so far, in seconds.
    pub(super) seconds: f64,
    /// Number of runs, and of those that could not be made.
    pub(super) runs: u64,
    pub(super) failed: u64,
    /// Number of runs that ended `unknown`.
    #[serde(default)]
    pub(super) unknown: u64,
    /// Number of operations in all runs, and of those that succeeded.
    #[serde(default)]
    pub(super) operations: u64,
    #[serde(default)]
    pub(super) succeeded: u64,
    /// The runs of each workload on the latest programs. Searches of earlier releases have no ledger.
    #[serde(default)]
    ledger: Option<Ledger>,
    /// The reasons of the runs without a verdict.
    #[serde(default)]
    pub(super) unjudged: Unjudged,
    #[serde(default)]
    pub(super) controls: Controls,
    /// Whether the last command is running, or ended before it had used its budget.
    #[serde(default)]
    pub(super) is_unfinished: bool,
    /// Number of simulated clusters.
    pub(super) simulated: u64,
    /// For each run with new behaviours: its time in the search, and their number.
    pub(super) novelties: Vec<(f64, usize)>,
    pub(super) findings: Findings,
    /// Earlier releases kept failed runs here until they had a finding.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unfiled: Vec<Finding>,
    /// Number of the further runs that repeated a finding, isolated its trigger or tried an entry.
    #[serde(default)]
    pub(super) experiments: u64,
    /// Number of valid runs. Searches of earlier releases have not counted them.
    #[serde(default)]
    pub(super) valid: u64,
    #[serde(default)]
    pub(super) acceptance: Acceptance,
    /// The calls that a sealed world has refused in valid runs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) harmless_refusals: BTreeSet<String>,
    pub(super) corpus: Corpus,
    #[serde(default)]
    pub(super) goals: Goals,
    #[serde(default)]
    pub(super) test_commands: TestCommands,
    /// Whether only the checks of the user judge the runs. Searches of earlier releases do not say so.
    #[serde(default)]
    pub(super) has_own_load: bool,
    #[serde(default)]
    pub(super) fails_unreached: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) origin: Option<Origin>,
    /// The kinds of fault and the workloads from which it draws.
    #[serde(default)]
    pub(super) faults: Vec<String>,
    #[serde(default)]
    pub(super) workloads: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) merged: Option<Merged>,
}

/// The search from which this one started.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The name of its folder, among the searches in a folder of results.
    pub(super) name: String,
    /// Number of simulated clusters in it and in its own origins.
    simulated: u64,
    pub(super) findings: Vec<Finding>,
}

impl State {
    pub(super) fn new(system: String, bug: Option<String>, seed: u64) -> State {
        State {
            format: FORMAT,
            system,
            bug,
            seed,
            ledger: Some(Ledger::default()),
            ..State::default()
        }
    }

    /// A new search with the knowledge of this one, whose folder has this name.
    pub(super) fn successor(mut self, name: String, bug: Option<String>) -> State {
        self.corpus.coverage.begin_night();
        // The programs may have changed.
        self.corpus.steering = Default::default();
        let origin = Origin { name, simulated: self.simulated_ever(), findings: self.findings.0 };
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
        self.system == other.system
            && self.adapter == other.adapter
            && self.settings == other.settings
    }

    /// Number of simulated clusters, with those of earlier searches.
    pub(super) fn simulated_ever(&self) -> u64 {
        self.simulated + self.origin.as_ref().map_or(0, |origin| origin.simulated)
    }

    /// The combinations that no run has reached.
    pub(super) fn gaps(&self) -> Vec<Gap<'_>> {
        let faults: Vec<_> =
            self.faults.iter().filter_map(|name| Some(fault_kind(name).ok()?.name)).collect();
        let workloads: Vec<_> = self.workloads.iter().map(String::as_str).collect();
        self.corpus.coverage.gaps(&faults, &workloads)
    }

    /// The findings of the origin.
    pub(super) fn inherited_findings(&self) -> &[Finding] {
        self.origin.as_ref().map_or(&[], |origin| &origin.findings)
    }

    pub(super) fn ledger(&mut self) -> &mut Ledger {
        self.ledger.get_or_insert_default()
    }

    /// Applies further entries to the failed runs of the search in `root`, which may be valid runs then.
    pub(super) fn strike(&mut self, accepted: &Accepted, root: &Path) {
        for run in acceptance::strike(&mut self.findings, accepted, root) {
            let Some(ledger) = &mut self.ledger else { break };
            for workload in &run.conditions.workloads {
                // A failure that remains has a finding, which fails the search.
                ledger.add(workload, &Standing::of(&run, &[], Some(workload)));
            }
        }
        self.findings.mark_suspects(&self.harmless_refusals);
    }

    /// Such as `2 of 3 occurred; they left 8 % of the runs without a verdict`; none without accepted findings.
    pub(super) fn accepted_totals(&self) -> Option<String> {
        self.acceptance.totals(&self.findings, self.runs)
    }

    /// Adds another shard, which ran at the same time.
    pub(super) fn join(&mut self, other: State) {
        self.seconds = self.seconds.max(other.seconds);
        self.runs += other.runs;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.operations += other.operations;
        self.succeeded += other.succeeded;
        self.unjudged.join(other.unjudged);
        other.ledger.into_iter().for_each(|ledger| self.ledger().join(ledger));
        self.controls.join(other.controls);
        self.simulated += other.simulated;
        self.novelties.extend(other.novelties);
        self.experiments += other.experiments;
        self.valid += other.valid;
        self.acceptance.join(other.acceptance);
        self.harmless_refusals.extend(other.harmless_refusals);
        self.findings.join(other.findings);
        self.findings.mark_suspects(&self.harmless_refusals);
        self.corpus.join(other.corpus);
        self.goals.join(other.goals);
        self.test_commands.join(other.test_commands);
        self.has_own_load |= other.has_own_load;
        self.fails_unreached |= other.fails_unreached;
    }

    fn tally_of_runs(&self) -> Tally {
        if let Some(ledger) = &self.ledger {
            return ledger.tally();
        }
        // A stored search keeps the verdict that its release gave it.
        let mut tally = Tally::search();
        tally.add_many(Exit::Valid, self.runs.saturating_sub(self.failed + self.unknown));
        tally.add_many(Exit::Unknown, self.unknown);
        tally.add_many(Exit::HarnessFailure, self.failed);
        tally.add_gaps(
            (self.valid == 0 && self.findings.0.iter().any(|finding| finding.accepted.is_some()))
                .into(),
        );
        tally
    }

    /// The same with its end and its shards, but without its findings.
    pub(super) fn tally_of_work(&self) -> Tally {
        let mut tally = self.tally_of_runs();
        tally.add_gaps(self.merged.as_ref().map_or(0, |merged| merged.problems.len()));
        tally.add_gaps(self.controls.failures().len());
        tally.add_gaps(self.findings.0.iter().filter(|finding| finding.is_suspected).count());

        tally.add_gaps(self.unproved_checks().len());
        if self.fails_unreached && !self.is_unfinished {
            tally.add_many(Exit::Invalid, self.goals.never_reached().len() as u64);
        }
        if self.is_unfinished {
            tally.stop();
        }
        tally
    }

    pub(super) fn tally(&self) -> Tally {
        let mut tally = self.tally_of_work();
        tally.add_many(Exit::Invalid, self.findings.counting().count() as u64);
        tally
    }

    /// Whether any run was judged.
    pub(super) fn has_verdicts(&self) -> bool {
        self.tally_of_runs().count(Exit::Valid) > 0 || self.valid > 0 || !self.findings.0.is_empty()
    }

    /// A sentence for each workload or check that proved nothing, unless a finding fails the search anyway.
    pub(super) fn lack_of_verdicts(&self) -> Vec<String> {
        let ledger = self.ledger.as_ref().filter(|_| self.findings.counting().next().is_none());
        ledger.map(|ledger| [ledger.gaps(), self.unproved_checks()].concat()).unwrap_or_default()
    }

    /// The reasons why the user's commands and assertions do not let the search pass.
    fn unproved_checks(&self) -> Vec<String> {
        let mut reasons = self.test_commands.gaps(self.has_own_load);
        if self.has_own_load && self.goals.lacks_any_sometimes() {
            reasons.push(
                "no `sometimes` assertion was ever true, so the load may never have arrived"
                    .to_owned(),
            );
        }
        if self.fails_unreached {
            reasons.extend(
                self.goals
                    .never_reached()
                    .iter()
                    .map(|name| format!("--fail-unreached: no run reached {name}")),
            );
        }
        reasons
    }

    /// Its result in a few words.
    pub(super) fn word(&self) -> &'static str {
        match self.tally().exit() {
            Exit::Valid if self.findings.0.is_empty() => "no findings",
            Exit::Valid => "no new findings",
            Exit::Unknown if self.is_unfinished => "not finished",
            exit => exit.word(),
        }
    }

    /// Reads the state of the search in this folder.
    pub(super) fn read(folder: &Path) -> Result<State, BadUsage> {
        let path = folder.join(FILE);
        State::read_file(folder).map_err(|reason| {
            BadUsage(format!(
                "read {}: {reason}\nhint: --continue needs the folder of a search, such as \
                results/hunt/<date>",
                path.display()
            ))
        })
    }

    /// Reads the state if the folder has one. An unreadable state gives a warning.
    pub(super) fn read_if_present(folder: &Path) -> Option<State> {
        let path = Some(folder.join(FILE)).filter(|path| path.exists())?;
        let warn =
            |reason| output::note(&format!("warning: {} is ignored: {reason}", path.display()));
        State::read_file(folder).map_err(warn).ok()
    }

    pub(super) fn read_file(folder: &Path) -> anyhow::Result<State> {
        let mut state: State = serde_json::from_slice(&std::fs::read(folder.join(FILE))?)?;
        anyhow::ensure!(state.format == FORMAT, "its format {} is not known", state.format);
        state.findings.0.append(&mut state.unfiled);
        state.findings.0.iter_mut().for_each(|finding| finding.upgrade(folder));
        if let Some(Origin { name, findings, .. }) = &mut state.origin {
            findings.iter_mut().for_each(|finding| finding.upgrade(&folder.with_file_name(&name)));
        }
        Ok(state)
    }

    pub(super) fn write(&self, folder: &Path) -> Result<(), files::WriteError> {
        files::write_json(&folder.join(FILE), self)?;
        files::write_json(&folder.join(FINDINGS), &self.findings)
    }

    /// The time of the last run that showed something new, in seconds.
    pub(super) fn last_novelty(&self) -> Option<f64> {
        self.novelties.iter().filter(|(_, new)| *new > 0).map(|(time, _)| *time).reduce(f64::max)
    }

    /// The number of new behaviours in each part of the time.
    pub(super) fn curve(&self) -> [usize; PARTS] {
        let mut parts = [0; PARTS];
        for (time, new) in &self.novelties {
            parts[((time / self.seconds * PARTS as f64) as usize).min(PARTS - 1)] += new;
        }
        parts
    }

    /// Such as `40 in 5 min, of which 1 unknown and 0 could not be made; 900 simulated clusters`.
    pub(super) fn effort(&self) -> String {
        let time = words::duration((self.seconds * 1e9) as u64);
        let [runs, unknown, failed] = [self.runs, self.unknown, self.failed].map(words::count);
        let mut runs =
            format!("{runs} in {time}, of which {unknown} unknown and {failed} could not be made");
        if self.experiments > 0 {
            runs += &format!("; {} on findings", words::counted(self.experiments, "experiment"));
        }
        match self.simulated {
            0 => runs,
            count => format!("{runs}; {}", words::counted(count, "simulated cluster")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_curve_covers_the_time_of_all_commands() {
        let folder = tempfile::tempdir().unwrap();
        let mut state = State::new("etcd".to_owned(), None, 7);
        state.seconds = 50.0;
        state.novelties = vec![(1.0, 30), (4.0, 2), (50.0, 1)];
        assert_eq!(state.curve(), [32, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
        state.write(folder.path()).unwrap();
        let continued = State { seconds: 100.0, ..State::read(folder.path()).unwrap() };
        assert_eq!(continued.curve(), [32, 0, 0, 0, 0, 1, 0, 0, 0, 0]);
    }

    #[test]
    fn a_search_of_an_earlier_release_keeps_its_verdict() {
        let code = |runs, failed, unknown| {
            State { runs, failed, unknown, ..State::default() }.tally().exit_code()
        };
        assert_eq!(
            [code(0, 0, 0), code(3, 1, 2), code(3, 3, 0), code(19, 1, 1), code(20, 1, 1)],
            [2, 2, 255, 2, 0]
        );
        assert_eq!(
            State { runs: 20, is_unfinished: true, ..State::default() }.word(),
            "not finished"
        );
    }

    #[test]
    fn a_folder_without_a_known_state_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let reason = || State::read(folder.path()).unwrap_err().0;
        assert!(reason().contains("hunt.json: No such file"), "{}", reason());
        State { format: 2, ..State::default() }.write(folder.path()).unwrap();
        assert!(reason().contains("format 2"), "{}", reason());
    }
}
