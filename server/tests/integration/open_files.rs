//! Servers with a low limit of open files.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};

use proto::client::Client;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::eventually::eventually;
use crate::founding::init;
use crate::loopback::own_address;
use crate::timeouts::client_options;

/// The preface of HTTP/2 and an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// A node that is killed when it is dropped.
struct Limited {
    process: Child,
    address: String,
    client: Client,
}

impl Limited {
    /// Starts a node after `ulimit` with these arguments, and waits until it serves.
    async fn start(directory: &Path, ulimit: &str) -> Limited {
        let address = own_address().to_string();
        let process = Command::new("sh")
            .args(["-c", &format!("ulimit {ulimit} && exec \"$@\""), "sh"])
            .args([env!("CARGO_BIN_EXE_server"), "serve", "--node=1"])
            .arg(format!("--peers=1={address}"))
            .arg("--data")
            .arg(directory.join("data"))
            .env("RUST_LOG", "info")
            .stderr(File::create(directory.join("log")).unwrap())
            .spawn()
            .unwrap();
        let client = Client::new(vec![address.clone()], client_options());
        let mut node = Limited { process, address, client };
        init(&node.address).await;
        eventually("the node serves", async || node.client.put("k", "v").await.ok()).await;
        node
    }
}

impl Drop for Limited {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_soft_limit_of_open_files_is_raised() {
    let directory = tempfile::tempdir().unwrap();
    let node = Limited::start(directory.path(), "-S -n 256").await;
    let limits = fs::read_to_string(format!("/proc/{}/limits", node.process.id())).unwrap();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    let soft: u64 = line.split_whitespace().next().unwrap().parse().unwrap();
    assert!(soft > 256, "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_cannot_take_the_files_of_the_storage() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Limited::start(directory.path(), "-n 256").await;
    let mut held = Vec::new();
    for round in 0..8 {
        for _ in 0..40 {
            let mut connection = TcpStream::connect(&node.address).await.unwrap();
            // A connection over the limit may be closed already.
            let _ = connection.write_all(PREFACE).await;
            held.push(connection);
        }
        // A snapshot opens new files.
        node.client.put("k", round.to_string()).await.unwrap();
        node.client.snapshot(0).await.unwrap();
    }
    assert_eq!(node.process.try_wait().unwrap(), None);
    let log = fs::read_to_string(directory.path().join("log")).unwrap();
    assert!(log.contains("each port takes 48 connections instead of 4096"), "{log}");
    assert!(!log.contains("Too many open files"), "{log}");
}
