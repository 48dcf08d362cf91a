//! Replicas that stopped at different steps of the addition of group 2 to groups 0 and 1.

use std::path::Path;

use bytes::Bytes;
use server_core::command::Versioned;
use server_core::shard::{MigrationStage, Placement, Sharding};
use server_core::state_machine::Changes;
use server_core::types::NodeId;

use super::*;
use crate::backup::new_cluster::{Origin, Plan};
use crate::backup::recover::rebuild::REPLAY_CONFIG;
use crate::backup::stopped_node::StoppedNode;
use crate::backup::target::Target;

/// The last migration of a group and its segments; none if it took part in none.
type Served = Option<(u64, Vec<Segment>)>;

fn keys() -> impl Iterator<Item = Bytes> {
    (0..200).map(|number| Bytes::from(format!("key {number}")))
}

fn before() -> ShardMap {
    ShardMap::initial(&BTreeSet::from([NodeId(1)]), 2)
}

fn moving() -> ShardMap {
    let begun =
        before().with_migration_started(&Placement::new(), &BTreeSet::from([NodeId(1)]), |_| {
            "a".into()
        });
    begun.unwrap().with_stage(MigrationStage::Moving)
}

/// Group 0 has handed its keys to group 2 in migration 3, and group 1 has not.
fn half_moved() -> ShardMap {
    moving().hand_over().with_source_moved(GroupId(0), 0)
}

fn source(group: usize) -> Source {
    half_moved().sources().unwrap().remove(group)
}

fn kept(migration: u64, group: usize) -> Served {
    Some((migration, source(group).keep))
}

/// Group 2 with the keys of group 0 alone, and with those of both.
fn first_part() -> Served {
    Some((3, union(&source(0).leaving, &[])))
}

fn both_parts() -> Served {
    Some((5, union(&source(0).leaving, &source(1).leaving)))
}

/// Each group has a copy of every key, with its own id as the value. Group 1 has the greatest
/// revisions.
fn states(directory: &Path, served: [Served; 3]) -> States {
    let state = |(group, served): (u32, Served)| {
        let path = directory.join(group.to_string());
        let mut state = RocksdbStateStore::open(&path, &REPLAY_CONFIG).unwrap();
        let revision = u64::from(group % 2);
        let held = Versioned { value: group.to_string().into(), revision, ..Versioned::default() };
        let ownership = served.map(|(migration, segments)| Ownership {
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
    (0..).zip(served).map(state).collect()
}

/// Recovers groups 0 and 1. `givers` are the groups from which their leaving keys must come, and
/// `gaps` the groups that must be named as out of step.
#[track_caller]
fn check(map: ShardMap, served: [Served; 3], givers: [u32; 2], gaps: &[u32]) {
    let directory = tempfile::tempdir().unwrap();
    let states = states(directory.path(), served);
    let holders = KeyHolders::new(map, &states).unwrap();
    let found = holders.describe_gaps();
    let is_named = |(gap, group): (&String, &u32)| gap.contains(&format!("0 and {group}"));
    assert!(found.len() == gaps.len() && found.iter().zip(gaps).all(is_named), "{found:?}");

    let into = directory.path().join("new");
    let peers = [(NodeId(1), "127.0.0.1:1".to_owned())].into();
    let plan = Plan { peers, into: into.clone(), cluster: None, revisions_above: 0 };
    let target = Target::create(&into, [NodeId(1)].into_iter()).unwrap();
    let origin = Origin { groups: [0, 1].map(GroupId).into(), revision: 0 };
    let mut cluster = NewCluster::begin(&plan, &target, &origin).unwrap();
    for group in &origin.groups {
        holders.fill(&mut cluster, *group).unwrap();
    }
    assert_eq!(cluster.finish().unwrap().counts.keys, 200);
    target.publish().unwrap();

    let node = StoppedNode::open(&into.join("1")).unwrap();
    let new = [0, 1].map(|group| {
        let directory = RocksdbStateStore::inspect_directory(&node.state_path(GroupId(group)));
        RocksdbStateStore::open_read_only(&directory.unwrap().state()).unwrap()
    });
    let ring = before().ring().unwrap();
    let next_ring = half_moved().next_ring().unwrap();
    for key in keys() {
        let GroupId(home) = ring.group_of(&key);
        let leaves = next_ring.group_of(&key) == GroupId(2);
        let giver = if leaves { givers[home as usize] } else { home };
        assert_eq!(new[home as usize].get(&key).unwrap().unwrap().value, giver.to_string());
    }
}

#[test]
fn keys_that_had_moved_return_with_the_values_of_their_new_group() {
    check(half_moved(), [kept(3, 0), None, first_part()], [2, 1], &[]);
}

#[test]
fn keys_that_moved_after_the_last_known_map_come_from_their_new_group() {
    check(half_moved(), [kept(3, 0), kept(5, 1), both_parts()], [2, 2], &[1, 2]);
    check(before(), [None, None, both_parts()], [2, 2], &[2]);
}

#[test]
fn a_handover_that_is_complete_or_cancelled_is_no_gap() {
    let map = half_moved().hand_over();
    check(map.clone(), [kept(3, 0), kept(5, 1), both_parts()], [2, 2], &[]);
    let all = Some((5, union(&source(1).keep, &source(1).leaving)));
    check(
        map.give_back().unwrap().with_keys_returned(),
        [kept(3, 0), all, both_parts()],
        [2, 1],
        &[],
    );
}

#[test]
fn a_source_that_may_have_deleted_keys_or_missed_their_handover_is_a_gap() {
    let map = half_moved().hand_over();
    check(map.clone(), [kept(3, 0), kept(5, 1), first_part()], [2, 1], &[1]);
    check(map, [kept(3, 0), None, both_parts()], [2, 2], &[1]);
}

#[test]
fn a_new_group_without_its_keys_is_a_gap_and_their_latest_copies_are_taken() {
    check(half_moved(), [kept(3, 0), None, Some((2, Vec::new()))], [1, 1], &[2]);
}

#[test]
fn the_first_group_keeps_the_keys_of_its_handover_until_the_new_group_serves_them() {
    let map = moving().hand_over();
    check(map.clone(), [kept(3, 0), None, Some((3, Vec::new()))], [0, 1], &[]);
    check(map.clone(), [kept(3, 0), None, first_part()], [2, 1], &[]);
    let repeated = ShardMap { version: 9, ..map }.hand_over();
    check(repeated, [kept(9, 0), None, first_part()], [0, 1], &[]);
}
