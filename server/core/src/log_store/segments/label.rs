//! The label in front of each stored entry. It identifies an intact entry in a damaged record.
//!
//! ```text
//! byte  0  length of all that follows    byte 19  CRC-32C of the entry
//!       4  tag                                23  CRC-32C of the bytes before, and of the
//!       7  group                                  segment's number, started from the file's seed
//!      11  term of the previous entry         27  the entry, as protobuf
//! ```
//!
//! Earlier versions write only the length and the entry. They read the label as an unknown protobuf
//! field of the entry. The last checksum excludes stale bytes, and values that look like a label.

use std::ops::Range;

use protobuf::CodedInputStream;

use super::item::Piece;
use super::record;
use crate::types::{GroupId, Term};

/// The size of a label, with the length.
pub(super) const LABEL_BYTES: usize = 27;
const LENGTH_BYTES: usize = 4;
/// Protobuf for: field 100, with 20 bytes.
const TAG: [u8; 3] = [0xa2, 0x06, 20];
const GROUP_AT: usize = 7;
const PREVIOUS_TERM_AT: usize = 11;
const ENTRY_CHECKSUM_AT: usize = 19;
const LABEL_CHECKSUM_AT: usize = 23;

/// The header of a stored entry. It identifies the log that the entry continues, even in a damaged record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Label {
    pub(super) group: GroupId,
    pub(super) previous_term: Term,
}

/// An entry in a buffer or a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredEntry {
    pub(super) index: u64,
    pub(super) piece: Piece,
    /// None if an earlier version wrote the entry.
    pub(super) label: Option<Label>,
}

/// Adds an entry with its label; `write` appends the entry. [`bind_to_segment`] completes the label.
pub(super) fn encode(
    buffer: &mut Vec<u8>,
    label: Label,
    write: impl FnOnce(&mut Vec<u8>),
) -> Piece {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; LENGTH_BYTES]);
    buffer.extend_from_slice(&TAG);
    buffer.extend_from_slice(&label.group.0.to_le_bytes());
    buffer.extend_from_slice(&label.previous_term.0.to_le_bytes());
    buffer.resize(start + LABEL_BYTES, 0);
    write(buffer);
    let body = start + LENGTH_BYTES..buffer.len();
    let checksum = crc32c::crc32c(&buffer[start + LABEL_BYTES..]);
    set_integer(buffer, start, body.len() as u32);
    set_integer(buffer, start + ENTRY_CHECKSUM_AT, checksum);
    decode(buffer, body).piece
}

/// Binds the labels of these entries to the file and the segment that they are written to.
pub(super) fn bind_to_segment(buffer: &mut [u8], pieces: &[Piece], seed: u32, segment: u64) {
    for piece in pieces {
        let label = &mut buffer[piece.offset as usize - LABEL_BYTES..];
        set_integer(label, LABEL_CHECKSUM_AT, label_checksum(label, seed, segment));
    }
}

/// Describes the entry in `body`, the bytes behind a length. It verifies nothing.
pub(super) fn decode(bytes: &[u8], body: Range<usize>) -> StoredEntry {
    let stored = &bytes[body.start - LENGTH_BYTES..body.end];
    let label = has_label(stored).then(|| Label {
        group: GroupId(record::read_u32(stored, GROUP_AT)),
        previous_term: Term(record::read_u64(stored, PREVIOUS_TERM_AT)),
    });
    let (entry, checksum) = match label {
        Some(_) => (&stored[LABEL_BYTES..], record::read_u32(stored, ENTRY_CHECKSUM_AT)),
        None => (&stored[LENGTH_BYTES..], crc32c::crc32c(&stored[LENGTH_BYTES..])),
    };
    let [entry_type, term, index] = leading_fields(entry);
    let piece = Piece {
        offset: (body.end - entry.len()) as u32,
        length: entry.len() as u32,
        checksum,
        term: Term(term),
        changes_configuration: entry_type != 0,
    };
    StoredEntry { index, piece, label }
}

/// The intact entries of a segment in a part of its file that has no intact record.
pub(super) fn find_intact_entries(
    bytes: &[u8],
    part: Range<usize>,
    seed: u32,
    segment: u64,
) -> impl Iterator<Item = StoredEntry> {
    let bytes = &bytes[..part.end];
    let mut start = part.start;
    std::iter::from_fn(move || {
        while start + LABEL_BYTES <= bytes.len() {
            if bytes[start + LENGTH_BYTES] == TAG[0]
                && let Some(entry) = verified(bytes, start, seed, segment)
            {
                start = entry.piece.range().end;
                return Some(entry);
            }
            start += 1;
        }
        None
    })
}

fn verified(bytes: &[u8], start: usize, seed: u32, segment: u64) -> Option<StoredEntry> {
    let end = start + LENGTH_BYTES + record::read_u32(bytes, start) as usize;
    let stored = bytes.get(start..end)?;
    let is_intact = has_label(stored)
        && record::read_u32(stored, LABEL_CHECKSUM_AT) == label_checksum(stored, seed, segment)
        && record::read_u32(stored, ENTRY_CHECKSUM_AT) == crc32c::crc32c(&stored[LABEL_BYTES..]);
    is_intact.then(|| decode(bytes, start + LENGTH_BYTES..end))
}

fn has_label(stored: &[u8]) -> bool {
    stored.len() >= LABEL_BYTES && stored[LENGTH_BYTES..GROUP_AT] == TAG
}

fn label_checksum(label: &[u8], seed: u32, segment: u64) -> u32 {
    let checksum = crc32c::crc32c_append(seed, &label[..LABEL_CHECKSUM_AT]);
    crc32c::crc32c_append(checksum, &segment.to_le_bytes())
}

/// The protobuf fields 1 to 3 of an entry, read without copying its data: type, term and index.
fn leading_fields(entry: &[u8]) -> [u64; 3] {
    let mut fields = [0; 3];
    let mut input = CodedInputStream::from_bytes(entry);
    while let Ok((number @ 1..=3, _)) = input.read_tag_unpack()
        && let Ok(value) = input.read_uint64()
    {
        fields[number as usize - 1] = value;
    }
    fields
}

fn set_integer(bytes: &mut [u8], offset: usize, value: u32) {
    bytes[offset..offset + 4].copy_from_slice(&value.to_le_bytes());
}
