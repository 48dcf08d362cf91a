//! Groups that are added while clients read and write.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::admin::RemoveMember;
use proto::admin::change_members_request::Change;
use proto::client::{Client, ClientOptions, ErrorKind, Keys, ReadMode, Travel};
use server::ServerConfig;
use server::command::{
    Freeze, LeavingQuestion, LogCommand, ShardAnswer, ShardQuery, ShardQuestion, ShardStep,
};
use server::metrics::Refused;
use server::shard::{ShardMap, Shards};
use server::state_machine::{Query, QueryReply};
use server::types::{GroupId, NodeId};
use tokio::task::JoinSet;

use crate::cluster::{Cluster, Kind};
use crate::counting_load::{Load, PAUSE, WRITERS, add_group, keys_of, operator, patient_client};
use crate::eventually::eventually;

/// The groups that a node knows, once no migration is under way there.
async fn groups(cluster: &Cluster, node: u64) -> Vec<u32> {
    let mut client = cluster.client(node);
    eventually("no migration is under way", async || {
        let list = client.list_groups().await.unwrap();
        let done = list.migration.is_empty();
        done.then(|| list.groups.into_iter().map(|group| group.id).collect())
    })
    .await
}

/// Keys that a group has at a node and does not serve.
async fn remains(cluster: &Cluster, node: u64, group: u32, migration: u64) -> usize {
    let mut after = None;
    let mut count = 0;
    loop {
        let question = ShardQuestion::Leaving(LeavingQuestion { migration, after });
        let query = Query::Shards(ShardQuery { question: Some(question) });
        let reply = cluster.handle(node).read_local(GroupId(group), query).await.unwrap().reply;
        let QueryReply::Shards(reply) = reply else { panic!("{reply:?}") };
        let Some(ShardAnswer::Leaving(page)) = reply.answer else {
            panic!("group {group} is not of migration {migration} at node {node}")
        };
        count += page.keys.len();
        after = page.next;
        if after.is_none() {
            return count;
        }
    }
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn groups_are_added_under_load_and_nothing_is_lost() {
    add_groups_under_load(PAUSE).await;
}

#[test_tiers::tier(full)]
#[tokio::test(flavor = "multi_thread")]
async fn groups_are_added_under_load_and_nothing_is_lost_at_full_size() {
    add_groups_under_load(Duration::ZERO).await;
}

async fn add_groups_under_load(pause: Duration) {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let load = Load::start_with_pause(&cluster, pause).await;
    load.has_gone_round().await;
    assert_eq!(add_group(&cluster).await, 1);
    load.has_gone_round().await;
    assert_eq!(add_group(&cluster).await, 2);
    load.has_gone_round().await;
    load.judge(&cluster).await;
    let version = cluster.client(1).list_groups().await.unwrap().version;
    for node in cluster.nodes() {
        assert_eq!(groups(&cluster, node).await, [0, 1, 2]);
        assert_eq!(cluster.groups_of(node), [0, 1, 2].map(GroupId));
        // Creating, moving, twice handing over and moved, forgetting, complete: eight versions. The
        // last handing over is named by the version before it.
        let migration = version - 4;
        for group in [0, 1] {
            eventually("what has moved is deleted", async || {
                (remains(&cluster, node, group, migration).await == 0).then_some(())
            })
            .await;
        }
    }
    // Keys do lie in all of them.
    let mut client = cluster.client(2);
    let mut used = BTreeMap::<u32, usize>::new();
    for key in (0..WRITERS).flat_map(keys_of) {
        *used.entry(client.get(key).await.unwrap().header.group).or_default() += 1;
    }
    assert_eq!(used.keys().copied().collect::<Vec<_>>(), [0, 1, 2], "{used:?}");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn the_addition_goes_on_under_other_leaders() {
    let mut cluster = Cluster::start(3, Kind::Memory).await;
    // Many pages, so that leaders change in the middle.
    let mut filler = JoinSet::new();
    for part in 0..8 {
        let mut client = patient_client(&cluster, part);
        filler.spawn(async move {
            for key in 0..150 {
                let value = vec![b'x'; 8_000];
                client.put(format!("filler {part} {key}"), value).await.unwrap();
            }
        });
    }
    filler.join_all().await;
    let load = Load::start(&cluster).await;
    let begun = cluster.leader().await;
    let mut client = cluster.impatient_client(begun);
    let adding = tokio::spawn(async move { client.add_group().await });
    eventually("the addition has begun", async || {
        let list = cluster.client(begun).list_groups().await.unwrap();
        (!list.migration.is_empty()).then_some(())
    })
    .await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        let next = cluster.nodes().find(|node| *node != leader).unwrap();
        // Another node may lead it by now, which does as well.
        let _ = cluster.impatient_client(leader).transfer_leader(0, next).await;
    }
    let victim = cluster.leader().await;
    cluster.stop(victim).await;
    // The answer may be lost with the node, but the addition continues.
    let _ = adding.await.unwrap();
    for node in cluster.running() {
        assert_eq!(groups(&cluster, node).await, [0, 1]);
    }
    load.has_gone_round().await;
    load.judge(&cluster).await;
    let node = cluster.running().next().unwrap();
    let mut client = cluster.client(node);
    for (part, key) in (0..8).flat_map(|part| (0..150).map(move |key| (part, key))) {
        let found = client.get(format!("filler {part} {key}")).await.unwrap().found;
        assert_eq!(found.unwrap().value.len(), 8_000);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_leases_hold_the_addition_up_until_the_leases_end() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let leader = cluster.leader().await;
    let mut client = cluster.client(leader);
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    for key in 0..20 {
        client.put_with_lease(format!("leased {key}"), "v", lease).await.unwrap();
    }
    let mut operator = cluster.client(leader);
    let adding = tokio::spawn(async move { operator.add_group().await });
    eventually("the operator is told what holds it up", async || {
        let migration = client.status().await.unwrap().migration;
        migration.contains("belong to leases").then_some(())
    })
    .await;
    assert_eq!(client.get("leased 7").await.unwrap().found.unwrap().lease, lease);
    client.revoke_lease(lease).await.unwrap();
    let _ = adding.await.unwrap();
    assert_eq!(groups(&cluster, leader).await, [0, 1]);
    assert_eq!(client.get("leased 7").await.unwrap().found, None);
    // Leases and locks go on in the first group.
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    assert!(client.lock("l", lease).await.unwrap().acquired);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_where_keys_begin_to_move() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let client = cluster.client(2);
    let mut watch = client.watch(Keys::all(), 0).await.unwrap();
    let mut writer = cluster.client(1);
    for key in 0..10 {
        writer.put(format!("key {key}"), "before").await.unwrap();
    }
    add_group(&cluster).await;
    for key in 0..10 {
        writer.put(format!("key {key}"), "after").await.unwrap();
    }
    let mut seen = 0;
    let error = loop {
        match watch.next().await {
            Ok(changes) => seen += changes.changes.len(),
            Err(error) => break error,
        }
    };
    assert_eq!(seen, 10);
    assert_eq!(error.failure().kind, Some(ErrorKind::SpansGroups), "{error}");
    let refused = client.watch(Keys::all(), 0).await.unwrap_err();
    assert_eq!(refused.failure().kind, Some(ErrorKind::SpansGroups));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_left_the_first_group_hears_of_new_groups() {
    let cluster = Cluster::start_sharded(3, Kind::Memory, 2).await;
    let leader = cluster.leader_of(GroupId(0)).await;
    let gone = cluster.nodes().find(|node| *node != leader).unwrap();
    let mut client = patient_client(&cluster, 0);
    let change = Change::Remove(RemoveMember { node: gone });
    client.change_members(0, change).await.unwrap();
    eventually("the node knows that it was removed", async || {
        cluster.handle(gone).status(GroupId(0)).is_some_and(|it| it.removed).then_some(())
    })
    .await;
    assert_eq!(add_group(&cluster).await, 2);
    eventually("the node has a replica of the new group", async || {
        cluster.groups_of(gone).contains(&GroupId(2)).then_some(())
    })
    .await;
    assert_eq!(groups(&cluster, gone).await, [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_group_at_a_time() {
    let cluster = Cluster::start_sharded(3, Kind::Memory, 2).await;
    let leader = cluster.leader().await;
    let mut client = cluster.client(leader);
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    for key in 0..60 {
        // Those of the other group cannot have it.
        let _ = client.put_with_lease(format!("leased {key}"), "v", lease).await;
    }
    let mut operator = cluster.client(leader);
    let adding = tokio::spawn(async move { operator.add_group().await });
    eventually("the addition has begun", async || {
        let list = client.list_groups().await.unwrap();
        (!list.migration.is_empty()).then_some(())
    })
    .await;
    let error = client.add_group().await.unwrap_err();
    assert_eq!(error.failure().kind, Some(ErrorKind::InvalidRequest));
    assert!(error.to_string().contains("group 2 is being added"), "{error}");
    let follower = cluster.follower().await;
    let error = cluster.impatient_client(follower).add_group().await.unwrap_err();
    assert_eq!(error.failure().kind, Some(ErrorKind::NotLeader));
    client.revoke_lease(lease).await.unwrap();
    let _ = adding.await.unwrap();
    assert_eq!(groups(&cluster, leader).await, [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_started_with_other_shards_is_refused() {
    let mut cluster = Cluster::start(3, Kind::Memory).await;
    let odd = cluster.follower().await;
    cluster.stop(odd).await;
    cluster.start_joining(odd, |config| ServerConfig { shards: 2, ..config }).await;
    for node in cluster.nodes() {
        eventually("each refuses the other", async || {
            let refused = cluster.server(node).metrics().refusals(Refused::Peer);
            (refused > 0).then_some(())
        })
        .await;
    }
    assert_eq!(cluster.handle(odd).status(GroupId(0)).unwrap().leader, None);
}

#[cfg(feature = "rocksdb")]
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn an_added_group_survives_restarts_also_in_the_middle() {
    let mut cluster = Cluster::start(3, Kind::Rocksdb).await;
    let load = Load::start(&cluster).await;
    load.has_gone_round().await;
    let mut client = operator(&cluster);
    let adding = tokio::spawn(async move { client.add_group().await });
    for _ in 0..3 {
        let victim = cluster.leader().await;
        cluster.stop(victim).await;
        cluster.restart(victim).await;
    }
    let _ = adding.await.unwrap();
    for node in cluster.nodes() {
        groups(&cluster, node).await;
    }
    load.has_gone_round().await;
    load.judge(&cluster).await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await;
    }
    let mut client = cluster.client(1);
    client.open_session().await.unwrap();
    for key in (0..WRITERS).flat_map(keys_of) {
        assert!(client.put(key, "0").await.unwrap().previous.is_some());
    }
}

/// A lease blocks the addition, and an operator cancels it.
#[tokio::test(flavor = "multi_thread")]
async fn an_addition_is_given_up_and_begun_again() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let leader = cluster.leader().await;
    let mut client = cluster.client(leader);
    assert!(
        client.abort_group().await.unwrap_err().to_string().contains("no group is being added")
    );
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    for key in 0..20 {
        client.put_with_lease(format!("leased {key}"), "v", lease).await.unwrap();
    }
    let mut adding = operator(&cluster);
    let adding = tokio::spawn(async move { adding.add_group().await });
    eventually("it is held up", async || {
        let migration = client.status().await.unwrap().migration;
        migration.contains("belong to leases").then_some(())
    })
    .await;
    assert_eq!(operator(&cluster).abort_group().await.unwrap(), 1);
    let error = adding.await.unwrap().unwrap_err();
    assert!(error.to_string().contains("given up"), "{error}");
    for node in cluster.nodes() {
        assert_eq!(groups(&cluster, node).await, [0]);
        eventually("its replicas are deleted", async || {
            (cluster.groups_of(node) == [GroupId(0)]).then_some(())
        })
        .await;
    }
    // All is as it was, scans and watches too.
    let page = client.scan_page(Keys::all(), 100, ReadMode::Linearizable).await.unwrap();
    assert_eq!(page.found.len(), 20);
    let mut watch = client.watch(Keys::all(), 0).await.unwrap();
    client.put("k", "v").await.unwrap();
    assert_eq!(watch.next().await.unwrap().changes.len(), 1);
    client.revoke_lease(lease).await.unwrap();
    assert_eq!(add_group(&cluster).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_wait_for_a_handover_do_not_fill_the_log() {
    const WRITES: usize = 40;
    let cluster = Cluster::start(3, Kind::Memory).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    // A group that is frozen under another name refuses its keys, and holds the handover up.
    let freeze = ShardStep::Freeze(Freeze { migration: 1_000, keep: Vec::new() });
    cluster.handle(leader).write(GroupId(0), LogCommand::new(0, 0, freeze.into())).await.unwrap();
    let mut adding = operator(&cluster);
    tokio::spawn(async move { adding.add_group().await });
    let mut client = cluster.client(leader);
    let before = eventually("the handover is held up", async || {
        let status = client.status().await.unwrap();
        status.migration.contains("at another step").then_some(status.committed)
    })
    .await;

    let two_groups = Shards::new(ShardMap::initial(&[NodeId(1)].into(), 2)).unwrap();
    let keys = (0..1_000).map(|key| format!("key {key}"));
    let moving = keys.filter(|key| two_groups.group_of(key.as_bytes()) == GroupId(1));
    let mut writes = JoinSet::new();
    for (number, key) in moving.take(WRITES).enumerate() {
        let travel = [Travel::Pipelined, Travel::Unary][number % 2];
        let node = [leader, follower][number / 2 % 2];
        let options =
            ClientOptions { travel, ..ClientOptions::single_attempt(Duration::from_secs(1)) };
        let mut client = Client::new(vec![cluster.address(node)], options);
        writes.spawn(async move { client.put(key, "v").await });
    }
    assert!(writes.join_all().await.iter().all(Result::is_err));
    // The coordinator adds about ten entries a second.
    let entries = client.status().await.unwrap().committed - before;
    assert!(entries < 4 * WRITES as u64, "{WRITES} writes took {entries} entries");
}

/// Most members of the new group go: keys stay where they are, and the group is abandoned.
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_loses_its_majority_gets_no_keys() {
    let mut cluster = Cluster::start_sharded(8, Kind::Memory, 2).await;
    let leader = cluster.leader().await;
    let mut client = cluster.client(leader);
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    for key in 0..60 {
        // Those of the other group cannot have it.
        let _ = client.put_with_lease(format!("leased {key}"), "v", lease).await;
    }
    let mut adding = cluster.client(leader);
    let adding = tokio::spawn(async move { adding.add_group().await });
    eventually("it is about to get keys", async || {
        let migration = client.status().await.unwrap().migration;
        migration.contains("belong to leases").then_some(())
    })
    .await;
    let mut old = client.list_groups().await.unwrap().groups;
    let new = old.pop().unwrap();
    assert_eq!((&new.state[..], new.members.len()), ("adding", 5));
    let mut down = Vec::new();
    for node in new.members.into_iter().filter(|node| *node != leader) {
        let lacks = |members: &[u64]| members.iter().filter(|it| down.contains(*it)).count();
        let is_left = |members: &[u64]| !members.contains(&node) || lacks(members) < 2;
        if down.len() < 3 && old.iter().all(|group| is_left(&group.members)) {
            down.push(node);
        }
    }
    assert_eq!(down.len(), 3);
    for node in down {
        cluster.stop(node).await;
    }
    client.revoke_lease(lease).await.unwrap();
    let mut keys = (0..10).cycle();
    eventually("the group is abandoned", async || {
        client.put(format!("key {}", keys.next().unwrap()), "v").await.unwrap();
        (client.list_groups().await.unwrap().groups.len() != 3).then_some(())
    })
    .await;
    assert!(adding.await.unwrap().is_err());
}
