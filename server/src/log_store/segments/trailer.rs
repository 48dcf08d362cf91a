//! The last sector of a segment's file: the end of the journal at the last sync.
//!
//! No record can prove that a later one existed. The trailer can, and it reaches the disk with the
//! same sync as the records that it names. So a trailer that is ahead of the records means a power
//! loss during that sync, or damage after it. The two cannot be told apart on one node (Alagappan
//! et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).
//!
//! The trailer is a record whose payload is `group (4) index (8) term (8)` for each group.

use std::collections::BTreeMap;

use crate::log_store::{LogPosition, LogStoreError};
use crate::types::{GroupId, LogIndex, Term};

use super::files::Slot;
use super::record::{self, HEADER_BYTES, Header, Kind};

/// One sector, so that a power loss leaves the old trailer or the new one.
pub(super) const TRAILER_BYTES: usize = 512;
const END_BYTES: usize = 20;
/// Groups that fit. The repair of any further group asks the leader for its target.
const ENDS_MAX: usize = (TRAILER_BYTES - HEADER_BYTES) / END_BYTES;

/// The last position of each group's log.
pub(super) type Ends = BTreeMap<GroupId, LogPosition>;

/// The content of a trailer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Trailer {
    /// The segment.
    pub(super) number: u64,
    /// The last record that was to be synced.
    pub(super) sequence: u64,
    pub(super) ends: Ends,
}

impl Trailer {
    /// Writes a trailer at this offset, which must become the last sector of the file.
    pub(super) fn write(
        slot: &Slot,
        offset: usize,
        header: Header,
        ends: &Ends,
    ) -> Result<(), LogStoreError> {
        let mut sector = Vec::with_capacity(TRAILER_BYTES);
        record::begin(&mut sector);
        for (group, end) in ends.iter().take(ENDS_MAX) {
            sector.extend_from_slice(&group.0.to_le_bytes());
            sector.extend_from_slice(&end.index.0.to_le_bytes());
            sector.extend_from_slice(&end.term.0.to_le_bytes());
        }
        record::finish(&mut sector, 0, header, slot.seed);
        sector.resize(TRAILER_BYTES, 0);
        slot.write(&sector, offset as u64)
    }

    /// The trailer of a file, if it has a valid one. It may be from an earlier use of the file.
    pub(super) fn read(slot: &Slot) -> Result<Option<Trailer>, LogStoreError> {
        let Some(offset) = slot.size()?.checked_sub(TRAILER_BYTES as u64) else { return Ok(None) };
        let mut sector = [0; TRAILER_BYTES];
        slot.read(&mut sector, offset)?;
        let found = record::decode(&sector, 0, slot.seed);
        Ok(found.filter(|record| record.header.kind == Kind::End).map(|record| {
            let end = |bytes: &[u8]| {
                let index = LogIndex(record::long(bytes, 4));
                let term = Term(record::long(bytes, 12));
                (GroupId(record::integer(bytes, 0)), LogPosition { index, term })
            };
            let ends = sector[record.payload].chunks_exact(END_BYTES).map(end).collect();
            Trailer { number: record.header.number, sequence: record.header.sequence, ends }
        }))
    }
}
