//! Finds the writes that one read misses, and whether they appear later.

use std::collections::{BTreeMap, BTreeSet};

use workloads::history::{Event, Value};

use super::accesses::elements;
use super::{Access, BehindRead, Lack, ObjectHistory, ObjectKind, accounts};

/// Looks up when the writes of one object took effect, and when its reads have shown each value.
pub(super) struct ReadIndex<'o, 'a> {
    kind: ObjectKind,
    object: &'o ObjectHistory<'a>,
    /// For each value or element, the index of the last event that invoked a read which returned it, and
    /// for each node the completion of the first such read.
    shown: BTreeMap<&'o Value, (u64, BTreeMap<Option<&'a str>, &'a Event>)>,
    /// Each write, with the index of the first event that proves its effect.
    writes: Vec<(&'o Access<'a>, u64)>,
    /// The number of writes of each value. The initial state counts as a write of null.
    counts: BTreeMap<&'o Value, usize>,
}

impl<'o, 'a> ReadIndex<'o, 'a> {
    pub(super) fn new(kind: ObjectKind, object: &'o ObjectHistory<'a>) -> ReadIndex<'o, 'a> {
        let mut shown: BTreeMap<_, (u64, BTreeMap<_, &Event>)> = BTreeMap::new();
        for Access { operation, value } in &object.reads {
            let values = match kind {
                ObjectKind::Collection => elements(value),
                ObjectKind::Register | ObjectKind::Counter => std::slice::from_ref(value),
                ObjectKind::Accounts | ObjectKind::Messages => &[],
            };
            for (value, completion) in values.iter().zip(operation.completion.into_iter().cycle()) {
                let (last, by_node) = shown.entry(value).or_default();
                *last = operation.invocation.index;
                by_node.entry(operation.node()).or_insert(completion);
            }
        }
        let mut counts = BTreeMap::from([(&Value::Null, 1)]);
        object.writes.iter().for_each(|write| *counts.entry(&write.value).or_default() += 1);
        let with_proof = |write: &'o Access<'a>| {
            let is_unique = kind != ObjectKind::Counter && counts[&write.value] == 1;
            let reads = shown.get(&write.value).filter(|_| is_unique).into_iter();
            let reads = reads.flat_map(|(_, by_node)| by_node.values().map(|it| it.index));
            (write, reads.chain(write.acknowledged()).min().unwrap_or(u64::MAX))
        };
        let writes = object.writes.iter().map(with_proof).collect();
        ReadIndex { kind, object, shown, writes, counts }
    }

    /// The writes that had taken effect before `read` was sent, and that `read` does not reflect if writes
    /// keep their real-time order. For a sum, the latest of the writes stands for whichever is missing.
    pub(super) fn missed(&self, read: &Access<'a>) -> Vec<&'o Access<'a>> {
        let before = self.writes.iter().filter(|(_, proof)| *proof < read.sent()).map(|it| it.0);
        match self.kind {
            ObjectKind::Collection | ObjectKind::Messages => {
                let listed = BTreeSet::from_iter(elements(&read.value));
                let lists_missing = self.kind == ObjectKind::Messages;
                before.filter(|write| listed.contains(&write.value) == lists_missing).collect()
            }
            ObjectKind::Counter => {
                let is_low = read.value.as_i64().unwrap_or(0) < self.sum_before(read);
                before.rev().take(1).filter(|_| is_low).collect()
            }
            ObjectKind::Accounts => before
                .rev()
                .take(1)
                .filter(|_| accounts::lack_a_transfer(self.object, read))
                .collect(),
            ObjectKind::Register => {
                // An empty register may be in its initial state. A value that nobody wrote is another anomaly.
                let proofs = self.sources(read).map(|(_, proof)| *proof);
                let settled = proofs.chain(read.value.is_null().then_some(0)).max();
                let is_newer = |write: &Access<'a>| settled.is_some_and(|it| write.sent() >= it);
                before.filter(|write| is_newer(write) && write.value != read.value).collect()
            }
        }
    }

    /// The sum of the additions that were acknowledged before `read` was sent.
    fn sum_before(&self, read: &Access<'a>) -> i64 {
        let before = self.writes.iter().filter(|(_, proof)| *proof < read.sent());
        before.filter_map(|(write, _)| write.value.as_i64()).sum()
    }

    pub(super) fn lack(&self, read: &Access<'a>, write: &Access<'a>) -> Lack {
        match self.kind {
            ObjectKind::Counter => Lack::Additions(self.sum_before(read)),
            ObjectKind::Accounts => Lack::Transfers,
            ObjectKind::Register => Lack::Value,
            ObjectKind::Collection => Lack::Write(write.value.as_i64()),
            ObjectKind::Messages => Lack::Write(None),
        }
    }

    /// The writes whose value a read of a register may have returned.
    fn sources(&self, read: &Access<'a>) -> impl Iterator<Item = &(&'o Access<'a>, u64)> {
        let writes = self.writes.iter();
        writes.filter(|(it, _)| it.value == read.value && Some(it.sent()) < read.acknowledged())
    }

    /// Whether `write` must follow the value that `read` returned, even if writes need not keep their
    /// real-time order: that value is the initial one, or the writer had written or read it.
    pub(super) fn must_follow(&self, write: &Access<'a>, read: &Access<'a>) -> bool {
        let is_known = |it: &Access<'a>| {
            it.operation.process == write.operation.process && it.sent() <= write.sent()
        };
        let was_read = self.sources(read).count() == 1
            && !read.value.is_null()
            && self.object.reads.iter().any(|it| it.value == read.value && is_known(it));
        self.kind != ObjectKind::Register
            || was_read
            || self.sources(read).all(|(source, _)| is_known(source))
    }

    /// Whether a read of a register after `read` returned one of the `missed` writes. Once a client has sent
    /// the same value again, such as a second delete, a read of that value proves nothing about the first write.
    fn is_read_later(&self, missed: &[&Access<'a>], read: &Access<'a>) -> bool {
        let mut unique_until = BTreeMap::from_iter(missed.iter().map(|it| (&it.value, u64::MAX)));
        let since = missed.first().map_or(0, |it| it.sent());
        for (write, _) in self.writes.iter().filter(|(_, proof)| *proof >= read.sent()) {
            let is_recent = write.operation.completion.is_none_or(|it| it.index > since);
            if let Some(until) = unique_until.get_mut(&write.value).filter(|_| is_recent) {
                *until = write.sent().min(*until);
            }
        }
        let mut later = self.object.reads.iter().filter(|it| it.sent() > read.sent());
        later.any(|it| it.acknowledged() < unique_until.get(&it.value).copied())
    }

    pub(super) fn as_behind_read(&self, read: &Access<'a>) -> Option<BehindRead<'a>> {
        let missed = self.missed(read);
        let write = *missed.first()?;
        let node = read.operation.node();
        let is_counter = self.kind == ObjectKind::Counter;
        let newer = if is_counter {
            let sums = self.shown.iter().filter(|(sum, _)| sum.as_i64() > read.value.as_i64());
            Vec::from_iter(sums.map(|(_, it)| it))
        } else {
            missed.iter().filter_map(|write| self.shown.get(&write.value)).collect()
        };
        let arrives_later = match self.kind {
            // Later writes change a sum too, so only a read that lacks nothing shows the arrival.
            ObjectKind::Counter | ObjectKind::Accounts => {
                self.missed(self.object.reads.last()?).is_empty()
            }
            ObjectKind::Register => {
                self.is_read_later(&missed, read) || self.is_built_on(&missed, read)
            }
            _ => newer.iter().any(|(last, _)| *last > read.sent()),
        };
        // A compare-and-set may take another path than a read. A counter's `write` is only its latest increment.
        let shown_by_node_at = (newer.iter().filter_map(|(_, by_node)| by_node.get(&node)))
            .filter(|it| it.index < read.sent() && it.f == read.operation.invocation.f)
            .filter(|it| is_counter || it.index > write.sent())
            .map(|it| it.time)
            .min();
        let is_open = self.kind == ObjectKind::Register && !arrives_later;
        Some(BehindRead {
            arrives_later,
            shown_by_node_at,
            seen_elsewhere_at: if is_open { self.seen_elsewhere_at(&missed, read) } else { None },
            is_replaced_unanswered: is_open && self.is_replaced_unanswered(read),
            ..BehindRead::new(read.operation, write.operation, self.lack(read, write))
        })
    }

    /// Whether a read after `read` returned a value that a chain of compare-and-sets has made of a `missed`
    /// write. Each value of the chain must have a single write.
    fn is_built_on(&self, missed: &[&Access<'a>], read: &Access<'a>) -> bool {
        let is_unique = |value: &Value| self.counts.get(value) == Some(&1);
        let mut reached = BTreeSet::from_iter(missed.iter().map(|it| &it.value));
        for write in self.object.writes.iter().filter(|it| it.operation.invocation.f == "cas") {
            let expected = &write.operation.invocation.value[0];
            if reached.contains(expected) && is_unique(expected) && is_unique(&write.value) {
                if self.shown.get(&write.value).is_some_and(|(last, _)| *last > read.sent()) {
                    return true;
                }
                reached.insert(&write.value);
            }
        }
        false
    }

    /// See [`BehindRead::seen_elsewhere_at`].
    fn seen_elsewhere_at(&self, missed: &[&Access<'a>], read: &Access<'a>) -> Option<u64> {
        let saw_missed = |other: &&Access<'a>| {
            let is_concurrent = other.acknowledged() > Some(read.sent());
            missed.iter().any(|write| {
                write.value == other.value
                    && Some(write.sent()) < other.acknowledged()
                    && (is_concurrent || write.operation.node() != other.operation.node())
            })
        };
        let others = self.object.reads.iter().filter(|other| {
            other.operation.node() != read.operation.node()
                && Some(other.sent()) < read.acknowledged()
        });
        others.rev().find(saw_missed).map(|other| other.operation.invocation.time)
    }

    /// See [`BehindRead::is_replaced_unanswered`].
    fn is_replaced_unanswered(&self, read: &Access<'a>) -> bool {
        let open = self.writes.iter().filter(|(_, proof)| *proof >= read.sent()).map(|it| it.0);
        let (answered, unanswered): (Vec<_>, Vec<_>) =
            open.partition(|it| it.acknowledged().is_some());
        let is_replacement = |next: &&Access<'a>| {
            next.sent() > read.sent()
                && next.value != read.value
                && unanswered
                    .iter()
                    .any(|it| it.value == next.value && Some(it.sent()) < read.acknowledged())
        };
        let next = self.object.reads.iter().find(is_replacement);
        next.is_some_and(|next| answered.iter().all(|it| it.acknowledged() > Some(next.sent())))
    }
}
