//! The mark of a log that may lack entries which its replica has acknowledged.
//!
//! The mark must be as durable as the vote, so it is a part of the hard state: a protobuf field
//! that raft-rs does not know. `consensus/repair.rs` has the rules for a replica with this mark.

use protobuf::Message;
use raft::eraftpb::HardState;

use super::{LogBatch, LogPosition, LogStore, LogStoreError};
use crate::types::{GroupId, LogIndex, Term};

/// Numbers of the fields in a hard state.
const TARGET_INDEX: u32 = 101;
const TARGET_TERM: u32 = 102;
const IS_DAMAGE: u32 = 103;

/// The mark in a hard state that says that the log must be completed from the peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Repair {
    /// The replica has acknowledged nothing beyond this position. If the end of the lost log is
    /// unknown, this is the greatest index in the replica's term.
    pub target: LogPosition,
    /// The reason why entries may be missing.
    pub cause: Cause,
}

/// The reason why entries may be missing from a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// Either a power loss or damage could explain the missing entries.
    Doubt,
    /// Synced data is gone.
    Damage,
}

impl Repair {
    /// A repair for a log whose lost end may be anywhere up to the end of this term.
    pub(crate) fn up_to_end_of(term: Term, cause: Cause) -> Repair {
        Repair { target: LogPosition { index: LogIndex(u64::MAX), term }, cause }
    }

    /// The mark in a hard state, if it has one.
    pub fn of(hard_state: &HardState) -> Option<Repair> {
        let field = |number| hard_state.get_unknown_fields().get(number)?.varint.last().copied();
        let index = LogIndex(field(TARGET_INDEX)?);
        let term = Term(field(TARGET_TERM)?);
        let cause = if field(IS_DAMAGE)? == 0 { Cause::Doubt } else { Cause::Damage };
        Some(Repair { target: LogPosition { index, term }, cause })
    }

    /// Makes this the mark of a hard state.
    pub fn mark(self, hard_state: &mut HardState) {
        Repair::unmark(hard_state);
        let fields = hard_state.mut_unknown_fields();
        fields.add_varint(TARGET_INDEX, self.target.index.0);
        fields.add_varint(TARGET_TERM, self.target.term.0);
        fields.add_varint(IS_DAMAGE, u64::from(self.cause == Cause::Damage));
    }

    /// Removes the mark of a hard state.
    pub(crate) fn unmark(hard_state: &mut HardState) {
        let fields = hard_state.mut_unknown_fields();
        [TARGET_INDEX, TARGET_TERM, IS_DAMAGE].into_iter().for_each(|field| fields.remove(field));
    }

    /// Merges this repair with an earlier, unfinished one.
    pub(crate) fn merged_with(self, earlier: Option<Repair>) -> Repair {
        let Some(earlier) = earlier else { return self };
        let target = if earlier.is_covered_by(self.target) { self.target } else { earlier.target };
        Repair { target, cause: self.cause.max(earlier.cause) }
    }

    /// Is a log that ends here at least as up to date as the lost one (Raft §5.4.1)?
    pub fn is_covered_by(self, end: LogPosition) -> bool {
        end.election_order_key() >= self.target.election_order_key()
    }

    /// Is the end of the lost log known?
    pub(crate) fn knows_target(self) -> bool {
        self.target.index.0 != u64::MAX
    }
}

/// Empties and marks a log that does not begin at the first entry, as earlier versions did after the
/// loss of a state. That may destroy the last copy of an entry, so the store does not call it.
pub fn prepare_for_empty_state(
    log: &mut dyn LogStore,
    group: GroupId,
) -> Result<(), LogStoreError> {
    let end = log.load_end(group, LogIndex(u64::MAX), 0)?;
    let last = end.last_position();
    if last.index.0 == 0 || !log.read(group, LogIndex(1), 0)?.is_empty() {
        return Ok(());
    }
    let mut hard_state = HardState { commit: 0, ..end.hard_state };
    let repair = Repair { target: last, cause: Cause::Damage };
    repair.merged_with(Repair::of(&hard_state)).mark(&mut hard_state);
    let reset = Some(LogPosition::default());
    let hard_state = Some(hard_state);
    log.write(&[LogBatch { group, reset, hard_state, ..LogBatch::default() }], true)
}
