//! A voter that was down during a change of members follows the leader that the change concerns,
//! with the command line that it had before.

use proto::admin::change_members_request::Change;
use proto::admin::{AddMember, RemoveMember, UpdateMember};
use proto::client::ReadMode;
use server::metrics::Refused;
use server::types::GroupId;
use server::{ServerConfig, SnapshotConfig};

use crate::cluster::{Cluster, Kind};
use crate::counting_load::operator;
use crate::eventually::eventually;

/// Snapshots so often that a node that was away needs one.
fn settings(config: ServerConfig) -> ServerConfig {
    let snapshot = SnapshotConfig { entries: 20, ..SnapshotConfig::STANDARD };
    ServerConfig { snapshot, ..config }
}

async fn change(cluster: &Cluster, group: u32, change: Change) {
    eventually("the members change", async || {
        operator(cluster).change_members(group, change.clone()).await.ok()
    })
    .await;
}

/// Starts a new node, and lets it lead all groups.
async fn add_leader(cluster: &mut Cluster, node: u64, groups: u32) {
    cluster.join(node, settings).await;
    for group in 0..groups {
        let add = AddMember { node, address: cluster.address(node), stay_learner: false };
        change(cluster, group, Change::Add(add)).await;
        cluster.lead(GroupId(group), node).await;
    }
}

async fn remove(cluster: &mut Cluster, node: u64, groups: u32) {
    for group in 0..groups {
        change(cluster, group, Change::Remove(RemoveMember { node })).await;
    }
    cluster.forget(node).await;
}

/// Writes a key through a node, until the node has it itself.
async fn write_through(cluster: &Cluster, node: u64, key: &str) {
    eventually("the node takes part", async || {
        let mut client = cluster.impatient_client(node);
        client.get(key.to_owned()).await.ok()?;
        if client.get_with(key.to_owned(), ReadMode::Local).await.ok()?.found.is_some() {
            return Some(());
        }
        client.put(key.to_owned(), "v").await.ok().and(None)
    })
    .await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_gets_snapshots_of_all_groups_from_a_member_whose_addition_it_missed() {
    let mut cluster = Cluster::start_sharded_with(3, Kind::Rocksdb, 2, settings).await;
    let unchanged = settings(cluster.config(3));
    cluster.stop(3).await;
    add_leader(&mut cluster, 4, 2).await;
    remove(&mut cluster, 1, 2).await;
    let mut client = cluster.client(4);
    for key in 0..150 {
        client.put(format!("key {key}"), "v").await.unwrap();
    }
    // Node 3 knows no node that runs, and node 4 has no majority without it.
    cluster.stop(2).await;
    cluster.restart_with(3, |_| unchanged.clone()).await;
    for key in 145..155 {
        write_through(&cluster, 3, &format!("key {key}")).await;
    }
    assert!(cluster.server(3).metrics().snapshots_installed.get() >= 2);
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn members_that_have_met_no_common_founder_find_each_other() {
    let mut cluster = Cluster::start_with(1, Kind::Rocksdb, settings).await;
    add_leader(&mut cluster, 2, 1).await;
    add_leader(&mut cluster, 3, 1).await;
    remove(&mut cluster, 1, 1).await;
    add_leader(&mut cluster, 4, 1).await;
    let unchanged = settings(cluster.config(3));
    cluster.stop(3).await;
    add_leader(&mut cluster, 5, 1).await;
    remove(&mut cluster, 2, 1).await;
    cluster.stop(4).await;
    cluster.restart_with(3, |_| unchanged.clone()).await;
    write_through(&cluster, 3, "k").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_follows_a_member_whose_new_address_it_missed() {
    let mut cluster = Cluster::start_with(3, Kind::Rocksdb, settings).await;
    let unchanged = settings(cluster.config(3));
    cluster.stop(1).await;
    cluster.relocate(1).await;
    cluster.leader().await;
    let update = UpdateMember { node: 1, address: cluster.address(1) };
    cluster.stop(3).await;
    // Node 2 is told of the new address by its command line, and node 3 not at all.
    cluster.stop(2).await;
    cluster.restart_with(2, settings).await;
    cluster.restart_with(1, settings).await;
    change(&cluster, 0, Change::Update(update)).await;
    cluster.lead(GroupId(0), 1).await;
    cluster.stop(2).await;
    cluster.restart_with(3, |_| unchanged.clone()).await;
    write_through(&cluster, 3, "k").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_another_cluster_with_the_same_name_stays_out() {
    let ours = Cluster::start(1, Kind::Rocksdb).await;
    let mut theirs = Cluster::start_with(1, Kind::Rocksdb, settings).await;
    add_leader(&mut theirs, 2, 1).await;
    // Their node 2 finds our node 1 at the address that it tries first for theirs.
    let update = UpdateMember { node: 1, address: ours.address(1) };
    let mut operator = operator(&theirs);
    tokio::spawn(async move { operator.change_members(0, Change::Update(update)).await });
    let metrics = ours.server(1).metrics();
    eventually("node 2 is refused", async || (metrics.refusals(Refused::Peer) > 0).then_some(()))
        .await;
    ours.client(1).put("k", "v").await.unwrap();
}
