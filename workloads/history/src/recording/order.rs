//! The order of the events of a history.
//!
//! Usually that is the order of the lines. Logs of several clients that were appended to one another
//! are in another order, which indexes or times show:
//!
//! ```text
//! indexes ascend, or count the events of each process    lines
//! indexes count all events, but do not ascend            by index
//! times go back only where another log begins            by time
//! times go back, and each operation is over on the next line    by time
//! times go back elsewhere                                lines, with a note
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

use super::RecordingError;
use crate::moments::duration;
use crate::plural::format_count;
use crate::{EventKind, Operation};

/// The order of the events of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum EventOrder {
    /// The order of the lines, unless indexes or times show that several logs were concatenated.
    #[default]
    Detect,
    /// The order of the lines.
    Lines,
    /// The order of the times.
    Times,
}

/// Gives events ascending indexes, and remembers their original ones.
#[derive(Debug, Default)]
pub(super) struct Indexes {
    next: u64,
    /// Whether the original indexes do not ascend.
    are_shuffled: bool,
    /// The original index of each event, from the first one that does not ascend.
    own: FxHashMap<u64, u64>,
}

impl Indexes {
    /// The index of the next event, whose original index is `own`.
    pub(super) fn next(&mut self, own: u64) -> u64 {
        self.are_shuffled |= own < self.next;
        if self.are_shuffled {
            self.own.insert(self.next, own);
            return self.insert();
        }
        self.next = own.saturating_add(1);
        own
    }

    /// An index for an event that the history lacks.
    pub(super) fn insert(&mut self) -> u64 {
        let index = self.next;
        self.next = self.next.saturating_add(1);
        index
    }

    fn own(&self, index: u64) -> u64 {
        self.own.get(&index).copied().unwrap_or(index)
    }
}

/// An event of an operation.
#[derive(Debug, Clone, Copy)]
struct Moment {
    index: u64,
    time: u64,
    kind: EventKind,
    process: u64,
    operation: usize,
}

/// Puts the events of the operations in order. Returns a note if that is not the order of the
/// lines, or may not be the right one.
pub(super) fn sort_events(
    operations: &mut [Operation],
    indexes: &Indexes,
    is_timed: bool,
    order: EventOrder,
) -> Result<Option<String>, RecordingError> {
    let by_index = indexes.are_shuffled && order == EventOrder::Detect;
    if !by_index && (order == EventOrder::Lines || !is_timed && order == EventOrder::Detect) {
        return Ok(None);
    }
    let mut moments = moments(operations);
    if by_index && let Some(ranks) = ranks(&moments, indexes) {
        sort(operations, &moments, |moment| ranks[&moment.index]);
        return Ok(Some(
            "the indexes are not in the order of the lines: the events are ordered by index"
                .to_owned(),
        ));
    }
    let steps = StepsBack::of(&moments);
    match order {
        EventOrder::Times => {
            let error = |why: &str| Err(RecordingError::NoOrder { why: why.to_owned() });
            if !is_timed {
                return error("some have no time");
            }
            if steps.is_in_process {
                return error("times go back within a process");
            }
        }
        EventOrder::Detect if !is_timed || steps.count == 0 => return Ok(None),
        EventOrder::Detect if !steps.are_between_logs && !steps.are_between_pairs => {
            return Ok(Some(format!(
                "times go back {}, by up to {}: the order of the lines counts (--order times \
                changes that)",
                format_count(steps.count, "time"),
                duration(steps.most)
            )));
        }
        EventOrder::Detect | EventOrder::Lines => {}
    }
    moments.sort_by_key(|moment| moment.index);
    sort(operations, &moments, |moment| moment.time);
    let why = if steps.are_between_logs {
        "each time at the first event of other processes, as in logs that were appended to one \
        another"
    } else {
        "and each operation is complete on the next line, as if written when it was over"
    };
    Ok((order == EventOrder::Detect).then(|| {
        format!(
            "times go back {}, {why}: the events are ordered by time (--order lines changes that)",
            format_count(steps.count, "time")
        )
    }))
}

/// All events of the operations, in the order of the lines.
fn moments(operations: &[Operation]) -> Vec<Moment> {
    let mut moments = Vec::with_capacity(operations.len() * 2);
    for (position, operation) in operations.iter().enumerate() {
        let of = |index, time, kind| Moment {
            index,
            time,
            kind,
            process: operation.process,
            operation: position,
        };
        moments.push(of(operation.invoke_index, operation.invoke_time, EventKind::Invoke));
        if let (Some(index), Some(time)) = (operation.complete_index, operation.complete_time) {
            moments.push(of(index, time, EventKind::Ok));
        }
    }
    moments.sort_unstable_by_key(|moment| moment.index);
    moments
}

/// The original index of each event, if these order all events: no two are equal, and they ascend in each process.
fn ranks(moments: &[Moment], indexes: &Indexes) -> Option<FxHashMap<u64, u64>> {
    let mut latest: FxHashMap<u64, u64> = FxHashMap::default();
    let mut all: Vec<u64> = Vec::with_capacity(moments.len());
    for moment in moments {
        let own = indexes.own(moment.index);
        if latest.insert(moment.process, own).is_some_and(|before| before >= own) {
            return None;
        }
        all.push(own);
    }
    all.sort_unstable();
    let are_different = all.windows(2).all(|pair| pair[0] != pair[1]);
    are_different
        .then(|| moments.iter().map(|moment| (moment.index, indexes.own(moment.index))).collect())
}

/// The places at which the time goes back from a line to the next.
#[derive(Debug, Default)]
struct StepsBack {
    count: u64,
    /// The largest step back, in nanoseconds.
    most: u64,
    /// Whether the time of a process goes back.
    is_in_process: bool,
    /// Whether each step back is followed only by processes that had no events before, as between concatenated logs.
    are_between_logs: bool,
    /// Whether each completion directly follows its invocation, and no time of a process goes back.
    are_between_pairs: bool,
}

impl StepsBack {
    fn of(moments: &[Moment]) -> Self {
        let mut steps = StepsBack { are_between_logs: true, ..StepsBack::default() };
        // The log and the latest time of each process.
        let mut processes: FxHashMap<u64, (u64, u64)> = FxHashMap::default();
        let mut previous = 0;
        let is_pair = |pair: &[Moment]| {
            pair[1].kind == EventKind::Invoke || pair[0].operation == pair[1].operation
        };
        steps.are_between_pairs = moments.windows(2).all(is_pair);
        for moment in moments {
            if moment.time < previous {
                steps.count += 1;
                steps.most = steps.most.max(previous - moment.time);
            }
            previous = moment.time;
            let (log, latest) =
                processes.entry(moment.process).or_insert((steps.count, moment.time));
            steps.are_between_logs &= *log == steps.count;
            steps.is_in_process |= moment.time < *latest;
            *latest = moment.time;
        }
        steps.are_between_pairs &= !steps.is_in_process;
        steps
    }
}

/// Orders events by `rank`, but keeps the order of each process. Of equal ones invocations come
/// first, because the operations may have overlapped.
fn sort(operations: &mut [Operation], moments: &[Moment], rank: impl Fn(&Moment) -> u64) {
    let mut queues: FxHashMap<u64, std::collections::VecDeque<Moment>> = FxHashMap::default();
    for moment in moments {
        queues.entry(moment.process).or_default().push_back(*moment);
    }
    let entry =
        |moment: &Moment| Reverse((rank(moment), moment.kind, moment.index, moment.process));
    let mut heap: BinaryHeap<_> =
        queues.values().filter_map(|queue| queue.front()).map(entry).collect();
    let mut index = 0;
    while let Some(Reverse((.., process))) = heap.pop() {
        let Some(queue) = queues.get_mut(&process) else { continue };
        let Some(moment) = queue.pop_front() else { continue };
        let operation = &mut operations[moment.operation];
        match moment.kind {
            EventKind::Invoke => operation.invoke_index = index,
            _ => operation.complete_index = Some(index),
        }
        index += 1;
        heap.extend(queue.front().map(entry));
    }
    operations.sort_by_key(|operation| operation.invoke_index);
}
