//! The state that all services share, and the calls: they wait for what `routing` decides.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::KvRequest;
use proto::kv::ErrorKind;
use proto::kv::pipelined_request::Request as AnyRequest;
use proto::kv::pipelined_response::Response as AnyResponse;
use proto::status::{CLUSTER_HEADER, DIFFERENT_CLUSTERS};
use server_core::cluster_id::ClusterId;
use server_core::shard::Shards;
use server_core::types::{GroupId, NodeId};
use tokio::sync::{Semaphore, watch};
use tonic::codegen::http;
use tonic::{Request, Response, Status};

use super::admission::Admission;
use super::answers::{self, size_of_response};
use super::deadline::deadline;
use super::forward::Forwarding;
use super::large_requests::{LargeRequests, Ticket};
use super::merged_scan;
use super::operation;
use super::refusal::{Access, Refusal};
use super::routing::{Attempt, PAUSE, RetryBudget, Router};
use super::session::open_everywhere;
use super::unread::{Account, Charge, SMALL_BYTES, Unread};
use crate::config::{Limits, Mode};
use crate::driver::NodeHandle;
use crate::layers::{Layers, NoLayers};
use crate::leader_finder::LeaderFinder;
use crate::metrics::{GroupMetrics, Metrics};
use crate::resharding::{Resharding, ShardMapCache};
use crate::security::ConnectionHandle;
use crate::transport::{Directory, PeerConnections};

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
    pub(super) router: Router,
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

impl Api {
    /// The API of this node.
    pub fn new(
        config: ApiConfig,
        node: NodeHandle,
        connections: PeerConnections,
        resharding: Resharding,
    ) -> Api {
        let config = Arc::new(config);
        Api {
            group_metrics: Arc::new(metrics_of_groups(&config.metrics, &config.shards.get())),
            router: Router::with_leaders(
                Arc::clone(&config),
                node.clone(),
                resharding.leaders().clone(),
            ),
            leaders: resharding.leaders().clone(),
            resharding,
            admission: Admission::new(config.limits.concurrent_requests_max),
            large_requests: LargeRequests::new(&config.limits),
            unread: Unread::default(),
            merging: Arc::new(Semaphore::new(merged_scan::MERGING_BYTES_MAX)),
            watches: Arc::new(Semaphore::new(config.limits.watches_max)),
            config,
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

    /// The metrics of a group.
    pub(super) fn metrics_of(&self, group: GroupId) -> Arc<GroupMetrics> {
        match self.group_metrics.get(&group) {
            Some(metrics) => Arc::clone(metrics),
            None => self.config.metrics.group(group.0),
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
        self.router.check(&request)?;
        let budget = RetryBudget::until(Instant::now(), deadline);
        // A client that is behind with reading waits before its request has an effect.
        let mut needed = account.is_full().then_some(SMALL_BYTES + 1);
        loop {
            let mut reserved = None;
            if let Some(bytes) = needed {
                ticket.iter_mut().for_each(Ticket::step_aside);
                reserved = Some(account.reserve(bytes, budget.last_attempt).await?);
            }
            let group = self.router.group_of(&request)?;
            let attempt = self.attempt(&request, group, deadline, account, reserved);
            let refusal = match tokio::time::timeout_at(deadline.into(), attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(refusal)) => refusal,
                Err(_) => Router::timeout(&request),
            };
            needed = refusal.needed_room();
            if needed.is_some() {
                continue;
            }
            if !budget.allows_retry(Instant::now(), &request, &refusal) {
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
        let router = &self.router;
        let response = match router.attempt(request, group, router.replica(group))? {
            Attempt::Here(ask) => {
                let counted = answers::ask(&self.node, (group, ask), account, reserved).await;
                let counted = counted.map_err(|error| Router::refusal_of(request, error))?;
                let (answered, charge) =
                    counted.map_err(|bytes| operation::dropped_reply_error(request, bytes))?;
                return Ok((router.translate_answer(request, group, Ok(answered))?, charge));
            }
            Attempt::Forward(leader, forwarded) => {
                let pipeline = self.forwarding.pipeline_to(leader);
                let pipeline =
                    pipeline.ok_or_else(|| router.unreachable(request, group, leader))?;
                let left = deadline.saturating_duration_since(Instant::now());
                let result = pipeline.call(forwarded, left).await;
                router.translate_forwarded(request, group, leader, result)?
            }
            Attempt::Everywhere => self.perform_everywhere(request, deadline).await?,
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
