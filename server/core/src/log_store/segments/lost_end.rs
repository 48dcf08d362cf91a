//! Finds the end of a lost log again when its files come back, as after a late mount.
//!
//! If a start finds no trailer, it marks the log with an unknown target. The promises then record
//! which trailer is missing, and every later start looks for it in all files.
//!
//! The journal that the node uses meanwhile may be gone by then: a mount hides it. So while a target
//! is unknown, the promises also record the end of each write before it is acknowledged. The replica
//! has acknowledged nothing beyond that position and the end in the missing trailer.

use std::collections::BTreeMap;

use protobuf::Message;
use raft::eraftpb::HardState;

use super::files::{FileSystem, Slot, io_error};
use super::groups::GroupLog;
use super::promises::PromiseRecord;
use super::trailer::Trailer;
use crate::log_store::{LogPosition, LogStoreError, Repair};
use crate::types::{GroupId, LogIndex, Term};

/// The protobuf field number of a `LostEnd` in a hard state of the `promises` file. The journal never has the field, so
/// an earlier version, which would not keep it up to date, drops it.
const FIELD: u32 = 105;

pub(super) type LostEnds = BTreeMap<GroupId, LostEnd>;

/// Identifies the missing trailer that would tell where a lost log ended, so that its repair gets a target.
#[derive(Debug, Clone, Copy)]
pub(super) struct LostEnd {
    /// The segment whose trailer has the end.
    segment: u64,
    /// A trailer from before this sequence number is out of date.
    durable: u64,
    /// The most recent position that the log is known to have reached.
    reached: LogPosition,
}

impl LostEnd {
    /// Removes the field from a hard state, and returns its content.
    pub(super) fn take_from(hard_state: &mut HardState) -> Option<LostEnd> {
        let numbers = hard_state.get_unknown_fields().get(FIELD)?.varint.clone();
        hard_state.mut_unknown_fields().remove(FIELD);
        let [segment, durable, index, term] = numbers[..] else { return None };
        let reached = LogPosition { index: LogIndex(index), term: Term(term) };
        Some(LostEnd { segment, durable, reached })
    }

    pub(super) fn add_to(self, hard_state: &mut HardState) {
        for number in [self.segment, self.durable, self.reached.index.0, self.reached.term.0] {
            hard_state.mut_unknown_fields().add_varint(FIELD, number);
        }
    }

    /// The recorded loss of a group, or else a loss since the `promises` file was written. `None` if that file has an
    /// unknown target but no record of the loss.
    fn of(promised: &PromiseRecord, group: GroupId) -> Option<LostEnd> {
        let (_, hard_state) = promised.groups.get(&group)?;
        let reached = match Repair::of(hard_state) {
            Some(mark) if !mark.knows_target() => return promised.lost_ends.get(&group).copied(),
            Some(mark) => mark.target,
            None => LogPosition::default(),
        };
        Some(LostEnd { segment: promised.segment, durable: promised.durable, reached })
    }

    /// Raises `reached` to this position if that is more recent. Returns whether it did.
    fn reach(&mut self, position: LogPosition) -> bool {
        let is_new = position.election_order_key() > self.reached.election_order_key();
        if is_new {
            self.reached = position;
        }
        is_new
    }
}

/// Notes a write to a log. Returns whether the `promises` file must record it.
pub(super) fn note_write(lost_ends: &mut LostEnds, group: GroupId, log: &GroupLog) -> bool {
    match lost_ends.get_mut(&group) {
        None => false,
        Some(lost) if unknown_mark(log).is_some() => lost.reach(log.last_position()),
        Some(_) => lost_ends.remove(&group).is_some(),
    }
}

/// Replaces each unknown target whose trailer is in some file. Returns the ends that are still lost.
pub(super) fn resolve(
    files: &dyn FileSystem,
    promised: &PromiseRecord,
    groups: &mut BTreeMap<GroupId, GroupLog>,
) -> Result<LostEnds, LogStoreError> {
    let mut lost_ends = LostEnds::new();
    if groups.values().all(|log| unknown_mark(log).is_none()) {
        return Ok(lost_ends);
    }
    let trailers = all_trailers(files)?;
    for (group, log) in groups {
        let Some(mark) = unknown_mark(log) else { continue };
        let Some(mut lost) = LostEnd::of(promised, *group) else { continue };
        lost.reach(log.last_position());
        let copies = trailers.iter().filter(|trailer| trailer.number == lost.segment);
        let newest = copies.max_by_key(|trailer| trailer.sequence).cloned();
        let end = newest.and_then(|trailer| trailer.ends_since(lost.durable).remove(group));
        match end.filter(|end| Repair { target: *end, ..mark }.knows_target()) {
            Some(end) => {
                lost.reach(end);
                Repair { target: lost.reached, ..mark }.mark(&mut log.hard_state);
            }
            None => drop(lost_ends.insert(*group, lost)),
        }
    }
    Ok(lost_ends)
}

fn unknown_mark(log: &GroupLog) -> Option<Repair> {
    Repair::of(&log.hard_state).filter(|mark| !mark.knows_target())
}

/// The readable trailers of all files, also of files without a head and of those set aside.
fn all_trailers(files: &dyn FileSystem) -> Result<Vec<Trailer>, LogStoreError> {
    let aside = files.folders_aside().map_err(io_error("list", files.directory()))?;
    let mut trailers = Vec::new();
    for folder in aside.iter().map(|folder| &**folder).chain([files]) {
        let names = folder.list().map_err(io_error("list", folder.directory()))?;
        let slots = names.iter().filter_map(|name| Slot::open(folder, name).ok()?);
        trailers.extend(slots.filter_map(|slot| Trailer::read(&slot).ok()?));
    }
    Ok(trailers)
}
