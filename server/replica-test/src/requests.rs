//! Requests at a node: translates those of clients for the store's API, and passes the driver's answers to their askers.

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
use server::driver::{AnswerSink, Answered, Ask, NodeError, ReadReply, WriteReply};
use server::shard::Shards;
use server::types::{LogIndex, NodeId};

use super::calls::{CallId, Caller};
use super::client::{Function, Request, Response};
use super::event::Event;
use super::node::ReplicaId;
use super::story::Topic;
use super::world::World;

/// Identifies who receives an answer.
#[derive(Debug, Clone, Copy)]
pub(super) enum Ticket {
    Call(CallId),
    /// A coordinator, in this turn.
    Coordinator {
        task: u64,
        turn: u64,
    },
    /// A process of a node that needs the confirmed shard map.
    MapReader {
        node: usize,
        boot: u64,
    },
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
        if target.process.is_none() {
            // The connection is refused, so the request certainly had no effect.
            self.trace_error(node, client, &"the node is down");
            return self.respond(node, client, attempt, Response::Refused(None));
        }
        let wire = self.wire(&request, &target.view.get());
        self.begin_call(node, Caller::Client { client, attempt }, wire);
    }

    /// Passes a request to the driver of a node.
    pub(super) fn submit_to_replica(&mut self, at: ReplicaId, ask: Ask, ticket: Ticket) {
        let Some(process) = self.process(at.node) else { return };
        process.number_last += 1;
        let (tag, sink) =
            (process.number_last, Arc::new(process.spy.clone()) as Arc<dyn AnswerSink>);
        process.requests.insert(tag, (at.group, ticket));
        process.driver.handle().submit(vec![(tag, at.group, ask)], &sink);
        self.wake_soon(at.node);
    }

    fn wire(&mut self, request: &Request, shards: &Shards) -> WireRequest {
        let Request { key, function, session, sequence, no_forward, .. } = *request;
        let key = key_of(key);
        let context = Some(RequestContext { session, sequence, no_forward });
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
                let context = Some(RequestContext { no_forward, ..RequestContext::default() });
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

    /// The driver of a node has answered the request with this `tag`.
    pub(super) fn handle_answer(
        &mut self,
        node: usize,
        tag: u64,
        answer: Result<Answered, NodeError>,
    ) {
        let asked = self.process(node).and_then(|process| process.requests.remove(&tag));
        let Some((group, ticket)) = asked else { return };
        let at = ReplicaId { node, group };
        let process = if let Ticket::Call(id) = ticket { self.process_of_call(id) } else { None };
        match (&answer, process) {
            (Ok(Answered::Write(WriteReply { outcome, .. })), _) => {
                self.see_acknowledgement(at, process, outcome);
            }
            (Ok(Answered::Read(ReadReply { revision, .. })), Some(process)) => {
                let event =
                    format_args!("answers p{process} from its state at revision {revision}");
                self.trace.note(self.now, Topic::Answer(process), at, event);
            }
            _ => {}
        }
        match (ticket, answer) {
            (Ticket::Call(id), answer) => _ = self.call_answered(id, answer),
            (Ticket::Coordinator { task, turn }, Ok(answer)) => {
                self.coordinator_answered(task, turn, answer);
            }
            (Ticket::MapReader { node, boot }, Ok(Answered::Read(read))) => {
                self.map_confirmed(node, boot, read.reply);
            }
            // They ask again.
            (Ticket::Coordinator { .. } | Ticket::MapReader { .. }, _) => {}
        }
    }

    fn see_acknowledgement(&mut self, at: ReplicaId, process: Option<u64>, outcome: &Outcome) {
        let Some(running) = self.nodes[at.node].running(at.group) else { return };
        let moved = running.machine.sharding().ownership.is_some();
        if outcome.kind() != OutcomeKind::Done || moved {
            if let Some(process) = process {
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
        let to = process.map(|it| format!(" to p{it}")).unwrap_or_default();
        let topic = Topic::Acknowledged { index: index.0, process };
        self.trace.note(self.now, topic, at, format_args!("acknowledges entry {index}{to}"));
        let result = watch.on_acknowledged(index, &running.observed.log, configuration, durable);
        self.must_hold(result);
    }

    /// Passes a response of the store to its client.
    pub(super) fn answer(
        &mut self,
        node: usize,
        client: usize,
        attempt: u64,
        response: WireResponse,
    ) {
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
