//! Reads the intact entries of a damaged journal, also those behind a bad record.
//!
//! An unreadable record may have replaced any entry before it, so the entries on its two sides need
//! not belong to one log. Each stretch of consecutive records therefore gives fragments of its own.
//! A fragment is a part of a log that this node once had, and its base is
//! - the entry before its first one, if the stretch names that; or
//! - the previous index in the term of its first entry. If such an entry exists, the same leader has
//!   made both, so the one follows the other.
//!
//! So a fragment continues any log that has its base or one of its entries (Raft §5.3).

use std::collections::BTreeMap;

use protobuf::Message;
use raft::eraftpb::Entry;

use crate::log_store::{Fragments, LogPosition, LogStoreError, RecoveredLog};
use crate::types::{GroupId, LogIndex, Term};

use super::files::{FileSystem, Slot, io_error};
use super::item::{Item, Items, Run};
use super::record::{self, Record};

/// Size of the entries of all groups that are read. They are in memory, and fit into one write.
const BYTES_MAX: usize = 768 << 20;

/// Collects the fragments of some groups.
pub(super) struct Collector {
    /// The groups, each with the first index that is of use.
    wanted: BTreeMap<GroupId, LogIndex>,
    bytes_left: usize,
    stretches: BTreeMap<GroupId, Stretch>,
    found: Fragments,
}

/// The part of a group's log that consecutive records show.
#[derive(Default)]
struct Stretch {
    base: Option<LogPosition>,
    entries: BTreeMap<u64, Entry>,
}

/// The last use of a file.
struct Segment {
    slot: Slot,
    number: u64,
    /// The sequence number of its first intact record.
    first: u64,
}

impl Collector {
    pub(super) fn new(wanted: BTreeMap<GroupId, LogIndex>) -> Collector {
        let stretches = BTreeMap::new();
        Collector { wanted, bytes_left: BYTES_MAX, stretches, found: Fragments::new() }
    }

    /// Reads the files that a journal has set aside.
    pub(super) fn read_aside(&mut self, files: &dyn FileSystem) {
        match files.folders_aside() {
            Ok(folders) => folders.iter().for_each(|folder| self.read(&**folder)),
            Err(error) => tracing::warn!("list the damaged files of the log: {error}"),
        }
    }

    /// Reads the files of one directory, as far as the disk returns them.
    pub(super) fn read(&mut self, files: &dyn FileSystem) {
        if let Err(error) = self.read_segments(files) {
            tracing::warn!("{}", error.to_string().lines().next().unwrap_or_default());
        }
        self.end_stretches();
    }

    pub(super) fn finish(self) -> Fragments {
        self.found
    }

    fn read_segments(&mut self, files: &dyn FileSystem) -> Result<(), LogStoreError> {
        let mut bytes = Vec::new();
        let segments = segments(files, &mut bytes)?;
        let mut next = 0;
        for Segment { slot, number, .. } in &segments {
            // A start has cut off the records whose sequence numbers a later segment uses again.
            let later = segments.iter().filter(|other| other.number > *number);
            let cut = later.map(|other| other.first).min().unwrap_or(u64::MAX);
            slot.read_all(&mut bytes)?;
            for Record { header, payload, .. } in record::intact(&bytes, slot.seed) {
                if header.number != *number || header.sequence >= cut {
                    continue;
                }
                if header.sequence != next {
                    self.end_stretches();
                }
                let mut items = Items::new(&bytes, payload);
                let is_whole = items.all(|item| item.map(|item| self.apply(item, &bytes)).is_ok());
                next = if is_whole { header.sequence + 1 } else { 0 };
            }
        }
        Ok(())
    }

    fn apply(&mut self, item: Item, bytes: &[u8]) {
        match item {
            Item::Segment { .. } | Item::Configuration { .. } | Item::HardState { .. } => {}
            Item::Span { group, base, last } => {
                let stretch = self.stretches.entry(group).or_default();
                stretch.entries.split_off(&(last + 1));
                stretch.compact(base);
            }
            Item::Compact { group, base } => self.stretches.entry(group).or_default().compact(base),
            Item::Reset { group, base } => {
                self.end_stretch(group);
                self.stretches.entry(group).or_default().base = Some(base);
            }
            Item::Entries(run) => {
                self.stretches.entry(run.group).or_default().entries.split_off(&run.first);
                self.add(&run, bytes);
            }
            Item::Moved(run) => self.add(&run, bytes),
            Item::Remove { group } => {
                self.stretches.remove(&group);
                self.found.remove(&group);
            }
        }
    }

    fn add(&mut self, run: &Run, bytes: &[u8]) {
        let Some(least) = self.wanted.get(&run.group) else { return };
        let stretch = self.stretches.entry(run.group).or_default();
        for (index, piece) in (run.first..).zip(&run.pieces) {
            let encoded = &bytes[piece.offset as usize..][..piece.length as usize];
            if index >= least.0.max(1)
                && let Some(left) = self.bytes_left.checked_sub(encoded.len())
                && let Ok(entry) = Entry::parse_from_bytes(encoded)
                && entry.index == index
            {
                self.bytes_left = left;
                stretch.entries.insert(index, entry);
            }
        }
    }

    fn end_stretches(&mut self) {
        for group in Vec::from_iter(self.stretches.keys().copied()) {
            self.end_stretch(group);
        }
    }

    fn end_stretch(&mut self, group: GroupId) {
        let fragments = self.stretches.remove(&group).unwrap_or_default().into_fragments();
        if !fragments.is_empty() {
            self.found.entry(group).or_default().extend(fragments);
        }
    }
}

impl Stretch {
    fn compact(&mut self, base: LogPosition) {
        self.entries = self.entries.split_off(&(base.index.0 + 1));
        self.base = Some(base);
    }

    fn into_fragments(self) -> Vec<RecoveredLog> {
        let mut fragments: Vec<RecoveredLog> = Vec::new();
        for entry in self.entries.into_values() {
            let index = LogIndex(entry.index - 1);
            match fragments.last_mut().filter(|fragment| fragment.last_index() == index) {
                Some(fragment) => fragment.entries.push(entry),
                None => {
                    let mut known = self.base.into_iter().chain([LogPosition::default()]);
                    let same_term = LogPosition { index, term: Term(entry.term) };
                    let base = known.find(|base| base.index == index).unwrap_or(same_term);
                    fragments.push(RecoveredLog {
                        base,
                        entries: vec![entry],
                        ..Default::default()
                    });
                }
            }
        }
        fragments
    }
}

/// The files with an intact record, in the order of their use. Their heads may be lost.
fn segments(files: &dyn FileSystem, bytes: &mut Vec<u8>) -> Result<Vec<Segment>, LogStoreError> {
    let mut segments = Vec::new();
    for name in files.list().map_err(io_error("list", files.directory()))? {
        let Some(slot) = Slot::open(files, &name)? else { continue };
        slot.read_all(bytes)?;
        let headers = record::intact(bytes, slot.seed).map(|record| record.header);
        let first = headers.min_by_key(|header| (u64::MAX - header.number, header.sequence));
        segments.extend(first.map(|first| Segment {
            slot,
            number: first.number,
            first: first.sequence,
        }));
    }
    segments.sort_by_key(|segment| segment.number);
    Ok(segments)
}
