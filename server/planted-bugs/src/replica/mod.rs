//! Bugs of replicas, in the inputs that they get and the effects that they have.

mod acknowledgements;
mod keep_alives;
mod reads;

use std::sync::Arc;

use server::command::{Command, LogCommand, Outcome, OutcomeKind};
use server::layers::{NoLayers, ReplicaLayer};
use server::replica::{Effects, Input, Replica, Reply};
use server::types::{LogIndex, Role};

use crate::planted::Shared;
use crate::raft_state::RaftState;
use crate::rare::RareReplica;
use crate::{Bug, RARE_BUGS};

use acknowledgements::{DroppedWrites, EarlyAcks, UncheckedErrors};
use keep_alives::{IgnoredKeepAlives, UnconfirmedKeepAlives};
use reads::{EarlyReads, LeaseReads, ReadsAlone, ReusedContext};

/// The layer in front of a replica.
pub(crate) fn layer(shared: &Arc<Shared>) -> Box<dyn ReplicaLayer> {
    let again = || Arc::clone(shared);
    match shared.bug {
        Bug::LocalReads
        | Bug::RemovedReads
        | Bug::WallClockLease
        | Bug::TickLease
        | Bug::KnockReads => Box::new(ReadsAlone::new(again())),
        Bug::ReusedReadContext => Box::new(ReusedContext::default()),
        Bug::ReadBeforeApply => Box::new(EarlyReads::default()),
        Bug::LeaseReads => Box::new(LeaseReads),
        Bug::EarlyAck => Box::new(EarlyAcks::default()),
        Bug::UncheckedError => Box::new(UncheckedErrors::default()),
        Bug::TransferAcks
        | Bug::SnapshotAcks
        | Bug::EndingAcks
        | Bug::OverloadAcks
        | Bug::LateSyncAcks => Box::new(DroppedWrites::new(again())),
        Bug::KeepAliveUnconfirmed => Box::new(UnconfirmedKeepAlives::default()),
        Bug::KeepAliveIgnored => Box::new(IgnoredKeepAlives::new(again())),
        Bug::NoRoomPassedOver => Box::new(SnapshotRoom(again())),
        Bug::DoubleVote
        | Bug::SelfDoubleCount
        | Bug::StubbornCandidate
        | Bug::VolatileLog
        | Bug::MissingFsync
        | Bug::InterruptedStart => Box::new(RaftState::new(shared.bug)),
        bug if RARE_BUGS.contains(&bug) => Box::new(RareReplica::new(shared)),
        _ => Box::new(NoLayers),
    }
}

/// Records whether there was disk space for the last snapshot.
#[derive(Debug)]
struct SnapshotRoom(Arc<Shared>);

impl ReplicaLayer for SnapshotRoom {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        match &input {
            Input::SnapshotTaken { .. } => self.0.snapshot_had_room(true),
            Input::SnapshotFailed => self.0.snapshot_had_room(false),
            _ => {}
        }
        replica.step(input);
    }
}

pub(crate) fn is_leader(replica: &Replica) -> bool {
    replica.role() == Role::Leader
}

/// Can a write be answered before it is applied? Only if the answer does not depend on the state.
pub(crate) fn has_simple_answer(command: &LogCommand) -> bool {
    matches!(command.command, Some(Command::Put(_) | Command::Delete(_)))
}

/// The answer to a write that was not applied.
pub(crate) fn fake_done_reply(replica: &Replica, index: LogIndex) -> Reply {
    let kind = OutcomeKind::Done as i32;
    let outcome = Outcome { revision: index.0, kind, ..Outcome::default() };
    Reply::Applied { term: replica.term(), outcome }
}

/// Adds later effects to earlier ones.
fn merge(effects: &mut Effects, later: Effects) {
    effects.messages.extend(later.messages);
    effects.snapshots.extend(later.snapshots);
    effects.persist.extend(later.persist);
    effects.committed.extend(later.committed);
    effects.install = later.install.or(effects.install.take());
    effects.reads.extend(later.reads);
    effects.take_snapshot |= later.take_snapshot;
    effects.replies.extend(later.replies);
}
