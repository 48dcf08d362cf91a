//! Nodes that reach their quota, or whose disks are nearly full.
//!
//! A disk is a tmpfs in a mount namespace of its node. The test reaches it through `/proc`.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use proto::client::{Client, ClientError, ErrorKind};
use proto::client::{LIMIT_DISK_RESERVE, LIMIT_QUOTA};
use proto::kv::kv_client::KvClient;
use proto::kv::{PutRequest, RequestContext};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tempfile::TempDir;

use crate::ctl::ctl;
use crate::disk_full::namespaces;
use crate::eventually::eventually;
use crate::http::ask;
use crate::loopback::{own_address, own_addresses};
use crate::observability::value;
use crate::overload::{Process, connect};
use crate::skip;
use crate::timeouts::client_options;

const MIB: u64 = 1 << 20;
const VALUE_BYTES: usize = 256 << 10;
/// More than fits on any disk here.
const PUTS_MAX: usize = 1_000;

/// Mounts a disk and obeys orders; `leave N` shrinks the disk to N free bytes.
/// Arguments: the directory, the size, the node's command line.
const SCRIPT: &str = r#"
mount -t tmpfs -o "size=$2" tmpfs "$1" || exit 1
disk=$1
shift 2
echo mounted
while read -r order; do
    case $order in
    start) "$@" & ;;
    kill) kill -9 $!; wait $! ;;
    pause) kill -STOP $!; echo paused ;;
    resume) kill -CONT $! ;;
    wait) wait $!; echo "exit code $?" ;;
    leave*) mount -o "remount,size=$(($(df -B1 --output=used "$disk" | tail -n 1) + ${order#* }))" "$disk" ;;
    esac
done
"#;

/// A node with a small disk. Its processes end when it is dropped.
struct Machine {
    shell: Child,
    directory: TempDir,
}

impl Machine {
    /// None if this machine does not allow it.
    async fn new(node: usize, addresses: &[String], disk_mib: u64) -> Option<Machine> {
        let directory = tempfile::tempdir().unwrap();
        let disk = directory.path().join("disk");
        fs::create_dir(&disk).unwrap();
        let output = File::create(directory.path().join("output")).unwrap();
        let peers: Vec<String> =
            addresses.iter().zip(1..).map(|(address, node)| format!("{node}={address}")).collect();
        let shell = namespaces(&disk)?
            .args([SCRIPT, "sh"])
            .arg(&disk)
            .arg(format!("{disk_mib}m"))
            .args([env!("CARGO_BIN_EXE_server"), "serve", "--election-ticks=20"])
            .arg("--set=limits.request-timeout=10s")
            .arg(format!("--node={node}"))
            .arg(format!("--peers={}", peers.join(",")))
            .arg("--data")
            .arg(disk.join("data"))
            .env("RUST_LOG", "warn")
            .stdin(Stdio::piped())
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap();
        let machine = Machine { shell, directory };
        machine.says("mounted").await;
        Some(machine)
    }

    fn order(&mut self, order: &str) {
        writeln!(self.shell.stdin.as_mut().unwrap(), "{order}").unwrap();
    }

    fn output(&self) -> String {
        fs::read_to_string(self.directory.path().join("output")).unwrap()
    }

    async fn says(&self, words: &str) {
        eventually(words, async || self.output().contains(words).then_some(())).await;
    }

    fn on_disk(&self, name: &str) -> PathBuf {
        let directory = self.directory.path().display();
        format!("/proc/{}/root{directory}/disk/{name}", self.shell.id()).into()
    }

    /// Fills the disk with a file of another program.
    fn add_ballast(&self) {
        let mut file = File::create(self.on_disk("ballast")).unwrap();
        let full = io::copy(&mut io::repeat(0).take(1 << 30), &mut file).unwrap_err();
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = io::stderr().write_all(self.output().as_bytes());
        }
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}

fn client(addresses: &[String]) -> Client {
    Client::new(addresses.to_vec(), client_options())
}

/// Starts a cluster with disks of these sizes, which node 1 leads.
async fn start(disks_mib: &[u64]) -> Option<(Vec<Machine>, Vec<String>)> {
    let addresses = own_addresses(disks_mib.len());
    let mut machines = Vec::new();
    for (disk_mib, node) in disks_mib.iter().zip(1..) {
        let mut machine = Machine::new(node, &addresses, *disk_mib).await?;
        machine.order("start");
        machines.push(machine);
    }
    let mut client = client(&addresses);
    eventually("node 1 leads", async || {
        let _ = client.transfer_leader(0, 1).await;
        client.status().await.ok().filter(|status| status.leader == 1)
    })
    .await;
    Some((machines, addresses))
}

/// A value that cannot be compressed.
fn noise() -> Bytes {
    static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
        let mut value = vec![0; VALUE_BYTES];
        ChaCha8Rng::seed_from_u64(1).fill(&mut value[..]);
        value.into()
    });
    Bytes::clone(&NOISE)
}

/// Puts new keys until so many are written or the cluster is out of space. Returns their number.
async fn fill(client: &mut Client, keys: std::ops::Range<usize>) -> usize {
    let value = noise();
    for key in keys.clone() {
        match client.put(key.to_string(), value.clone()).await {
            Ok(_) => {}
            Err(ClientError::Definite(failure)) if failure.is_out_of_space() => return key,
            Err(error) => panic!("{error}"),
        }
    }
    keys.end
}

/// Writes all these keys. Refusals must end by themselves.
async fn fill_patiently(client: &mut Client, count: usize) {
    let mut written = 0;
    while written < count {
        written = eventually("writes resume", async || {
            Some(fill(client, written..count).await).filter(|reached| *reached > written)
        })
        .await;
    }
}

async fn delete(client: &mut Client, count: usize) {
    for key in 0..count {
        assert!(client.delete(key.to_string()).await.unwrap().previous.is_some(), "{key}");
    }
}

fn largest_file(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => largest_file(&entry.path()),
        Ok(metadata) => metadata.len(),
        Err(_) => 0,
    };
    entries.map(size).max().unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn at_the_quota_only_writes_that_add_data_are_refused_until_keys_are_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let http = own_address();
    let (_process, address) = Process::start(&[
        &format!("--data={}", directory.path().display()),
        &format!("--http={http}"),
        &format!("--set=limits.quota-bytes={}", 4 * MIB),
    ]);
    let mut client = client(std::slice::from_ref(&address));
    client.open_session().await.unwrap();
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    // Overwritten values do not count for long.
    for _ in 0..24 {
        fill_patiently(&mut client, 1).await;
    }
    fill_patiently(&mut client, 15).await;
    let metric = async |name: &str, labels: &[&str]| {
        value(&ask(http, "GET /metrics", b"").await.text(), name, labels).unwrap()
    };
    // The last value takes the live data beyond the quota.
    let last = Bytes::from([noise(), noise().iter().rev().copied().collect()].concat());
    eventually("the last key fits", async || client.put("15", last.clone()).await.ok()).await;
    eventually("the quota is reached", async || {
        (metric("breakwater_writes_refused", &[LIMIT_QUOTA]).await == 1.0).then_some(())
    })
    .await;
    assert_eq!(metric("breakwater_quota_bytes", &[]).await, (4 * MIB) as f64);
    assert!(metric("breakwater_state_bytes", &[]).await >= (4 * MIB) as f64);
    assert!(metric("breakwater_directory_bytes", &["\"log\""]).await > 0.0);
    assert!(metric("breakwater_disk_free_bytes", &[]).await > 0.0);

    let error = client.append("new", "v").await.unwrap_err();
    assert_eq!(error.failure().kind, Some(ErrorKind::LimitExceeded));
    assert_eq!((error.failure().limit(), error.is_indefinite()), (Some(LIMIT_QUOTA), false));
    let context = Some(RequestContext::default());
    let put = PutRequest { context, key: "new".into(), ..PutRequest::default() };
    let status = KvClient::new(connect(&address).await).put(put).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::ResourceExhausted);
    let answer = ask(http, "PUT /v1/kv/new", b"v").await;
    answer.fails(507, "LIMIT_EXCEEDED");
    assert_eq!(answer.json()["limit"]["name"], LIMIT_QUOTA);
    let (out, err, code) = ctl(&["--json", "--endpoints", &address, "put", "new", "v"]).await;
    assert!(code == 1 && err.contains("hint: delete keys"), "{code} {err}");
    assert!(out.contains(r#""limit":"quota-bytes""#), "{out}");

    assert!(client.get("new").await.unwrap().found.is_none());
    client.keep_alive(lease).await.unwrap();
    client.revoke_lease(lease).await.unwrap();
    client.snapshot(0).await.unwrap();
    delete(&mut client, 16).await;
    fill_patiently(&mut client, 14).await;

    // Below the quota, deletes free space too, without further writes.
    client.snapshot(0).await.unwrap();
    delete(&mut client, 14).await;
    eventually("the state shrinks", async || {
        (metric("breakwater_state_bytes", &[]).await < (3 * MIB) as f64).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_with_nearly_full_disks_stop_writes_survive_a_restart_and_free_space() {
    let Some((mut machines, addresses)) = start(&[1_000, 100, 100]).await else {
        return skip::without_mounts(
            "followers_with_nearly_full_disks_stop_writes_survive_a_restart_and_free_space",
        );
    };
    let mut client = client(&addresses);
    client.open_session().await.unwrap();
    let written = fill(&mut client, 0..PUTS_MAX).await;
    assert!((16..400).contains(&written), "{written}");

    machines[1].order("kill");
    machines[1].order("start");
    delete(&mut client, 1).await;
    let mut restarted = self::client(&addresses[1..2]);
    eventually("the follower is back", async || {
        let read = restarted.get_with("0", proto::client::ReadMode::Local).await.ok()?;
        (read.found.is_none() && read.header.revision > written as u64).then_some(())
    })
    .await;
    for key in 1..written {
        assert_eq!(client.delete(key.to_string()).await.unwrap().previous.unwrap().value, noise());
    }
    // More than a disk holds, if the log and the state were not to shrink.
    for _ in 0..6 {
        fill_patiently(&mut client, 32).await;
        delete(&mut client, 32).await;
    }
    for machine in &machines {
        assert!(!machine.output().contains("ERROR"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_follower_frees_the_deleted_data_in_its_snapshots() {
    let Some((mut machines, addresses)) = start(&[4_000, 4_000]).await else {
        return skip::without_mounts("an_idle_follower_frees_the_deleted_data_in_its_snapshots");
    };
    let mut client = client(&addresses[..1]);
    let mut follower = self::client(&addresses[1..]);
    let mut take_snapshot = async |client: &mut Client| {
        let applied = client.status().await.unwrap().applied;
        eventually("the follower has a snapshot of everything", async || {
            follower.snapshot(0).await.ok().filter(|index| *index >= applied)
        })
        .await;
    };
    fill_patiently(&mut client, 32).await;
    take_snapshot(&mut client).await;
    delete(&mut client, 32).await;
    take_snapshot(&mut client).await;
    let state = machines[1].on_disk("data/state");
    assert!(largest_file(&state) > 4 * MIB);

    machines[1].order(&format!("leave {}", 30 * MIB));
    eventually("the files shrink", async || (largest_file(&state) < MIB).then_some(())).await;
    fill_patiently(&mut client, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_another_program_fills_stops_writes_and_a_start_on_it_exits_74() {
    let addresses = own_addresses(1);
    let Some(mut machine) = Machine::new(1, &addresses, 64).await else {
        return skip::without_mounts(
            "a_disk_that_another_program_fills_stops_writes_and_a_start_on_it_exits_74",
        );
    };
    machine.add_ballast();
    machine.order("start\nwait");
    machine.says("exit code").await;
    assert!(machine.output().contains("exit code 74"));

    fs::remove_file(machine.on_disk("ballast")).unwrap();
    machine.order("start");
    let mut client = client(&addresses);
    fill_patiently(&mut client, 2).await;
    // A node that sees the disk half full begins a flush, and would end when that fails.
    machine.order("pause");
    machine.says("paused").await;
    machine.add_ballast();
    machine.order("resume");
    let error = eventually("writes are refused", async || client.put("k", "v").await.err()).await;
    assert_eq!((error.failure().limit(), error.is_indefinite()), (Some(LIMIT_DISK_RESERVE), false));
    assert!(client.get("1").await.unwrap().found.is_some());
    delete(&mut client, 2).await;
    fs::remove_file(machine.on_disk("ballast")).unwrap();
    fill_patiently(&mut client, 1).await;
    assert!(!machine.output().contains("ERROR"));
}
