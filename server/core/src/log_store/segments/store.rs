//! The store, which writes one record per call.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use raft::eraftpb;

use crate::log_store::{
    Extent, Fragments, LogBatch, LogPosition, LogStore, LogStoreError, OnDamage, PartlyLoadedLog,
    RecoveredLog, Repair, Scrubbed, StoredLog,
};
use crate::types::{GroupId, LogIndex, Term};

use super::compaction::{self, Moves};
use super::files::{Directory, FileSystem, Slot};
use super::fragments::{Collector, FragmentIndex};
use super::groups::{GroupLog, Location, Segments};
use super::item::{self, Piece};
use super::lost_end::{self, LostEnds};
use super::marker::MarkerWriter;
use super::promises::{PromiseFile, PromiseRecord, promises_differ};
use super::record::{self, Header, Kind};
use super::recovery::{Recovered, recover};
use super::salvage::salvage;
use super::scrub::ScrubCursor;
use super::spares::Spares;
use super::trailer::{Ends, SECTOR_BYTES, Trailer};
use super::{label, reader};

pub(in crate::log_store) use super::spares::Preparation;

/// Size of a file. A record that does not fit in an empty one makes it larger, until it is used
/// again.
const SEGMENT_BYTES: usize = 16 << 20;
/// Finished segments that may be sparse before entries are moved.
pub(super) const SPARSE_SEGMENTS_MAX: usize = 4;
/// Maximum size of a write, because file offsets have 32 bits.
const WRITE_BYTES_MAX: usize = 1 << 30;
/// Maximum disk space for entries that are kept only for lagging followers. A start reads all of it.
const KEPT_BYTES_MAX: u64 = 4 << 30;
/// Size of the entries that a repair gets from damaged files at a time, for all groups.
const FRAGMENT_BYTES_MAX: u64 = 16 << 20;
/// The buffer's memory is given back after a write that took more.
const BUFFER_BYTES_KEPT: usize = 16 << 20;

/// The options of the journal.
#[derive(Debug, Clone, Copy)]
pub(in crate::log_store) struct Options {
    /// Size of a file.
    pub(in crate::log_store) segment_bytes: usize,
    /// The place where spare files are prepared.
    pub(in crate::log_store) preparation: Preparation,
}

impl Options {
    const STANDARD: Options =
        Options { segment_bytes: SEGMENT_BYTES, preparation: Preparation::InBackground };
}

/// A durable log.
pub struct SegmentLogStore {
    options: Options,
    files: Arc<dyn FileSystem>,
    groups: BTreeMap<GroupId, GroupLog>,
    segments: Segments,
    spares: Spares,
    marker: MarkerWriter,
    promises: Option<PromiseFile>,
    lost_ends: LostEnds,
    /// The entries in the files that are set aside, once a repair has asked for them.
    fragments: Option<FragmentIndex>,
    scrub_cursor: ScrubCursor,
    /// Whether the `promises` file needs an update.
    has_new_promise: bool,
    /// The newest segment that was synced.
    durable_segment: u64,
    /// The durable sequence number at the time when files were last freed.
    freed: u64,
    /// The ends of the logs, for the trailer. Groups are never removed from it, so that the trailer never shrinks.
    ends: Ends,
    /// Files that can be freed once the record with this sequence number, in this segment, is durable.
    given_up: Vec<(u64, u64, Slot)>,
    /// Number of the segment that is written to.
    newest: u64,
    /// The position of the next record.
    place: usize,
    /// The offset at which the head and the moved entries end. Starting a new segment before then would free nothing.
    head_end: usize,
    /// Sequence number of the last record that was written.
    sequence: u64,
    /// Sequence number of the last record that was synced. Invariant: `durable <= sequence`.
    durable: u64,
    /// The record being written, and where its entries are; kept to reuse the allocations.
    buffer: Vec<u8>,
    pieces: Vec<Piece>,
    failed: bool,
}

impl SegmentLogStore {
    /// Opens the log in this directory, which must exist. Without a `promises` file outside of the directory, it
    /// refuses damage, and takes a lost last record for a torn write.
    pub fn open(directory: &Path) -> Result<SegmentLogStore, LogStoreError> {
        let files = Arc::new(Directory(directory.to_owned()));
        SegmentLogStore::open_with(files, Options::STANDARD)
    }

    /// Opens the log of a node, with its `promises` file in the directory `outside`.
    #[cfg(feature = "rocksdb")]
    pub fn open_with_promises(
        directory: &Path,
        outside: &Path,
        on_damage: OnDamage,
        was_used: bool,
    ) -> Result<SegmentLogStore, LogStoreError> {
        let files = Arc::new(Directory(directory.to_owned()));
        let outside = Directory(outside.to_owned());
        SegmentLogStore::open_guarded(files, &outside, Options::STANDARD, on_damage, was_used)
    }

    /// Opens the log on any file system.
    pub(super) fn open_with(
        files: Arc<dyn FileSystem>,
        options: Options,
    ) -> Result<SegmentLogStore, LogStoreError> {
        let journal = recover(&*files)?;
        SegmentLogStore::resume(files, options, journal, None)
    }

    /// Opens the log and its `promises` file on any file systems. With `was_used`, a missing log counts as lost.
    pub(super) fn open_guarded(
        files: Arc<dyn FileSystem>,
        outside: &dyn FileSystem,
        options: Options,
        on_damage: OnDamage,
        was_used: bool,
    ) -> Result<SegmentLogStore, LogStoreError> {
        let promised = PromiseRecord::read(outside)?;
        let (journal, damage) = salvage(&*files, promised.as_ref(), on_damage)?;
        if let Some(text) = damage.map(|damage| damage.to_string()) {
            tracing::warn!("{}; the peers will repair it", text.lines().next().unwrap_or_default());
        }
        if was_used && promised.is_none() && journal.newest == 0 {
            let reason = "it is gone, and so is the file of the votes".to_owned();
            let path = files.directory().to_owned();
            return Err(LogStoreError::Damaged { path, offset: 0, reason });
        }
        SegmentLogStore::resume(files, options, journal, Some(PromiseFile::open(outside)?))
    }

    fn resume(
        files: Arc<dyn FileSystem>,
        options: Options,
        journal: Recovered,
        promises: Option<PromiseFile>,
    ) -> Result<SegmentLogStore, LogStoreError> {
        let Recovered { groups, segments, mut free, sequence, next_number, last_id, .. } = journal;
        let mut ends = Ends::new();
        for (group, log) in groups.iter().filter(|(_, log)| !log.is_removed()) {
            let last = log.last_position();
            // Until the promises have a new mark, the trailer must not deny it.
            let repair = Repair::of(&log.hard_state).filter(|repair| !repair.is_covered_by(last));
            ends.insert(*group, repair.map_or(last, |repair| repair.target));
        }
        let Options { segment_bytes, preparation } = options;
        let marker = MarkerWriter::new(Arc::clone(&files));
        let mut spares = Spares::start(Arc::clone(&files), segment_bytes, preparation, last_id)?;
        spares.prepare_now(free.pop())?;
        free.into_iter().for_each(|slot| spares.give_back(slot));
        let mut store = SegmentLogStore {
            options,
            files,
            groups,
            segments,
            spares,
            marker,
            promises,
            lost_ends: journal.lost_ends,
            fragments: None,
            scrub_cursor: ScrubCursor::default(),
            has_new_promise: true,
            durable_segment: 0,
            freed: sequence,
            ends,
            given_up: Vec::new(),
            newest: next_number - 1,
            place: 0,
            head_end: 0,
            sequence,
            durable: sequence,
            buffer: Vec::new(),
            pieces: Vec::new(),
            failed: false,
        };
        // The store never appends to a segment of another process, because stale records may follow
        // its last one. Its live data is moved, so that restarts do not accumulate files.
        store.start_segment(0)?;
        store.sync()?;
        store.conclude(true)?;
        Ok(store)
    }

    /// Has any group voted, followed a leader, or been removed?
    #[cfg(feature = "rocksdb")]
    pub fn has_taken_part(&self) -> bool {
        self.groups.values().any(|log| log.hard_state.term > 0 || log.is_removed())
    }

    /// Writes the record in the buffer and returns where it starts. A failure is final.
    fn commit(&mut self, batches: &[LogBatch], sync: bool) -> Result<usize, LogStoreError> {
        if self.failed {
            return Err(LogStoreError::Failed);
        }
        let committed = self.write_record(batches, sync);
        self.failed = committed.is_err();
        committed
    }

    fn write_record(&mut self, batches: &[LogBatch], sync: bool) -> Result<usize, LogStoreError> {
        if self.place + self.buffer.len() > self.room() && self.place > self.head_end {
            self.sync()?;
            self.start_segment(SPARSE_SEGMENTS_MAX)?;
        }
        let header = self.header(Kind::Changes, self.newest, self.sequence + 1);
        let segment = self.segments.get_mut(self.newest);
        label::bind_to_segment(&mut self.buffer, &self.pieces, segment.slot.seed, self.newest);
        record::finish(&mut self.buffer, 0, header, segment.slot.seed);
        segment.slot.write(&self.buffer, self.place as u64)?;
        self.sequence += 1;
        segment.end = self.sequence;
        let place = self.place;
        self.place += self.buffer.len();
        for batch in batches {
            if let Some(end) = batch.entries.last().map(LogPosition::of).or(batch.reset) {
                self.ends.insert(batch.group, end);
            }
        }
        // Not at the start, when others need the disk, and early enough for the next segment.
        if self.place > self.options.segment_bytes / 2 {
            self.spares.want_one();
        }
        if sync {
            self.sync()?;
        }
        Ok(place)
    }

    /// Begins a new segment with a head record. If there are more than `sparse_max` segments, the live entries of
    /// sparse ones move into it.
    fn start_segment(&mut self, sparse_max: usize) -> Result<(), LogStoreError> {
        let slot = self.spares.take()?;
        for file in self.segments.0.values().map(|segment| &segment.slot).chain([&slot]) {
            file.assert_synced("a segment begins");
        }
        let number = self.newest + 1;
        let mut buffer = Vec::new();
        let head = record::begin(&mut buffer);
        for (older, segment) in &self.segments.0 {
            item::encode_segment(&mut buffer, *older, segment.end);
        }
        for (group, log) in &self.groups {
            item::encode_group(&mut buffer, *group, log);
        }
        let mut last = self.sequence + 1;
        record::finish(&mut buffer, head, self.header(Kind::Head, number, last), slot.seed);

        let sparse =
            compaction::segments_to_move(&self.segments, sparse_max, self.options.segment_bytes);
        let head_end = buffer.len();
        let moved = record::begin(&mut buffer);
        let moves = Moves::encode(&mut buffer, &sparse, &self.groups, &self.segments)?;
        if moves.is_empty() {
            buffer.truncate(head_end);
        } else {
            last += 1;
            label::bind_to_segment(&mut buffer, &moves.pieces, slot.seed, number);
            record::finish(&mut buffer, moved, self.header(Kind::Changes, number, last), slot.seed);
        }

        slot.write(&buffer, 0)?;
        self.segments.add(number, slot, last);
        moves.apply(number, &mut self.groups, &mut self.segments);
        (self.newest, self.sequence) = (number, last);
        (self.place, self.head_end) = (buffer.len(), buffer.len());
        Ok(())
    }

    /// The bytes of a segment before its trailer.
    fn room(&self) -> usize {
        self.options.segment_bytes.saturating_sub(Trailer::bytes(&self.ends))
    }

    fn header(&self, kind: Kind, number: u64, sequence: u64) -> Header {
        Header { kind, number, sequence, durable: self.durable }
    }

    /// Makes all written data durable. Older segments were synced when they ended.
    fn sync(&mut self) -> Result<(), LogStoreError> {
        if self.durable < self.sequence {
            let slot = &self.segments.get(self.newest).slot;
            // A record that is larger than a segment moves the trailer.
            let offset = self.room().max(self.place.next_multiple_of(SECTOR_BYTES));
            let header = self.header(Kind::End, self.newest, self.sequence);
            Trailer::write(slot, offset, header, &self.ends)?;
            slot.sync()?;
            self.durable = self.sequence;
            self.has_new_promise |= self.durable_segment != self.newest;
            self.durable_segment = self.newest;
            if let Some(promises) = &self.promises {
                promises.note_durable(self.durable, slot)?;
            }
            self.marker.mark(self.newest, slot);
        }
        Ok(())
    }

    /// Ends a change: updates the promises, and returns the files without live data. A failure is
    /// final.
    ///
    /// The end of a file's use must be durable before the file is overwritten, or else a power loss
    /// could restore the reference to the file but not its content.
    fn conclude(&mut self, sync: bool) -> Result<(), LogStoreError> {
        self.segments.assert_live_entries(&self.groups);
        let sequence = self.sequence;
        let dead = self.segments.take_dead(self.newest);
        self.given_up.extend(dead.into_iter().map(|slot| (sequence, self.newest, slot)));
        let free = self.given_up.extract_if(.., |(sequence, ..)| *sequence <= self.durable);
        let free: Vec<(u64, u64, Slot)> = free.collect();
        let newest = &self.segments.get(self.newest).slot;
        if free.iter().any(|(_, segment, _)| *segment == self.newest) {
            newest.assert_synced("a file is reused");
        }
        let unsynced = newest.unsynced_bytes();
        assert!(
            !sync || unsynced == 0,
            "log store: a durable write leaves {unsynced} bytes unsynced"
        );
        if !free.is_empty() {
            self.freed = self.durable;
        }
        if (std::mem::take(&mut self.has_new_promise) || !free.is_empty())
            && let Some(promises) = &self.promises
        {
            let header = self.header(Kind::Head, self.durable_segment, self.freed);
            let sync = sync || !free.is_empty();
            let written =
                promises.write(header, &self.segments, &self.groups, &self.lost_ends, sync);
            self.failed = written.is_err();
            written?;
        }
        free.into_iter().for_each(|(.., slot)| self.spares.give_back(slot));
        Ok(())
    }

    fn begin_record(&mut self) {
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_BYTES_KEPT);
        self.pieces.clear();
        record::begin(&mut self.buffer);
    }

    /// The term of the entry that the entries of `batch` follow, once the `earlier` batches are
    /// written. The extents must have been checked.
    fn previous_term(&self, earlier: &[LogBatch], batch: &LogBatch) -> Term {
        let Some(first) = batch.entries.first() else { return Term(0) };
        let index = first.index - 1;
        let latest_first = earlier.iter().chain([batch]).rev();
        for other in latest_first.filter(|other| other.group == batch.group) {
            if let Ok(place) = other.entries.binary_search_by_key(&index, |entry| entry.index) {
                return Term(other.entries[place].term);
            }
            if let Some(base) = other.reset {
                return base.term;
            }
        }
        self.groups.get(&batch.group).map_or(Term(0), |log| log.position_at(index).term)
    }

    /// Rewrites the trailer and the `promises` file if either is damaged. Returns whether it did.
    fn mend_trailer_and_promises(&mut self) -> Result<bool, LogStoreError> {
        let slot = &self.segments.get(self.newest).slot;
        let uncached = slot.reopen_uncached().ok().flatten();
        let has_bad_trailer = self.durable == self.sequence
            && !matches!(Trailer::read(uncached.as_ref().unwrap_or(slot)), Ok(Some(_)));
        let has_bad_promises =
            self.promises.as_ref().is_some_and(|file| !file.is_intact().unwrap_or(false));
        if has_bad_trailer || has_bad_promises {
            let part = if has_bad_trailer { "the last sector of the log" } else { "`promises`" };
            tracing::warn!("{part} is damaged, and is written again");
            self.has_new_promise = true;
            self.write(&[], true)?;
        }
        Ok(has_bad_trailer || has_bad_promises)
    }

    fn extents_after(&self, batches: &[LogBatch]) -> Result<(), LogStoreError> {
        let mut extents: BTreeMap<GroupId, Extent> = BTreeMap::new();
        for batch in batches {
            let extent = extents.entry(batch.group).or_insert_with(|| {
                self.groups.get(&batch.group).map_or(Extent::default(), GroupLog::extent)
            });
            *extent = extent.after(batch)?;
        }
        Ok(())
    }
}

impl LogStore for SegmentLogStore {
    fn groups(&mut self) -> Result<Vec<GroupId>, LogStoreError> {
        let known = self.groups.iter().filter(|(_, log)| log.configuration.is_some());
        Ok(known.map(|(group, _)| *group).collect())
    }

    fn remove(&mut self, group: GroupId) -> Result<(), LogStoreError> {
        self.begin_record();
        item::encode_removal(&mut self.buffer, group);
        self.commit(&[], true)?;
        self.ends.entry(group).and_modify(|end| *end = LogPosition::default());
        self.has_new_promise = true;
        self.lost_ends.remove(&group);
        let removed = self.groups.insert(group, GroupLog::default());
        for entry in removed.into_iter().flat_map(|log| log.entries) {
            self.segments.mark_dead(entry);
        }
        self.conclude(true)
    }

    fn load(&mut self, group: GroupId) -> Result<RecoveredLog, LogStoreError> {
        self.load_end(group, LogIndex(u64::MAX), u64::MAX)
    }

    fn load_end(
        &mut self,
        group: GroupId,
        applied: LogIndex,
        bytes_max: u64,
    ) -> Result<RecoveredLog, LogStoreError> {
        let Some(log) = self.groups.get(&group) else { return Ok(RecoveredLog::default()) };
        Ok(reader::load(&self.segments, log, applied, bytes_max, u64::MAX)?.log)
    }

    fn load_within(
        &mut self,
        group: GroupId,
        applied: LogIndex,
        bytes_max: u64,
    ) -> Result<PartlyLoadedLog, LogStoreError> {
        let Some(log) = self.groups.get(&group) else { return Ok(PartlyLoadedLog::default()) };
        reader::load(&self.segments, log, applied, bytes_max, bytes_max)
    }

    fn read(
        &mut self,
        group: GroupId,
        first: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<eraftpb::Entry>, LogStoreError> {
        let Some(log) = self.groups.get(&group) else { return Ok(Vec::new()) };
        if first <= log.base.index || first.0 > log.last_index() {
            return Ok(Vec::new());
        }
        reader::read_entries(&self.segments, log, log.page_range(first.0, bytes_max))
    }

    fn fragments(&mut self, wanted: BTreeMap<GroupId, LogIndex>) -> Fragments {
        let index = self.fragments.get_or_insert_with(|| {
            let mut collector = Collector::default();
            collector.read_aside(&*self.files);
            collector.finish()
        });
        index.next_pages(&wanted, &self.groups, FRAGMENT_BYTES_MAX)
    }

    fn discard_set_aside(&mut self) {
        self.fragments = None;
        self.files.discard_aside();
    }

    fn scrub(&mut self, bytes_max: u64) -> Result<Scrubbed, LogStoreError> {
        let mut scrubbed = self.scrub_cursor.advance(&self.segments, bytes_max);
        if scrubbed.is_pass_complete {
            scrubbed.found_damage |= self.mend_trailer_and_promises()?;
        }
        Ok(scrubbed)
    }

    fn stored(&self, group: GroupId) -> Option<StoredLog> {
        let log = self.groups.get(&group)?;
        Some(StoredLog {
            base: log.base,
            last: log.last_position(),
            vote: log.vote(),
            vote_copy: self.promises.as_ref().map(|promises| promises.synced_vote(group)),
            // Older segments were synced when the newest one began.
            unsynced_bytes: self.segments.get(self.newest).slot.unsynced_bytes(),
        })
    }

    fn kept_bytes_max(&self) -> u64 {
        KEPT_BYTES_MAX
    }

    fn bootstrap(
        &mut self,
        group: GroupId,
        configuration: &eraftpb::ConfState,
    ) -> Result<(), LogStoreError> {
        if self.groups.get(&group).is_some_and(|log| log.configuration.is_some()) {
            return Err(LogStoreError::AlreadyBootstrapped(group));
        }
        self.begin_record();
        item::encode_configuration(&mut self.buffer, group, configuration);
        self.ends.entry(group).or_default();
        self.commit(&[], true)?;
        self.groups.entry(group).or_default().configuration = Some(configuration.clone());
        self.has_new_promise = true;
        self.conclude(true)
    }

    fn write(&mut self, batches: &[LogBatch], sync: bool) -> Result<(), LogStoreError> {
        self.extents_after(batches)?;
        self.begin_record();
        for (place, batch) in batches.iter().enumerate() {
            let previous_term = self.previous_term(&batches[..place], batch);
            item::encode_batch(&mut self.buffer, batch, previous_term, &mut self.pieces);
        }
        if self.buffer.len() > WRITE_BYTES_MAX {
            let size = self.buffer.len();
            return Err(LogStoreError::Refused(format!(
                "a write of {size} bytes is larger than {WRITE_BYTES_MAX}"
            )));
        }
        let place = self.commit(batches, sync)? as u32;
        let mut pieces = self.pieces.iter();
        for batch in batches {
            let pieces = pieces.by_ref().take(batch.entries.len());
            let locations = pieces.map(|piece| Location {
                segment: self.newest,
                piece: Piece { offset: place + piece.offset, ..*piece },
            });
            let log = self.groups.entry(batch.group).or_default();
            let hard_state = batch.hard_state.as_ref();
            self.has_new_promise |=
                hard_state.is_some_and(|hard_state| promises_differ(hard_state, &log.hard_state));
            log.apply(batch, locations, &mut self.segments);
            self.has_new_promise |= lost_end::note_write(&mut self.lost_ends, batch.group, log);
        }
        self.conclude(sync)
    }
}
