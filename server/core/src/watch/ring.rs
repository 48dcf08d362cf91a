//! The ring of a group's last changes, in memory.

use std::collections::VecDeque;

use crate::state_machine::{ChangeEvent, KeyRange};

/// Limits of the ring and of a batch.
#[derive(Debug, Clone, Copy)]
pub struct WatchLimits {
    /// Maximum number of changes in the ring.
    pub ring_events_max: usize,
    /// Maximum size of the changes in the ring, in bytes.
    pub ring_bytes_max: usize,
    /// Maximum number of changes in a batch. A revision that has more is a batch of its own.
    pub batch_events_max: usize,
    /// Maximum size of a batch in memory. A larger revision is a batch of its own.
    pub batch_bytes_max: usize,
}

/// Changes of whole revisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchBatch {
    /// All changes up to this revision were reported with this batch or earlier ones.
    pub revision: u64,
    /// The changes, in order.
    pub events: Vec<ChangeEvent>,
}

/// Maximum number of changes that one reader examines before others get their turn.
const LOOK_MAX: usize = 4096;

#[derive(Debug)]
pub(super) struct Ring {
    limits: WatchLimits,
    /// In the order of revisions.
    events: VecDeque<ChangeEvent>,
    bytes: usize,
    /// All changes from this revision on are remembered.
    first_revision: u64,
    /// The last applied entry.
    applied: u64,
    /// The last revision that is reported, if the group gave keys away.
    last: Option<u64>,
}

impl Ring {
    /// A ring that begins after the last applied entry.
    pub(super) fn new(limits: WatchLimits, applied: u64) -> Ring {
        Ring {
            limits,
            events: VecDeque::new(),
            bytes: 0,
            first_revision: applied + 1,
            applied,
            last: None,
        }
    }

    /// Ends the ring after this revision, unless it has ended at an earlier one.
    pub(super) fn end_after(&mut self, last: u64) {
        self.last.get_or_insert(last);
    }

    /// The revision at which the ring ended, if that is before `revision`.
    pub(super) fn ended_before(&self, revision: u64) -> Option<u64> {
        self.last.filter(|last| revision > *last)
    }

    pub(super) fn applied(&self) -> u64 {
        self.applied
    }

    pub(super) fn first_revision(&self) -> u64 {
        self.first_revision
    }

    /// Adds the changes of all entries after the last applied one.
    pub(super) fn push(&mut self, applied: u64, events: Vec<ChangeEvent>) {
        // Entries after the end must not push unreported changes out of the ring.
        self.applied = self.last.map_or(applied, |last| applied.min(last));
        let mut added = 0;
        for event in events {
            if self.ended_before(event.revision).is_some() {
                break;
            }
            self.bytes += event.bytes();
            self.events.push_back(event);
            added += 1;
        }
        while self.events.len() > self.limits.ring_events_max
            || self.bytes > self.limits.ring_bytes_max
        {
            let Some(oldest) = self.events.front() else { break };
            let revision = oldest.revision;
            while let Some(event) = self.events.pop_front_if(|it| it.revision == revision) {
                self.bytes -= event.bytes();
            }
            self.first_revision = revision + 1;
        }
        // Last, so that a revision that does not fit is not copied.
        self.events.iter_mut().rev().take(added).for_each(ChangeEvent::own_bytes);
    }

    /// Removes all changes, because the state was replaced by a snapshot as of this entry.
    pub(super) fn reset(&mut self, applied: u64) {
        *self = Ring::new(self.limits, applied);
    }

    /// The next batch of changes in a range, starting at a revision. A batch without changes still
    /// has the revision up to which the ring was read. None if the ring starts after `from`.
    pub(super) fn read(&self, range: &KeyRange, from: u64) -> Option<WatchBatch> {
        if from < self.first_revision {
            return None;
        }
        let mut batch = WatchBatch { revision: self.applied.max(from - 1), events: Vec::new() };
        let mut bytes = 0;
        // The start of the current revision's changes in the batch.
        let mut whole = 0;
        let mut revision = 0;
        let first = self.events.partition_point(|event| event.revision < from);
        for (looked, event) in self.events.range(first..).enumerate() {
            if event.revision != revision {
                (revision, whole) = (event.revision, batch.events.len());
                if looked >= LOOK_MAX {
                    batch.revision = revision - 1;
                    break;
                }
            }
            if !range.contains(&event.key) {
                continue;
            }
            bytes += event.bytes();
            batch.events.push(event.clone());
            let full = batch.events.len() > self.limits.batch_events_max
                || bytes > self.limits.batch_bytes_max;
            if full && whole > 0 {
                batch.events.truncate(whole);
                batch.revision = revision - 1;
                break;
            }
        }
        Some(batch)
    }
}
