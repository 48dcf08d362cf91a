//! Makes a new cluster from the data directories of the nodes that survived.
//!
//! Each group is taken from the replica with the most recent log, by the rule of Raft's elections.
//! All entries of that log are applied, also those that the replica does not know to be committed:
//! the leader may have acknowledged them.
//!
//! A group that was being added is given up, and its keys return to the groups they came from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use raft::eraftpb::EntryType;

use super::error::{BackupError, damaged};
use super::export::{Pages, revision};
use super::new_cluster::{Made, NewCluster, Origin, Plan};
use super::stopped_node::{StoppedNode, StoredReplica};
use super::target::Target;
use crate::config::RocksdbConfig;
use crate::log_store::InspectedLog;
use crate::replica::CommittedEntry;
use crate::shard::{Migration, NoGroups, Segment, ShardMap, Shards, intersection};
use crate::state_machine::{RocksdbStateStore, StateMachine, StateMachineConfig, StateStore};
use crate::types::{GroupId, LogIndex, NodeId, Term};

/// The states of all groups are open at once, so each gets little memory.
const REPLAY_CONFIG: RocksdbConfig = RocksdbConfig {
    block_cache_bytes: 4 << 20,
    write_buffer_bytes: 8 << 20,
    ..RocksdbConfig::STANDARD
};

/// The treatment of keys that none of the survivors has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gaps {
    Refuse,
    Accept,
}

/// The result of a recovery.
#[derive(Debug)]
pub(crate) struct Recovery {
    pub(crate) made: Made,
    pub(crate) sources: Vec<Source>,
    /// The accepted gaps, in words.
    pub(crate) gaps: Vec<String>,
}

/// The replica that a group was taken from.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) revision: u64,
    /// The entries of its log that its state did not have.
    pub(crate) replayed: u64,
}

type States = BTreeMap<GroupId, RocksdbStateStore>;
type Survivor = (StoppedNode, InspectedLog);

/// Makes the new cluster. The survivors' directories are only read.
pub(crate) fn recover(paths: &[PathBuf], plan: &Plan, gaps: Gaps) -> Result<Recovery, BackupError> {
    Target::check(&plan.into)?;
    let survivors = open_survivors(paths, plan)?;
    let replicas = most_recent(&survivors)?;
    let Some(((first, _), _)) = replicas.get(&GroupId(0)) else {
        return Err(BackupError::Refused(
            "no directory has a replica of group 0, which lists the groups\n\
             hint: add the directory of one of its members, or restore a backup"
                .to_owned(),
        ));
    };
    let first: &StoppedNode = first;
    let mut target = Target::create(&plan.into, plan.peers.keys().copied())?;
    let mut states = States::new();
    let mut sources = Vec::new();
    let mut found = Vec::new();
    for (group, ((node, log), replica)) in replicas {
        if log.has_lost_entries(group, replica.last) {
            let group = group.0;
            let node = node.node;
            found
                .push(format!("the log of group {group} on node {node} has lost its last entries"));
        }
        let replayed = replica.last.index.0 - replica.state.applied().index.0;
        let state = replay(log, group, replica, &target.scratch().join(group.0.to_string()))?;
        sources.push(Source { group, node: node.node, revision: revision(&state), replayed });
        states.insert(group, state);
    }
    let invalid = |error: NoGroups| damaged(&first.path, error.to_string());
    let shards = Shards::new(shard_map(first, &states[&GroupId(0)])?).map_err(invalid)?;
    found.extend(find_gaps(shards.map(), &states).map_err(invalid)?);
    if gaps == Gaps::Refuse && !found.is_empty() {
        return Err(BackupError::Refused(format!(
            "keys would be missing: {}\n\
             hint: add the directories of other survivors, restore a backup, or give \
             --accept-missing-keys",
            found.join("; ")
        )));
    }
    let origin = Origin {
        groups: shards.map().groups.iter().map(|group| GroupId(group.id)).collect(),
        revision: sources.iter().map(|source| source.revision).max().unwrap_or(0),
    };
    let mut cluster = NewCluster::begin(plan, &target, &origin)?;
    for group in &origin.groups {
        fill(&mut cluster, &shards, &states, *group)?;
    }
    let made = cluster.finish()?;
    drop(states);
    target.publish()?;
    Ok(Recovery { made, sources, gaps: found })
}

fn open_survivors(paths: &[PathBuf], plan: &Plan) -> Result<Vec<Survivor>, BackupError> {
    let mut survivors: Vec<Survivor> = Vec::new();
    for path in paths {
        let node = StoppedNode::open(path)?;
        plan.check_name(&node.cluster)?;
        for (other, _) in &survivors {
            if !are_of_one_cluster(other, &node) {
                let paths = format!("{} and {}", other.path.display(), path.display());
                return Err(BackupError::Refused(format!("{paths} belong to different clusters")));
            }
        }
        let log = node.log()?;
        survivors.push((node, log));
    }
    Ok(survivors)
}

/// Compares the names, and the incarnations of the founders, because many clusters have the default
/// name. A record of founders that cannot be read proves nothing.
fn are_of_one_cluster(one: &StoppedNode, other: &StoppedNode) -> bool {
    let founders = |node: &StoppedNode| {
        let Ok(Some(mut record)) = node.data.read_founders() else { return BTreeMap::new() };
        if record.standing == crate::bootstrap::Standing::Founder {
            record.incarnations.insert(node.node.0, node.data.incarnation());
        }
        record.incarnations
    };
    let known = founders(other);
    let agrees = |(node, incarnation): (u64, u64)| {
        known.get(&node).is_none_or(|known| *known == incarnation)
    };
    one.cluster == other.cluster && founders(one).into_iter().all(agrees)
}

/// The replica of each group whose last entry has the greatest term, and then the greatest index.
fn most_recent(
    survivors: &[Survivor],
) -> Result<BTreeMap<GroupId, (&Survivor, StoredReplica)>, BackupError> {
    let recency = |replica: &StoredReplica| (replica.last.term, replica.last.index);
    let mut best: BTreeMap<GroupId, (&Survivor, StoredReplica)> = BTreeMap::new();
    for survivor in survivors {
        let (node, log) = survivor;
        for group in log.groups() {
            let Some(replica) = node.replica(log, group)? else { continue };
            // A replica without any entry waits to be added, and is no copy of its group.
            let to_beat = best.get(&group).map(|(_, best)| recency(best)).unwrap_or_default();
            if recency(&replica) > to_beat {
                best.insert(group, (survivor, replica));
            }
        }
    }
    Ok(best)
}

/// The state after all entries of the log. They are applied to a copy in `scratch`.
fn replay(
    log: &InspectedLog,
    group: GroupId,
    replica: StoredReplica,
    scratch: &Path,
) -> Result<RocksdbStateStore, BackupError> {
    let applied = replica.state.applied();
    if applied == replica.last {
        return Ok(replica.state);
    }
    replica.directory.copy_state(scratch).map_err(|error| BackupError::State(error.into()))?;
    let copy = RocksdbStateStore::open(scratch, &REPLAY_CONFIG)?;
    let mut machine = StateMachine::new(copy, StateMachineConfig::default())?;
    for entry in log.entries_after(group, applied.index) {
        let entry = entry?;
        let is_command = entry.get_entry_type() == EntryType::EntryNormal;
        machine.apply(&[CommittedEntry {
            index: LogIndex(entry.index),
            term: Term(entry.term),
            data: if is_command { entry.data } else { Bytes::new() },
            configuration: None,
        }])?;
    }
    Ok(machine.into_store())
}

/// The map in the first group's state, or the one that the cluster began with.
fn shard_map(node: &StoppedNode, first: &RocksdbStateStore) -> Result<ShardMap, BackupError> {
    if first.sharding().map_version == 0 {
        let missing = || damaged(&node.path, "the file shards is missing");
        return node.data.read_shards()?.ok_or_else(missing);
    }
    ShardMap::decode_map(&first.sharding().map)
        .map_err(|error| damaged(&node.path, error.to_string()))
}

/// The groups that lack keys which the map assigns to them. The replicas stopped at different
/// moments, so one may be before a migration and another one after it.
fn find_gaps(map: &ShardMap, states: &States) -> Result<Vec<String>, NoGroups> {
    let ring = map.ring()?;
    let mut needed: BTreeMap<GroupId, Vec<Segment>> = BTreeMap::new();
    for group in &map.groups {
        needed.insert(GroupId(group.id), ring.segments(GroupId(group.id)));
    }
    if let Some(migration) = &map.migration {
        // A source deletes keys only after the map says that they have moved.
        needed.extend(map.sources()?.into_iter().map(|source| (source.group, source.keep)));
        if !migration.moved.is_empty() {
            needed.insert(migration.group_id(), map.handed_over()?);
        }
    }
    let mut gaps = Vec::new();
    for (GroupId(group), segments) in needed {
        let Some(state) = states.get(&GroupId(group)) else {
            gaps.push(format!("no directory has a replica of group {group}"));
            continue;
        };
        let was_added = map
            .groups
            .iter()
            .find(|listed| listed.id == group)
            .is_none_or(|listed| !listed.addresses.is_empty());
        let is_whole = match &state.sharding().ownership {
            Some(ownership) => {
                ownership.migration <= map.version
                    && intersection(&ownership.segments, &segments) == segments
            }
            None => !was_added,
        };
        if !is_whole {
            gaps.push(format!(
                "the replicas of groups 0 and {group} are at different steps of adding a group"
            ));
        }
    }
    Ok(gaps)
}

/// Fills a group with the keys of its part of the ring, each from the group that served it.
fn fill(
    cluster: &mut NewCluster,
    shards: &Shards,
    states: &States,
    group: GroupId,
) -> Result<(), BackupError> {
    let ring = shards.map().ring().expect("`Shards` has made this ring");
    let added = shards.map().migration.as_ref().map(Migration::group_id);
    let mut new = cluster.begin_group(group)?;
    for from in [group].into_iter().chain(added) {
        let Some(state) = states.get(&from) else { continue };
        let mut pages = Pages::of(state)?;
        while let Some(mut page) = pages.next_page(state)? {
            page.keys.retain(|key| {
                shards.group_of(&key.key) == from && ring.group_of(&key.key) == group
            });
            cluster.add(&mut new, page)?;
        }
    }
    cluster.finish_group(new)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::command::Versioned;
    use crate::shard::{MigrationStage, Ownership, Placement, Sharding};
    use crate::state_machine::Changes;

    fn keys() -> impl Iterator<Item = Bytes> {
        (0..200).map(|number| Bytes::from(format!("key {number}")))
    }

    /// Group 0 has handed its keys to group 2, and group 1 has not.
    fn half_moved() -> ShardMap {
        let nodes = BTreeSet::from([NodeId(1)]);
        let begun = ShardMap::first(&nodes, 2).begin(&Placement::new(), &nodes, |_| "a".into());
        begun.unwrap().at(MigrationStage::Moving).hand_over().moved(GroupId(0), 0)
    }

    /// Each group has a copy of every key, with its own id as the value.
    fn states(directory: &Path, owned: [Option<(u64, Vec<Segment>)>; 3]) -> States {
        let state = |(group, owned): (u32, Option<(u64, Vec<Segment>)>)| {
            let path = directory.join(group.to_string());
            let mut state = RocksdbStateStore::open(&path, &REPLAY_CONFIG).unwrap();
            let held = Versioned { value: group.to_string().into(), ..Versioned::default() };
            let ownership = owned.map(|(migration, segments)| Ownership {
                migration,
                segments,
                ..Default::default()
            });
            let changes = Changes {
                keys: keys().map(|key| (key, Some(held.clone()))).collect(),
                sharding: Some(Sharding { ownership, ..Sharding::default() }),
                ..Changes::default()
            };
            state.write(changes).unwrap();
            (GroupId(group), state)
        };
        (0..).zip(owned).map(state).collect()
    }

    #[test]
    fn keys_that_had_moved_return_with_the_values_of_their_new_group() {
        let directory = tempfile::tempdir().unwrap();
        let map = half_moved();
        let kept = map.sources().unwrap()[0].keep.clone();
        let owned = [Some((3, kept)), None, Some((3, map.handed_over().unwrap()))];
        let states = states(directory.path(), owned);
        assert_eq!(find_gaps(&map, &states).unwrap(), [""; 0]);

        let into = directory.path().join("new");
        let peers = [(NodeId(1), "127.0.0.1:1".to_owned())].into();
        let plan = Plan { peers, into: into.clone(), cluster: None, revisions_above: 0 };
        let target = Target::create(&into, [NodeId(1)].into_iter()).unwrap();
        let origin = Origin { groups: [0, 1].map(GroupId).into(), revision: 0 };
        let mut cluster = NewCluster::begin(&plan, &target, &origin).unwrap();
        let shards = Shards::new(map.clone()).unwrap();
        for group in &origin.groups {
            fill(&mut cluster, &shards, &states, *group).unwrap();
        }
        assert_eq!(cluster.finish().unwrap().counts.keys, 200);
        target.publish().unwrap();

        let node = StoppedNode::open(&into.join("1")).unwrap();
        let log = node.log().unwrap();
        let new = [0, 1].map(|group| node.replica(&log, GroupId(group)).unwrap().unwrap().state);
        assert!(keys().any(|key| shards.group_of(&key) == GroupId(2)));
        for key in keys() {
            let home = map.ring().unwrap().group_of(&key);
            let found = new[home.0 as usize].get(&key).unwrap().unwrap();
            assert_eq!(found.value, shards.group_of(&key).0.to_string());
        }
    }

    #[test]
    fn replicas_at_different_steps_of_a_migration_are_gaps() {
        let directory = tempfile::tempdir().unwrap();
        let map = half_moved();
        let sources = map.sources().unwrap();
        // Group 1 knows a later migration than the map, and group 2 has not got its keys.
        let later = Some((map.version + 1, sources[1].keep.clone()));
        let owned = [Some((3, sources[0].keep.clone())), later, Some((2, Vec::new()))];
        let gaps = find_gaps(&map, &states(directory.path(), owned)).unwrap();
        assert!(gaps[0].contains("0 and 1") && gaps[1].contains("0 and 2"), "{gaps:?}");
    }
}
