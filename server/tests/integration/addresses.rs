//! Nodes whose addresses change are found again.

use proto::admin::change_members_request::Change;
use proto::admin::{AddMember, DemoteMember, PromoteMember, UpdateMember};
use server::ServerConfig;
use server::types::{GroupId, NodeId};

use crate::cluster::{Cluster, Kind};
use crate::counting_load::operator;
use crate::ctl::ctl;

/// Three nodes whose groups have the addresses of their members in their configurations, because
/// the members have changed.
async fn with_stored_addresses() -> Cluster {
    let cluster = Cluster::start(3, Kind::Rocksdb).await;
    cluster.lead(GroupId(0), 1).await;
    let mut operator = operator(&cluster);
    operator.change_members(0, Change::Demote(DemoteMember { node: 3 })).await.unwrap();
    operator.change_members(0, Change::Promote(PromoteMember { node: 3 })).await.unwrap();
    cluster.client(1).put("k", "v").await.unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_move_at_once() {
    let mut cluster = with_stored_addresses().await;
    for node in 1..=3 {
        cluster.stop(node).await;
        cluster.relocate(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await;
    }
    let leader = cluster.leader().await;
    assert_eq!(cluster.client(leader).get("k").await.unwrap().found.unwrap().value, "v");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_moves_to_the_address_that_an_operator_sets() {
    let mut cluster = with_stored_addresses().await;
    let before = cluster.address(3);
    cluster.stop(3).await;
    cluster.relocate(3).await;
    cluster.restart(3).await;
    let (endpoint, now) = (cluster.address(1), cluster.address(3));
    let (out, err, code) = ctl(&["--endpoints", &endpoint, "member", "update", "3", &now]).await;
    assert_eq!(code, 0, "{err}");
    assert!(out.contains(&now) && !out.contains(&before), "{out}");
    cluster.leader().await;

    // Also by one whose `--peers` still says where it was.
    cluster.stop(1).await;
    let outdated = |mut config: ServerConfig| {
        config.peers.insert(NodeId(3), before.clone());
        config
    };
    cluster.restart_with(1, outdated).await;
    cluster.stop(2).await;
    cluster.lead(GroupId(0), 1).await;
    cluster.client(1).put("k", "again").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_never_dials_its_original() {
    let mut cluster = with_stored_addresses().await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    for node in 1..=3 {
        cluster.relocate(node).await;
    }
    let without_3 = |mut config: ServerConfig| {
        config.peers.remove(&NodeId(3));
        config
    };
    // In the second round, the stored address of node 1 is right and the other addresses are not.
    for _ in 0..2 {
        cluster.restart_with(1, without_3).await;
        cluster.restart(3).await;
        cluster.lead(GroupId(0), 1).await;
        let update = UpdateMember { node: 1, address: cluster.address(1) };
        // The second update changes nothing, and may be refused.
        let _ = cluster.client(1).change_members(0, Change::Update(update)).await;
        let members = cluster.handle(1).status(GroupId(0)).unwrap().members;
        assert_eq!(members[0].address, cluster.address(1));
        cluster.stop(1).await;
        cluster.stop(3).await;
    }
    cluster.restart(1).await;
    cluster.restart(3).await;
    // A new leader refuses a change of members until it has applied an entry of its term.
    cluster.client(1).put("key", "before").await.unwrap();
    cluster.start_new(4).await;
    let add = AddMember { node: 4, address: cluster.address(4), stay_learner: false };
    cluster.client(1).change_members(0, Change::Add(add)).await.unwrap();
    cluster.lead(GroupId(0), 4).await;
    cluster.client(4).put("key", "copy").await.unwrap();
    assert!(!cluster.has_dialled_old_address());
}
