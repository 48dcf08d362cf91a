//! The operations of the key-value API. Each has checks, a request to the node, and a translation
//! of the node's answer.
//!
//! Each operation has one line in the table below. The operations do not depend on whether a
//! request came as a call or on a pipeline.

mod check;
mod keys;
mod lease;
mod lock;
mod scan;
mod session;
mod txn;
mod write;

use proto::KvRequest;
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use proto::kv::{ErrorKind, ResponseHeader};
use server_core::shard::Shards;
use server_core::types::{GroupId, LogIndex, Term};

use super::refusal::{Access, Refusal};
use super::router::ApiConfig;
use crate::config::Limits;
use crate::driver::{Answered, Ask};
pub(super) use scan::{key_range, page_keys, scanned, whole_range};
pub(super) use write::to_wire;

/// The table of operations. Runs an expression on the operation in a request.
macro_rules! on_any {
    ($request:expr, $operation:ident => $then:expr) => {
        match $request {
            Request::OpenSession($operation) => $then,
            Request::Get($operation) => $then,
            Request::Put($operation) => $then,
            Request::Delete($operation) => $then,
            Request::CompareAndSet($operation) => $then,
            Request::Append($operation) => $then,
            Request::Txn($operation) => $then,
            Request::Scan($operation) => $then,
            Request::GrantLease($operation) => $then,
            Request::KeepAlive($operation) => $then,
            Request::RevokeLease($operation) => $then,
            Request::Lock($operation) => $then,
            Request::Unlock($operation) => $then,
        }
    };
}

/// The node that may perform an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServedBy {
    /// The leader. This node forwards the request if it does not lead.
    Leader,
    /// This node, if it leads.
    LeaderHere,
    /// Any node with a replica, preferably this one.
    Member,
    /// This node, if it has a replica.
    Here,
}

impl ServedBy {
    /// Must this node answer the request itself?
    pub(super) fn forbids_forwarding(self) -> bool {
        match self {
            ServedBy::Leader | ServedBy::Member => false,
            ServedBy::LeaderHere | ServedBy::Here => true,
        }
    }

    fn of_leader(no_forward: bool) -> ServedBy {
        if no_forward { ServedBy::LeaderHere } else { ServedBy::Leader }
    }
}

/// The facts that replies contain besides the result.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReplyContext<'a> {
    pub(super) config: &'a ApiConfig,
    /// The group that answered.
    pub(super) group: GroupId,
    /// The term of this node. The reply to a write has its own term instead.
    pub(super) term: Term,
}

impl ReplyContext<'_> {
    fn header(self, revision: LogIndex, term: Term) -> Option<ResponseHeader> {
        let (revision, term, node) = (revision.0, term.0, self.config.node.0);
        Some(ResponseHeader { revision, term, node, group: self.group.0 })
    }
}

/// A request of the key-value API.
trait Operation: KvRequest {
    /// The kind of access.
    const ACCESS: Access = Access::Write;

    /// Refuses a request that exceeds a limit, lacks a field or is invalid.
    fn check(&self, limits: &Limits) -> Result<(), Refusal>;

    fn served_by(&self) -> ServedBy;

    /// The group of the request's keys. Refuses requests for several groups.
    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal>;

    /// Must the request be performed in all groups?
    fn is_for_all_groups(&self) -> bool {
        false
    }

    /// The request to the node.
    fn ask(&self, config: &ApiConfig) -> Result<Ask, Refusal>;

    /// Translates the node's answer for the client.
    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<Self::Reply, Refusal>;

    /// Marks the request so that the next node does not forward it.
    fn forbid_forwarding(&mut self);
}

/// The kind of access of a request.
pub(super) fn access_kind(request: &Request) -> Access {
    fn of<O: Operation>(_: &O) -> Access {
        O::ACCESS
    }
    on_any!(request, operation => of(operation))
}

/// The error of a request whose answer of this size was dropped. It is definite if the request changed nothing, such as
/// a read-only transaction outside of a session; a session would record even that.
pub(super) fn dropped_reply_error(request: &Request, bytes: usize) -> Refusal {
    use proto::kv::txn_operation::Operation::Get;
    let only_reads = matches!(request, Request::Txn(txn)
        if txn.context.is_some_and(|context| context.session == 0)
            && txn.then.iter().chain(&txn.otherwise).all(|it| matches!(it.operation, Some(Get(_)))));
    Refusal::reply_dropped(if only_reads { Access::Read } else { access_kind(request) }, bytes)
}

/// Refuses a request that exceeds a limit, lacks a field or is invalid.
pub(super) fn check(request: &Request, limits: &Limits) -> Result<(), Refusal> {
    on_any!(request, operation => operation.check(limits))
}

/// The node that may perform a request.
pub(super) fn served_by(request: &Request) -> ServedBy {
    on_any!(request, operation => operation.served_by())
}

/// The group of a request's keys. Refuses requests for several groups.
pub(super) fn group_of(request: &Request, shards: &Shards) -> Result<GroupId, Refusal> {
    on_any!(request, operation => operation.group(shards))
}

/// Must a request be performed in all groups?
pub(super) fn is_for_all_groups(request: &Request) -> bool {
    on_any!(request, operation => operation.is_for_all_groups())
}

/// Is this one group's part of a request for all groups?
pub(super) fn is_part(request: &Request) -> bool {
    matches!(request, Request::OpenSession(step) if session::is_part(step))
}

/// The request to the node.
pub(super) fn to_node_request(request: &Request, config: &ApiConfig) -> Result<Ask, Refusal> {
    on_any!(request, operation => operation.ask(config))
}

/// Translates the node's answer for the client.
pub(super) fn to_response(
    request: &Request,
    answered: Answered,
    reply_context: ReplyContext,
) -> Result<Response, Refusal> {
    on_any!(request, operation => operation.reply(answered, reply_context).map(Response::from))
}

/// Marks a request so that the next node does not forward it.
pub(super) fn for_forwarding(mut request: Request) -> Request {
    on_any!(&mut request, operation => operation.forbid_forwarding());
    request
}

/// The error for an answer whose type does not match the request. This is a bug.
fn mismatched() -> Refusal {
    let message = "the node's answer does not fit the request";
    Refusal { indefinite: true, ..Refusal::definite(ErrorKind::Unspecified, message) }
}

#[cfg(test)]
mod tests;
