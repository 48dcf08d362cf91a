//! Backups of running clusters, and the clusters that are restored from them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use proto::client::ErrorKind;
use server::ServerConfig;
use tokio::io::{AsyncReadExt, copy};
use tokio::net::{TcpListener, TcpStream};

use super::{Nodes, assert_keys, back_up, begin_adding, fails, program, put_keys, run};
use crate::cluster::{Cluster, Kind};
use crate::counting_load::{PAUSE, patient_client};
use crate::ctl::ctl;
use crate::eventually::eventually;

fn restore(file: &Path) -> String {
    format!("restore {}", file.display())
}

async fn small_backup(directory: &Path) -> PathBuf {
    let cluster = Cluster::start(1, Kind::Memory).await;
    put_keys(&mut cluster.client(1), 10).await;
    let file = directory.join("backup");
    back_up(&cluster.address(1), &file).await;
    file
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_under_load_has_every_write_acknowledged_before_it() {
    let directory = tempfile::tempdir().unwrap();
    let old = Nodes::found(directory.path(), &[1, 2, 3], 2);
    let mut client = old.writer().await;
    // Several pages in each group.
    let large = vec![7; 400_000];
    for number in 0..12 {
        client.put(format!("large {number}"), large.clone()).await.unwrap();
    }
    let acknowledged = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&acknowledged);
    let load = tokio::spawn(async move {
        for number in 0..usize::MAX {
            client.put(format!("key {number}"), format!("value {number}")).await.unwrap();
            counter.store(number + 1, Ordering::SeqCst);
            tokio::time::sleep(PAUSE).await;
        }
    });
    let before = eventually("writes succeed", async || {
        Some(acknowledged.load(Ordering::SeqCst)).filter(|count| *count >= 30)
    })
    .await;
    let file = directory.path().join("backup");
    back_up(&old.endpoints(), &file).await;
    load.abort();
    drop(old);

    // Other members, of which a majority is enough.
    let mut new = Nodes::at_free_addresses(&[4, 5, 6]);
    new.make(&restore(&file), &directory.path().join("new"));
    new.start(5);
    new.start(6);
    let mut client = new.writer().await;
    assert_keys(&mut client, before).await;
    for number in 0..12 {
        let found = client.get(format!("large {number}")).await.unwrap().found.unwrap();
        assert!(found.value == large && found.version == 1);
    }
    put_keys(&mut client, 5).await;
    new.kill();
    new.start(4);
    new.start(5);
    assert_eq!(client.get("key 0").await.unwrap().found.unwrap().version, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn revisions_tokens_and_ids_do_not_go_back() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Nodes::found(directory.path(), &[1], 1);
    let mut client = cluster.writer().await;
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    let leased = client.put_with_lease("leased", "v", lease).await.unwrap().header.revision;
    client.lock("door", lease).await.unwrap();
    let file = directory.path().join("backup");
    back_up(&cluster.endpoints(), &file).await;
    // The second restore follows a cluster that came from the same file.
    for round in ["first", "second"] {
        put_keys(&mut client, 20).await;
        let greatest = client.put("late", "v").await.unwrap().header.revision;
        cluster = Nodes::at_free_addresses(&[1]);
        cluster.make(&restore(&file), &directory.path().join(round));
        cluster.start(1);
        client = cluster.client();
        assert!(client.open_session().await.unwrap() > greatest);
        assert_eq!(client.get("late").await.unwrap().found, None);

        // The old holder learns that its lease is gone, and the lock stays taken for now.
        let error = client.keep_alive(lease).await.unwrap_err();
        assert_eq!(error.failure().kind, Some(ErrorKind::LeaseNotFound));
        let other = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
        let held = client.lock("door", other).await.unwrap();
        assert!(!held.acquired && other > held.holder && held.token > greatest, "{held:?}");
        let found = client.get("leased").await.unwrap().found.unwrap();
        assert_eq!((found.lease, found.revision), (held.holder, leased));
        client.revoke_lease(held.holder).await.unwrap();
        assert_eq!(client.get("leased").await.unwrap().found, None);
        let taken = client.lock("door", other).await.unwrap();
        assert!(taken.acquired && taken.token > held.token, "{taken:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_lease_runs_out() {
    let directory = tempfile::tempdir().unwrap();
    let old = Cluster::start(1, Kind::Memory).await;
    let mut client = old.client(1);
    let lease = client.grant_lease(Duration::from_secs(3)).await.unwrap();
    let _keeper = client.keep_lease(&lease);
    client.put_with_lease("leased", "v", lease.id).await.unwrap();
    let file = directory.path().join("backup");
    back_up(&old.address(1), &file).await;
    assert!(run(&format!("verify {}", file.display()), 0).0.contains("1 keys, 1 leases"));
    let mut new = Nodes::at_free_addresses(&[1]);
    new.make(&restore(&file), &directory.path().join("new"));
    new.lines.get_mut(&1).unwrap().push_str(" --mode single");
    new.start(1);
    let mut client = new.client();
    eventually("the key ends", async || {
        client.get("leased").await.unwrap().found.is_none().then_some(())
    })
    .await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn groups_are_read_from_nodes_that_the_command_line_does_not_name() {
    let directory = tempfile::tempdir().unwrap();
    let old = Cluster::start_sharded(8, Kind::Memory, 3).await;
    assert!(old.nodes().all(|node| old.groups_of(node).len() < 3));
    put_keys(&mut patient_client(&old, 0), 40).await;
    let file = directory.path().join("backup");
    back_up(&old.address(8), &file).await;
    let mut new = Nodes::at_free_addresses(&[1]);
    new.make(&restore(&file), &directory.path().join("new"));
    new.start(1);
    assert_keys(&mut new.client(), 40).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_waits_for_the_addition_of_a_group_and_the_restored_cluster_grows() {
    let directory = tempfile::tempdir().unwrap();
    let old = Nodes::found(directory.path(), &[1], 1);
    let mut client = old.writer().await;
    put_keys(&mut client, 40).await;
    let lease = begin_adding(&old).await;
    let endpoints = old.endpoints();
    let file = directory.path().join("backup");
    let line = format!("ctl --endpoints {endpoints} --timeout 2s backup {}", file.display());
    fails(&line, 1, "a group is being added");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);

    // The next group has the id 2, which a cluster of two groups otherwise does not have.
    run(&format!("ctl --endpoints {endpoints} group abort"), 0);
    client.revoke_lease(lease).await.unwrap();
    let lease = begin_adding(&old).await;
    tokio::join!(back_up(&endpoints, &file), async { client.revoke_lease(lease).await.unwrap() });

    let mut new = Nodes::at_free_addresses(&[1, 2]);
    let joiner = new.addresses.remove(&2).unwrap();
    new.make(&restore(&file), &directory.path().join("new"));
    new.start(1);
    let mut client = new.writer().await;
    let groups = client.list_groups().await.unwrap().groups;
    assert_eq!(groups.iter().map(|group| group.id).collect::<Vec<_>>(), [0, 2]);
    assert_keys(&mut client, 40).await;

    let endpoints = new.endpoints();
    let line = new.lines[&1].replace("--node 1", "--node 2 --join");
    let line = line.replace("--peers ", &format!("--peers 2={joiner},")).replace("new/1", "new/2");
    new.lines.insert(2, line);
    new.start(2);
    run(&format!("ctl --endpoints {endpoints} rebalance --add 2={joiner}"), 0);
    run(&format!("ctl --endpoints {endpoints} group add"), 0);
    new.addresses = [(2, joiner)].into();
    assert_keys(&mut new.client(), 40).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_stream_starts_the_backup_again_twice_at_most() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(1, Kind::Rocksdb).await;
    for number in 0..4 {
        cluster.client(1).put(format!("large {number}"), vec![7; 600_000]).await.unwrap();
    }
    // The first five connections end in the middle of the group.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = listener.local_addr().unwrap().to_string();
    let node = cluster.address(1);
    tokio::spawn(async move {
        for limit in [1_500_000; 5].into_iter().chain([u64::MAX]) {
            let (mut requests, mut answers) = listener.accept().await.unwrap().0.into_split();
            let (replies, mut server) = TcpStream::connect(&node).await.unwrap().into_split();
            let mut replies = replies.take(limit);
            tokio::select! {
                _ = copy(&mut requests, &mut server) => {}
                _ = copy(&mut replies, &mut answers) => {}
            }
        }
    });
    let file = directory.path().join("backup");
    fails(&format!("ctl --endpoints {proxy} backup {}", file.display()), 1, "read group 0");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    back_up(&proxy, &file).await;
    assert!(run(&format!("verify {}", file.display()), 0).0.contains(" 4 keys"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_admin_takes_a_backup() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens");
    let roles = ["read", "write", "admin"];
    let token = |role: &str| format!("{role}-0123456789abcdef");
    fs::write(&tokens, roles.map(|role| format!("{} {role}\n", token(role))).concat()).unwrap();
    let secured = |mut config: ServerConfig| {
        config.security.tokens = Some(tokens.clone());
        config.security.cluster_token = Some(directory.path().join("cluster"));
        config
    };
    fs::write(directory.path().join("cluster"), token("cluster")).unwrap();
    let cluster = Cluster::start_with(1, Kind::Memory, secured).await;
    let file = directory.path().join("backup");
    for role in roles {
        let own = directory.path().join(role);
        fs::write(&own, token(role)).unwrap();
        let options = ["--endpoints", &cluster.address(1), "--token-file", own.to_str().unwrap()];
        let (_, err, code) =
            ctl(&[&options[..], &["backup", file.to_str().unwrap()]].concat()).await;
        assert_eq!((code == 0, file.exists()), (role == "admin", role == "admin"), "{err}");
        assert_eq!(err.contains("needs admin"), role != "admin", "{err}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_backup_a_used_directory_and_the_old_name_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let file = small_backup(directory.path()).await;
    let into = directory.path().join("new");
    let line = format!("{} --peers 1=127.0.0.1:1 --into {}", restore(&file), into.display());
    fails(&format!("{line} --cluster test"), 1, "the old cluster has the name");
    let good = fs::read(&file).unwrap();
    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 1;
    for (bytes, words) in [
        (&flipped[..], "wrong checksum"),
        (&good[..good.len() - 1], "truncated"),
        (b"some other file", "does not begin like a backup"),
    ] {
        fs::write(&file, bytes).unwrap();
        fails(&line, 74, words);
        fails(&format!("verify {}", file.display()), 74, words);
    }
    fs::remove_file(&file).unwrap();
    fails(&line, 1, "open");
    assert!(!into.exists());

    fs::write(&file, good).unwrap();
    fs::create_dir(&into).unwrap();
    fs::write(into.join("mine"), "").unwrap();
    fails(&line, 1, "is not empty");
    assert_eq!(fs::read_dir(&into).unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_leaves_nothing_that_starts() {
    let directory = tempfile::tempdir().unwrap();
    let file = small_backup(directory.path()).await;
    // A pipe has the backup once, so the restore waits when it reads it for the second time.
    let pipe = directory.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut new = Nodes::at_free_addresses(&[1]);
    let into = directory.path().join("new");
    let options = format!("--cluster new --peers {}", new.peers());
    let line = format!("{} {options} --into {}", restore(&pipe), into.display());
    new.running.insert(1, program(&line).spawn().unwrap());
    fs::write(&pipe, fs::read(file).unwrap()).unwrap();
    let meta = into.join("1/unfinished/meta.json");
    eventually("the restore has begun", async || meta.exists().then_some(())).await;
    new.kill();
    let data = into.join("1");
    let output = program(&format!("serve --node 1 {options} --data {}", data.display())).output();
    let output = output.unwrap();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("meta.json"), "{output:?}");
}
