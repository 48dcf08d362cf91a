//! Damage that a backup finds.

use std::fs;

use proto::client::Client;

use super::{Nodes, back_up, put_keys, tree};
use crate::ctl::ctl;
use crate::eventually::eventually;
use crate::timeouts::client_options;

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_block_that_a_backup_meets_ends_the_node_and_is_repaired() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = Nodes::found(directory.path(), &[1, 2, 3], 1);
    let mut client = nodes.writer().await;
    put_keys(&mut client, 20).await;
    let leader = client.list_members(0).await.unwrap().leader;
    let address = nodes.addresses[&leader].clone();
    Client::new(vec![address], client_options()).snapshot(0).await.unwrap();
    let state = directory.path().join(format!("{leader}/state/0/1"));
    for table in tree(&state).keys().filter(|path| path.extension().is_some_and(|end| end == "sst"))
    {
        let file = fs::File::options().write(true).open(table).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, b"damage", 10).unwrap();
    }

    let file = directory.path().join("backup");
    let endpoints = nodes.endpoints();
    let status = eventually("the damaged node ends", async || {
        // A busy machine may have elected another leader.
        let leader_name = leader.to_string();
        ctl(&["--endpoints", &endpoints, "--timeout", "2s", "transfer-leader", &leader_name]).await;
        ctl(&["--endpoints", &endpoints, "--timeout", "2s", "backup", file.to_str().unwrap()])
            .await;
        nodes.running.get_mut(&leader).unwrap().try_wait().unwrap()
    })
    .await;
    assert_eq!(status.code(), Some(74));
    nodes.start(leader);
    eventually("it leads again", async || client.transfer_leader(0, leader).await.ok()).await;
    back_up(&endpoints, &file).await;
}
