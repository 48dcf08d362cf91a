//! The client library.

use std::fs::{self, File};
use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::task::Poll;
use std::time::SystemTime;

use proto::admin::RemoveMember;
use proto::admin::change_members_request::Change;
use proto::client::{Client, ClientOptions};
use server::types::GroupId;

use crate::cluster::{Cluster, Kind};
use crate::eventually::eventually;
use crate::timeouts::client_options;

/// Writes a file with one node. All its versions have one modification time, as after `cp -p`.
fn write_cluster_file(path: &Path, address: &str) {
    fs::write(path, format!("[nodes]\n1 = \"{address}\"\n")).unwrap();
    File::options().append(true).open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_file_is_read_again_when_it_changes() {
    let (old, new) = (Cluster::start(1, Kind::Memory).await, Cluster::start(1, Kind::Memory).await);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("cluster.toml");
    write_cluster_file(&path, &old.address(1));
    let mut client = Client::from_cluster_file(&path, client_options()).unwrap();
    let mut sibling = client.sibling();
    client.put("k", "old").await.unwrap();
    write_cluster_file(&path, &new.address(1));
    eventually("the client goes to the new cluster", async || {
        client.get("k").await.unwrap().found.is_none().then_some(())
    })
    .await;
    assert_eq!(sibling.get("k").await.unwrap().found, None);
    assert_eq!(old.client(1).get("k").await.unwrap().found.unwrap().value, "old");
}

#[tokio::test(flavor = "multi_thread")]
async fn sibling_clients_share_the_known_leader() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let options = ClientOptions { follow_leader: true, ..client_options() };
    let mut client = Client::new(vec![cluster.address(follower)], options);
    assert_eq!(client.put("k", "v").await.unwrap().header.node, leader);
    // One attempt is enough now, because the client knows the leader.
    for _ in 0..10 {
        let mut sibling = client.sibling();
        assert_eq!(sibling.get("k").await.unwrap().header.node, leader);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_with_several_addresses_finds_one_that_answers() {
    let mut cluster = Cluster::start(3, Kind::Memory).await;
    let addresses = cluster.nodes().map(|node| cluster.address(node)).collect();
    let mut client = Client::new(addresses, client_options());
    client.open_session().await.unwrap();
    for round in 1..=2 {
        client.put("k", round.to_string()).await.unwrap();
        if round == 1 {
            cluster.stop(1).await;
        }
    }
    assert_eq!(client.get("k").await.unwrap().found.unwrap().version, 2);
}

/// Removes a node when no member lags, so that the node learns of its removal.
async fn remove(cluster: &Cluster, node: u64) {
    let leader = cluster.leader().await;
    let mut client = cluster.client(leader);
    client.put("first", "write").await.unwrap();
    eventually("no member lags", async || {
        let members = cluster.handle(leader).status(GroupId(0))?.members;
        members.iter().all(|it| it.progress.as_ref().is_some_and(|it| it.lag == 0)).then_some(())
    })
    .await;
    client.change_members(0, Change::Remove(RemoveMember { node })).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operation_that_waits_finds_new_nodes_in_the_cluster_file() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let (removed, other) = (cluster.leader().await, cluster.follower().await);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("cluster.toml");
    write_cluster_file(&path, &cluster.address(removed));
    // A leader that was removed does not know its successor.
    remove(&cluster, removed).await;

    let mut client = Client::from_cluster_file(&path, client_options()).unwrap();
    let mut put = pin!(client.put("k", "v"));
    let first_poll = poll_fn(|context| Poll::Ready(put.as_mut().poll(context))).await;
    assert!(first_poll.is_pending());
    write_cluster_file(&path, &cluster.address(other));
    assert_ne!(put.await.unwrap().header.node, removed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_leaves_a_node_that_names_a_leader_and_cannot_reach_it() {
    let mut cluster = Cluster::start(4, Kind::Memory).await;
    let (leader, removed) = (cluster.leader().await, cluster.follower().await);
    remove(&cluster, removed).await;
    // A follower that was removed names its last leader for ever.
    eventually("the follower knows of its removal", async || {
        cluster.handle(removed).status(GroupId(0))?.removed.then_some(())
    })
    .await;
    cluster.stop(leader).await;

    let addresses = vec![cluster.address(removed), cluster.address(cluster.acting_leader().await)];
    let mut client = Client::new(addresses, client_options());
    assert_eq!(client.get("k").await.unwrap().found, None);
}
