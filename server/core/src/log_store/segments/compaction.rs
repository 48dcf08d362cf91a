//! Copies the last live entries out of old segments, so that the files can be reused.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::log_store::LogStoreError;
use crate::types::GroupId;

use super::groups::{GroupLog, Location, Segments};
use super::item::{self, Piece};
use super::label::{self, Label};
use super::reader::EntryReader;

/// Maximum number of segments whose entries are moved when a new segment begins. With two, the number of segments drops
/// each time, and the log thread waits for at most a quarter of a segment to be copied.
const MOVES_MAX: usize = 2;
/// A segment is sparse if at most `1 / SPARSE_PART` of it is live.
const SPARSE_PART: u64 = 8;

/// Live entries that are moved out of sparse segments, so that the files can be reused.
#[derive(Debug, Default)]
pub(super) struct Moves {
    runs: Vec<(GroupId, Range<u64>)>,
    /// The entries' new locations, in order.
    pub(super) pieces: Vec<Piece>,
}

/// The sparse segments to move next; empty unless there are more than `finished_max` segments.
pub(super) fn segments_to_move(
    segments: &Segments,
    finished_max: usize,
    segment_bytes: usize,
) -> Vec<u64> {
    if segments.0.len() <= finished_max {
        return Vec::new();
    }
    let limit = segment_bytes as u64 / SPARSE_PART;
    let all = segments.0.iter().map(|(number, segment)| (segment.live_bytes, *number));
    let mut sparse: Vec<(u64, u64)> = all.filter(|(bytes, _)| *bytes <= limit).collect();
    sparse.sort_unstable();
    sparse.into_iter().map(|(_, number)| number).take(MOVES_MAX).collect()
}

impl Moves {
    /// Whether there is nothing to move.
    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds all live data of these segments to a record.
    pub(super) fn encode(
        buffer: &mut Vec<u8>,
        from: &[u64],
        groups: &BTreeMap<GroupId, GroupLog>,
        segments: &Segments,
    ) -> Result<Moves, LogStoreError> {
        let mut moves = Moves::default();
        let mut reader = EntryReader::default();
        for (segment, (group, log)) in
            from.iter().flat_map(|segment| groups.iter().map(move |group| (*segment, group)))
        {
            for run in log.runs_in(segment) {
                let pieces = &mut moves.pieces;
                item::encode_moved(buffer, *group, run.clone(), pieces, |index, buffer| {
                    let bytes = reader.read(segments, log.location(index))?;
                    let label =
                        Label { group: *group, previous_term: log.position_at(index - 1).term };
                    Ok(label::encode(buffer, label, |buffer| buffer.extend_from_slice(bytes)))
                })?;
                moves.runs.push((*group, run));
            }
        }
        Ok(moves)
    }

    /// Updates the index, once the record with the moved entries is written at the start of this segment.
    pub(super) fn apply(
        self,
        segment: u64,
        groups: &mut BTreeMap<GroupId, GroupLog>,
        segments: &mut Segments,
    ) {
        let mut pieces = self.pieces.into_iter();
        for (group, run) in self.runs {
            let log = groups.get_mut(&group).expect("a group is never forgotten");
            for (index, piece) in run.zip(&mut pieces) {
                let new = Location { segment, piece };
                segments.mark_live(new);
                segments.mark_dead(log.relocate(index, new));
            }
        }
    }
}
