//! The leases of a client, as the client library sees them.

use std::time::{Duration, Instant};

use proto::client::Client;

use crate::cluster::{Cluster, Kind};
use crate::eventually::eventually;
use crate::proxy::Proxy;
use crate::timeouts::client_options;

const TTL: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread")]
async fn a_keeper_that_is_cut_off_says_that_the_lease_may_have_ended_before_another_has_the_lock() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let proxy = Proxy::start(cluster.address(1)).await;
    let mut holder = Client::new(vec![proxy.address()], client_options());
    let lease = holder.grant_lease(TTL).await.unwrap();
    assert!(holder.lock("l", lease.id).await.unwrap().acquired);
    let granted = Instant::now();
    let mut keeper = holder.keep_lease(&lease);
    let mut other = cluster.client(2);
    let second = other.grant_lease(Duration::from_secs(600)).await.unwrap();
    eventually("the lease outlives its time", async || {
        assert!(!other.lock("l", second.id).await.unwrap().acquired && !keeper.is_ended());
        (granted.elapsed() > TTL * 2).then_some(())
    })
    .await;
    drop(proxy);
    eventually("the lock is free", async || {
        let lock = other.lock("l", second.id).await.unwrap();
        lock.acquired.then(|| assert!(keeper.is_ended(), "two believe that they have the lock"))
    })
    .await;
    tokio::time::timeout(TTL, keeper.ended()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_that_ended_before_it_was_kept_is_not_believed_in() {
    let cluster = Cluster::start(1, Kind::Memory).await;
    let proxy = Proxy::start(cluster.address(1)).await;
    let mut holder = Client::new(vec![proxy.address()], client_options());
    let lease = holder.grant_lease(TTL).await.unwrap();
    drop(proxy);
    let mut other = cluster.client(1);
    eventually("the lease ends", async || other.lock("l", lease.id).await.err()).await;
    assert!(holder.keep_lease(&lease).is_ended());
}
