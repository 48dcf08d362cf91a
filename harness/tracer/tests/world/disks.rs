//! Programs about disks that fail. The first program uses the disk of a node that never runs, which
//! makes no difference for the disk.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{ErrorKind, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use disk::{DiskConditions, DiskCounters, PowerLoss, Syncs, Unsynced};
use serde::de::DeserializeOwned;
use tracer::requests::{self, DiskRequest, Request};

fn order<T: DeserializeOwned>(order: DiskRequest) -> T {
    requests::send(&Request::Disk(1, order)).unwrap()
}

/// Mounts the disk of node 1, and enters it.
pub(crate) fn enter() {
    let () = order(DiskRequest::Create);
    std::env::set_current_dir(format!("{}/n1/disk", tracer::NODES)).unwrap();
}

pub(crate) fn lose_power(unsynced: Unsynced) -> PowerLoss {
    order(DiskRequest::LosePower(unsynced))
}

/// The files below the current folder, with their content.
fn contents(folder: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), String::from_utf8(fs::read(&path).unwrap()).unwrap());
        }
    }
    found
}

pub(crate) fn sync(path: &str) {
    File::open(path).unwrap().sync_all().unwrap();
}

pub(crate) fn power_loss() {
    enter();
    // Everything here is durable.
    fs::create_dir("folder").unwrap();
    for name in ["overwritten", "appended", "cut", "removed", "moved", "replaced", "mapped"] {
        fs::write(name, "durable").unwrap();
        sync(name);
    }
    fs::write("folder/inside", "durable").unwrap();
    sync("folder/inside");
    let before = contents(Path::new("."));
    assert_eq!(lose_power(Unsynced::Lost), PowerLoss::default());
    assert_eq!(contents(Path::new(".")), before);
    // Nothing here is.
    let mut file = File::options().write(true).open("overwritten").unwrap();
    file.write_at(b"D", 0).unwrap();
    file.seek(SeekFrom::End(0)).unwrap();
    file.write_all(b"!").unwrap();
    let mut file = File::options().append(true).open("appended").unwrap();
    file.write_all(b", and more").unwrap();
    let parts = [std::io::IoSlice::new(b" and"), std::io::IoSlice::new(b" more")];
    assert_eq!(file.write_vectored(&parts).unwrap(), 9);
    File::options().write(true).open("cut").unwrap().set_len(3).unwrap();
    fs::remove_file("removed").unwrap();
    fs::rename("moved", "elsewhere").unwrap();
    fs::write("new", "fleeting").unwrap();
    fs::rename("new", "replaced").unwrap();
    fs::remove_file("folder/inside").unwrap();
    fs::remove_dir("folder").unwrap();
    fs::create_dir("another").unwrap();
    fs::copy("appended", "another/copy").unwrap();
    fs::hard_link("cut", "another/link").unwrap();
    map("mapped");
    assert_eq!(fs::read_to_string("mapped").unwrap(), "Durable");
    assert_eq!(fs::read_to_string("replaced").unwrap(), "fleeting");
    assert_eq!(fs::read_to_string("another/copy").unwrap(), "durable, and more and more");
    assert!(fs::read("folder/inside").is_err() && fs::read("moved").is_err());
    let loss = lose_power(Unsynced::Lost);
    println!("{loss:?}");
    assert!(loss.writes_lost > 5 && loss.names_lost > 8, "{loss:?}");
    assert_eq!(contents(Path::new(".")), before);
    // What is synced stays, and so do the names that were changed before.
    fs::rename("moved", "elsewhere").unwrap();
    let mut file = File::options().append(true).open("appended").unwrap();
    file.write_all(b", synced").unwrap();
    file.sync_data().unwrap();
    file.write_all(b", and not").unwrap();
    let mut file = File::options().append(true).custom_flags(libc::O_DSYNC).open("cut").unwrap();
    file.write_all(b", at once").unwrap();
    lose_power(Unsynced::Lost);
    assert_eq!(fs::read_to_string("appended").unwrap(), "durable, synced");
    assert_eq!(fs::read_to_string("cut").unwrap(), "durable, at once");
    assert!(Path::new("elsewhere").exists() && !Path::new("moved").exists());
}

/// Changes the first byte of a file in memory.
fn map(path: &str) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let access = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: the mapping is new, and one byte of it is written, which the file has.
    unsafe {
        let at =
            libc::mmap(std::ptr::null_mut(), 4096, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
        assert_ne!(at, libc::MAP_FAILED);
        *at.cast::<u8>() = b'D';
        libc::munmap(at, 4096);
    }
}

pub(crate) fn torn_writes() {
    enter();
    let mut lengths = Vec::new();
    for seed in 0..20 {
        fs::write("log", "").unwrap();
        sync("log");
        File::options().write(true).open("log").unwrap().write_all(&[7; 50_000]).unwrap();
        lose_power(Unsynced::Torn(seed));
        let left = fs::read("log").unwrap();
        assert!(left.iter().all(|byte| *byte == 7));
        assert!(left.len().is_multiple_of(4096) || left.len() == 50_000, "{}", left.len());
        lengths.push(left.len());
    }
    println!("{lengths:?}");
    lengths.dedup();
    assert!(lengths.len() > 5);
}

pub(crate) fn set(conditions: DiskConditions) {
    order(DiskRequest::SetConditions(conditions, 7))
}

pub(crate) fn failing_disks() {
    enter();
    fs::write("old", "text").unwrap();
    let file = File::options().read(true).write(true).open("old").unwrap();
    set(DiskConditions { full: true, ..DiskConditions::NONE });
    file.write_all_at(b"TEXT", 0).unwrap();
    assert_eq!(file.write_at(b"more", 4).unwrap_err().kind(), ErrorKind::StorageFull);
    assert_eq!(File::create("new").unwrap_err().kind(), ErrorKind::StorageFull);
    assert_eq!(fs::create_dir("new").unwrap_err().kind(), ErrorKind::StorageFull);
    assert!(!Path::new("new").exists());
    set(DiskConditions { write_errors: 1.0, ..DiskConditions::NONE });
    let error = file.write_at(b"more", 4).unwrap_err();
    assert_eq!(error.raw_os_error(), Some(libc::EIO));
    set(DiskConditions { sync_errors: 1.0, ..DiskConditions::NONE });
    file.write_all_at(b"more", 4).unwrap();
    assert_eq!(file.sync_all().unwrap_err().raw_os_error(), Some(libc::EIO));
    set(DiskConditions { sync_errors: 0.5, ..DiskConditions::NONE });
    let synced: Vec<bool> = (0..20).map(|_| file.sync_all().is_ok()).collect();
    println!("{synced:?}");
    assert!(synced.contains(&true) && synced.contains(&false));
    set(DiskConditions::NONE);
    File::create("new").unwrap();
    let counters: DiskCounters = order(DiskRequest::Counters);
    println!("{counters:?}");
    assert_eq!((counters.refused_full, counters.failed_writes), (3, 1));
    fs::create_dir("data").unwrap();
    fs::write("data/kept", "text").unwrap();
    let () = order(DiskRequest::Remove);
    let node = Path::new(tracer::NODES).join("n1");
    assert_eq!(fs::read_to_string(node.join("data/kept")).unwrap(), "text");
    assert!(!node.join("disk").exists());
}

pub(crate) fn late_syncs() {
    enter();
    let mut file = File::create("log").unwrap();
    let (least, most) = (Duration::from_millis(50), Duration::from_millis(500));
    set(DiskConditions { syncs: Syncs::Slow(least, most), ..DiskConditions::NONE });
    file.write_all(b"before").unwrap();
    let began = Instant::now();
    let other = file.try_clone().unwrap();
    let syncing = thread::spawn(move || other.sync_all());
    thread::sleep(least / 2);
    file.write_all(b", after").unwrap();
    syncing.join().unwrap().unwrap();
    println!("the sync took {:?}", began.elapsed());
    assert!(began.elapsed() >= least && began.elapsed() < most + least);
    lose_power(Unsynced::Lost);
    assert_eq!(fs::read_to_string("log").unwrap(), "before");
    set(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE });
    let file = File::options().append(true).open("log").unwrap();
    let syncing = thread::spawn(move || file.sync_all());
    thread::sleep(Duration::from_secs(3600));
    assert!(!syncing.is_finished());
    set(DiskConditions::NONE);
    syncing.join().unwrap().unwrap();
}
