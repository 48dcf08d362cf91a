//! Decides whether stale reads explain everything that is wrong with a history.
//!
//! They do if the history becomes linearizable once each read is allowed to have begun earlier.
//! Writes, and the last read of each key through each node, stay as they are.

use std::collections::{BTreeMap, BTreeSet};

use record::FaultRecord;
use report::operations::{TimedOperation, pair_events};
use workloads::checker::{Counterexample, Verdict};
use workloads::history::{Event, EventKind, Process};

use super::restarts::{is_empty, last_restart};
use super::{History, earliest};
use crate::checker::LINEARIZABLE;
use crate::durability::WAITED_MIN;
use crate::promise::{self, Promise};

/// The verdict of a linearizability check that allows reads to be stale.
pub(super) enum StaleReadVerdict {
    Valid,
    /// The history is invalid even with stale reads, as this earliest counterexample shows.
    Invalid(Counterexample),
    /// No verdict: for example, the workload has no linearizable model, or the checker ran out of
    /// time or memory.
    Unknown,
}

/// Checks a history for linearizability, allowing all reads but the final ones
/// to be stale. A read may go back only to the last of `restarts` that hit its node: an older value
/// cannot come from a cache, and may be what a lost write left behind.
pub(super) fn check(history: History<'_>, restarts: &[FaultRecord]) -> StaleReadVerdict {
    let History { part, events, effects, facts, .. } = history;
    let promise = Promise { property: Some(LINEARIZABLE), ..part.promise };
    let recovered =
        facts.final_heal.zip(facts.recovery).map_or(u64::MAX, |(heal, time)| heal + time);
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
    let checks = promise::checks(part.workload, promise, &weakened, &history.step_budget());
    let Some(check) = checks.iter().find(|it| it.name == LINEARIZABLE) else {
        return StaleReadVerdict::Unknown;
    };
    match check.verdict {
        // A check may also fail on a history that is linearizable, as for a duplicate in a read of
        // a set.
        Verdict::Valid if verdicts_without(history, &reads).all(|it| it != Verdict::Invalid) => {
            return StaleReadVerdict::Valid;
        }
        Verdict::Valid | Verdict::Unknown => return StaleReadVerdict::Unknown,
        Verdict::Invalid => {}
    }
    // The counterexample must have the recorded times, so it is made again from the recorded events.
    let shown = earliest::violation(history, &weakened).into_iter().flat_map(|it| it.operations);
    let shown = BTreeSet::from_iter(shown.map(|it| recorded_indexes[it.invoke_index as usize]));
    reads.retain(|read| !shown.contains(&read.invocation.index));
    earliest::violation(history, &without(events, &reads))
        .map_or(StaleReadVerdict::Unknown, StaleReadVerdict::Invalid)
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

/// Checks the history with `reads` removed, and returns the verdict for each expected property.
pub(super) fn verdicts_without(
    history: History<'_>,
    reads: &[TimedOperation<'_>],
) -> impl Iterator<Item = Verdict> + use<> {
    let checks = history.checks(&without(history.events, reads));
    checks.into_iter().take(history.part.expectations().len()).map(|check| check.verdict)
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
                event.time = event.time.min(last_restart(read, faults, filled));
            }
        }
    }
    // In a history without times, every time is 0.
    let is_early =
        |event: &Event| event.kind == EventKind::Invoke && by_index.contains_key(&event.index);
    weakened.sort_by_key(|event| (event.time, !is_early(event)));
    weakened
}
