//! The last sectors of a segment's file: the end of the journal at the last sync.
//!
//! No record can prove that a later one existed. The trailer can, and it reaches the disk with the
//! same sync as the records that it names. So a trailer that is ahead of the records means a power
//! loss during that sync, or damage after it. The two cannot be told apart on one node (Alagappan
//! et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).
//!
//! Each sector is a record whose payload is `group (4) index (8) term (8)` for some groups. The last
//! sector has the first groups, and is the only one that earlier versions write and read. A power
//! loss leaves each sector old or new. An old one is right too: the write that it lacks was never
//! acknowledged.

use std::collections::BTreeMap;

use crate::log_store::{LogPosition, LogStoreError};
use crate::types::{GroupId, LogIndex, Term};

use super::files::Slot;
use super::record::{self, HEADER_BYTES, Header, Kind};

pub(super) const SECTOR_BYTES: usize = 512;
const END_BYTES: usize = 20;
const ENDS_PER_SECTOR: usize = (SECTOR_BYTES - HEADER_BYTES) / END_BYTES;
/// Maximum number of sectors in a trailer: one page, which fits more groups than a node hosts. The repair of any
/// further group asks the leader for its target.
const SECTORS_MAX: usize = 8;

/// The last position of each group's log.
pub(super) type Ends = BTreeMap<GroupId, LogPosition>;

/// The content of a trailer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Trailer {
    /// The segment.
    pub(super) number: u64,
    /// The last record that was to be synced.
    pub(super) sequence: u64,
    /// The sectors of this segment, the oldest first.
    sectors: Vec<Sector>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Sector {
    header: Header,
    ends: Ends,
}

impl Trailer {
    /// The size of the trailer with these ends.
    pub(super) fn bytes(ends: &Ends) -> usize {
        ends.len().div_ceil(ENDS_PER_SECTOR).clamp(1, SECTORS_MAX) * SECTOR_BYTES
    }

    /// Writes a trailer at this offset. Its end must become the end of the file.
    pub(super) fn write(
        slot: &Slot,
        offset: usize,
        header: Header,
        ends: &Ends,
    ) -> Result<(), LogStoreError> {
        let size = Trailer::bytes(ends);
        let mut buffer = Vec::with_capacity(size);
        for sector in (0..size / SECTOR_BYTES).rev() {
            let start = record::begin(&mut buffer);
            for (group, end) in ends.iter().skip(sector * ENDS_PER_SECTOR).take(ENDS_PER_SECTOR) {
                buffer.extend_from_slice(&group.0.to_le_bytes());
                buffer.extend_from_slice(&end.index.0.to_le_bytes());
                buffer.extend_from_slice(&end.term.0.to_le_bytes());
            }
            record::finish(&mut buffer, start, header, slot.seed);
            buffer.resize(start + SECTOR_BYTES, 0);
        }
        slot.write(&buffer, offset as u64)
    }

    /// The trailer of a file, if its last sector is valid. It may be from an earlier use of the file.
    pub(super) fn read(slot: &Slot) -> Result<Option<Trailer>, LogStoreError> {
        // A file that was cut in its last sector may have lost only zeros.
        let size = slot.size()?.next_multiple_of(SECTOR_BYTES as u64);
        let mut bytes = vec![0; size.min((SECTORS_MAX * SECTOR_BYTES) as u64) as usize];
        let offset = size - bytes.len() as u64;
        slot.read(&mut bytes, offset)?;
        let mut found =
            bytes.rchunks_exact(SECTOR_BYTES).map(|sector| Sector::decode(sector, slot.seed));
        let Some(last) = found.next().flatten() else { return Ok(None) };
        let Header { number, sequence, .. } = last.header;
        let others = found.flatten().filter(|sector| sector.header.number == number);
        let mut sectors: Vec<Sector> = others.chain([last]).collect();
        sectors.sort_by_key(|sector| sector.header.sequence);
        Ok(Some(Trailer { number, sequence, sectors }))
    }

    /// The ends in the sectors that are not older than this record.
    pub(super) fn ends_since(self, sequence: u64) -> Ends {
        let sectors = self.sectors.into_iter().filter(|sector| sector.header.sequence >= sequence);
        let mut ends = Ends::new();
        sectors.for_each(|sector| ends.extend(sector.ends));
        ends
    }
}

impl Sector {
    fn decode(bytes: &[u8], seed: u32) -> Option<Sector> {
        let found =
            record::decode(bytes, 0, seed).filter(|found| found.header.kind == Kind::End)?;
        let end = |bytes: &[u8; END_BYTES]| {
            let index = LogIndex(record::read_u64(bytes, 4));
            let term = Term(record::read_u64(bytes, 12));
            (GroupId(record::read_u32(bytes, 0)), LogPosition { index, term })
        };
        let ends = bytes[found.payload].as_chunks().0.iter().map(end).collect();
        Some(Sector { header: found.header, ends })
    }
}
