//! Changes of a group's members and leader, and the reasons why they may be refused.

use crate::types::NodeId;

/// A change of a group's members.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum MemberChange {
    /// Add a member that follows the log without a vote.
    Add {
        /// The new member.
        node: NodeId,
        /// Its address, `host:port`.
        address: String,
        /// If false, the learner becomes a voter when it has caught up, and the change is complete
        /// only then.
        stay_learner: bool,
    },
    /// Make a learner a voter. It must have caught up.
    Promote {
        /// The learner.
        node: NodeId,
    },
    /// Make a voter a learner.
    Demote {
        /// The voter.
        node: NodeId,
    },
    /// Remove a member.
    Remove {
        /// The member.
        node: NodeId,
    },
    /// Change the address of a member.
    Update {
        /// The member.
        node: NodeId,
        /// Its new address, `host:port`.
        address: String,
    },
    /// Replace a member by a new one, in one step, when the new one has caught up.
    Replace {
        /// The member that leaves. It may be down.
        old: NodeId,
        /// The new member.
        new: NodeId,
        /// The new member's address, `host:port`.
        address: String,
    },
}

/// The reason why a change of members was refused. Nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum MemberError {
    /// A node in mode single has no other members.
    #[error(
        "the node runs in mode single, where a group has one member\n\
         hint: start it with --mode replicated; it keeps its data"
    )]
    SingleMode,
    /// The node is not a member.
    #[error("node {0} is not a member")]
    NotAMember(NodeId),
    /// The node is a member already.
    #[error("node {0} is a member already\nhint: a node that lost its data is removed first")]
    AlreadyMember(NodeId),
    /// The node is a voter already.
    #[error("node {0} is a voter already")]
    AlreadyVoter(NodeId),
    /// The node is a learner already.
    #[error("node {0} is a learner already")]
    AlreadyLearner(NodeId),
    /// The group would have no voter left.
    #[error("node {0} is the last voter")]
    LastVoter(NodeId),
    /// The learner is too far behind, and would slow the group down as a voter.
    #[error("node {node} is {lag} entries behind\nhint: try again when it has caught up")]
    LearnerLags {
        /// The learner.
        node: NodeId,
        /// The number of entries by which it is behind the leader.
        lag: u64,
    },
    /// Too few of the new voters are reachable.
    #[error(
        "only {active} of the {voters} voters that it leads to answer\n\
         hint: bring nodes back, or add new ones, before removing others"
    )]
    WouldLoseQuorum {
        /// Voters that sent a message lately.
        active: usize,
        /// Voters after the change.
        voters: usize,
    },
    /// Another change is in progress.
    #[error("another change of members is under way\nhint: try again when it is complete")]
    ChangeInProgress,
    /// The group has the maximal number of members.
    #[error("a group has at most {0} members")]
    TooManyMembers(usize),
    /// Node ids start at 1.
    #[error("node 0 does not exist")]
    NodeZero,
}

/// The reason why leadership was not transferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum TransferError {
    /// The node has no vote, so it cannot lead.
    #[error("node {0} is not a voter")]
    NotAVoter(NodeId),
    /// No other voter is reachable.
    #[error("there is no other voter that answers")]
    NoCandidate,
    /// Another transfer is in progress.
    #[error("leadership is being handed over already")]
    InProgress,
    /// The node did not take over in time. This replica still leads.
    #[error("node {0} did not take over in time")]
    Aborted(NodeId),
    /// Another node leads now.
    #[error("node {leader} leads now, instead of node {wanted}")]
    Other {
        /// The node that should lead.
        wanted: NodeId,
        /// The node that leads.
        leader: NodeId,
    },
}
