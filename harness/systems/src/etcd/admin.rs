//! Operator commands: handing over the leadership, compaction and defragmentation.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use platform::NodeId;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::session::Session;
use super::wire::kv_client::KvClient;
use super::wire::maintenance_client::MaintenanceClient;
use super::wire::{CompactionRequest, DefragmentRequest, MoveLeaderRequest, StatusRequest};
use crate::access::Access;
use crate::outcome::Failure;
use crate::{Admin, AdminAction, AdminError, BoxFuture, Members, STATUS_PATIENCE};

const FIXED_MEMBERS: &str = "the harness does not change the members of etcd";
/// One of so many compactions is followed by a defragmentation, which blocks the member.
const DEFRAGMENT_EVERY: i64 = 4;

pub(super) struct Operators;

/// A member that has answered.
struct Member {
    node: NodeId,
    channel: Channel,
    id: u64,
    revision: i64,
    /// Its term, if it believes that it leads.
    leads_in: Option<u64>,
}

impl Member {
    async fn ask(node: NodeId, address: SocketAddr) -> Option<Member> {
        let channel = Session::open(&Access::default(), address).await.ok()?.channel;
        let status = MaintenanceClient::new(channel.clone()).status(StatusRequest {}).await;
        let status = status.ok()?.into_inner();
        let header = status.header?;
        let leads_in = (status.leader == header.member_id).then_some(status.raft_term);
        Some(Member { node, channel, id: header.member_id, revision: header.revision, leads_in })
    }
}

impl Admin for Operators {
    fn groups(&self) -> u32 {
        1
    }

    /// Always fails, so that faults of members are skipped before they change anything.
    fn members<'a>(
        &'a self,
        _nodes: &'a BTreeMap<NodeId, SocketAddr>,
        _group: u32,
        _patience: Duration,
    ) -> BoxFuture<'a, Result<Members, AdminError>> {
        let (what, reason) = ("list the members".to_owned(), FIXED_MEMBERS.to_owned());
        Box::pin(async { Err(AdminError { what, reason }) })
    }

    fn perform<'a>(
        &'a self,
        nodes: &'a BTreeMap<NodeId, SocketAddr>,
        _group: u32,
        action: AdminAction,
        patience: Duration,
    ) -> BoxFuture<'a, Result<String, AdminError>> {
        Box::pin(async move {
            let reason = match timeout(patience, perform(nodes, action)).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(failure)) => failure.to_string(),
                Err(_) => format!("no answer within {patience:?}; it may still happen"),
            };
            Err(AdminError { what: action.to_string(), reason })
        })
    }
}

async fn perform(
    nodes: &BTreeMap<NodeId, SocketAddr>,
    action: AdminAction,
) -> Result<String, Failure> {
    let asked = nodes.iter().map(|(&node, &at)| timeout(STATUS_PATIENCE, Member::ask(node, at)));
    let members: Vec<Member> = join_all(asked).await.into_iter().flatten().flatten().collect();
    let silent = Failure::Refused("the member does not answer");
    match action {
        AdminAction::Transfer { to } => {
            let leaders = members.iter().filter(|it| it.leads_in.is_some());
            let leader = leaders.max_by_key(|it| it.leads_in);
            let leader = leader.ok_or(Failure::Refused("no member leads"))?;
            let fits = |it: &&Member| to.map_or(it.id != leader.id, |to| it.node == to);
            let next = members.iter().filter(fits).max_by_key(|it| it.revision).ok_or(silent)?;
            let request = MoveLeaderRequest { target_id: next.id };
            MaintenanceClient::new(leader.channel.clone()).move_leader(request).await?;
            Ok(format!("{} leads", next.node))
        }
        AdminAction::Snapshot { node } => {
            let Member { channel, revision, .. } =
                members.into_iter().find(|it| it.node == node).ok_or(silent)?;
            KvClient::new(channel.clone()).compact(CompactionRequest { revision }).await?;
            if revision % DEFRAGMENT_EVERY != 0 {
                return Ok(format!("compacted up to revision {revision}"));
            }
            MaintenanceClient::new(channel).defragment(DefragmentRequest {}).await?;
            Ok(format!("compacted up to revision {revision}, and defragmented {node}"))
        }
        AdminAction::ChangeMembers(_) => Err(Failure::Refused(FIXED_MEMBERS)),
    }
}
