//! Routes a request to the leader of its group, and retries until its deadline.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::KvRequest;
use proto::kv::ErrorKind;
use proto::kv::pipelined_request::Request as AnyRequest;
use proto::kv::pipelined_response::Response as AnyResponse;
use proto::status::{CLUSTER_HEADER, DIFFERENT_CLUSTERS};
use server_core::cluster_id::ClusterId;
use server_core::replica::Rejection;
use server_core::shard::Shards;
use server_core::types::{GroupId, NodeId, Role, Term};
use tokio::sync::{Semaphore, watch};
use tonic::codegen::http;
use tonic::{Request, Response, Status};

use super::admission::Admission;
use super::answers::{self, size_of_response};
use super::deadline::deadline;
use super::forward::Forwarding;
use super::frozen_keys::FrozenKeys;
use super::large_requests::{LargeRequests, Ticket};
use super::merged_scan;
use super::operation::{self, ReplyContext, ServedBy};
use super::refusal::{Access, Refusal};
use super::session::open_everywhere;
use super::unread::{Account, Charge, SMALL_BYTES, Unread};
use crate::config::{Limits, Mode};
use crate::driver::{Answered, Leadership, NodeError, NodeHandle};
use crate::layers::{Layers, NoLayers};
use crate::leader_finder::LeaderFinder;
use crate::metrics::{GroupMetrics, Metrics};
use crate::resharding::{Resharding, ShardMapCache};
use crate::security::ConnectionHandle;
use crate::transport::{Directory, PeerConnections};

/// The pause between two attempts, in which a new leader may be elected.
pub(super) const PAUSE: Duration = Duration::from_millis(10);
/// Share of the deadline spent on retries. The rest lets the client try another node.
const LEADER_SEARCH_SHARE: f32 = 0.8;

/// The configuration of the API.
#[derive(Debug, Clone)]
pub struct ApiConfig {
    /// This node.
    pub node: NodeId,
    /// The cluster's name.
    pub cluster: String,
    /// The name of the storage engine.
    pub storage: &'static str,
    /// The mode of the server.
    pub mode: Mode,
    /// The nodes' addresses for clients.
    pub directory: Directory,
    /// The shard map.
    pub shards: ShardMapCache,
    /// Limits of requests.
    pub limits: Limits,
    /// The duration of a tick, in which leases are counted.
    pub tick: Duration,
    /// Metrics of the server.
    pub metrics: Arc<Metrics>,
    /// May a client stop this process?
    pub test_hooks: bool,
}

/// The state that all services share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Api {
    pub(super) config: Arc<ApiConfig>,
    pub(super) node: NodeHandle,
    pub(super) resharding: Resharding,
    pub(super) leaders: LeaderFinder,
    frozen_keys: FrozenKeys,
    /// The metrics of each group in the first shard map.
    group_metrics: Arc<BTreeMap<GroupId, Arc<GroupMetrics>>>,
    pub(super) admission: Admission,
    pub(crate) large_requests: LargeRequests,
    /// Counts the replies that clients have not read yet.
    pub(crate) unread: Unread,
    /// One permit for each byte that scans of several groups may hold.
    pub(super) merging: Arc<Semaphore>,
    pub(super) forwarding: Forwarding,
    pub(super) connections: PeerConnections,
    pub(super) layers: Arc<dyn Layers>,
    /// One permit for each watch.
    pub(super) watches: Arc<Semaphore>,
    closing: Arc<watch::Sender<bool>>,
    stop_wanted: Arc<watch::Sender<bool>>,
}

/// The node that performs a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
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
pub(super) struct RetryBudget {
    pub(super) deadline: Instant,
    last_attempt: Instant,
}

impl RetryBudget {
    pub(super) fn until(now: Instant, deadline: Instant) -> RetryBudget {
        let search = deadline.saturating_duration_since(now).mul_f32(LEADER_SEARCH_SHARE);
        RetryBudget { deadline, last_attempt: now + search }
    }

    /// May a request be retried after this error?
    pub(super) fn allows_retry(self, now: Instant, served_by: ServedBy, refusal: &Refusal) -> bool {
        !served_by.forbids_forwarding()
            && refusal.is_worth_another_attempt()
            && now + PAUSE < self.last_attempt
    }
}

impl Api {
    /// The API of this node.
    pub fn new(
        config: ApiConfig,
        node: NodeHandle,
        connections: PeerConnections,
        resharding: Resharding,
    ) -> Api {
        Api {
            group_metrics: Arc::new(metrics_of_groups(&config.metrics, &config.shards.get())),
            frozen_keys: FrozenKeys::new(config.shards.clone()),
            leaders: resharding.leaders().clone(),
            resharding,
            admission: Admission::new(config.limits.concurrent_requests_max),
            large_requests: LargeRequests::new(&config.limits),
            unread: Unread::default(),
            merging: Arc::new(Semaphore::new(merged_scan::MERGING_BYTES_MAX)),
            watches: Arc::new(Semaphore::new(config.limits.watches_max)),
            config: Arc::new(config),
            node,
            forwarding: Forwarding::new(connections.clone()),
            connections,
            layers: Arc::new(NoLayers),
            closing: Arc::new(watch::Sender::new(false)),
            stop_wanted: Arc::new(watch::Sender::new(false)),
        }
    }

    /// Puts layers in front of the requests of clients.
    pub(crate) fn with_layers(self, layers: Arc<dyn Layers>) -> Api {
        Api { layers, ..self }
    }

    /// Refuses new requests, and returns when the running ones have ended.
    pub async fn drain(&self) {
        self.admission.drain().await;
    }

    /// Ends the streams of clients, which would keep their connections open.
    pub(crate) fn close_streams(&self) {
        self.closing.send_replace(true);
    }

    /// Returns when the streams of clients must end.
    pub(super) async fn streams_close(&self) {
        // An error means that the server was dropped, which also ends the streams.
        let _ = self.closing.subscribe().wait_for(|closing| *closing).await;
    }

    /// Returns when a client asked this server to stop; see [`ApiConfig::test_hooks`].
    pub async fn stop_wanted(&self) {
        // `self` holds the sender, so this cannot fail.
        let _ = self.stop_wanted.subscribe().wait_for(|wanted| *wanted).await;
    }

    pub(super) fn want_stop(&self) {
        self.stop_wanted.send_replace(true);
    }

    /// Refuses a call that names another cluster, or whose reply would exceed the memory for unread replies.
    pub(in crate::api) fn admit_call<B>(&self, call: &http::Request<B>) -> Result<Account, Status> {
        let named = call.headers().get(CLUSTER_HEADER).and_then(|named| named.to_str().ok());
        if let Some(named) = named.and_then(ClusterId::parse)
            && let own = self.connections.founders().cluster_id()
            && own.is_foreign_to(&named)
        {
            let message =
                format!("{DIFFERENT_CLUSTERS}: this one to {own}, and another to {named}");
            return Err(self.status_of(Refusal::definite(ErrorKind::InvalidRequest, message)));
        }
        let account = self.reply_account(call.extensions());
        if !account.has_room(Access::Read, 0) {
            return Err(self.status_of(Refusal::reply_dropped(Access::Read, 0)));
        }
        Ok(account)
    }

    /// The account of unread replies for the connection that these call extensions belong to.
    pub(super) fn reply_account(&self, extensions: &http::Extensions) -> Account {
        self.unread.account(extensions.get::<ConnectionHandle>().cloned())
    }

    /// Answers a request, on this node or through the leader.
    pub(super) async fn handle<K: KvRequest>(
        &self,
        request: Request<K>,
    ) -> Result<Response<K::Reply>, Status> {
        let deadline = deadline(&request, self.config.limits.request_timeout);
        let account = self.reply_account(request.extensions());
        let result = self.admit_and_attempt(request.into_inner().into(), deadline, &account).await;
        let response = result.and_then(|(response, charge)| {
            let mut response = Response::new(K::reply(response).ok_or_else(wrong_reply)?);
            response.extensions_mut().insert(Arc::new(charge));
            Ok(response)
        });
        response.map_err(|refusal| self.status_of(refusal))
    }

    async fn admit_and_attempt(
        &self,
        mut request: AnyRequest,
        deadline: Instant,
        account: &Account,
    ) -> Result<(AnyResponse, Charge), Refusal> {
        let ticket = match self.large_requests.admit(request.encoded_len(), deadline).await {
            Ok(ticket) => ticket,
            Err(overload) => {
                drop(request);
                return Err(overload.into_refusal().await);
            }
        };
        let _admitted = self.admission.enter()?;
        self.layers.request(&mut request);
        self.attempt_with(request, deadline, ticket, account).await
    }

    /// A refusal as a gRPC status.
    pub(super) fn status_of(&self, refusal: Refusal) -> Status {
        let address = self.leader_address(&refusal);
        refusal.into_status(address.as_ref())
    }

    /// The address of the leader that an error names.
    pub(super) fn leader_address(&self, refusal: &Refusal) -> Option<String> {
        refusal.leader.and_then(|leader| self.config.directory.client(leader))
    }

    /// The newest shard map that this node knows.
    pub(super) fn shards(&self) -> Arc<Shards> {
        self.config.shards.get()
    }

    /// Checks a request, and returns its group. Refuses requests for keys of several groups.
    pub(super) fn validate_request(
        &self,
        request: &AnyRequest,
        shards: &Shards,
    ) -> Result<GroupId, Refusal> {
        operation::check(request, &self.config.limits)?;
        operation::group_of(request, shards)
    }

    /// The node that performs a request now. `replica` is that of the request's group on this node.
    pub(super) fn route(
        &self,
        request: &AnyRequest,
        group: GroupId,
        replica: Option<Leadership>,
    ) -> Route {
        if operation::is_for_all_groups(request) && !self.shards().is_one() {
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

    /// The metrics of a group.
    pub(super) fn metrics_of(&self, group: GroupId) -> Arc<GroupMetrics> {
        match self.group_metrics.get(&group) {
            Some(metrics) => Arc::clone(metrics),
            None => self.config.metrics.group(group.0),
        }
    }

    /// Updates the known leader and the shard map after an error of another node.
    pub(super) fn learn_from_refusal(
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
    pub(super) fn translate_answer(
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

    fn refusal_of(request: &AnyRequest, error: NodeError) -> Refusal {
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

    /// Retries a request until it succeeds, fails for good, or times out.
    pub(super) async fn attempt_until(
        &self,
        request: AnyRequest,
        deadline: Instant,
    ) -> Result<AnyResponse, Refusal> {
        Ok(self.attempt_with(request, deadline, None, &self.unread.account(None)).await?.0)
    }

    /// Like [`Self::attempt_until`]. A large request has a ticket.
    async fn attempt_with(
        &self,
        request: AnyRequest,
        deadline: Instant,
        mut ticket: Option<Ticket>,
        account: &Account,
    ) -> Result<(AnyResponse, Charge), Refusal> {
        operation::check(&request, &self.config.limits)?;
        let budget = RetryBudget::until(Instant::now(), deadline);
        // A client that is behind with reading waits before its request has an effect.
        let mut needed = account.is_full().then_some(SMALL_BYTES + 1);
        loop {
            let mut reserved = None;
            if let Some(bytes) = needed {
                ticket.iter_mut().for_each(Ticket::step_aside);
                reserved = Some(account.reserve(bytes, budget.last_attempt).await?);
            }
            // Looked up for each attempt, because keys may move to another group.
            let group = operation::group_of(&request, &self.shards())?;
            let attempt = self.attempt(&request, group, deadline, account, reserved);
            let refusal = match tokio::time::timeout_at(deadline.into(), attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(refusal)) => refusal,
                Err(_) => Refusal::timeout(operation::access_kind(&request)),
            };
            needed = refusal.needed_room();
            if needed.is_some() {
                continue;
            }
            // A part of a request for all groups must be routed again by the sender, with the new
            // map.
            let is_stale = operation::is_part(&request) && refusal.kind == ErrorKind::WrongGroup;
            let served_by = operation::served_by(&request);
            if is_stale || !budget.allows_retry(Instant::now(), served_by, &refusal) {
                return Err(refusal);
            }
            if let Some(ticket) = &mut ticket {
                ticket.step_aside();
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn attempt(
        &self,
        request: &AnyRequest,
        group: GroupId,
        deadline: Instant,
        account: &Account,
        reserved: Option<Charge>,
    ) -> Result<(AnyResponse, Charge), Refusal> {
        let response = match self.route(request, group, self.leaders.local_leadership(group)) {
            Route::Here => {
                let ask = operation::to_node_request(request, &self.config)?;
                let counted = answers::ask(&self.node, (group, ask), account, reserved).await;
                let counted = counted.map_err(|error| Self::refusal_of(request, error))?;
                let (answered, charge) =
                    counted.map_err(|bytes| operation::dropped_reply_error(request, bytes))?;
                return Ok((self.translate_answer(request, group, Ok(answered))?, charge));
            }
            Route::Leader(leader) => {
                let result = self.forward(request, leader, deadline).await;
                result.inspect_err(|refusal| {
                    self.learn_from_refusal(request, group, leader, refusal)
                })?
            }
            Route::Everywhere => self.perform_everywhere(request, deadline).await?,
            Route::Frozen => return Err(Refusal::wrong_group()),
            Route::Nowhere { leader } => return Err(Refusal::not_leader(leader)),
        };
        let size = size_of_response(&response);
        let charge = account.admit(size, reserved);
        Ok((response, charge.ok_or_else(|| operation::dropped_reply_error(request, size.1))?))
    }

    /// Performs a request that needs all groups.
    pub(super) async fn perform_everywhere(
        &self,
        request: &AnyRequest,
        deadline: Instant,
    ) -> Result<AnyResponse, Refusal> {
        match request {
            AnyRequest::Scan(scan) => {
                merged_scan::scan(self, scan, deadline).await.map(AnyResponse::from)
            }
            _ => open_everywhere(self.clone(), request.clone(), deadline).await,
        }
    }

    async fn forward(
        &self,
        request: &AnyRequest,
        leader: NodeId,
        deadline: Instant,
    ) -> Result<AnyResponse, Refusal> {
        let Some(pipeline) = self.forwarding.pipeline_to(leader) else {
            return Err(Refusal::leader_unreachable(leader));
        };
        let left = deadline.saturating_duration_since(Instant::now());
        match pipeline.call(operation::for_forwarding(request.clone()), left).await {
            Ok(AnyResponse::Error(error)) => Err(Refusal::from_leader(error)),
            Ok(response) => Ok(response),
            Err(cut) => Err(Refusal::from_cut(operation::access_kind(request), leader, &cut)),
        }
    }
}

/// Looks up the metrics of all groups once, so that requests need no lock.
fn metrics_of_groups(metrics: &Metrics, shards: &Shards) -> BTreeMap<GroupId, Arc<GroupMetrics>> {
    shards.groups().map(|group| (group, metrics.group(group.0))).collect()
}

/// The error for a reply whose type does not match the request. This is a bug.
fn wrong_reply() -> Refusal {
    let message = "the leader's reply does not fit the request";
    Refusal { indefinite: true, ..Refusal::definite(ErrorKind::Unspecified, message) }
}
