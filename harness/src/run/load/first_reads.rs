//! The reads that come first after all nodes were down. A write could otherwise replace a value that the
//! nodes have lost, before anybody has missed it. Pure.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use workloads::generator::Invocation;
use workloads::history::EventKind;

/// Longest wait for the first success after a restart.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the next success once the nodes serve. One key that cannot be read must not stop all
/// writes.
pub(super) const SERVICE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads that replace the operations of all workers, until each has succeeded once.
#[derive(Debug, Default)]
pub(super) struct FirstReads {
    missing: VecDeque<Invocation>,
    /// The read that each slot is making.
    open: BTreeMap<usize, Invocation>,
    deadline: Duration,
}

impl FirstReads {
    pub(super) fn new(reads: Vec<Invocation>, deadline: Duration) -> FirstReads {
        FirstReads { missing: reads.into(), open: BTreeMap::new(), deadline }
    }

    pub(super) fn give_up_by(&mut self, deadline: Duration) {
        self.deadline = self.deadline.min(deadline);
    }

    /// The next operation of a worker; none if it may write again.
    pub(super) fn next(&mut self, now: Duration) -> Option<Invocation> {
        if now >= self.deadline {
            self.missing.clear();
        }
        let read = self.missing.front()?.clone();
        self.missing.rotate_left(1);
        Some(read)
    }

    pub(super) fn begun(&mut self, slot: usize, read: &Invocation) {
        self.open.insert(slot, read.clone());
    }

    pub(super) fn completed(&mut self, slot: usize, outcome: EventKind, now: Duration) {
        if let Some(read) = self.open.remove(&slot).filter(|_| outcome == EventKind::Ok) {
            self.missing.retain(|missing| *missing != read);
            self.deadline = now + SERVICE_TIMEOUT;
        }
    }
}

#[cfg(test)]
mod tests {
    use workloads::history::Value;

    use super::*;

    fn read(key: u64) -> Invocation {
        Invocation { f: "read", key: Some(Value::from(key)), value: Value::Null }
    }

    fn begin(reads: &mut FirstReads, slot: usize, now: Duration) -> Option<Invocation> {
        reads.next(now).inspect(|read| reads.begun(slot, read))
    }

    #[test]
    fn reads_are_repeated_until_each_has_succeeded() {
        let mut reads = FirstReads::new(vec![read(1), read(2)], START_TIMEOUT);
        let now = Duration::ZERO;
        // This operation began before the outage.
        reads.completed(0, EventKind::Ok, now);
        assert_eq!(
            [begin(&mut reads, 0, now), begin(&mut reads, 1, now)],
            [Some(read(1)), Some(read(2))]
        );
        reads.completed(0, EventKind::Fail, now);
        reads.completed(1, EventKind::Ok, now);
        assert_eq!(begin(&mut reads, 1, now), Some(read(1)));
        reads.completed(1, EventKind::Ok, now);
        assert_eq!(begin(&mut reads, 0, now), None);
    }

    #[test]
    fn a_key_that_cannot_be_read_holds_up_the_writes_only_for_a_while() {
        let mut reads = FirstReads::new(vec![read(1), read(2)], START_TIMEOUT);
        begin(&mut reads, 0, Duration::ZERO);
        reads.completed(0, EventKind::Ok, Duration::ZERO);
        assert_eq!(begin(&mut reads, 0, SERVICE_TIMEOUT / 2), Some(read(2)));
        assert_eq!(begin(&mut reads, 1, SERVICE_TIMEOUT), None);
    }
}
