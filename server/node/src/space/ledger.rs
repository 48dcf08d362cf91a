//! A leader's account of the room on each node. Reads no clock.
//!
//! Measurements lag behind the writes, and fast clients could fill a small disk between two of
//! them. So the writes that a measurement may have missed are subtracted from its room.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use server_core::command::{Command, LogCommand, ShardStep, TxnStep};
use server_core::replica::Rejection;
use server_core::types::NodeId;

use super::room::{Room, SpaceLimit};

/// The number of this node's measurements after which a write counts as measured everywhere.
const SETTLING_MEASUREMENTS: usize = 3;

/// A leader's record of the space left for writes on the nodes that have little.
#[derive(Debug)]
pub(crate) struct SpaceLedger {
    node: NodeId,
    /// Time after which a peer's report is void.
    report_lifetime: Duration,
    rooms: BTreeMap<NodeId, Known>,
    /// Size of all writes that were admitted.
    admitted: u64,
    /// The value of `admitted` at the last measurements, oldest first.
    admitted_before: [u64; SETTLING_MEASUREMENTS],
}

#[derive(Debug, Clone, Copy)]
struct Known {
    room: Room,
    heard: Instant,
    /// The admitted bytes that `room` takes into account.
    settled: u64,
}

/// Can this command make the state larger? Sessions can, but they have limits of their own, and
/// clients need them to delete.
pub(crate) fn adds_data(command: &LogCommand) -> bool {
    match &command.command {
        Some(
            Command::Put(_)
            | Command::CompareAndSet(_)
            | Command::Append(_)
            | Command::GrantLease(_)
            | Command::Lock(_),
        ) => true,
        Some(Command::Txn(txn)) => {
            let mut steps = txn.then.iter().chain(&txn.otherwise).map(|operation| &operation.step);
            steps.any(|step| matches!(step, Some(TxnStep::Put(_) | TxnStep::Append(_))))
        }
        Some(Command::Shards(shards)) => {
            matches!(&shards.step, Some(ShardStep::Ingest(ingest)) if !ingest.keys.is_empty())
        }
        Some(
            Command::Delete(_)
            | Command::RevokeLease(_)
            | Command::Unlock(_)
            | Command::OpenSession(_)
            | Command::KeepSession(_)
            | Command::CloseSession(_),
        )
        | None => false,
    }
}

impl SpaceLedger {
    pub(crate) fn new(node: NodeId, report_lifetime: Duration) -> SpaceLedger {
        let admitted_before = [0; SETTLING_MEASUREMENTS];
        SpaceLedger { node, report_lifetime, rooms: BTreeMap::new(), admitted: 0, admitted_before }
    }

    /// Records a new measurement of this node, and forgets the reports of silent peers.
    pub(crate) fn record_measurement(&mut self, now: Instant, room: Option<Room>) {
        self.admitted_before.rotate_left(1);
        self.admitted_before[SETTLING_MEASUREMENTS - 1] = self.admitted;
        self.set_room(now, self.node, room);
        let lifetime = self.report_lifetime;
        self.rooms.retain(|_, known| now.saturating_duration_since(known.heard) < lifetime);
    }

    /// Records the space left on a node; `None` means plenty.
    pub(crate) fn set_room(&mut self, now: Instant, node: NodeId, room: Option<Room>) {
        let settled = self.admitted_before[0];
        match room {
            Some(room) => self.rooms.insert(node, Known { room, heard: now, settled }),
            None => self.rooms.remove(&node),
        };
    }

    /// The nodes whose disks have lost their reserve.
    pub(crate) fn exhausted_nodes(&self) -> Vec<NodeId> {
        self.rooms
            .iter()
            .filter(|(_, known)| known.room.is_exhausted)
            .map(|(node, _)| *node)
            .collect()
    }

    /// Counts a write of this size, or refuses it by a node's limit for which `applies` holds. A write needs some space
    /// left, but not its full size; the reserve absorbs the rest.
    pub(crate) fn admit(
        &mut self,
        bytes: u64,
        applies: impl Fn(NodeId, SpaceLimit) -> bool,
    ) -> Result<(), Rejection> {
        let voters = self.rooms.iter().filter(|(node, known)| applies(**node, known.room.limit));
        let rooms = voters.map(|(_, known)| (known.room, self.admitted - known.settled));
        let used_up = rooms.filter(|(room, unmeasured)| room.bytes <= *unmeasured);
        match used_up.map(|(room, _)| room).min_by_key(|room| room.bytes) {
            Some(Room { bytes: 0, limit, limit_bytes, .. }) => {
                Err(Rejection::AtLimit { limit: limit.name(), max: limit_bytes })
            }
            // The next measurement decides, so the client gets `BUSY` and tries again.
            Some(room) => Err(Rejection::AtLimit { limit: "room-bytes", max: room.bytes }),
            None => {
                self.admitted += bytes;
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use server_core::command::{Delete, Put, Txn, TxnOperation};

    const LIFETIME: Duration = Duration::from_secs(1);
    const FULL: Rejection = Rejection::AtLimit { limit: "disk-reserve-bytes", max: 9 };

    fn room(bytes: u64) -> Option<Room> {
        Some(Room { bytes, limit: SpaceLimit::Disk, limit_bytes: 9, is_exhausted: false })
    }

    #[test]
    fn a_full_voter_stops_writes_until_it_has_room_or_falls_silent() {
        let now = Instant::now();
        let mut ledger = SpaceLedger::new(NodeId(1), LIFETIME);
        ledger.set_room(now, NodeId(2), room(0));
        assert_eq!(ledger.admit(1, |_, _| true), Err(FULL));
        assert_eq!(ledger.admit(1, |node, _| node != NodeId(2)), Ok(()));
        ledger.set_room(now, NodeId(2), None);
        assert_eq!(ledger.admit(1, |_, _| true), Ok(()));
        ledger.set_room(now, NodeId(2), room(0));
        ledger.record_measurement(now + LIFETIME, None);
        assert_eq!(ledger.admit(1, |_, _| true), Ok(()));
    }

    #[test]
    fn writes_between_measurements_use_up_the_room() {
        let now = Instant::now();
        let mut ledger = SpaceLedger::new(NodeId(1), LIFETIME);
        ledger.record_measurement(now, room(100));
        let admitted = (0..100).filter(|_| ledger.admit(30, |_, _| true).is_ok()).count();
        assert_eq!(admitted, 4);
        for _ in 0..SETTLING_MEASUREMENTS {
            let unmeasured = Rejection::AtLimit { limit: "room-bytes", max: 100 };
            assert_eq!(ledger.admit(30, |_, _| true), Err(unmeasured));
            ledger.record_measurement(now, room(100));
        }
        assert_eq!(ledger.admit(30, |_, _| true), Ok(()));
    }

    #[test]
    fn a_transaction_adds_data_if_either_branch_does() {
        let adds = |otherwise: TxnStep| {
            let list = |step| vec![TxnOperation { step: Some(step) }];
            let then = list(TxnStep::Delete(Delete::default()));
            let txn = Txn { compare: Vec::new(), then, otherwise: list(otherwise) };
            adds_data(&LogCommand::new(0, 0, Command::Txn(txn)))
        };
        assert!(adds(TxnStep::Put(Put::default())));
        assert!(!adds(TxnStep::Get("k".into())));
    }
}
