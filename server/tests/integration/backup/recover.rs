//! New clusters from the directories of survivors.

use std::fs;
use std::time::Duration;

use proto::client::{Client, ClientOptions};
use server::Storage;
use server::types::GroupId;

use super::{Nodes, assert_keys, begin_adding, fails, put_keys, run, tree};
use crate::cluster::{Cluster, Kind};
use crate::counting_load::patient_client;
use crate::eventually::eventually;
use crate::timeouts::client_options;

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn one_survivor_of_three_keeps_its_log_and_old_members_stay_out() {
    let directory = tempfile::tempdir().unwrap();
    let mut old = Nodes::found(directory.path(), &[1, 2, 3], 1);
    let mut client = old.writer().await;
    put_keys(&mut client, 30).await;
    let last = client.put("last", "v").await.unwrap().header;
    // After a kill, the keys are in the log only.
    old.kill();
    let survivor = directory.path().join(last.node.to_string());
    assert!(run(&format!("verify {}", survivor.display()), 0).0.contains("with 0 keys"));
    let before = tree(&survivor);

    // The same members at the same addresses.
    let mut new = Nodes::default();
    new.addresses = old.addresses.clone();
    let into = directory.path().join("new");
    let warnings = new.make(&format!("recover {}", survivor.display()), &into);
    assert!(warnings.contains("warning: acknowledged writes"), "{warnings}");
    assert_eq!(tree(&survivor), before);
    assert_eq!(fs::read_dir(&into).unwrap().count(), 3);

    // The old node 3 is no second vote for the new node 1, and learns nothing from it.
    new.start(1);
    old.start(3);
    let of = |node| Client::new(vec![new.addresses[&node].clone()], client_options());
    let mut old_member = of(3);
    let mut lonely = of(1);
    eventually("both campaign", async || {
        let roles = [lonely.status().await.ok()?.role, old_member.status().await.ok()?.role];
        (roles == ["pre-candidate"; 2]).then_some(())
    })
    .await;
    let options = ClientOptions::single_attempt(Duration::from_millis(500));
    Client::new(vec![new.addresses[&1].clone()], options).get("last").await.unwrap_err();
    new.start(2);
    new.addresses.remove(&3);
    let mut client = new.writer().await;
    assert_keys(&mut client, 30).await;
    let written = client.put("last", "again").await.unwrap();
    assert!(written.previous.is_some() && written.header.revision > last.revision);
    let status = old_member.status().await.unwrap();
    assert!(status.leader == 0 && status.last_index < written.header.revision, "{status:?}");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn groups_come_from_several_survivors_and_a_missing_one_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let mut old = Cluster::start_sharded(7, Kind::Rocksdb, 2).await;
    let only = |group| old.nodes().find(|node| old.groups_of(*node) == [GroupId(group)]).unwrap();
    let survivors = [only(0), only(1)];
    // This one stops before the writes, so the more recent replica must be chosen.
    let behind = old.nodes().find(|node| old.groups_of(*node).len() == 2).unwrap();
    old.stop(behind).await;
    for (group, node) in (0..).zip(survivors) {
        old.lead(GroupId(group), node).await;
    }
    let mut client = patient_client(&old, 0);
    client.open_session().await.unwrap();
    put_keys(&mut client, 30).await;
    for node in old.running().collect::<Vec<_>>() {
        old.stop(node).await;
    }
    let [first, second, behind] = [survivors[0], survivors[1], behind].map(|node| {
        let Storage::Rocksdb { data } = old.config(node).storage else { unreachable!() };
        data.display().to_string()
    });
    let into = directory.path().join("new");
    let options = format!("--peers 1=127.0.0.1:1 --into {}", into.display());
    fails(&format!("recover {first} {options}"), 1, "no directory has a replica of group 1");
    fails(&format!("recover {second} {options}"), 1, "no directory has a replica of group 0");

    let mut new = Nodes::at_free_addresses(&[1]);
    let partial = format!("recover {first} --accept-missing-keys");
    assert!(new.make(&partial, &directory.path().join("partial")).contains("keys are missing"));
    new.make(&format!("recover {behind} {first} {second}"), &into);
    new.start(1);
    assert_keys(&mut new.client(), 30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_addition_of_a_group_is_given_up() {
    let directory = tempfile::tempdir().unwrap();
    let mut old = Nodes::found(directory.path(), &[1], 1);
    put_keys(&mut old.writer().await, 30).await;
    begin_adding(&old).await;
    old.kill();
    let mut new = Nodes::at_free_addresses(&[1]);
    let command = format!("recover {}", directory.path().join("1").display());
    new.make(&command, &directory.path().join("new"));
    new.start(1);
    let mut client = new.client();
    assert_keys(&mut client, 30).await;
    assert_eq!(client.list_groups().await.unwrap().groups.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_with_a_damaged_last_record_fails_verification_and_is_recovered_up_to_there() {
    let directory = tempfile::tempdir().unwrap();
    let mut old = Nodes::found(directory.path(), &[1], 1);
    let mut client = old.writer().await;
    put_keys(&mut client, 5).await;
    let key = "the last write";
    client.put(key, "v").await.unwrap();
    old.kill();
    let data = directory.path().join("1");
    for path in tree(&data.join("log")).keys() {
        let mut bytes = fs::read(path).unwrap();
        let mut windows = bytes.windows(key.len()).take(1 << 16);
        if let Some(at) = windows.position(|window| window == key.as_bytes()) {
            bytes[at] ^= 1;
            fs::write(path, bytes).unwrap();
        }
    }
    fails(&format!("verify {}", data.display()), 74, "the log is damaged");
    let mut new = Nodes::at_free_addresses(&[1]);
    let command = format!("recover {} --accept-missing-keys", data.display());
    let warnings = new.make(&command, &directory.path().join("new"));
    assert!(warnings.contains("has lost its last entries"), "{warnings}");
    new.start(1);
    assert_keys(&mut new.client(), 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_foreign_and_damaged_survivors_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let mut clusters = ["a", "b"].map(|name| Nodes::found(&directory.path().join(name), &[1], 1));
    for cluster in &clusters {
        put_keys(&mut cluster.writer().await, 5).await;
    }
    let [one, other] = ["a/1", "b/1"].map(|name| directory.path().join(name));
    let into = directory.path().join("new");
    let line = format!("recover --peers 1=127.0.0.1:1 --into {} {}", into.display(), one.display());
    fails(&line, 1, "another process is using it");
    clusters.iter_mut().for_each(Nodes::kill);
    fails(&format!("{line} {}", other.display()), 1, "different clusters");
    fs::remove_dir_all(one.join("log")).unwrap();
    fails(&line, 74, "log");
    assert!(!into.exists());
}
