//! `ctl backup`, `restore`, `recover` and `verify`, as an operator uses them.

mod damage;
mod recover;
mod restore;
mod salvage;
mod stored;
mod survivors;
mod upgrade;
mod verify;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use proto::client::Client;

use crate::ctl::ctl;
use crate::loopback::own_addresses;
use crate::timeouts::{ELECTION_TICKS, client_options};

/// Nodes in processes of their own, killed when they are dropped.
#[derive(Default)]
struct Nodes {
    addresses: BTreeMap<u64, String>,
    /// The arguments of each node.
    lines: BTreeMap<u64, String>,
    running: BTreeMap<u64, Child>,
}

impl Nodes {
    /// Nodes that do not run yet.
    fn at_free_addresses(ids: &[u64]) -> Nodes {
        let mut nodes = Nodes::default();
        nodes.addresses.extend(ids.iter().copied().zip(own_addresses(ids.len())));
        nodes
    }

    /// Starts an empty cluster in `directory/NODE`.
    fn found(directory: &Path, ids: &[u64], shards: u32) -> Nodes {
        let mut nodes = Nodes::at_free_addresses(ids);
        for node in ids {
            let data = directory.join(node.to_string());
            let options = format!("--shards {shards} --peers {}", nodes.peers());
            let line = format!("serve --node {node} {options} --data {}", data.display());
            nodes.lines.insert(*node, line);
            nodes.start(*node);
        }
        if ids.len() == 1 {
            run(&format!("ctl --endpoints {} --timeout 60s status --init", nodes.endpoints()), 0);
        }
        nodes
    }

    /// Runs `restore` or `recover` for these nodes, and notes the commands that it prints. Returns
    /// its warnings.
    #[track_caller]
    fn make(&mut self, command: &str, into: &Path) -> String {
        let line = format!("{command} --peers {} --into {}", self.peers(), into.display());
        let (out, err) = run(&line, 0);
        let printed = out.lines().filter(|line| line.starts_with("  serve")).map(str::to_owned);
        self.lines = self.addresses.keys().copied().zip(printed).collect();
        err
    }

    fn start(&mut self, node: u64) {
        let line = format!("{} --tick 20ms --election-ticks {ELECTION_TICKS}", self.lines[&node]);
        let child = program(&line).spawn().unwrap();
        self.running.insert(node, child);
    }

    fn kill(&mut self) {
        for (_, mut child) in std::mem::take(&mut self.running) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    fn peers(&self) -> String {
        let peers = self.addresses.iter().map(|(node, address)| format!("{node}={address}"));
        peers.collect::<Vec<_>>().join(",")
    }

    fn endpoints(&self) -> String {
        self.addresses.values().cloned().collect::<Vec<_>>().join(",")
    }

    fn client(&self) -> Client {
        Client::new(self.addresses.values().cloned().collect(), client_options())
    }

    /// A client with a session, which repeats writes during elections.
    async fn writer(&self) -> Client {
        let mut client = self.client();
        client.open_session().await.unwrap();
        client
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.kill();
    }
}

fn program(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_server"));
    command.args(line.split_whitespace()).env("RUST_LOG", "error");
    command
}

/// Runs a command that must end with this code. Returns its output and its errors.
#[track_caller]
fn run(line: &str, code: i32) -> (String, String) {
    let output = program(line).output().unwrap();
    let out = String::from_utf8_lossy_owned(output.stdout);
    let err = String::from_utf8_lossy_owned(output.stderr);
    assert_eq!(output.status.code(), Some(code), "{line}\n{out}{err}");
    (out, err)
}

#[track_caller]
fn fails(line: &str, code: i32, words: &str) {
    let (_, err) = run(line, code);
    assert!(err.contains(words), "{line}\n{err}");
}

async fn back_up(endpoints: &str, file: &Path) {
    let (out, err, code) = ctl(&["--endpoints", endpoints, "backup", file.to_str().unwrap()]).await;
    assert_eq!(code, 0, "{out}{err}");
}

async fn put_keys(client: &mut Client, count: usize) {
    for number in 0..count {
        client.put(format!("key {number}"), format!("value {number}")).await.unwrap();
    }
}

async fn assert_keys(client: &mut Client, count: usize) {
    for number in 0..count {
        let found = client.get(format!("key {number}")).await.unwrap().found;
        assert_eq!(found.map(|found| found.value), Some(format!("value {number}").into()));
    }
}

/// The size and the checksum of every file below a directory, and its directories.
fn tree(directory: &Path) -> BTreeMap<PathBuf, Option<(usize, u32)>> {
    let content = |path: PathBuf| {
        let bytes = path.is_file().then(|| fs::read(&path).unwrap());
        (path, bytes.map(|bytes| (bytes.len(), crc32c::crc32c(&bytes))))
    };
    let entries = walkdir::WalkDir::new(directory).min_depth(1).into_iter();
    entries.map(|entry| content(entry.unwrap().into_path())).collect()
}

/// Starts to add a group, which keys with a lease hold up. Returns the lease.
async fn begin_adding(nodes: &Nodes) -> u64 {
    let mut client = nodes.writer().await;
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    for number in 0..30 {
        client.put_with_lease(format!("leased {number}"), "v", lease).await.unwrap();
    }
    let endpoints = nodes.endpoints();
    crate::eventually::eventually("the addition has begun", async || {
        ctl(&["--endpoints", &endpoints, "--timeout", "500ms", "group", "add"]).await;
        (!client.list_groups().await.unwrap().migration.is_empty()).then_some(())
    })
    .await;
    lease
}
