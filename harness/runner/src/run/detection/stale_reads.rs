//! Decides whether stale reads explain everything that is wrong with a history.
//!
//! They do if the history becomes linearizable once each read is allowed to have begun earlier.
//! Writes, and the last read of each key through each node, stay as they are.

use std::collections::{BTreeMap, BTreeSet};

use check::budget::CheckBudget;
use check::promise::{self, Part, Promise};
use nemesis::FaultClass;
use record::{FaultOutcome, FaultRecord};
use report::effects::RunEffects;
use report::operations::{TimedOperation, pair_events};
use report::recorded_run::RecordedRun;
use workloads::checker::{Check, Verdict};
use workloads::history::{Event, EventKind, Process};

use super::{LINEARIZABLE, MEMORY_MAX, TIME_MAX};
use crate::failure::is_history_check;
use crate::run::judging::durability::WAITED_MIN;

/// The verdict of a linearizability check that allows reads to be stale.
pub(super) enum StaleReadVerdict {
    Valid,
    /// The history is invalid even with stale reads. The [`Check`] has a counterexample to show
    /// that.
    Invalid(Box<Check>),
    /// No verdict: for example, the workload has no linearizable model, or the checker ran out of
    /// time or memory.
    Unknown,
}

/// Checks the `events` of one workload for linearizability, allowing all reads but the final ones
/// to be stale. A read may go back only to the last of `restarts` that hit its node: an older value
/// cannot come from a cache, and may be what a lost write left behind.
pub(super) fn check(
    part: &Part,
    events: &[Event],
    run: &RecordedRun,
    restarts: &[FaultRecord],
) -> StaleReadVerdict {
    let is_expected = part.expectations().iter().any(|expected| expected.property == LINEARIZABLE);
    let promise = if is_expected {
        part.promise
    } else {
        Promise { property: Some(LINEARIZABLE), ..part.promise }
    };
    let budget = CheckBudget::start(TIME_MAX, MEMORY_MAX);
    let check_linearizable = |events: &[Event]| {
        promise::checks(part.workload, promise, events, &budget)
            .into_iter()
            .find(|check| check.name == LINEARIZABLE)
    };
    let recovered =
        run.facts.final_heal.zip(run.facts.recovery).map_or(u64::MAX, |(heal, time)| heal + time);
    let effects = RunEffects::of_run(&run.info);
    let effects = effects.of(part.workload.name);
    let mut reads = pair_events(events);
    reads.retain(|read| {
        read.outcome() == EventKind::Ok
            && effects.is_plain_read(&read.invocation.f, &read.invocation.value)
    });
    let last = last_round(&reads, recovered);
    reads.retain(|read| !last.contains(&read.invocation.index));
    if reads.is_empty() || promise.expectations(part.workload).is_empty() {
        return StaleReadVerdict::Unknown;
    }
    let mut weakened = with_early_reads(events, &reads, restarts);
    let recorded_indexes = Vec::from_iter(weakened.iter().map(|event| event.index));
    (0..).zip(&mut weakened).for_each(|(index, event)| event.index = index);
    let Some(check) = check_linearizable(&weakened) else { return StaleReadVerdict::Unknown };
    match check.verdict {
        // A check may also fail on a history that is linearizable, as for a duplicate in a read of
        // a set.
        Verdict::Valid
            if verdicts_without(part, events, &reads, &budget).all(|it| it != Verdict::Invalid) =>
        {
            return StaleReadVerdict::Valid;
        }
        Verdict::Valid | Verdict::Unknown => return StaleReadVerdict::Unknown,
        Verdict::Invalid => {}
    }
    // The counterexample must have the recorded times, so it is made again from the recorded
    // events.
    let shown = check.counterexamples.iter().take(1).flat_map(|example| &example.operations);
    let shown = BTreeSet::from_iter(
        shown.map(|operation| recorded_indexes[operation.invoke_index as usize]),
    );
    reads.retain(|read| !shown.contains(&read.invocation.index));
    match check_linearizable(&without(events, &reads))
        .filter(|again| again.verdict == Verdict::Invalid)
    {
        Some(again) => {
            let summary =
                "no order explains the history, even if all reads but the final ones may be stale"
                    .to_owned();
            StaleReadVerdict::Invalid(Box::new(Check { summary, ..again }))
        }
        None => StaleReadVerdict::Unknown,
    }
}

/// The indexes of the reads that must be current: the last read of each key through each node, from the
/// time `recovered` on. A node that stopped answering while the reads were repeated is left out, because
/// that node had no time to catch up.
fn last_round(reads: &[TimedOperation<'_>], recovered: u64) -> BTreeSet<u64> {
    let mut by_key: BTreeMap<_, BTreeMap<_, &Event>> = BTreeMap::new();
    for read in reads.iter().map(|it| it.invocation).filter(|it| it.time >= recovered) {
        by_key.entry((&read.key, &read.value)).or_default().insert(&read.node, read);
    }
    let of_key = |by_node: BTreeMap<_, &Event>| {
        let end = by_node.values().map(|read| read.time).max().unwrap_or(0);
        Vec::from_iter(by_node.values().filter(|it| end - it.time < WAITED_MIN).map(|it| it.index))
    };
    by_key.into_values().flat_map(of_key).collect()
}

/// Checks the history of a workload with `reads` removed, and returns the verdict of each check.
pub(super) fn verdicts_without(
    part: &Part,
    events: &[Event],
    reads: &[TimedOperation<'_>],
    budget: &CheckBudget,
) -> impl Iterator<Item = Verdict> {
    let checks = promise::checks(part.workload, part.promise, &without(events, reads), budget);
    checks.into_iter().filter(|check| is_history_check(&check.name)).map(|check| check.verdict)
}

fn indexes(operation: &TimedOperation<'_>) -> impl Iterator<Item = u64> + use<> {
    [operation.invocation.index].into_iter().chain(operation.completion.map(|event| event.index))
}

fn without(events: &[Event], reads: &[TimedOperation<'_>]) -> Vec<Event> {
    let left_out = BTreeSet::from_iter(reads.iter().flat_map(indexes));
    events.iter().filter(|event| !left_out.contains(&event.index)).cloned().collect()
}

/// A copy of the history in which each of `reads` is invoked as early as staleness allows, by a
/// process of its own. Events keep their indexes.
fn with_early_reads(
    events: &[Event],
    reads: &[TimedOperation<'_>],
    faults: &[FaultRecord],
) -> Vec<Event> {
    let by_index = BTreeMap::from_iter(
        reads.iter().flat_map(|read| indexes(read).map(move |index| (index, read))),
    );
    // By node and key, the time at which a read first returned a value.
    let mut filled = BTreeMap::new();
    for read in reads.iter().filter(|read| !is_empty(read)) {
        filled.entry((read.node(), &read.invocation.key)).or_insert(read.end());
    }
    let mut weakened = events.to_vec();
    let mut latest = 0;
    for event in &mut weakened {
        // The sort must keep the order of all other events.
        latest = event.time.max(latest);
        event.time = latest;
        if let Some(read) = by_index.get(&event.index) {
            event.process = Process::Client(u64::from(u32::MAX) + read.invocation.index);
            if event.kind == EventKind::Invoke {
                let filled = filled.get(&(read.node(), &read.invocation.key)).copied().flatten();
                event.time =
                    event.time.min(last_restart(read, faults, filled.filter(|_| is_empty(read))));
            }
        }
    }
    weakened.sort_by_key(|event| event.time);
    weakened
}

pub(super) fn is_empty(read: &TimedOperation<'_>) -> bool {
    read.completion.is_some_and(|result| result.value.is_null())
}

/// The start time of the last fault that restarted the node of `read` before the read returned; 0
/// if there is none.
///
/// `filled` is given if the read found a key empty, and is the time at which its node had first
/// returned a value for that key. A later restart of any node counts then, because neither a cache
/// nor a lagging replica empties a key.
pub(super) fn last_restart(
    read: &TimedOperation<'_>,
    faults: &[FaultRecord],
    filled: Option<u64>,
) -> u64 {
    let crashes = faults.iter().filter(|fault| {
        fault.outcome != FaultOutcome::Skipped
            && fault.healed_time.is_some_and(|time| Some(time) <= read.end())
            && matches!(
                FaultClass::of(&fault.kind),
                Some(FaultClass::Restart | FaultClass::Shutdown | FaultClass::PowerLoss)
            )
            && (fault.targets.iter().any(|node| Some(node.to_string().as_str()) == read.node())
                || filled.is_some() && filled <= fault.installed_time)
    });
    crashes.filter_map(|fault| fault.installed_time).max().unwrap_or(0)
}
