//! Storage that is stuck or slow.

use super::cluster::{Cluster, ELECTION_TICKS};
use crate::consensus::StorageWait;
use crate::replica::{Input, Rejection, Reply};
use crate::types::{NodeId, Role};

/// Lets time pass, in which the writes of these nodes do not end.
fn hang(cluster: &mut Cluster, nodes: &[u64], ticks: usize) {
    for node in nodes {
        cluster.late_persisted.entry(*node).or_default();
    }
    if let Some(leader) = cluster.leader() {
        cluster.put(leader, "key", "in flight");
    }
    for tick in 0..ticks {
        for (id, node) in &mut cluster.nodes {
            let is_waiting = cluster.late_persisted.get(id).is_some_and(|late| !late.is_empty());
            let current = if is_waiting { tick } else { 0 };
            node.replica.watch_storage(StorageWait { current, recent: current });
        }
        cluster.tick(1);
    }
}

/// Ends the writes that wait. Later writes wait again.
fn end_writes(cluster: &mut Cluster) {
    let late = cluster.late_persisted.iter_mut().map(|(id, late)| (*id, std::mem::take(late)));
    for (id, numbers) in Vec::from_iter(late) {
        cluster.nodes.get_mut(&id).unwrap().replica.watch_storage(StorageWait::default());
        numbers.into_iter().for_each(|number| cluster.step(id, Input::Persisted(number)));
    }
}

#[test]
fn a_stuck_leader_hands_over_to_a_healthy_voter_and_answers_its_clients() {
    for (voters, stuck) in [(3, &[1][..]), (5, &[1, 2])] {
        let mut cluster = Cluster::led(voters);
        hang(&mut cluster, stuck, 2 * ELECTION_TICKS);
        let leader = cluster.leader().unwrap();
        assert!(!stuck.contains(&leader));
        assert!(matches!(cluster.put(leader, "key", "new"), Some(Reply::Applied { .. })));
        let replies = Vec::from_iter(cluster.node(1).replies.values());
        assert_eq!(replies, [&Reply::Rejected(Rejection::Uncertain)]);
    }
}

#[test]
fn slow_storage_on_a_majority_causes_no_election() {
    for slow in [&[1, 2, 3][..], &[1, 2], &[2, 3]] {
        let mut cluster = Cluster::led(3);
        let term = cluster.node(1).replica.term();
        for _ in 0..3 {
            hang(&mut cluster, slow, 5 * ELECTION_TICKS);
            end_writes(&mut cluster);
        }
        assert_eq!((cluster.leader(), cluster.node(1).replica.term()), (Some(1), term));
    }
}

#[test]
fn an_election_ends_although_each_vote_takes_several_timeouts_to_store() {
    let mut cluster = Cluster::led(3);
    let term = cluster.node(1).replica.term();
    cluster.stop(1);
    for _ in 0..4 {
        hang(&mut cluster, &[2, 3], 4 * ELECTION_TICKS);
        end_writes(&mut cluster);
    }
    assert_eq!(cluster.node(cluster.leader().unwrap()).replica.term().0, term.0 + 1);
}

#[test]
fn a_follower_with_a_stuck_state_is_unfit_and_does_not_campaign() {
    let mut cluster = Cluster::led(3);
    let wait = StorageWait { current: 100, recent: 100 };
    cluster.nodes.get_mut(&2).unwrap().replica.watch_storage(wait);
    cluster.tick(ELECTION_TICKS);
    assert_eq!(cluster.node(1).replica.repair_status().unfit, [NodeId(2)].into());
    cluster.isolated.insert(2);
    cluster.tick(5 * ELECTION_TICKS);
    assert_eq!(cluster.node(2).replica.role(), Role::Follower);
}
