//! The room for the addition of a group, during which the keys of one source exist twice.
//!
//! An addition does not begin if that copy cannot fit. Once the new group serves keys, the addition
//! cannot be cancelled, and only its progress frees the space of the copies. From then on the quota
//! does not stop them. The reserve of the disk does.

use std::time::Duration;

use server_core::command::{Command, LogCommand};
use tokio::sync::watch;

use super::room::{Room, SpaceLimit};

/// The facts about disk space for adding a group, which the core thread and the coordinator of one node share.
#[derive(Debug, Default)]
pub struct AdditionSpace(watch::Sender<Facts>);

#[derive(Debug, Default)]
struct Facts {
    /// The number of measurements so far.
    measurements: u64,
    room: Option<Room>,
    largest_state_bytes: u64,
    is_irreversible: bool,
}

/// A node lacks the disk space for another group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "out of space: moving keys to a new group takes about {needed_bytes} bytes, and {} leaves room \
     for {} on this node\nhint: delete keys or make room, and try again",
    .room.limit.name(), .room.bytes
)]
pub struct Shortage {
    pub(crate) needed_bytes: u64,
    pub(crate) room: Room,
}

impl AdditionSpace {
    /// Records a measurement of this node.
    pub(crate) fn record_measurement(&self, room: Option<Room>, largest_state_bytes: u64) {
        self.0.send_modify(|facts| {
            facts.measurements += 1;
            facts.room = room;
            facts.largest_state_bytes = largest_state_bytes;
        });
    }

    /// Records whether a group is being added that serves keys already.
    pub(crate) fn set_irreversible(&self, is_irreversible: bool) {
        self.0.send_modify(|facts| facts.is_irreversible = is_irreversible);
    }

    /// Refuses to add a group to so many, if this node has no room for the keys of one source.
    ///
    /// Waits for a measurement that includes every write applied before the call. After `timeout`,
    /// the last measurement decides.
    pub async fn check(&self, groups: usize, timeout: Duration) -> Result<(), Shortage> {
        let mut updates = self.0.subscribe();
        // The next measurement may have begun before this call.
        let fresh = updates.borrow().measurements + 2;
        let measured = updates.wait_for(|facts| facts.measurements >= fresh);
        drop(tokio::time::timeout(timeout, measured).await);
        let facts = self.0.borrow();
        let needed_bytes = facts.largest_state_bytes / (groups as u64 + 1);
        let short = facts.room.filter(|room| room.bytes <= needed_bytes);
        short.map_or(Ok(()), |room| Err(Shortage { needed_bytes, room }))
    }

    /// The limit that does not apply to this command, if there is one.
    pub(crate) fn waived_limit(&self, command: &LogCommand) -> Option<SpaceLimit> {
        let moves_keys = matches!(command.command, Some(Command::Shards(_)));
        (moves_keys && self.0.borrow().is_irreversible).then_some(SpaceLimit::Quota)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(bytes: u64) -> Option<Room> {
        Some(Room { bytes, limit: SpaceLimit::Quota, limit_bytes: 100, is_exhausted: false })
    }

    #[tokio::test]
    async fn a_measurement_that_began_after_the_request_decides() {
        let space = AdditionSpace::default();
        space.record_measurement(room(90), 10);
        let measure = async {
            space.record_measurement(room(80), 20);
            tokio::task::yield_now().await;
            space.record_measurement(room(10), 90);
        };
        let check = space.check(2, Duration::from_secs(60));
        let (checked, ()) = tokio::join!(biased; check, measure);
        assert_eq!(checked.unwrap_err().needed_bytes, 30);
    }

    #[tokio::test]
    async fn the_last_measurement_decides_after_the_timeout() {
        let space = AdditionSpace::default();
        space.record_measurement(room(10), 90);
        assert_eq!(space.check(2, Duration::ZERO).await.unwrap_err().needed_bytes, 30);
    }
}
