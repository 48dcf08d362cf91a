//! The format of backups, and the revisions of new clusters.

use std::fs;
use std::path::Path;

use super::new_cluster::revision_floor;
use super::record::{Counts, Key, Lease, Lock, Page};
use super::*;

fn records() -> Vec<Kind> {
    let cluster = "c".to_owned();
    let page = Page {
        leases: vec![Lease { id: 3, ttl_ms: 9 }],
        locks: vec![Lock { name: "n".into(), lease: 3 }],
        keys: vec![Key { key: "k".into(), value: "v".into(), revision: 4, version: 1, lease: 3 }],
    };
    vec![
        Kind::Header(Header { cluster: cluster.clone(), started: 7, groups: vec![0] }),
        Kind::GroupStart(GroupStart { cluster, revision: 5, ..GroupStart::default() }),
        Kind::Page(page),
        Kind::GroupEnd(Counts { leases: 1, locks: 1, keys: 1 }),
    ]
}

fn write(path: &Path, records: Vec<Kind>) -> Result<Summary, BackupError> {
    let mut writer = BackupWriter::create(path)?;
    records.into_iter().try_for_each(|record| writer.append(record))?;
    writer.finish()
}

/// Backups outlive the version that wrote them.
#[test]
fn the_bytes_of_a_backup_never_change() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    let written = write(&path, records()).unwrap();
    assert_eq!(verify_file(&path).unwrap(), written);
    let hex: String = fs::read(&path).unwrap().iter().map(|byte| format!("{byte:02x}")).collect();
    let frames = [
        "42574241434b555001000000",
        "0a0000000a080a016310071a0100c1643e3f",
        "0700000012050a01631805abad4544",
        "1d0000001a1b0a040803100912050a016e10031a0c0a016b12017618042001280388744412",
        "0800000022060801100118013a6cc009",
        "020000002a00c902c3da",
    ];
    assert_eq!(hex, frames.concat());
}

#[test]
fn every_flipped_bit_every_missing_end_and_an_added_byte_are_damage() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    write(&path, records()).unwrap();
    let good = fs::read(&path).unwrap();
    let flipped = (0..good.len() * 8).map(|bit| {
        let mut bytes = good.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    });
    let cut = (0..good.len()).map(|size| good[..size].to_vec());
    for bytes in flipped.chain(cut).chain([[&good[..], &[0]].concat()]) {
        fs::write(&path, &bytes).unwrap();
        let found = verify_file(&path);
        assert!(matches!(found, Err(BackupError::Damaged { .. })), "{bytes:?}: {found:?}");
    }
}

#[test]
fn a_backup_that_lacks_a_record_leaves_the_earlier_file_alone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    fs::write(&path, "earlier").unwrap();
    for left_out in 0..records().len() {
        let mut records = records();
        records.remove(left_out);
        write(&path, records).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"earlier");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}

#[test]
fn revisions_follow_the_clock_unless_it_is_behind() {
    assert_eq!(revision_floor(70, 1_000), 1_000);
    assert_eq!(revision_floor(1_000, 70), 1_000 + (1 << 32));
}
