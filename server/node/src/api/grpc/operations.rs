//! The API without threads and sockets, for simulated nodes.

use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use server_core::replica::Reply;
use server_core::state_machine::QueryReply;
use server_core::types::{GroupId, LogIndex, Term};

use super::operation::{self, ReplyContext};
use super::refusal::{Access, Refusal};
use super::router::ApiConfig;
use crate::driver::{Answered, Ask, KeptAlive, NodeError, ReadReply, WriteReply};

/// Translates requests and replies for a simulated node.
#[derive(Debug)]
pub struct Operations {
    config: ApiConfig,
}

impl Operations {
    /// The API of one node.
    pub fn new(config: ApiConfig) -> Operations {
        Operations { config }
    }

    /// The group of a request and the node's part of it, or the error that refuses it.
    pub fn to_node_request(&self, request: &Request) -> Result<(GroupId, Ask), Box<Response>> {
        let ask = || {
            operation::check(request, &self.config.limits)?;
            if matches!(request, Request::Scan(_)) {
                // A simulated node does not merge the pages of several groups.
                operation::whole_range(&self.config.shards.get())?;
            }
            let group = operation::group_of(request, &self.config.shards.get())?;
            Ok((group, operation::to_node_request(request, &self.config)?))
        };
        ask().map_err(|refusal| Box::new(refused(refusal)))
    }

    /// Translates the replica's reply for the client. `term` is the replica's.
    pub fn translate_reply(
        &self,
        request: &Request,
        group: GroupId,
        term: Term,
        reply: Reply,
    ) -> Response {
        let answered = match reply {
            Reply::Applied { term, outcome } => Ok(Answered::Write(WriteReply { term, outcome })),
            Reply::KeptAlive { ttl_ticks, ttl_ms } => {
                Ok(Answered::KeptAlive(KeptAlive { ttl_ticks, ttl_ms, term }))
            }
            Reply::Rejected(rejection) => Err(NodeError::Rejected(rejection)),
            Reply::MembersChanged { .. }
            | Reply::LeaderTransferred { .. }
            | Reply::SnapshotTaken { .. } => Err(NodeError::Lost),
        };
        self.answer(request, group, term, answered)
    }

    /// Translates the result of a query for the client. `term` is the replica's.
    pub fn translate_query_reply(
        &self,
        request: &Request,
        group: GroupId,
        term: Term,
        reply: QueryReply,
        revision: LogIndex,
    ) -> Response {
        let read = Answered::Read(ReadReply { reply, revision });
        self.answer(request, group, term, Ok(read))
    }

    fn answer(
        &self,
        request: &Request,
        group: GroupId,
        term: Term,
        answered: Result<Answered, NodeError>,
    ) -> Response {
        let access: Access = operation::access_kind(request);
        let reply_context = ReplyContext { config: &self.config, group, term };
        let reply = answered
            .map_err(|error| Refusal::from_node(access, error))
            .and_then(|answered| operation::to_response(request, answered, reply_context));
        reply.unwrap_or_else(refused)
    }
}

fn refused(refusal: Refusal) -> Response {
    Response::Error(refusal.into_error(None))
}
