//! Requests of clients at a node: they call the operations of the store's API directly.

use std::sync::Arc;

use bytes::Bytes;
use proto::kv::pipelined_request::Request as WireRequest;
use proto::kv::pipelined_response::Response as WireResponse;
use proto::kv::{
    CompareAndSetRequest, ErrorKind, GetRequest, GrantLeaseRequest, KeepAliveRequest,
    OpenSessionRequest, PipelineError, PutRequest, ReadMode, RequestContext, SessionStep,
};
use rand::RngExt;
use server::command::{Outcome, OutcomeKind};
use server::driver::Ask;
use server::replica::{Input, Reply};
use server::shard::Shards;
use server::state_machine::Query;
use server::types::{LogIndex, NodeId, RequestId};

use super::client::{Function, Request, Response};
use super::event::Event;
use super::node::ReplicaId;
use super::report::Violation;
use super::story::Topic;
use super::world::World;

/// Identifies who receives an answer.
#[derive(Debug, Clone)]
pub(super) enum Ticket {
    Client(Box<ClientTicket>),
    /// The operator, which counts the outcomes of its requests.
    Operator,
    /// A coordinator, in this turn; with its query to the state, if it has one.
    Coordinator {
        task: u64,
        turn: u64,
        query: Option<Query>,
    },
    /// A process of a node that needs the confirmed shard map.
    MapReader {
        node: usize,
        boot: u64,
        query: Option<Query>,
    },
    /// The answer is not needed.
    Unneeded,
}

/// A client (or a lease holder, numbered after the clients), the number of its attempt, and the
/// request.
#[derive(Debug, Clone)]
pub(super) struct ClientTicket {
    client: usize,
    attempt: u64,
    request: WireRequest,
    /// The query to the state, if there is one.
    query: Option<Query>,
}

impl World {
    /// A client's request arrives.
    pub(super) fn handle_request(&mut self, node: usize, request: Request) {
        let Request { client, attempt, .. } = request;
        let target = &self.nodes[node];
        if target.paused_until > self.now {
            let delay = target.paused_until - self.now + self.loop_rng.random_range(0..2_000);
            self.schedule(delay, Event::Request { node, request });
            return;
        }
        if !target.is_up {
            // The connection is refused, so the request certainly had no effect.
            self.trace_error(node, client, &"the node is down");
            return self.respond(node, client, attempt, Response::Refused(None));
        }
        let operations = Arc::clone(&target.operations);
        let shards = target.view.get();
        let wire = self.wire(&request, &shards);
        let (group, ask) = match operations.to_node_request(&wire) {
            Ok(asked) => asked,
            Err(refusal) => return self.answer(node, client, attempt, *refusal),
        };
        let ticket = ClientTicket { client, attempt, request: wire, query: None };
        if !self.submit_to_replica(ReplicaId { node, group }, ask, |query| {
            Ticket::Client(Box::new(ClientTicket { query, ..ticket }))
        }) {
            self.trace_error(node, client, &"the node has no replica of the group");
            self.respond(node, client, attempt, Response::Refused(None));
        }
    }

    /// Passes a request to a replica. Returns false if there is none.
    pub(super) fn submit_to_replica(
        &mut self,
        at: ReplicaId,
        ask: Ask,
        ticket: impl FnOnce(Option<Query>) -> Ticket,
    ) -> bool {
        let Some(running) = self.running_mut(at) else { return false };
        let input = match ask {
            Ask::Write(command) => {
                Input::Write { request: running.register_request(ticket(None)), command }
            }
            Ask::Read(query) | Ask::ReadLocal(query) => {
                Input::Read { request: running.register_request(ticket(Some(query))) }
            }
            Ask::KeepAlive { lease } => {
                Input::KeepAlive { request: running.register_request(ticket(None)), lease }
            }
        };
        self.step(at, input);
        true
    }

    fn wire(&mut self, request: &Request, shards: &Shards) -> WireRequest {
        let Request { key, function, session, sequence, .. } = *request;
        let key = key_of(key);
        let context = Some(RequestContext { session, sequence, no_forward: true });
        match function {
            Function::Open if shards.is_one() => {
                OpenSessionRequest { no_forward: true, ..OpenSessionRequest::default() }.into()
            }
            // The API opens a session in all groups. This client has a single key, so the other
            // groups do not matter; and a session moves with its keys.
            Function::Open => OpenSessionRequest {
                no_forward: true,
                session: (self.client_rng.random::<u64>() >> 1).max(1),
                group: shards.group_of(&key).0,
                map_version: shards.map().version,
                ..OpenSessionRequest::default()
            }
            .into(),
            Function::Keep => {
                let (group, map_version) = (shards.group_of(&key).0, shards.map().version);
                let step = SessionStep::Keep.into();
                OpenSessionRequest { no_forward: true, session, group, map_version, step }.into()
            }
            Function::Read => {
                // Reads need no session, as in the client library.
                let context =
                    Some(RequestContext { no_forward: true, ..RequestContext::default() });
                GetRequest { context, key, mode: ReadMode::Linearizable.into() }.into()
            }
            Function::Write(value) => {
                PutRequest { context, key, value: self.padded_value(value), lease: 0 }.into()
            }
            Function::Cas(expected, value) => CompareAndSetRequest {
                context,
                key,
                expected: Some(self.padded_value(expected)),
                value: self.padded_value(value),
            }
            .into(),
            Function::Grant(ttl_ms) => GrantLeaseRequest { context, ttl_ms }.into(),
            Function::KeepAlive(lease) => KeepAliveRequest { context, lease }.into(),
        }
    }

    pub(super) fn answer_read(&mut self, at: ReplicaId, request: RequestId) {
        let Some(running) = self.running_mut(at) else { return };
        let Some(ticket) = running.requests.remove(&request) else { return };
        let query = match &ticket {
            Ticket::Client(ticket) => ticket.query.clone(),
            Ticket::Coordinator { query, .. } | Ticket::MapReader { query, .. } => query.clone(),
            Ticket::Operator | Ticket::Unneeded => None,
        };
        let Some(query) = query else { return };
        let (machine, term) = (running.machine.machine(), running.replica.term());
        let revision = LogIndex(machine.revision());
        match (running.machine.query(&query), ticket) {
            (Ok(reply), Ticket::Client(ticket)) => {
                let ClientTicket { client, attempt, request, .. } = *ticket;
                let operations = Arc::clone(&self.nodes[at.node].operations);
                let response =
                    operations.translate_query_reply(&request, at.group, term, reply, revision);
                if let Some(process) = self.clients.get(client).map(|it| it.process) {
                    let event =
                        format_args!("answers p{process} from its state at revision {revision}");
                    self.trace.note(self.now, Topic::Answer(process), at, event);
                }
                self.answer(at.node, client, attempt, response);
            }
            (Ok(reply), Ticket::Coordinator { task, turn, .. }) => {
                self.coordinator_found(task, turn, reply);
            }
            (Ok(reply), Ticket::MapReader { node, boot, .. }) => {
                self.map_confirmed(node, boot, reply);
            }
            (Ok(_), Ticket::Operator | Ticket::Unneeded) => {}
            (Err(error), _) => {
                let node = self.nodes[at.node].id.0;
                self.report_violation(Violation::Crash {
                    node,
                    message: error.to_string(),
                    location: None,
                });
            }
        }
    }

    pub(super) fn handle_reply(&mut self, at: ReplicaId, request: RequestId, reply: Reply) {
        if let Reply::Applied { outcome, .. } = &reply {
            self.see_acknowledgement(at, request, outcome);
        }
        let Some(running) = self.running_mut(at) else { return };
        let term = running.replica.term();
        match running.requests.remove(&request) {
            Some(Ticket::Client(ticket)) => {
                let ClientTicket { client, attempt, request, .. } = *ticket;
                let operations = Arc::clone(&self.nodes[at.node].operations);
                let response = operations.translate_reply(&request, at.group, term, reply);
                self.answer(at.node, client, attempt, response);
            }
            Some(Ticket::Operator) => self.operator_answered(&reply),
            Some(Ticket::Coordinator { task, turn, .. }) => {
                self.coordinator_answered(task, turn, reply);
            }
            Some(Ticket::MapReader { .. } | Ticket::Unneeded) | None => {}
        }
    }

    fn see_acknowledgement(&mut self, at: ReplicaId, request: RequestId, outcome: &Outcome) {
        let Some(hosted) = self.nodes[at.node].hosted.get(&at.group) else { return };
        let Some(running) = &hosted.running else { return };
        let moved = running.machine.machine().sharding().ownership.is_some();
        let client = match running.requests.get(&request) {
            Some(Ticket::Client(ticket)) => self.clients.get(ticket.client),
            _ => None,
        };
        if outcome.kind() != OutcomeKind::Done || moved {
            if let Some(process) = client.map(|it| it.process) {
                let event = format_args!("answers p{process} with {:?}", outcome.kind());
                self.trace.note(self.now, Topic::Answer(process), at, event);
            }
            // After a migration a group's revisions are not log indices.
            return;
        }
        let lost = &self.lost_logs;
        let durable = self.nodes.iter().flat_map(|node| {
            let log = node.hosted.get(&at.group).map(|it| it.disk.durable_log());
            let lost = lost.get(&(node.id, at.group));
            log.into_iter().chain(lost).map(|log| (node.id, log))
        });
        let configuration = running.replica.configuration();
        let watch = &self.groups[&at.group].watch;
        let index = LogIndex(outcome.revision);
        let to = client.map(|it| format!(" to p{}", it.process)).unwrap_or_default();
        let topic = Topic::Acknowledged { index: index.0, process: client.map(|it| it.process) };
        self.trace.note(self.now, topic, at, format_args!("acknowledges entry {index}{to}"));
        let result = watch.on_acknowledged(index, &running.log, configuration, durable);
        self.must_hold(result);
    }

    /// Passes a response of the store to its client.
    fn answer(&mut self, node: usize, client: usize, attempt: u64, response: WireResponse) {
        if let WireResponse::Error(error) = &response {
            let kind = error.detail.as_ref().map(|detail| detail.kind()).unwrap_or_default();
            self.trace_error(node, client, &format_args!("{kind:?}, {}", error.message));
        }
        self.respond(node, client, attempt, meaning(response));
    }

    fn trace_error(&mut self, node: usize, client: usize, reason: &dyn std::fmt::Display) {
        if let Some(process) = self.clients.get(client).map(|it| it.process) {
            self.trace
                .record_event(self.now, format_args!("n{} fails p{process}: {reason}", node + 1));
            let event = format_args!("fails p{process}: {reason}");
            self.trace.note_nodes(self.now, Topic::Answer(process), &[node], event);
        }
    }

    fn respond(&mut self, node: usize, client: usize, attempt: u64, response: Response) {
        if let Some(delay) = self.network.client_delay() {
            self.schedule(delay, Event::Response { client, attempt, node, response });
        }
    }

    /// A stored value: a decimal number, padded with dots to its length.
    pub(super) fn padded_value(&self, number: u64) -> Bytes {
        let mut text = number.to_string();
        let dots = (self.value_bytes as usize).saturating_sub(text.len());
        text.extend(std::iter::repeat_n('.', dots));
        Bytes::from(text)
    }
}

/// Converts a reply to a response for the client.
fn meaning(response: WireResponse) -> Response {
    match response {
        WireResponse::Get(read) => Response::Value(read.found.and_then(|it| number(&it.value))),
        WireResponse::Put(_) => Response::Done(0),
        WireResponse::CompareAndSet(cas) if cas.swapped => Response::Done(0),
        WireResponse::CompareAndSet(_) => Response::Mismatch,
        WireResponse::OpenSession(opened) => Response::Done(opened.session),
        WireResponse::GrantLease(granted) => Response::Done(granted.lease),
        WireResponse::KeepAlive(kept) => Response::KeptAlive(kept.ttl_ms),
        WireResponse::Error(error) => refusal(&error),
        other => unreachable!("the simulated clients do not ask for {other:?}"),
    }
}

fn refusal(error: &PipelineError) -> Response {
    let detail = error.detail.clone().unwrap_or_default();
    match detail.kind() {
        ErrorKind::SessionExpired => Response::SessionLost,
        ErrorKind::LeaseNotFound => Response::LeaseGone,
        _ if detail.indefinite => Response::Unknown,
        _ => Response::Refused(Some(NodeId(detail.leader_node)).filter(|leader| leader.0 != 0)),
    }
}

/// The bytes of a register's key.
pub(super) fn key_of(key: u64) -> Bytes {
    Bytes::from(key.to_string())
}

fn number(value: &[u8]) -> Option<u64> {
    std::str::from_utf8(value).ok()?.trim_end_matches('.').parse().ok()
}
