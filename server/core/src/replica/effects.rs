//! The effects of a replica: the actions that its driver must perform.

use raft::eraftpb;

use super::change::{MemberError, TransferError};
use crate::command::Outcome;
use crate::log_store::{LogBatch, LogPosition};
use crate::membership::Configuration;
use crate::types::{GroupId, LogIndex, NodeId, PersistNumber, RequestId, Term};

/// The actions to perform since the last call of `take_effects`. Each list is in order.
#[derive(Debug, Default)]
pub struct Effects {
    /// Messages to send to the node `to`, at any time.
    pub messages: Vec<eraftpb::Message>,
    /// Messages to send together with the files of their snapshots.
    pub snapshots: Vec<SendSnapshot>,
    /// Batches to write to the log store, in order.
    pub persist: Vec<Persist>,
    /// Entries to apply, in order.
    pub committed: Vec<CommittedEntry>,
    /// A snapshot to install after `committed`.
    pub install: Option<InstallSnapshot>,
    /// Reads to answer after `install`, from a state that contains everything that was reported as
    /// applied.
    pub reads: Vec<RequestId>,
    /// Is a snapshot to be taken after `install`? Its result must be reported with
    /// [`super::Input::SnapshotTaken`] or [`super::Input::SnapshotFailed`], and no other one is
    /// requested before that.
    pub take_snapshot: bool,
    /// Answers to requests.
    pub replies: Vec<(RequestId, Reply)>,
}

/// A batch of changes to the log store, to be written in the order of the fields.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Persist {
    /// The number for [`super::Input::Persisted`].
    pub number: PersistNumber,
    /// Delete all entries. The log continues after this position.
    pub reset: Option<LogPosition>,
    /// Term, vote and commit index, if they changed.
    pub hard_state: Option<eraftpb::HardState>,
    /// New entries. They replace all entries from the first one's index on.
    pub entries: Vec<eraftpb::Entry>,
    /// The last entry that may be compacted.
    pub compact: Option<LogPosition>,
    /// Whether the batch must be synced before it is reported as persisted. If not, losing it does no harm.
    pub must_sync: bool,
}

impl Persist {
    /// The changes in the form that the log store writes for `group`.
    pub fn into_batch(self, group: GroupId) -> LogBatch {
        let Persist { reset, hard_state, entries, compact, number: _, must_sync: _ } = self;
        LogBatch { group, reset, hard_state, entries, compact }
    }
}

/// A snapshot for a follower that needs entries which were compacted.
#[derive(Debug, Clone, PartialEq)]
pub struct SendSnapshot {
    /// The receiver.
    pub to: NodeId,
    /// The Raft message for the receiver's replica, delivered once all files have arrived.
    pub message: eraftpb::Message,
    /// The position of a snapshot that was reported with [`super::Input::SnapshotTaken`]. If it was
    /// deleted meanwhile, the transfer has failed.
    pub position: LogPosition,
}

/// A snapshot from a leader that must be installed.
///
/// The installation is atomic and durable: after a crash the store has the old state or the new
/// one, and the new one remembers that it was installed at `position`, until the next installation.
/// The log is reset only after the installation was reported, and until then the replica holds back
/// all batches. So a crash leaves one of three things: the old state and the old log; the new state
/// and the old log, which [`super::Replica::new`] resets; or the new state and the new log.
/// log, which [`super::Replica::new`] resets; or the new state and the new log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstallSnapshot {
    /// The last entry that the snapshot contains.
    pub position: LogPosition,
    /// The group's configuration as of that entry.
    pub configuration: Configuration,
}

/// An entry that is committed and durable on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedEntry {
    /// Its log index.
    pub index: LogIndex,
    /// The term in which it was proposed.
    pub term: Term,
    /// An encoded [`crate::command::LogCommand`]; empty for the first entry of a leader and for a
    /// configuration change.
    pub data: bytes::Bytes,
    /// The group's new configuration, if the entry changes it.
    pub configuration: Option<Configuration>,
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Reply {
    /// The command was applied.
    Applied {
        /// The term in which it was proposed.
        term: Term,
        /// The state machine's answer.
        outcome: Outcome,
    },
    /// The lease was renewed.
    KeptAlive {
        /// The time to live, in ticks of this replica, counted from when the request was sent.
        ttl_ticks: u64,
        /// The time to live in milliseconds.
        ttl_ms: u64,
    },
    /// The change of members is complete.
    MembersChanged {
        /// The configuration in force.
        configuration: Configuration,
    },
    /// Another replica leads now.
    LeaderTransferred {
        /// The new leader.
        leader: NodeId,
    },
    /// A snapshot was taken.
    SnapshotTaken {
        /// The last entry that the snapshot contains.
        position: LogPosition,
    },
    /// The request was refused, or its outcome is unknown.
    Rejected(Rejection),
}

/// The reason why a request has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Rejection {
    /// This replica does not lead.
    #[error("not the leader")]
    NotLeader {
        /// The known leader.
        leader: Option<NodeId>,
    },
    /// Leadership is being handed over, or too much is not committed yet.
    #[error("too many requests are waiting")]
    Busy,
    /// A limit on waiting requests or on stored items is reached.
    #[error("the limit {limit} of {max} is reached")]
    AtLimit {
        /// The name of the limit, such as `proposals`.
        limit: &'static str,
        /// The value of the limit.
        max: u64,
    },
    /// Another leader's entry was committed at the proposal's index.
    #[error("the log entry was overwritten")]
    Overwritten,
    /// Leadership was lost before the outcome was known.
    #[error("leadership was lost before the entry was committed")]
    Uncertain,
    /// The request timed out.
    #[error("no answer in time")]
    Timeout,
    /// A member's version does not support the command yet.
    #[error(
        "a member of the group has an older version, which does not know this\n\
         hint: bring all nodes to the same version, and run `finish-upgrade` on each"
    )]
    NotUnderstood,
    /// The lease has ended, is about to end, or never existed.
    #[error("the lease does not exist")]
    LeaseNotFound,
    /// The command would add a key or a lock to a lease that has reached its size limit.
    #[error(
        "the names of the lease's keys and locks have reached their limit\n\
         hint: use another lease, or delete keys of this one"
    )]
    LeaseFull,
    /// The transaction would read more than its limit allows.
    #[error(
        "the transaction would read more than {max} bytes\n\
         hint: split it into transactions with fewer large values"
    )]
    ReadsTooMuch {
        /// The limit.
        max: u64,
    },
    /// The change of members was refused.
    #[error(transparent)]
    Members(#[from] MemberError),
    /// Leadership was not transferred.
    #[error(transparent)]
    Transfer(#[from] TransferError),
    /// The snapshot could not be taken.
    #[error("the snapshot could not be taken\nhint: the server's log says why")]
    SnapshotFailed,
}

impl Rejection {
    /// Is it unknown whether a write with this answer took effect? (Reads never have an effect.)
    pub fn is_indefinite(self) -> bool {
        match self {
            Rejection::NotLeader { .. }
            | Rejection::Busy
            | Rejection::AtLimit { .. }
            | Rejection::Overwritten
            | Rejection::LeaseNotFound
            | Rejection::LeaseFull
            | Rejection::ReadsTooMuch { .. }
            | Rejection::NotUnderstood
            | Rejection::Members(_)
            | Rejection::Transfer(_)
            | Rejection::SnapshotFailed => false,
            Rejection::Uncertain | Rejection::Timeout => true,
        }
    }
}
