//! The index of each group's log, and the segments that contain it.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use raft::eraftpb;

use crate::log_store::{Extent, LogBatch, LogPosition};
use crate::types::{GroupId, LogIndex};

use super::files::Slot;
use super::item::Piece;

/// The place of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Location {
    /// The segment's number.
    pub(super) segment: u64,
    /// The bytes in the file.
    pub(super) piece: Piece,
}

/// A group's log, without the entries themselves.
#[derive(Debug, Default, PartialEq)]
pub(super) struct GroupLog {
    pub(super) configuration: Option<eraftpb::ConfState>,
    pub(super) hard_state: eraftpb::HardState,
    pub(super) base: LogPosition,
    /// The entries after the base.
    pub(super) entries: VecDeque<Location>,
}

/// The files in use, by number of segment.
#[derive(Default)]
pub(super) struct Segments(pub(super) BTreeMap<u64, Segment>);

/// A file in use.
pub(super) struct Segment {
    pub(super) slot: Slot,
    /// Sequence number of its last record.
    pub(super) end: u64,
    /// Number of live entries in the segment.
    live_entries: u64,
    /// Size of the live data.
    pub(super) live_bytes: u64,
}

impl GroupLog {
    /// Whether the group was removed. It stays in the index as long as the journal exists, because older segments may
    /// still contain it. Each segment's head record marks it as removed.
    pub(super) fn is_removed(&self) -> bool {
        self.configuration.is_none() && *self == GroupLog::default()
    }

    /// Index of the last entry, or of the base.
    pub(super) fn last_index(&self) -> u64 {
        self.base.index.0 + self.entries.len() as u64
    }

    /// The position of the last entry, or the base.
    pub(super) fn last_position(&self) -> LogPosition {
        self.position_at(self.last_index())
    }

    /// The term, and the vote in it.
    pub(super) fn vote(&self) -> (u64, u64) {
        (self.hard_state.term, self.hard_state.vote)
    }

    /// The position of the base, or of an entry that is in the log.
    pub(super) fn position_at(&self, index: u64) -> LogPosition {
        if index == self.base.index.0 {
            return self.base;
        }
        LogPosition { index: LogIndex(index), term: self.location(index).piece.term }
    }

    /// Is this an entry of the log, or its base?
    pub(super) fn has_entry(&self, entry: LogPosition) -> bool {
        (self.base.index.0..=self.last_index()).contains(&entry.index.0)
            && self.position_at(entry.index.0) == entry
    }

    /// The indices from the entry `first` on that fit into `bytes_max`, at least one.
    pub(super) fn page_range(&self, first: u64, bytes_max: u64) -> Range<u64> {
        let mut bytes = 0;
        let fitting = (first..=self.last_index()).take_while(|index| {
            bytes += u64::from(self.location(*index).piece.length);
            bytes <= bytes_max
        });
        first..first + fitting.count().max(1) as u64
    }

    pub(super) fn extent(&self) -> Extent {
        Extent { base: self.base, last: self.last_index() }
    }

    /// Makes the changes of a batch, whose entries were written to these places.
    pub(super) fn apply(
        &mut self,
        batch: &LogBatch,
        locations: impl Iterator<Item = Location>,
        segments: &mut Segments,
    ) {
        if let Some(base) = batch.reset {
            self.entries.drain(..).for_each(|entry| segments.mark_dead(entry));
            self.base = base;
        }
        if let Some(hard_state) = &batch.hard_state {
            self.hard_state = hard_state.clone();
        }
        if let Some(first) = batch.entries.first() {
            let kept = (first.index - 1 - self.base.index.0) as usize;
            self.entries.drain(kept..).for_each(|entry| segments.mark_dead(entry));
            self.entries.extend(locations.inspect(|entry| segments.mark_live(*entry)));
        }
        if let Some(compact) = batch.compact
            && compact.index > self.base.index
        {
            let count = (compact.index.0 - self.base.index.0) as usize;
            self.entries.drain(..count).for_each(|entry| segments.mark_dead(entry));
            self.base = compact;
        }
    }

    /// The indices of entries in this segment, in runs.
    pub(super) fn runs_in(&self, segment: u64) -> Vec<Range<u64>> {
        let mut runs: Vec<Range<u64>> = Vec::new();
        let first = self.base.index.0 + 1;
        for (entry, index) in self.entries.iter().zip(first..) {
            if entry.segment != segment {
                continue;
            }
            match runs.last_mut() {
                Some(run) if run.end == index => run.end += 1,
                Some(_) | None => runs.push(index..index + 1),
            }
        }
        runs
    }

    /// The place of an entry that is in the log.
    pub(super) fn location(&self, index: u64) -> Location {
        self.entries[self.position(index)]
    }

    /// Records that an entry of the log has moved. Returns its old location.
    pub(super) fn relocate(&mut self, index: u64, new: Location) -> Location {
        let position = self.position(index);
        std::mem::replace(&mut self.entries[position], new)
    }

    fn position(&self, index: u64) -> usize {
        (index - self.base.index.0 - 1) as usize
    }
}

impl Segments {
    /// Adds a file without live data.
    pub(super) fn add(&mut self, number: u64, slot: Slot, end: u64) {
        self.0.insert(number, Segment { slot, end, live_entries: 0, live_bytes: 0 });
    }

    pub(super) fn get(&self, number: u64) -> &Segment {
        self.0.get(&number).expect("a segment is kept as long as anything points into it")
    }

    pub(super) fn get_mut(&mut self, number: u64) -> &mut Segment {
        self.0.get_mut(&number).expect("a segment is kept as long as anything points into it")
    }

    /// Counts the entry at this location as live.
    pub(super) fn mark_live(&mut self, entry: Location) {
        let segment = self.get_mut(entry.segment);
        segment.live_entries += 1;
        segment.live_bytes += entry.piece.stored_bytes();
    }

    /// Counts the entry at this location as dead.
    pub(super) fn mark_dead(&mut self, entry: Location) {
        let segment = self.get_mut(entry.segment);
        segment.live_entries -= 1;
        segment.live_bytes -= entry.piece.stored_bytes();
    }

    /// Asserts the counts by which files are freed: too few lose entries, and too many fill the disk.
    pub(super) fn assert_live_entries(&self, groups: &BTreeMap<GroupId, GroupLog>) {
        let live: u64 = self.0.values().map(|segment| segment.live_entries).sum();
        let kept: u64 = groups.values().map(|log| log.entries.len() as u64).sum();
        assert!(live == kept, "log store: {live} entries count as live, but the logs have {kept}");
    }

    /// Removes the files without live data, except for the newest, and returns them.
    pub(super) fn take_dead(&mut self, newest: u64) -> Vec<Slot> {
        let dead = self.0.extract_if(.., |number, it| *number != newest && it.live_entries == 0);
        dead.map(|(_, segment)| segment.slot).collect()
    }
}
