//! Finds the first violation of linearizability. The checker's counterexample is the simplest that it
//! has met, and may be much later. Every prefix of a linearizable history is linearizable, so a bisection
//! finds the shortest prefix that is not. The same holds for the guarantees of sessions.

use report::operations::pair_events;
use workloads::checker::{Anomaly, Budget, Check, Counterexample, Verdict};
use workloads::history::{Event, EventKind};

use super::{History, examples};
use crate::checker::LINEARIZABLE;
use crate::promise::{self, Promise};

/// The functions whose success says nothing about the state before them.
const BLIND_WRITES: [&str; 5] = ["write", "delete", "add", "append", "enqueue"];

/// A counterexample in the shortest prefix of `events` that is not linearizable.
pub(super) fn violation(history: History<'_>, events: &[Event]) -> Option<Counterexample> {
    violation_within(history, events, events.len())
}

/// Like [`violation`], among the first `count` events.
pub(super) fn violation_within(
    history: History<'_>,
    events: &[Event],
    count: usize,
) -> Option<Counterexample> {
    let budget = history.step_budget();
    let example = in_prefix(history, events, count, &budget)?;
    Some(bisect(history, events, example, &budget))
}

/// The earliest anomaly of the invalid `check`, whose property holds for every prefix of a valid history.
pub(super) fn anomaly(history: History<'_>, check: &Check) -> Option<Anomaly> {
    let History { part, events, .. } = history;
    let budget = history.step_budget();
    let first = |check: &Check| examples::of_checker(check).into_iter().min_by_key(Anomaly::moment);
    let earlier = |known: &Anomaly| {
        let count = events.iter().take_while(|event| Some(event.time) < known.moment()).count();
        let checks = promise::checks(part.workload, part.promise, &prefix(events, count), &budget);
        let again =
            checks.iter().find(|it| it.name == check.name && it.verdict == Verdict::Invalid);
        first(again?).filter(|it| it.moment() < known.moment())
    };
    std::iter::successors(first(check), earlier).last()
}

/// The earliest counterexample in `events`, given some `example` with the length of its prefix.
fn bisect(
    history: History<'_>,
    events: &[Event],
    (mut invalid, mut example): (usize, Counterexample),
    budget: &dyn Budget,
) -> Counterexample {
    // Most often the example is the earliest already, which one check shows.
    let (mut valid, mut count) = (0, invalid.saturating_sub(1));
    while valid + 1 < invalid {
        match in_prefix(history, events, count, budget) {
            Some(earlier) => (invalid, example) = earlier,
            None => valid = count,
        }
        count = valid.midpoint(invalid);
    }
    example
}

/// The counterexample among the first `count` events that is complete first, with the number of events
/// up to its end.
fn in_prefix(
    history: History<'_>,
    events: &[Event],
    count: usize,
    budget: &dyn Budget,
) -> Option<(usize, Counterexample)> {
    let promise = Promise { property: Some(LINEARIZABLE), ..history.part.promise };
    let checks = promise::checks(history.part.workload, promise, &prefix(events, count), budget);
    let operations = pair_events(&events[..count]);
    let length = |example: &Counterexample| {
        let is_shown = |index| example.operations.iter().any(|it| it.invoke_index == index);
        let shown = operations.iter().filter(|it| is_shown(it.invocation.index));
        let last = shown.map(|it| it.completion.unwrap_or(it.invocation).index).max();
        events[..count].iter().rposition(|it| Some(it.index) == last).map_or(count, |it| it + 1)
    };
    let examples = checks.into_iter().flat_map(|check| check.counterexamples);
    examples.map(|it| (length(&it), it)).min_by_key(|(length, _)| *length)
}

/// The first `count` events. An operation that is open by then keeps its outcome, unless its result may
/// depend on later operations.
fn prefix(events: &[Event], count: usize) -> Vec<Event> {
    let open = pair_events(&events[..count]).into_iter().filter(|it| it.completion.is_none());
    let ends = open.filter_map(|open| {
        let end = events[count..].iter().find(|it| it.process == open.invocation.process)?;
        (end.kind != EventKind::Ok || BLIND_WRITES.contains(&end.f.as_str())).then_some(end)
    });
    let mut ends = Vec::from_iter(ends);
    ends.sort_by_key(|end| end.index);
    events[..count].iter().chain(ends).cloned().collect()
}
