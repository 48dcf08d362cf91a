//! A replica that lost the last entries that it had acknowledged.

use raft::eraftpb::{Message, MessageType};

use super::cluster::{Cluster, ELECTION_TICKS};
use crate::replica::{Input, Reply};
use crate::types::Role;

/// Node 1 leads and has ten writes, all acknowledged; node 2 has lost the last three of them, and
/// is down. `without`: this node missed them.
fn with_a_lost_tail(without: Option<u64>) -> Cluster {
    let mut cluster = Cluster::led(3);
    let early = cluster.node(2).disk.state.clone();
    for number in 0..10 {
        if number == 7 {
            cluster.isolated.extend(without);
        }
        let reply = cluster.put(1, "key", &number.to_string());
        std::assert_matches!(reply, Some(Reply::Applied { .. }));
    }
    let disk = cluster.stop(2);
    let left = disk.log.entries.len() - 3;
    disk.log.entries.truncate(left);
    disk.log.hard_state.commit = 0;
    disk.state = early;
    cluster
}

#[test]
fn a_follower_that_lost_its_last_entries_gets_them_again() {
    let mut cluster = with_a_lost_tail(None);
    cluster.start(2).unwrap();
    cluster.until("it has everything", |cluster| {
        cluster.get(2, "key").is_some_and(|value| value == "9")
    });
    cluster.assert_equal(&[1, 2, 3]);
    // Node 2 votes again: without its vote there is no majority.
    cluster.isolated.insert(1);
    cluster.until("the others elect a leader", |cluster| {
        [2, 3].iter().any(|node| cluster.node(*node).replica.role() == Role::Leader)
    });
}

/// With one that was away it would be a majority without what was acknowledged.
#[test]
fn it_does_not_vote_before_it_has_it() {
    let mut cluster = with_a_lost_tail(Some(3));
    cluster.isolated.insert(1);
    cluster.start(2).unwrap();
    let status = cluster.node(1).replica.status();
    let mut heartbeat = Message { from: 1, to: 2, term: status.term.0, ..Message::default() };
    heartbeat.set_msg_type(MessageType::MsgHeartbeat);
    heartbeat.commit = status.committed.0;
    cluster.step(2, Input::Message(heartbeat));
    cluster.isolated.remove(&3);
    cluster.tick(20 * ELECTION_TICKS);
    for node in [2, 3] {
        assert_ne!(cluster.node(node).replica.role(), Role::Leader, "node {node}");
    }
    cluster.isolated.clear();
    cluster.until("all have everything", |cluster| {
        [1, 2, 3].iter().all(|node| cluster.get(*node, "key").is_some_and(|value| value == "9"))
    });
}
