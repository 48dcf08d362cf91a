//! Damage to files that nothing reads is found in the background, and before a snapshot is used.

use std::fs;
use std::path::Path;

use proto::client::ReadMode;
use server::config::RocksdbConfig;
use server::snapshot::SnapshotError;
use server::state_machine::{RocksdbStateStore, SnapshotStore};

use crate::cluster::Cluster;
use crate::ctl::ctl;
use crate::damage::{directory, files_ending};
use crate::eventually::eventually;
use crate::loopback::own_addresses;
use crate::observability::{metrics, value};
use crate::processes::{Process, client, files_named};
use crate::repair::{compacted, flip, offline};

/// Cuts the manifest of the only snapshot, which RocksDB then takes for an empty state.
fn cut_snapshot(data: &Path) {
    let manifest = files_named(&data.join("state/0/snapshots"), "MANIFEST").remove(0);
    let file = fs::File::options().write(true).open(manifest).unwrap();
    file.set_len(file.metadata().unwrap().len() - 50).unwrap();
}

fn flip_table(data: &Path) {
    flip(&files_ending(&data.join("state/0/1"), ".sst")[0], |_| Some(10));
}

/// Waits for a pass of node 1, and returns the damage that its passes have found.
async fn damage_in_pass(cluster: &Cluster, pass: f64) -> Option<f64> {
    let counter = |name| value(&metrics(cluster, 1), name, &[]);
    eventually("a pass has ended", async || {
        // Writing the metrics is too costly for the usual interval.
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        (counter("breakwater_scrub_passes_total").unwrap() >= pass).then_some(())
    })
    .await;
    counter("breakwater_scrub_damage_total")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scrub_replaces_a_snapshot_and_the_small_files() {
    let mut cluster = compacted(1).await;
    let data = directory(&cluster, 1);
    cut_snapshot(&data);
    for name in ["meta.json", "founders", "shards"] {
        flip(&data.join(name), |_| Some(5));
    }
    assert_eq!(damage_in_pass(&cluster, 1.0).await, Some(4.0));
    let metrics = cluster.server(1).metrics();
    eventually("there is a new snapshot", async || {
        (metrics.snapshots_taken.get() > 1).then_some(())
    })
    .await;
    cluster.stop(1).await;
    let (code, text) = offline("verify", &cluster, &[1]);
    assert_eq!(code, Some(0), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_member_reports_damage_and_goes_on() {
    let cluster = compacted(1).await;
    let data = directory(&cluster, 1);
    flip_table(&data);
    let segment = files_ending(&data.join("log"), ".segment").into_iter().min().unwrap();
    let start = fs::read(&segment).unwrap();
    let place = start.windows(10).position(|window| window == b"old key 28").unwrap();
    let file = fs::File::options().write(true).open(segment).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"n", place as u64).unwrap();
    assert_eq!(damage_in_pass(&cluster, 1.0).await, Some(2.0));
    assert!(cluster.client(1).get("old key 0").await.unwrap().found.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cold_table_is_repaired_without_a_read_and_on_one_node_at_a_time() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = own_addresses(3);
    let start = |node| Process::start(directory.path(), node, &addresses);
    let mut nodes = [1, 2, 3].map(start);
    let has_key = async |place: usize| {
        let mut client = client(&addresses[place..=place]);
        eventually("the node has the key", async || {
            client.get_with("k", ReadMode::Local).await.ok()?.found
        })
        .await;
    };
    client(&addresses).put("k", "v").await.unwrap();
    for place in [0, 1] {
        has_key(place).await;
        client(&addresses[place..=place]).snapshot(0).await.unwrap();
        flip_table(&directory.path().join((place + 1).to_string()));
    }
    for _ in 0..2 {
        let (place, end) = eventually("a node ends", async || {
            nodes
                .iter_mut()
                .enumerate()
                .find_map(|(place, node)| Some((place, node.0.try_wait().unwrap()?)))
        })
        .await;
        assert!(place < 2 && end.code() == Some(74), "node {}: {end}", place + 1);
        client(&addresses[2..]).get("k").await.expect("a majority serves");
        nodes[place] = start(place + 1);
        has_key(place).await;
    }
}

/// A node that ended would end this process.
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn no_node_ends_without_a_peer_that_vouches_by_a_later_pass() {
    let cluster = compacted(3).await;
    assert_eq!(damage_in_pass(&cluster, 1.0).await, Some(0.0));
    (1..=3).for_each(|node| flip_table(&directory(&cluster, node)));
    for pass in [2.0, 3.0] {
        assert_eq!(damage_in_pass(&cluster, pass).await, Some(pass - 1.0));
    }
    cluster.client(1).put("old key 0", "new").await.unwrap();
}

/// The stopped state of a node with one snapshot.
async fn state_of(cluster: &mut Cluster) -> RocksdbStateStore {
    cluster.stop(1).await;
    RocksdbStateStore::open(&directory(cluster, 1).join("state/0"), &RocksdbConfig::STANDARD)
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_with_a_short_manifest_is_not_sent() {
    let mut cluster = compacted(1).await;
    cut_snapshot(&directory(&cluster, 1));
    let snapshot = state_of(&mut cluster).await.snapshots().remove(0);
    assert!(snapshot.describe().is_err() && snapshot.is_damaged());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_replaces_a_snapshot_with_a_short_manifest() {
    let cluster = compacted(1).await;
    let data = directory(&cluster, 1);
    cut_snapshot(&data);
    let file = data.with_extension("backup");
    let backup = ["--endpoints", &cluster.address(1), "backup", file.to_str().unwrap()];
    let summary = eventually("a backup succeeds", async || {
        let (summary, _, code) = ctl(&backup).await;
        (code == 0).then_some(summary)
    })
    .await;
    assert!(summary.contains("30 keys"), "{summary}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_refuses_a_snapshot_of_another_position_or_cluster_before_raft_sees_it() {
    let (mut other, own) = tokio::join!(compacted(1), compacted(1));
    let snapshot = state_of(&mut other).await.snapshots().remove(0);
    let staging = own.handle(1).staging(server::types::GroupId(0)).unwrap();
    let receive = |index_offset: u64| {
        let mut meta = (*snapshot.describe().unwrap()).clone();
        meta.position.index.0 += index_offset;
        let end = meta.end();
        let mut sink = staging.begin(meta).unwrap();
        while sink.position() != end {
            sink.write(sink.position(), &snapshot.read(sink.position(), 1 << 20).unwrap()).unwrap();
        }
        sink.finish().unwrap_err()
    };
    std::assert_matches!(receive(1), SnapshotError::Corrupt(_));
    assert!(receive(0).to_string().contains("another cluster"));
}
