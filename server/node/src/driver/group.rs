//! Tasks and completions that the threads send each other, and the errors of adding and removing
//! groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use raft::eraftpb::Entry;
use server_core::command::LogCommand;
use server_core::log_store::{Fragments, LogPosition, LogStoreError, RecoveredLog, StoredLog};
use server_core::membership::Configuration;
use server_core::replica::{AppliedEntry, AppliedState, CommittedEntry, Persist};
use server_core::snapshot::{ReceivedSnapshot, SnapshotSource, SnapshotStaging};
use server_core::state_machine::{
    Compacted, LeaseChange, ScrubProgress, ScrubStep, StateMachineError, StateSize,
};
use server_core::types::{GroupId, LogIndex, NodeId, PersistNumber};
use server_core::watch::WatchHub;
use tokio::sync::oneshot;

use super::inbox::PendingRead;
use super::messages::WriteReply;
use super::reply_to::ReplyTo;

/// The reason why a group was not added to the node, or not removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The node has a replica of the group already.
    #[error("this node has a replica of group {} already", .0.0)]
    Hosted(GroupId),
    /// The node has no replica of the group.
    #[error("this node has no replica of group {}", .0.0)]
    NotHosted(GroupId),
    /// The group is being added or removed.
    #[error("group {} is being added or removed\nhint: try again in a moment", .0.0)]
    Changing(GroupId),
    /// Too many groups wait to be added or removed.
    #[error("{max} groups wait to be added or removed already")]
    Busy {
        /// The limit.
        max: usize,
    },
    /// The node has no room for another group.
    #[error("a node has no room for more than {max} groups")]
    TooMany {
        /// The limit.
        max: usize,
    },
    /// The stores or the consensus engine refused the group. Nothing of it is left on the node.
    #[error("add group {}: {reason}", .group.0)]
    Failed {
        /// The group.
        group: GroupId,
        /// The error message of the store or engine.
        reason: String,
    },
    /// The node shut down before it was done.
    #[error("the node is shutting down")]
    Stopping,
}

/// Sends the result of a change to its caller.
pub(super) type ChangeReply = oneshot::Sender<Result<(), GroupError>>;

/// A change of the hosted groups.
#[derive(Debug)]
pub(super) enum GroupChange {
    Add { group: GroupId, configuration: Configuration, reply: ChangeReply },
    Remove { group: GroupId, reply: ChangeReply },
}

/// A task for the log thread. Tasks are performed in order.
#[derive(Debug)]
pub(super) enum LogTask {
    /// Writes the batches of one turn, of all groups.
    Write(Vec<(GroupId, Persist)>),
    /// Like `Write`, but with a sync even if the batches or the settings ask for none.
    WriteDurably(Vec<(GroupId, Persist)>),
    /// Creates the log of a new group.
    Add { group: GroupId, configuration: Configuration },
    /// Deletes the log of a group.
    Remove { group: GroupId },
    /// Reads a page of entries that are not in memory.
    Read { group: GroupId, first: LogIndex },
    /// Verifies the next part of the log's files.
    Scrub { bytes_max: u64 },
    /// Reads the next entries of these groups from the files that were set aside.
    ReadFragments(BTreeMap<GroupId, LogIndex>),
    /// Deletes the files of the log that were set aside.
    DiscardSetAside,
}

/// A task for the apply thread. The tasks of one group are performed in order.
#[derive(Debug)]
pub(super) enum ApplyTask {
    /// Applies entries. `bytes`: their size in memory. `urgent`: is a request waiting for the
    /// result?
    Entries { group: GroupId, entries: Vec<CommittedEntry>, bytes: usize, urgent: bool },
    /// Finds out whether a write would read more than its limit, from the state at that point.
    DryRun(Box<UnproposedWrite>),
    /// Answers reads from the state at that point, which must have reached the index and the term of `least`.
    Reads { group: GroupId, reads: Vec<PendingRead>, least: LogPosition },
    /// Replaces the state by a snapshot.
    Install { group: GroupId, received: ReceivedSnapshot },
    /// Takes a snapshot of the state at that point. `first` is the group's first configuration.
    TakeSnapshot { group: GroupId, first: Configuration },
    /// Reports the sizes of all states.
    Measure,
    /// Compacts a part of the state, given `free_bytes` of free disk space.
    Compact { group: GroupId, from: Option<Bytes>, free_bytes: u64 },
    /// Removes all snapshots but the newest. Afterwards `retained` are kept again.
    DropOldSnapshots { group: GroupId, retained: usize },
    /// Verifies the next part of a state and its snapshots.
    Scrub { group: GroupId, step: ScrubStep },
    /// Verifies the small files of the data directory.
    ScrubFiles,
    /// Ends the process, so that its next start repairs the log and these states.
    EndForRepair(Vec<GroupId>),
    /// Opens an empty state.
    Add { group: GroupId },
    /// Deletes the states that were set aside.
    DiscardSetAside,
    /// Closes and deletes a state.
    Remove { group: GroupId },
}

/// A write of a client that is not in the log yet.
#[derive(Debug)]
pub(super) struct UnproposedWrite {
    pub(super) group: GroupId,
    pub(super) command: LogCommand,
    pub(super) reply: ReplyTo<WriteReply>,
}

impl UnproposedWrite {
    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        size_of::<UnproposedWrite>() + prost::Message::encoded_len(&self.command)
    }
}

/// The result of a task, for the core thread.
#[derive(Debug)]
pub(super) enum Completion {
    /// All batches of these groups up to these numbers are durable, and the log store says this
    /// of their logs. `bytes`: their size.
    Persisted {
        numbers: Vec<(GroupId, PersistNumber, Option<StoredLog>)>,
        bytes: usize,
    },
    /// The group's state machine has applied all entries up to `index`. `bytes`: their size.
    Applied {
        group: GroupId,
        index: LogIndex,
        entries: Vec<AppliedEntry>,
        leases: Vec<LeaseChange>,
        bytes: usize,
    },
    DryRun {
        write: Box<UnproposedWrite>,
        reads_too_much: bool,
    },
    /// Backpressure: the apply thread waits until this is dropped.
    Awaited(std::sync::mpsc::Sender<()>),
    Scrubbed(ScrubProgress),
    Installed {
        group: GroupId,
        position: LogPosition,
        leases: Vec<LeaseChange>,
    },
    /// A snapshot was taken. `snapshots` are all that are kept, newest first.
    SnapshotTaken {
        group: GroupId,
        snapshots: Vec<Arc<dyn SnapshotSource>>,
    },
    SnapshotFailed {
        group: GroupId,
    },
    SnapshotSent {
        group: GroupId,
        to: NodeId,
        position: LogPosition,
        ok: bool,
    },
    Measured(BTreeMap<GroupId, StateSize>),
    Compacted(Compacted),
    /// A page of the log was read. It is empty if the entries were compacted meanwhile.
    LogRead {
        group: GroupId,
        first: LogIndex,
        entries: Vec<Entry>,
    },
    FragmentsRead(Fragments),
    LogAdded {
        group: GroupId,
        result: Result<RecoveredLog, LogStoreError>,
    },
    StateAdded {
        group: GroupId,
        result: Result<Box<AddedState>, StateMachineError>,
    },
    LogRemoved {
        group: GroupId,
    },
    StateRemoved {
        group: GroupId,
    },
}

/// The state machine of a group that is being added.
#[derive(Debug)]
pub(super) struct AddedState {
    pub(super) state: AppliedState,
    pub(super) watches: WatchHub,
    /// The snapshots that are kept, newest first.
    pub(super) snapshots: Vec<Arc<dyn SnapshotSource>>,
    /// The staging area for received snapshots.
    pub(super) staging: Arc<dyn SnapshotStaging>,
}

/// Approximate size of a batch in memory.
pub(super) fn persist_bytes(persist: &Persist) -> usize {
    64 + persist.entries.iter().map(|entry| 64 + entry.data.len()).sum::<usize>()
}

/// Approximate size of committed entries in memory.
pub(super) fn committed_bytes(entries: &[CommittedEntry]) -> usize {
    entries.iter().map(|entry| 64 + entry.data.len()).sum()
}
