//! `recover` keeps whatever is readable, and says what it drops.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use proto::client::Client;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use server::config::RocksdbConfig;
use server::state_machine::{RocksdbStateStore, StateStore};
use tempfile::TempDir;

use super::{Nodes, program, tree};

const KEYS: u64 = 40;
const ACCEPT: &str = "--accept-missing-keys";

fn key(number: u64) -> String {
    format!("key{number:02}")
}

/// Random bytes, which are not compressed and fill a block of a table.
fn value(number: u64) -> Vec<u8> {
    let mut bytes = vec![0; 4_200];
    ChaCha8Rng::seed_from_u64(number).fill(&mut bytes[..]);
    bytes
}

/// The only member of a cluster, with all keys. A snapshot leaves the last ten entries in its log.
struct Member {
    nodes: Nodes,
    client: Client,
    directory: TempDir,
}

impl Member {
    async fn start() -> Member {
        let directory = tempfile::tempdir().unwrap();
        let mut nodes = Nodes::at_free_addresses(&[1]);
        let options = format!("--mode single --set snapshot.entries=100 --peers {}", nodes.peers());
        let data = directory.path().join("1");
        nodes.lines.insert(1, format!("serve --node 1 {options} --data {}", data.display()));
        nodes.start(1);
        let mut client = nodes.writer().await;
        for number in 0..KEYS {
            client.put(key(number), value(number)).await.unwrap();
        }
        Member { nodes, client, directory }
    }

    async fn compact(&mut self) {
        for _ in 0..12 {
            self.client.put("filler", "v").await.unwrap();
        }
        self.client.snapshot(0).await.unwrap();
        self.client.put("filler", "the compaction is durable").await.unwrap();
    }

    /// A copy of its data directory after a kill.
    fn copy(&mut self, name: &str) -> PathBuf {
        self.nodes.kill();
        let paths = ["1", name].map(|name| self.directory.path().join(name));
        assert!(Command::new("cp").arg("-a").args(&paths).status().unwrap().success());
        paths[1].clone()
    }
}

/// Flips a bit of `bytes` in each file below a directory that has them near its start.
fn flip(directory: &Path, bytes: &[u8]) {
    let files = tree(directory).into_keys().filter(|path| path.is_file());
    let files: BTreeMap<u64, PathBuf> =
        files.map(|path| (path.metadata().unwrap().ino(), path)).collect();
    let mut flips = 0;
    for path in files.values() {
        let content = fs::read(path).unwrap();
        if let Some(at) =
            content.windows(bytes.len()).take(1 << 18).position(|found| found == bytes)
        {
            let file = fs::File::options().write(true).open(path).unwrap();
            file.write_all_at(&[content[at] ^ 1], at as u64).unwrap();
            flips += 1;
        }
    }
    assert!(flips > 0);
}

fn flip_values(directory: &Path, numbers: &[u64]) {
    numbers.iter().for_each(|number| flip(directory, &value(*number)[100..116]));
}

struct Recovered {
    missing: Vec<u64>,
    warnings: String,
}

/// None if `recover` refuses. Every key of the result must have its value.
fn recover(survivors: &[&Path], flags: &str) -> Option<Recovered> {
    let into = tempfile::tempdir().unwrap();
    let line = format!("recover {flags} --peers 1=127.0.0.1:1 --into {}", into.path().display());
    let output = program(&line).args(survivors).output().unwrap();
    let warnings = String::from_utf8(output.stderr).unwrap();
    if !output.status.success() {
        assert!(flags.is_empty() && warnings.contains(ACCEPT), "{warnings}");
        return None;
    }
    let state =
        RocksdbStateStore::open(&into.path().join("1/state/0"), &RocksdbConfig::STANDARD).unwrap();
    let is_missing = |number: &u64| {
        let found = state.get(key(*number).as_bytes()).unwrap();
        found.inspect(|found| assert!(found.value == value(*number), "{number}")).is_none()
    };
    Some(Recovered { missing: (0..KEYS).filter(is_missing).collect(), warnings })
}

/// Checks that `recover` needs consent, then lacks exactly these keys, and warns with these words.
#[track_caller]
fn drops(survivors: &[&Path], missing: &[u64], words: &str) {
    let result = recover(survivors, ACCEPT).unwrap();
    assert_eq!(result.missing, missing, "{}", result.warnings);
    assert!(result.warnings.contains(words), "{}", result.warnings);
    assert!(recover(survivors, "").is_none());
}

#[tokio::test]
async fn states_with_different_bad_blocks_complete_each_other() {
    let mut member = Member::start().await;
    member.compact().await;
    let [one, two] = ["a", "b"].map(|name| member.copy(name));
    flip_values(&one.join("state"), &[9, 10, 20]);
    flip_values(&two.join("state"), &[11, 30]);
    let before = tree(&one);
    drops(&[&one], &[9, 10, 20], r#"the keys after "key08" up to "key10""#);
    assert_eq!(tree(&one), before);
    assert_eq!(recover(&[&one, &two], "").unwrap().missing, [0; 0]);
}

#[tokio::test]
async fn an_older_state_fills_a_hole_and_brings_no_other_key_back() {
    let mut member = Member::start().await;
    member.compact().await;
    let older = member.copy("a");
    member.nodes.start(1);
    member.client.delete(key(5)).await.unwrap();
    member.compact().await;
    let newer = member.copy("b");
    flip_values(&newer.join("state"), &[20]);
    drops(&[&older, &newer], &[5], "an older state");
}

#[tokio::test]
async fn tables_are_read_without_their_first_block_or_their_manifest() {
    let mut member = Member::start().await;
    member.compact().await;
    let [one, two] = ["a", "b"].map(|name| member.copy(name));
    flip_values(&one.join("state"), &[0]);
    drops(&[&one], &[0], r#"no intact copy of the keys up to "key00""#);
    let is_manifest = |path: &PathBuf| path.to_string_lossy().contains("MANIFEST");
    tree(&two).into_keys().filter(is_manifest).for_each(|path| fs::remove_file(path).unwrap());
    drops(&[&two], &[], "the tables of a damaged state");
}

#[tokio::test]
async fn a_table_that_cannot_be_opened_is_named() {
    let mut member = Member::start().await;
    member.compact().await;
    let [one, intact] = ["a", "b"].map(|name| member.copy(name));
    // The name of a property in the Properties block.
    flip(&one.join("state"), b"rocksdb.block.based.table");
    drops(&[&one], &Vec::from_iter(0..KEYS), ".sst is dropped whole");
    assert_eq!(recover(&[&one, &intact], "").unwrap().missing, [0; 0]);
}

#[tokio::test]
async fn lost_records_of_a_lease_and_a_session_lose_no_key() {
    let mut member = Member::start().await;
    let lease = member.client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    member.client.put_with_lease(key(3), value(3), lease).await.unwrap();
    member.client.delete(key(4)).await.unwrap();
    member.client.put("last block", value(99)[..200].to_vec()).await.unwrap();
    member.compact().await;
    member.client.put(key(4), value(4)).await.unwrap();
    let data = member.copy("a");
    flip_values(&data.join("state"), &[99]);
    drops(&[&data], &[], "1 leases are lost");
}

#[tokio::test]
async fn a_bad_entry_costs_one_write_also_without_the_promises() {
    let mut member = Member::start().await;
    let data = member.copy("a");
    flip_values(&data.join("log"), &[7]);
    drops(&[&data], &[7], "is in no readable log");
    fs::remove_file(data.join("promises")).unwrap();
    assert_eq!(recover(&[&data], ACCEPT).unwrap().missing, [7]);
}

#[tokio::test]
async fn damaged_small_files_lose_no_key() {
    let mut member = Member::start().await;
    let data = member.copy("a");
    flip(&data, b"incarnation\"");
    drops(&[&data], &[], "no readable meta.json");
    for name in ["meta.json", "shards", "founders"] {
        fs::remove_file(data.join(name)).unwrap();
    }
    drops(&[&data], &[], "no file shards is readable");
}
