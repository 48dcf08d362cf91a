//! A voter that lost its data has lost its promises too, and must not take part as the member that
//! it was.

use proto::admin::change_members_request::Change;
use proto::admin::{AddMember, RemoveMember};
use proto::client::{Client, ReadMode};
use server::Limits;
use server::metrics::Refused;
use server::types::{GroupId, NodeId, Role};

use crate::cluster::{Cluster, Kind};
use crate::counting_load::{Load, add_group, operator};
use crate::ctl::ctl;
use crate::eventually::eventually;

async fn put_many(client: &mut Client, keys: std::ops::Range<u32>) {
    for key in keys {
        client.put(format!("key {key}"), format!("value {key}")).await.unwrap();
    }
}

/// Waits until a node has asked for votes that it does not get.
async fn campaigns_in_vain(cluster: &Cluster, node: u64) {
    eventually("an election timeout passes", async || {
        let status = cluster.handle(node).status(GroupId(0))?;
        (status.role == Role::PreCandidate).then_some(())
    })
    .await;
    assert_eq!(cluster.handle(node).leadership(GroupId(0)).unwrap().leader, None);
}

/// Three nodes with data, of which one has lost its own and was started as before. Returns a node
/// that leads, and the one without data.
async fn with_a_lost_voter(mut cluster: Cluster) -> (Cluster, u64, u64) {
    let (leader, lost) = (cluster.leader().await, cluster.follower().await);
    put_many(&mut cluster.client(leader), 0..50).await;
    cluster.stop(lost).await;
    cluster.wipe(lost);
    cluster.restart(lost).await;
    (cluster, leader, lost)
}

async fn is_refused_until_it_is_added_anew(storage: Kind) {
    let (mut cluster, leader, lost) = with_a_lost_voter(Cluster::start(3, storage).await).await;
    let others: Vec<u64> = cluster.nodes().filter(|node| *node != lost).collect();
    for node in others {
        eventually("each of the others refuses it, and counts that", async || {
            (cluster.server(node).metrics().refusals(Refused::Peer) > 0).then_some(())
        })
        .await;
    }
    let status = cluster.handle(lost).status(GroupId(0)).unwrap();
    assert_eq!((status.leader, status.last_index.0), (None, 0), "it takes part: {status:?}");
    // The others go on, and it makes no difference that it asks again.
    let mut client = cluster.client(leader);
    put_many(&mut client, 50..60).await;

    // After it was removed and added again, it gets all data back.
    client.change_members(0, Change::Remove(RemoveMember { node: lost })).await.unwrap();
    cluster.stop(lost).await;
    cluster.wipe(lost);
    cluster.start_joining(lost, |config| config).await;
    let address = cluster.address(lost);
    let add = AddMember { node: lost, address, stay_learner: false };
    client.change_members(0, Change::Add(add)).await.unwrap();
    put_many(&mut client, 60..70).await;
    let mut back = cluster.client(lost);
    for key in 0..70 {
        eventually("it has every key", async || {
            let read = back.get_with(format!("key {key}"), ReadMode::Local).await.unwrap();
            read.found.map(|found| assert_eq!(found.value, format!("value {key}")))
        })
        .await;
    }
    let status = cluster.handle(lost).status(GroupId(0)).unwrap();
    assert!(status.voters.contains(&NodeId(lost)), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_voter_in_memory_is_refused_until_it_is_added_again() {
    is_refused_until_it_is_added_anew(Kind::Memory).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_lost_its_directory_is_refused_until_it_is_added_again() {
    is_refused_until_it_is_added_anew(Kind::Rocksdb).await;
}

/// If it still counted as a voter, it would form a majority with another node that lacks the data.
#[tokio::test(flavor = "multi_thread")]
async fn it_is_no_part_of_any_majority() {
    let cluster = Cluster::start_slow_to_step_down(Limits::STANDARD).await;
    let (mut cluster, leader, lost) = with_a_lost_voter(cluster).await;
    let other = cluster.nodes().find(|node| ![leader, lost].contains(node)).unwrap();
    cluster.stop(other).await;
    let mut client = cluster.impatient_client(leader);
    let error = client.put("k", "v").await.unwrap_err();
    assert!(error.is_indefinite(), "the leader could not know yet: {error}");
    eventually("the leader sees that it has no majority", async || {
        let leader = cluster.handle(leader).leadership(GroupId(0))?.leader;
        leader.is_none().then_some(())
    })
    .await;
    campaigns_in_vain(&cluster, lost).await;
    // Even if the last one that knows is lost too: the third knows what it was promised.
    cluster.stop(leader).await;
    cluster.restart(leader).await;
    for node in [lost, leader, lost] {
        campaigns_in_vain(&cluster, node).await;
    }
}

/// A node that is told to begin a cluster with nodes that are in one already.
#[tokio::test(flavor = "multi_thread")]
async fn an_existing_cluster_is_not_bootstrapped_again() {
    let mut cluster = Cluster::start(3, Kind::Memory).await;
    let (leader, lost) = (cluster.leader().await, cluster.follower().await);
    let mut client = cluster.client(leader);
    client.change_members(0, Change::Remove(RemoveMember { node: lost })).await.unwrap();
    cluster.stop(lost).await;
    // It was removed, but restarted without `--join`.
    let before = cluster.server(leader).metrics().refusals(Refused::Peer);
    cluster.restart(lost).await;
    eventually("it is refused", async || {
        (cluster.server(leader).metrics().refusals(Refused::Peer) > before).then_some(())
    })
    .await;
    campaigns_in_vain(&cluster, lost).await;
}

/// A majority is not enough to begin with: the one that is missing may be the one that remembers.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_begins_when_all_its_first_members_have_met() {
    let mut cluster = Cluster::start(3, Kind::Memory).await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    cluster.restart(1).await;
    cluster.restart(2).await;
    for node in [1, 2, 1] {
        campaigns_in_vain(&cluster, node).await;
        assert_eq!(cluster.server(node).metrics().refusals(Refused::Peer), 0);
    }
    cluster.restart(3).await;
    cluster.leader().await;
}

/// Also if it was removed from the first group only, and no leader remembers its groups.
#[tokio::test(flavor = "multi_thread")]
async fn it_has_no_vote_in_a_group_that_was_added() {
    let mut cluster = Cluster::start(3, Kind::Memory).await;
    assert_eq!(add_group(&cluster).await, 1);
    cluster.lead(GroupId(1), 1).await;
    cluster.stop(3).await;
    cluster.lead(GroupId(1), 2).await;
    let removal = Change::Remove(RemoveMember { node: 3 });
    operator(&cluster).change_members(0, removal).await.unwrap();
    cluster.start_joining(3, |config| config).await;
    let status =
        eventually("it makes room for the group", async || cluster.handle(3).status(GroupId(1)))
            .await;
    assert_eq!((status.voters, status.last_index.0), (vec![], 0));
}

/// The command from the documentation, while clients write.
async fn one_command_is_for_all_groups(storage: Kind) {
    let mut cluster = Cluster::start(3, storage).await;
    let load = Load::start(&cluster).await;
    assert_eq!(add_group(&cluster).await, 1);
    load.has_gone_round().await;
    cluster.stop(3).await;
    cluster.wipe(3);
    let endpoints = format!("{},{}", cluster.address(1), cluster.address(2));
    let member = async |words: &[&str]| {
        let (out, err, code) = ctl(&[&["--endpoints", &endpoints, "member"], words].concat()).await;
        assert_eq!(code, 0, "{words:?}: {out}{err}");
    };
    member(&["remove", "3"]).await;
    for group in [0, 1] {
        let leader = cluster.leader_of(GroupId(group)).await;
        let voters = cluster.handle(leader).status(GroupId(group)).unwrap().voters;
        assert_eq!(voters, [1, 2].map(NodeId), "group {group}");
    }
    cluster.start_joining(3, |config| config).await;
    member(&["add", "3", &cluster.address(3)]).await;
    load.has_gone_round().await;
    for group in [0, 1] {
        eventually("it votes again", async || {
            let voters = cluster.handle(3).status(GroupId(group))?.voters;
            (voters == [1, 2, 3].map(NodeId)).then_some(())
        })
        .await;
    }
    load.judge(&cluster).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn one_command_brings_a_node_back_into_every_group() {
    one_command_is_for_all_groups(Kind::Memory).await;
}

#[cfg(feature = "rocksdb")]
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn one_command_brings_a_node_with_a_new_disk_back_into_every_group() {
    one_command_is_for_all_groups(Kind::Rocksdb).await;
}
