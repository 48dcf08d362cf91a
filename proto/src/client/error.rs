//! Errors of operations.

use std::fmt;

use tonic::{Code, Status};

use super::connections::was_not_sent;
use super::pipeline::PipelineCut;
use crate::kv::{ErrorDetail, ErrorKind};
use crate::status::error_detail;

/// The name of the limit that refuses writes while the disk of a node is nearly full.
pub const LIMIT_DISK_RESERVE: &str = "disk-reserve-bytes";
/// The name of the limit that refuses writes while a node has reached its quota.
pub const LIMIT_QUOTA: &str = "quota-bytes";

/// The error of an operation.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClientError {
    /// The operation had no effect and never will.
    #[error("{0}")]
    Definite(Failure),
    /// The operation may have had an effect, or have one later.
    #[error("{0} (it may have taken effect)")]
    Indefinite(Failure),
}

impl ClientError {
    /// May the operation have had an effect, or have one later?
    pub fn is_indefinite(&self) -> bool {
        matches!(self, ClientError::Indefinite(_))
    }

    /// The failure of the attempt that determined this error.
    pub fn failure(&self) -> &Failure {
        match self {
            ClientError::Definite(failure) | ClientError::Indefinite(failure) => failure,
        }
    }
}

/// The error of one attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The server's classification; none if no server answered.
    pub kind: Option<ErrorKind>,
    /// The message.
    pub message: String,
    /// The address of the node.
    pub address: String,
    /// The known address of the leader.
    pub leader: Option<String>,
    /// See [`Failure::limit`].
    pub(super) limit: Option<Box<str>>,
    /// May this attempt have had an effect?
    pub(super) indefinite: bool,
    /// Can another attempt succeed?
    pub(super) transient: bool,
    /// Can the connection still be used?
    pub(super) connected: bool,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.address, self.message)
    }
}

impl Failure {
    /// The name of the limit that the server reported, such as `value-bytes`.
    pub fn limit(&self) -> Option<&str> {
        self.limit.as_deref()
    }

    /// Was a write refused because a node has reached its quota, or its disk is nearly full? Reads
    /// and deletes still work, and writes resume when there is room.
    pub fn is_out_of_space(&self) -> bool {
        matches!(self.limit(), Some(LIMIT_DISK_RESERVE | LIMIT_QUOTA))
    }

    /// There was no connection, so nothing was sent.
    pub(super) fn unreachable(address: &str, message: String) -> Failure {
        Failure {
            kind: None,
            message,
            address: address.to_owned(),
            leader: None,
            limit: None,
            indefinite: false,
            transient: true,
            connected: false,
        }
    }

    /// The client's options cannot be used, so nothing was sent.
    pub(super) fn unusable(message: String) -> Failure {
        Failure { transient: false, connected: true, ..Failure::unreachable("client", message) }
    }

    /// The request exceeds a limit, so nothing was sent.
    pub(super) fn too_large(address: &str, bytes: usize) -> Failure {
        Failure {
            kind: Some(ErrorKind::LimitExceeded),
            transient: false,
            connected: true,
            ..Failure::unreachable(address, format!("a request of {bytes} bytes is too large"))
        }
    }

    /// There was no answer in time.
    pub(super) fn silent(address: &str) -> Failure {
        Failure {
            indefinite: true,
            ..Failure::unreachable(address, "no answer in time".to_owned())
        }
    }

    /// An error of gRPC, from the server or from the connection.
    pub(super) fn from_status(address: &str, status: &Status) -> Failure {
        if let Some(detail) = error_detail(status) {
            return Failure::from_detail(address, &detail, status.message().to_owned());
        }
        // Without a detail the error is not the store's own. A request that was never sent, or was
        // refused before it was processed, had no effect. Any other may have had one.
        let refused = refused_kind(status);
        Failure {
            kind: refused,
            indefinite: refused.is_none() && !was_not_sent(status),
            transient: refused.is_none(),
            connected: refused.is_some(),
            ..Failure::unreachable(address, describe(status))
        }
    }

    /// The store's own error.
    pub(super) fn from_detail(address: &str, detail: &ErrorDetail, message: String) -> Failure {
        let leader = detail.leader_address.clone();
        Failure {
            kind: Some(detail.kind()),
            message,
            address: address.to_owned(),
            leader: Some(leader).filter(|address| !address.is_empty()),
            limit: (!detail.limit.is_empty()).then(|| detail.limit.as_str().into()),
            indefinite: detail.indefinite,
            transient: is_transient(detail.kind()),
            connected: true,
        }
    }

    /// The pipeline broke before the reply.
    pub(super) fn from_cut(address: &str, cut: &PipelineCut) -> Failure {
        let failure = Failure::unreachable(address, cut.to_string());
        match cut {
            PipelineCut::Busy => {
                Failure { kind: Some(ErrorKind::Busy), connected: true, ..failure }
            }
            PipelineCut::NotSent(_) => failure,
            PipelineCut::Refused { kind, .. } => {
                Failure { kind: Some(*kind), transient: is_transient(*kind), ..failure }
            }
            PipelineCut::Lost(_) => Failure { indefinite: true, ..failure },
        }
    }
}

/// The kind of a request that was refused before it was processed, and so had no effect.
pub(super) fn refused_kind(status: &Status) -> Option<ErrorKind> {
    if let Some(detail) = error_detail(status) {
        return (!detail.indefinite).then(|| detail.kind());
    }
    match status.code() {
        Code::Unimplemented => Some(ErrorKind::Unspecified),
        Code::Unauthenticated => Some(ErrorKind::Unauthenticated),
        Code::PermissionDenied => Some(ErrorKind::PermissionDenied),
        _ => None,
    }
}

fn is_transient(kind: ErrorKind) -> bool {
    match kind {
        ErrorKind::NotLeader
        | ErrorKind::Busy
        | ErrorKind::Timeout
        | ErrorKind::Uncertain
        | ErrorKind::Overwritten
        | ErrorKind::WrongGroup
        | ErrorKind::Stopping => true,
        ErrorKind::Unspecified
        | ErrorKind::InvalidRequest
        | ErrorKind::SessionExpired
        | ErrorKind::LimitExceeded
        | ErrorKind::LeaseNotFound
        | ErrorKind::Compacted
        | ErrorKind::SpansGroups
        | ErrorKind::Unauthenticated
        | ErrorKind::PermissionDenied => false,
    }
}

/// The message with all causes, because gRPC's own message is often just "transport error".
pub(super) fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}
