//! Sessions of clients that have gone.

use std::time::Duration;

use super::cluster::Cluster;
use crate::command::{Command, KeepSession, OpenSession, OutcomeKind};
use crate::replica::Reply;

fn run(cluster: &mut Cluster, command: Command) -> OutcomeKind {
    match cluster.write(1, command).1 {
        Some(Reply::Applied { outcome, .. }) => outcome.kind(),
        other => panic!("{other:?}"),
    }
}

/// Opens a session, and sends one keep-alive.
fn connect(cluster: &mut Cluster, id: u64) -> OutcomeKind {
    let opened = run(cluster, Command::OpenSession(OpenSession { id, map_version: 0 }));
    run(cluster, Command::KeepSession(KeepSession { id }));
    opened
}

fn restart_all(cluster: &mut Cluster) {
    for id in 1..=3 {
        cluster.stop(id);
        cluster.start(id).unwrap();
    }
    cluster.elect(1);
}

#[test]
fn silent_sessions_make_room_right_after_a_restart() {
    let mut cluster = Cluster::new(3);
    cluster.tick_length = Duration::from_secs(1);
    restart_all(&mut cluster);
    cluster.tick(10);
    for id in 100..110 {
        assert_eq!(connect(&mut cluster, id), OutcomeKind::Done);
    }
    assert_eq!(connect(&mut cluster, 200), OutcomeKind::TooManySessions);
    for _ in 0..8 {
        cluster.tick(10);
        cluster.put(1, "k", "v");
    }
    assert_eq!(connect(&mut cluster, 200), OutcomeKind::Done);

    restart_all(&mut cluster);
    cluster.tick(5);
    for id in 201..210 {
        assert_eq!(connect(&mut cluster, id), OutcomeKind::Done, "session {id}");
    }
    let refused = connect(&mut cluster, 210);
    assert_eq!(refused, OutcomeKind::TooManySessions, "the client of session 200 may be alive");
}

#[test]
fn new_sessions_outlive_silent_ones_once_all_members_understand_that() {
    let mut cluster = Cluster::new(3);
    cluster.tick_length = Duration::from_secs(1);
    restart_all(&mut cluster);
    cluster.tick(10);
    for id in 100..110 {
        assert_eq!(connect(&mut cluster, id), OutcomeKind::Done);
    }
    for _ in 0..8 {
        cluster.tick(10);
        cluster.put(1, "k", "v");
    }
    let survives_the_next = |cluster: &mut Cluster, id: u64| {
        for id in [id, id + 1] {
            let opened = run(cluster, Command::OpenSession(OpenSession { id, map_version: 0 }));
            assert_eq!(opened, OutcomeKind::Done);
        }
        cluster.old.clear();
        cluster.tick(10);
        run(cluster, Command::KeepSession(KeepSession { id })) == OutcomeKind::Done
    };
    cluster.old.insert(3);
    cluster.tick(10);
    assert!(!survives_the_next(&mut cluster, 200), "node 3 would have expired another session");
    assert!(survives_the_next(&mut cluster, 300));
}
