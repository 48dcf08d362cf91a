//! A transfer of a snapshot: its options, its receiver and its errors.

use std::sync::Arc;
use std::time::Duration;

use raft::eraftpb;
use server_core::snapshot::{SnapshotError, SnapshotSource};
use server_core::types::{GroupId, NodeId};
use tokio::task::JoinError;
use tonic::{Code, Status};

/// Options for sending snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransferOptions {
    /// Size of a chunk in bytes, at most 1 MiB.
    pub chunk_bytes: usize,
    /// Maximum number of concurrent transfers, to all peers together.
    pub transfers_max: usize,
    /// Time that a transfer may wait for others to end.
    pub turn_timeout: Duration,
    /// Maximum number of attempts of one transfer. Each resumes where the last one ended.
    pub attempts_max: u32,
    /// The backoff after the first failed attempt. It doubles with each failure, up to `backoff_max`.
    pub backoff_min: Duration,
    /// The longest backoff between two attempts.
    pub backoff_max: Duration,
    /// Time limit for connecting, for an answer, and for sending a chunk.
    pub step_timeout: Duration,
    /// Time limit for the receiver to verify the files and to make them durable.
    pub verify_timeout: Duration,
    /// Limit for the bytes per second of each transfer, if there is one.
    pub bytes_per_second_max: Option<u64>,
}

impl TransferOptions {
    /// The options in production.
    pub const STANDARD: TransferOptions = TransferOptions {
        chunk_bytes: 512 << 10,
        transfers_max: 2,
        turn_timeout: Duration::from_secs(60),
        attempts_max: 8,
        backoff_min: Duration::from_millis(100),
        backoff_max: Duration::from_secs(3),
        step_timeout: Duration::from_secs(10),
        verify_timeout: Duration::from_secs(120),
        bytes_per_second_max: None,
    };
}

/// A snapshot for a peer.
#[derive(Debug)]
pub struct Transfer {
    /// The receiver.
    pub to: NodeId,
    /// The group of the snapshot.
    pub group: GroupId,
    /// The Raft message for the receiver's replica, delivered once all files have arrived.
    pub message: eraftpb::Message,
    /// The snapshot.
    pub source: Arc<dyn SnapshotSource>,
}

/// A snapshot could not be sent.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// Another snapshot of the same group is being sent to the peer.
    #[error("another snapshot of the group is on its way to the peer")]
    UnderWay,
    /// Other transfers took too long.
    #[error("no turn within {0:?}, because of other transfers")]
    NoTurn(Duration),
    /// The peer's address is unknown.
    #[error("the peer has no address")]
    NoAddress,
    /// The snapshot cannot be read.
    #[error("read the snapshot: {0}")]
    Source(#[from] SnapshotError),
    /// The peer cannot be reached.
    #[error("connect: {0}")]
    Connect(#[source] tonic::transport::Error),
    /// The peer refused the snapshot, or the stream broke.
    #[error("{} ({:?})", .0.message(), .0.code())]
    Peer(Box<Status>),
    /// The peer broke the protocol.
    #[error("the peer sent an unexpected answer")]
    OddAnswer,
    /// A step took too long.
    #[error("{what} took longer than {limit:?}")]
    Timeout {
        /// The step.
        what: &'static str,
        /// Its time limit.
        limit: Duration,
    },
    /// The sender was dropped.
    #[error("the node is shutting down")]
    Stopping,
    /// A task of this process panicked.
    #[error("run a task: {0}")]
    Task(#[from] JoinError),
}

impl TransferError {
    /// May the files of the snapshot have changed since their checksums were computed?
    pub(super) fn suggests_damage(&self) -> bool {
        matches!(self, TransferError::Source(_))
            || matches!(self, TransferError::Peer(status) if status.code() == Code::DataLoss)
    }

    /// Can a retry succeed soon?
    pub(super) fn is_transient(&self) -> bool {
        match self {
            TransferError::Connect(_) | TransferError::Timeout { .. } => true,
            TransferError::Peer(status) => !matches!(
                status.code(),
                Code::FailedPrecondition
                    | Code::InvalidArgument
                    | Code::NotFound
                    | Code::PermissionDenied
                    | Code::Unauthenticated
                    | Code::Unimplemented
            ),
            TransferError::UnderWay
            | TransferError::NoTurn(_)
            | TransferError::NoAddress
            | TransferError::Source(_)
            | TransferError::OddAnswer
            | TransferError::Stopping
            | TransferError::Task(_) => false,
        }
    }
}

impl From<Status> for TransferError {
    fn from(status: Status) -> TransferError {
        TransferError::Peer(Box::new(status))
    }
}
