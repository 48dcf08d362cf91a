//! The log as raft-rs reads it, without ever waiting for a disk.
//!
//! It contains everything that was handed to the log store, durable or not; raft-rs tracks what is
//! durable. Compacted entries are gone: a follower that needs them gets a snapshot.
//!
//! ```text
//!   1 ... base | base+1 ...          | ... snapshot ... last
//!   compacted  | in the log store only | in memory too
//! ```
//!
//! Only followers that are far behind need entries that are not in memory. The engine tells raft-rs
//! that such entries are temporarily unavailable, and raft-rs asks again after a page of them was
//! read.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use prost::Message as _;
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, StorageError};

use super::log_outline::LogOutline;
use crate::log_store::{LogPosition, RecoveredLog};
use crate::membership::Configuration;
use crate::types::{LogIndex, NodeId, Term};

/// Approximate size of an entry in addition to its data.
const ENTRY_BYTES: u64 = 96;
/// Reads of the log store that may be in progress, and pages that are kept from them. A follower
/// without a slot is served after the next heartbeat.
const READS_MAX: usize = 4;

/// Entries after `base` of one group.
#[derive(Debug)]
pub(crate) struct LogCache {
    configuration: ConfState,
    /// The recovered hard state, which raft-rs reads once.
    hard_state: HardState,
    outline: LogOutline,
    /// The last ones, without gaps.
    entries: VecDeque<Entry>,
    /// Earlier ones that were read from the log store, each page without gaps.
    pages: VecDeque<VecDeque<Entry>>,
    /// The reads that raft-rs waits for.
    reads: RefCell<Vec<Read>>,
    /// The newest snapshot that can be sent.
    snapshot: Option<(LogPosition, Configuration)>,
    /// Did raft-rs ask for a snapshot that there is not?
    snapshot_wanted: Cell<bool>,
    /// The learners of the current configuration, and its index.
    learners: (Vec<u64>, LogIndex),
}

/// Entries that raft-rs asked for and that are not in memory.
#[derive(Debug)]
struct Read {
    /// The first of them.
    first: u64,
    /// By which raft-rs knows what it wanted them for.
    context: GetEntriesContext,
    /// Was the log store asked?
    started: bool,
}

impl LogCache {
    pub(crate) fn new(
        recovered: RecoveredLog,
        configuration: ConfState,
        snapshot: Option<(LogPosition, Configuration)>,
    ) -> LogCache {
        let mut cache = LogCache {
            configuration,
            hard_state: recovered.hard_state,
            outline: LogOutline::new(recovered.base),
            entries: VecDeque::new(),
            pages: VecDeque::new(),
            reads: RefCell::default(),
            snapshot,
            snapshot_wanted: Cell::new(false),
            learners: (Vec::new(), LogIndex(0)),
        };
        cache.append(&recovered.entries);
        cache
    }

    /// The last compacted entry.
    pub(crate) fn base(&self) -> LogPosition {
        self.outline.base()
    }

    pub(crate) fn last(&self) -> u64 {
        self.outline.last()
    }

    /// Approximate size of all entries, in memory or not.
    pub(crate) fn bytes(&self) -> u64 {
        self.outline.bytes_between(0, self.last())
    }

    /// Size of the entries after `index`, up to `last`.
    pub(crate) fn bytes_between(&self, index: u64, last: u64) -> u64 {
        self.outline.bytes_between(index, last)
    }

    /// Size of the entries in memory.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let places = self.pages.iter().chain([&self.entries]);
        let ends = places.filter_map(|place| Some((place.front()?.index, place.back()?.index)));
        ends.map(|(first, last)| self.bytes_between(first - 1, last)).sum()
    }

    /// The entries after `index` that are in memory.
    pub(crate) fn after(&self, index: u64) -> impl ExactSizeIterator<Item = &Entry> {
        let skipped = index.saturating_sub(self.left_out()) as usize;
        self.entries.range(skipped.min(self.entries.len())..)
    }

    /// The newest snapshot that can be sent.
    pub(crate) fn newest_snapshot(&self) -> Option<&(LogPosition, Configuration)> {
        self.snapshot.as_ref()
    }

    /// Adds entries. They replace all entries from the first one's index on. Entries that are not
    /// in memory are applied, and are never replaced.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        let kept = first.index.checked_sub(self.left_out() + 1);
        let kept = kept.filter(|_| first.index <= self.last() + 1).unwrap_or_else(|| {
            panic!("entry {} cannot follow {}..={}", first.index, self.left_out(), self.last())
        });
        self.outline.truncate(first.index - 1);
        self.entries.truncate(kept as usize);
        for entry in entries {
            self.outline.push(Term(entry.term), bytes(entry));
            self.entries.push_back(entry.clone());
        }
    }

    /// Removes all entries. The log continues after `position`.
    pub(crate) fn reset(&mut self, position: LogPosition) {
        self.outline = LogOutline::new(position);
        self.entries.clear();
        self.pages.clear();
        self.reads.get_mut().clear();
        // An older one could not be followed by the entries that are left.
        self.snapshot = None;
    }

    /// From now on this snapshot can be sent. Returns false if a newer one is known.
    pub(crate) fn snapshot_taken(&mut self, snapshot: (LogPosition, Configuration)) -> bool {
        let newest = self.snapshot.as_ref().map_or(self.base(), |(position, _)| *position);
        let is_new = snapshot.0 >= newest;
        if is_new {
            self.snapshot = Some(snapshot);
        }
        is_new
    }

    /// Did raft-rs ask for a snapshot that there is not, since the last call?
    pub(crate) fn take_snapshot_wanted(&self) -> bool {
        self.snapshot_wanted.take()
    }

    /// Records the learners of the configuration at this index.
    pub(crate) fn set_learners(&mut self, learners: &[u64], index: LogIndex) {
        self.learners = (learners.to_vec(), index);
    }

    /// Compacts the log up to `index`. Returns the new base, if it changed.
    pub(crate) fn compact(&mut self, index: u64) -> Option<LogPosition> {
        if index <= self.base().index.0 || index > self.last() {
            return None;
        }
        let forgotten = index.saturating_sub(self.left_out()) as usize;
        self.entries.drain(..forgotten);
        self.pages.retain(|page| page.back().is_some_and(|last| last.index > index));
        self.outline.compact(index);
        Some(self.base())
    }

    /// Leaves entries to the log store alone, the oldest first and none after `last`, until so many
    /// bytes are free. Returns how many are.
    pub(crate) fn leave_out(&mut self, last: u64, bytes: u64) -> u64 {
        if bytes == 0 {
            return 0;
        }
        let before = self.memory_bytes();
        self.pages.clear();
        let mut free = before - self.memory_bytes();
        while free < bytes
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= last)
        {
            free += self.bytes_between(entry.index - 1, entry.index);
        }
        self.entries.shrink_to(2 * self.entries.len());
        free
    }

    /// The first entry of each page that must be read from the log store and was not requested yet.
    pub(crate) fn start_reads(&mut self) -> Vec<LogIndex> {
        let new = self.reads.get_mut().iter_mut().filter(|read| !read.started);
        new.map(|read| {
            read.started = true;
            LogIndex(read.first)
        })
        .collect()
    }

    /// Keeps a page for a while, and returns the event for raft-rs if it waits for the page.
    pub(crate) fn end_read(
        &mut self,
        first: LogIndex,
        mut entries: Vec<Entry>,
    ) -> Option<GetEntriesContext> {
        let left_out = self.left_out();
        let reads = self.reads.get_mut();
        let place = reads.iter().position(|read| read.first == first.0 && read.started)?;
        let read = reads.swap_remove(place);
        // Those in memory can still be replaced by others.
        entries.retain(|entry| entry.index <= left_out);
        self.pages.push_back(entries.into());
        if self.pages.len() > READS_MAX {
            self.pages.pop_front();
        }
        Some(read.context)
    }

    /// The last entry that is not in memory, or the base.
    fn left_out(&self) -> u64 {
        self.last() - self.entries.len() as u64
    }

    /// Entries in memory from this one on, if it is there.
    fn from(&self, first: u64) -> Option<impl Iterator<Item = &Entry>> {
        let mut places = self.pages.iter().chain([&self.entries]);
        places.find_map(|place| {
            let offset = first.checked_sub(place.front()?.index)? as usize;
            (offset < place.len()).then(|| place.range(offset..))
        })
    }

    /// Remembers that entries are wanted which are not in memory.
    fn want(&self, first: u64, context: GetEntriesContext) -> StorageError {
        if !context.can_async() {
            // raft-rs reads entries so that are not applied, and those are in memory.
            return StorageError::Unavailable;
        }
        let mut reads = self.reads.borrow_mut();
        if reads.len() < READS_MAX && reads.iter().all(|read| read.first != first) {
            reads.push(Read { first, context, started: false });
        }
        StorageError::LogTemporarilyUnavailable
    }
}

fn bytes(entry: &Entry) -> u64 {
    ENTRY_BYTES + entry.data.len() as u64 + entry.context.len() as u64
}

/// A snapshot as it travels in a message: the configuration is its data, the state comes as files.
fn message_of((position, configuration): &(LogPosition, Configuration)) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let metadata = snapshot.mut_metadata();
    metadata.index = position.index.0;
    metadata.term = position.term.0;
    metadata.set_conf_state(configuration.to_conf_state());
    snapshot.data = configuration.encode_to_vec().into();
    snapshot
}

impl raft::Storage for LogCache {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.configuration.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.base().index.0 {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 || low > high {
            return Err(raft::Error::Store(StorageError::Unavailable));
        }
        if low == high {
            return Ok(Vec::new());
        }
        let Some(found) = self.from(low) else {
            return Err(raft::Error::Store(self.want(low, context)));
        };
        // At least one entry. The loop stops at the size limit, before it clones another one.
        let max_size = max_size.into().unwrap_or(u64::MAX);
        let mut size = 0u64;
        let fit = found.take_while(|entry| {
            let first = size == 0;
            size = size.saturating_add(u64::from(entry.compute_size()));
            entry.index < high && (first || size <= max_size)
        });
        Ok(fit.cloned().collect())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let error = if index < self.base().index.0 {
            StorageError::Compacted
        } else {
            StorageError::Unavailable
        };
        self.outline.term(index).map(|term| term.0).ok_or(raft::Error::Store(error))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base().index.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// The newest snapshot, if `to` is a member in it: a node that is not would refuse it.
    ///
    /// A learner gets no snapshot from before the current configuration. It may have the ID of a
    /// voter that lost its disk, and would vote or lead in that voter's place.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let (learners, since) = &self.learners;
        let least = request_index.max(if learners.contains(&to) { since.0 } else { 0 });
        match &self.snapshot {
            Some(snapshot)
                if snapshot.0.index.0 >= least && snapshot.1.members().contains(&NodeId(to)) =>
            {
                Ok(message_of(snapshot))
            }
            _ => {
                self.snapshot_wanted.set(true);
                Err(raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use raft::Storage as _;

    use super::*;

    fn entry(index: u64, term: u64) -> Entry {
        Entry { index, term, data: vec![7; 10].into(), ..Entry::default() }
    }

    fn position(index: u64, term: u64) -> LogPosition {
        LogPosition { index: LogIndex(index), term: Term(term) }
    }

    fn cache(base: LogPosition, last: u64) -> LogCache {
        let entries = (base.index.0 + 1..=last).map(|index| entry(index, 2)).collect();
        let recovered = RecoveredLog { base, entries, ..RecoveredLog::default() };
        LogCache::new(recovered, ConfState::default(), None)
    }

    #[test]
    fn compaction_leaves_the_term_of_the_last_entry_that_it_forgot() {
        let mut cache = cache(position(0, 0), 10);
        assert_eq!(cache.compact(4), Some(position(4, 2)));
        assert_eq!(cache.first_index(), Ok(5));
        assert_eq!(cache.term(4), Ok(2));
        assert_eq!(cache.term(3), Err(raft::Error::Store(StorageError::Compacted)));
        let context = GetEntriesContext::empty(false);
        assert_eq!(
            cache.entries(4, 6, None, context),
            Err(raft::Error::Store(StorageError::Compacted))
        );
        assert_eq!(cache.compact(3), None, "nothing is left to forget");
        assert_eq!(cache.compact(11), None, "entries that are not there cannot be forgotten");
        cache.append(&[entry(7, 3)]);
        assert_eq!((cache.last(), cache.term(7)), (7, Ok(3)));
    }

    #[test]
    fn bytes_are_counted_through_every_change() {
        let mut cache = cache(position(0, 0), 10);
        let one = cache.bytes() / 10;
        cache.append(&[entry(9, 3), entry(10, 3), entry(11, 3)]);
        assert_eq!(cache.bytes(), 11 * one);
        cache.compact(5);
        assert_eq!(cache.bytes(), 6 * one);
        assert_eq!(cache.bytes_between(7, 9), 2 * one);
        assert_eq!(cache.bytes_between(0, 99), 6 * one);
        cache.reset(position(20, 4));
        assert_eq!((cache.bytes(), cache.last(), cache.term(20)), (0, 20, Ok(4)));
    }

    #[test]
    fn a_page_of_entries_has_at_least_one() {
        let cache = cache(position(3, 1), 10);
        let page = |max| {
            let context = GetEntriesContext::empty(false);
            cache.entries(4, 11, Some(max), context).map(|entries| entries.len())
        };
        assert_eq!(page(0), Ok(1));
        assert_eq!(page(u64::MAX), Ok(7));
        let size = u64::from(entry(4, 2).compute_size());
        assert_eq!(page(3 * size), Ok(3));
    }

    #[test]
    fn a_snapshot_is_for_its_members_only() {
        let mut cache = cache(position(0, 0), 10);
        assert!(cache.snapshot(0, 1).is_err());
        assert!(cache.take_snapshot_wanted());
        let configuration = Configuration { voters: vec![1, 2], ..Configuration::default() };
        assert!(cache.snapshot_taken((position(8, 2), configuration.clone())));
        assert!(!cache.snapshot_taken((position(7, 2), configuration)), "an older one");
        assert_eq!(cache.snapshot(0, 2).map(|it| it.get_metadata().index), Ok(8));
        assert!(!cache.take_snapshot_wanted());
        assert!(cache.snapshot(0, 3).is_err());
        assert!(cache.take_snapshot_wanted());
    }

    #[test]
    fn entries_that_are_not_in_memory_are_read_in_pages() {
        let mut cache = cache(position(0, 0), 10);
        let one = cache.bytes() / 10;
        assert_eq!(cache.leave_out(8, 3 * one - 1), 3 * one);
        assert_eq!(cache.leave_out(6, u64::MAX), 3 * one, "the others are needed");
        assert_eq!((cache.bytes(), cache.memory_bytes()), (10 * one, 4 * one));
        assert_eq!((cache.term(3), cache.after(0).len()), (Ok(2), 4));

        let later = || Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
        let read = |cache: &LogCache, low| {
            let found = cache.entries(low, 11, None, GetEntriesContext::empty(true));
            found.map(|entries| entries.iter().map(|entry| entry.index).collect::<Vec<_>>())
        };
        assert_eq!(
            (read(&cache, 2), read(&cache, 2), read(&cache, 7)),
            (later(), later(), Ok(vec![7, 8, 9, 10]))
        );
        assert_eq!(cache.start_reads(), [LogIndex(2)]);
        assert!(cache.start_reads().is_empty());
        assert!(cache.end_read(LogIndex(3), vec![entry(3, 2)]).is_none(), "nobody asked for it");
        assert!(cache.end_read(LogIndex(2), vec![entry(2, 2), entry(3, 2)]).is_some());
        assert_eq!(
            (read(&cache, 2), read(&cache, 3), read(&cache, 4)),
            (Ok(vec![2, 3]), Ok(vec![3]), later())
        );
        // Pages are dropped first.
        assert_eq!(cache.leave_out(10, 1), 2 * one);
        assert_eq!(cache.compact(8), Some(position(8, 2)));
        assert_eq!((cache.after(0).len(), read(&cache, 9)), (2, Ok(vec![9, 10])));
    }

    #[test]
    fn a_page_has_nothing_that_can_be_replaced() {
        let mut cache = cache(position(0, 0), 6);
        cache.leave_out(3, u64::MAX);
        let all = |cache: &LogCache| {
            let read = |low| cache.entries(low, 7, None, GetEntriesContext::empty(true)).ok();
            let found = read(2).into_iter().chain(read(4)).flatten();
            found.map(|entry| (entry.index, entry.term)).collect::<Vec<_>>()
        };
        assert_eq!(all(&cache), [(4, 2), (5, 2), (6, 2)]);
        assert_eq!(cache.start_reads(), [LogIndex(2)]);
        // The log store has them all, and gives as many as fit into a page.
        cache.end_read(LogIndex(2), (2..=6).map(|index| entry(index, 2)).collect());
        cache.append(&[entry(5, 3), entry(6, 3)]);
        assert_eq!(all(&cache), [(2, 2), (3, 2), (4, 2), (5, 3), (6, 3)]);
    }
}
