//! Verifies the records of an open journal in small steps, as the next start would.

use super::files::Slot;
use super::groups::Segments;
use super::record::{self, HEADER_BYTES, Kind};
use crate::log_store::{LogStoreError, Scrubbed};
use crate::medium::Condition;

/// The next record to verify.
#[derive(Debug, Default)]
pub(super) struct ScrubCursor {
    segment: u64,
    offset: u64,
    /// The segment and the sequence number of the last record in this pass.
    last: Option<(u64, u64)>,
}

impl ScrubCursor {
    /// Verifies the next records of one segment, at least one. After damage the next call continues
    /// with the following segment.
    pub(super) fn advance(&mut self, segments: &Segments, bytes_max: u64) -> Scrubbed {
        let end = segments.0.last_key_value().map(|(number, segment)| (*number, segment.end));
        let (last_segment, last_record) = *self.last.get_or_insert(end.unwrap_or_default());
        let next = |from: u64| {
            segments.0.range(from..).next().filter(|(number, _)| **number <= last_segment)
        };
        let mut scrubbed = Scrubbed::default();
        if let Some((number, segment)) = next(self.segment) {
            let offset = if *number == self.segment { self.offset } else { 0 };
            (self.segment, self.offset) = (number + 1, 0);
            match verify(*number, &segment.slot, segment.end.min(last_record), offset, bytes_max) {
                Ok(verified) => {
                    scrubbed.bytes = verified.bytes;
                    if !verified.is_at_end {
                        (self.segment, self.offset) = (*number, offset + verified.bytes);
                    }
                }
                Err(error) => scrubbed = report(&error),
            }
        }
        if next(self.segment).is_none() {
            *self = ScrubCursor::default();
            scrubbed.is_pass_complete = true;
        }
        scrubbed
    }
}

fn report(error: &LogStoreError) -> Scrubbed {
    let condition = match error {
        LogStoreError::Io { source, .. } if source.kind() != std::io::ErrorKind::NotFound => {
            Condition::Unread
        }
        _ => Condition::Damaged,
    };
    let text = error.to_string();
    tracing::error!("the scrub has found damage: {}", text.lines().next().unwrap_or_default());
    Scrubbed { found_damage: true, condition, ..Scrubbed::default() }
}

struct Verified {
    bytes: u64,
    /// Whether the verified records include the last one that this pass reads in the segment.
    is_at_end: bool,
}

/// Verifies the record at `offset`, and the following records while they are intact and fit.
fn verify(
    number: u64,
    slot: &Slot,
    last_record: u64,
    offset: u64,
    bytes_max: u64,
) -> Result<Verified, LogStoreError> {
    let uncached = slot.reopen_uncached()?;
    let slot = uncached.as_ref().unwrap_or(slot);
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
        let is_at_end = found.header.sequence == last_record;
        verified = Verified { bytes: found.end as u64, is_at_end };
    }
    if verified.bytes == 0 {
        let reason = "a record is not readable any more".to_owned();
        return Err(LogStoreError::Damaged { path: slot.path.clone(), offset, reason });
    }
    Ok(verified)
}
