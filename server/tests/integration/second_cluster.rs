//! A node that has lost its data founds no cluster by itself, and stops if it was made to.

use std::fs;
use std::net::TcpListener;

use proto::admin::AddMember;
use proto::client::{ErrorKind, MemberChange, ReadMode};
use server::metrics::Refused;
use server::types::NodeId;
use server::{Server, ServerConfig, ServerError};

use crate::cluster::{Cluster, Kind};
use crate::ctl::ctl;
use crate::damage::directory;
use crate::eventually::{DEADLINE, eventually};
use crate::founding::init;
use crate::identity::grown;
use crate::loopback::own_listener;
use crate::processes::{Process, client};
use crate::repair::has;

/// The configuration of a node that lists only itself.
fn alone(mut config: ServerConfig) -> ServerConfig {
    let own = config.node;
    config.peers.retain(|node, _| *node == own);
    config
}

/// Runs `ctl status` with these further arguments. Returns its errors and its exit code.
async fn status(endpoints: &str, more: &[&str]) -> (String, i32) {
    let words = ["--endpoints", endpoints, "--timeout", "30s", "status"];
    let (_, errors, code) = ctl(&[&words, more].concat()).await;
    (errors, code)
}

async fn refuses_a_peer(server: &Server) {
    let refusals = || server.metrics().refusals(Refused::Peer);
    let before = refusals();
    // The second refusal comes after all effects of the first call.
    eventually("the node is called", async || (refusals() > before + 1).then_some(())).await;
}

/// Waits until a new node has the cluster's state. A read does not show that, because the node may forward it.
async fn knows_node_1(cluster: &Cluster, node: u64) {
    let mut client = cluster.client(node);
    let knows = async || client.status().await.ok()?.voters.contains(&1).then_some(());
    eventually("the node knows the first voter", knows).await;
}

/// A cluster of two with the key `key`. The other node is down, and `lost` runs alone without data.
async fn after_the_loss_of(lost: u64) -> Cluster {
    let mut cluster = grown(2, "key").await;
    cluster.client(2).put("known to both", "v").await.unwrap();
    has(&cluster, 2, "known to both").await;
    knows_node_1(&cluster, 2).await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    cluster.wipe(lost);
    cluster.restart_with(lost, alone).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_node_waits_for_init_and_refuses_it_once_its_cluster_has_called() {
    let mut cluster = after_the_loss_of(1).await;
    let address = cluster.address(1);
    let (warning, code) = status(&address, &[]).await;
    assert!(code == 0 && warning.contains("`ctl status --init`"), "{warning}");
    let read = cluster.impatient_client(1).get_with("key", ReadMode::Local).await;
    assert_eq!(read.unwrap_err().failure().kind, Some(ErrorKind::NotLeader));
    assert_eq!(status(&format!("{address},{}", cluster.address(2)), &["--init"]).await.1, 254);

    cluster.restart(2).await;
    refuses_a_peer(cluster.server(1)).await;
    cluster.stop(2).await;
    cluster.stop(1).await;
    cluster.restart_with(1, alone).await;
    let (error, code) = status(&address, &["--init"]).await;
    assert!(code == 1 && error.contains("an existing cluster knows it"), "{error}");
    assert!(!cluster.server(1).groups()[0].is_healthy);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waited_alone_does_not_start_with_other_first_members() {
    let mut cluster = after_the_loss_of(1).await;
    cluster.stop(1).await;
    let error = Server::start_on(cluster.config(1), own_listener()).await.err();
    std::assert_matches!(error, Some(ServerError::OtherFirstMembers));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_cluster_stops_for_good_when_a_member_of_the_older_one_calls() {
    // The founder, and a member that was added.
    for (lost, other) in [(1, 2), (2, 1)] {
        let mut cluster = after_the_loss_of(lost).await;
        assert_eq!(status(&cluster.address(lost), &["--init"]).await, (String::new(), 0));
        cluster.client(lost).put("second", "v").await.unwrap();
        cluster.restart(other).await;
        tokio::time::timeout(DEADLINE, cluster.server(lost).wait_for_older_cluster())
            .await
            .unwrap();
        eventually("the node refuses reads", async || {
            let read = cluster.impatient_client(lost).get_with("second", ReadMode::Local).await;
            read.err()
        })
        .await;
        has(&cluster, other, "key").await;

        cluster.stop(lost).await;
        cluster.stop(other).await;
        let error = Server::start_on(alone(cluster.config(lost)), own_listener()).await.err();
        std::assert_matches!(error, Some(ServerError::SecondCluster(_)));
        fs::remove_file(directory(&cluster, lost).join("second-cluster")).unwrap();
        cluster.restart_with(lost, alone).await;
        has(&cluster, lost, "second").await;
    }
}

/// The real disk of node 1 returns after a second cluster has grown at its address.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_has_grown_goes_on_when_a_second_one_calls() {
    let mut cluster = grown(2, "key").await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    let (data, away) = (directory(&cluster, 1), directory(&cluster, 1).with_extension("away"));
    fs::rename(&data, &away).unwrap();
    cluster.restart_with(1, alone).await;
    cluster.server(1).init().await.unwrap();
    cluster
        .join(3, |mut config| {
            config.peers.remove(&NodeId(2));
            config
        })
        .await;
    let add = AddMember { node: 3, address: cluster.address(3), stay_learner: false };
    cluster.client(1).change_members(0, MemberChange::Add(add)).await.unwrap();
    cluster.stop(1).await;
    cluster.wipe(1);
    fs::rename(&away, &data).unwrap();
    cluster.restart_with(1, alone).await;
    refuses_a_peer(cluster.server(1)).await;
    has(&cluster, 1, "key").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_process_of_a_second_cluster_exits() {
    let mut cluster = Cluster::start_with(1, Kind::Rocksdb, default_name).await;
    cluster.join(2, default_name).await;
    let add = AddMember { node: 2, address: cluster.address(2), stay_learner: false };
    cluster.client(1).change_members(0, MemberChange::Add(add)).await.unwrap();
    cluster.client(1).put("key", "v").await.unwrap();
    knows_node_1(&cluster, 2).await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    let addresses = [cluster.address(1)];
    eventually("the port is free", async || TcpListener::bind(&addresses[0]).ok()).await;
    let empty = tempfile::tempdir().unwrap();
    let mut process = Process::start(empty.path(), 1, &addresses);
    init(&addresses[0]).await;
    assert_eq!(client(&addresses).get("key").await.unwrap().found, None);
    cluster.restart_with(2, default_name).await;
    let end = eventually("the process ends", async || process.0.try_wait().unwrap()).await;
    assert_eq!(end.code(), Some(1));
}

/// The cluster name of a [`Process`].
fn default_name(config: ServerConfig) -> ServerConfig {
    ServerConfig { cluster: "breakwater".to_owned(), ..config }
}
