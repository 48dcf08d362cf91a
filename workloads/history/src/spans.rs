//! Makes events of operations that were recorded as a whole, with their start and end.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use super::source::ReadError;
use super::{Event, EventKind, Process};

/// An operation as a whole.
pub(super) struct Span {
    /// The line on which it was recorded.
    pub(super) line: u64,
    pub(super) invocation: Event,
    pub(super) completion: Event,
}

/// The events of all operations, in the order of their times. Operations of different processes
/// that touch count as concurrent, as far as the order of each process allows that.
pub(super) fn to_events(mut spans: Vec<Span>) -> Result<Vec<Event>, ReadError> {
    spans.sort_by_key(|span| (span.invocation.time, span.completion.time));
    let mut events = Vec::with_capacity(2 * spans.len());
    let mut queues: BTreeMap<Process, VecDeque<Event>> = BTreeMap::new();
    for Span { line, invocation, completion } in spans {
        let malformed = |expected: &str, got: &str| {
            Err(ReadError::Malformed {
                line,
                column: 1,
                expected: expected.to_owned(),
                got: got.to_owned(),
            })
        };
        if completion.time < invocation.time {
            return malformed("an operation that ends after its start", "one that ends before it");
        }
        let queue = queues.entry(invocation.process).or_default();
        match queue.back_mut() {
            // An unknown outcome has no end that counts.
            Some(last) if last.kind == EventKind::Info => {
                last.time = last.time.min(invocation.time)
            }
            Some(last) if last.time > invocation.time => {
                return malformed(
                    "one operation of a process at a time",
                    "an operation that starts before the previous one has ended",
                );
            }
            Some(_) | None => {}
        }
        queue.extend([invocation, completion]);
    }
    let rank = |queue: &VecDeque<Event>| {
        let event = queue.front()?;
        let is_followed = queue.get(1).is_some_and(|next| next.time == event.time);
        Some(Reverse((event.time, event.kind != EventKind::Invoke, !is_followed, event.process)))
    };
    let mut heap: BinaryHeap<_> = queues.values().filter_map(rank).collect();
    while let Some(Reverse((.., process))) = heap.pop() {
        let Some(queue) = queues.get_mut(&process) else { continue };
        let index = events.len() as u64;
        events.extend(queue.pop_front().map(|event| Event { index, ..event }));
        heap.extend(rank(queue));
    }
    Ok(events)
}
