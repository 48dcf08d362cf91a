//! Recoveries from survivors of which none has everything.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use proto::client::Client;

use super::{Nodes, assert_keys, fails, put_keys, tree};
use crate::eventually::eventually;
use crate::timeouts::client_options;

const OLD_KEYS: usize = 60;
const NEW_KEY: &str = "written without node 3";

/// Three killed nodes. All have the old keys in a snapshot, and the logs are compacted. Only the logs
/// of nodes 1 and 2 have the new key.
async fn with_node_3_behind(directory: &Path) -> [PathBuf; 3] {
    let mut nodes = Nodes::at_free_addresses(&[1, 2, 3]);
    let data = [1, 2, 3].map(|node| directory.join(node.to_string()));
    for (node, data) in (1..).zip(&data) {
        let options = format!("--set snapshot.entries=100 --peers {}", nodes.peers());
        let line = format!("serve --node {node} {options} --data {}", data.display());
        nodes.lines.insert(node, line);
        nodes.start(node);
    }
    let mut client = nodes.writer().await;
    put_keys(&mut client, OLD_KEYS).await;
    let revision = client.put("last", "v").await.unwrap().header.revision;
    for address in nodes.addresses.values() {
        let mut node = Client::new(vec![address.clone()], client_options());
        eventually("the node has a snapshot with all keys", async || {
            node.snapshot(0).await.ok().filter(|index| *index >= revision)
        })
        .await;
    }
    let mut behind = nodes.running.remove(&3).unwrap();
    behind.kill().unwrap();
    behind.wait().unwrap();
    client.put(NEW_KEY, "v").await.unwrap();
    client.put("after it", "v").await.unwrap();
    data
}

/// Flips a bit in each table of a node.
fn damage_tables(data: &Path) {
    let files = tree(&data.join("state"));
    for path in files.keys().filter(|path| path.extension().is_some_and(|end| end == "sst")) {
        // The state and its snapshot share files, so the damage goes into a new one.
        let mut bytes = fs::read(path).unwrap();
        bytes[10] ^= 1;
        fs::remove_file(path).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

fn damage_the_new_key(data: &Path) {
    for path in tree(&data.join("log")).keys() {
        let mut bytes = fs::read(path).unwrap();
        let mut windows = bytes.windows(NEW_KEY.len()).take(1 << 16);
        if let Some(at) = windows.position(|window| window == NEW_KEY.as_bytes()) {
            bytes[at] ^= 1;
            fs::write(path, bytes).unwrap();
        }
    }
}

fn recover(survivors: &[&PathBuf]) -> String {
    survivors.iter().fold("recover".to_owned(), |line, data| format!("{line} {}", data.display()))
}

#[track_caller]
fn is_refused(command: &str, directory: &Path, code: i32, words: &str) {
    let into = directory.join("refused");
    fails(&format!("{command} --peers 1=127.0.0.1:1 --into {}", into.display()), code, words);
    assert!(!into.exists());
}

/// Starts the recovered cluster, which must have the old keys. Returns whether it has the new one.
async fn has_new_key(command: &str, into: &Path) -> bool {
    let mut new = Nodes::at_free_addresses(&[1]);
    new.make(command, into);
    new.start(1);
    let mut client = new.client();
    assert_keys(&mut client, OLD_KEYS).await;
    client.get(NEW_KEY).await.unwrap().found.is_some()
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_one_survivor_continues_the_state_of_another() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let [one, two, three] = with_node_3_behind(directory).await;
    damage_tables(&one);
    fs::remove_dir_all(two.join("state/0")).unwrap();
    is_refused(&recover(&[&one, &two]), directory, 74, "is damaged");
    assert!(has_new_key(&recover(&[&one, &three]), &directory.join("a")).await);
    assert!(has_new_key(&recover(&[&three, &two]), &directory.join("b")).await);
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_replaces_a_lost_state_and_a_lost_log_needs_consent() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let [one, two, three] = with_node_3_behind(directory).await;
    fs::write(one.join("state/0/CURRENT"), "damaged").unwrap();
    fs::remove_dir_all(one.join("state/0/1")).unwrap();
    assert!(has_new_key(&recover(&[&one]), &directory.join("a")).await);

    fs::remove_dir_all(two.join("log")).unwrap();
    is_refused(&recover(&[&three, &two]), directory, 74, "the log of node 2 cannot be read");
    let accepted = format!("{} --accept-missing-keys", recover(&[&two]));
    assert!(!has_new_key(&accepted, &directory.join("b")).await);
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn entries_that_any_survivor_has_lost_need_consent_unless_another_has_them() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let [one, two, three] = with_node_3_behind(directory).await;
    damage_the_new_key(&two);
    // Node 3 comes first, and its log is as recent as the rest of the other.
    is_refused(&recover(&[&three, &two]), directory, 1, "is in no readable log");
    assert!(has_new_key(&recover(&[&three, &two, &one]), &directory.join("a")).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_can_read_a_new_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let mut old = Nodes::found(directory.path(), &[1], 1);
    put_keys(&mut old.writer().await, 5).await;
    let file = directory.path().join("backup");
    super::back_up(&old.endpoints(), &file).await;
    old.kill();
    let commands = [format!("restore {}", file.display()), recover(&[&directory.path().join("1")])];
    for (name, command) in ["a", "b"].into_iter().zip(commands) {
        let into = directory.path().join(name);
        Nodes::at_free_addresses(&[1, 2]).make(&command, &into);
        for path in tree(&into).keys() {
            let mode = fs::metadata(path).unwrap().permissions().mode();
            assert_eq!(mode & 0o077, 0, "{}", path.display());
        }
    }
}
