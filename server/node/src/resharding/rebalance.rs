//! Moves replicas at an operator's request, so that all nodes have a similar number: after nodes
//! were added, or before some are removed.
//!
//! One member of one group is changed at a time: a new member learns the log and becomes a voter,
//! then the old one leaves. The request itself is not replicated: if the coordinating node fails,
//! completed changes remain, and the operator repeats the request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use server_core::replica::MemberChange;
use server_core::shard::{Placement, REPLICAS_MAX, place_replicas};
use server_core::types::{GroupId, NodeId};

use super::add::voters_and_addresses;
use super::coordinator::{
    StepError, change_map, current_map, first_leader_elsewhere, leads_first_group,
};
use super::{Resharding, Shared};

/// The nodes among which replicas are spread.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Nodes {
    /// New nodes with their addresses, `host:port`.
    pub add: BTreeMap<NodeId, String>,
    /// Nodes that will be removed.
    pub remove: BTreeSet<NodeId>,
}

/// The reason why replicas were not moved, or not all. Completed changes remain.
#[derive(Debug, thiserror::Error)]
pub enum RebalanceError {
    /// This node does not lead the first group.
    #[error("this node does not lead the first group")]
    NotLeader {
        /// The known leader.
        leader: Option<NodeId>,
    },
    /// Another rebalancing or the addition of a group is in progress.
    #[error("replicas are being moved already, or a group is being added\nhint: try again later")]
    UnderWay,
    /// No node would be left.
    #[error("no node would be left")]
    NoNodes,
    /// The address of a node is unknown.
    #[error("the address of node {node} is unknown")]
    NoAddress {
        /// The node.
        node: NodeId,
    },
    /// A step failed.
    #[error("{0}")]
    Step(String),
}

/// The changes of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Moves {
    group: GroupId,
    add: Vec<NodeId>,
    remove: Vec<NodeId>,
}

impl Resharding {
    /// Moves each group's replicas to their nodes, one change after the other. Returns the number
    /// of changes.
    pub async fn rebalance(
        &self,
        nodes: Nodes,
        deadline: Instant,
    ) -> Result<usize, RebalanceError> {
        let shared = &*self.0;
        if !leads_first_group(shared) {
            let leader = first_leader_elsewhere(shared);
            return Err(RebalanceError::NotLeader { leader });
        }
        let _alone = shared.rebalancing.try_lock().map_err(|_| RebalanceError::UnderWay)?;
        let step = |error: StepError| RebalanceError::Step(error.to_string());
        let map = current_map(shared).await.map_err(step)?;
        if map.migration.is_some() {
            return Err(RebalanceError::UnderWay);
        }
        let (placement, mut addresses) = voters_and_addresses(shared, &map);
        addresses.extend(nodes.add.iter().map(|(node, at)| (*node, at.clone())));
        let all = placement.values().flatten().chain(nodes.add.keys()).copied();
        let all: BTreeSet<NodeId> = all.filter(|node| !nodes.remove.contains(node)).collect();
        if all.is_empty() {
            return Err(RebalanceError::NoNodes);
        }
        if let Some(node) = all.iter().find(|node| !addresses.contains_key(node)) {
            return Err(RebalanceError::NoAddress { node: *node });
        }
        let mut changes = 0;
        for moves in moves(&placement, &all) {
            let Moves { group, add, remove } = moves;
            tracing::info!(group = group.0, ?add, ?remove, "moving replicas");
            note_members(shared, group, &add, &[]).await?;
            for change in member_changes(&add, &remove, &addresses) {
                shared
                    .group_client
                    .change_members(group, &change, deadline)
                    .await
                    .map_err(RebalanceError::Step)?;
                changes += 1;
            }
            note_members(shared, group, &[], &remove).await?;
        }
        Ok(changes)
    }
}

impl Resharding {
    /// Stores the members of a group in the map after a change by an operator, so that the map is
    /// right even while they are down. A member that was removed stays in the map unless another
    /// one replaced it, because it may return.
    pub async fn store_members(&self, group: GroupId, change: &MemberChange) {
        let (add, remove) = match change {
            MemberChange::Add { node, .. } => (*node, None),
            MemberChange::Replace { old, new, .. } => (*new, Some(*old)),
            MemberChange::Promote { .. }
            | MemberChange::Demote { .. }
            | MemberChange::Remove { .. }
            | MemberChange::Update { .. } => return,
        };
        let remove: Vec<NodeId> = remove.into_iter().collect();
        if let Err(error) = note_members(&self.0, group, &[add], &remove).await {
            tracing::warn!(group = group.0, node = add.0, "note a new member: {error}");
        }
    }
}

/// The changes after which replicas are spread evenly.
fn moves(placement: &Placement, nodes: &BTreeSet<NodeId>) -> Vec<Moves> {
    let groups = placement.keys().copied().collect();
    let wanted = place_replicas(placement, nodes, &groups, REPLICAS_MAX);
    let moves = wanted.into_iter().map(|(group, wanted)| {
        let present = placement.get(&group).map_or(&[][..], Vec::as_slice);
        let lacks = |list: &[NodeId], node: &NodeId| !list.contains(node);
        Moves {
            group,
            add: wanted.iter().filter(|node| lacks(present, node)).copied().collect(),
            remove: present.iter().filter(|node| lacks(&wanted, node)).copied().collect(),
        }
    });
    moves.filter(|it| !(it.add.is_empty() && it.remove.is_empty())).collect()
}

/// The changes of a group's members. If members both come and go, a new one replaces an old one, so
/// that the number of members never drops.
fn member_changes(
    add: &[NodeId],
    remove: &[NodeId],
    addresses: &BTreeMap<NodeId, String>,
) -> Vec<MemberChange> {
    let address = |node: &NodeId| addresses.get(node).cloned().unwrap_or_default();
    let both = add.len().min(remove.len());
    let replace = add.iter().zip(remove).map(|(new, old)| MemberChange::Replace {
        old: *old,
        new: *new,
        address: address(new),
    });
    let more = add[both..].iter().map(|node| MemberChange::Add {
        node: *node,
        address: address(node),
        stay_learner: false,
    });
    let fewer = remove[both..].iter().map(|node| MemberChange::Remove { node: *node });
    replace.chain(more).chain(fewer).collect()
}

/// Stores the current members of a group in the map, so that new members add their replicas, old
/// ones delete theirs, and requests reach the group.
async fn note_members(
    shared: &Shared,
    group: GroupId,
    add: &[NodeId],
    remove: &[NodeId],
) -> Result<(), RebalanceError> {
    let step = |error: StepError| RebalanceError::Step(error.to_string());
    let map = current_map(shared).await.map_err(step)?;
    let Some(after) = map.with_members(group, add, remove) else {
        // Another node may have changed the map a moment ago.
        return shared.view.update_if_newer(map).map_err(|error| step(error.into()));
    };
    if change_map(shared, &map, after).await.map_err(step)? {
        Ok(())
    } else {
        Err(RebalanceError::UnderWay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: impl IntoIterator<Item = u64>) -> Vec<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    #[test]
    fn nothing_moves_where_each_node_has_its_share() {
        let placement: Placement = [(GroupId(0), nodes(1..=5)), (GroupId(1), nodes(1..=5))].into();
        assert_eq!(moves(&placement, &nodes(1..=5).into_iter().collect()), []);
    }

    #[test]
    fn a_removed_node_is_replaced_by_the_one_with_the_fewest_replicas() {
        let placement: Placement = [(GroupId(0), nodes(1..=5)), (GroupId(3), nodes(2..=6))].into();
        let left = nodes([2, 3, 4, 5, 6]).into_iter().collect();
        let expected = Moves { group: GroupId(0), add: nodes([6]), remove: nodes([1]) };
        assert_eq!(moves(&placement, &left), [expected]);
    }

    #[test]
    fn members_are_replaced_as_far_as_there_are_both() {
        let addresses = (1..=9).map(|node| (NodeId(node), format!("host:{node}"))).collect();
        let changes = |add: &[u64], remove: &[u64]| {
            let list = |ids: &[u64]| nodes(ids.iter().copied());
            member_changes(&list(add), &list(remove), &addresses)
        };
        let replace = |old, new: u64| MemberChange::Replace {
            old: NodeId(old),
            new: NodeId(new),
            address: format!("host:{new}"),
        };
        let add = |node: u64| MemberChange::Add {
            node: NodeId(node),
            address: format!("host:{node}"),
            stay_learner: false,
        };
        let remove = |node| MemberChange::Remove { node: NodeId(node) };
        assert_eq!(changes(&[7, 8], &[1]), [replace(1, 7), add(8)]);
        assert_eq!(changes(&[7], &[1, 2]), [replace(1, 7), remove(2)]);
        assert_eq!(changes(&[], &[]), []);
    }
}
