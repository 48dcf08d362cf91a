//! Reads the journal when the store is opened, and distinguishes a crash from damage.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::log_store::LogStoreError;
use crate::types::GroupId;

use super::files::{FileSystem, Slot, io_error};
use super::groups::{GroupLog, Segments};
use super::item::{Item, Items};
use super::lost_end::LostEnds;
use super::marker::Marker;
use super::record::{self, HEADER_BYTES, Header, Kind, Record};
use super::replay::Replay;
use super::trailer::Trailer;

/// The journal as recovery found it on disk.
pub(super) struct Recovered {
    pub(super) groups: BTreeMap<GroupId, GroupLog>,
    /// The segments that the newest head needs, and the newest itself.
    pub(super) segments: Segments,
    /// Files that may be used again.
    pub(super) free: Vec<Slot>,
    /// The sequence number of the last record. All records up to it are durable.
    pub(super) sequence: u64,
    /// The next segment number: greater than that of any segment of which a trace was found.
    pub(super) next_number: u64,
    /// The greatest id of a file.
    pub(super) last_id: u32,
    /// The number of the segment in which the journal ends; 0 if there is none.
    pub(super) newest: u64,
    /// Older segments that the newest head lists but that are in no file. They may have been freed since.
    pub(super) absent: Vec<u64>,
    /// The trailer of the newest segment.
    pub(super) trailer: Option<Trailer>,
    /// The file and the offset at which the journal ends.
    pub(super) end: (PathBuf, u64),
    /// The greatest sequence number that any record on the disk calls durable.
    pub(super) traced: u64,
    /// The names of the free files that are segments, but not of this journal.
    pub(super) unlisted: Vec<String>,
    /// The logs whose ends are unknown. `salvage.rs` fills this in.
    pub(super) lost_ends: LostEnds,
}

/// Reads a journal that has no damage.
pub(super) fn recover(files: &dyn FileSystem) -> Result<Recovered, LogStoreError> {
    let (journal, lost_end) = read(files)?;
    lost_end.map_or(Ok(journal), Err)
}

/// Reads all segments. One at a time is in memory. If synced records are missing at the end only,
/// the journal before them is returned together with the error.
pub(super) fn read(
    files: &dyn FileSystem,
) -> Result<(Recovered, Option<LogStoreError>), LogStoreError> {
    let mut free = Vec::new();
    let mut found: BTreeMap<u64, Found> = BTreeMap::new();
    let mut last_id = 0;
    let names = files.list().map_err(io_error("list", files.directory()))?;
    for name in &names {
        let Some(slot) = Slot::open(files, name)? else { continue };
        last_id = last_id.max(slot.id);
        match Found::look_at(slot)? {
            Err(slot) => free.push(slot),
            Ok(segment) if found.contains_key(&segment.head.number) => {
                let reason = format!("another file is segment {} too", segment.head.number);
                return Err(damaged(&segment.slot, 0, reason));
            }
            Ok(segment) => drop(found.insert(segment.head.number, segment)),
        }
    }
    let newest = found.pop_last().map(|(_, segment)| segment);
    let marker = newest_marker(&names);
    let mut lost_end =
        match marker.as_ref().map(|marker| check_newest(newest.as_ref(), marker, files)) {
            Some(Err(error @ LogStoreError::Damaged { .. })) => Some(error),
            Some(Err(error)) => return Err(error),
            Some(Ok(())) | None => None,
        };
    let number = newest.as_ref().map_or(0, |newest| newest.head.number);
    let trailer = newest.as_ref().map(|newest| Trailer::read(&newest.slot)).transpose()?;
    let trailer = trailer.flatten().filter(|trailer| trailer.number == number);
    let needs = newest.iter().flat_map(|newest| newest.needs.keys().copied());
    let absent = needs.filter(|number| !found.contains_key(number)).collect();
    let mut unlisted = Vec::new();
    let mut reading = Reading::default();
    for (number, segment) in found {
        match newest.as_ref().and_then(|newest| newest.needs.get(&number)) {
            Some(end) => reading.finished_segment(segment, *end)?,
            // The process ended before it made this unused file a spare, or a lost file is back.
            None => {
                unlisted.push(segment.slot.name.clone());
                free.push(segment.slot);
            }
        }
    }
    let end = newest.map(|newest| reading.newest_segment(newest)).transpose()?;
    for slot in &free {
        reading.free_file(slot)?;
    }
    let sequence = end.as_ref().map_or(0, |end| end.sequence);
    let Reading { evidence, replay, mut segments, bytes: _ } = reading;
    let end = end.map_or((files.directory().to_owned(), 0), |end| (end.path, end.offset));
    if evidence.durable > sequence && lost_end.is_none() {
        // If it is said in a file that seems to be free, then that file has lost its head.
        let headless = free.iter().find(|slot| slot.id == evidence.file);
        let (path, offset) = headless.map_or(end.clone(), |slot| (slot.path.clone(), 0));
        lost_end = Some(LogStoreError::Damaged { path, offset, reason: missing(sequence + 1) });
    }
    let groups = match replay.finish(&mut segments, files.directory()) {
        Ok(groups) => groups,
        Err(gap) => return Err(lost_end.unwrap_or(gap)),
    };
    let journal = Recovered {
        groups,
        segments,
        free,
        sequence,
        next_number: evidence.number_max.max(marker.map_or(0, |marker| marker.number)) + 1,
        last_id,
        newest: number,
        absent,
        trailer,
        end,
        traced: evidence.durable,
        unlisted,
        lost_ends: LostEnds::new(),
    };
    Ok((journal, lost_end))
}

/// An empty journal to which all files are free, with the newest trailer in any of them.
pub(super) fn without_segments(files: &dyn FileSystem) -> Result<Recovered, LogStoreError> {
    let names = files.list().map_err(io_error("list", files.directory()))?;
    let slots = names.iter().filter_map(|name| Slot::open(files, name).transpose());
    let free: Vec<Slot> = slots.collect::<Result<_, _>>()?;
    let trailers = free.iter().filter_map(|slot| Trailer::read(slot).transpose());
    let trailers: Vec<Trailer> = trailers.collect::<Result<_, _>>()?;
    Ok(Recovered {
        groups: BTreeMap::new(),
        segments: Segments::default(),
        sequence: 0,
        next_number: newest_marker(&names).map_or(0, |marker| marker.number) + 1,
        last_id: free.iter().map(|slot| slot.id).max().unwrap_or(0),
        free,
        newest: 0,
        absent: Vec::new(),
        trailer: trailers.into_iter().max_by_key(|trailer| trailer.number),
        end: (files.directory().to_owned(), 0),
        traced: 0,
        unlisted: Vec::new(),
        lost_ends: LostEnds::new(),
    })
}

fn newest_marker(names: &[String]) -> Option<Marker> {
    names.iter().flat_map(|name| Marker::parse(name)).max_by_key(|marker| marker.number)
}

/// Refuses a journal whose newest segment has lost its head, the end of its file, or its file.
fn check_newest(
    newest: Option<&Found>,
    marker: &Marker,
    files: &dyn FileSystem,
) -> Result<(), LogStoreError> {
    let Some(newest) = newest.filter(|newest| newest.head.number >= marker.number) else {
        let reason = format!("segment {} was durable there, and is not readable", marker.number);
        let path = files.directory().join(&marker.file);
        return Err(LogStoreError::Damaged { path, offset: 0, reason });
    };
    let size = newest.slot.size()?;
    if newest.head.number == marker.number && size < marker.size {
        let reason = format!("the file ends there, but it had {} bytes", marker.size);
        return Err(damaged(&newest.slot, size as usize, reason));
    }
    Ok(())
}

/// A segment with a head.
struct Found {
    slot: Slot,
    head: Header,
    /// The number and last sequence number of each older segment that this one needs.
    needs: BTreeMap<u64, u64>,
}

impl Found {
    /// Reads the segment in this file; returns the file itself if it has none.
    fn look_at(slot: Slot) -> Result<Result<Found, Slot>, LogStoreError> {
        let mut bytes = vec![0; HEADER_BYTES];
        let read = slot.read(&mut bytes, 0)?;
        let size = record::announced_size(&bytes).filter(|_| read == HEADER_BYTES).unwrap_or(0);
        if size as u64 > slot.size()? {
            return Ok(Err(slot));
        }
        bytes.resize(size, 0);
        slot.read(&mut bytes, 0)?;
        let head = record::decode(&bytes, 0, slot.seed).filter(|it| it.header.kind == Kind::Head);
        let Some(head) = head else { return Ok(Err(slot)) };
        let mut needs = BTreeMap::new();
        for item in Items::new(&bytes, head.payload) {
            match item {
                Ok(Item::Segment { number, end }) => drop(needs.insert(number, end)),
                Ok(_) => {}
                Err(_) => return Err(damaged(&slot, 0, "its head is unreadable".into())),
            }
        }
        Ok(Ok(Found { slot, head: head.header, needs }))
    }
}

/// The journal, as far as it was read.
#[derive(Default)]
struct Reading {
    evidence: Evidence,
    replay: Replay,
    segments: Segments,
    /// The bytes of the current segment; kept to reuse the allocation.
    bytes: Vec<u8>,
}

/// The end of the journal.
struct End {
    sequence: u64,
    path: PathBuf,
    offset: u64,
}

impl Reading {
    /// Reads a segment that was synced up to this end.
    fn finished_segment(&mut self, segment: Found, end: u64) -> Result<(), LogStoreError> {
        let Found { slot, head, .. } = segment;
        slot.read_all(&mut self.bytes)?;
        let (mut reached, mut place) = (0, 0);
        // An earlier start cut off the records after the end.
        let wanted = |(_, record): &(usize, Record)| record.header.sequence <= end;
        for (_, record) in records(&self.bytes, &slot, head).take_while(wanted) {
            apply(&mut self.replay, &slot, &self.bytes, &record)?;
            self.evidence.note(&slot, &record.header);
            (reached, place) = (record.header.sequence, record.end);
        }
        if reached < end {
            return Err(damaged(&slot, place, missing(reached + 1)));
        }
        self.segments.add(head.number, slot, end);
        Ok(())
    }

    /// Reads the segment in which the journal ends, and makes it durable.
    fn newest_segment(&mut self, segment: Found) -> Result<End, LogStoreError> {
        let Found { slot, head, .. } = segment;
        slot.read_all(&mut self.bytes)?;
        let mut starts = Vec::new();
        let (mut sequence, mut end) = (0, 0);
        for (offset, record) in records(&self.bytes, &slot, head) {
            apply(&mut self.replay, &slot, &self.bytes, &record)?;
            self.evidence.note(&slot, &record.header);
            starts.push((record.header.sequence, offset));
            (sequence, end) = (record.header.sequence, record.end);
        }
        self.evidence.search(&slot, &self.bytes, end);
        // A failed sync of the last process may have left bytes that are in the page cache only,
        // and count as clean there. Written again, they must go to the disk.
        let doubtful = starts.iter().find(|(sequence, _)| *sequence > self.evidence.durable);
        if let Some((_, offset)) = doubtful {
            let written = end.min(self.bytes.len());
            slot.write(&self.bytes[*offset..written], *offset as u64)?;
        }
        slot.sync()?;
        let path = slot.path.clone();
        self.segments.add(head.number, slot, sequence);
        Ok(End { sequence, path, offset: end as u64 })
    }

    /// Searches a file that is not a segment for stale records.
    fn free_file(&mut self, slot: &Slot) -> Result<(), LogStoreError> {
        slot.read_all(&mut self.bytes)?;
        self.evidence.search(slot, &self.bytes, 0);
        Ok(())
    }
}

/// The highest durable sequence number that any record on the disk proves.
#[derive(Debug, Default)]
struct Evidence {
    /// All records up to this sequence number were durable once.
    durable: u64,
    /// The id of the file whose record proves `durable`.
    file: u32,
    /// The greatest number of a segment.
    number_max: u64,
}

impl Evidence {
    fn note(&mut self, slot: &Slot, header: &Header) {
        self.number_max = self.number_max.max(header.number);
        if header.durable > self.durable {
            (self.durable, self.file) = (header.durable, slot.id);
        }
    }

    /// Reads all former records after this position.
    fn search(&mut self, slot: &Slot, bytes: &[u8], start: usize) {
        let mut start = start;
        while let Some(record) = record::find_next_record(bytes, start, slot.seed) {
            self.note(slot, &record.header);
            start = record.end;
        }
    }
}

/// The records of a segment from its head on, with their offsets, up to the first invalid one.
fn records<'a>(
    bytes: &'a [u8],
    slot: &'a Slot,
    head: Header,
) -> impl Iterator<Item = (usize, Record)> + 'a {
    let mut next = (0, head.sequence);
    std::iter::from_fn(move || {
        let (offset, sequence) = next;
        let record = record::decode(bytes, offset, slot.seed)?;
        let header = record.header;
        if header.kind == Kind::End || (header.number, header.sequence) != (head.number, sequence) {
            return None;
        }
        next = (record.end, sequence + 1);
        Some((offset, record))
    })
}

fn apply(
    replay: &mut Replay,
    slot: &Slot,
    bytes: &[u8],
    record: &Record,
) -> Result<(), LogStoreError> {
    let offset = record.payload.start - HEADER_BYTES;
    for item in Items::new(bytes, record.payload.clone()) {
        let item = item.map_err(|_| damaged(slot, offset, "a record is unreadable".into()))?;
        let applied = replay.apply(record.header.number, item);
        applied.map_err(|reason| damaged(slot, offset, reason))?;
    }
    Ok(())
}

fn missing(sequence: u64) -> String {
    format!("record {sequence} should be there, because it was durable, and is not readable")
}

fn damaged(slot: &Slot, offset: usize, reason: String) -> LogStoreError {
    LogStoreError::Damaged { path: slot.path.clone(), offset: offset as u64, reason }
}
