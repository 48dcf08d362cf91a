//! Adds a group at an operator's request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use server_core::bootstrap::Founders;
use server_core::shard::{AddGroupError, Placement, ShardMap};
use server_core::types::{GroupId, NodeId};

use super::coordinator::{
    StepError, change_map, current_map, first_leader_elsewhere, leads_first_group,
};
use super::{Resharding, Shared};
use crate::space::Shortage;

/// Interval at which the operator's request checks whether the group has been added.
const POLL: Duration = Duration::from_millis(20);

/// The reason why a group was not added, or not yet.
#[derive(Debug, thiserror::Error)]
pub enum AddError {
    /// This node does not lead the first group. Nothing was started.
    #[error("this node does not lead the first group")]
    NotLeader {
        /// The known leader.
        leader: Option<NodeId>,
    },
    /// The shard map does not allow another group. Nothing was started.
    #[error(transparent)]
    Map(#[from] AddGroupError),
    /// The address of a member is unknown. Nothing was started.
    #[error("the address of node {node} is unknown")]
    NoAddress {
        /// The member.
        node: NodeId,
    },
    /// The incarnation of a member's data directory is unknown. Nothing was started.
    #[error(
        "this node has not heard of node {node} since it started\n\
         hint: start node {node}, or remove it from its groups, and try again"
    )]
    Unheard {
        /// The member.
        node: NodeId,
    },
    /// The first group could not be reached. The addition may have started.
    #[error("{0}")]
    InDoubt(String),
    /// The addition was cancelled, after a time without progress or by an operator.
    #[error(
        "the addition of group {group} was given up; all keys are where they were\n\
         hint: the leader of the first group logged why"
    )]
    Abandoned {
        /// The group.
        group: u32,
    },
    /// The addition takes longer than the timeout, and continues.
    #[error(
        "group {group} is not there yet; it goes on\nhint: `ctl group list` shows how far it is"
    )]
    Slow {
        /// The group.
        group: u32,
    },
}

impl Resharding {
    /// Refuses the addition of a group if this node would coordinate it, and has no room for it.
    pub(crate) async fn check_room(&self, timeout: Duration) -> Result<(), Shortage> {
        let shared = &*self.0;
        let shards = shared.view.get();
        let would_begin = leads_first_group(shared) && shards.map().migration.is_none();
        match shared.node.addition_space().filter(|_| would_begin) {
            Some(space) => space.check(shards.map().groups.len(), timeout).await,
            None => Ok(()),
        }
    }

    /// Adds a group, and waits until it has all its keys and the old groups have deleted them.
    pub async fn add_group(&self, timeout: Duration) -> Result<GroupId, AddError> {
        let shared = &*self.0;
        let deadline = Instant::now() + timeout;
        let group = begin(shared).await?;
        tracing::info!(group = group.0, "adding a group");
        while !shared.view.get().map().groups.iter().any(|it| it.id == group.0) {
            if shared.view.get().map().abandoned.contains(&group.0) {
                return Err(AddError::Abandoned { group: group.0 });
            }
            if Instant::now() >= deadline {
                return Err(AddError::Slow { group: group.0 });
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(group)
    }
}

async fn begin(shared: &Shared) -> Result<GroupId, AddError> {
    if !leads_first_group(shared) {
        let leader = first_leader_elsewhere(shared);
        return Err(AddError::NotLeader { leader });
    }
    let in_doubt = |error: StepError| AddError::InDoubt(error.to_string());
    let map = current_map(shared).await.map_err(in_doubt)?;
    let (placement, addresses) = voters_and_addresses(shared, &map);
    let begun =
        with_new_group(&map, &placement, &addresses, shared.group_client.connections.founders())?;
    let group = begun.migration.as_ref().map(|it| it.group_id()).unwrap_or_default();
    if change_map(shared, &map, begun).await.map_err(in_doubt)? {
        return Ok(group);
    }
    // Another request has started an addition.
    Err(AddGroupError::UnderWay { group: group.0 }.into())
}

/// The shard map with the addition of a group started. The founders' incarnations are taken from
/// `founders`.
pub fn with_new_group(
    map: &ShardMap,
    placement: &Placement,
    addresses: &BTreeMap<NodeId, String>,
    founders: &Founders,
) -> Result<ShardMap, AddError> {
    let nodes: BTreeSet<NodeId> = placement.values().flatten().copied().collect();
    if let Some(node) = nodes.iter().find(|node| !addresses.contains_key(node)) {
        return Err(AddError::NoAddress { node: *node });
    }
    let address = |node| addresses.get(&node).cloned().unwrap_or_default();
    let mut begun = map.with_migration_started(placement, &nodes, address)?;
    if let Some(group) = begun.migration.as_mut().and_then(|it| it.group.as_mut()) {
        for node in group.nodes() {
            let incarnation = founders.incarnation_of(node).ok_or(AddError::Unheard { node })?;
            group.incarnations.insert(node.0, incarnation);
        }
    }
    Ok(begun)
}

/// The voters of each group, and the addresses of all nodes.
pub(super) fn voters_and_addresses(
    shared: &Shared,
    map: &ShardMap,
) -> (Placement, BTreeMap<NodeId, String>) {
    let mut placement = Placement::new();
    let connections = &shared.group_client.connections;
    let mut addresses = shared.config.peers.clone();
    for group in &map.groups {
        let id = GroupId(group.id);
        // A replica on this node knows the voters best.
        let here = shared.node.status(id).filter(|it| !it.voters.is_empty());
        let members = here.as_ref().map_or_else(|| group.nodes(), |it| it.voters.clone());
        placement.insert(id, members);
        for member in here.iter().flat_map(|it| it.members.iter()) {
            if !member.address.is_empty() {
                addresses.insert(member.node, member.address.clone());
            }
        }
    }
    for (node, address) in &mut addresses {
        // An address at which the node answers is better than one in a configuration.
        if connections.get(*node).is_some() {
            *address = connections.address(*node).unwrap_or_default();
        }
    }
    (placement, addresses)
}
