//! The way back to the version before, and `finish-upgrade`.

use std::fs;

use proto::client::ErrorKind;

use super::{Nodes, assert_keys, fails, put_keys, run, tree};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_uses_no_newer_commands_until_an_operator_finishes_its_upgrade() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("1");
    let mut nodes = Nodes::found(directory.path(), &[1], 1);
    let mut client = nodes.writer().await;
    put_keys(&mut client, 3).await;
    client.close_session().await.unwrap();
    nodes.kill();

    // The first release writes none of these files, and cannot read the closing of a session.
    let mut newer = tree(&data.join("log")).into_keys().collect::<Vec<_>>();
    newer.retain(|path| path.extension().is_some_and(|extension| extension == "newest"));
    newer.extend(["promises", "command-version"].map(|name| data.join(name)));
    newer.iter().for_each(|path| fs::remove_file(path).unwrap());
    let finish = format!("finish-upgrade {}", data.display());
    for _ in 0..2 {
        nodes.start(1);
        let error = nodes.writer().await.close_session().await.unwrap_err();
        assert_eq!(error.failure().kind, Some(ErrorKind::InvalidRequest), "{error}");
        fails(&finish, 1, "another process is using it");
        nodes.kill();
    }

    run(&finish, 0);
    nodes.start(1);
    let mut client = nodes.writer().await;
    assert_keys(&mut client, 3).await;
    client.close_session().await.unwrap();
    fails(&format!("finish-upgrade {}", directory.path().display()), 1, "meta.json");
}
