//! Finds the intact entries of a damaged journal, also those in and behind a bad record.
//!
//! An unreadable record may have replaced any entry before it, so the entries on its two sides need
//! not belong to one log. Each stretch of consecutive records therefore gives fragments of its own,
//! and so do the entries in a bad record. A fragment is a part of a log that this node once had, and
//! its base is
//! - the entry before its first one, if a label or the stretch names that; or
//! - the previous index in the term of its first entry. If such an entry exists, the same leader has
//!   made both, so the one follows the other.
//!
//! So a fragment continues any log that has its base or one of its entries (Raft §5.3).
//!
//! Only the locations of the entries are kept in memory.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::log_store::{Fragments, LogPosition, LogStoreError, RecoveredLog};
use crate::types::{GroupId, LogIndex, Term};

use super::files::{FileSystem, Slot, io_error};
use super::groups::{GroupLog, Location, Segments};
use super::item::{Item, Items, Run};
use super::label::{self, StoredEntry};
use super::reader::EntryReader;
use super::record::{self, HEADER_BYTES, Record};
use super::trailer::Trailer;

/// The fragments of all groups.
#[derive(Default)]
pub(super) struct FragmentIndex {
    /// The files, numbered in the order in which they were read: a segment may have several copies.
    pub(super) files: Segments,
    pub(super) groups: BTreeMap<GroupId, Vec<Fragment>>,
}

/// Consecutive entries of one log; at least one.
pub(super) struct Fragment {
    pub(super) log: GroupLog,
    /// False if the term of the base is only assumed.
    #[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "only `recover` reads it"))]
    pub(super) knows_base: bool,
}

/// Builds a [`FragmentIndex`].
#[derive(Default)]
pub(super) struct Collector {
    stretches: BTreeMap<GroupId, Stretch>,
    /// The sequence number of the record that continues the stretches; 0 if none does.
    next_sequence: u64,
    found: FragmentIndex,
}

/// The part of a group's log that consecutive records show.
#[derive(Default)]
struct Stretch {
    base: Option<LogPosition>,
    entries: BTreeMap<u64, FoundEntry>,
}

struct FoundEntry {
    location: Location,
    previous_term: Option<Term>,
}

/// The segment that a file held when it was last used.
struct Segment {
    slot: Slot,
    number: u64,
    /// The sequence number of its first intact record.
    first: u64,
}

impl FragmentIndex {
    /// The next entries of each fragment of the `wanted` groups, about `bytes_max` in all.
    pub(super) fn next_pages(
        &self,
        wanted: &BTreeMap<GroupId, LogIndex>,
        logs: &BTreeMap<GroupId, GroupLog>,
        bytes_max: u64,
    ) -> Fragments {
        let mut pages = Fragments::new();
        for (group, least) in wanted {
            let (Some(fragments), Some(log)) = (self.groups.get(group), logs.get(group)) else {
                continue;
            };
            let share = bytes_max / (wanted.len() * fragments.len()) as u64;
            for fragment in fragments {
                let Some(indices) = fragment.next_page(log, *least, share) else { continue };
                let base = fragment.log.position_at(indices.start - 1);
                let mut reader = EntryReader::default();
                let entries = indices.map(|index| reader.entry(&self.files, &fragment.log, index));
                let entries = entries.map_while(or_warn).collect();
                let page = RecoveredLog { base, entries, ..RecoveredLog::default() };
                pages.entry(*group).or_default().push(page);
            }
        }
        pages
    }
}

impl Fragment {
    /// The first entries from `least` on that the `present` log lacks.
    fn next_page(&self, present: &GroupLog, least: LogIndex, bytes_max: u64) -> Option<Range<u64>> {
        let log = &self.log;
        let useful = least.0.max(log.base.index.0 + 1)..=log.last_index();
        let first =
            useful.rev().take_while(|index| !present.has_entry(log.position_at(*index))).last()?;
        // A replica adopts only a page that makes its log more recent.
        let end = present.last_position().election_order_key();
        let newer = (first..=log.last_index())
            .find(|index| log.position_at(*index).election_order_key() > end);
        Some(first..log.page_range(first, bytes_max).end.max(newer.unwrap_or(first) + 1))
    }
}

impl Collector {
    /// Reads the files that a journal has set aside.
    pub(super) fn read_aside(&mut self, files: &dyn FileSystem) {
        match files.folders_aside() {
            Ok(folders) => folders.iter().for_each(|folder| self.read(&**folder)),
            Err(error) => tracing::warn!("list the damaged files of the log: {error}"),
        }
    }

    /// Reads the files of one directory, as far as the disk returns them.
    pub(super) fn read(&mut self, files: &dyn FileSystem) {
        let mut bytes = Vec::new();
        let names = or_warn(files.list().map_err(io_error("list", files.directory())));
        let open = |name: &String| or_warn(Segment::open(files, name, &mut bytes))?;
        let mut segments: Vec<Segment> = names.iter().flatten().filter_map(open).collect();
        segments.sort_by_key(|segment| u64::MAX - segment.number);
        while let Some(segment) = segments.pop() {
            // A start has cut off the records whose sequence numbers a later segment uses again.
            let later = segments.iter().filter(|other| other.number > segment.number);
            let cut = later.map(|other| other.first).min().unwrap_or(u64::MAX);
            if or_warn(segment.slot.read_all(&mut bytes)).is_some() {
                self.read_segment(&segment, &bytes, cut);
                self.found.files.add(self.current_file(), segment.slot, 0);
            }
        }
        self.end_stretches();
    }

    pub(super) fn finish(self) -> FragmentIndex {
        self.found
    }

    /// The number that the file which is being read gets in the index.
    fn current_file(&self) -> u64 {
        self.found.files.0.len() as u64 + 1
    }

    /// Reads the records before the sequence number `cut`, and the damaged parts between them.
    fn read_segment(&mut self, segment: &Segment, bytes: &[u8], cut: u64) {
        let mut read_up_to = 0;
        let records = record::intact_records(bytes, segment.slot.seed);
        for Record { header, payload, end } in records {
            if header.number != segment.number {
                continue;
            }
            self.read_damaged(segment, bytes, read_up_to..payload.start - HEADER_BYTES);
            if header.sequence >= cut {
                return;
            }
            if header.sequence != self.next_sequence {
                self.end_stretches();
            }
            let mut items = Items::new(bytes, payload);
            let is_whole = items.all(|item| item.map(|item| self.apply(item)).is_ok());
            self.next_sequence = if is_whole { header.sequence + 1 } else { 0 };
            if header.sequence + 1 == cut {
                return;
            }
            read_up_to = end;
        }
        self.read_damaged(segment, bytes, read_up_to..bytes.len());
    }

    /// Reads the entries in a part of a file that has no intact record.
    fn read_damaged(&mut self, segment: &Segment, bytes: &[u8], part: Range<usize>) {
        for entry in label::find_intact_entries(bytes, part, segment.slot.seed, segment.number) {
            let StoredEntry { index, piece, label: Some(label) } = entry else { continue };
            let stretch = self.stretches.entry(label.group).or_default();
            let continues = stretch.entries.last_key_value().is_some_and(|(last, entry)| {
                last + 1 == index && entry.location.piece.term == label.previous_term
            });
            if !continues {
                self.end_stretch(label.group);
            }
            let previous_term = Some(label.previous_term);
            self.add(&Run { group: label.group, first: index, previous_term, pieces: vec![piece] });
            self.next_sequence = 0;
        }
    }

    fn apply(&mut self, item: Item) {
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
                self.add(&run);
            }
            Item::Moved(run) => self.add(&run),
            Item::Remove { group } => {
                self.stretches.remove(&group);
                self.found.groups.remove(&group);
            }
        }
    }

    fn add(&mut self, run: &Run) {
        let segment = self.current_file();
        let stretch = self.stretches.entry(run.group).or_default();
        let mut previous_term = run.previous_term;
        for (index, piece) in (run.first..).zip(&run.pieces).filter(|(index, _)| *index > 0) {
            let location = Location { segment, piece: *piece };
            stretch.entries.insert(index, FoundEntry { location, previous_term });
            previous_term = Some(piece.term);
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
            self.found.groups.entry(group).or_default().extend(fragments);
        }
    }
}

impl Stretch {
    fn compact(&mut self, base: LogPosition) {
        self.entries = self.entries.split_off(&(base.index.0 + 1));
        self.base = Some(base);
    }

    fn into_fragments(self) -> Vec<Fragment> {
        let mut fragments: Vec<Fragment> = Vec::new();
        for (index, FoundEntry { location, previous_term }) in self.entries {
            let index = LogIndex(index - 1);
            match fragments.last_mut().filter(|fragment| fragment.log.last_index() == index.0) {
                Some(fragment) => fragment.log.entries.push_back(location),
                None => {
                    let mut known = self.base.into_iter().chain([LogPosition::default()]);
                    let known = known.find(|base| base.index == index);
                    let term = previous_term.or(known.map(|base| base.term));
                    let base = LogPosition { index, term: term.unwrap_or(location.piece.term) };
                    let log = GroupLog { base, entries: [location].into(), ..GroupLog::default() };
                    fragments.push(Fragment { log, knows_base: term.is_some() });
                }
            }
        }
        fragments
    }
}

impl Segment {
    /// Opens a file if it has an intact record or trailer. Its head may be lost.
    fn open(
        files: &dyn FileSystem,
        name: &str,
        bytes: &mut Vec<u8>,
    ) -> Result<Option<Segment>, LogStoreError> {
        let Some(slot) = Slot::open(files, name)? else { return Ok(None) };
        slot.read_all(bytes)?;
        let headers = record::intact_records(bytes, slot.seed).map(|record| record.header);
        let trailer = Trailer::read(&slot)?.map(|trailer| (trailer.number, trailer.sequence));
        let traces = headers.map(|header| (header.number, header.sequence)).chain(trailer);
        let first = traces.min_by_key(|(number, sequence)| (u64::MAX - number, *sequence));
        Ok(first.map(|(number, first)| Segment { slot, number, first }))
    }
}

/// Logs the error of a file, so that the other files can still be read.
fn or_warn<T>(result: Result<T, LogStoreError>) -> Option<T> {
    let warn = |error: &LogStoreError| {
        tracing::warn!("{}", error.to_string().lines().next().unwrap_or_default());
    };
    result.inspect_err(warn).ok()
}
