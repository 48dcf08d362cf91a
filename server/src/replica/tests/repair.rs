//! Replicas whose log store has marked their log for repair.

use super::cluster::{Cluster, ELECTION_TICKS};
use crate::log_store::{Cause, RecoveredLog, Repair};
use crate::replica::{CompactionConfig, Input, Reply};
use crate::types::RequestId;

#[track_caller]
fn put(cluster: &mut Cluster, leader: u64, value: &str) {
    let reply = cluster.put(leader, "key", value);
    assert!(matches!(reply, Some(Reply::Applied { .. })), "{reply:?}");
}

/// Stops a node, and takes the last entry of its log and its unflushed state.
fn lose_last_entry(cluster: &mut Cluster, node: u64, cause: Cause) {
    let disk = cluster.stop(node);
    let target = disk.log.last_position();
    disk.log.entries.pop();
    disk.log.hard_state.commit = 0;
    disk.state = Default::default();
    Repair { target, cause }.mark(&mut disk.log.hard_state);
}

/// Nodes 1 and 2 have acknowledged `new`, and node 2 has lost it. All are down.
fn with_one_good_copy(cause: Cause) -> Cluster {
    let mut cluster = Cluster::led(3);
    put(&mut cluster, 1, "old");
    cluster.stop(3);
    put(&mut cluster, 1, "new");
    lose_last_entry(&mut cluster, 2, cause);
    cluster.stop(1);
    cluster
}

fn start(cluster: &mut Cluster, nodes: &[u64]) {
    nodes.iter().for_each(|node| cluster.start(*node).unwrap());
}

#[track_caller]
fn elects_no_leader(cluster: &mut Cluster) {
    for _ in 0..20 * ELECTION_TICKS {
        cluster.tick(1);
        assert_eq!(cluster.leader(), None);
    }
}

#[track_caller]
fn is_repaired(cluster: &mut Cluster, value: &str) {
    cluster.until("all have the value and no mark", |cluster| {
        cluster.nodes.iter().all(|(id, node)| {
            Repair::of(&node.disk.log.hard_state).is_none()
                && cluster.get(*id, "key").is_some_and(|found| found == value)
        })
    });
}

#[test]
fn a_damaged_node_and_one_that_is_behind_wait_for_the_good_copy() {
    for cause in [Cause::Doubt, Cause::Damage] {
        let mut cluster = with_one_good_copy(cause);
        start(&mut cluster, &[2, 3]);
        elects_no_leader(&mut cluster);
        start(&mut cluster, &[1]);
        is_repaired(&mut cluster, "new");
    }
}

#[test]
fn a_damaged_node_and_the_good_copy_are_a_majority() {
    let mut cluster = with_one_good_copy(Cause::Damage);
    start(&mut cluster, &[1, 2]);
    is_repaired(&mut cluster, "new");
}

#[test]
fn a_write_that_was_torn_on_all_nodes_is_dropped_when_all_have_voted() {
    let mut cluster = Cluster::led(3);
    put(&mut cluster, 1, "old");
    put(&mut cluster, 1, "torn");
    for (node, cause) in [(1, Cause::Doubt), (2, Cause::Doubt), (3, Cause::Damage)] {
        lose_last_entry(&mut cluster, node, cause);
    }
    start(&mut cluster, &[1, 2]);
    elects_no_leader(&mut cluster);
    start(&mut cluster, &[3]);
    is_repaired(&mut cluster, "old");
}

#[test]
fn damage_to_all_copies_stops_the_group_instead_of_losing_the_write() {
    let mut cluster = with_one_good_copy(Cause::Damage);
    start(&mut cluster, &[1]);
    lose_last_entry(&mut cluster, 1, Cause::Damage);
    start(&mut cluster, &[1, 2, 3]);
    elects_no_leader(&mut cluster);
}

#[test]
fn the_only_voter_goes_on_after_a_doubt_but_not_after_damage() {
    for cause in [Cause::Doubt, Cause::Damage] {
        let mut cluster = Cluster::led(1);
        put(&mut cluster, 1, "old");
        put(&mut cluster, 1, "new");
        lose_last_entry(&mut cluster, 1, cause);
        start(&mut cluster, &[1]);
        match cause {
            Cause::Doubt => is_repaired(&mut cluster, "old"),
            Cause::Damage => elects_no_leader(&mut cluster),
        }
    }
}

#[test]
fn entries_that_the_lost_record_had_replaced_are_not_applied() {
    let mut cluster = Cluster::led(3);
    put(&mut cluster, 1, "old");
    cluster.isolated.insert(1);
    (0..3).for_each(|_| assert_eq!(cluster.put(1, "ghost", "ghost"), None));
    let before = cluster.node(1).disk.clone();
    cluster.until("another node leads", |cluster| cluster.leader() > Some(1));
    let leader = cluster.leader().unwrap();
    put(&mut cluster, leader, "new");
    cluster.isolated.clear();
    is_repaired(&mut cluster, "new");
    let disk = cluster.stop(1);
    let repair = Repair { target: disk.log.last_position(), cause: Cause::Damage };
    (disk.log.entries, disk.state) = (before.log.entries, before.state);
    disk.log.hard_state.commit = 0;
    repair.mark(&mut disk.log.hard_state);
    start(&mut cluster, &[1]);
    is_repaired(&mut cluster, "new");
    assert_eq!(cluster.get(1, "ghost"), None);
}

#[test]
fn a_lost_log_of_unknown_length_is_repaired_without_an_election() {
    let mut cluster = Cluster::led(3);
    put(&mut cluster, 1, "new");
    let term = cluster.node(1).replica.term();
    let log = &mut cluster.stop(2).log;
    log.entries.clear();
    log.hard_state.commit = 0;
    Repair::up_to_end_of(term, Cause::Damage).mark(&mut log.hard_state);
    start(&mut cluster, &[2]);
    is_repaired(&mut cluster, "new");
    assert_eq!((cluster.leader(), cluster.node(1).replica.term()), (Some(1), term));
}

/// Its log has no first configuration, so the entries alone would not do.
#[test]
fn an_added_voter_that_lost_its_state_votes_and_gets_a_snapshot() {
    let compaction = CompactionConfig { tail_entries: 0, ..CompactionConfig::STANDARD };
    let mut cluster = Cluster::with_compaction(2, compaction);
    cluster.elect(1);
    cluster.add(1, 3);
    put(&mut cluster, 1, "new");
    cluster.step(1, Input::TakeSnapshot { request: RequestId(99) });
    let disk = cluster.stop(3);
    let mut hard_state = raft::eraftpb::HardState { commit: 0, ..disk.log.hard_state.clone() };
    Repair { target: disk.log.last_position(), cause: Cause::Damage }.mark(&mut hard_state);
    disk.log = RecoveredLog { hard_state, ..RecoveredLog::default() };
    (disk.state, disk.installed) = (Default::default(), None);
    cluster.stop(1);
    start(&mut cluster, &[3]);
    is_repaired(&mut cluster, "new");
    assert!(cluster.node(3).disk.installed.is_some());
}
