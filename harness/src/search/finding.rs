//! One defect: how it is read from a run, and which others are the same.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use report::results::Results;
use report::{recorded_run, terminal, words};
use serde::{Deserialize, Serialize};
use workloads::checker::checker;

use super::coverage::INSTALLATION;
use super::merge::join_maps;
use super::severity::Severity;
use super::trial::Trial;
use crate::campaign::outcome::{CRASH, RECOVERY};
use crate::campaign::run_record::relative;
use crate::explain::accepted::Label;
use crate::explain::sighting::{Sighting, repeating, sightings};
use crate::run::World;
use crate::run::phases::test_commands;
use crate::run::sealed_world::repetition;
use crate::scenario::{Needs, Rate, Symptom};

/// The promise of the checks that are not about the history.
const HEALTHY_NODES: &str = "Nodes keep running, and agree on their state.";
/// The promise of a run that did not recover.
const RECOVERS: &str = "After the last fault, every node serves clients again and catches up.";
/// The promise of a workload with a model of the user.
const OWN_MODEL: &str = "The model of the workload explains every result.";
/// The promise of an assertion.
const ASSERTED: &str = "The assertions inside the nodes and the client programs hold.";
/// The promise of a test template.
const COMMANDS_SUCCEED: &str = "Every test command that ends by itself exits with 0.";

/// A run is repeated until it has had its violation so often again, or until the most repetitions.
/// For a sealed run, once is enough.
pub(super) const CONFIRMATIONS: u32 = 3;
const REPETITIONS_MAX: u32 = 8;
/// Number of runs of a finding that are kept, and from which their common choices mean something.
pub(super) const FEW_RUNS: u64 = 3;

/// A run with results.
pub(super) struct JudgedRun<'a> {
    /// The folder of the search.
    pub(super) root: &'a Path,
    /// The folder of the run below it.
    pub(super) folder: &'a str,
    pub(super) results: &'a Results,
    /// The command that repeats it.
    pub(super) command: &'a str,
    pub(super) seed: u64,
}

/// Tells the findings of one process apart, also while their numbers change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Id(u64);

impl Default for Id {
    fn default() -> Id {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Id(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// The work that the smallest run of a finding has had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Stage {
    /// It has only the classes of fault that it needs.
    Reduced,
    /// The time for shrinking ended before the candidates did.
    PartlyShrunk,
    #[default]
    Shrunk,
}

/// A defect, described by one run: a sealed one if there is any, with the mildest faults.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Finding {
    #[serde(skip)]
    pub(super) id: Id,
    #[serde(flatten)]
    pub(super) symptom: Symptom,
    /// Such as `Stale read on n2 during a partition`; empty in searches of earlier releases.
    title: String,
    /// Other forms in which it has shown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aliases: Vec<Symptom>,
    /// None until experiments have shown them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) needs: Option<Needs>,
    /// The entry of the team that covers it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) accepted: Option<Label>,
    /// The calls that a sealed world has refused in each of its runs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) refused: BTreeSet<String>,
    /// The runs in the real world that were made because of those.
    pub(super) in_real_world: Rate,
    /// Whether a refusal may be its cause, so that it does not count.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_suspected: bool,
    /// The result of its smallest run with other seeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rate: Option<Rate>,
    /// The symptoms of the further violations in its runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) companions: Vec<Symptom>,
    /// Those of its own run, until it is filed. An accepted finding must not hide them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) further: Vec<Finding>,
    /// Further violations in its runs, such as `watch: reliable`, each with the folder of the first
    /// run that had it. They may be consequences, or defects that this one would otherwise hide.
    pub(super) also: BTreeMap<String, String>,
    /// The summary of each of them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) also_in_words: BTreeMap<String, String>,
    /// The same violation in a smaller run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<Box<Finding>>,
    /// The stage of that run.
    pub(super) stage: Stage,
    /// Time from the start of the search to the first one, in seconds.
    pub(super) after: f64,
    /// The broken promise.
    pub(super) promise: String,
    pub(super) summary: String,
    /// The operations that the explanation names, or the last events in a simulated cluster.
    pub(super) operations: Vec<String>,
    pub(super) explanation: Vec<String>,
    /// The command that repeats it.
    pub(super) command: String,
    /// The commands that repeat further simulated runs with it, each with the summary of its
    /// violation. Such a run may have another cause.
    pub(super) further_plans: BTreeMap<String, String>,
    /// The folder of the run, relative to that of the search; none for a simulated cluster.
    pub(super) folder: Option<String>,
    pub(super) seed: u64,
    pub(super) severity: Severity,
    /// Whether a node spun. Such a run does not end by itself, so it is not shrunk or traced.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_spin: bool,
    /// Whether its run was sealed; runs of earlier releases say that in `trial` only.
    in_sealed_world: bool,
    /// The choices for that run; none for a simulated cluster.
    trial: Option<Trial>,
    /// The choices and events that all its runs had.
    common: BTreeSet<String>,
    /// Number of runs with it, without repetitions.
    pub(super) times: u64,
    /// Number of repetitions, and of those that had the violation again.
    pub(super) repeated: u32,
    pub(super) confirmed: u32,
    #[serde(skip)]
    is_being_repeated: bool,
    /// Whether its files show it as it is now.
    #[serde(skip)]
    pub(super) is_written: bool,
}

impl Finding {
    /// The violations of a run: one for each assertion, one for a crash and the recovery that it
    /// prevents, and one for all other checks.
    pub(super) fn from_run(run: &JudgedRun<'_>) -> Vec<Finding> {
        let seen = sightings(&run.root.join(run.folder), run.results);
        let (alone, together): (Vec<_>, Vec<_>) = seen.iter().partition(|seen| seen.stands_alone());
        let mut findings: Vec<Finding> =
            alone.into_iter().map(|seen| Finding::new(run, seen)).collect();
        let has_crash = together.iter().any(|seen| seen.symptom.check() == CRASH);
        let is_of_crash =
            |seen: &&Sighting| has_crash && matches!(seen.symptom.check(), CRASH | RECOVERY);
        let (of_crash, others): (Vec<_>, Vec<_>) = together.into_iter().partition(is_of_crash);
        for (first, further) in [others, of_crash].iter().filter_map(|group| group.split_first()) {
            let further = further.iter().map(|seen| Finding::new(run, seen)).collect();
            findings.push(Finding::new(run, first).with_further(further));
        }
        findings
    }

    fn new(run: &JudgedRun<'_>, sighting: &Sighting) -> Finding {
        let folder = run.root.join(run.folder);
        Finding {
            symptom: sighting.symptom.clone(),
            title: sighting.title.clone(),
            refused: repetition::refused_calls(&folder),
            promise: promise(&folder, sighting).to_owned(),
            summary: sighting.summary.clone(),
            operations: sighting.operations().iter().map(terminal::operation_line).collect(),
            explanation: sighting.explanation().to_vec(),
            command: run.command.to_owned(),
            folder: Some(run.folder.to_owned()),
            seed: run.seed,
            severity: Severity::from_faults(&recorded_run::faults(&folder).unwrap_or_default()),
            is_spin: sighting.is_spin(),
            in_sealed_world: repetition::ended(&folder).is_some(),
            ..Finding::default()
        }
    }

    /// Adds the other violations of its run.
    fn with_further(mut self, further: Vec<Finding>) -> Finding {
        for other in &further {
            for name in other.own_symptoms() {
                let has_own_words = other.symptom.anomalies.is_empty();
                let in_words = if has_own_words { other.summary.clone() } else { name.clone() };
                self.also.extend(self.folder.clone().map(|folder| (name.clone(), folder)));
                self.also_in_words.insert(name, in_words);
            }
            self.companions.push(other.symptom.clone());
        }
        Finding { further, ..self }
    }

    /// Its violation in the run in this folder, which is below that of the search.
    pub(super) fn seen_in(&self, root: &Path, folder: &Path) -> Option<Finding> {
        let results = recorded_run::results(folder).ok()?;
        let sighting = repeating(&self.symptom, folder, &results)?;
        let below = relative(root, &folder.canonicalize().ok()?)?;
        let run =
            JudgedRun { root, folder: &below, results: &results, command: "", seed: self.seed };
        Some(Finding::new(&run, &sighting))
    }

    /// Makes the run in this folder its smallest one, if that has its violation.
    pub(super) fn set_smallest(&mut self, root: &Path, folder: &Path, stage: Stage) {
        if let Some(smaller) = self.seen_in(root, folder) {
            self.shrunk = Some(Box::new(smaller));
            self.stage = stage;
            self.rate = None;
            self.is_written = false;
        }
    }

    /// Adds the choices for its run, and whether a node installed a snapshot in it.
    pub(super) fn with_trial(mut self, trial: Trial, had_installation: bool) -> Finding {
        let further = std::mem::take(&mut self.further).into_iter();
        self.further =
            further.map(|other| other.with_trial(trial.clone(), had_installation)).collect();
        let mut common = trial.choices();
        common.extend(had_installation.then(|| INSTALLATION.to_owned()));
        Finding { trial: Some(trial), common, ..self }
    }

    pub(super) fn trial(&self) -> Option<&Trial> {
        self.trial.as_ref()
    }

    /// Whether its run has failed to repeat it, so that a sealed one would be better.
    pub(super) fn needs_sealed_run(&self) -> bool {
        !self.is_sealed() && self.confirmed < self.repeated
    }

    /// The choices and events that all its runs had; none before there are a few runs.
    pub(super) fn conditions(&self) -> Vec<&str> {
        self.common.iter().filter(|_| self.times >= FEW_RUNS).map(String::as_str).collect()
    }

    /// The further violations in words, each with the folder of its run.
    pub(super) fn others(&self) -> impl Iterator<Item = (&str, &str)> {
        self.also.iter().map(|(symptom, folder)| {
            (self.also_in_words.get(symptom).unwrap_or(symptom).as_str(), folder.as_str())
        })
    }

    /// The violation in its shrunk run, or else itself.
    pub(super) fn smallest(&self) -> &Finding {
        self.shrunk.as_deref().unwrap_or(self)
    }

    /// The title of its smallest run, which has the faults that matter.
    pub(super) fn title(&self) -> &str {
        let smallest = self.smallest();
        if smallest.title.is_empty() { &smallest.summary } else { &smallest.title }
    }

    /// Whether it fails the search.
    pub(super) fn counts(&self) -> bool {
        self.accepted.is_none() && !self.is_suspected
    }

    /// Whether it has a run that can be made again with changes.
    pub(super) fn can_be_varied(&self) -> bool {
        self.folder.is_some() && !self.is_spin
    }

    /// The stage of its smallest run; none if that is the run in which it was found.
    pub(super) fn progress(&self) -> Option<Stage> {
        self.shrunk.as_ref().map(|_| self.stage)
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.in_sealed_world || self.trial.as_ref().is_some_and(|trial| trial.is_in(World::Sealed))
    }

    /// Whether its run is the better example of the two. Only a sealed one can show the cause.
    pub(super) fn is_better_than(&self, other: &Finding) -> bool {
        let worth = |finding: &Finding| {
            (finding.is_sealed(), finding.progress(), Reverse(finding.severity))
        };
        self.can_be_varied() == other.can_be_varied() && worth(self) > worth(other)
    }

    /// Keeps a link to its run, which is about to be replaced and may have another cause.
    fn name_run_if_more_severe(&mut self, other: Severity) {
        let name = format!("{} {}", self.symptom.check(), self.severity.words());
        self.also.extend(
            self.folder.clone().filter(|_| self.severity > other).map(|folder| (name, folder)),
        );
    }

    /// Counts a further run. Returns whether that run is worth keeping.
    pub(super) fn merge(&mut self, mut other: Finding) -> bool {
        other.also_in_words.retain(|symptom, _| other.also.contains_key(symptom));
        let is_better = other.is_better_than(self);
        other.times = 1;
        other.after = self.after;
        self.join(other);
        is_better || self.times <= FEW_RUNS
    }

    /// Adds other runs of the same defect, such as those of another shard. The run that tells most
    /// stays the example.
    pub(super) fn join(&mut self, mut other: Finding) {
        if other.is_better_than(self) {
            std::mem::swap(self, &mut other);
            self.id = other.id;
            other.name_run_if_more_severe(self.severity);
        } else if other.times > 1 || other.shrunk.is_some() {
            other.name_run_if_more_severe(self.severity);
        }
        for symptom in other.forms().cloned().collect::<Vec<_>>() {
            if !self.forms().any(|own| own.is_like(&symptom) && own.damage >= symptom.damage) {
                self.aliases.push(symptom);
            }
        }
        other.companions.retain(|new| !self.companions.iter().any(|own| own.is_like(new)));
        self.companions.append(&mut other.companions);
        self.needs = self.needs.take().or(other.needs);
        self.refused.retain(|call| other.refused.contains(call));
        self.in_real_world.failed += other.in_real_world.failed;
        self.in_real_world.runs += other.in_real_world.runs;
        self.is_suspected &= other.is_suspected;
        self.times += other.times;
        self.after = self.after.min(other.after);
        if other.trial.is_some() {
            self.common.retain(|choice| other.common.contains(choice));
        }
        join_maps(&mut self.also, other.also, |_, _| {});
        self.also_in_words.append(&mut other.also_in_words);
        let free = (FEW_RUNS as usize).saturating_sub(self.further_plans.len());
        self.further_plans.extend(other.further_plans.into_iter().take(free));
        self.is_written = false;
    }

    /// The folders of all runs that it names.
    pub(super) fn runs(&self) -> impl Iterator<Item = &str> {
        let both = [Some(self), self.shrunk.as_deref()].into_iter().flatten();
        both.flat_map(|finding| finding.folder.iter().chain(finding.also.values()))
            .map(String::as_str)
    }

    /// Replaces the folders of its runs, and its commands.
    pub(super) fn move_runs(
        &mut self,
        folder: &dyn Fn(&str) -> Option<String>,
        command: &dyn Fn(&str) -> String,
    ) {
        self.folder = self.folder.as_deref().and_then(folder);
        self.command = command(&self.command);
        self.also = std::mem::take(&mut self.also)
            .into_iter()
            .filter_map(|(symptom, run)| Some((symptom, folder(&run)?)))
            .collect();
        self.further_plans = std::mem::take(&mut self.further_plans)
            .into_iter()
            .map(|(plan, summary)| (command(&plan), summary))
            .collect();
        self.shrunk.iter_mut().for_each(|shrunk| shrunk.move_runs(folder, command));
    }

    /// The number of its next repetition, if one is due.
    pub(super) fn start_repetition(&mut self) -> Option<u32> {
        let needed = if self.is_sealed() { 1 } else { CONFIRMATIONS };
        let is_open = self.confirmed < needed && self.repeated < REPETITIONS_MAX;
        let is_due =
            is_open && !self.is_being_repeated && self.trial.is_some() && self.accepted.is_none();
        self.is_being_repeated |= is_due;
        is_due.then_some(self.repeated + 1)
    }

    /// Whether this run is its example. Several findings can share one.
    pub(super) fn has_run(&self, trial: &Trial, seed: u64) -> bool {
        self.seed == seed && self.trial.as_ref() == Some(trial)
    }

    /// Counts a repetition, with the violations that it had.
    pub(super) fn end_repetition(&mut self, found: &[Finding]) {
        self.is_being_repeated = false;
        self.repeated += 1;
        self.confirmed += u32::from(found.iter().any(|found| self.is_related(&found.symptom)));
        self.is_written = false;
    }

    /// The names of its own violations.
    pub(super) fn own_symptoms(&self) -> BTreeSet<String> {
        self.forms().flat_map(|form| symptoms(&form.kind, form.anomalies.iter())).collect()
    }

    /// All violations of its run, its own included.
    pub(super) fn symptoms(&self) -> BTreeSet<String> {
        let mut all = self.own_symptoms();
        all.extend(self.also.keys().cloned());
        all
    }

    /// Its own symptom, and the other forms in which it has shown.
    pub(super) fn forms(&self) -> impl Iterator<Item = &Symptom> {
        [&self.symptom].into_iter().chain(&self.aliases)
    }

    /// Whether a violation may be this defect: by its kind, by its damage, or as the view of another
    /// check on the same runs. A node that fails is never such a view.
    pub(super) fn is_related(&self, other: &Symptom) -> bool {
        let is_of_data =
            |symptom: &Symptom| !symptom.quoted && ![CRASH, RECOVERY].contains(&symptom.check());
        // Two anomalies that name different guarantees may share a run by chance.
        let is_specific = |symptom: &Symptom| symptom.damage.is_none() && !symptom.is_whole_check();
        let is_view = is_of_data(&self.symptom)
            && is_of_data(other)
            && self.symptom.kind != other.kind
            && !(is_specific(&self.symptom) && is_specific(other));
        self.forms().any(|own| own.is_related(other))
            || is_view && self.companions.iter().any(|companion| companion.is_like(other))
    }

    /// Whether both are one defect. Needs that are not known set nothing apart.
    pub(super) fn is_same(&self, other: &Finding) -> bool {
        let has_same_needs = match self.needs.as_ref().zip(other.needs.as_ref()) {
            Some((own, others)) if self.symptom.quoted && own.settings == others.settings => {
                own == others || own.share_a_fault(others)
            }
            Some((own, others)) => own == others,
            None => true,
        };
        self.accepted == other.accepted && self.is_related(&other.symptom) && has_same_needs
    }

    /// Whether an earlier search has had this defect. A failed check alone is no evidence for that.
    pub(super) fn was_found_as(&self, earlier: &Finding) -> bool {
        let is_tested = self.needs.is_some() && earlier.needs.is_some();
        let is_telling = !self.can_be_varied() || !self.symptom.is_whole_check();
        earlier.id == self.id || earlier.is_same(self) && (is_tested || is_telling)
    }

    /// Such as `in 4 runs, and in 3 of 3 repetitions`.
    pub(super) fn frequency(&self) -> String {
        let runs = format!("in {}", words::counted(self.times, "run"));
        match self.repeated {
            0 => runs,
            all => format!("{runs}, and in {} of {all} repetitions", self.confirmed),
        }
    }
}

/// The promise that a violation in the run in this folder breaks.
fn promise(folder: &Path, sighting: &Sighting) -> &'static str {
    let expected = ::check::promise::expectations_of_run(folder).unwrap_or_default();
    match expected.iter().find(|expected| expected.property == sighting.check.name) {
        Some(expected) => checker(expected.model, Some(expected.property))
            .map_or(OWN_MODEL, |checker| checker.about),
        None if sighting.check.name == test_commands::NAME => COMMANDS_SUCCEED,
        None if sighting.stands_alone() => ASSERTED,
        None if sighting.check.name == RECOVERY => RECOVERS,
        None => HEALTHY_NODES,
    }
}

/// Names of the violations of a check: one for each kind of anomaly, or else that of the check.
fn symptoms<'a>(check: &str, anomalies: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    let mut names: BTreeSet<String> = anomalies.map(|kind| format!("{check}: {kind}")).collect();
    if names.is_empty() {
        names.insert(check.to_owned());
    }
    names
}
