//! The status of a replica and of its group's members.

use std::sync::Arc;

use crate::log_store::LogPosition;
use crate::types::{LogIndex, NodeId, Role, Term};

/// The status of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// This replica.
    pub id: NodeId,
    /// Its role.
    pub role: Role,
    /// Its term.
    pub term: Term,
    /// The known leader.
    pub leader: Option<NodeId>,
    /// The commit index.
    pub committed: LogIndex,
    /// The last entry that the state machine applied.
    pub applied: LogIndex,
    /// The last durable entry.
    pub persisted: LogIndex,
    /// The first entry in the log, or the index of the next one if the log is empty.
    pub first_index: LogIndex,
    /// The last entry.
    pub last_index: LogIndex,
    /// Size of the entries in memory (bytes).
    pub log_bytes: u64,
    /// The newest snapshot.
    pub snapshot: Option<LogPosition>,
    /// The voters, ascending; during a joint change those of both configurations.
    pub voters: Vec<NodeId>,
    /// All members, ascending, at most one tick old.
    pub members: Arc<Vec<MemberStatus>>,
    /// Was this replica removed from its group? It knows that from its log, or from the leader.
    pub removed: bool,
}

impl ReplicaStatus {
    /// Does the replica follow its group? A replica that was removed still names a leader, but gets
    /// no more entries.
    pub fn is_up_to_date(&self) -> bool {
        self.leader.is_some() && !self.removed
    }
}

/// The status of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's node id.
    pub node: NodeId,
    /// Its address, `host:port`; empty if the group was started without addresses.
    pub address: String,
    /// Its role in the current configuration.
    pub role: MemberRole,
    /// Its replication progress, which only the leader knows.
    pub progress: Option<MemberProgress>,
}

/// The replication progress of a member, as the leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberProgress {
    /// The last entry that the member is known to have.
    pub match_index: LogIndex,
    /// The number of entries that it may lack.
    pub lag: u64,
    /// Did it send a message within an election timeout?
    pub active: bool,
    /// Is a snapshot being sent to it?
    pub snapshot: bool,
}

/// The role of a member in its group's configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MemberRole {
    /// The voter that leads.
    Leader,
    /// A voter.
    Voter,
    /// A voter in the new configuration of a change in progress.
    IncomingVoter,
    /// A voter only until the change in progress is complete.
    OutgoingVoter,
    /// A member that follows the log without a vote.
    Learner,
}

impl MemberRole {
    /// The name in lists of members, such as `outgoing voter`.
    pub fn name(self) -> &'static str {
        match self {
            MemberRole::Leader => "leader",
            MemberRole::Voter => "voter",
            MemberRole::IncomingVoter => "incoming voter",
            MemberRole::OutgoingVoter => "outgoing voter",
            MemberRole::Learner => "learner",
        }
    }
}
