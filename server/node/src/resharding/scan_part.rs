//! One group's part of a scan of several groups, read on this node or on another one.
//!
//! The request names the segments for which the sender relies on the group. The group answers only
//! if it serves all of them in the state that it reads, so an outdated shard map cannot lose keys.

use std::ops::Bound;
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use proto::kv::{self, ReadMode};
use proto::raft::{GroupRefusal, group_reply, group_request};
use server_core::command::MovedKey;
use server_core::shard::Segment;
use server_core::state_machine::{KeyRange, Page, Query, QueryReply};
use server_core::types::{GroupId, NodeId};

use super::Resharding;
use super::group_client::{Failed, decode};
use crate::driver::{NodeError, NodeHandle};

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(10);

/// The request for one group's part of a scan. It is sent in place of a `ShardQuery`, whose tags are 1 to 5. A node of
/// an older version finds no question in it, and sends an empty reply.
#[derive(Clone, Message)]
pub(crate) struct PartQuery {
    /// The segments to scan. Never empty, which distinguishes this message from a `ShardQuery`.
    #[prost(message, repeated, tag = "101")]
    segments: Vec<Segment>,
    #[prost(message, optional, tag = "102")]
    start: Option<kv::Bound>,
    #[prost(message, optional, tag = "103")]
    end: Option<kv::Bound>,
    #[prost(uint64, tag = "104")]
    limit: u64,
    #[prost(uint64, tag = "105")]
    bytes_max: u64,
}

/// The answer to a [`PartQuery`].
#[derive(Message)]
pub(super) struct PartReply {
    /// Does the group serve the segments? None from a node of an older version.
    #[prost(bool, optional, tag = "101")]
    is_served: Option<bool>,
    #[prost(message, repeated, tag = "102")]
    found: Vec<MovedKey>,
    #[prost(bool, tag = "103")]
    more: bool,
}

/// The reason why a part was not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PartError {
    #[error("it does not serve the keys that the shard map gives it")]
    WrongGroup,
    #[error("its node has an older version, which cannot scan several groups")]
    OldVersion,
    #[error("{0}")]
    Unreached(String),
}

impl PartQuery {
    /// The first keys of a range, within these limits but at least one.
    pub(crate) fn new(
        segments: Vec<Segment>,
        range: &KeyRange,
        limit: usize,
        bytes_max: usize,
    ) -> PartQuery {
        let to_wire = |bound: &Bound<Bytes>| match bound.clone() {
            Bound::Included(key) => Some(kv::Bound { key, exclusive: false }),
            Bound::Excluded(key) => Some(kv::Bound { key, exclusive: true }),
            Bound::Unbounded => None,
        };
        PartQuery {
            segments,
            start: to_wire(&range.start),
            end: to_wire(&range.end),
            limit: limit as u64,
            bytes_max: bytes_max as u64,
        }
    }

    /// None if the bytes are another query.
    pub(super) fn from_wire(bytes: &[u8]) -> Option<PartQuery> {
        PartQuery::decode(bytes).ok().filter(|query| !query.segments.is_empty())
    }

    /// Reads the part from the replica on this node.
    pub(super) async fn read(
        self,
        node: &NodeHandle,
        group: GroupId,
        mode: ReadMode,
    ) -> Result<PartReply, NodeError> {
        if mode == ReadMode::Local && !is_member(node, group) {
            return Err(NodeError::NotHosted);
        }
        let size = |size| usize::try_from(size).unwrap_or(usize::MAX);
        let query = Query::Scan {
            range: KeyRange::from_wire(self.start.as_ref(), self.end.as_ref()),
            limit: size(self.limit),
            bytes_max: size(self.bytes_max),
        };
        Ok(match node.read_segments(group, query, self.segments, mode).await?.reply {
            QueryReply::Scan { found, more } => {
                let found = found.into_iter().map(|(key, held)| MovedKey { key, held }).collect();
                PartReply { is_served: Some(true), found, more }
            }
            _ => PartReply { is_served: Some(false), ..PartReply::default() },
        })
    }
}

/// Has this node a replica that was added to the group, and not removed?
fn is_member(node: &NodeHandle, group: GroupId) -> bool {
    node.status(group).is_some_and(|replica| !replica.voters.is_empty() && !replica.removed)
}

impl Resharding {
    /// Reads a group's part of a scan. The page may also have keys outside of the query's segments,
    /// which the group stores while they move.
    pub(crate) async fn scan_part(
        &self,
        group: GroupId,
        query: &PartQuery,
        mode: ReadMode,
        deadline: Instant,
    ) -> Result<Page, PartError> {
        let client = &self.0.group_client;
        let attempt = |node| self.attempt_part(node, group, query, mode);
        let reply = if mode == ReadMode::Local && is_member(&client.node, group) {
            attempt(client.id).await.map_err(|failed| failed.reason)
        } else {
            client.ask_leader(group, deadline, PAUSE, attempt).await
        };
        let PartReply { is_served, found, more } = reply.map_err(PartError::Unreached)?;
        match is_served {
            Some(true) => {
                let found = found.into_iter().map(|moved| (moved.key, moved.held)).collect();
                Ok(Page { found, more })
            }
            Some(false) => Err(PartError::WrongGroup),
            None => Err(PartError::OldVersion),
        }
    }

    async fn attempt_part(
        &self,
        node: NodeId,
        group: GroupId,
        query: &PartQuery,
        mode: ReadMode,
    ) -> Result<PartReply, Failed> {
        let client = &self.0.group_client;
        if node == client.id {
            let read = query.clone().read(&client.node, group, mode).await;
            return read.map_err(|error| Failed::new(error.to_string()));
        }
        let encoded = query.encode_to_vec().into();
        let ask = match mode {
            ReadMode::Linearizable => group_request::Ask::Query(encoded),
            ReadMode::Local => group_request::Ask::LocalQuery(encoded),
        };
        match client.send(node, group, ask).await? {
            group_reply::Reply::Found(bytes) => decode(bytes),
            group_reply::Reply::Refusal(GroupRefusal { message, leader }) => {
                let leader = Some(NodeId(leader)).filter(|leader| leader.0 != 0);
                Err(Failed { reason: message, leader })
            }
            group_reply::Reply::Outcome(_) => {
                Err(Failed::new("the answer has another type than the request"))
            }
        }
    }
}
