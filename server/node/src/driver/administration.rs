//! Requests of operators to a group.

use server_core::log_store::LogPosition;
use server_core::membership::Configuration;
use server_core::replica::{Input, MemberChange};
use server_core::types::{NodeId, RequestId};
use tokio::sync::oneshot;

use super::messages::NodeError;

/// An admin request to a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Administer {
    /// Change the members, if this node leads. Answered when the change is complete.
    ChangeMembers {
        /// The change.
        change: MemberChange,
        /// Ticks after which the answer is a timeout. The change itself goes on.
        timeout_ticks: u64,
    },
    /// Hand leadership over, if this node leads. Answered when the new leader is known.
    TransferLeader {
        /// The new leader; none: the voter with the longest log.
        to: Option<NodeId>,
    },
    /// Take a snapshot of this node's state now.
    TakeSnapshot,
}

/// The answer to an [`Administer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Administered {
    /// The configuration in force.
    Members(Configuration),
    /// The new leader.
    Leader(NodeId),
    /// The last entry in the snapshot.
    Snapshot(LogPosition),
}

/// Sends the answer to the operator.
pub(super) type AdministerReply = oneshot::Sender<Result<Administered, NodeError>>;

impl Administer {
    pub(super) fn into_input(self, request: RequestId) -> Input {
        match self {
            Administer::ChangeMembers { change, timeout_ticks } => {
                Input::ChangeMembers { request, change, timeout_ticks }
            }
            Administer::TransferLeader { to } => Input::TransferLeader { request, to },
            Administer::TakeSnapshot => Input::TakeSnapshot { request },
        }
    }
}
