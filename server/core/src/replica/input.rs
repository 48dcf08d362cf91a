//! The inputs of a replica.

use raft::eraftpb;

use super::change::MemberChange;
use crate::command::{LogCommand, Outcome};
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::state_machine::LeaseChange;
use crate::types::{LogIndex, NodeId, PersistNumber, RequestId, Term};

/// One input, for one call of `step`.
#[derive(Debug, Clone)]
pub enum Input {
    /// One tick of the driver's monotonic clock passed.
    Tick,
    /// The group has been idle for a moment, which allows work that is not urgent: a leader sends
    /// its followers the commit index, if no entries have carried it. See
    /// [`super::Replica::awaits_idle`].
    Idle,
    /// A message of a peer arrived. A message with a snapshot is an input once all files of the
    /// snapshot have arrived. If no [`super::Effects::install`] follows, the files can be deleted.
    Message(eraftpb::Message),
    /// A client's write.
    Write {
        /// The id for the reply.
        request: RequestId,
        /// The command to apply.
        command: LogCommand,
    },
    /// A client's linearizable read.
    Read {
        /// The id for [`super::Effects::reads`], or for the reply if the read is rejected.
        request: RequestId,
    },
    /// A client's request to renew a lease.
    KeepAlive {
        /// The id for the reply.
        request: RequestId,
        /// The lease: the log index of its grant.
        lease: u64,
    },
    /// An operator's change of members. The reply comes when the change is complete.
    ChangeMembers {
        /// The id for the reply.
        request: RequestId,
        /// The change.
        change: MemberChange,
        /// Ticks after which the reply is a timeout. The change itself goes on.
        timeout_ticks: u64,
    },
    /// An operator's transfer of leadership. The reply comes when the new leader is known.
    TransferLeader {
        /// The id for the reply.
        request: RequestId,
        /// The new leader; none: the voter with the longest log.
        to: Option<NodeId>,
    },
    /// An operator's request to take a snapshot now.
    TakeSnapshot {
        /// The id for the reply.
        request: RequestId,
    },
    /// Every batch up to this one is durable.
    Persisted(PersistNumber),
    /// The state machine has applied everything up to `index`.
    Applied {
        /// The last applied entry.
        index: LogIndex,
        /// The answers of the commands, in log order.
        entries: Vec<AppliedEntry>,
        /// The leases that were granted and that ended, in log order.
        leases: Vec<LeaseChange>,
    },
    /// A snapshot was installed and is durable; see [`super::InstallSnapshot`].
    Installed {
        /// The snapshot's position.
        position: LogPosition,
        /// The existing leases in the snapshot, as granted.
        leases: Vec<LeaseChange>,
    },
    /// A snapshot of this replica's state was taken and is durable.
    SnapshotTaken {
        /// The last entry that the snapshot contains.
        position: LogPosition,
        /// The group's configuration as of that entry.
        configuration: Configuration,
    },
    /// A snapshot could not be taken.
    SnapshotFailed,
    /// A snapshot was sent, or could not be. Must be reported for every [`super::SendSnapshot`].
    SnapshotSent {
        /// The receiver.
        to: NodeId,
        /// The last entry that the snapshot contains.
        position: LogPosition,
        /// Has the receiver got all files?
        ok: bool,
    },
    /// Messages to this peer could not be sent.
    Unreachable(NodeId),
}

/// The state machine's answer to a committed command.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AppliedEntry {
    /// Its log index.
    pub index: LogIndex,
    /// The term in which it was proposed.
    pub term: Term,
    /// The answer.
    pub outcome: Outcome,
}
