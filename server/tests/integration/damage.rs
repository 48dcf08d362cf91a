//! Damage to the data directory of one node loses no acknowledged write.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use proto::client::ReadMode;
use server::driver::Administer;
use server::types::{GroupId, Role};
use server::{Server, Storage};

use crate::cluster::{Cluster, Kind};
use crate::eventually::eventually;

const LAST_VALUE: &str = "the last acknowledged value";

pub(crate) fn directory(cluster: &Cluster, node: u64) -> PathBuf {
    let Storage::Rocksdb { data } = cluster.config(node).storage else { panic!("it is in memory") };
    data
}

pub(crate) fn files_ending(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let found: Vec<PathBuf> =
        paths.filter(|path| path.to_str().unwrap().ends_with(suffix)).collect();
    assert!(!found.is_empty(), "no {suffix} in {}", directory.display());
    found
}

/// Changes the file of the log that has the last value, from the place of that value on.
fn change_log_end(data: &Path, change: impl Fn(&mut Vec<u8>, usize)) {
    for path in files_ending(&data.join("log"), ".segment") {
        let mut bytes = fs::read(&path).unwrap();
        let is_value = |window: &[u8]| window == LAST_VALUE.as_bytes();
        if let Some(place) = bytes[..1 << 16].windows(LAST_VALUE.len()).position(is_value) {
            change(&mut bytes, place);
            return fs::write(path, bytes).unwrap();
        }
    }
    panic!("the value is in no file");
}

fn flip_last_record(data: &Path) {
    change_log_end(data, |bytes, place| bytes[place] ^= 1);
}

/// Nodes 1 and 2 acknowledge a write that node 3 misses, and node 2 is damaged. Nodes 2 and 3 must
/// not go on without the write, and with node 1 all must get it.
async fn is_survived(damage: fn(&Path)) {
    let mut cluster = Cluster::start_with(3, Kind::Rocksdb, with_short_tail).await;
    cluster.lead(GroupId(0), 1).await;
    let mut client = cluster.client(1);
    for _ in 0..20 {
        client.put("key", "old").await.unwrap();
    }
    // The log of node 2 is compacted, so that it cannot rebuild the state.
    cluster.handle(2).administer(GroupId(0), Administer::TakeSnapshot).await.unwrap();
    cluster.stop(3).await;
    client.put("key", LAST_VALUE).await.unwrap();
    cluster.stop(2).await;
    cluster.stop(1).await;
    damage(&directory(&cluster, 2));

    cluster.restart(2).await;
    cluster.restart(3).await;
    eventually("node 3 asks for votes, or follows node 2", async || {
        let leadership = cluster.handle(3).leadership(GroupId(0))?;
        (leadership.role != Role::Follower || leadership.leader.is_some()).then_some(())
    })
    .await;
    if let Ok(read) = cluster.impatient_client(3).get("key").await {
        assert_eq!(read.found.unwrap().value, LAST_VALUE);
    }
    cluster.restart(1).await;
    for node in 1..=3 {
        let mut client = cluster.client(node);
        eventually("each node has the write", async || {
            let found = client.get_with("key", ReadMode::Local).await.ok()?.found?;
            (found.value == LAST_VALUE).then_some(())
        })
        .await;
    }
    // The repaired node is a full voter again.
    cluster.lead(GroupId(0), 2).await;
    cluster.stop(1).await;
    cluster.client(3).put("key", "later").await.unwrap();
}

pub(crate) fn with_short_tail(mut config: server::ServerConfig) -> server::ServerConfig {
    config.snapshot.entries = 100;
    config
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_bit_in_the_last_record_is_repaired() {
    is_survived(flip_last_record).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn zeros_up_to_the_end_of_the_file_are_repaired() {
    is_survived(|data| change_log_end(data, |bytes, place| bytes[place - 200..].fill(0))).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_log_without_its_head_is_set_aside_and_repaired() {
    is_survived(|data| change_log_end(data, |bytes, _| bytes[20] ^= 1)).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_missing_log_is_repaired() {
    is_survived(|data| fs::remove_dir_all(data.join("log")).unwrap()).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_missing_state_is_repaired() {
    is_survived(|data| fs::remove_dir_all(data.join("state")).unwrap()).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_state_without_its_tables_is_repaired() {
    is_survived(|data| {
        let tables = files_ending(&data.join("state/0/1"), ".sst");
        tables.iter().for_each(|table| fs::remove_file(table).unwrap());
    })
    .await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_state_without_its_manifest_is_repaired() {
    is_survived(|data| {
        let state = data.join("state/0/1");
        let manifest = fs::read_to_string(state.join("CURRENT")).unwrap();
        fs::remove_file(state.join(manifest.trim())).unwrap();
    })
    .await;
}

/// A directory of an earlier release has no promises either.
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn missing_promises_and_a_missing_map_are_written_again() {
    is_survived(|data| {
        ["promises", "shards"].iter().for_each(|name| fs::remove_file(data.join(name)).unwrap());
    })
    .await;
}

async fn refusal(nodes: u64, damage: fn(&Path)) -> String {
    let mut cluster = Cluster::start(nodes, Kind::Rocksdb).await;
    let leader = cluster.leader().await;
    cluster.client(leader).put("key", LAST_VALUE).await.unwrap();
    cluster.stop(leader).await;
    damage(&directory(&cluster, leader));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    Server::start_on(cluster.config(leader), listener).await.err().unwrap().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_peers_refuses_a_damaged_last_record() {
    let error = refusal(1, flip_last_record).await;
    assert!(error.contains("the log is damaged") && error.contains("hint: "), "{error}");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn verify_names_a_damaged_last_record_and_recover_asks_before_it_is_lost() {
    let mut cluster = Cluster::start(1, Kind::Rocksdb).await;
    cluster.client(1).put("key", "old").await.unwrap();
    cluster.stop(1).await;
    // After a crash the state lacks the last write too.
    let data = directory(&cluster, 1);
    let state = data.join("state");
    let earlier = data.with_extension("state");
    assert!(Command::new("cp").arg("-r").args([&state, &earlier]).status().unwrap().success());
    cluster.restart(1).await;
    cluster.client(1).put("key", LAST_VALUE).await.unwrap();
    cluster.stop(1).await;
    fs::remove_dir_all(&state).unwrap();
    fs::rename(earlier, state).unwrap();
    flip_last_record(&data);
    let into = data.with_extension("recovered");
    let run = |words: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_server")).args(words).output().unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let (code, text) = run(&["verify", data.to_str().unwrap()]);
    assert!(code == Some(74) && text.contains("the log is damaged"), "{text}");
    let data = data.to_str().unwrap();
    let into = into.to_str().unwrap();
    let recover = ["recover", data, "--into", into, "--peers", "1=127.0.0.1:1"];
    let (code, text) = run(&recover);
    assert!(code == Some(1) && text.contains("has lost its last entries"), "{text}");
    let (code, text) = run(&[&recover[..], &["--accept-missing-keys"]].concat());
    assert_eq!(code, Some(0), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_both_copies_of_its_votes_does_not_start() {
    let error = refusal(3, |data| {
        fs::remove_dir_all(data.join("log")).unwrap();
        fs::remove_file(data.join("promises")).unwrap();
    })
    .await;
    assert!(error.contains("the file of the votes"), "{error}");
}
