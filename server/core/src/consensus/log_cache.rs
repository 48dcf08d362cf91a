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
//! Followers that are far behind need entries that are not in memory. The engine tells raft-rs
//! that such entries are temporarily unavailable, and raft-rs asks again after a page of them was
//! read.
//!
//! After a start and during a repair, entries that are not applied may be out of memory too. raft-rs
//! cannot wait for those, but needs only their terms and the changes of the configuration among them.
//! It gets placeholders without data, and the state machine gets the real entries (`backlog.rs`).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use prost::Message as _;
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, EntryType, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, StorageError};

use super::backlog::Backlog;
use super::log_outline::LogOutline;
use crate::log_store::{LogPosition, RecoveredLog};
use crate::membership::Configuration;
use crate::types::{LogIndex, NodeId, Term};

/// Approximate size of an entry in addition to its data.
const ENTRY_BYTES: u64 = 96;
/// Maximum stored size of an entry that has only an index and a term.
const EMPTY_ENTRY_BYTES_MAX: u64 = 32;
/// Maximum number of concurrent log store reads, and of pages cached from them. A follower without a slot is served
/// after the next heartbeat.
const READS_MAX: usize = 4;

/// Entries after `base` of one group.
#[derive(Debug)]
pub struct LogCache {
    configuration: ConfState,
    /// The recovered hard state, which raft-rs reads once.
    pub(super) hard_state: HardState,
    outline: LogOutline,
    /// The most recent entries, without gaps.
    entries: VecDeque<Entry>,
    /// Pages of earlier entries that were read from the log store, each without gaps.
    pages: VecDeque<VecDeque<Entry>>,
    /// The changes of the configuration among the entries that are not in memory.
    changes: BTreeMap<u64, Entry>,
    backlog: Backlog,
    /// The reads that raft-rs waits for.
    reads: RefCell<Vec<Read>>,
    /// The newest snapshot that can be sent.
    snapshot: Option<(LogPosition, Configuration)>,
    /// Whether raft-rs has asked for a snapshot that does not exist.
    snapshot_wanted: Cell<bool>,
    /// The learners of the current configuration, and its index.
    learners: (Vec<u64>, LogIndex),
}

/// Entries that raft-rs asked for and that are not in memory.
#[derive(Debug)]
struct Read {
    /// The index of the first wanted entry.
    first: u64,
    /// The context that tells raft-rs why it asked for the entries.
    context: GetEntriesContext,
    /// Whether the read was requested from the log store.
    started: bool,
}

impl LogCache {
    pub fn new(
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
            changes: BTreeMap::new(),
            backlog: Backlog::default(),
            reads: RefCell::default(),
            snapshot,
            snapshot_wanted: Cell::new(false),
            learners: (Vec::new(), LogIndex(0)),
        };
        cache.append(&recovered.entries);
        cache
    }

    /// Drops the first entries of a new cache, which are placeholders for entries of these sizes.
    pub(crate) fn set_unloaded(&mut self, sizes: &[u32]) {
        self.outline = LogOutline::new(self.base());
        for (place, entry) in self.entries.iter().enumerate() {
            let size = sizes.get(place).map_or(bytes(entry), |size| ENTRY_BYTES + u64::from(*size));
            self.outline.push(Term(entry.term), size);
        }
        self.leave_out(self.base().index.0 + sizes.len() as u64, u64::MAX);
    }

    /// Adds newly committed entries to the backlog, if they or earlier entries have to be read first.
    /// Returns whether it did.
    pub(super) fn defer_to_backlog(&mut self, committed: Range<u64>) -> bool {
        let must_wait = self.backlog_end().is_some() || committed.start <= self.left_out();
        if must_wait {
            self.backlog.extend(committed);
        }
        must_wait
    }

    /// Removes and returns the first entries of the backlog, as far as they are in memory.
    pub(super) fn take_backlog(&mut self) -> Vec<Entry> {
        let mut entries = self.backlog.take_page();
        if self.backlog.indices.start > self.left_out() {
            let rest = std::mem::take(&mut self.backlog).indices;
            entries.extend(self.entries_after(rest.start - 1).take(rest.count()).cloned());
        }
        entries
    }

    /// The last entry of the backlog.
    pub(crate) fn backlog_end(&self) -> Option<u64> {
        self.backlog.indices.clone().next_back()
    }

    /// Is one of these entries a change of the configuration that is not in memory?
    pub(super) fn has_left_out_change(&self, indices: Range<u64>) -> bool {
        self.changes.keys().any(|index| indices.contains(index))
    }

    /// The entries from `first` on, with placeholders for those that are not in memory.
    pub(super) fn with_placeholders(&self, first: u64) -> impl Iterator<Item = Entry> {
        let placeholder = |index| {
            let term = self.outline.term(index).unwrap_or_default().0;
            self.changes.get(&index).cloned().unwrap_or(Entry { index, term, ..Entry::default() })
        };
        (first..=self.left_out()).map(placeholder).chain(self.entries_after(first - 1).cloned())
    }

    /// Does the log have an entry with this index and term?
    pub(super) fn has_entry(&self, entry: &Entry) -> bool {
        self.outline.term(entry.index) == Some(Term(entry.term))
    }

    /// Asserts that an entry without content had none when it came into the log.
    #[track_caller]
    pub(super) fn assert_no_placeholder(&self, entry: &Entry, action: &str) {
        let Entry { index, term, .. } = *entry;
        if entry.data.is_empty() && *entry == (Entry { index, term, ..Entry::default() }) {
            let bytes = self.bytes_between(index.saturating_sub(1), index);
            assert!(
                bytes <= ENTRY_BYTES + EMPTY_ENTRY_BYTES_MAX || !self.has_entry(entry),
                "log cache: a placeholder is {action} for entry {index} of {bytes} bytes"
            );
        }
    }

    /// The last compacted entry.
    pub fn base(&self) -> LogPosition {
        self.outline.base()
    }

    pub fn last_entry_index(&self) -> u64 {
        self.outline.last_index()
    }

    /// Approximate size of all entries, in memory or not.
    pub fn bytes(&self) -> u64 {
        self.outline.bytes_between(0, self.last_entry_index())
    }

    /// Size of the entries after `index`, up to `last`.
    pub(crate) fn bytes_between(&self, index: u64, last: u64) -> u64 {
        self.outline.bytes_between(index, last)
    }

    /// Size of the entries in memory.
    pub fn memory_bytes(&self) -> u64 {
        let places = self.pages.iter().chain([&self.entries]);
        let ends = places.filter_map(|place| Some((place.front()?.index, place.back()?.index)));
        ends.map(|(first, last)| self.bytes_between(first - 1, last)).sum()
    }

    /// The entries after `index` that are in memory.
    pub fn entries_after(&self, index: u64) -> impl ExactSizeIterator<Item = &Entry> {
        let skipped = index.saturating_sub(self.left_out()) as usize;
        self.entries.range(skipped.min(self.entries.len())..)
    }

    /// The newest snapshot that can be sent.
    pub fn newest_snapshot(&self) -> Option<&(LogPosition, Configuration)> {
        self.snapshot.as_ref()
    }

    /// Adds entries. They replace all entries from the first one's index on.
    pub fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        let (base, last) = (self.base().index.0, self.last_entry_index());
        assert!(
            (base + 1..=last + 1).contains(&first.index),
            "entry {} cannot follow {base}..={last}",
            first.index
        );
        entries.iter().for_each(|entry| self.assert_no_placeholder(entry, "written"));
        if first.index <= self.left_out() {
            self.pages.clear();
            self.changes.split_off(&first.index);
        }
        let kept = first.index.saturating_sub(self.left_out() + 1);
        self.outline.truncate(first.index - 1);
        self.entries.truncate(kept as usize);
        for entry in entries {
            self.outline.push(Term(entry.term), bytes(entry));
            self.entries.push_back(entry.clone());
        }
    }

    /// Removes all entries. The log continues after `position`.
    pub fn reset(&mut self, position: LogPosition) {
        self.outline = LogOutline::new(position);
        self.entries.clear();
        self.pages.clear();
        self.changes.clear();
        self.backlog = Backlog::default();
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

    /// Whether raft-rs has asked for a snapshot that does not exist, since the last call.
    pub(crate) fn take_snapshot_wanted(&self) -> bool {
        self.snapshot_wanted.take()
    }

    /// Records the learners of the configuration at this index.
    pub(crate) fn set_learners(&mut self, learners: &[u64], index: LogIndex) {
        self.learners = (learners.to_vec(), index);
    }

    /// Compacts the log up to `index`. Returns the new base, if it changed.
    pub fn compact(&mut self, index: u64) -> Option<LogPosition> {
        if index <= self.base().index.0 || index > self.last_entry_index() {
            return None;
        }
        let forgotten = index.saturating_sub(self.left_out()) as usize;
        self.entries.drain(..forgotten);
        self.pages.retain(|page| page.back().is_some_and(|last| last.index > index));
        self.changes.retain(|change, _| *change > index);
        self.outline.compact(index);
        Some(self.base())
    }

    /// Evicts entries from memory, oldest first and none after `last`, until `bytes` are freed. Returns the bytes
    /// freed.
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
            if entry.get_entry_type() != EntryType::EntryNormal {
                self.changes.insert(entry.index, entry);
            }
        }
        self.entries.shrink_to(2 * self.entries.len());
        free
    }

    /// The first entry of each page that must be read from the log store and was not requested yet.
    pub(crate) fn start_reads(&mut self, applied: u64) -> Vec<LogIndex> {
        let new = self.reads.get_mut().iter_mut().filter(|read| !read.started);
        new.map(|read| {
            read.started = true;
            LogIndex(read.first)
        })
        .chain(self.backlog.start_read(applied).map(LogIndex))
        .collect()
    }

    /// Keeps a page for a while, and returns the event for raft-rs if it waits for the page.
    pub fn end_read(
        &mut self,
        first: LogIndex,
        mut entries: Vec<Entry>,
    ) -> Option<GetEntriesContext> {
        // Entries may have been replaced during the read, and those in memory still can be.
        entries.retain(|entry| entry.index <= self.left_out() && self.has_entry(entry));
        if self.backlog.is_waiting_for(first.0) {
            self.backlog.end_read(entries);
            return None;
        }
        let reads = self.reads.get_mut();
        let place = reads.iter().position(|read| read.first == first.0 && read.started)?;
        let read = reads.swap_remove(place);
        self.pages.push_back(entries.into());
        if self.pages.len() > READS_MAX {
            self.pages.pop_front();
        }
        Some(read.context)
    }

    /// The last entry that is not in memory, or the base.
    pub fn left_out(&self) -> u64 {
        self.last_entry_index() - self.entries.len() as u64
    }

    /// The entries in memory from `first` on; `None` if that entry is not in memory.
    fn from(&self, first: u64) -> Option<impl Iterator<Item = &Entry>> {
        let mut places = self.pages.iter().chain([&self.entries]);
        places.find_map(|place| {
            let offset = first.checked_sub(place.front()?.index)? as usize;
            (offset < place.len()).then(|| place.range(offset..))
        })
    }

    /// Remembers that entries are wanted which are not in memory.
    fn want(&self, first: u64, context: GetEntriesContext) -> StorageError {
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
        if high > self.last_entry_index() + 1 || low > high {
            return Err(raft::Error::Store(StorageError::Unavailable));
        }
        if low == high {
            return Ok(Vec::new());
        }
        let max_size = max_size.into().unwrap_or(u64::MAX);
        if low <= self.left_out() && !context.can_async() {
            let fits = |entry: &Entry| {
                entry.index < high && self.bytes_between(low, entry.index) <= max_size
            };
            return Ok(self.with_placeholders(low).take_while(fits).collect());
        }
        let Some(found) = self.from(low) else {
            return Err(raft::Error::Store(self.want(low, context)));
        };
        // At least one entry. The loop stops at the size limit, before it clones another one.
        let mut size = 0u64;
        let fit = found.take_while(|entry| {
            let first = size == 0;
            size = size.saturating_add(u64::from(entry.compute_size()));
            entry.index < high && (first || size <= max_size)
        });
        let entries: Vec<Entry> = fit.cloned().collect();
        if let Some(last @ Entry { index, term, .. }) = entries.last() {
            assert!(self.has_entry(last), "log cache: entry {index} of term {term} was replaced");
        }
        Ok(entries)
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
        Ok(self.last_entry_index())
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
mod tests;
