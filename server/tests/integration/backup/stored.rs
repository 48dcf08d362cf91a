//! A data directory and a backup that release 2d4a16bd wrote must stay readable.
//!
//! One node with two groups got ten keys, a lease, a snapshot, a deletion and a second write of
//! `key 0`. Then it was backed up and killed.

use std::process::Command;

use super::{Nodes, assert_keys, run};

fn unpacked() -> tempfile::TempDir {
    let archive =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/node-and-backup-2d4a16bd.tar.gz");
    let directory = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    assert!(tar.args(["-xzof", archive, "-C"]).arg(directory.path()).status().unwrap().success());
    directory
}

async fn assert_content(nodes: &Nodes) {
    let mut client = nodes.writer().await;
    assert_keys(&mut client, 10).await;
    assert_eq!(client.get("key 0").await.unwrap().found.unwrap().version, 2);
    assert_eq!(client.get("gone").await.unwrap().found, None);
    client.put("new", "v").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_data_directory_is_served() {
    let directory = unpacked();
    let data = directory.path().join("node");
    let (out, _) = run(&format!("verify {}", data.display()), 0);
    assert!(out.contains("state at entry 38 with 5 keys, 2 snapshots"), "{out}");
    let mut nodes = Nodes::at_free_addresses(&[1]);
    let options = format!("--shards 2 --peers {} --data {}", nodes.peers(), data.display());
    nodes.lines.insert(1, format!("serve --node 1 {options}"));
    nodes.start(1);
    assert_content(&nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_backup_is_restored() {
    let directory = unpacked();
    let file = directory.path().join("backup");
    let (out, _) = run(&format!("verify {}", file.display()), 0);
    assert!(out.contains("group 0: revision 38, 5 keys, 1 leases"), "{out}");
    let mut nodes = Nodes::at_free_addresses(&[4]);
    nodes.make(&format!("restore {}", file.display()), &directory.path().join("new"));
    nodes.start(4);
    assert_content(&nodes).await;
}
