//! Finds the leaders of groups, for requests of clients and for changes of the shard map.
//!
//! A replica on this node knows its leader. For other groups the members are asked in turn; a
//! member that does not lead names the leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use server_core::types::{GroupId, NodeId, Role};

use crate::driver::{Leadership, NodeHandle};
use crate::resharding::ShardMapCache;

/// Finds the leader of any group. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct LeaderFinder {
    id: NodeId,
    node: NodeHandle,
    shards: ShardMapCache,
    hints: Arc<Hints>,
}

impl LeaderFinder {
    pub(crate) fn new(id: NodeId, node: NodeHandle, shards: ShardMapCache) -> LeaderFinder {
        LeaderFinder { id, node, shards, hints: Arc::default() }
    }

    /// The replica of a group on this node. None also if the replica waits to be added to the group,
    /// because such a replica does not know the leader.
    pub(crate) fn local_leadership(&self, group: GroupId) -> Option<Leadership> {
        let replica = self.node.leadership(group)?;
        let is_member =
            replica.leader.is_some() || self.shards.get().members(group).contains(&self.id);
        is_member.then_some(replica)
    }

    /// The other node to ask about a group: the last known leader, or a member.
    pub(crate) fn node_to_ask(&self, group: GroupId) -> Option<NodeId> {
        self.hints.guess(group, &self.others(group))
    }

    /// The leader, which may be this node, or the member to ask if the leader is unknown.
    pub(crate) fn leader_or_member(&self, group: GroupId) -> Option<NodeId> {
        match self.node.status(group) {
            Some(replica) if replica.role == Role::Leader => Some(self.id),
            Some(replica) if replica.is_up_to_date() && replica.leader != Some(self.id) => {
                replica.leader
            }
            Some(_) | None => self.node_to_ask(group),
        }
    }

    /// Records that the node `asked` does not lead the group, and which node it named instead.
    pub(crate) fn not_leader(&self, group: GroupId, asked: NodeId, named: Option<NodeId>) {
        match named.filter(|named| ![asked, self.id].contains(named)) {
            Some(leader) => self.hints.learn(group, leader),
            None => self.hints.avoid(group, asked, &self.others(group)),
        }
    }

    fn others(&self, group: GroupId) -> Vec<NodeId> {
        let mut members = self.shards.get().members(group);
        members.retain(|member| *member != self.id);
        members
    }
}

/// The last known leader of each group, or the member to ask next. There is one entry per group of
/// the shard map, which bounds the size.
#[derive(Debug, Default)]
struct Hints(Mutex<BTreeMap<GroupId, NodeId>>);

impl Hints {
    /// The node to ask, if there is one.
    fn guess(&self, group: GroupId, members: &[NodeId]) -> Option<NodeId> {
        let hints = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        hints.get(&group).or(members.first()).copied()
    }

    /// Records a node that leads the group or knows the leader.
    fn learn(&self, group: GroupId, node: NodeId) {
        let mut hints = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if hints.get(&group) != Some(&node) {
            hints.insert(group, node);
        }
    }

    /// Records that this node could not help, and makes the next member the one to ask.
    fn avoid(&self, group: GroupId, node: NodeId, members: &[NodeId]) {
        let position = members.iter().position(|member| *member == node);
        let next = position.map_or(0, |position| position + 1) % members.len().max(1);
        if let Some(next) = members.get(next) {
            self.learn(group, *next);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_tried_in_turn_until_one_helps() {
        let (hints, group) = (Hints::default(), GroupId(3));
        let members = [2, 4, 7].map(NodeId);
        let mut asked = Vec::new();
        for _ in 0..4 {
            let node = hints.guess(group, &members).unwrap();
            hints.avoid(group, node, &members);
            asked.push(node.0);
        }
        assert_eq!(asked, [2, 4, 7, 2]);
        hints.learn(group, NodeId(7));
        assert_eq!(hints.guess(group, &members), Some(NodeId(7)));
        // A leader that is not a member any more.
        hints.learn(group, NodeId(9));
        hints.avoid(group, NodeId(9), &members);
        assert_eq!(hints.guess(group, &members), Some(NodeId(2)));
        assert_eq!(hints.guess(GroupId(4), &[]), None);
    }
}
