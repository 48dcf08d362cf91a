//! The decisions to route, forward and retry a request. They neither wait nor read a clock, so calls, pipelines and the
//! in-process simulation all use them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::client::PipelineCut;
use proto::kv::ErrorKind;
use proto::kv::pipelined_request::Request as AnyRequest;
use proto::kv::pipelined_response::Response as AnyResponse;
use server_core::replica::Rejection;
use server_core::types::{GroupId, NodeId, Role, Term};

use super::frozen_keys::FrozenKeys;
use super::operation::{self, ReplyContext, ServedBy};
use super::refusal::Refusal;
use super::router::ApiConfig;
use crate::driver::{Answered, Ask, Leadership, NodeError, NodeHandle};
use crate::leader_finder::LeaderFinder;

/// The pause between two attempts, in which a new leader may be elected.
pub const PAUSE: Duration = Duration::from_millis(10);
/// Share of the deadline spent on retries. The rest lets the client try another node.
const LEADER_SEARCH_SHARE: f32 = 0.8;

/// Decides where the requests to one node go. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Router {
    config: Arc<ApiConfig>,
    node: NodeHandle,
    leaders: LeaderFinder,
    frozen_keys: FrozenKeys,
}

/// One attempt to perform a request.
#[derive(Debug)]
pub enum Attempt {
    /// Ask this node's replica, and pass its answer to [`Router::translate_answer`].
    Here(Ask),
    /// Send this request to that node, and pass its answer to [`Router::translate_forwarded`].
    Forward(NodeId, AnyRequest),
    /// Ask the leaders of all groups.
    Everywhere,
}

/// The node that performs a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    /// This node.
    Here,
    /// The node that leads the group, or one that can name the leader.
    Leader(NodeId),
    /// The leaders of all groups.
    Everywhere,
    /// No node until the keys have moved to another group.
    Frozen,
    /// No known node: the client must wait or try another one.
    Nowhere {
        /// The known leader.
        leader: Option<NodeId>,
    },
}

/// The deadline of a request, and the time until which it may be retried.
#[derive(Debug, Clone, Copy)]
pub struct RetryBudget {
    pub(super) deadline: Instant,
    pub(super) last_attempt: Instant,
}

impl RetryBudget {
    /// The budget of a request that arrives `now`.
    pub fn until(now: Instant, deadline: Instant) -> RetryBudget {
        let search = deadline.saturating_duration_since(now).mul_f32(LEADER_SEARCH_SHARE);
        RetryBudget { deadline, last_attempt: now + search }
    }

    /// May a request be retried after this error?
    pub fn allows_retry(self, now: Instant, request: &AnyRequest, refusal: &Refusal) -> bool {
        // A part of a request for all groups must be routed again by the sender, with the new map.
        let is_stale = operation::is_part(request) && refusal.kind == ErrorKind::WrongGroup;
        !is_stale
            && !operation::served_by(request).forbids_forwarding()
            && refusal.is_worth_another_attempt()
            && now + PAUSE < self.last_attempt
    }
}

impl Router {
    /// The router of a node.
    pub fn new(config: ApiConfig, node: NodeHandle) -> Router {
        let leaders = LeaderFinder::new(config.node, node.clone(), config.shards.clone());
        Router::with_leaders(Arc::new(config), node, leaders)
    }

    pub(super) fn with_leaders(
        config: Arc<ApiConfig>,
        node: NodeHandle,
        leaders: LeaderFinder,
    ) -> Router {
        Router { frozen_keys: FrozenKeys::new(config.shards.clone()), config, node, leaders }
    }

    /// Refuses a request that exceeds a limit, lacks a field or is invalid.
    pub fn check(&self, request: &AnyRequest) -> Result<(), Refusal> {
        operation::check(request, &self.config.limits)
    }

    /// The group of a request's keys. Each attempt must ask again, because keys may move to another group.
    pub fn group_of(&self, request: &AnyRequest) -> Result<GroupId, Refusal> {
        operation::group_of(request, &self.config.shards.get())
    }

    /// What this node's replica of a group knows about the leader.
    pub fn replica(&self, group: GroupId) -> Option<Leadership> {
        self.leaders.local_leadership(group)
    }

    /// The next attempt at a request of this `group`, whose [`replica`](Self::replica) is given.
    pub fn attempt(
        &self,
        request: &AnyRequest,
        group: GroupId,
        replica: Option<Leadership>,
    ) -> Result<Attempt, Refusal> {
        match self.route(request, group, replica) {
            Route::Here => operation::to_node_request(request, &self.config).map(Attempt::Here),
            Route::Leader(leader) => {
                Ok(Attempt::Forward(leader, operation::for_forwarding(request.clone())))
            }
            Route::Everywhere => Ok(Attempt::Everywhere),
            Route::Frozen => Err(Refusal::wrong_group()),
            Route::Nowhere { leader } => Err(Refusal::not_leader(leader)),
        }
    }

    /// The error of a request whose attempt is still open at its deadline.
    pub fn timeout(request: &AnyRequest) -> Refusal {
        Refusal::timeout(operation::access_kind(request))
    }

    /// The error of a request that was not forwarded, because there is no connection to `leader`.
    pub fn unreachable(&self, request: &AnyRequest, group: GroupId, leader: NodeId) -> Refusal {
        let refusal = Refusal::leader_unreachable(leader);
        self.learn_from_refusal(request, group, leader, &refusal);
        refusal
    }

    /// Translates the `result` of forwarding a request to `leader` for the client.
    pub fn translate_forwarded(
        &self,
        request: &AnyRequest,
        group: GroupId,
        leader: NodeId,
        result: Result<AnyResponse, PipelineCut>,
    ) -> Result<AnyResponse, Refusal> {
        let refusal = match result {
            Ok(AnyResponse::Error(error)) => Refusal::from_leader(error),
            Ok(response) => return Ok(response),
            Err(cut) => Refusal::from_cut(operation::access_kind(request), leader, &cut),
        };
        self.learn_from_refusal(request, group, leader, &refusal);
        Err(refusal)
    }

    /// The node that performs a request now. `replica` is that of the request's group on this node.
    fn route(&self, request: &AnyRequest, group: GroupId, replica: Option<Leadership>) -> Route {
        if operation::is_for_all_groups(request) && !self.config.shards.get().is_one() {
            return Route::Everywhere;
        }
        if self.frozen_keys.contains(request, group) {
            self.config.shards.mark_stale();
            return Route::Frozen;
        }
        let served_by = operation::served_by(request);
        // The state of a removed replica never changes again, so it answers no local reads.
        let is_local = matches!(served_by, ServedBy::Member | ServedBy::Here);
        let is_removed = is_local && self.node.status(group).is_some_and(|status| status.removed);
        let Some(replica) = replica.filter(|_| !is_removed) else {
            let member = self.leaders.node_to_ask(group);
            return match member.filter(|_| !served_by.forbids_forwarding()) {
                Some(member) => Route::Leader(member),
                None => Route::Nowhere { leader: member },
            };
        };
        match served_by {
            ServedBy::Member | ServedBy::Here => match self.node.leader_while_stuck(group) {
                None => Route::Here,
                leader if served_by.forbids_forwarding() => Route::Nowhere { leader },
                Some(leader) => Route::Leader(leader),
            },
            ServedBy::Leader | ServedBy::LeaderHere if replica.role == Role::Leader => Route::Here,
            ServedBy::Leader => match replica.leader.filter(|it| *it != self.config.node) {
                Some(leader) => Route::Leader(leader),
                None => Route::Nowhere { leader: None },
            },
            ServedBy::LeaderHere => {
                let leader = replica.leader.filter(|it| *it != self.config.node);
                Route::Nowhere { leader }
            }
        }
    }

    /// Updates the known leader and the shard map after an error of another node.
    fn learn_from_refusal(
        &self,
        request: &AnyRequest,
        group: GroupId,
        asked: NodeId,
        refusal: &Refusal,
    ) {
        self.notice_moved_keys(request, group, refusal);
        if matches!(refusal.kind, ErrorKind::NotLeader | ErrorKind::Uncertain) {
            self.leaders.not_leader(group, asked, refusal.leader);
        }
    }

    /// Translates the node's answer for the client.
    pub fn translate_answer(
        &self,
        request: &AnyRequest,
        group: GroupId,
        answer: Result<Answered, NodeError>,
    ) -> Result<AnyResponse, Refusal> {
        let answered = answer.map_err(|error| Self::refusal_of(request, error))?;
        let term = self.node.leadership(group).map_or(Term(0), |replica| replica.term);
        let reply_context = ReplyContext { config: &self.config, group, term };
        operation::to_response(request, answered, reply_context)
            .inspect_err(|refusal| self.notice_moved_keys(request, group, refusal))
    }

    pub(super) fn refusal_of(request: &AnyRequest, error: NodeError) -> Refusal {
        match (error, operation::served_by(request)) {
            (
                NodeError::Rejected(Rejection::NotLeader { leader }),
                ServedBy::Member | ServedBy::Here,
            ) => Refusal::without_state(leader),
            _ => Refusal::from_node(operation::access_kind(request), error),
        }
    }

    fn notice_moved_keys(&self, request: &AnyRequest, group: GroupId, refusal: &Refusal) {
        if refusal.kind == ErrorKind::WrongGroup {
            self.config.shards.mark_stale();
            self.frozen_keys.record_refusal(request, group);
        }
    }
}
