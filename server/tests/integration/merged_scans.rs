//! Scans of several groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use proto::client::{Client, ClientOptions, ErrorKind, Keys, ReadMode, Travel};
use server::command::{Freeze, LogCommand, ShardStep};
use server::types::GroupId;
use tokio::task::JoinSet;

use crate::cluster::{Cluster, Kind};
use crate::counting_load::{PAUSE, add_group, patient_client};
use crate::ctl::ctl;
use crate::eventually::{DEADLINE, eventually};
use crate::http::{ask, with_http};
use crate::timeouts::client_options;

/// Writes so many keys with the prefix `k/`, and one on each side of them.
async fn fill(cluster: &Cluster, count: usize) -> Vec<Bytes> {
    let keys: Vec<Bytes> = (0..count).map(|number| format!("k/{number:03}").into()).collect();
    let client = patient_client(cluster, 0);
    let mut writes = JoinSet::new();
    for key in keys.iter().cloned().chain(["a".into(), "z".into()]) {
        let mut client = client.sibling();
        writes.spawn(async move { while client.put(key.clone(), "v").await.is_err() {} });
    }
    let written = tokio::time::timeout(DEADLINE, writes.join_all());
    written.await.unwrap();
    keys
}

async fn list(client: &mut Client, page_keys: u32, mode: ReadMode) -> Vec<Bytes> {
    let scan = client.scan(Keys::prefix("k/")).page_keys(page_keys).mode(mode);
    scan.collect().await.unwrap().into_iter().map(|(key, _)| key).collect()
}

/// Six nodes have five replicas of each group, so that some nodes lack a group.
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn every_node_lists_the_keys_of_all_groups_in_order() {
    let cluster = Cluster::start_sharded_with(6, Kind::Memory, 3, with_http).await;
    let keys = fill(&cluster, 50).await;
    for node in cluster.nodes() {
        for (travel, page_keys) in [(Travel::Unary, 0), (Travel::Pipelined, 7)] {
            let options = ClientOptions { travel, ..client_options() };
            let mut client = Client::new(vec![cluster.address(node)], options);
            assert_eq!(list(&mut client, page_keys, ReadMode::Linearizable).await, keys);
            eventually("the replicas have all keys", async || {
                (list(&mut client, page_keys, ReadMode::Local).await == keys).then_some(())
            })
            .await;
        }
    }
    let range = Keys::range(keys[10].clone()..=keys[30].clone());
    let page = cluster.client(1).scan_page(range, 21, ReadMode::Linearizable).await.unwrap();
    assert!(page.is_merged() && !page.more);
    assert!(page.found.iter().map(|(key, _)| key).eq(&keys[10..=30]));

    let http = cluster.server(2).http_address().unwrap();
    let page = ask(http, "GET /v1/kv?prefix=k/&limit=2&after=k/007", b"").await.json();
    let found = page["found"].as_array().unwrap();
    assert!(found.iter().map(|found| &found["key"]).eq(["k/008", "k/009"].iter()), "{page}");
    assert_eq!(page["more"], true);

    let (out, err, code) = ctl(&["--endpoints", &cluster.address(3), "scan"]).await;
    assert_eq!((out.lines().count(), code), (52, 0), "{out}{err}");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn no_key_is_missed_or_listed_twice_while_groups_are_added() {
    scan_while_groups_are_added(2 * PAUSE).await;
}

#[test_tiers::tier(full)]
#[tokio::test(flavor = "multi_thread")]
async fn no_key_is_missed_or_listed_twice_while_groups_are_added_at_full_size() {
    scan_while_groups_are_added(Duration::ZERO).await;
}

async fn scan_while_groups_are_added(pause: Duration) {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let keys = fill(&cluster, 120).await;
    let mut paused = patient_client(&cluster, 0);
    let mut paused = paused.scan(Keys::prefix("k/")).page_keys(30);
    let mut listed = Vec::new();
    let stop = Arc::new(AtomicBool::new(false));
    let mut scanners = JoinSet::new();
    for (number, page_keys) in [0, 11, 50].into_iter().enumerate() {
        let mut client = patient_client(&cluster, number);
        let keys = keys.clone();
        let stop = Arc::clone(&stop);
        scanners.spawn(async move {
            loop {
                let is_last = stop.load(Ordering::SeqCst);
                assert_eq!(list(&mut client, page_keys, ReadMode::Linearizable).await, keys);
                if is_last {
                    return;
                }
                tokio::time::sleep(pause).await;
            }
        });
    }
    for group in 1..=3 {
        listed.extend(paused.next_page().await.unwrap().unwrap().found);
        assert_eq!(add_group(&cluster).await, group);
    }
    stop.store(true, Ordering::SeqCst);
    scanners.join_all().await;
    listed.extend(paused.collect().await.unwrap());
    assert!(listed.iter().map(|(key, _)| key).eq(&keys));
}

/// The group gives its keys away, and the shard map does not say so.
#[tokio::test(flavor = "multi_thread")]
async fn a_scan_by_an_outdated_shard_map_is_refused() {
    let cluster = Cluster::start_sharded(1, Kind::Memory, 2).await;
    fill(&cluster, 10).await;
    let freeze = ShardStep::Freeze(Freeze { migration: 2, keep: Vec::new() });
    cluster.handle(1).write(GroupId(1), LogCommand::new(0, 0, freeze.into())).await.unwrap();
    let error = cluster.impatient_client(1).scan_page(Keys::all(), 0, ReadMode::Local).await;
    assert_eq!(error.unwrap_err().failure().kind, Some(ErrorKind::WrongGroup));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_only_a_local_scan_lists_the_keys() {
    let mut cluster = Cluster::start_sharded(2, Kind::Memory, 2).await;
    let keys = fill(&cluster, 10).await;
    let mut client = cluster.impatient_client(1);
    eventually("node 1 has all keys", async || {
        (list(&mut client, 0, ReadMode::Local).await == keys).then_some(())
    })
    .await;
    cluster.stop(2).await;
    let error = client.scan_page(Keys::all(), 0, ReadMode::Linearizable).await.unwrap_err();
    assert!(!error.is_indefinite(), "{error}");
    assert_eq!(list(&mut client, 0, ReadMode::Local).await, keys);
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_restarts_alone_scans_an_added_group_locally() {
    let mut cluster = Cluster::start(2, Kind::Rocksdb).await;
    add_group(&cluster).await;
    let keys = fill(&cluster, 20).await;
    let lists_all_keys = async |cluster: &Cluster| {
        let mut client = cluster.impatient_client(1);
        let page = client.scan_page(Keys::prefix("k/"), 0, ReadMode::Local).await.ok()?;
        page.found.iter().map(|(key, _)| key).eq(&keys).then_some(())
    };
    eventually("node 1 has all keys", async || lists_all_keys(&cluster).await).await;
    cluster.stop(2).await;
    cluster.stop(1).await;
    cluster.restart(1).await;
    eventually("node 1 lists them alone", async || lists_all_keys(&cluster).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_add_says_what_it_takes_away() {
    let cluster = Cluster::start(1, Kind::Memory).await;
    let (out, err, code) =
        ctl(&["--endpoints", &cluster.address(1), "--json", "group", "add"]).await;
    assert_eq!((out.as_str(), code), ("{\"group\":1}\n", 0), "{err}");
    for loss in ["watches", "leases", "transaction", "revision"] {
        assert!(err.contains(loss), "{err}");
    }
}
