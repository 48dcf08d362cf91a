//! Servers as processes: what a kill, a signal and a bad command line do.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use proto::client::Client;
use proto::kv::kv_client::KvClient;
use proto::kv::{PutRequest, RequestContext};
use tonic::transport::Endpoint;

use crate::eventually::eventually;
use crate::founding::init;
use crate::loopback::own_addresses;
use crate::timeouts::{ELECTION_TICKS, client_options};

/// A node in a process of its own, killed when it is dropped.
pub(crate) struct Process(pub(crate) Child);

impl Process {
    pub(crate) fn start(directory: &Path, node: usize, addresses: &[String]) -> Process {
        Process::start_with(directory, node, addresses, &[])
    }

    fn start_with(directory: &Path, node: usize, addresses: &[String], flags: &[&str]) -> Process {
        let peers: Vec<String> =
            addresses.iter().zip(1..).map(|(address, node)| format!("{node}={address}")).collect();
        let child = command()
            .arg(format!("--node={node}"))
            .arg(format!("--peers={}", peers.join(",")))
            .arg("--data")
            .arg(directory.join(node.to_string()))
            .args(["--tick", "20ms"])
            .arg(format!("--election-ticks={ELECTION_TICKS}"))
            .args(flags)
            .stderr(Stdio::inherit())
            .spawn()
            .unwrap();
        Process(child)
    }

    /// SIGTERM, and wait until it is gone.
    pub(crate) async fn terminate(mut self) -> ExitStatus {
        let id = libc::pid_t::try_from(self.0.id()).unwrap();
        // SAFETY: the call touches no memory, and the id is that of a child that is not reaped yet.
        assert_eq!(unsafe { libc::kill(id, libc::SIGTERM) }, 0);
        eventually("the server ends", async || self.0.try_wait().unwrap()).await
    }

    /// SIGKILL, and wait until it is gone.
    fn kill(mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_server"));
    command.arg("serve").env("RUST_LOG", "warn");
    command
}

pub(crate) fn client(addresses: &[String]) -> Client {
    Client::new(addresses.to_vec(), client_options())
}

async fn leader(addresses: &[String]) -> usize {
    let mut client = client(addresses);
    eventually("there is a leader", async || {
        let leader = client.status().await.unwrap().leader as usize;
        (leader != 0).then_some(leader)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_kills() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = own_addresses(3);
    let start = |node| Process::start(directory.path(), node, &addresses);
    let mut processes: Vec<Option<Process>> = (1..=3).map(|node| Some(start(node))).collect();
    let mut client = client(&addresses);
    client.open_session().await.unwrap();
    for round in 0..3 {
        for index in 0..20 {
            client.put(format!("{round}/{index}"), "v").await.unwrap();
        }
        let victim = leader(&addresses).await;
        processes[victim - 1].take().unwrap().kill();
        client.put(format!("{round}/without"), "v").await.unwrap();
        processes[victim - 1] = Some(start(victim));
    }
    // Everyone at once, so that only the disks remember.
    for process in &mut processes {
        process.take().unwrap().kill();
    }
    let _processes: Vec<Process> = (1..=3).map(start).collect();
    for round in 0..3 {
        for index in (0..20).map(|index| index.to_string()).chain(["without".to_owned()]) {
            let read = client.get(format!("{round}/{index}")).await.unwrap();
            assert_eq!(read.found.unwrap().version, 1, "{round}/{index}");
        }
    }
}

/// The log is read again after a kill, and must mean what it meant.
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn another_limit_of_sessions_changes_no_history() {
    for (before, after) in [(3, 30), (30, 3)] {
        let directory = tempfile::tempdir().unwrap();
        let addresses = own_addresses(1);
        let start = |sessions: u64| {
            let limit = format!("--set=limits.sessions={sessions}");
            Process::start_with(directory.path(), 1, &addresses, &[&limit])
        };
        let process = start(before);
        init(&addresses[0]).await;
        let mut client = client(&addresses);
        let session = client.open_session().await.unwrap();
        client.put("k", "old").await.unwrap();
        for _ in 0..10 {
            client.sibling().open_session().await.unwrap();
        }
        // By hand, because the client would open another session.
        let endpoint = Endpoint::from_shared(format!("http://{}", addresses[0])).unwrap();
        let mut raw = KvClient::new(endpoint.connect().await.unwrap());
        let context = Some(RequestContext { session, sequence: 2, no_forward: false });
        let put = PutRequest { context, key: "k".into(), value: "new".into(), lease: 0 };
        let expected = if raw.put(put).await.is_ok() { "new" } else { "old" };
        process.kill();
        let _process = start(after);
        assert_eq!(client.get("k").await.unwrap().found.unwrap().value, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_ends_a_server_well() {
    terminate_and_restart().await;
}

/// A benchmark.
#[test_tiers::tier(full)]
#[tokio::test(flavor = "multi_thread")]
async fn a_signal_ends_a_server_soon_at_full_size() {
    let mut times = Vec::new();
    for _ in 0..5 {
        times.push(terminate_and_restart().await);
    }
    times.sort();
    assert!(times[times.len() / 2] < Duration::from_secs(2), "the median of {times:?}");
}

/// Checks that SIGTERM ends a server with its data intact. Returns the time until it ended.
async fn terminate_and_restart() -> Duration {
    let directory = tempfile::tempdir().unwrap();
    let addresses = own_addresses(1);
    let process = Process::start(directory.path(), 1, &addresses);
    init(&addresses[0]).await;
    let mut client = client(&addresses);
    client.put("k", "v").await.unwrap();
    let started = Instant::now();
    assert_eq!(process.terminate().await.code(), Some(0));
    let time = started.elapsed();
    let _process = Process::start(directory.path(), 1, &addresses);
    assert_eq!(client.get("k").await.unwrap().found.unwrap().value, "v");
    time
}

#[track_caller]
fn fails(arguments: &[&str], code: i32, words: &str) {
    let Output { status, stderr, .. } = command().args(arguments).output().unwrap();
    let stderr = String::from_utf8_lossy(&stderr);
    assert_eq!(status.code(), Some(code), "{stderr}");
    assert!(stderr.contains(words) && !stderr.contains("panicked"), "{stderr}");
}

#[test]
fn a_bad_command_line_exits_254() {
    fails(&[], 254, "--node");
    fails(&["--node=1", "--peers=1"], 254, "NUMBER=HOST:PORT");
    fails(&["--node=2", "--peers=1=127.0.0.1:1"], 254, "not in --peers");
    let ticks = ["--node=1", "--peers=1=127.0.0.1:1", "--election-ticks=2"];
    fails(&ticks, 254, "heartbeat");
    fails(&["--mode=single", "--set=limits.quota-bytes=5", "--print-config"], 254, "at least");
    let quota = ["--node=1", &format!("--peers=1={}", own_addresses(1)[0]), "--storage=memory"];
    fails(&[&quota[..], &["--set=limits.quota-bytes=2000000"]].concat(), 254, "in memory");
}

#[test]
fn a_world_that_does_not_fit_exits_1() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let peers = format!("--peers=1={}", taken.local_addr().unwrap());
    fails(&["--node=1", &peers, "--storage=memory"], 1, "hint: ");
    let peers = format!("--peers=1={}", own_addresses(1)[0]);
    fails(&["--node=1", &peers, "--data=/dev/null/data"], 1, "/dev/null");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_state_is_refused_and_not_served() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = own_addresses(1);
    let process = Process::start(directory.path(), 1, &addresses);
    init(&addresses[0]).await;
    let mut client = client(&addresses);
    client.put("k", "v").await.unwrap();
    client.snapshot(0).await.unwrap();
    process.terminate().await;
    let data = directory.path().join("1");
    let manifests = files_named(&data.join("state"), "MANIFEST");
    assert!(!manifests.is_empty());
    for manifest in manifests {
        fs::write(manifest, "no manifest").unwrap();
    }
    let peers = format!("--peers=1={}", addresses[0]);
    fails(&["--node=1", &peers, "--data", data.to_str().unwrap()], 74, "state");
}

#[test]
fn a_damaged_meta_file_exits_74() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("meta.json"), "{").unwrap();
    let peers = format!("--peers=1={}", own_addresses(1)[0]);
    fails(&["--node=1", &peers, "--data", directory.path().to_str().unwrap()], 74, "meta.json");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_file_that_was_cut_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = own_addresses(1);
    let mut process = Process::start(directory.path(), 1, &addresses);
    init(&addresses[0]).await;
    client(&addresses).put("k", "v").await.unwrap();
    process.0.kill().unwrap();
    process.0.wait().unwrap();
    let data = directory.path().join("1");
    let mut files = files_named(&data.join("log"), "00000001-").into_iter();
    let segment = files.find(|path| path.extension().is_some_and(|it| it == "segment")).unwrap();
    fs::File::options().write(true).open(&segment).unwrap().set_len(100).unwrap();
    let peers = format!("--peers=1={}", addresses[0]);
    fails(&["--node=1", &peers, "--data", data.to_str().unwrap()], 74, "at byte 100");
    assert_eq!(fs::metadata(segment).unwrap().len(), 100);
}

pub(crate) fn files_named(directory: &Path, start: &str) -> Vec<PathBuf> {
    let entries = walkdir::WalkDir::new(directory).into_iter().map(Result::unwrap);
    let named = entries.filter(|entry| entry.file_name().to_str().unwrap().starts_with(start));
    named.map(walkdir::DirEntry::into_path).filter(|path| !path.is_dir()).collect()
}
