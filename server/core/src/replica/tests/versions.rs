//! Commands that not every version understands.

use std::time::Duration;

use super::cluster::{Cluster, rejected};
use crate::command::{CloseSession, Command, LogCommand, OpenSession, Txn};
use crate::replica::{Input, Rejection, Reply};

/// Needs version 1.
fn close(cluster: &mut Cluster, leader: u64) -> Option<Reply> {
    cluster.write(leader, Command::CloseSession(CloseSession { id: 7 })).1
}

#[test]
fn a_new_command_waits_until_the_last_member_understands_it() {
    let mut cluster = Cluster::new(3);
    cluster.old.insert(3);
    cluster.elect(1);
    cluster.tick(10);
    let last = cluster.node(1).replica.status().last_index;
    assert_eq!(rejected(close(&mut cluster, 1)), Some(Rejection::NotUnderstood));
    assert_eq!(cluster.node(1).replica.status().last_index, last, "it reached the log");
    assert!(matches!(cluster.put(1, "k", "v"), Some(Reply::Applied { .. })));
    // Node 3 is stopped, and starts in the new version.
    cluster.stop(3);
    cluster.tick(10);
    assert_eq!(rejected(close(&mut cluster, 1)), Some(Rejection::NotUnderstood));
    cluster.old.clear();
    cluster.start(3).unwrap();
    cluster.tick(10);
    std::assert_matches!(close(&mut cluster, 1), Some(Reply::Applied { .. }));
    cluster.tick(10);
    cluster.assert_equal(&[1, 2, 3]);
    // An older version takes part again, or for the first time.
    cluster.old.insert(2);
    cluster.tick(10);
    assert_eq!(rejected(close(&mut cluster, 1)), Some(Rejection::NotUnderstood));
}

#[test]
fn the_next_leader_knows_the_common_version_while_a_member_is_down() {
    let mut cluster = Cluster::led(3);
    cluster.tick(10);
    cluster.stop(1);
    cluster.until("another one leads", |cluster| cluster.leader().is_some());
    let leader = cluster.leader().unwrap();
    std::assert_matches!(close(&mut cluster, leader), Some(Reply::Applied { .. }));
}

#[test]
fn a_new_command_waits_until_the_last_member_allows_it() {
    for holding_back in [1, 3] {
        let mut cluster = Cluster::new(3);
        cluster.nodes.get_mut(&holding_back).unwrap().replica.allow_command_version(0);
        cluster.elect(1);
        cluster.tick(10);
        assert_eq!(rejected(close(&mut cluster, 1)), Some(Rejection::NotUnderstood));
        cluster.nodes.get_mut(&holding_back).unwrap().replica.allow_command_version(1);
        cluster.tick(10);
        std::assert_matches!(close(&mut cluster, 1), Some(Reply::Applied { .. }));
    }
}

#[test]
fn the_passing_of_time_alone_writes_no_entry_of_a_newer_version() {
    let needs = |allowed: u32, open_sessions: u64| {
        let mut cluster = Cluster::new(3);
        cluster.tick_length = Duration::from_secs(1);
        for id in 1..=3 {
            cluster.stop(id);
            cluster.start(id).unwrap();
        }
        cluster.nodes.get_mut(&2).unwrap().replica.allow_command_version(allowed);
        cluster.nodes.get_mut(&1).unwrap().replica.set_open_sessions(open_sessions);
        cluster.elect(1);
        for _ in 0..9 {
            cluster.tick(10);
            cluster.put(1, "k", "v");
        }
        cluster.write(1, Command::OpenSession(OpenSession::default()));
        let (_, entries) = cluster.node(1).replica.log();
        let (_, data) = entries.last().unwrap();
        LogCommand::decode_entry(data.to_vec().into()).unwrap().needs
    };
    assert_eq!([needs(1, 10), needs(2, 1), needs(2, 10)], [0, 0, 2]);
}

#[test]
fn a_transaction_has_its_limit_in_the_log_only_if_all_members_enforce_it() {
    let logged = |allowed: u32| {
        let mut cluster = Cluster::new(3);
        cluster.nodes.get_mut(&3).unwrap().replica.allow_command_version(allowed);
        cluster.elect(1);
        cluster.tick(10);
        let txn = LogCommand::new(0, 0, Command::Txn(Txn::default()));
        let command = LogCommand { read_bytes_max: 500, ..txn };
        let (_, reply) = cluster.ask(1, |request| Input::Write { request, command });
        std::assert_matches!(reply, Some(Reply::Applied { .. }));
        let (_, entries) = cluster.node(1).replica.log();
        let logged = LogCommand::decode_entry(entries.last().unwrap().1.to_vec().into()).unwrap();
        (logged.needs, logged.read_bytes_max)
    };
    assert_eq!([logged(3), logged(4)], [(0, 0), (4, 500)]);
}
