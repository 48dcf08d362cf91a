//! Names the anomalies for the subcommand `check`. The folder of a run gives the same names as the run.
//! A plain history has no faults and no known recovery, so it gives fewer.

use std::collections::BTreeMap;

use record::ReadMode;
use report::combined::Clients;
use report::recorded_run::RecordedRun;
use report::results::RunFacts;
use workloads::checker::{Budget, Check, Verdict};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind, Operation, Outcome, Process};

use super::History;
use crate::checker::{Checker, LINEARIZABLE};
use crate::judging::Job;
use crate::promise::{self, Part, Promise};

/// The models whose plain histories are understood, each with a workload and its functions.
const MODELS: [(&str, &str, &[&str]); 4] = [
    ("register", "register", &["read", "write", "cas"]),
    ("cas-register", "cas-register", &["read", "write", "cas"]),
    ("kv", "kv", &["read", "write", "cas", "delete"]),
    ("set-full", "set-full", &["read", "add"]),
];
/// Maximum number of pairs of operations on one key in a plain history. Each read is compared with each write.
const PAIRS_MAX: u64 = 50_000_000;

/// Returns the `check` of `job` with its anomalies named, as far as that is possible.
pub(crate) fn name(check: Check, job: &Job, operations: &[Operation], limit: &dyn Budget) -> Check {
    // The names rest on the default initial state, and on all anomalies counting.
    let is_plain = match &job.checker {
        Checker::Known(_, filter) => filter.is_empty() && job.options.initial.is_none(),
        Checker::Own(_) => job.options.initial.is_none(),
    };
    if check.verdict != Verdict::Invalid || !is_plain {
        return check;
    }
    let named = of_run(&check, job, limit).or_else(|| of_file(&check, job, operations, limit));
    named.unwrap_or(check)
}

/// `None` unless `job` checks a property that its run has checked too.
fn of_run(check: &Check, job: &Job, limit: &dyn Budget) -> Option<Check> {
    let run = RecordedRun::read(&job.path).ok()?;
    let part = &job.part.or_else(|| promise::parts_of_run(&job.path, &run.info).ok()?.pop())?;
    let expected = part.expectations();
    let position = expected
        .iter()
        .position(|it| it.model == job.model && it.property == job.checker.property())?;
    let (events, effects) = (&part.clients.events(&run.events), &run.info.options.effects);
    let effects = effects.of(part.workload.name);
    let history = History {
        part,
        events,
        effects,
        faults: &run.faults,
        facts: &run.facts,
        limit: Some(limit),
    };
    let mut checks = if expected.len() > 1 { history.checks(events) } else { vec![check.clone()] };
    *checks.get_mut(position)? = check.clone();
    super::name(checks, history).into_iter().nth(position)
}

fn of_file(
    check: &Check,
    job: &Job,
    operations: &[Operation],
    limit: &dyn Budget,
) -> Option<Check> {
    let (_, workload, functions) = MODELS.iter().find(|(model, ..)| *model == job.model)?;
    // Some tools record a refused compare-and-set as a success with the result false.
    let is_understood = |it: &Operation| {
        functions.contains(&it.f.as_str())
            && (it.f != "cas" || it.outcome != Outcome::Ok || it.result == it.invoked)
    };
    let mut counts = BTreeMap::new();
    operations.iter().for_each(|it| *counts.entry(&it.key).or_insert(0_u64) += 1);
    let pairs = counts.values().map(|count| count * count).sum::<u64>();
    if check.name != LINEARIZABLE || !operations.iter().all(is_understood) || pairs > PAIRS_MAX {
        return None;
    }
    let part = &Part {
        workload: workloads::registry::workload(workload)?,
        promise: Promise { read_mode: ReadMode::Linearizable, property: Some(LINEARIZABLE) },
        clients: Clients::all(1),
    };
    // Without a recovery, a write is lost only if most nodes lack it in their last reads, well after the write.
    let facts = &RunFacts { final_heal: Some(0), recovery_limit: u64::MAX, ..RunFacts::default() };
    let (events, effects) = (&events(operations), &Effects::FAMILIAR);
    let history = History { part, events, effects, faults: &[], facts, limit: Some(limit) };
    super::name(vec![check.clone()], history).pop()
}

/// The events of `operations`, with their indexes.
fn events(operations: &[Operation]) -> Vec<Event> {
    let mut events = Vec::new();
    for operation in operations {
        let invocation = Event {
            index: operation.invoke_index,
            time: operation.invoke_time,
            scheduled: None,
            process: Process::Client(operation.process),
            kind: EventKind::Invoke,
            f: operation.f.clone(),
            key: operation.key.clone(),
            value: operation.invoked.clone(),
            error: None,
            node: operation.node.clone(),
        };
        let kind = match operation.outcome {
            Outcome::Ok => EventKind::Ok,
            Outcome::Fail => EventKind::Fail,
            Outcome::Info => EventKind::Info,
        };
        events.extend(operation.complete_index.map(|index| Event {
            index,
            time: operation.complete_time.unwrap_or(operation.invoke_time),
            kind,
            value: operation.result.clone(),
            error: operation.error.clone(),
            ..invocation.clone()
        }));
        events.push(invocation);
    }
    events.sort_by_key(|event| event.index);
    events
}
