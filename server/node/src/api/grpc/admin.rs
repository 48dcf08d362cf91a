//! The gRPC service `Admin` for operators.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use proto::admin::GroupSize;
use proto::admin::admin_server::{Admin, AdminServer};
use proto::admin::change_members_request::Change;
use proto::admin::{
    AbortGroupRequest, AbortGroupResponse, AddGroupRequest, AddGroupResponse, AddMember,
    ChangeMembersRequest, ChangeMembersResponse, DieRequest, DieResponse, Group, InitRequest,
    InitResponse, ListGroupsRequest, ListGroupsResponse, ListMembersRequest, ListMembersResponse,
    Member, RebalanceRequest, RebalanceResponse, ReplaceMember, SnapshotRequest, SnapshotResponse,
    StatusRequest, StatusResponse, TransferLeaderRequest, TransferLeaderResponse,
};
use proto::kv::ErrorKind;
use server_core::bootstrap::FoundError;
use server_core::replica::{MemberChange, MemberRole, MemberStatus, Repairs};
use server_core::types::{GroupId, NodeId, Role};
use tonic::{Request, Response, Status};

use super::refusal::{Access, Refusal};
use super::router::Api;
use crate::driver::{Administer, Administered};
use crate::resharding::{AbortError, AddError, Nodes, RebalanceError};

/// Default time limit for a change of members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time to confirm the shard map before groups are listed.
const MAP_PATIENCE: Duration = Duration::from_secs(1);
/// The longest time limit that a request may set.
const CHANGE_TIMEOUT_MAX: Duration = Duration::from_secs(3_600);

/// The gRPC service `Admin`.
#[derive(Debug)]
pub struct AdminService(Api);

impl AdminService {
    /// The service for calls from within the process.
    pub fn new(api: Api) -> AdminService {
        AdminService(api)
    }

    /// The service for a gRPC server.
    pub fn server(api: Api) -> AdminServer<AdminService> {
        AdminServer::new(AdminService(api))
    }
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let config = &self.0.config;
        let group = GroupId(request.into_inner().group);
        let cluster = self.0.connections.founders().cluster_id();
        let mut about_node = StatusResponse {
            node: config.node.0,
            cluster: config.cluster.clone(),
            role: "none".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            storage: config.storage.to_owned(),
            mode: config.mode.name().to_owned(),
            group: group.0,
            groups: self.0.node.groups().into_iter().map(|group| group.0).collect(),
            map_version: self.0.shards().map().version,
            migration: self.0.resharding.describe_progress(),
            wall_clock: wall_clock(),
            cluster_id: cluster.is_known().then(|| cluster.to_string()),
            command_version: Some(config.metrics.command_version.get()),
            awaits_init: self.0.connections.founders().awaits_request(),
            ..StatusResponse::default()
        };
        for group in self.0.node.groups() {
            let lack = self.0.node.repair_status(group).own;
            about_node.repairs.extend(lack.map(|lack| (group.0, lack.name().to_owned())));
            let Some(replica) = self.0.node.status(group) else { continue };
            if replica.removed {
                about_node.removed_from.push(group.0);
            } else if replica.is_up_to_date() && !replica.voters.is_empty() {
                let size =
                    GroupSize { voters: replica.voters.len() as u64, applied: replica.applied.0 };
                about_node.group_sizes.insert(group.0, size);
            }
        }
        let Some(replica) = self.0.node.status(group) else {
            return Ok(Response::new(about_node));
        };
        let status = StatusResponse {
            role: replica.role.name().to_owned(),
            term: replica.term.0,
            leader: replica.leader.map_or(0, |leader| leader.0),
            committed: replica.committed.0,
            applied: replica.applied.0,
            last_index: replica.last_index.0,
            persisted: replica.persisted.0,
            voters: replica.voters.iter().map(|voter| voter.0).collect(),
            learners: learners(&replica.members),
            first_index: replica.first_index.0,
            snapshot_index: replica.snapshot.map_or(0, |it| it.index.0),
            ..about_node
        };
        Ok(Response::new(status))
    }

    async fn init(&self, _request: Request<InitRequest>) -> Result<Response<InitResponse>, Status> {
        let founders = Arc::clone(self.0.connections.founders());
        let founded = tokio::task::spawn_blocking(move || {
            founders.found_alone().map(|()| founders.cluster_id().to_string())
        });
        let in_doubt = |message: String| {
            let refusal = Refusal::definite(ErrorKind::Uncertain, message);
            self.0.status_of(Refusal { indefinite: true, ..refusal })
        };
        match founded.await.map_err(|error| in_doubt(error.to_string()))? {
            Ok(cluster_id) => Ok(Response::new(InitResponse { cluster_id })),
            Err(FoundError::Keep(error)) => Err(in_doubt(error.to_string())),
            Err(
                error @ (FoundError::Claimed(_) | FoundError::NotAlone(_) | FoundError::Joins(_)),
            ) => Err(self.invalid(error.to_string())),
        }
    }

    async fn list_members(
        &self,
        request: Request<ListMembersRequest>,
    ) -> Result<Response<ListMembersResponse>, Status> {
        let group = GroupId(request.into_inner().group);
        let Some(replica) = self.0.node.status(group) else { return Err(self.not_here(group)) };
        if replica.role != Role::Leader {
            return Err(self.0.status_of(Refusal::not_leader(replica.leader)));
        }
        let Repairs { own, followers, .. } = self.0.node.repair_status(group);
        let repairs = own.map(|lack| (replica.id, lack)).into_iter().chain(followers);
        Ok(Response::new(ListMembersResponse {
            group: group.0,
            leader: replica.id.0,
            term: replica.term.0,
            members: replica.members.iter().map(member).collect(),
            repairs: repairs.map(|(node, lack)| (node.0, lack.name().to_owned())).collect(),
        }))
    }

    async fn change_members(
        &self,
        request: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        let ChangeMembersRequest { group, change, timeout_ms } = request.into_inner();
        let change = change.ok_or_else(|| self.invalid("the request names no change"))?;
        let change = member_change(change);
        if let Some(address) = new_address(&change)
            && !is_address(address)
        {
            let message = format!("{address:?} is not of the form HOST:PORT");
            return Err(self.invalid(message));
        }
        let timeout = change_timeout(timeout_ms);
        let ticks = timeout.as_nanos() / self.0.config.tick.as_nanos().max(1);
        let timeout_ticks = u64::try_from(ticks).unwrap_or(u64::MAX).max(1);
        let what = Administer::ChangeMembers { change: change.clone(), timeout_ticks };
        self.administer(GroupId(group), what).await?;
        self.0.resharding.store_members(GroupId(group), &change).await;
        let members = self.0.node.status(GroupId(group)).map(|it| it.members).unwrap_or_default();
        let members = members.iter().map(member).collect();
        Ok(Response::new(ChangeMembersResponse { members }))
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        let TransferLeaderRequest { group, to, timeout_ms: _ } = request.into_inner();
        let to = Some(NodeId(to)).filter(|to| to.0 != 0);
        match self.administer(GroupId(group), Administer::TransferLeader { to }).await? {
            Administered::Leader(leader) => {
                Ok(Response::new(TransferLeaderResponse { leader: leader.0 }))
            }
            Administered::Members(_) | Administered::Snapshot(_) => Err(wrong_answer()),
        }
    }

    async fn snapshot(
        &self,
        request: Request<SnapshotRequest>,
    ) -> Result<Response<SnapshotResponse>, Status> {
        let group = GroupId(request.into_inner().group);
        match self.administer(group, Administer::TakeSnapshot).await? {
            Administered::Snapshot(position) => {
                Ok(Response::new(SnapshotResponse { index: position.index.0 }))
            }
            Administered::Members(_) | Administered::Leader(_) => Err(wrong_answer()),
        }
    }

    async fn add_group(
        &self,
        request: Request<AddGroupRequest>,
    ) -> Result<Response<AddGroupResponse>, Status> {
        let timeout = change_timeout(request.into_inner().timeout_ms);
        let began = Instant::now();
        self.0.resharding.check_room(timeout).await.map_err(|shortage| {
            let refusal =
                Refusal::over_limit(shortage.room.limit.name(), shortage.room.limit_bytes, 0);
            self.0.status_of(Refusal { message: shortage.to_string(), ..refusal })
        })?;
        let added = self.0.resharding.add_group(timeout.saturating_sub(began.elapsed())).await;
        let group = added.map_err(|error| self.0.status_of(add_refusal(&error)))?;
        Ok(Response::new(AddGroupResponse { group: group.0 }))
    }

    async fn abort_group(
        &self,
        request: Request<AbortGroupRequest>,
    ) -> Result<Response<AbortGroupResponse>, Status> {
        let timeout = change_timeout(request.into_inner().timeout_ms);
        let aborted = self.0.resharding.abort_group(timeout).await;
        let group = aborted.map_err(|error| self.0.status_of(abort_refusal(&error)))?;
        Ok(Response::new(AbortGroupResponse { group: group.0 }))
    }

    async fn rebalance(
        &self,
        request: Request<RebalanceRequest>,
    ) -> Result<Response<RebalanceResponse>, Status> {
        let RebalanceRequest { add, remove, timeout_ms } = request.into_inner();
        if let Some(address) = add.values().find(|address| !is_address(address)) {
            return Err(self.invalid(format!("{address:?} is not of the form HOST:PORT")));
        }
        let nodes = Nodes {
            add: add.into_iter().map(|(node, address)| (NodeId(node), address)).collect(),
            remove: remove.into_iter().map(NodeId).collect(),
        };
        let deadline = Instant::now() + change_timeout(timeout_ms);
        let done = self.0.resharding.rebalance(nodes, deadline).await;
        let changes = done.map_err(|error| self.0.status_of(rebalance_refusal(&error)))?;
        Ok(Response::new(RebalanceResponse { changes: u32::try_from(changes).unwrap_or(u32::MAX) }))
    }

    async fn list_groups(
        &self,
        _request: Request<ListGroupsRequest>,
    ) -> Result<Response<ListGroupsResponse>, Status> {
        // Without a leader of the first group, the map that this node knows has to do.
        let _ = tokio::time::timeout(MAP_PATIENCE, self.0.resharding.confirm_map()).await;
        let shards = self.0.shards();
        let map = shards.map();
        let new = map.migration.as_ref().and_then(|it| it.group.as_ref());
        let active = map.groups.iter().map(|group| (group, "active"));
        let groups = active.chain(new.map(|group| (group, "adding"))).map(|(group, state)| {
            let id = GroupId(group.id);
            let leader = self.0.node.leadership(id).and_then(|replica| replica.leader);
            Group {
                id: group.id,
                members: group.members.clone(),
                share: shards.share_in_millionths(id),
                state: state.to_owned(),
                leader: leader.map_or(0, |leader| leader.0),
            }
        });
        Ok(Response::new(ListGroupsResponse {
            version: map.version,
            groups: groups.collect(),
            migration: self.0.resharding.describe_progress(),
        }))
    }

    async fn die(&self, request: Request<DieRequest>) -> Result<Response<DieResponse>, Status> {
        if !self.0.config.test_hooks {
            let message = "this server was not started with --test-hooks";
            let refusal = Refusal::definite(ErrorKind::PermissionDenied, message);
            return Err(self.0.status_of(refusal));
        }
        if request.get_ref().at_once {
            tracing::warn!("an operator aborts this process");
            std::process::abort();
        }
        tracing::warn!("an operator stops this process");
        self.0.want_stop();
        Ok(Response::new(DieResponse {}))
    }
}

impl AdminService {
    async fn administer(&self, group: GroupId, what: Administer) -> Result<Administered, Status> {
        let answer = self.0.node.administer(group, what).await;
        answer.map_err(|error| self.0.status_of(Refusal::from_node(Access::Write, error)))
    }

    fn not_here(&self, group: GroupId) -> Status {
        self.invalid(format!("this node has no replica of group {}", group.0))
    }

    fn invalid(&self, message: impl Into<String>) -> Status {
        self.0.status_of(Refusal::definite(ErrorKind::InvalidRequest, message))
    }
}

/// The time limit of a request.
fn change_timeout(timeout_ms: u32) -> Duration {
    let timeout = Duration::from_millis(u64::from(timeout_ms));
    if timeout.is_zero() { CHANGE_TIMEOUT } else { timeout.min(CHANGE_TIMEOUT_MAX) }
}

fn add_refusal(error: &AddError) -> Refusal {
    let definite = |kind| Refusal::definite(kind, error.to_string());
    match error {
        AddError::NotLeader { leader } => Refusal::not_leader(*leader),
        AddError::Map(_)
        | AddError::NoAddress { .. }
        | AddError::Unheard { .. }
        | AddError::Abandoned { .. } => definite(ErrorKind::InvalidRequest),
        AddError::InDoubt(_) => Refusal { indefinite: true, ..definite(ErrorKind::Uncertain) },
        AddError::Slow { .. } => Refusal { indefinite: true, ..definite(ErrorKind::Timeout) },
    }
}

fn abort_refusal(error: &AbortError) -> Refusal {
    let definite = |kind| Refusal::definite(kind, error.to_string());
    match error {
        AbortError::NotLeader { leader } => Refusal::not_leader(*leader),
        AbortError::NotAdding | AbortError::HasKeys { .. } => definite(ErrorKind::InvalidRequest),
        AbortError::InDoubt(_) => Refusal { indefinite: true, ..definite(ErrorKind::Uncertain) },
        AbortError::Slow => Refusal { indefinite: true, ..definite(ErrorKind::Timeout) },
    }
}

fn rebalance_refusal(error: &RebalanceError) -> Refusal {
    let definite = |kind| Refusal::definite(kind, error.to_string());
    match error {
        RebalanceError::NotLeader { leader } => Refusal::not_leader(*leader),
        RebalanceError::UnderWay | RebalanceError::NoNodes | RebalanceError::NoAddress { .. } => {
            definite(ErrorKind::InvalidRequest)
        }
        RebalanceError::Step(_) => Refusal { indefinite: true, ..definite(ErrorKind::Uncertain) },
    }
}

fn learners(members: &[MemberStatus]) -> Vec<u64> {
    let learners = members.iter().filter(|member| member.role == MemberRole::Learner);
    learners.map(|member| member.node.0).collect()
}

/// Nanoseconds since 1970; 0 if the clock is set to an earlier time.
fn wall_clock() -> i64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_1970.as_nanos()).unwrap_or(i64::MAX)
}

fn wrong_answer() -> Status {
    Status::internal("the answer has another type than the request")
}

fn member(status: &MemberStatus) -> Member {
    Member {
        node: status.node.0,
        address: status.address.clone(),
        role: status.role.name().to_owned(),
        match_index: status.progress.map_or(0, |it| it.match_index.0),
        lag: status.progress.map_or(0, |it| it.lag),
        active: status.progress.is_some_and(|it| it.active),
    }
}

fn member_change(change: Change) -> MemberChange {
    match change {
        Change::Add(AddMember { node, address, stay_learner }) => {
            MemberChange::Add { node: NodeId(node), address, stay_learner }
        }
        Change::Promote(it) => MemberChange::Promote { node: NodeId(it.node) },
        Change::Demote(it) => MemberChange::Demote { node: NodeId(it.node) },
        Change::Remove(it) => MemberChange::Remove { node: NodeId(it.node) },
        Change::Update(it) => MemberChange::Update { node: NodeId(it.node), address: it.address },
        Change::Replace(ReplaceMember { old_node, new_node, address }) => {
            MemberChange::Replace { old: NodeId(old_node), new: NodeId(new_node), address }
        }
    }
}

/// The new address in a change of members, if it has one.
fn new_address(change: &MemberChange) -> Option<&str> {
    match change {
        MemberChange::Add { address, .. }
        | MemberChange::Replace { address, .. }
        | MemberChange::Update { address, .. } => Some(address),
        MemberChange::Promote { .. }
        | MemberChange::Demote { .. }
        | MemberChange::Remove { .. } => None,
    }
}

fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}
