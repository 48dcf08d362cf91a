//! Nodes whose disks are nearly full. The test reaches a disk through `/proc`.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use proto::client::{Client, LIMIT_DISK_RESERVE};
use tempfile::TempDir;

use crate::eventually::eventually;
use crate::filling::{MIB, client, delete, fill, fill_patiently, noise};
use crate::founding::init;
use crate::loopback::own_addresses;
use crate::shell_in_namespaces;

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
    async fn new(node: usize, addresses: &[String], disk_mib: u64) -> Machine {
        let directory = tempfile::tempdir().unwrap();
        let disk = directory.path().join("disk");
        fs::create_dir(&disk).unwrap();
        let output = File::create(directory.path().join("output")).unwrap();
        let peers: Vec<String> =
            addresses.iter().zip(1..).map(|(address, node)| format!("{node}={address}")).collect();
        let shell = shell_in_namespaces()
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
        machine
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

/// Starts a cluster with disks of these sizes, which node 1 leads.
async fn start(disks_mib: &[u64]) -> (Vec<Machine>, Vec<String>) {
    let addresses = own_addresses(disks_mib.len());
    let mut machines = Vec::new();
    for (disk_mib, node) in disks_mib.iter().zip(1..) {
        let mut machine = Machine::new(node, &addresses, *disk_mib).await;
        machine.order("start");
        machines.push(machine);
    }
    if let [alone] = &addresses[..] {
        init(alone).await;
    }
    let mut client = client(&addresses);
    eventually("node 1 leads", async || {
        let _ = client.transfer_leader(0, 1).await;
        client.status().await.ok().filter(|status| status.leader == 1)
    })
    .await;
    (machines, addresses)
}

fn largest_file(directory: &Path) -> u64 {
    let entries =
        walkdir::WalkDir::new(directory).into_iter().flatten().flat_map(|entry| entry.metadata());
    entries.filter(|file| file.is_file()).map(|file| file.len()).max().unwrap_or(0)
}

#[tokio::main]
pub(crate) async fn followers_with_nearly_full_disks_stop_writes_survive_a_restart_and_free_space()
{
    let (mut machines, addresses) = start(&[1_000, 100, 100]).await;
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

#[tokio::main]
pub(crate) async fn an_idle_follower_frees_the_deleted_data_in_its_snapshots() {
    let (mut machines, addresses) = start(&[4_000, 4_000]).await;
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

#[tokio::main]
pub(crate) async fn a_disk_that_another_program_fills_stops_writes_and_a_start_on_it_exits_74() {
    let addresses = own_addresses(1);
    let mut machine = Machine::new(1, &addresses, 64).await;
    machine.add_ballast();
    machine.order("start\nwait");
    machine.says("exit code").await;
    assert!(machine.output().contains("exit code 74"));

    fs::remove_file(machine.on_disk("ballast")).unwrap();
    machine.order("start");
    init(&addresses[0]).await;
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
