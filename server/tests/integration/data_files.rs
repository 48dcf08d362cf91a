//! The permissions, formats and checks of the files in a data directory.

use std::fs;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::process::Command;

use crate::ctl::ctl;
use crate::damage::{directory, files_ending};
use crate::eventually::eventually;
use crate::founding::init;
use crate::loopback::own_addresses;
use crate::observability::{metrics, value};
use crate::processes::{Process, client, files_named};
use crate::repair::{compacted, flip, offline};

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_can_read_a_data_directory() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = own_addresses(1);
    let process = Process::start(directory.path(), 1, &addresses);
    init(&addresses[0]).await;
    client(&addresses).put("k", "v").await.unwrap();
    process.terminate().await;
    let data = directory.path().join("1");
    for path in files_named(&data, "").into_iter().chain([data]) {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{}", path.display());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_ends_a_start_that_waits_for_the_disk() {
    let directory = tempfile::tempdir().unwrap();
    let meta = directory.path().join("1/meta.json");
    fs::create_dir(directory.path().join("1")).unwrap();
    assert!(Command::new("mkfifo").arg(&meta).status().unwrap().success());
    let process = Process::start(directory.path(), 1, &own_addresses(1));
    let _silent_writer = eventually("the node reads the file", async || {
        fs::File::options().write(true).custom_flags(libc::O_NONBLOCK).open(&meta).ok()
    })
    .await;
    assert_eq!(process.terminate().await.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_command_version_is_reported_and_does_not_finish_an_upgrade() {
    let mut cluster = compacted(1).await;
    cluster.stop(1).await;
    let data = directory(&cluster, 1);
    // The release with command version 1 writes neither file.
    for name in ["promises", "command-version"] {
        fs::remove_file(data.join(name)).unwrap();
    }
    cluster.restart(1).await;
    cluster.stop(1).await;
    let file = data.join("command-version");
    let intact = fs::read_to_string(&file).unwrap();
    flip(&file, |_| Some(15));
    let (code, text) = offline("verify", &cluster, &[1]);
    cluster.restart(1).await;
    assert_eq!(fs::read_to_string(&file).unwrap(), intact);
    assert!(code == Some(74) && text.contains("command-version"), "{text}");
    assert_eq!(value(&metrics(&cluster, 1), "breakwater_command_version", &[]), Some(1.0));
    let (_, warning, _) =
        ctl(&["--endpoints", &cluster.address(1), "--timeout", "30s", "status"]).await;
    assert!(warning.contains("command version 1"), "{warning}");
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_finds_damage_in_each_block_of_a_table() {
    let mut cluster = compacted(1).await;
    cluster.stop(1).await;
    let table = files_ending(&directory(&cluster, 1).join("state/0/1"), ".sst").remove(0);
    // A filter has at least 64 bytes, and lies behind the data in the first half of a small table.
    for place in (0..fs::read(&table).unwrap().len() / 2).step_by(64) {
        flip(&table, |_| Some(place));
        let (code, text) = offline("verify", &cluster, &[1]);
        assert_eq!(code, Some(74), "byte {place}: {text}");
        flip(&table, |_| Some(place));
    }
}

/// A table ends with a footer of 53 bytes: the kind of checksum, 40 bytes, the format, and a magic
/// number (`table/format.cc` of RocksDB).
#[tokio::test(flavor = "multi_thread")]
async fn tables_have_the_format_that_all_releases_read() {
    const XXH3: u8 = 4;
    let cluster = compacted(1).await;
    let table =
        fs::read(&files_ending(&directory(&cluster, 1).join("state/0/1"), ".sst")[0]).unwrap();
    let footer = table.last_chunk::<53>().unwrap();
    assert_eq!((footer[0], &footer[41..45]), (XXH3, &7_u32.to_le_bytes()[..]));
}
