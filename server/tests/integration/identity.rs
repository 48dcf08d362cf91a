//! Two clusters with the same name exchange no data, and clients tell them apart.

use std::fs;
use std::path::Path;
use std::process::Command;

use proto::admin::AddMember;
use proto::client::{Client, ClientOptions, MemberChange, ReadMode, Travel};
use server::metrics::Refused;
use server::types::{GroupId, NodeId};
use server::{Server, ServerConfig};

use crate::cluster::{Cluster, Kind};
use crate::ctl::ctl;
use crate::damage::directory;
use crate::eventually::eventually;
use crate::loopback::own_listener;
use crate::repair::{has, offline};
use crate::timeouts::client_options;

/// A cluster that began with node 1, has grown to this size, and has this key.
pub(crate) async fn grown(nodes: u64, key: &'static str) -> Cluster {
    let mut cluster = Cluster::start(1, Kind::Rocksdb).await;
    cluster.client(1).put(key, "v").await.unwrap();
    for node in 2..=nodes {
        cluster.start_new(node).await;
        let add = AddMember { node, address: cluster.address(node), stay_learner: false };
        cluster.client(1).change_members(0, MemberChange::Add(add)).await.unwrap();
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joined_node_at_a_reused_address_refuses_the_other_cluster() {
    let (mut own, mut other) = tokio::join!(grown(3, "own"), grown(3, "other"));
    // A leader has stored the state of its group, which a node that has just joined may lack.
    own.lead(GroupId(0), 3).await;
    for node in 1..=3 {
        own.stop(node).await;
    }
    other.lead(GroupId(0), 2).await;
    // Only a node that joined is left, whose incarnation no peer has recorded.
    other.stop(1).await;
    other.stop(3).await;
    // The copy in the log takes the place of this file.
    fs::remove_file(directory(&own, 3).join("founders")).unwrap();
    let listen = other.address(3).parse().unwrap();
    own.start_joining(3, |config| ServerConfig { listen, ..config }).await;
    let metrics = own.server(3).metrics();
    eventually("it refuses node 2", async || (metrics.refusals(Refused::Peer) > 0).then_some(()))
        .await;
    let mut client = other.client(3);
    assert!(client.get_with("own", ReadMode::Local).await.unwrap().found.is_some());
    assert_eq!(other.server(2).metrics().peer(NodeId(3)).connected.get(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_refuse_endpoints_of_different_clusters() {
    let (mut one, mut other) = tokio::join!(grown(1, "key"), grown(1, "other"));
    let addresses = vec![other.address(1), one.address(1)];
    let endpoints = addresses.join(",");
    for command in [&["status"][..], &["get", "key"], &["put", "key", "w"]] {
        let words = [&["--endpoints", &endpoints, "--timeout", "30s"], command].concat();
        let (_, error, code) = ctl(&words).await;
        assert!(code == 1 && error.contains("different clusters"), "{code}: {error}");
    }
    // The other cluster is down at first, and later the only one that answers.
    other.stop(1).await;
    let mut clients = [Travel::Pipelined, Travel::Unary]
        .map(|travel| Client::new(addresses.clone(), ClientOptions { travel, ..client_options() }));
    for client in &mut clients {
        assert!(client.get("key").await.unwrap().found.is_some());
    }
    one.stop(1).await;
    other.restart(1).await;
    for client in &mut clients {
        for _ in 0..2 {
            let error = client.get("key").await.unwrap_err();
            assert!(error.to_string().contains("different clusters"), "{error}");
        }
    }
}

fn swap(one: &Path, other: &Path) {
    let between = one.with_extension("swapped");
    for (from, to) in [(one, &*between), (other, one), (&between, other)] {
        fs::rename(from, to).unwrap();
    }
}

/// Node 1 of `own` must refuse each part of the other node 1, and both must serve afterwards.
async fn refuses_the_files_of_another_cluster(mut own: Cluster) {
    let mut other = grown(1, "other").await;
    other.client(1).put("ahead of the own log", "v").await.unwrap();
    own.stop(1).await;
    other.stop(1).await;
    for part in ["state", "state/0/1", "log"] {
        let paths = [&own, &other].map(|cluster| directory(cluster, 1).join(part));
        swap(&paths[0], &paths[1]);
        for cluster in [&own, &other] {
            is_refused(cluster, "another cluster").await;
        }
        swap(&paths[0], &paths[1]);
    }
    for (cluster, key) in [(&mut own, "own"), (&mut other, "other")] {
        cluster.restart(1).await;
        has(cluster, 1, key).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_or_a_state_of_another_cluster_is_refused_and_left_as_it_is() {
    refuses_the_files_of_another_cluster(grown(1, "own").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_files_of_another_member_are_refused() {
    let mut cluster = grown(2, "key").await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    let swap_all = |parts: &[&str]| {
        for part in parts {
            swap(&directory(&cluster, 1).join(part), &directory(&cluster, 2).join(part));
        }
    };
    for parts in [&["log", "log/cluster", "log/cluster.copy"][..], &["promises"]] {
        swap_all(parts);
        let error = Server::start_on(cluster.config(1), own_listener()).await.err().unwrap();
        assert!(error.to_string().contains("different data directories"), "{error}");
        assert_ne!(offline("verify", &cluster, &[1]).0, Some(0));
        swap_all(parts);
    }
    for part in ["state", "log", "log/cluster.copy"] {
        swap_all(&[part]);
        is_refused(&cluster, "another data directory, of node 2").await;
        swap_all(&[part]);
    }

    cluster.restart(1).await;
    has(&cluster, 1, "key").await;
    // Each start begins a segment, so the log of node 2 now looks like an old copy.
    cluster.stop(1).await;
    for part in ["log", "log/cluster", "log/cluster.copy"] {
        swap(&directory(&cluster, 1).join(part), &directory(&cluster, 2).join(part));
    }
    let (code, text) = offline("verify", &cluster, &[1]);
    assert!(code != Some(0) && text.contains("nothing shows that it is this node's"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_does_not_know_its_cluster_refuses_a_foreign_state() {
    let (mut own, mut other) = tokio::join!(grown(2, "own"), grown(1, "other"));
    own.stop(1).await;
    own.stop(2).await;
    other.stop(1).await;
    own.wipe(2);
    own.start_joining(2, |config| config).await;
    own.stop(2).await;
    let state = directory(&own, 2).join("state");
    swap(&state, &directory(&other, 1).join("state"));
    // Release 801ad8fc does not write this file.
    fs::remove_file(crate::processes::files_named(&state, "OWNER").remove(0)).unwrap();
    let error = Server::start_on(own.config(2), own_listener()).await.err().unwrap();
    assert!(error.to_string().contains("another cluster"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_founders_of_another_cluster_are_refused() {
    let (mut own, mut other) =
        tokio::join!(Cluster::start(2, Kind::Rocksdb), Cluster::start(2, Kind::Rocksdb));
    for cluster in [&mut own, &mut other] {
        cluster.client(1).put("key", "v").await.unwrap();
        cluster.stop(1).await;
    }
    swap(&directory(&own, 1).join("founders"), &directory(&other, 1).join("founders"));
    is_refused(&own, "another cluster").await;
}

/// A node of a new cluster must refuse a copy of this `state/`.
async fn refuses_a_copy_of(state: &Path) {
    let mut other = grown(1, "other").await;
    other.stop(1).await;
    let target = directory(&other, 1).join("state");
    fs::remove_dir_all(&target).unwrap();
    assert!(Command::new("cp").arg("-a").arg(state).arg(&target).status().unwrap().success());
    is_refused(&other, "another cluster").await;
}

/// The start of node 1, `verify` and `recover` must fail with these words.
async fn is_refused(cluster: &Cluster, words: &str) {
    let started = Server::start_on(cluster.config(1), own_listener()).await;
    let error = started.err().expect("the node does not start").to_string();
    assert!(error.contains(words), "{error}");
    for command in ["verify", "recover"] {
        let (code, text) = offline(command, cluster, &[1]);
        assert!(code != Some(0) && text.contains(words), "{command}: {text}");
        assert!(!text.contains("damaged"), "{command}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_state_has_its_identity_before_its_first_start() {
    let mut cluster = grown(1, "key").await;
    cluster.stop(1).await;
    let into = tempfile::tempdir().unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_server"));
    program.arg("recover").arg(directory(&cluster, 1));
    program.args(["--peers", "1=127.0.0.1:1", "--into"]).arg(into.path());
    let output = program.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    refuses_a_copy_of(&into.path().join("1/state")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_state_of_another_group_is_refused() {
    let mut cluster = Cluster::start_sharded(1, Kind::Rocksdb, 2).await;
    for number in 0..16 {
        cluster.client(1).put(format!("key {number}"), "v").await.unwrap();
    }
    cluster.stop(1).await;
    let state = directory(&cluster, 1).join("state");
    swap(&state.join("0"), &state.join("1"));
    is_refused(&cluster, "another group").await;
    swap(&state.join("0"), &state.join("1"));
    cluster.restart(1).await;
    has(&cluster, 1, "key 0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joined_node_that_lost_its_founders_returns_with_its_log() {
    let mut cluster = grown(3, "key").await;
    cluster.stop(3).await;
    let data = directory(&cluster, 3);
    let (log, volume) = (data.join("log"), data.with_extension("volume"));
    fs::remove_file(data.join("founders")).unwrap();
    fs::rename(&log, &volume).unwrap();
    cluster.restart(3).await;
    cluster.stop(3).await;
    fs::remove_dir_all(&log).unwrap();
    fs::rename(&volume, &log).unwrap();
    cluster.restart(3).await;
    cluster.client(1).put("later", "v").await.unwrap();
    has(&cluster, 3, "later").await;
}

/// Release dbbe8669 wrote the archive: `serve --node 1 --cluster test`, `put own v`, `snapshot`,
/// `put later v`, and a kill.
async fn stopped_node_of_the_last_release() -> Cluster {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/one-node-dbbe8669.tar.gz");
    let mut cluster = Cluster::start(1, Kind::Rocksdb).await;
    cluster.stop(1).await;
    cluster.wipe(1);
    let data = directory(&cluster, 1);
    fs::create_dir(&data).unwrap();
    let mut tar = Command::new("tar");
    assert!(tar.args(["-xzof", archive, "-C"]).arg(&data).status().unwrap().success());
    cluster
}

/// The stopped node 1 must refuse the log and the state of the last release, and not change them.
async fn refuses_files_without_an_identity(mut own: Cluster) {
    let mut old = stopped_node_of_the_last_release().await;
    for part in ["state", "log"] {
        let paths = [&own, &old].map(|cluster| directory(cluster, 1).join(part));
        swap(&paths[0], &paths[1]);
        is_refused(&own, "has no identity").await;
        assert_eq!(offline("finish-upgrade", &own, &[1]).0, Some(0));
        is_refused(&own, "has no identity").await;
        swap(&paths[0], &paths[1]);
    }
    for cluster in [&mut own, &mut old] {
        cluster.restart(1).await;
        has(cluster, 1, "own").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_refuses_the_files_of_an_earlier_release() {
    let mut cluster = grown(1, "own").await;
    cluster.stop(1).await;
    refuses_files_without_an_identity(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_upgrade_keeps_all_keys_and_requires_an_identity() {
    for was_started in [false, true] {
        let mut cluster = stopped_node_of_the_last_release().await;
        if was_started {
            cluster.restart(1).await;
            cluster.stop(1).await;
        }
        for command in ["finish-upgrade", "verify"] {
            let (code, text) = offline(command, &cluster, &[1]);
            assert_eq!(code, Some(0), "{command}: {text}");
        }
        let (code, text) = offline("recover", &cluster, &[1]);
        assert!(code == Some(0) && text.contains("with 2 keys"), "{text}");
        refuses_files_without_an_identity(cluster).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_identity_of_the_own_log_is_written_again() {
    let mut cluster = grown(1, "own").await;
    let data = directory(&cluster, 1);
    // Without both copies, the operator consents by deleting the version.
    let all = ["log/cluster", "log/cluster.copy", "command-version"];
    for lost in [&all[..1], &all[1..2], &all[..]] {
        cluster.stop(1).await;
        lost.iter().for_each(|name| fs::remove_file(data.join(name)).unwrap());
        cluster.restart(1).await;
        has(&cluster, 1, "own").await;
        assert!(all.iter().all(|name| data.join(name).exists()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_of_the_last_release_opens_whole_and_gets_its_identity() {
    let mut cluster = stopped_node_of_the_last_release().await;
    let data = directory(&cluster, 1);
    let released_files = || {
        ["meta.json", "founders", "command-version"].map(|name| fs::read(data.join(name)).unwrap())
    };
    let before = released_files();
    cluster.restart(1).await;
    for key in ["own", "later"] {
        assert!(cluster.client(1).get(key).await.unwrap().found.is_some());
    }
    assert_eq!(released_files(), before);
    // The files of a running node are what a kill would leave.
    refuses_a_copy_of(&data.join("state")).await;
    refuses_the_files_of_another_cluster(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_with_fewer_copies_get_a_warning() {
    let mut cluster = Cluster::start_sharded(1, Kind::Memory, 3).await;
    cluster.start_new(2).await;
    let endpoint = cluster.address(1);
    let status = ["--endpoints", &endpoint, "--timeout", "30s", "status"];
    assert_eq!(ctl(&status).await.1, "");
    let (_, warning, code) =
        ctl(&["--endpoints", &endpoint, "member", "add", "2", &cluster.address(2)]).await;
    assert!(code == 0 && warning.contains("node 2 has no copy of groups 1, 2"), "{warning}");
    let (_, warning, code) = ctl(&status).await;
    let expected = "groups 1, 2 have fewer copies than those of group 0: 1 instead of 2";
    assert!(code == 0 && warning.contains(expected), "{warning}");
}
