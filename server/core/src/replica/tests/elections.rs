//! Elections, counted in virtual time. Messages arrive at once, so no vote is split by chance.

use super::cluster::{Cluster, ELECTION_TICKS};

#[test]
fn a_dead_leader_costs_one_election() {
    for first_leader in 1..=5 {
        let mut cluster = Cluster::new(5);
        cluster.elect(first_leader);
        for key in ["first death", "second death"] {
            let dead = cluster.leader().unwrap();
            let term = cluster.node(dead).replica.term().0;
            cluster.stop(dead);
            cluster.tick(2 * ELECTION_TICKS);
            let leader = cluster.leader().expect("the longest election timeout has passed");
            cluster.put(leader, key, "v");
            cluster.tick(4 * ELECTION_TICKS);
            for (&id, node) in &cluster.nodes {
                assert_eq!(node.replica.term().0, term + 1, "{key}, node {id}");
                assert_eq!(cluster.get(id, key).unwrap(), "v");
            }
        }
    }
}
