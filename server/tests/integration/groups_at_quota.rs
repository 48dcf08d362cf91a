//! The addition of a group with little room.

use std::path::Path;

use proto::client::{Client, LIMIT_QUOTA};
use server::shard::ShardMap;
use server::types::{GroupId, NodeId};

use crate::ctl::ctl;
use crate::eventually::eventually;
use crate::filling::{MIB, client, noise};
use crate::overload::Process;

const VALUE_BYTES: usize = 64 << 10;
/// The quota has room for 256 values.
const QUOTA_BYTES: u64 = 16 * MIB;

/// A node with two groups.
async fn start(data: &Path) -> (Process, String, Client) {
    let (process, address) = Process::start(&[
        &format!("--data={}", data.display()),
        "--shards=2",
        &format!("--set=limits.quota-bytes={QUOTA_BYTES}"),
    ])
    .await;
    let client = client(std::slice::from_ref(&address));
    (process, address, client)
}

/// Keys that are in the group `from`, and in the group `to` after the addition of group 2.
fn keys(from: u32, to: u32, count: usize) -> Vec<String> {
    let ring = |groups| ShardMap::initial(&[NodeId(1)].into(), groups).ring().unwrap();
    let rings = [ring(2), ring(3)];
    let fits = |key: &String| {
        rings.each_ref().map(|ring| ring.group_of(key.as_bytes())) == [from, to].map(GroupId)
    };
    let all = (0..).map(|number: u32| number.to_string()).filter(fits);
    all.take(count).collect()
}

async fn put(client: &mut Client, keys: &[String]) {
    for key in keys {
        let value = noise().slice(..VALUE_BYTES);
        eventually("there is room", async || client.put(key.clone(), value.clone()).await.ok())
            .await;
    }
}

async fn assert_serves(client: &mut Client, address: &str, keys: &[String], directory: &Path) {
    eventually("writes go on", async || client.put("small", "v").await.ok()).await;
    for key in keys {
        assert!(client.get(key.clone()).await.unwrap().found.is_some(), "{key}");
    }
    let file = directory.join("backup");
    let (out, err, code) = ctl(&["--endpoints", address, "backup", file.to_str().unwrap()]).await;
    assert_eq!(code, 0, "{out}{err}");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn an_addition_that_cannot_be_cancelled_any_more_is_completed_beyond_the_quota() {
    let directory = tempfile::tempdir().unwrap();
    let (_process, address, mut client) = start(&directory.path().join("data")).await;
    // There is room for 120 more values, and the second source gives 132.
    let keys = [keys(0, 2, 4), keys(1, 2, 132)].concat();
    put(&mut client, &keys).await;
    let add = async || {
        let ended = ctl(&["--endpoints", &address, "--timeout=60s", "group", "add"]).await;
        (!ended.1.contains("moving keys to a new group takes")).then_some(ended)
    };
    // The size of a state is an estimate, which is too high while writes become a file.
    let (out, err, code) = eventually("the addition begins", add).await;
    assert_eq!(code, 0, "{out}{err}");
    assert_serves(&mut client, &address, &keys, directory.path()).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn an_addition_without_room_for_the_keys_of_one_group_does_not_begin() {
    let directory = tempfile::tempdir().unwrap();
    let (_process, address, mut client) = start(&directory.path().join("data")).await;
    let keys = [keys(0, 0, 160), keys(0, 2, 80)].concat();
    put(&mut client, &keys).await;
    let error = client.add_group().await.unwrap_err();
    assert_eq!((error.failure().limit(), error.is_indefinite()), (Some(LIMIT_QUOTA), false));
    assert_eq!(client.list_groups().await.unwrap().version, 1);
    assert_serves(&mut client, &address, &keys, directory.path()).await;
}
