//! Requests to the replicas of a node, and their answers.

use server_core::command::{LogCommand, Outcome};
use server_core::replica::Rejection;
use server_core::state_machine::{Query, QueryReply};
use server_core::types::{LogIndex, Term};

/// The reason why this node did not answer a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The replica refused the request, or gave it up.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Too many requests wait for the replica. The request has had no effect.
    #[error("too many requests are waiting")]
    Busy,
    /// The node has no replica of the group. The request has had no effect.
    #[error("this node has no replica of the group")]
    NotHosted,
    /// The node is shutting down. The request has had no effect.
    #[error("the node is shutting down")]
    Stopping,
    /// The node shut down while the request was in progress.
    #[error("the node shut down before the request was answered")]
    Lost,
}

impl NodeError {
    /// Is it unknown whether a write that failed with this error took effect?
    pub fn is_indefinite(self) -> bool {
        match self {
            NodeError::Rejected(rejection) => rejection.is_indefinite(),
            NodeError::Busy | NodeError::NotHosted | NodeError::Stopping => false,
            NodeError::Lost => true,
        }
    }
}

/// The answer to a write that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteReply {
    /// The term in which the command was proposed.
    pub term: Term,
    /// The state machine's answer.
    pub outcome: Outcome,
}

/// The answer to a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadReply {
    /// The result.
    pub reply: QueryReply,
    /// The revision of the state that was read.
    pub revision: LogIndex,
}

/// The answer to the renewal of a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeptAlive {
    /// The time to live, counted from when the request was sent, in ticks of this node.
    pub ttl_ticks: u64,
    /// The time to live in milliseconds.
    pub ttl_ms: u64,
    /// The term of the leader that counts the lease's time.
    pub term: Term,
}

/// A request to the replica of a group.
#[derive(Debug, Clone, PartialEq)]
pub enum Ask {
    /// Apply a command, if this node leads.
    Write(LogCommand),
    /// Query the state linearizably, if this node leads.
    Read(Query),
    /// Query this node's state, even if it is stale.
    ReadLocal(Query),
    /// Renew a lease, if this node leads.
    KeepAlive {
        /// The lease.
        lease: u64,
    },
}

/// A successful answer to an [`Ask`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answered {
    /// A write was applied.
    Write(WriteReply),
    /// The query's result.
    Read(ReadReply),
    /// The lease was renewed.
    KeptAlive(KeptAlive),
}

impl From<KeptAlive> for Answered {
    fn from(reply: KeptAlive) -> Answered {
        Answered::KeptAlive(reply)
    }
}

impl From<WriteReply> for Answered {
    fn from(reply: WriteReply) -> Answered {
        Answered::Write(reply)
    }
}

impl From<ReadReply> for Answered {
    fn from(reply: ReadReply) -> Answered {
        Answered::Read(reply)
    }
}
