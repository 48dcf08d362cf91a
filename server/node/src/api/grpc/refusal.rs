//! Errors of requests, with the information whether the request may have had an effect.

use prost::Message;
use proto::client::PipelineCut;
use proto::kv::{ErrorDetail, ErrorKind, PipelineError};
use server_core::replica::Rejection;
use server_core::shard::SpansGroups;
use server_core::state_machine::LEASE_BYTES_MAX;
use server_core::types::NodeId;
use tonic::{Code, Status};

use super::unread::LARGE_BYTES_MAX;
use crate::driver::NodeError;
use crate::space::SpaceLimit;

const UNREAD_BYTES: &str = "unread-bytes";

/// The kind of access. Only a write can have an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

/// The error of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub(super) kind: ErrorKind,
    /// May the request have had an effect, or have one later?
    pub(super) indefinite: bool,
    pub(super) message: String,
    pub(super) leader: Option<NodeId>,
    /// The limit that was exceeded, if any.
    pub(super) excess: Option<Box<Excess>>,
    /// For a watch that starts too early: the first revision that is still in memory.
    pub(super) first_revision: u64,
    /// Whether retrying on this node is pointless, and would only keep the client from trying another node.
    pub(super) is_final: bool,
}

/// A limit that was exceeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Excess {
    /// Its name, such as `value-bytes`.
    pub(super) limit: String,
    /// Its value.
    pub(super) max: u64,
    /// The requested value; 0 if unknown.
    pub(super) asked: u64,
}

impl Refusal {
    /// The error of a request that certainly had no effect.
    pub(super) fn definite(kind: ErrorKind, message: impl Into<String>) -> Refusal {
        Refusal {
            kind,
            indefinite: false,
            message: message.into(),
            leader: None,
            excess: None,
            first_revision: 0,
            is_final: false,
        }
    }

    /// The request exceeds a limit.
    pub(super) fn over_limit(limit: &str, max: u64, asked: u64) -> Refusal {
        let message = format!("{asked} exceeds the limit {limit} of {max}");
        let excess = Some(Box::new(Excess { limit: limit.to_owned(), max, asked }));
        Refusal { excess, ..Refusal::definite(ErrorKind::LimitExceeded, message) }
    }

    /// The error for a write when a voter of the group is out of space.
    fn out_of_space(limit: SpaceLimit, max: u64) -> Refusal {
        let message = match limit {
            SpaceLimit::Disk => format!(
                "out of space: the disk of a node is down to its reserve of {max} bytes\n\
                 hint: delete keys or enlarge the disk; writes resume when there is room"
            ),
            SpaceLimit::Quota => format!(
                "out of space: a node has reached its quota of {max} bytes\n\
                 hint: delete keys or raise limits.quota-bytes; writes resume when there is room"
            ),
        };
        Refusal { message, ..Refusal::over_limit(limit.name(), max, 0) }
    }

    /// The changes at the requested revision are not in memory any more.
    pub(super) fn compacted(first_revision: u64) -> Refusal {
        let message = format!(
            "changes before revision {first_revision} are not remembered\n\
             hint: read the keys, and watch from the revision of that reply on"
        );
        Refusal { first_revision, ..Refusal::definite(ErrorKind::Compacted, message) }
    }

    /// The keys of a watch belong to several groups since this revision.
    pub(super) fn spans_groups(revision: u64, message: String) -> Refusal {
        let first_revision = revision + 1;
        Refusal { first_revision, ..Refusal::definite(ErrorKind::SpansGroups, message) }
    }

    /// The keys are moving to another group, or have moved.
    pub(super) fn wrong_group() -> Refusal {
        let message = "the key belongs to another group, or is just moving there\n\
             hint: try again in a moment";
        Refusal::definite(ErrorKind::WrongGroup, message)
    }

    pub(super) fn not_leader(leader: Option<NodeId>) -> Refusal {
        let message = match leader {
            Some(leader) => format!("not the leader; node {leader} is"),
            None => "not the leader, and none is known".to_owned(),
        };
        Refusal { leader, ..Refusal::definite(ErrorKind::NotLeader, message) }
    }

    /// The replica on this node has no state that a local read or a watch could use.
    pub(super) fn without_state(leader: Option<NodeId>) -> Refusal {
        let message = "this node does not have the state of the group yet\nhint: ask another node";
        Refusal { leader, is_final: true, ..Refusal::definite(ErrorKind::NotLeader, message) }
    }

    /// There is no connection to the leader. Nothing was sent.
    pub(super) fn leader_unreachable(leader: NodeId) -> Refusal {
        let message = format!("not the leader; node {leader} is, but there is no connection to it");
        Refusal { leader: Some(leader), ..Refusal::definite(ErrorKind::NotLeader, message) }
    }

    /// The request was in progress at its deadline.
    pub(super) fn timeout(access: Access) -> Refusal {
        Refusal {
            indefinite: access == Access::Write,
            ..Refusal::definite(ErrorKind::Timeout, "no answer in time")
        }
    }

    /// The reply was dropped, because too many replies wait for clients to read them.
    pub(super) fn reply_dropped(access: Access, bytes: usize) -> Refusal {
        Refusal {
            kind: ErrorKind::Busy,
            indefinite: access == Access::Write,
            message: "too many replies wait for their clients to read them".to_owned(),
            ..Refusal::over_limit(UNREAD_BYTES, LARGE_BYTES_MAX as u64, bytes as u64)
        }
    }

    /// The size of the reply that [`Self::reply_dropped`] stands for, if the request can be repeated.
    pub(super) fn needed_room(&self) -> Option<usize> {
        let excess = self.excess.as_ref().filter(|it| it.limit == UNREAD_BYTES && !self.indefinite);
        usize::try_from(excess?.asked).ok()
    }

    pub(super) fn from_node(access: Access, error: NodeError) -> Refusal {
        let kind = match error {
            NodeError::Rejected(Rejection::NotLeader { leader }) => {
                return Refusal::not_leader(leader);
            }
            NodeError::NotHosted => return Refusal::not_leader(None),
            NodeError::Rejected(Rejection::AtLimit { limit, max }) => {
                if let Some(limit) = SpaceLimit::from_name(limit) {
                    return Refusal::out_of_space(limit, max);
                }
                let refusal = Refusal::over_limit(limit, max, max + 1);
                return Refusal { kind: ErrorKind::Busy, ..refusal };
            }
            NodeError::Rejected(Rejection::LeaseFull) => {
                let refusal = Refusal::over_limit("lease-bytes", LEASE_BYTES_MAX, 0);
                return Refusal { message: error.to_string(), ..refusal };
            }
            NodeError::Rejected(Rejection::ReadsTooMuch { max }) => {
                let refusal = Refusal::over_limit("reply-bytes", max, 0);
                return Refusal { message: error.to_string(), ..refusal };
            }
            NodeError::Rejected(Rejection::Busy) | NodeError::Busy => ErrorKind::Busy,
            NodeError::Rejected(Rejection::Overwritten) => ErrorKind::Overwritten,
            NodeError::Rejected(Rejection::Uncertain) => ErrorKind::Uncertain,
            NodeError::Rejected(Rejection::Timeout) => ErrorKind::Timeout,
            NodeError::Rejected(Rejection::LeaseNotFound) => ErrorKind::LeaseNotFound,
            NodeError::Rejected(
                Rejection::Members(_)
                | Rejection::Transfer(_)
                | Rejection::SnapshotFailed
                | Rejection::NotUnderstood,
            ) => ErrorKind::InvalidRequest,
            NodeError::Lost => ErrorKind::Uncertain,
            NodeError::Stopping => ErrorKind::Stopping,
        };
        Refusal {
            indefinite: access == Access::Write && error.is_indefinite(),
            ..Refusal::definite(kind, error.to_string())
        }
    }

    /// The leader's error for a forwarded request.
    pub(super) fn from_leader(error: PipelineError) -> Refusal {
        let PipelineError { message, detail } = error;
        let detail = detail.unwrap_or_default();
        let excess = Some(&detail).filter(|detail| !detail.limit.is_empty()).map(|detail| {
            let limit = detail.limit.clone();
            Box::new(Excess { limit, max: detail.limit_max, asked: detail.limit_asked })
        });
        Refusal {
            kind: detail.kind(),
            indefinite: detail.indefinite,
            message,
            leader: Some(NodeId(detail.leader_node)).filter(|leader| leader.0 != 0),
            excess,
            first_revision: detail.first_revision,
            is_final: false,
        }
    }

    /// The pipeline to the leader broke during a forwarded request.
    pub(super) fn from_cut(access: Access, leader: NodeId, cut: &PipelineCut) -> Refusal {
        let definite = |kind| {
            let message = format!("not the leader; node {leader} is, but {cut}");
            Refusal { leader: Some(leader), ..Refusal::definite(kind, message) }
        };
        match cut {
            PipelineCut::Busy => definite(ErrorKind::Busy),
            PipelineCut::NotSent(_) | PipelineCut::Refused { .. } => definite(ErrorKind::NotLeader),
            PipelineCut::Lost(reason) => {
                let message = format!("the request was lost on the way to node {leader}: {reason}");
                Refusal {
                    indefinite: access == Access::Write,
                    leader: Some(leader),
                    ..Refusal::definite(ErrorKind::Uncertain, message)
                }
            }
        }
    }

    /// Can a retry succeed without a second effect?
    pub(super) fn is_worth_another_attempt(&self) -> bool {
        let transient = match self.kind {
            ErrorKind::NotLeader
            | ErrorKind::Overwritten
            | ErrorKind::Uncertain
            | ErrorKind::WrongGroup
            | ErrorKind::Timeout => true,
            ErrorKind::Unspecified
            | ErrorKind::Busy
            | ErrorKind::InvalidRequest
            | ErrorKind::SessionExpired
            | ErrorKind::Stopping
            | ErrorKind::LimitExceeded
            | ErrorKind::LeaseNotFound
            | ErrorKind::Compacted
            | ErrorKind::SpansGroups
            | ErrorKind::Unauthenticated
            | ErrorKind::PermissionDenied => false,
        };
        transient && !self.is_final && !self.indefinite
    }

    /// The error as a gRPC status. `address` is the leader's.
    pub(super) fn into_status(self, address: Option<&String>) -> Status {
        let code = code(self.kind);
        let PipelineError { message, detail } = self.into_error(address);
        let detail = detail.unwrap_or_default();
        Status::with_details(code, message, detail.encode_to_vec().into())
    }

    /// The error as a reply on a pipeline. `address` is the leader's.
    pub fn into_error(self, address: Option<&String>) -> PipelineError {
        let mut detail = ErrorDetail {
            kind: self.kind.into(),
            indefinite: self.indefinite,
            leader_node: self.leader.map_or(0, |leader| leader.0),
            leader_address: address.cloned().unwrap_or_default(),
            first_revision: self.first_revision,
            ..ErrorDetail::default()
        };
        if let Some(excess) = self.excess {
            detail.limit = excess.limit;
            detail.limit_max = excess.max;
            detail.limit_asked = excess.asked;
        }
        PipelineError { message: self.message, detail: Some(detail) }
    }
}

impl From<SpansGroups> for Refusal {
    fn from(error: SpansGroups) -> Refusal {
        Refusal::definite(ErrorKind::SpansGroups, error.to_string())
    }
}

fn code(kind: ErrorKind) -> Code {
    match kind {
        ErrorKind::Unspecified => Code::Internal,
        ErrorKind::NotLeader | ErrorKind::SessionExpired => Code::FailedPrecondition,
        ErrorKind::Busy => Code::ResourceExhausted,
        ErrorKind::InvalidRequest => Code::InvalidArgument,
        ErrorKind::Timeout => Code::DeadlineExceeded,
        ErrorKind::Uncertain => Code::Unknown,
        ErrorKind::Overwritten => Code::Aborted,
        ErrorKind::Stopping => Code::Unavailable,
        ErrorKind::LimitExceeded => Code::ResourceExhausted,
        ErrorKind::LeaseNotFound => Code::NotFound,
        ErrorKind::Compacted => Code::OutOfRange,
        ErrorKind::WrongGroup | ErrorKind::SpansGroups => Code::FailedPrecondition,
        ErrorKind::Unauthenticated => Code::Unauthenticated,
        ErrorKind::PermissionDenied => Code::PermissionDenied,
    }
}
