//! A repair destroys no last copy, uses the intact parts of several nodes, and can be seen.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use proto::admin::{AddMember, RemoveMember};
use proto::client::{MemberChange, ReadMode};
use server::driver::Administer;
use server::types::{GroupId, NodeId};
use server::{Server, ServerConfig};

use crate::cluster::{Cluster, Kind};
use crate::ctl::ctl;
use crate::damage::{directory, files_ending, with_short_tail};
use crate::eventually::eventually;
use crate::http::with_http;
use crate::observability::{metrics, value};
use crate::removed_nodes::readiness;

const GROUP: GroupId = GroupId(0);
const OLD_KEYS: usize = 30;
const NEW_KEYS: [&str; 5] = ["new key 1", "new key 2", "new key 3", "new key 4", "new key 5"];

/// Node 1 leads. All have the old keys in a snapshot, and their logs are compacted.
pub(crate) async fn compacted(nodes: u64) -> Cluster {
    let mut cluster = Cluster::start_with(nodes, Kind::Rocksdb, with_short_tail).await;
    cluster.lead(GROUP, 1).await;
    put_old_keys(&mut cluster).await;
    cluster
}

async fn put_old_keys(cluster: &mut Cluster) {
    let mut client = cluster.client(1);
    client.open_session().await.unwrap();
    for number in 0..OLD_KEYS {
        client.put(format!("old key {number}"), "v").await.unwrap();
    }
    for node in cluster.running() {
        has(cluster, node, &format!("old key {}", OLD_KEYS - 1)).await;
        cluster.handle(node).administer(GROUP, Administer::TakeSnapshot).await.unwrap();
    }
}

/// All are stopped. Only the logs of nodes 1 and 2 have the new keys, as after a crash.
async fn with_node_3_behind() -> Cluster {
    let mut cluster = compacted(3).await;
    cluster.stop(3).await;
    let mut client = cluster.client(1);
    client.open_session().await.unwrap();
    for key in NEW_KEYS {
        client.put(key, "v").await.unwrap();
    }
    for node in [1, 2] {
        cluster.stop(node).await;
        let state = directory(&cluster, node).join("state/0");
        let snapshot = files_ending(&state.join("snapshots"), "").remove(0);
        fs::remove_dir_all(state.join("1")).unwrap();
        let copy =
            Command::new("cp").arg("-r").args([snapshot.join("files"), state.join("1")]).status();
        assert!(copy.unwrap().success());
    }
    cluster
}

pub(crate) async fn has(cluster: &Cluster, node: u64, key: &str) {
    let mut client = cluster.client(node);
    let what = format!("node {node} has {key}");
    eventually(&what, async || client.get_with(key.to_owned(), ReadMode::Local).await.ok()?.found)
        .await;
}

/// Starts all three nodes, which must get all keys and then drop the damaged files.
async fn is_repaired(cluster: &mut Cluster) {
    for node in 1..=3 {
        cluster.restart(node).await;
    }
    for node in 1..=3 {
        for key in ["old key 0"].into_iter().chain(NEW_KEYS) {
            has(cluster, node, key).await;
        }
        let aside =
            ["log/damaged", "state/damaged"].map(|name| directory(cluster, node).join(name));
        eventually("no files are set aside", async || {
            aside.iter().all(|folder| !folder.exists()).then_some(())
        })
        .await;
    }
}

pub(crate) fn flip(path: &Path, place: impl Fn(&[u8]) -> Option<usize>) {
    let mut bytes = fs::read(path).unwrap();
    if let Some(place) = place(&bytes) {
        bytes[place] ^= 1;
        fs::write(path, bytes).unwrap();
    }
}

fn flip_current(data: &Path) {
    flip(&data.join("state/0/CURRENT"), |bytes| Some(bytes.len() - 1));
}

/// Damages the tables of a state and of its snapshot, and leaves the note of a process that saw it.
fn damage_tables(data: &Path) {
    let state = data.join("state/0");
    let snapshot = files_ending(&state.join("snapshots"), "").remove(0);
    for files in [state.join("1"), snapshot.join("files")] {
        files_ending(&files, ".sst").iter().for_each(|table| flip(table, |_| Some(10)));
    }
    fs::write(state.join("DAMAGED"), "").unwrap();
}

fn damage_record(data: &Path, key: &str) {
    for segment in files_ending(&data.join("log"), ".segment") {
        flip(&segment, |bytes| {
            bytes[..1 << 16].windows(key.len()).position(|window| window == key.as_bytes())
        });
    }
}

/// Runs a command on data directories. Returns its exit code and its output.
pub(crate) fn offline(command: &str, cluster: &Cluster, nodes: &[u64]) -> (Option<i32>, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_server"));
    program.arg(command).args(nodes.iter().map(|node| directory(cluster, *node)));
    let into = tempfile::tempdir().unwrap();
    if command == "recover" {
        program.args(["--peers", "1=127.0.0.1:1", "--into"]).arg(into.path());
    }
    let output = program.output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn recovers_all_keys(cluster: &Cluster, nodes: &[u64]) {
    let (code, text) = offline("recover", cluster, nodes);
    let keys = format!("with {} keys", OLD_KEYS + NEW_KEYS.len());
    assert!(code == Some(0) && text.contains(&keys), "{text}");
}

/// Starts nodes for a moment, each alone, so that they set their damaged files aside.
async fn start_and_stop(cluster: &mut Cluster, nodes: &[u64]) {
    for node in nodes {
        cluster.restart(*node).await;
        cluster.stop(*node).await;
    }
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn the_last_member_refuses_damage_and_keeps_its_files_whatever_its_peers_option_says() {
    let mut cluster = compacted(3).await;
    for node in [3, 2] {
        let change = MemberChange::Remove(RemoveMember { node });
        cluster.client(1).change_members(0, change).await.unwrap();
        cluster.stop(node).await;
    }
    cluster.stop(1).await;
    let data = directory(&cluster, 1);
    let is_refused = async |cluster: &Cluster| {
        for _ in 0..2 {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            assert!(Server::start_on(cluster.config(1), listener).await.is_err());
        }
    };
    flip_current(&data);
    is_refused(&cluster).await;
    flip_current(&data);
    for name in ["state/0/1/CURRENT", "state/0"] {
        let away = data.with_extension("away");
        fs::rename(data.join(name), &away).unwrap();
        is_refused(&cluster).await;
        fs::rename(away, data.join(name)).unwrap();
    }
    damage_record(&data, "old key 25");
    is_refused(&cluster).await;
    damage_record(&data, "nld key 25");
    cluster.restart(1).await;
    assert!(cluster.client(1).get("old key 0").await.unwrap().found.is_some());
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn members_of_a_cluster_that_began_with_one_node_are_repaired() {
    let mut cluster = Cluster::start_with(1, Kind::Rocksdb, with_short_tail).await;
    for node in [2, 3] {
        cluster.join(node, with_short_tail).await;
        let add = AddMember { node, address: cluster.address(node), stay_learner: false };
        cluster.client(1).change_members(0, MemberChange::Add(add)).await.unwrap();
    }
    put_old_keys(&mut cluster).await;

    cluster.stop(1).await;
    fs::remove_dir_all(directory(&cluster, 1).join("state")).unwrap();
    let alone = |mut config: ServerConfig| {
        config.peers.retain(|node, _| *node == NodeId(1));
        config
    };
    cluster.restart_with(1, alone).await;
    has(&cluster, 1, "old key 0").await;

    cluster.stop(3).await;
    for name in ["log", "state"] {
        fs::remove_dir_all(directory(&cluster, 3).join(name)).unwrap();
    }
    cluster.start_joining(3, with_short_tail).await;
    has(&cluster, 3, "old key 0").await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn intact_logs_continue_the_state_of_a_node_that_is_behind() {
    let mut cluster = with_node_3_behind().await;
    [1, 2].iter().for_each(|node| damage_tables(&directory(&cluster, *node)));
    start_and_stop(&mut cluster, &[1, 2]).await;
    let (code, text) = offline("verify", &cluster, &[1]);
    assert!(code == Some(74) && text.contains("is set aside, with no intact state"), "{text}");
    recovers_all_keys(&cluster, &[1, 3]);
    is_repaired(&mut cluster).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn logs_with_different_bad_records_repair_each_other() {
    let mut cluster = with_node_3_behind().await;
    damage_record(&directory(&cluster, 1), NEW_KEYS[1]);
    damage_record(&directory(&cluster, 2), NEW_KEYS[3]);
    recovers_all_keys(&cluster, &[1, 2]);
    start_and_stop(&mut cluster, &[1, 2]).await;
    let (code, text) = offline("verify", &cluster, &[1]);
    assert!(code == Some(74) && text.contains("its repair has not ended"), "{text}");
    recovers_all_keys(&cluster, &[1, 2]);
    is_repaired(&mut cluster).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn the_intact_parts_of_damaged_files_are_used_again() {
    let mut cluster = with_node_3_behind().await;
    for node in 1..=3 {
        flip_current(&directory(&cluster, node));
        // The state has this entry.
        damage_record(&directory(&cluster, node), "old key 25");
    }
    is_repaired(&mut cluster).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_is_set_aside_is_recovered_when_its_damage_has_passed() {
    let mut cluster = with_node_3_behind().await;
    let data = directory(&cluster, 1);
    damage_tables(&data);
    start_and_stop(&mut cluster, &[1]).await;
    assert_eq!(offline("recover", &cluster, &[1]).0, Some(74));
    let tables = files_ending(&data.join("state/damaged/0/1/1"), ".sst");
    tables.iter().for_each(|table| flip(table, |_| Some(10)));
    recovers_all_keys(&cluster, &[1]);
    cluster.restart(1).await;
    has(&cluster, 1, "old key 0").await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_is_damaged_after_its_first_transfer_is_replaced() {
    let mut cluster = compacted(3).await;
    for is_damaged in [false, true] {
        cluster.stop(3).await;
        fs::remove_dir_all(directory(&cluster, 3).join("state")).unwrap();
        for node in [1, 2].into_iter().filter(|_| is_damaged) {
            let snapshots = directory(&cluster, node).join("state/0/snapshots");
            for files in files_ending(&snapshots, "").iter().map(|snapshot| snapshot.join("files"))
            {
                let manifest = fs::read_to_string(files.join("CURRENT")).unwrap();
                flip(&files.join(manifest.trim()), |_| Some(10));
            }
        }
        cluster.restart(3).await;
        has(&cluster, 3, "old key 0").await;
    }
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_repair_shows_in_the_status_the_members_the_metrics_and_the_readiness() {
    let mut cluster = with_node_3_behind().await;
    let state = directory(&cluster, 2).join("state");
    fs::remove_dir_all(&state).unwrap();
    cluster.restart_with(2, with_http).await;
    // While this file is in the way, no snapshot arrives.
    fs::write(state.join("0/incoming"), "").unwrap();
    cluster.restart(1).await;
    cluster.restart(3).await;
    let leader = cluster.address(cluster.leader().await);

    let shows_repair = async |arguments: &[&str]| {
        let (out, _, _) = ctl(arguments).await;
        out.lines().any(|line| line.trim_end().ends_with(" state"))
    };
    let status = ["--endpoints", &cluster.address(2), "status"];
    let members = ["--endpoints", &leader, "member", "list"];
    eventually("the leader shows it", async || shows_repair(&members).await.then_some(())).await;
    assert!(shows_repair(&status).await);
    assert_eq!(value(&metrics(&cluster, 2), "breakwater_repair", &[]), Some(1.0));
    assert_eq!(readiness(&cluster, 2).await, 503);

    fs::remove_file(state.join("0/incoming")).unwrap();
    eventually("the repair has ended", async || {
        let is_shown = shows_repair(&status).await || shows_repair(&members).await;
        (!is_shown && readiness(&cluster, 2).await == 200).then_some(())
    })
    .await;
    assert_eq!(value(&metrics(&cluster, 2), "breakwater_repair", &[]), Some(0.0));
}
