//! One kind of violation: how it is read from a run, and which others are like it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use record::FaultRecord;
use report::recorded_run::RecordedRun;
use report::results::Results;
use report::{assertions, recorded_run, terminal, words};
use serde::{Deserialize, Serialize};
use workloads::checker::{Anomaly, Check, Verdict, checker};
use workloads::history::EventKind;

use super::coverage::INSTALLATION;
use super::merge::join_maps;
use super::severity::Severity;
use super::trial::Trial;
use crate::campaign::outcome::{self, Cause, Outcome, Violation};
use crate::run::World;
use crate::run::sealed_world::spin;
#[cfg(feature = "simulation")]
use crate::simulation::{self, Found};

/// The promise of the checks that are not about the history.
const HEALTHY_NODES: &str = "Nodes keep running, and agree on their state.";
/// The promise of a run that did not recover.
const RECOVERY: &str = "After the last fault, every node serves clients again and catches up.";
/// The promise of a workload with a model of the user.
const OWN_MODEL: &str = "The model of the workload explains every result.";
/// The promise of an assertion.
const ASSERTED: &str = "The assertions inside the nodes and the client programs hold.";
/// Anomalies of watches, each before its possible consequences. An early progress notification, for
/// example, makes changes seem to be missing, and a missing change makes a previous value seem wrong.
const CAUSES: [&str; 6] = ["bookmarkable", "unique", "ordered", "filter", "reliable", "resumable"];
/// A run is repeated until it has had its violation so often again, or until the most repetitions.
/// For a sealed run, once is enough.
const CONFIRMATIONS: u32 = 3;
const REPETITIONS_MAX: u32 = 8;
/// Number of runs of a finding that are kept, and from which their common choices mean something.
const FEW_RUNS: u64 = 3;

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

/// A kind of violation, described by one run: a sealed one if there is any, with the mildest faults.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Finding {
    /// The check, and for checks without explanations the pattern of its summary.
    pub(super) kind: String,
    /// The kinds of anomaly. One defect often shows as several, so one in common is enough. The
    /// guarantees of watches and revisions break one by one, so only the first anomaly counts there.
    pub(super) anomalies: BTreeSet<String>,
    /// Further violations in its runs, such as `watch: reliable`, each with the folder of the first
    /// run that had it. They may be consequences, or defects that this one would otherwise hide.
    pub(super) also: BTreeMap<String, String>,
    /// The summary of each of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) also_in_words: BTreeMap<String, String>,
    /// The same violation in a smaller run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<Box<Finding>>,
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
    #[serde(default)]
    pub(super) further_plans: BTreeMap<String, String>,
    /// The folder of the run, relative to that of the search; none for a simulated cluster.
    pub(super) folder: Option<String>,
    pub(super) seed: u64,
    #[serde(default)]
    pub(super) severity: Severity,
    /// Whether a node spun. Such a run does not end by itself, so it is not shrunk or traced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_spin: bool,
    /// The choices for that run; none for a simulated cluster.
    trial: Option<Trial>,
    /// The choices and events that all its runs had.
    common: BTreeSet<String>,
    /// Number of runs with it, without repetitions.
    pub(super) times: u64,
    /// Number of repetitions, and of those that had the violation again.
    repeated: u32,
    confirmed: u32,
    #[serde(skip)]
    is_being_repeated: bool,
}

impl Finding {
    /// The violations of a run: one for each assertion, and one for all other checks.
    pub(super) fn from_run(run: &JudgedRun<'_>, outcome: &Outcome) -> Vec<Finding> {
        if !matches!(outcome, Outcome::Invalid(_) | Outcome::NotRecovered) {
            return Vec::new();
        }
        let folder = run.root.join(run.folder);
        let faults = recorded_run::faults(&folder).unwrap_or_default();
        let base = Finding {
            command: run.command.to_owned(),
            folder: Some(run.folder.to_owned()),
            seed: run.seed,
            severity: Severity::from_faults(&faults),
            ..Finding::default()
        };
        let asserted = run.results.checks.iter().filter(|check| check.name == assertions::NAME);
        let asserted = asserted.flat_map(|check| &check.anomalies);
        let mut findings: Vec<Finding> =
            asserted.map(|anomaly| base.clone().with_assertion(anomaly)).collect();
        if *outcome != Outcome::NotRecovered {
            findings.extend(base.with_checks(&folder, run.results));
        } else if should_have_recovered(&folder, &faults) {
            let summary = run.results.recovery.summary.clone();
            let kind = outcome::RECOVERY.to_owned();
            findings.push(Finding { kind, promise: RECOVERY.to_owned(), summary, ..base });
        }
        findings
    }

    fn with_assertion(self, anomaly: &Anomaly) -> Finding {
        let kind = format!("{}: {}", assertions::NAME, anomaly.kind);
        let promise = ASSERTED.to_owned();
        Finding {
            summary: kind.clone(),
            kind,
            promise,
            explanation: anomaly.explanation.clone(),
            ..self
        }
    }

    /// The first invalid check, with the others as further violations.
    fn with_checks(self, folder: &Path, results: &Results) -> Option<Finding> {
        let invalid = || {
            results
                .checks
                .iter()
                .filter(|check| check.verdict == Verdict::Invalid && check.name != assertions::NAME)
        };
        let check = invalid().next()?;
        let rank =
            |kind: &str| CAUSES.iter().position(|cause| *cause == kind).unwrap_or(CAUSES.len());
        let cause = check.anomalies.iter().min_by_key(|anomaly| rank(&anomaly.kind));
        let anomaly = cause.map(|anomaly| (&anomaly.operations[..], &anomaly.explanation[..]));
        let other = check
            .counterexamples
            .first()
            .map(|example| (&example.operations[..], &example.explanation[..]));
        let (operations, explanation) = anomaly.or(other).unwrap_or_default();
        let expected = ::check::promise::expectations_of_run(folder).unwrap_or_default();
        let expected = expected.iter().find(|expected| expected.property == check.name);
        let cause = cause.filter(|_| expected.is_some_and(|expected| expected.model == "watch"));
        let checker =
            expected.and_then(|expected| checker(expected.model, Some(expected.property)));
        let unnamed = if expected.is_some() { OWN_MODEL } else { HEALTHY_NODES };
        let mut finding = Finding {
            kind: Violation::new(check, results).kind(),
            is_spin: check.name == spin::CHECK,
            anomalies: match cause {
                Some(cause) => BTreeSet::from([cause.kind.clone()]),
                None => check.anomalies.iter().map(|anomaly| anomaly.kind.clone()).collect(),
            },
            promise: checker.map_or(unnamed, |checker| checker.about).to_owned(),
            summary: format!(
                "{}: {}",
                check.name,
                cause.map_or_else(|| first_cause(check, results), |anomaly| anomaly.kind.clone())
            ),
            operations: operations.iter().map(terminal::operation_line).collect(),
            explanation: explanation.to_vec(),
            ..self
        };

        let mut others = BTreeMap::new();
        for other in invalid() {
            for symptom in symptoms(
                &Violation::new(other, results).kind(),
                other.anomalies.iter().map(|anomaly| &anomaly.kind),
            ) {
                let in_words = format!("{}: {}", other.name, first_cause(other, results));
                others.insert(
                    symptom.clone(),
                    if other.anomalies.is_empty() { in_words } else { symptom },
                );
            }
        }
        for own in finding.own_symptoms() {
            others.remove(&own);
        }
        finding.also = others.keys().cloned().zip(finding.folder.iter().cloned().cycle()).collect();
        finding.also_in_words = others;
        Some(finding)
    }

    /// Adds the choices for its run, and whether a node installed a snapshot in it.
    pub(super) fn with_trial(self, trial: Trial, had_installation: bool) -> Finding {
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

    /// Whether it has a run that is not shrunk yet.
    pub(super) fn awaits_explanation(&self) -> bool {
        self.folder.is_some() && self.shrunk.is_none() && !self.is_spin
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.trial.as_ref().is_some_and(|trial| trial.is_in(World::Sealed))
    }

    /// Whether its run is the better example of the two. Only a sealed one can show the cause.
    pub(super) fn is_better_than(&self, other: &Finding) -> bool {
        let worth = |finding: &Finding| (finding.is_sealed(), Reverse(finding.severity));
        other.trial.is_some() && worth(self) > worth(other)
    }

    /// Keeps a link to its run, which is about to be replaced and may have another cause.
    fn name_run_if_more_severe(&mut self, other: Severity) {
        let name = format!(
            "{} {}",
            self.kind.split(':').next().unwrap_or_default(),
            self.severity.words()
        );
        self.also.extend(
            self.folder.clone().filter(|_| self.severity > other).map(|folder| (name, folder)),
        );
    }

    /// Counts a further run. Returns whether that run is worth keeping.
    pub(super) fn merge(&mut self, mut other: Finding) -> bool {
        self.times += 1;
        other.also_in_words.retain(|symptom, _| other.also.contains_key(symptom));
        self.also.append(&mut other.also);
        self.also_in_words.append(&mut other.also_in_words);
        self.further_plans.append(&mut other.further_plans);
        self.common.retain(|choice| other.common.contains(choice));
        let is_better = other.is_better_than(self);
        if is_better {
            self.name_run_if_more_severe(other.severity);
            let Finding { anomalies, also, also_in_words, after, common, times, .. } =
                std::mem::take(self);
            *self = Finding { anomalies, also, also_in_words, after, common, times, ..other };
        }
        is_better || self.times <= FEW_RUNS
    }

    /// Adds the same finding of another shard. The run that tells most stays the example.
    pub(super) fn join(&mut self, mut other: Finding) {
        let is_smaller = other.shrunk.is_some() && self.shrunk.is_none();
        if other.is_better_than(self) || is_smaller && !self.is_better_than(&other) {
            std::mem::swap(self, &mut other);
        }
        other.name_run_if_more_severe(self.severity);
        self.times += other.times;
        self.after = self.after.min(other.after);
        self.common.retain(|choice| other.common.contains(choice));
        join_maps(&mut self.also, other.also, |_, _| {});
        self.also_in_words.append(&mut other.also_in_words);
        let free = (FEW_RUNS as usize).saturating_sub(self.further_plans.len());
        self.further_plans.extend(other.further_plans.into_iter().take(free));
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

    /// Whether this trial has all choices that its runs had in common.
    pub(super) fn is_expected_in(&self, trial: &Trial) -> bool {
        let conditions = self.conditions();
        let choices = trial.choices();
        !conditions.is_empty()
            && conditions
                .iter()
                .all(|&condition| condition == INSTALLATION || choices.contains(condition))
    }

    /// The number of its next repetition, if one is due.
    pub(super) fn start_repetition(&mut self) -> Option<u32> {
        let needed = if self.is_sealed() { 1 } else { CONFIRMATIONS };
        let is_open = self.confirmed < needed && self.repeated < REPETITIONS_MAX;
        let is_due = is_open && !self.is_being_repeated && self.trial.is_some();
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
        self.confirmed += u32::from(found.iter().any(|found| self.is_like(found)));
    }

    /// The names of its own violations.
    pub(super) fn own_symptoms(&self) -> BTreeSet<String> {
        symptoms(&self.kind, self.anomalies.iter())
    }

    /// All violations of its run, its own included.
    pub(super) fn symptoms(&self) -> BTreeSet<String> {
        let mut all = self.own_symptoms();
        all.extend(self.also.keys().cloned());
        all
    }

    /// The violation of a simulated cluster. The plans of the first runs of its kind are written to
    /// this folder. `earlier` returns the number of earlier runs with a finding.
    #[cfg(feature = "simulation")]
    pub(super) fn simulated(
        mut found: Found,
        folder: &Path,
        earlier: impl FnOnce(&Finding) -> u64,
    ) -> Finding {
        // A full disk must not hide the violation.
        let write = |found: &Found| {
            found.write(folder).unwrap_or_else(|error| {
                format!("# the plan is lost: {}", platform::output::chain(&error))
            })
        };
        let kind = format!("simulated: {}", simulated_kind(&found.violation));
        let mut finding = Finding { kind, ..Finding::default() };
        let earlier = earlier(&finding);
        if earlier > 0 {
            if earlier < FEW_RUNS {
                finding.further_plans.insert(write(&found), found.violation.to_string());
            }
            return finding;
        }
        found.shorten();
        Finding {
            promise: "The invariants of Raft hold, and the history is linearizable.".to_owned(),
            summary: format!("in a simulated cluster: {}", found.violation),
            operations: found.last_events(),
            command: write(&found),
            repeated: CONFIRMATIONS,
            confirmed: (0..CONFIRMATIONS).map(|_| u32::from(found.repeats())).sum(),
            ..finding
        }
    }

    /// Whether another violation belongs to this finding. An anomaly that occurs alone needs none of the
    /// others, and so is a finding of its own.
    pub(super) fn is_like(&self, other: &Finding) -> bool {
        let overlaps = other.anomalies.len() > 1 && !self.anomalies.is_disjoint(&other.anomalies);
        self.kind == other.kind && (self.anomalies == other.anomalies || overlaps)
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

/// Whether a cluster that did not recover is at fault. A node that an operator could not bring back
/// need not serve, but such faults leave a majority, which must.
fn should_have_recovered(folder: &Path, faults: &[FaultRecord]) -> bool {
    let is_open =
        |fault: &FaultRecord| fault.installed_time.is_some() && fault.healed_time.is_none();
    !faults.iter().any(is_open) || RecordedRun::read(folder).is_ok_and(|run| stays_down(&run))
}

/// Whether nothing has succeeded since the last heal, although operations or all nodes were tried.
fn stays_down(run: &RecordedRun) -> bool {
    let healed = run.facts.final_heal.unwrap_or(u64::MAX);
    let mut later = run.events.iter().filter(|event| event.time > healed).peekable();
    let was_tried =
        later.peek().is_some() || run.facts.unrecovered.len() >= usize::from(run.info.nodes);
    was_tried && later.all(|event| event.kind != EventKind::Ok)
}

/// The summary of a check, without further causes.
fn first_cause(check: &Check, results: &Results) -> String {
    match Violation::new(check, results).cause {
        Cause::Message(text) => text,
        Cause::Anomalies(_) | Cause::Counterexample => check.summary.clone(),
    }
}

/// The same for a simulated cluster. Clients that are not served and tasks that do not end are
/// different kinds of `liveness`.
#[cfg(feature = "simulation")]
fn simulated_kind(violation: &simulation::Violation) -> String {
    match violation {
        simulation::Violation::Crash { .. } | simulation::Violation::Recovery { .. } => {
            outcome::pattern(&violation.to_string())
        }
        simulation::Violation::Liveness { summary } => outcome::pattern(&format!(
            "liveness: {}",
            summary.split(':').next().unwrap_or_default()
        )),
        other => other.check().to_owned(),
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

#[cfg(test)]
mod tests {

    use report::fixtures;

    use report::results::{RunFacts, RunInfo};

    use super::*;

    #[cfg(feature = "simulation")]
    #[test]
    fn an_outage_does_not_hide_a_task_that_does_not_end() {
        let kind = |text: &str| {
            simulated_kind(&simulation::Violation::Liveness {
                summary: format!("5 ms after the heal {text}"),
            })
        };
        let outage = kind("these processes were not served: p0 p1");
        assert_eq!(kind("these processes were not served: p4"), outage);
        assert_ne!(kind("this is not over: node 3 is not replaced"), outage);
    }

    #[cfg(feature = "simulation")]
    #[test]
    fn a_simulated_violation_is_a_finding_although_its_plan_cannot_be_written() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let finding = Finding::simulated(Found::example(1), file.path(), |_| 1);
        assert!(finding.kind.starts_with("simulated: "), "{}", finding.kind);
        let command = finding.further_plans.keys().next().unwrap();
        assert!(command.starts_with("# the plan is lost: "), "{command}");
    }

    #[cfg(feature = "simulation")]
    #[test]
    fn the_plans_of_three_simulated_runs_are_kept_although_they_share_a_seed() {
        let folder = tempfile::tempdir().unwrap();
        let mut findings = crate::search::findings::Findings::default();
        for run in 1..=5 {
            let found = Found::example(run);
            let finding =
                Finding::simulated(found, folder.path(), |finding| findings.runs_like(finding));
            findings.add(finding, 1.0);
        }
        let [finding] = &findings.0[..] else { panic!("they are of one kind") };
        assert_eq!((finding.times, finding.further_plans.len()), (5, 2));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3);
    }

    #[test]
    fn a_cluster_that_stays_down_is_at_fault_although_a_node_was_not_brought_back() {
        let down = |unrecovered: usize, is_later: &dyn Fn(EventKind) -> bool| {
            let facts = RunFacts {
                unrecovered: vec![String::new(); unrecovered],
                final_heal: Some(0),
                ..fixtures::facts()
            };
            let mut events = fixtures::steady();
            events.retain(|event| is_later(event.kind));
            let info = RunInfo { nodes: 3, ..fixtures::run(&["wipe"]) };
            stays_down(&RecordedRun { info, facts, events, faults: Vec::new(), truncated: None })
        };
        assert!(down(3, &|_| false) && down(1, &|kind| kind != EventKind::Ok));
        assert!(!down(1, &|_| false) && !down(3, &|_| true));
    }
}
