//! Reads entries from segments, many with one system call, and verifies each.

use std::ops::Range;

use protobuf::Message;
use raft::eraftpb::Entry;

use crate::log_store::{LogPosition, LogStoreError, PartlyLoadedLog, RecoveredLog, fails_checksum};
use crate::types::LogIndex;

use super::groups::{GroupLog, Location, Segments};

/// Bytes that are read at once.
const WINDOW_BYTES: usize = 256 << 10;

/// A read buffer that slides over the segments. Memory use beyond the entries themselves is bounded by its size, or by
/// that of the largest entry.
#[derive(Debug, Default)]
pub(super) struct EntryReader {
    segment: u64,
    start: u64,
    window: Vec<u8>,
}

impl EntryReader {
    /// The bytes of an entry.
    pub(super) fn read(
        &mut self,
        segments: &Segments,
        entry: Location,
    ) -> Result<&[u8], LogStoreError> {
        let offset = u64::from(entry.piece.offset);
        let length = entry.piece.length as usize;
        let is_here = self.segment == entry.segment
            && offset >= self.start
            && offset + length as u64 <= self.start + self.window.len() as u64;
        if !is_here {
            let slot = &segments.get(entry.segment).slot;
            self.window.resize(WINDOW_BYTES.max(length), 0);
            let read = slot.read(&mut self.window, offset)?;
            self.window.truncate(read);
            (self.segment, self.start) = (entry.segment, offset);
            if read < length {
                let reason = "the file is shorter than it was".to_owned();
                return Err(LogStoreError::Damaged { path: slot.path.clone(), offset, reason });
            }
        }
        let start = (offset - self.start) as usize;
        let bytes = &self.window[start..start + length];
        if crc32c::crc32c(bytes) != entry.piece.checksum {
            return Err(damaged(segments, entry, "an entry has a wrong checksum".to_owned()));
        }
        Ok(bytes)
    }

    /// Reads and decodes one entry, which must be in the log.
    pub(super) fn entry(
        &mut self,
        segments: &Segments,
        log: &GroupLog,
        index: u64,
    ) -> Result<Entry, LogStoreError> {
        let location = log.location(index);
        let reason = match Entry::parse_from_bytes(self.read(segments, location)?) {
            Ok(entry) if fails_checksum(&entry) => "was damaged before it was written",
            Ok(entry) if entry.index == index => return Ok(entry),
            Ok(_) | Err(_) => "should be there, and is not",
        };
        Err(damaged(segments, location, format!("entry {index} {reason}")))
    }
}

/// Reads and decodes entries, which must be in the log.
pub(super) fn read_entries(
    segments: &Segments,
    log: &GroupLog,
    indices: Range<u64>,
) -> Result<Vec<Entry>, LogStoreError> {
    let mut reader = EntryReader::default();
    indices.map(|index| reader.entry(segments, log, index)).collect()
}

/// The entries after `applied`, and `applied_bytes_max` of earlier entries. Of all these, only the
/// last `loaded_bytes_max` are loaded.
pub(super) fn load(
    segments: &Segments,
    log: &GroupLog,
    applied: LogIndex,
    applied_bytes_max: u64,
    loaded_bytes_max: u64,
) -> Result<PartlyLoadedLog, LogStoreError> {
    let bytes = |index| u64::from(log.location(index).piece.length);
    let base = log.extent().end_base(applied, applied_bytes_max, bytes);
    let last_unloaded = log.extent().end_base(LogIndex(u64::MAX), loaded_bytes_max, bytes);
    let mut reader = EntryReader::default();
    let entries = (base + 1..=log.last_index()).map(|index| {
        if index > last_unloaded || log.location(index).piece.changes_configuration {
            return reader.entry(segments, log, index);
        }
        let LogPosition { term, .. } = log.position_at(index);
        Ok(Entry { index, term: term.0, ..Entry::default() })
    });
    let unloaded = (base + 1..=last_unloaded).map(|index| log.location(index).piece.length);
    Ok(PartlyLoadedLog {
        log: RecoveredLog {
            configuration: log.configuration.clone(),
            hard_state: log.hard_state.clone(),
            base: log.position_at(base),
            entries: entries.collect::<Result<_, _>>()?,
        },
        unloaded_sizes: unloaded.collect(),
    })
}

fn damaged(segments: &Segments, entry: Location, reason: String) -> LogStoreError {
    let path = segments.get(entry.segment).slot.path.clone();
    LogStoreError::Damaged { path, offset: u64::from(entry.piece.offset), reason }
}
