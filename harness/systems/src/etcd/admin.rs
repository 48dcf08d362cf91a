//! Admin commands: the leadership, the members, compaction and defragmentation.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use platform::NodeId;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::session::Session;
use super::wire::cluster_client::ClusterClient;
use super::wire::kv_client::KvClient;
use super::wire::maintenance_client::MaintenanceClient;
use super::wire::{
    self, CompactionRequest, DefragmentRequest, DeleteRangeRequest, MemberAddRequest, MemberId,
    MemberListRequest, MoveLeaderRequest, StatusRequest,
};
use crate::access::Access;
use crate::outcome::Failure;
use crate::protocol::port_after;
use crate::{
    Admin, AdminAction, AdminError, BoxFuture, CommandCall, MemberChange, MemberRole, Members,
    STATUS_PATIENCE, ask_all,
};

const COMPACT: &str = "compact";
const DEFRAGMENT: &str = "defragment";
/// The administrative commands that an adapter file may name.
pub(super) const COMMANDS: &[&str] = &[COMPACT, DEFRAGMENT];

/// One in this many compactions is followed by a defragmentation, which blocks the member.
const DEFRAGMENT_EVERY: i64 = 4;
/// etcd keeps this many entries of its log behind a snapshot; version 3.4 has no option for it.
const ENTRIES_KEPT: u64 = 5_000;
/// A member that is this many entries behind the leader is taken to be cut off.
const BEHIND: u64 = 10;
/// Number of entries that are appended at the same time.
const BATCH: u64 = 250;
const SILENT: Failure = Failure::Refused("the member does not answer");

type Addresses = BTreeMap<NodeId, SocketAddr>;

pub(super) struct Operators {
    /// Entries between two snapshots.
    snapshot_entries: u64,
    /// For each member that is silent, the commit index of the leader when that was first seen.
    silent_since: Mutex<BTreeMap<NodeId, u64>>,
}

/// A member that has answered.
struct Member {
    channel: Channel,
    id: u64,
    revision: i64,
    committed: u64,
    /// Its term, if it believes that it leads.
    leads_in: Option<u64>,
}

impl Member {
    async fn ask(address: SocketAddr) -> Option<Member> {
        let channel = Session::open(&Access::default(), address).await.ok()?.channel;
        let status = MaintenanceClient::new(channel.clone()).status(StatusRequest {}).await;
        let status = status.ok()?.into_inner();
        let wire::ResponseHeader { member_id: id, revision, .. } = status.header?;
        let leads_in = (status.leader == id).then_some(status.raft_term);
        Some(Member { channel, id, revision, committed: status.raft_index, leads_in })
    }

    /// Its list of members. A member that has not started yet has no name, but an address.
    async fn list(&self, nodes: &Addresses) -> Result<BTreeMap<NodeId, wire::Member>, Failure> {
        let listed =
            ClusterClient::new(self.channel.clone()).member_list(MemberListRequest {}).await;
        let with_node = |member: wire::Member| {
            let node = nodes.iter().find(|(_, at)| member.peer_urls.contains(&peer_url(**at)));
            Ok((*node.ok_or(Failure::Refused("a member has an unknown address"))?.0, member))
        };
        listed?.into_inner().members.into_iter().map(with_node).collect()
    }

    async fn change_members(&self, nodes: &Addresses, change: MemberChange) -> Result<(), Failure> {
        let listed = self.list(nodes).await?;
        let id = |node| match listed.get(&node) {
            Some(member) => Ok(MemberId { id: member.id }),
            None => Err(Failure::Refused("the node is not a member")),
        };
        let mut cluster = ClusterClient::new(self.channel.clone());
        match change {
            MemberChange::Remove { node } => cluster.member_remove(id(node)?).await?,
            MemberChange::Promote { node } => cluster.member_promote(id(node)?).await?,
            MemberChange::Add { address, .. } => {
                let peer_urls = vec![peer_url(address)];
                cluster.member_add(MemberAddRequest { peer_urls, is_learner: true }).await?
            }
            MemberChange::Demote { .. } => {
                return Err(Failure::Refused("etcd cannot demote members"));
            }
        };
        Ok(())
    }

    /// Appends entries to the log that change no key and no revision.
    async fn append(&self, entries: u64) -> Result<(), Failure> {
        let one = |_| async {
            let key = Bytes::from_static(b"no such key");
            let request = DeleteRangeRequest { key, range_end: Bytes::new() };
            KvClient::new(self.channel.clone()).delete_range(request).await
        };
        for _ in 0..entries.div_ceil(BATCH) {
            try_join_all((0..BATCH).map(one)).await?;
        }
        Ok(())
    }

    async fn compact(&self, node: NodeId) -> Result<String, Failure> {
        let revision = self.revision;
        KvClient::new(self.channel.clone()).compact(CompactionRequest { revision }).await?;
        if revision % DEFRAGMENT_EVERY != 0 {
            return Ok(format!("compacted up to revision {revision}"));
        }
        MaintenanceClient::new(self.channel.clone()).defragment(DefragmentRequest {}).await?;
        Ok(format!("compacted up to revision {revision}, and defragmented {node}"))
    }
}

/// The address of a member for its peers: the port after that for clients.
fn peer_url(client: SocketAddr) -> String {
    format!("http://{}", port_after(client, 1))
}

fn leader(members: &BTreeMap<NodeId, Member>) -> Result<&Member, Failure> {
    let leaders = members.values().filter(|it| it.leads_in.is_some());
    leaders.max_by_key(|it| it.leads_in).ok_or(Failure::Refused("no member leads"))
}

impl Admin for Operators {
    fn groups(&self) -> u32 {
        1
    }

    fn only_replaces_members(&self) -> bool {
        true
    }

    fn members<'a>(
        &'a self,
        nodes: &'a Addresses,
        _group: u32,
        patience: Duration,
    ) -> BoxFuture<'a, Result<Members, AdminError>> {
        Box::pin(within(patience, "list the members".to_owned(), async {
            let members = ask_all(nodes, STATUS_PATIENCE, Member::ask).await;
            let leader = leader(&members)?;
            let role = |member: wire::Member| match member.is_learner {
                true => MemberRole::Learner,
                false if member.id == leader.id => MemberRole::Leader,
                false => MemberRole::Voter,
            };
            Ok(leader.list(nodes).await?.into_iter().map(|(node, it)| (node, role(it))).collect())
        }))
    }

    fn perform<'a>(
        &'a self,
        nodes: &'a Addresses,
        _group: u32,
        action: AdminAction,
        patience: Duration,
    ) -> BoxFuture<'a, Result<String, AdminError>> {
        Box::pin(within(patience, action.to_string(), self.act(nodes, action)))
    }
}

async fn within<T>(
    patience: Duration,
    what: String,
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, AdminError> {
    let reason = match timeout(patience, command).await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(failure)) => failure.to_string(),
        Err(_) => format!("no answer within {patience:?}; it may still happen"),
    };
    Err(AdminError { what, reason })
}

/// Runs one of [`COMMANDS`].
pub(super) async fn run_command(access: &Access, call: &CommandCall) -> Result<String, String> {
    let node = call.target;
    let command = async {
        let session = Session::open(access, *call.nodes.get(&node).ok_or(SILENT)?).await?;
        let mut member = MaintenanceClient::new(session.channel.clone());
        match call.name.as_str() {
            COMPACT => {
                let status = member.status(session.request(StatusRequest {})).await?;
                let revision = status.into_inner().header.ok_or(SILENT)?.revision;
                let request = session.request(CompactionRequest { revision });
                match KvClient::new(session.channel.clone()).compact(request).await {
                    Err(status) if status.message().contains("has been compacted") => {
                        Ok(format!("revision {revision} was compacted already"))
                    }
                    reply => Ok(reply.map(|_| format!("compacted up to revision {revision}"))?),
                }
            }
            DEFRAGMENT => {
                member.defragment(session.request(DefragmentRequest {})).await?;
                Ok(format!("defragmented {node}"))
            }
            _ => Err(Failure::Refused("etcd has no such command")),
        }
    };
    let what = format!("{} on {node}", call.name);
    within(call.timeout, what, command).await.map_err(|error| error.to_string())
}

impl Operators {
    pub(super) fn new(snapshot_entries: u64) -> Operators {
        Operators { snapshot_entries, silent_since: Mutex::default() }
    }

    /// A silent member or else the member that is furthest behind, and the entries that it surely lacks.
    fn last(
        &self,
        nodes: &Addresses,
        members: &BTreeMap<NodeId, Member>,
        leader: &Member,
    ) -> Option<(NodeId, u64)> {
        let mut since = self.silent_since.lock();
        since.retain(|node, _| !members.contains_key(node));
        let behind = |&node: &NodeId| {
            let committed = match members.get(&node) {
                Some(member) => member.committed,
                None => *since.entry(node).or_insert(leader.committed),
            };
            (node, leader.committed.saturating_sub(committed))
        };
        nodes
            .keys()
            .map(behind)
            .max_by_key(|&(node, behind)| (!members.contains_key(&node), behind))
    }

    async fn act(&self, nodes: &Addresses, action: AdminAction) -> Result<String, Failure> {
        let members = ask_all(nodes, STATUS_PATIENCE, Member::ask).await;
        let leader = leader(&members)?;
        match action {
            AdminAction::Transfer { to } => {
                let fit = members
                    .iter()
                    .filter(|(node, it)| to.map_or(it.id != leader.id, |to| **node == to));
                let (node, next) = fit.max_by_key(|(_, it)| it.revision).ok_or(SILENT)?;
                let request = MoveLeaderRequest { target_id: next.id };
                MaintenanceClient::new(leader.channel.clone()).move_leader(request).await?;
                Ok(format!("{node} leads"))
            }
            AdminAction::Snapshot { node } => {
                let (last, behind) = self.last(nodes, &members, leader).ok_or(SILENT)?;
                let are_all_current = behind < BEHIND && members.len() == nodes.len();
                if are_all_current || self.snapshot_entries > ENTRIES_KEPT {
                    return members.get(&node).ok_or(SILENT)?.compact(node).await;
                }
                let needed = ENTRIES_KEPT + self.snapshot_entries + BATCH;
                leader.append(needed.saturating_sub(behind)).await?;
                Ok(format!(
                    "the leader's log has grown by {needed} entries since the last entry of \
                     {last}"
                ))
            }
            AdminAction::ChangeMembers(change) => {
                leader.change_members(nodes, change).await?;
                Ok("the members have changed".to_owned())
            }
        }
    }
}
