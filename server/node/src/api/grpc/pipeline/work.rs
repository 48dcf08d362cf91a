//! The requests of one stream, from their arrival to their replies.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use prost::Message as _;
use proto::client::PipelineSink;
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use proto::kv::{
    ErrorKind, PipelineRequest, PipelineResponse, PipelinedRequest, PipelinedResponse,
};
use server_core::types::GroupId;

use super::super::admission::Admitted;
use super::super::large_requests::{Overload, Ticket};
use super::super::operation;
use super::super::refusal::{Access, Refusal};
use super::super::router::Api;
use super::super::routing::{Attempt, RetryBudget, Router};
use super::super::unread::{Account, Charge};
use super::flight::{Flight, FlightState, Flights};
use super::replies::{Arrival, Arrived, Replies};
use crate::driver::AnswerSink;
use crate::layers::Forwarded;
use crate::metrics::{Operation, Refused};
use crate::security::Caller;

/// Size at which a frame of replies is closed. The last reply may exceed it.
const FRAME_BYTES: usize = 1 << 20;
/// Size of unsent replies beyond which no more requests are started.
const OUTGOING_BYTES_MAX: usize = 32 << 20;

/// The requests of one stream.
pub(super) struct Work {
    pub(super) api: Api,
    caller: Caller,
    /// Requests that were read, and wait because too many are pending, or behind a large one.
    waiting: VecDeque<Waiting>,
    /// Large requests whose refusals are not due yet, by the client's id.
    overloads: Vec<(u64, Overload)>,
    flights: Flights,
    admitted: Admitted,
    replies: Arc<Replies>,
    outgoing: VecDeque<Outgoing>,
    outgoing_bytes: usize,
}

struct Waiting {
    request: PipelinedRequest,
    began: Instant,
    deadline: Instant,
    ticket: Option<Ticket>,
}

impl Waiting {
    /// Polls whether the request may start. A small request always may.
    fn poll_turn(&self, now: Instant, waker: &Waker) -> Poll<Result<(), Overload>> {
        self.ticket.as_ref().map_or(Poll::Ready(Ok(())), |ticket| ticket.poll(now, Some(waker)))
    }
}

struct Outgoing {
    response: PipelinedResponse,
    charge: Charge,
}

impl Work {
    pub(super) fn new(api: Api, caller: Caller, account: Account) -> Work {
        Work {
            caller,
            waiting: VecDeque::new(),
            overloads: Vec::new(),
            flights: Flights::default(),
            admitted: api.admission.empty_guard(),
            replies: Arc::new(Replies::new(account)),
            outgoing: VecDeque::new(),
            outgoing_bytes: 0,
            api,
        }
    }

    /// Are any requests pending?
    pub(super) fn is_under_way(&self) -> bool {
        !self.flights.is_empty() || !self.waiting.is_empty() || !self.overloads.is_empty()
    }

    /// May more requests be read?
    pub(super) fn has_room(&self) -> bool {
        let unstarted = self.waiting.len() + self.overloads.len();
        unstarted + self.flights.len() + self.outgoing.len()
            < self.api.config.limits.pipeline_requests_max
            && self.outgoing_bytes < OUTGOING_BYTES_MAX
    }

    /// Translates the answers that have arrived into replies. `cx` is woken when more arrive.
    pub(super) fn take_answers(&mut self, cx: Option<&Context<'_>>) {
        // Repeated until there are none, because only then the next answer wakes the task.
        loop {
            let arrived = self.replies.take(cx);
            if arrived.is_empty() {
                return;
            }
            self.take_round(arrived);
        }
    }

    fn take_round(&mut self, arrived: Vec<Arrival>) {
        let now = Instant::now();
        for Arrival { tag, arrived, charge } in arrived {
            // A request that is missing here has timed out already.
            let Some(flight) = self.flights.get_mut(tag) else { continue };
            let request = &flight.request;
            let result = match (arrived, flight.state) {
                (Arrived::Here(answer), _) => {
                    self.api.router.translate_answer(request, flight.group, answer)
                }
                (Arrived::Everywhere(result), _) => result,
                (Arrived::NoRoom { bytes }, _) => {
                    match operation::dropped_reply_error(request, bytes) {
                        refusal if refusal.indefinite => Err(refusal),
                        _ => {
                            flight.state = FlightState::Unread { bytes };
                            continue;
                        }
                    }
                }
                (Arrived::Leader(result), FlightState::Leader(leader)) => {
                    self.api.router.translate_forwarded(request, flight.group, leader, result)
                }
                // The answer belongs to an earlier attempt, whose outcome was settled then.
                (
                    Arrived::Leader(_),
                    FlightState::Parked
                    | FlightState::Unread { .. }
                    | FlightState::Here
                    | FlightState::Everywhere,
                ) => continue,
            };
            self.settle(tag, result, charge, now);
        }
    }

    /// Sends the reply, or parks the request for a retry.
    fn settle(
        &mut self,
        tag: u64,
        result: Result<Response, Refusal>,
        charge: Option<Charge>,
        now: Instant,
    ) {
        let Some(flight) = self.flights.get_mut(tag) else { return };
        if let Err(refusal) = &result
            && flight.budget.allows_retry(now, &flight.request, refusal)
        {
            flight.state = FlightState::Parked;
            if let Some(ticket) = &mut flight.ticket {
                ticket.step_aside();
            }
            return;
        }
        self.finish(tag, result, charge, now);
    }

    fn finish(
        &mut self,
        tag: u64,
        result: Result<Response, Refusal>,
        charge: Option<Charge>,
        now: Instant,
    ) {
        let Some(flight) = self.flights.remove(tag) else { return };
        if charge.is_none() {
            self.replies.release(tag);
        }
        self.admitted.leave(1);
        let label = Operation::of(&flight.request);
        let metrics = self.api.metrics_of(flight.group);
        metrics.operation(label, now.saturating_duration_since(flight.began));
        if result.is_err() {
            metrics.record_failure(label);
        }
        self.respond(flight.id, result, charge);
    }

    fn respond(&mut self, id: u64, result: Result<Response, Refusal>, charge: Option<Charge>) {
        let response = result.unwrap_or_else(|refusal| {
            if let Some(excess) = &refusal.excess {
                self.api.config.metrics.limit_hit(&excess.limit);
            }
            let address = self.api.leader_address(&refusal);
            Response::Error(refusal.into_error(address.as_ref()))
        });
        let response = PipelinedResponse { id, response: Some(response) };
        let charge = charge.unwrap_or_else(|| self.replies.account.charge(response.encoded_len()));
        self.outgoing_bytes += charge.bytes;
        self.outgoing.push_back(Outgoing { response, charge });
    }

    /// Adds the requests of a frame, and starts as many as there is room for.
    pub(super) fn take_frame(&mut self, frame: PipelineRequest, waker: &Waker) {
        let now = Instant::now();
        let allowed = self.api.config.limits.request_timeout;
        for request in frame.requests {
            let deadline = now + time_for(request.timeout_ms, allowed);
            match self.api.large_requests.enqueue(request.encoded_len(), deadline) {
                Ok(ticket) => {
                    self.waiting.push_back(Waiting { request, began: now, deadline, ticket });
                }
                Err(overload) => self.overloads.push((request.id, overload)),
            }
        }
        self.start_waiting_requests(waker);
    }

    /// Starts waiting requests in their order, as long as there is room. `waker` is woken when it
    /// is the turn of a large request that has to wait.
    pub(super) fn start_waiting_requests(&mut self, waker: &Waker) {
        if self.waiting.is_empty() {
            return;
        }
        let now = Instant::now();
        let in_flight_max = self.api.config.limits.pipeline_requests_max;
        let mut tags = Vec::with_capacity(self.waiting.len().min(in_flight_max));
        while self.flights.len() + self.outgoing.len() < in_flight_max
            && self.outgoing_bytes < OUTGOING_BYTES_MAX
            && let Some(first) = self.waiting.front()
            && let Poll::Ready(turn) = first.poll_turn(now, waker)
            && let Some(Waiting { request, began, deadline, ticket }) = self.waiting.pop_front()
        {
            let id = request.id;
            if let Err(overload) = turn {
                self.overloads.push((id, overload));
                continue;
            }
            match self.check(request.request) {
                Ok((request, group)) => {
                    let budget = RetryBudget::until(began, deadline);
                    let state = FlightState::Parked;
                    tags.push(self.flights.insert(Flight {
                        id,
                        request,
                        group,
                        budget,
                        began,
                        state,
                        ticket,
                    }));
                }
                Err(refusal) => self.respond(id, Err(refusal), None),
            }
        }
        self.launch(&tags, now);
    }

    /// Finds the group of a request, and counts the request against the node's limit.
    fn check(&mut self, request: Option<Request>) -> Result<(Request, GroupId), Refusal> {
        let mut request = request.ok_or_else(|| {
            Refusal::definite(ErrorKind::InvalidRequest, "the request is of no known kind")
        })?;
        if let Err(denial) = self.caller.admit_operation(&request) {
            self.api.config.metrics.refused(Refused::Permission);
            return Err(Refusal::definite(denial.kind, denial.message));
        }
        self.api.layers.request(&mut request);
        self.api.router.check(&request)?;
        let group = self.api.router.group_of(&request)?;
        self.admitted.enter()?;
        Ok((request, group))
    }

    /// Sends parked requests to their nodes. Those for this node are sent in one batch.
    fn launch(&mut self, tags: &[u64], now: Instant) {
        // Consecutive requests are often for the same group.
        let mut looked_up = None;
        let mut batch = Vec::with_capacity(tags.len());
        let mut refused = Vec::new();
        for &tag in tags {
            let Some(flight) = self.flights.get_mut(tag) else { continue };
            let group = flight.group;
            let replica = match looked_up {
                Some((known, replica)) if known == group => replica,
                Some(_) | None => self.api.router.replica(group),
            };
            looked_up = Some((group, replica));
            match self.api.router.attempt(&flight.request, group, replica) {
                Ok(Attempt::Here(ask)) => {
                    flight.state = FlightState::Here;
                    batch.push((tag, group, ask));
                }
                Ok(Attempt::Forward(leader, request)) => {
                    let Some(pipeline) = self.api.forwarding.pipeline_to(leader) else {
                        let refusal = self.api.router.unreachable(&flight.request, group, leader);
                        refused.push((tag, refusal));
                        continue;
                    };
                    flight.state = FlightState::Leader(leader);
                    let sink: Arc<dyn PipelineSink> = self.replies.clone();
                    let forwarded = Forwarded {
                        leader,
                        request,
                        timeout: flight.budget.deadline.saturating_duration_since(now),
                        sink,
                        tag,
                    };
                    if let Err(cut) = self.api.layers.forward(&pipeline, forwarded) {
                        let (router, request) = (&self.api.router, &flight.request);
                        let result = router.translate_forwarded(request, group, leader, Err(cut));
                        refused.extend(result.err().map(|refusal| (tag, refusal)));
                    }
                }
                Ok(Attempt::Everywhere) => {
                    flight.state = FlightState::Everywhere;
                    let (api, replies) = (self.api.clone(), Arc::clone(&self.replies));
                    let (request, deadline) = (flight.request.clone(), flight.budget.deadline);
                    // The task ends by the deadline, at which the request times out.
                    tokio::spawn(async move {
                        let work = api.perform_everywhere(&request, deadline);
                        let answer = tokio::time::timeout_at(deadline.into(), work).await;
                        let late = |_| Err(Router::timeout(&request));
                        replies.answer_of_all(tag, answer.unwrap_or_else(late));
                    });
                }
                Err(refusal) => refused.push((tag, refusal)),
            }
        }
        if !batch.is_empty() {
            let sink: Arc<dyn AnswerSink> = self.replies.clone();
            self.api.node.submit(batch, &sink);
        }
        for (tag, refusal) in refused {
            self.settle(tag, Err(refusal), None, now);
        }
    }

    /// Times out late requests, and sends the refusals that are due.
    pub(super) fn expire_late(&mut self, now: Instant) {
        let due = self.overloads.extract_if(.., |(_, overload)| overload.answer_at <= now);
        for (id, overload) in due.collect::<Vec<_>>() {
            self.respond(id, Err(overload.refusal), None);
        }
        for tag in self.flights.timed_out_tags(now) {
            let Some(flight) = self.flights.get_mut(tag) else { continue };
            let refusal = match flight.state {
                FlightState::Parked => Refusal::not_leader(None),
                FlightState::Unread { bytes } => Refusal::reply_dropped(Access::Read, bytes),
                FlightState::Here | FlightState::Leader(_) | FlightState::Everywhere => {
                    Router::timeout(&flight.request)
                }
            };
            self.finish(tag, Err(refusal), None, now);
        }
        if self.waiting.iter().any(|it| it.deadline <= now) {
            let waiting = std::mem::take(&mut self.waiting).into_iter();
            let (late, waiting): (Vec<_>, _) = waiting.partition(|it| it.deadline <= now);
            self.waiting = waiting.into();
            for late in late {
                // The request was not started, so it had no effect.
                self.respond(late.request.id, Err(Refusal::timeout(Access::Read)), None);
            }
        }
    }

    /// Retries parked requests, and repeats reads whose answers had no room.
    pub(super) fn try_again(&mut self, now: Instant) {
        let (mut parked, unread) = self.flights.parked_and_unread();
        let unread =
            unread.into_iter().take_while(|(tag, bytes)| self.replies.reserve(*tag, *bytes));
        parked.extend(unread.map(|(tag, _)| tag));
        let parked = self.route_again(parked, now);
        self.launch(&parked, now);
    }

    /// Looks up the groups of parked requests again, because keys may move. A request whose keys
    /// now belong to several groups is refused.
    fn route_again(&mut self, mut parked: Vec<u64>, now: Instant) -> Vec<u64> {
        if parked.is_empty() {
            return parked;
        }
        parked.retain(|&tag| {
            let Some(flight) = self.flights.get_mut(tag) else { return false };
            match self.api.router.group_of(&flight.request) {
                Ok(group) => {
                    flight.group = group;
                    true
                }
                Err(refusal) => {
                    self.finish(tag, Err(refusal), None, now);
                    false
                }
            }
        });
        parked
    }

    /// The next frame of replies.
    pub(super) fn next_frame(&mut self) -> Option<PipelineResponse> {
        let mut responses = Vec::with_capacity(self.outgoing.len());
        let mut bytes = 0;
        while bytes < FRAME_BYTES
            && let Some(outgoing) = self.outgoing.pop_front()
        {
            bytes += outgoing.response.encoded_len();
            self.outgoing_bytes -= outgoing.charge.bytes;
            responses.push(outgoing.response);
        }
        (!responses.is_empty()).then_some(PipelineResponse { responses })
    }
}

/// The time for a request: the server's limit, or less if the client's timeout is shorter. A tenth
/// of the client's timeout is reserved for the answer's way back.
fn time_for(timeout_ms: u32, allowed: Duration) -> Duration {
    match timeout_ms {
        0 => allowed,
        millis => allowed.min(Duration::from_millis(millis.into()).mul_f32(0.9)),
    }
}
