//! Replicas whose log store has marked their log for repair.

use super::cluster::{Cluster, ELECTION_TICKS};
use crate::log_store::{Cause, LogPosition, RecoveredLog, Repair};
use crate::replica::{CompactionConfig, Input, Reply};
use crate::types::{LogIndex, RequestId, Term};

#[track_caller]
fn put(cluster: &mut Cluster, leader: u64, value: &str) {
    let reply = cluster.put(leader, "key", value);
    std::assert_matches!(reply, Some(Reply::Applied { .. }));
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

/// All have a snapshot with `old` and a compacted log. Only nodes 1 and 2 have `new`. All are down.
fn compacted_with_node_3_behind() -> Cluster {
    let compaction = CompactionConfig { tail_entries: 0, ..CompactionConfig::STANDARD };
    let mut cluster = Cluster::with_compaction(3, compaction);
    cluster.elect(1);
    put(&mut cluster, 1, "old");
    is_repaired(&mut cluster, "old");
    for node in 1..=3 {
        cluster.step(node, Input::TakeSnapshot { request: RequestId(99) });
    }
    cluster.stop(3);
    put(&mut cluster, 1, "new");
    cluster.stop(1);
    cluster.stop(2);
    cluster
}

#[test]
fn the_logs_of_two_nodes_without_states_continue_the_state_of_the_third() {
    let mut cluster = compacted_with_node_3_behind();
    for node in [1, 2] {
        cluster.stopped(node).state = Default::default();
    }
    start(&mut cluster, &[1, 2]);
    elects_no_leader(&mut cluster);
    assert!(cluster.node(1).replica.is_under_repair());
    start(&mut cluster, &[3]);
    is_repaired(&mut cluster, "new");
    assert!(!cluster.node(1).replica.is_under_repair());
}

#[test]
fn a_log_that_is_not_in_memory_continues_the_snapshot_of_a_peer() {
    let mut cluster = compacted_with_node_3_behind();
    cluster.memory_is_small = true;
    cluster.stopped(1).state = Default::default();
    start(&mut cluster, &[1]);
    cluster.tick(1);
    assert_eq!(cluster.node(1).replica.log_memory_bytes(), 0);
    start(&mut cluster, &[3]);
    is_repaired(&mut cluster, "new");
}

#[test]
fn a_log_is_kept_through_a_crash_in_the_installation_of_its_state() {
    let mut cluster = compacted_with_node_3_behind();
    cluster.stopped(1).state = Default::default();
    let last = cluster.stopped(1).log.last_position();
    cluster.installs_wait = true;
    start(&mut cluster, &[1, 3]);
    cluster.until("a snapshot has come", |cluster| {
        !cluster.node(1).replica.status().voters.is_empty()
    });
    cluster.stop_after_switch(1);
    assert_eq!(cluster.stopped(1).log.last_position(), last);
    cluster.install();
    start(&mut cluster, &[1]);
    is_repaired(&mut cluster, "new");
}

/// The leader cannot commit without the others, and they acknowledge nothing without a state.
#[test]
fn a_leader_learns_from_nodes_without_states_how_far_it_may_apply() {
    let compaction = CompactionConfig { tail_entries: 0, ..CompactionConfig::STANDARD };
    let mut cluster = Cluster::with_compaction(3, compaction);
    cluster.elect(1);
    put(&mut cluster, 1, "new");
    is_repaired(&mut cluster, "new");
    for node in [1, 2] {
        cluster.step(node, Input::TakeSnapshot { request: RequestId(99) });
    }
    (1..=3).for_each(|node| cluster.stop(node).state = Default::default());
    cluster.stopped(3).log.hard_state.commit = 0;
    start(&mut cluster, &[1, 2, 3]);
    cluster.elect(3);
    is_repaired(&mut cluster, "new");
}

/// Stops a node, and takes its state and one entry. Returns the entries behind that one.
fn lose_entry(cluster: &mut Cluster, node: u64, index: u64) -> RecoveredLog {
    let disk = cluster.stop(node);
    let target = disk.log.last_position();
    let entries = disk.log.entries.split_off(index as usize);
    disk.log.entries.pop();
    disk.log.hard_state.commit = 0;
    disk.state = Default::default();
    Repair { target, cause: Cause::Damage }.mark(&mut disk.log.hard_state);
    let base = LogPosition { index: LogIndex(index), term: Term(entries[0].term) };
    RecoveredLog { base, entries, ..RecoveredLog::default() }
}

#[test]
fn two_logs_with_different_bad_records_repair_each_other() {
    for (bad, is_complete) in [([3, 5], true), ([4, 4], false)] {
        let mut cluster = Cluster::led(3);
        cluster.stop(3);
        ["a", "b", "c", "d", "e", "new"].iter().for_each(|value| put(&mut cluster, 1, value));
        let fragments = [lose_entry(&mut cluster, 1, bad[0]), lose_entry(&mut cluster, 2, bad[1])];
        start(&mut cluster, &[1, 2, 3]);
        for (node, fragment) in cluster.nodes.values_mut().zip(fragments) {
            node.replica.add_fragments(vec![fragment]);
        }
        if is_complete { is_repaired(&mut cluster, "new") } else { elects_no_leader(&mut cluster) }
    }
}

#[test]
fn adopted_entries_commit_all_changes_of_members_but_the_last() {
    let mut cluster = Cluster::led(3);
    cluster.add(1, 4);
    cluster.add(1, 5);
    let disk = cluster.stop(2);
    let fragment = disk.log.clone();
    let target = fragment.last_position();
    (disk.log.entries, disk.state) = Default::default();
    disk.log.hard_state.commit = 0;
    Repair { target, cause: Cause::Damage }.mark(&mut disk.log.hard_state);
    cluster.isolated.insert(2);
    start(&mut cluster, &[2]);
    cluster.nodes.get_mut(&2).unwrap().replica.add_fragments(vec![fragment]);
    cluster.tick(1);
    assert!(cluster.node(2).replica.configuration().voters.contains(&4));
}

#[test]
fn an_added_voter_that_lost_its_log_and_its_state_gets_a_snapshot() {
    let mut cluster = Cluster::led(2);
    cluster.add(1, 3);
    put(&mut cluster, 1, "new");
    let disk = cluster.stop(3);
    let mut hard_state = raft::eraftpb::HardState { commit: 0, ..disk.log.hard_state.clone() };
    Repair::up_to_end_of(Term(hard_state.term), Cause::Damage).mark(&mut hard_state);
    disk.log = RecoveredLog { hard_state, ..RecoveredLog::default() };
    (disk.state, disk.installed) = (Default::default(), None);
    start(&mut cluster, &[3]);
    is_repaired(&mut cluster, "new");
}

#[test]
fn a_rebuilt_state_is_not_read_before_it_has_all_entries_of_the_lost_state() {
    let mut cluster = Cluster::led(3);
    put(&mut cluster, 1, "old");
    put(&mut cluster, 1, "new");
    cluster.tick(10);
    cluster.stop(1);
    cluster.stop(2);
    let disk = cluster.stop(3);
    disk.log.hard_state.commit = disk.log.last_index().0 - 1;
    disk.state = Default::default();
    start(&mut cluster, &[3]);
    cluster.tick(10);
    assert!(cluster.node(3).replica.admit_local_read().is_ok(), "it was only not flushed");
    cluster.nodes.get_mut(&3).unwrap().replica.note_lost_state();
    assert!(cluster.node(3).replica.admit_local_read().is_err());
    start(&mut cluster, &[1]);
    cluster.until("node 3 reads", |cluster| cluster.nodes[&3].replica.admit_local_read().is_ok());
}

#[test]
fn a_rebuilt_state_does_not_wait_for_entries_that_were_never_committed() {
    let mut cluster = Cluster::led(3);
    put(&mut cluster, 1, "old");
    cluster.stop(2);
    cluster.stop(3);
    for _ in 0..5 {
        cluster.put(1, "key", "never committed");
    }
    cluster.stop(1).state = Default::default();
    start(&mut cluster, &[2, 3]);
    cluster.until("another node leads", |cluster| cluster.leader().is_some());
    start(&mut cluster, &[1]);
    cluster.nodes.get_mut(&1).unwrap().replica.note_lost_state();
    cluster.until("node 1 reads", |cluster| cluster.nodes[&1].replica.admit_local_read().is_ok());
}
