//! Sends the steps and queries of migrations to the leaders of groups, on any node.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use prost::Message;
use proto::raft::groups_client::GroupsClient;
use proto::raft::{GroupRefusal, GroupReply, GroupRequest, group_reply, group_request};
use server_core::command::{
    LogCommand, MapAnswer, MapQuestion, Outcome, ShardAnswer, ShardQuery, ShardQuestion,
    ShardReply, ShardStep,
};
use server_core::state_machine::{Query, QueryReply};
use server_core::types::{GroupId, NodeId};
use tonic::Request;
use tonic::transport::Channel;

use super::groups::Unreached;
use super::service::MESSAGE_BYTES_MAX;
use super::{ReshardingConfig, ShardMapCache};
use crate::driver::NodeHandle;
use crate::leader_finder::LeaderFinder;
use crate::transport::PeerConnections;

/// Time limit for a request, including the search for the leader.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the other members' shard maps after the first one has arrived.
const FURTHER_MAPS_TIMEOUT: Duration = Duration::from_millis(250);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(20);

/// A client for the leaders of all groups.
#[derive(Debug)]
pub(super) struct GroupClient {
    pub(super) id: NodeId,
    cluster: String,
    pub(super) tick: Duration,
    pub(super) node: NodeHandle,
    pub(super) connections: PeerConnections,
    view: ShardMapCache,
    pub(super) leaders: LeaderFinder,
}

#[derive(Debug)]
enum Ask {
    Command(LogCommand),
    Query(ShardQuery),
}

enum Answer {
    Outcome(Outcome),
    Found(ShardReply),
}

/// The error of an attempt, and the leader that the answer named.
pub(super) struct Failed {
    pub(super) reason: String,
    pub(super) leader: Option<NodeId>,
}

impl Failed {
    pub(super) fn new(reason: impl Into<String>) -> Failed {
        Failed { reason: reason.into(), leader: None }
    }
}

impl GroupClient {
    pub(super) fn new(
        config: &ReshardingConfig,
        node: NodeHandle,
        connections: PeerConnections,
        view: ShardMapCache,
    ) -> GroupClient {
        let (id, cluster) = (config.node, config.cluster.clone());
        let (tick, leaders) = (config.tick, LeaderFinder::new(id, node.clone(), view.clone()));
        GroupClient { id, cluster, tick, node, connections, view, leaders }
    }

    /// Performs a step in a group. It may be performed more than once.
    pub(super) async fn perform(
        &self,
        group: GroupId,
        step: ShardStep,
    ) -> Result<Outcome, Unreached> {
        let command = LogCommand::new(0, 0, step.into());
        match self.ask(group, &Ask::Command(command)).await? {
            Answer::Outcome(outcome) => Ok(outcome),
            Answer::Found(_) => {
                Err(unreached(group, "the answer has another type than the request"))
            }
        }
    }

    /// Performs a linearizable query. None if the group is not frozen for it.
    pub(super) async fn query_group(
        &self,
        group: GroupId,
        question: ShardQuestion,
    ) -> Result<Option<ShardAnswer>, Unreached> {
        let query = ShardQuery { question: Some(question) };
        match self.ask(group, &Ask::Query(query)).await? {
            Answer::Found(reply) => Ok(reply.answer),
            Answer::Outcome(_) => {
                Err(unreached(group, "the answer has another type than the request"))
            }
        }
    }

    async fn ask(&self, group: GroupId, ask: &Ask) -> Result<Answer, Unreached> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let attempt = |leader| async move {
            let attempt = tokio::time::timeout(ATTEMPT_TIMEOUT, self.attempt(group, leader, ask));
            attempt.await.unwrap_or_else(|_| Err(Failed::new("no answer in time")))
        };
        let asked = self.ask_leader(group, deadline, PAUSE, attempt).await;
        asked.map_err(|reason| unreached(group, reason))
    }

    /// Sends a request to the leader of a group until an attempt succeeds. The error is that of the
    /// last attempt.
    pub(super) async fn ask_leader<T, A: Future<Output = Result<T, Failed>>>(
        &self,
        group: GroupId,
        deadline: Instant,
        pause: Duration,
        attempt: impl Fn(NodeId) -> A,
    ) -> Result<T, String> {
        loop {
            let failed = match self.leaders.leader_or_member(group) {
                None => Failed::new("no leader is known"),
                Some(leader) => {
                    let attempt = tokio::time::timeout_at(deadline.into(), attempt(leader));
                    let failed = match attempt.await {
                        Ok(Ok(answer)) => return Ok(answer),
                        Ok(Err(failed)) => failed,
                        Err(_) => Failed::new("no answer in time"),
                    };
                    self.leaders.not_leader(group, leader, failed.leader);
                    failed
                }
            };
            if Instant::now() + pause >= deadline {
                return Err(failed.reason);
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn attempt(&self, group: GroupId, leader: NodeId, ask: &Ask) -> Result<Answer, Failed> {
        if leader == self.id {
            return self.ask_here(group, ask).await;
        }
        let ask = match ask {
            Ask::Command(command) => group_request::Ask::Command(command.encode_entry().into()),
            Ask::Query(query) => group_request::Ask::Query(query.encode_to_vec().into()),
        };
        match self.send(leader, group, ask).await? {
            group_reply::Reply::Outcome(bytes) => decode(bytes).map(Answer::Outcome),
            group_reply::Reply::Found(bytes) => decode(bytes).map(Answer::Found),
            group_reply::Reply::Refusal(GroupRefusal { message, leader }) => {
                let leader = Some(NodeId(leader)).filter(|leader| leader.0 != 0);
                Err(Failed { reason: message, leader })
            }
        }
    }

    async fn ask_here(&self, group: GroupId, ask: &Ask) -> Result<Answer, Failed> {
        let failed = |error: crate::driver::NodeError| Failed::new(error.to_string());
        match ask {
            Ask::Command(command) => {
                let reply = self.node.write(group, command.clone()).await.map_err(failed)?;
                Ok(Answer::Outcome(reply.outcome))
            }
            Ask::Query(query) => {
                let reply = self.node.read(group, Query::Shards(query.clone())).await;
                found(reply.map_err(failed)?.reply).map(Answer::Found)
            }
        }
    }

    /// A shard map that is newer than the cached one, from this node's replica of the first group or
    /// from a member. It may be outdated too.
    pub(super) async fn read_newer_map(&self) -> Option<MapAnswer> {
        let shards = self.view.get();
        let first = shards.first_group();
        let is_newer = |answer: &MapAnswer| answer.version > shards.map().version;
        let query = ShardQuery { question: Some(ShardQuestion::Map(MapQuestion {})) };
        if let Some(replica) = self.node.status(first) {
            // A restarted node begins with the cluster's first map. Without a majority, its own
            // replica may be the only source of a later one, so it is read even without a leader.
            let read = self.node.read_local(first, Query::Shards(query.clone()));
            let reply = tokio::time::timeout(ATTEMPT_TIMEOUT, read).await.ok().and_then(Result::ok);
            let own = reply.and_then(|it| found(it.reply).ok()).and_then(map_answer);
            let own = own.filter(is_newer);
            // A replica that waits to be added has no map yet, and a removed one has an old map.
            if own.is_some() || replica.is_up_to_date() {
                return own;
            }
        }
        // Any of the cached members may have been removed, and then its map never changes again.
        let ask = group_request::Ask::LocalQuery(query.encode_to_vec().into());
        let members = shards.members(first).into_iter();
        let mut replies: FuturesUnordered<_> =
            members.map(|member| self.send(member, first, ask.clone())).collect();
        let mut deadline = Instant::now() + ATTEMPT_TIMEOUT;
        while let Ok(Some(reply)) = tokio::time::timeout_at(deadline.into(), replies.next()).await {
            if let Ok(group_reply::Reply::Found(bytes)) = reply
                && let Some(map) = decode(bytes).ok().and_then(map_answer)
            {
                if is_newer(&map) {
                    return Some(map);
                }
                deadline = deadline.min(Instant::now() + FURTHER_MAPS_TIMEOUT);
            }
        }
        None
    }

    pub(super) async fn send(
        &self,
        to: NodeId,
        group: GroupId,
        ask: group_request::Ask,
    ) -> Result<group_reply::Reply, Failed> {
        let channel = self.channel(to)?;
        let cluster = self.cluster.clone();
        let message = GroupRequest { cluster, to: to.0, group: group.0, ask: Some(ask) };
        let request = self.authorized_request(message);
        let mut client = GroupsClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let reply = client.ask(request).await.map_err(|status| Failed::new(status.to_string()))?;
        let GroupReply { reply } = reply.into_inner();
        reply.ok_or_else(|| Failed::new(format!("node {to} sent an empty reply")))
    }

    pub(super) fn channel(&self, to: NodeId) -> Result<Channel, Failed> {
        let channel = self.connections.get(to);
        channel.ok_or_else(|| Failed::new(format!("there is no connection to node {to}")))
    }

    pub(super) fn authorized_request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        if let Some(authorization) = self.connections.authorization() {
            request.metadata_mut().insert("authorization", authorization);
        }
        request
    }
}

fn unreached(group: GroupId, reason: impl Into<String>) -> Unreached {
    Unreached { group: group.0, reason: reason.into() }
}

fn found(reply: QueryReply) -> Result<ShardReply, Failed> {
    match reply {
        QueryReply::Shards(reply) => Ok(reply),
        _ => Err(Failed::new("the answer has another type than the request")),
    }
}

fn map_answer(reply: ShardReply) -> Option<MapAnswer> {
    match reply.answer {
        Some(ShardAnswer::Map(answer)) => Some(answer),
        _ => None,
    }
}

pub(super) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Failed> {
    M::decode(bytes).map_err(|error| Failed::new(format!("its answer cannot be decoded: {error}")))
}
