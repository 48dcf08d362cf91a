//! Verifies the records of an open journal in small steps, as the next start would.

use super::groups::{Segment, Segments};
use super::record::{self, HEADER_BYTES, Kind};
use crate::log_store::{LogStoreError, Scrubbed};

/// The next record to verify.
#[derive(Debug, Default)]
pub(super) struct ScrubCursor {
    segment: u64,
    offset: u64,
}

impl ScrubCursor {
    /// Verifies the next records of one segment, at least one. After damage the next call continues
    /// with the following segment.
    pub(super) fn advance(
        &mut self,
        segments: &Segments,
        bytes_max: u64,
    ) -> Result<Scrubbed, LogStoreError> {
        let mut scrubbed = Scrubbed::default();
        if let Some((number, segment)) = segments.0.range(self.segment..).next() {
            let offset = if *number == self.segment { self.offset } else { 0 };
            *self = ScrubCursor { segment: number + 1, offset: 0 };
            let verified = verify(*number, segment, offset, bytes_max)?;
            scrubbed.bytes = verified.bytes;
            if !verified.is_at_end {
                *self = ScrubCursor { segment: *number, offset: offset + verified.bytes };
            }
        }
        if segments.0.range(self.segment..).next().is_none() {
            *self = ScrubCursor::default();
            scrubbed.is_pass_complete = true;
        }
        Ok(scrubbed)
    }
}

struct Verified {
    bytes: u64,
    /// Whether they end with the last record of the segment.
    is_at_end: bool,
}

/// Verifies the record at `offset`, and the following records while they are intact and fit.
fn verify(
    number: u64,
    segment: &Segment,
    offset: u64,
    bytes_max: u64,
) -> Result<Verified, LogStoreError> {
    let slot = &segment.slot;
    let mut header = [0; HEADER_BYTES];
    slot.read(&mut header, offset)?;
    let wanted = bytes_max.max(record::announced_size(&header).unwrap_or(0) as u64);
    let mut bytes = vec![0; wanted.min(slot.size()?.saturating_sub(offset)) as usize];
    slot.read(&mut bytes, offset)?;
    let mut verified = Verified { bytes: 0, is_at_end: false };
    while !verified.is_at_end
        && let Some(found) = record::decode(&bytes, verified.bytes as usize, slot.seed)
        && found.header.number == number
        && found.header.kind != Kind::End
    {
        let is_at_end = found.header.sequence == segment.end;
        verified = Verified { bytes: found.end as u64, is_at_end };
    }
    if verified.bytes == 0 {
        let reason = "a record is not readable any more".to_owned();
        return Err(LogStoreError::Damaged { path: slot.path.clone(), offset, reason });
    }
    Ok(verified)
}
