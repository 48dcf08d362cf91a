//! Leases of a whole group.

use std::time::Duration;

use super::cluster::{Cluster, rejected};
use crate::command::{Command, GrantLease, Put};
use crate::replica::{Input, Rejection, Reply};
use crate::types::{NodeId, RequestId};

/// In milliseconds, and in the ticks of [`Cluster::new`].
const TTL: u64 = 30;

/// A lease, and a key that ends with it.
fn grant(cluster: &mut Cluster, leader: u64) -> u64 {
    let (_, reply) = cluster.write(leader, Command::GrantLease(GrantLease::new(TTL)));
    let Some(Reply::Applied { outcome, .. }) = reply else { panic!("{reply:?}") };
    let lease = outcome.revision;
    let put = Put { key: "leased".into(), value: "value".into(), lease };
    cluster.write(leader, Command::Put(put));
    lease
}

fn keep_alive(lease: u64) -> impl FnOnce(RequestId) -> Input {
    move |request| Input::KeepAlive { request, lease }
}

#[test]
fn a_lease_without_keep_alives_ends_on_all_replicas() {
    let mut cluster = Cluster::led(3);
    grant(&mut cluster, 1);
    cluster.tick(TTL as usize);
    assert!(cluster.get(1, "leased").is_some());
    cluster.tick(10);
    for id in 1..=3 {
        assert_eq!(cluster.get(id, "leased"), None);
    }
}

#[test]
fn a_lease_that_is_kept_alive_lives() {
    let mut cluster = Cluster::led(3);
    let lease = grant(&mut cluster, 1);
    for _ in 0..5 {
        cluster.tick(TTL as usize - 1);
        let (_, reply) = cluster.ask(1, keep_alive(lease));
        assert_eq!(reply, Some(Reply::KeptAlive { ttl_ticks: TTL, ttl_ms: TTL }));
    }
    assert!(cluster.get(1, "leased").is_some());
    let (_, reply) = cluster.ask(1, keep_alive(lease + 1_000));
    assert_eq!(rejected(reply), Some(Rejection::LeaseNotFound));
    let (_, reply) = cluster.ask(2, keep_alive(lease));
    std::assert_matches!(rejected(reply), Some(Rejection::NotLeader { .. }));
}

#[test]
fn a_new_leader_gives_leases_their_whole_time() {
    let mut cluster = Cluster::led(3);
    grant(&mut cluster, 1);
    cluster.tick(TTL as usize - 2);
    let to = Some(NodeId(2));
    cluster.ask(1, |request| Input::TransferLeader { request, to });
    assert_eq!(cluster.leader(), Some(2));
    cluster.tick(TTL as usize);
    assert!(cluster.get(2, "leased").is_some());
    cluster.tick(10);
    assert_eq!(cluster.get(2, "leased"), None);
}

#[test]
fn a_leader_that_is_cut_off_keeps_nothing_alive() {
    let mut cluster = Cluster::led(3);
    let lease = grant(&mut cluster, 1);
    cluster.isolated.insert(1);
    let (_, reply) = cluster.ask(1, keep_alive(lease));
    assert_eq!(reply, None, "it must ask a majority first");
}

#[test]
fn a_keep_alive_of_an_earlier_term_does_not_renew_a_revoked_lease() {
    let mut cluster = Cluster::led(3);
    let lease = grant(&mut cluster, 1);
    cluster.tick(TTL as usize - 1);
    cluster.late_applied.insert(1, Vec::new());
    cluster.put(1, "key", "value");
    let (request, reply) = cluster.ask(1, keep_alive(lease));
    assert_eq!(reply, None, "it waits for the state machine");
    cluster.until("the lease ends", |cluster| cluster.get(2, "leased").is_none());
    cluster.stop(2);
    cluster.stop(3);
    cluster.until("node 1 steps down", |cluster| cluster.leader().is_none());
    cluster.start(2).unwrap();
    cluster.elect(1);

    // Node 1 learns that the write is applied, but not yet that the revocation is.
    let write_applied = cluster.late_applied.get_mut(&1).unwrap().remove(0);
    cluster.step(1, write_applied);
    let reply = cluster.node(1).replies.get(&request).cloned();
    assert_eq!(reply, Some(Reply::Rejected(Rejection::NotLeader { leader: Some(NodeId(1)) })));
}

#[test]
fn leases_have_a_limit() {
    let mut cluster = Cluster::led(1);
    for _ in 0..10 {
        grant(&mut cluster, 1);
    }
    let (_, reply) = cluster.write(1, Command::GrantLease(GrantLease::new(TTL)));
    let at_limit = Rejection::AtLimit { limit: "leases", max: 10 };
    assert_eq!(rejected(reply), Some(at_limit));
}

#[test]
fn a_lease_lives_as_long_under_a_leader_with_other_ticks() {
    let mut cluster = Cluster::led(1);
    grant(&mut cluster, 1);
    for (tick, ticks) in [(Duration::from_micros(100), TTL * 10), (Duration::from_millis(10), 3)] {
        cluster.stop(1);
        cluster.tick_length = tick;
        cluster.start(1).unwrap();
        cluster.elect(1);
        let Some(Reply::KeptAlive { ttl_ticks, ttl_ms }) = cluster.ask(1, keep_alive(2)).1 else {
            panic!("the lease is gone");
        };
        assert_eq!((ttl_ticks, ttl_ms), (ticks, TTL));
        cluster.tick(ticks as usize);
        assert!(cluster.get(1, "leased").is_some(), "with ticks of {tick:?}");
    }
    cluster.tick(10);
    assert_eq!(cluster.get(1, "leased"), None);
}
