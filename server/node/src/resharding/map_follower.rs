//! Follows the shard map, and adds or removes replicas on this node accordingly.

use std::time::Duration;

use server_core::bootstrap::Founders;
use server_core::membership::Configuration;
use server_core::shard::{ShardGroup, ShardMap, Shards};
use server_core::types::{GroupId, NodeId};

use super::Shared;
use crate::driver::GroupError;

/// Interval at which the map is read.
const INTERVAL: Duration = Duration::from_millis(200);
/// The pause before reading a stale map again, so that the new map can arrive and several marks
/// need one read.
const STALE_PAUSE: Duration = Duration::from_millis(10);

/// Follows the shard map until the future is dropped.
pub(super) async fn run(shared: &Shared) {
    let mut last_error = String::new();
    loop {
        if let Err(error) = look(shared).await {
            if error != last_error {
                tracing::warn!("follow the shard map: {error}");
            }
            last_error = error;
        } else {
            last_error.clear();
        }
        tokio::select! {
            () = tokio::time::sleep(INTERVAL) => {}
            () = shared.view.marked_stale() => tokio::time::sleep(STALE_PAUSE).await,
        }
    }
}

async fn look(shared: &Shared) -> Result<(), String> {
    if let Some(answer) = shared.group_client.read_newer_map().await {
        let map = ShardMap::decode_map(&answer.map).map_err(|error| error.to_string())?;
        shared.view.update_if_newer(map).map_err(|error| error.to_string())?;
    }
    let shards = shared.view.get();
    if let Some(space) = shared.node.addition_space() {
        let migration = shards.map().migration.as_ref();
        space.set_irreversible(migration.is_some_and(|migration| !migration.moved.is_empty()));
    }
    let config = &shared.config;
    let is_removed = |group| shared.node.status(group).is_some_and(|it| it.removed);
    for group in surplus_groups(config.node, &shared.node.groups(), &shards, is_removed) {
        match shared.node.remove_group(group).await {
            Ok(()) | Err(GroupError::NotHosted(_) | GroupError::Changing(_)) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    for (group, configuration) in confirmed_missing(shared).await? {
        match shared.node.add_group(group, configuration).await {
            Ok(()) | Err(GroupError::Hosted(_) | GroupError::Changing(_)) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    Ok(())
}

/// The groups of which this node lacks a replica, by a map that a majority of the first group has
/// confirmed. By an outdated map, a node that restarts could found a group again that it has left:
/// its new replica would not remember its votes.
async fn confirmed_missing(shared: &Shared) -> Result<Vec<(GroupId, Configuration)>, String> {
    let config = &shared.config;
    let founders = shared.group_client.connections.founders();
    let hosted = shared.node.groups();
    let absent =
        || missing_groups(config.node, config.joins, founders, &hosted, &shared.view.get());
    if absent().is_empty() {
        return Ok(Vec::new());
    }
    shared.confirm_map().await.map_err(|error| error.to_string())?;
    Ok(absent())
}

/// The hosted groups that this node was removed from, according to both the replica and the map,
/// and those whose addition was cancelled.
pub fn surplus_groups(
    node: NodeId,
    hosted: &[GroupId],
    shards: &Shards,
    is_removed: impl Fn(GroupId) -> bool,
) -> Vec<GroupId> {
    let is_surplus = |group: &GroupId| {
        if shards.map().abandoned.contains(&group.0) {
            return true;
        }
        let listed = shards.group(*group).map(|it| &it.members);
        listed.is_some_and(|members| !members.contains(&node.0)) && is_removed(*group)
    };
    hosted.iter().copied().filter(is_surplus).collect()
}

/// The groups of which this node lacks a replica, with their first configurations. A founder of a
/// group starts with the group's first configuration. Any other member starts with none and gets a
/// snapshot, also a founder that lost its data.
pub fn missing_groups(
    node: NodeId,
    joins: bool,
    founders: &Founders,
    hosted: &[GroupId],
    shards: &Shards,
) -> Vec<(GroupId, Configuration)> {
    let map = shards.map();
    let new = map.migration.as_ref().and_then(|it| it.group.as_ref());
    let absent = map.groups.iter().chain(new).filter(|it| !hosted.contains(&GroupId(it.id)));
    let configured = |group: &ShardGroup| {
        let (id, own) = (GroupId(group.id), node.0);
        let was_there = founders.was_there(&group.incarnations);
        if group.addresses.contains_key(&own) && !group.left.contains(&own) && was_there {
            let founders = group.addresses.iter();
            let founders = founders.map(|(node, at)| (NodeId(*node), at.clone())).collect();
            return Some((id, Configuration::initial(&founders)));
        }
        let is_wanted = group.members.contains(&own) || joins;
        is_wanted.then(|| (id, Configuration::default()))
    };
    absent.filter_map(configured).collect()
}
