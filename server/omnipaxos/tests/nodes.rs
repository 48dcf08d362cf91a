//! A cluster of processes that lose their power, their data and their membership.

#![expect(clippy::unwrap_used, reason = "a test that meets the unexpected should stop there")]

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use proto::admin::change_members_request::Change;
use proto::admin::{AddMember, RemoveMember};
use proto::client::{Client, ClientError, ClientOptions, Travel};

/// Time for the cluster to reach a state.
const PATIENCE: Duration = Duration::from_secs(60);

struct Cluster {
    folder: tempfile::TempDir,
    addresses: Vec<String>,
    nodes: Vec<Option<Child>>,
}

impl Cluster {
    fn start(nodes: usize) -> Cluster {
        let folder = tempfile::tempdir().unwrap();
        let addresses = (0..nodes).map(address).collect();
        let mut cluster = Cluster { folder, addresses, nodes: Vec::new() };
        cluster.nodes.resize_with(nodes, || None);
        (0..nodes).for_each(|node| cluster.start_node(node));
        cluster
    }

    fn data(&self, node: usize) -> PathBuf {
        self.folder.path().join(node.to_string())
    }

    fn start_node(&mut self, node: usize) {
        let peers = (1..).zip(&self.addresses).map(|(node, address)| format!("{node}={address}"));
        let program = std::env::var_os("CARGO_BIN_EXE_omnipaxos-store").expect("Cargo sets it");
        let child = Command::new(program)
            .args(["--node", &(node + 1).to_string()])
            .args(["--peers", &peers.collect::<Vec<_>>().join(",")])
            .args(["--snapshot-entries", "10", "--data"])
            .arg(self.data(node))
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        self.nodes[node] = Some(child);
    }

    fn kill(&mut self, node: usize) {
        if let Some(mut child) = self.nodes[node].take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    fn client(&self, node: usize) -> Client {
        let options = ClientOptions { travel: Travel::Unary, ..ClientOptions::new() };
        Client::new(vec![self.addresses[node].clone()], options)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        (0..self.nodes.len()).for_each(|node| self.kill(node));
    }
}

/// The address of a node, which takes the next port too. Nobody else gets them while the node is
/// down: the host is in 127.64.0.0/10 and belongs to this process, and the ports are not ephemeral.
fn address(node: usize) -> String {
    let host = Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() + std::process::id());
    format!("{host}:{}", 21_300 + 2 * node)
}

/// Repeats a request until it succeeds and its answer is as expected.
async fn until<T: std::fmt::Debug>(
    mut ask: impl AsyncFnMut() -> Result<T, ClientError>,
    is_expected: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let answer = ask().await;
        match answer {
            Ok(answer) if is_expected(&answer) => return answer,
            _ => assert!(Instant::now() < deadline, "{answer:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn put(client: &mut Client, value: &str) {
    until(async || client.put("k", value.to_owned()).await, |_| true).await;
}

async fn is_there(client: &mut Client, value: &str) {
    let is_value = |found: &Option<String>| found.as_deref() == Some(value);
    let read = async || {
        let found = client.get("k").await?.found;
        Ok(found.map(|found| String::from_utf8_lossy(&found.value).into_owned()))
    };
    until(read, is_value).await;
}

#[tokio::test]
async fn nodes_return_after_a_kill_and_as_new_members_without_their_data() {
    let mut cluster = Cluster::start(3);
    let (mut first, mut second) = (cluster.client(0), cluster.client(1));
    for value in 0..30 {
        put(&mut first, &value.to_string()).await;
    }

    cluster.kill(0);
    put(&mut second, "without the first").await;
    cluster.start_node(0);
    is_there(&mut first, "without the first").await;

    // The third node loses its data, and is not taken for the member that it was.
    cluster.kill(2);
    std::fs::remove_dir_all(cluster.data(2)).unwrap();
    cluster.start_node(2);
    let mut third = cluster.client(2);
    until(async || third.status().await, |status| status.role == "removed").await;
    assert!(third.put("k", "no member").await.is_err());

    let remove = Change::Remove(RemoveMember { node: 3 });
    until(async || second.change_members(0, remove.clone()).await, |it| it.len() == 2).await;
    let add = Change::Add(AddMember { node: 3, ..AddMember::default() });
    until(async || second.change_members(0, add.clone()).await, |it| it.len() == 3).await;
    put(&mut second, "three again").await;
    is_there(&mut third, "three again").await;

    // It counts: without the second node, the first one needs it.
    cluster.kill(1);
    put(&mut first, "without the second").await;
    is_there(&mut third, "without the second").await;
}
