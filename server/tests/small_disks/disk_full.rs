//! A node whose disk fills up, and what becomes of it when there is space again. It keeps no
//! reserve here, so its log meets the full disk; `reserve` tests the reserve.

use std::fs::{self, File};
use std::process::Child;

use proto::client::Client;

use crate::eventually::eventually;
use crate::founding::init;
use crate::loopback::own_address;
use crate::shell_in_namespaces;
use crate::timeouts::client_options;

/// Starts the node on a disk with a file in the way, says how it ended, takes the file away, and
/// starts it again. Arguments: the directory, then the node's command line.
const SCRIPT: &str = r#"
directory=$1
shift
mount -t tmpfs -o size=96m tmpfs "$directory" || exit 1
head -c 41943040 /dev/zero >"$directory/ballast"
"$@"
echo "exit code $?"
rm "$directory/ballast"
exec "$@"
"#;

/// Names the keys, which are written over and over, so that the log grows and the state does not.
const KEYS: usize = 10;
const VALUE_BYTES: usize = 60_000;
/// More than fits on the disk.
const WRITES_MAX: usize = 2_000;

/// Kills all its processes when it is dropped.
struct Machine(Child);

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn client(address: &str) -> Client {
    Client::new(vec![address.to_owned()], client_options())
}

#[tokio::main]
pub(crate) async fn a_full_disk_ends_the_node_and_space_brings_it_back() {
    let directory = tempfile::tempdir().unwrap();
    let (disk, output) = (directory.path().join("disk"), directory.path().join("output"));
    fs::create_dir(&disk).unwrap();
    let address = own_address().to_string();
    let words = File::create(&output).unwrap();
    let _machine = Machine(
        shell_in_namespaces()
            .args([SCRIPT, "sh"])
            .arg(&disk)
            .arg(env!("CARGO_BIN_EXE_server"))
            .args(["serve", "--node=1", "--tick=20ms", "--set=limits.disk-reserve-bytes=0"])
            .arg("--set=limits.request-timeout=30s")
            .arg(format!("--peers=1={address}"))
            .arg("--data")
            .arg(disk.join("data"))
            .env("RUST_LOG", "warn")
            .stdout(words.try_clone().unwrap())
            .stderr(words)
            .spawn()
            .unwrap(),
    );

    init(&address).await;
    let mut writer = client(&address);
    let value = |write: usize| format!("{write:0>VALUE_BYTES$}");
    let mut acknowledged = Vec::new();
    for write in 0..WRITES_MAX {
        if writer.put(format!("k{}", write % KEYS), value(write)).await.is_err() {
            break;
        }
        acknowledged.push(write);
    }
    assert!((100..WRITES_MAX).contains(&acknowledged.len()), "{}", acknowledged.len());

    let said = eventually("the node says why it ends", async || {
        let said = fs::read_to_string(&output).unwrap();
        said.contains("exit code").then_some(said)
    })
    .await;
    assert!(said.contains("exit code 74"), "{said}");
    let errors: Vec<&str> = said.lines().filter(|line| line.contains("ERROR")).collect();
    assert_eq!(errors.len(), 1, "{said}");
    assert!(errors[0].contains("No space left on device") && errors[0].contains("/log/"), "{said}");
    assert!(said.contains("hint: free space") && !said.contains("panicked"), "{said}");

    // Every key holds its last acknowledged value, or the one whose fate is unknown.
    let mut reader = client(&address);
    let in_doubt = acknowledged.len();
    for write in &acknowledged[in_doubt - KEYS..] {
        let read = reader.get(format!("k{}", write % KEYS)).await;
        let said = fs::read_to_string(&output).unwrap();
        let found = read.unwrap_or_else(|error| panic!("{error}: {said}")).found.unwrap().value;
        let is_next = in_doubt % KEYS == write % KEYS && found == value(in_doubt);
        assert!(found == value(*write) || is_next, "{write}");
    }
    reader.put("after", "1").await.unwrap();
}
