//! The violations of a recorded run: their symptoms, their nodes and times, and their titles.

mod damage;
mod title;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use record::{FaultRecord, NodeId};
use report::recorded_run::RecordedRun;
use report::results::Results;
use report::{assertions, combined, node_log};
use workloads::checker::{Anomaly, Check, CounterexampleOperation, Verdict};
use workloads::history::EventKind;

use crate::campaign::outcome::{CRASH, Cause, Faults, Outcome, RECOVERY, Violation};
use crate::run::logs::node_logs;
use crate::run::phases::test_commands;
use crate::run::sealed_world::spin;
use crate::scenario::Symptom;

/// Anomalies of watches, each before its possible consequences. An early progress notification, for
/// example, makes changes seem to be missing, and a missing change makes a previous value seem wrong.
const CAUSES: [&str; 6] = ["bookmarkable", "unique", "ordered", "filter", "reliable", "resumable"];

/// A violation in one run.
#[derive(Debug, Clone)]
pub(crate) struct Sighting {
    pub(crate) symptom: Symptom,
    /// Its check, with the evidence for this symptom first.
    pub(crate) check: Check,
    /// The workload of that check, if the run has several and the check is not about all of it.
    pub(crate) workload: Option<String>,
    /// The violation in a line.
    pub(crate) summary: String,
    /// Such as `Stale read on n2 during a partition`.
    pub(crate) title: String,
    /// The node that failed, or gave the wrong answer.
    pub(crate) node: Option<NodeId>,
    /// The times of its operations, or that of a crash, in ns since the run began.
    pub(crate) span: Option<Range<u64>>,
}

/// The violations of the run in this folder, the probable cause first. Assertions come last.
pub(crate) fn sightings(folder: &Path, results: &Results) -> Vec<Sighting> {
    let outcome = Outcome::from_results(results, Faults::Optional);
    if !matches!(outcome, Outcome::Invalid(_) | Outcome::NotRecovered) {
        return Vec::new();
    }
    let run = RecordedRun::read(folder).ok();
    let mut all = match outcome {
        Outcome::NotRecovered => of_recovery(results, run.as_ref()).into_iter().collect(),
        _ => of_checks(folder, results),
    };
    let faults = run.as_ref().map_or(&[][..], |run| &run.faults);
    let parts = run.as_ref().and_then(|run| ::check::promise::parts_of_run(folder, &run.info).ok());
    for sighting in &mut all {
        let part = parts.iter().flatten().find(|part| part.label() == sighting.workload.as_deref());
        let events = run.as_ref().map_or(&[][..], |run| &run.events);
        let events = part.map_or(events.into(), |part| part.clients.events(events));
        damage::show_worst(sighting, &events, faults);
        sighting.symptom.damage = damage::of(sighting, &events, faults);
    }
    // A check of orders notices the same damage, but cannot always name it.
    let mut named = BTreeMap::new();
    for sighting in &all {
        let worst = named.entry(sighting.workload.clone()).or_insert(None);
        *worst = sighting.symptom.damage.max(*worst);
    }
    for sighting in &mut all {
        if sighting.check.anomalies.is_empty() && !sighting.check.counterexamples.is_empty() {
            sighting.symptom.damage = named[&sighting.workload];
        }
        sighting.title = title::of(sighting, faults);
    }
    all
}

/// The violation of the run in this folder that shows this symptom again.
pub(crate) fn repeating(symptom: &Symptom, folder: &Path, results: &Results) -> Option<Sighting> {
    let mut all = sightings(folder, results);
    all.retain(|sighting| symptom.is_repeated_by(&sighting.symptom));
    all.into_iter().min_by_key(|sighting| !symptom.is_like(&sighting.symptom))
}

fn of_checks(folder: &Path, results: &Results) -> Vec<Sighting> {
    let expected = ::check::promise::expectations_of_run(folder).unwrap_or_default();
    let is_watch = |check: &Check| {
        expected.iter().any(|expected| expected.property == check.name && expected.model == "watch")
    };
    let mut invalid: Vec<&Check> =
        results.checks.iter().filter(|check| check.verdict == Verdict::Invalid).collect();
    invalid.sort_by_key(|check| (names_each(check), Reverse(!check.anomalies.is_empty())));
    let mut all = Vec::new();
    for check in invalid {
        if names_each(check) {
            all.extend(check.anomalies.iter().map(|anomaly| of_assertion(check, anomaly)));
        } else if is_watch(check) && !check.anomalies.is_empty() {
            all.extend(of_watches(check));
        } else {
            all.push(of_check(folder, check, results));
        }
    }
    all
}

fn of_check(folder: &Path, check: &Check, results: &Results) -> Sighting {
    let violation = Violation::new(check, results);
    let anomalies = check.anomalies.iter().map(|anomaly| anomaly.kind.clone()).collect();
    let symptom = Symptom { kind: violation.kind(), anomalies, ..Symptom::default() };
    let Cause::Message(message) = violation.cause else {
        return Sighting::new(symptom, check.clone(), combined::plain_summary(check));
    };
    let mut sighting = Sighting::new(symptom, check.clone(), &message);
    sighting.node = first_node(&message);
    sighting.symptom.quoted =
        check.name == spin::CHECK || check.name == CRASH && message.contains(": ");
    if check.name == CRASH {
        let lines = node_log::of_run(folder, &results.facts);
        let is_quoted = |line: &&node_log::LogLine| {
            first_node(&line.node) == sighting.node && node_logs::quotes(&message, &line.text)
        };
        sighting.span = lines.iter().find(is_quoted).map(|line| line.time..line.time);
    }
    sighting
}

/// Whether each anomaly of the check is named by the system: an assertion, or a test command.
fn names_each(check: &Check) -> bool {
    [assertions::NAME, test_commands::NAME].contains(&check.name.as_str())
}

fn of_assertion(check: &Check, anomaly: &Anomaly) -> Sighting {
    let kind = format!("{}: {}", check.name, anomaly.kind);
    let symptom = Symptom { kind, quoted: true, ..Symptom::default() };
    Sighting::new(symptom, with_only(check, &anomaly.kind), &anomaly.kind)
}

/// The guarantees of watches and revisions break one by one, so each is a symptom of its own.
fn of_watches(check: &Check) -> Vec<Sighting> {
    let mut kinds: Vec<&str> = check.anomalies.iter().map(|anomaly| &*anomaly.kind).collect();
    let mut seen = BTreeSet::new();
    kinds.retain(|kind| seen.insert(*kind));
    kinds.sort_by_key(|kind| CAUSES.iter().position(|cause| cause == kind).unwrap_or(CAUSES.len()));
    let of_kind = |kind: &str| {
        let anomalies = BTreeSet::from([kind.to_owned()]);
        let symptom = Symptom { kind: check.name.clone(), anomalies, ..Symptom::default() };
        Sighting::new(symptom, with_only(check, kind), kind)
    };
    kinds.into_iter().map(of_kind).collect()
}

fn with_only(check: &Check, anomaly_kind: &str) -> Check {
    let mut narrowed = check.clone();
    narrowed.anomalies.retain(|anomaly| anomaly.kind == anomaly_kind);
    narrowed
}

/// None if the cluster is not at fault. A node that an operator could not bring back need not serve,
/// but such faults leave a majority, which must.
fn of_recovery(results: &Results, run: Option<&RecordedRun>) -> Option<Sighting> {
    let is_open =
        |fault: &FaultRecord| fault.installed_time.is_some() && fault.healed_time.is_none();
    if run.is_some_and(|run| run.faults.iter().any(is_open) && !stays_down(run)) {
        return None;
    }
    let summary = results.recovery.summary.clone();
    let symptom = Symptom { kind: RECOVERY.to_owned(), ..Symptom::default() };
    let check = Check::new(RECOVERY, Verdict::Invalid, summary.clone());
    let node = results.facts.unrecovered.iter().find_map(|reason| first_node(reason));
    Some(Sighting { summary, node, ..Sighting::new(symptom, check, "") })
}

/// Whether nothing has succeeded since the last heal, although operations or all nodes were tried.
fn stays_down(run: &RecordedRun) -> bool {
    let healed = run.facts.final_heal.unwrap_or(u64::MAX);
    let mut later = run.events.iter().filter(|event| event.time > healed).peekable();
    let was_tried =
        later.peek().is_some() || run.facts.unrecovered.len() >= usize::from(run.info.nodes);
    was_tried && later.all(|event| event.kind != EventKind::Ok)
}

/// The node with whose name a text begins.
fn first_node(text: &str) -> Option<NodeId> {
    NodeId::try_from(text.split([' ', ',', ':']).next()?.to_owned()).ok()
}

impl Sighting {
    fn new(symptom: Symptom, check: Check, cause: &str) -> Sighting {
        let summary = format!("{}: {cause}", check.name);
        let workload = combined::workload_of(&check).map(str::to_owned);
        let check = Check { summary: combined::plain_summary(&check).to_owned(), ..check };
        let mut sighting = Sighting {
            symptom,
            check,
            workload,
            summary,
            title: String::new(),
            node: None,
            span: None,
        };
        sighting.locate();
        sighting
    }

    /// Takes its times and its node from its operations.
    fn locate(&mut self) {
        self.span = CounterexampleOperation::span(self.operations()).map(|(from, to)| from..to);
        self.node = self.wrong_operation().and_then(|wrong| first_node(wrong.node.as_deref()?));
    }

    /// The operations that show it.
    pub(crate) fn operations(&self) -> &[CounterexampleOperation] {
        let of_anomaly = self.check.anomalies.first().map(|anomaly| &anomaly.operations[..]);
        let of_example = self.check.counterexamples.first().map(|example| &example.operations[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// The steps of its explanation.
    pub(crate) fn explanation(&self) -> &[String] {
        let of_anomaly = self.check.anomalies.first().map(|anomaly| &anomaly.explanation[..]);
        let of_example = self.check.counterexamples.first().map(|example| &example.explanation[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// The operation that contradicts the others, if one can be singled out.
    pub(crate) fn wrong_operation(&self) -> Option<&CounterexampleOperation> {
        let position = match self.check.anomalies.first() {
            Some(anomaly) => *anomaly.wrong.last()?,
            None => self.check.counterexamples.first()?.stuck.last()?.operation,
        };
        self.operations().get(position)
    }

    /// Whether it is a finding of its own, whatever else its run has.
    pub(crate) fn stands_alone(&self) -> bool {
        names_each(&self.check)
    }

    /// Whether a node spun. Such a run does not end by itself, so it is not made again.
    pub(crate) fn is_spin(&self) -> bool {
        self.check.name == spin::CHECK
    }
}

#[cfg(test)]
mod tests {
    use report::fixtures;
    use report::results::{RunFacts, RunInfo};

    use super::*;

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
