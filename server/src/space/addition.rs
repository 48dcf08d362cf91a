//! The room for the addition of a group, during which the keys of one source exist twice.
//!
//! An addition does not begin if that copy cannot fit. Once the new group serves keys, the addition
//! cannot be cancelled, and only its progress frees the space of the copies. From then on the quota
//! does not stop them. The reserve of the disk does.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::room::{Room, SpaceLimit};
use crate::command::{Command, LogCommand};

/// The facts that the core thread and the coordinator of one node share.
#[derive(Debug, Default)]
pub(crate) struct AdditionSpace(Mutex<Facts>);

#[derive(Debug, Default)]
struct Facts {
    room: Option<Room>,
    largest_state_bytes: u64,
    is_irreversible: bool,
}

/// A node lacks the room for another group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "out of space: moving keys to a new group takes about {needed_bytes} bytes, and {} leaves room \
     for {} on this node\nhint: delete keys or make room, and try again",
    .room.limit.name(), .room.bytes
)]
pub(crate) struct Shortage {
    pub(crate) needed_bytes: u64,
    pub(crate) room: Room,
}

impl AdditionSpace {
    /// Records a measurement of this node.
    pub(crate) fn measured(&self, room: Option<Room>, largest_state_bytes: u64) {
        let mut facts = self.facts();
        facts.room = room;
        facts.largest_state_bytes = largest_state_bytes;
    }

    /// Records whether a group is being added that serves keys already.
    pub(crate) fn set_irreversible(&self, is_irreversible: bool) {
        self.facts().is_irreversible = is_irreversible;
    }

    /// Refuses to add a group to so many, if this node has no room for the keys of one source.
    pub(crate) fn check(&self, groups: usize) -> Result<(), Shortage> {
        let facts = self.facts();
        let needed_bytes = facts.largest_state_bytes / (groups as u64 + 1);
        let short = facts.room.filter(|room| room.bytes <= needed_bytes);
        short.map_or(Ok(()), |room| Err(Shortage { needed_bytes, room }))
    }

    /// The limit that does not apply to this command, if there is one.
    pub(crate) fn waived_limit(&self, command: &LogCommand) -> Option<SpaceLimit> {
        let moves_keys = matches!(command.command, Some(Command::Shards(_)));
        (moves_keys && self.facts().is_irreversible).then_some(SpaceLimit::Quota)
    }

    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
