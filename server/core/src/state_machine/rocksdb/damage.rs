//! Damage inside RocksDB's tables, which shows only when a block is read.
//!
//! The process that finds damage leaves a note in the group's directory and ends. The next start
//! reads the whole state, and fails if the damage is still there. A snapshot is read whole before it
//! is first sent, so that damage never spreads to a peer. If it is damaged, the next one is read whole
//! when it is taken, which shows whether the state shares the damage.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rocksdb::{DB, ReadOptions};

use super::{RocksdbStateStore, engine};
use crate::cluster_id::ClusterId;
use crate::removal::{self, RemovalReason};
use crate::snapshot::{CheckedSide, SnapshotError, SnapshotToCheck};
use crate::state_machine::StateStoreError;

const NOTE: &str = "DAMAGED";

/// The damage of one group's state, if any was found.
#[derive(Debug)]
pub(super) struct Damage {
    /// None if the directory must not be changed.
    note: Option<PathBuf>,
    found: OnceLock<String>,
}

impl Damage {
    pub(super) fn new(group_directory: &Path) -> Damage {
        Damage { note: Some(group_directory.join(NOTE)), found: OnceLock::new() }
    }

    /// A tracker for a read-only state, which writes no damage note to disk.
    pub(super) fn in_memory() -> Damage {
        Damage { note: None, found: OnceLock::new() }
    }

    /// Remembers an error that means damage.
    pub(super) fn note(&self, error: &StateStoreError) {
        if let StateStoreError::Corrupt(reason) = error
            && self.found.set(reason.clone()).is_ok()
            && let Some(note) = &self.note
            && let Err(error) = removal::create_unfinished(note)
                .and_then(|mut file| file.write_all(reason.as_bytes()))
        {
            tracing::warn!("write {}: {error}", note.display());
        }
    }

    /// Fails if any thread has found damage.
    pub(super) fn check(&self) -> Result<(), StateStoreError> {
        self.found.get().map_or(Ok(()), |reason| Err(StateStoreError::Corrupt(reason.clone())))
    }

    /// Has an earlier process found damage?
    pub(super) fn was_noted(&self) -> bool {
        self.note.as_ref().is_some_and(|note| note.exists())
    }

    /// Removes the note if the state is intact after all.
    pub(super) fn clear_if_intact(&self, db: &DB) -> Result<(), StateStoreError> {
        read_all(db)?;
        let Some(note) = &self.note else { return Ok(()) };
        removal::remove(note, RemovalReason::Replaced).map_err(|error| StateStoreError::Engine {
            what: "delete the note of damage",
            reason: format!("{}: {error}", note.display()),
        })
    }
}

impl RocksdbStateStore {
    /// Makes the next start read the whole state in this directory of a group.
    pub fn note_damage(directory: &Path) {
        Damage::new(directory).note(&StateStoreError::Corrupt("found by the scrub".to_owned()));
    }
}

/// Checks the position and the cluster of a snapshot. The sender also reads every block; the
/// checksums of the files extend that result to the receiver.
pub(super) fn check_snapshot(
    snapshot: SnapshotToCheck<'_>,
    cluster: &ClusterId,
) -> Result<(), SnapshotError> {
    let checked =
        RocksdbStateStore::open_snapshot(snapshot.files, snapshot.position).and_then(|state| {
            state.check_cluster(cluster)?;
            match snapshot.side {
                CheckedSide::Sender => state.verify().map(drop),
                CheckedSide::Receiver => Ok(()),
            }
        });
    checked.map_err(|error| match error {
        StateStoreError::Corrupt(reason) => SnapshotError::Corrupt(reason),
        other => failed_check(&other),
    })
}

/// The error of a snapshot that has failed its check.
pub(super) fn failed_check(error: &StateStoreError) -> SnapshotError {
    SnapshotError::Engine { what: "check a snapshot", reason: error.to_string() }
}

/// Classifies an error of opening a database. RocksDB reports a missing manifest or table as an I/O error.
pub(super) fn open_error(error: &rocksdb::Error) -> StateStoreError {
    if error.as_ref().starts_with("IO error: No such file or directory") {
        return StateStoreError::Corrupt(error.to_string());
    }
    engine("open the state", error)
}

/// Reads every block, which verifies its checksum.
fn read_all(db: &DB) -> Result<(), StateStoreError> {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    let mut records = db.raw_iterator_opt(options);
    records.seek_to_first();
    while records.valid() {
        records.next();
    }
    records.status().map_err(|error| engine("read the whole state", &error))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bytes::Bytes;

    use super::*;
    use crate::command::Versioned;
    use crate::log_store::LogPosition;
    use crate::membership::Configuration;
    use crate::state_machine::RocksdbConfig;
    use crate::state_machine::{Changes, SnapshotStore, StateStore};
    use crate::types::{LogIndex, Term};

    fn open(directory: &Path) -> Result<RocksdbStateStore, StateStoreError> {
        RocksdbStateStore::open(directory, &RocksdbConfig::STANDARD)
    }

    /// A closed state with a snapshot. Returns its only table, which the snapshot shares.
    fn written(directory: &Path) -> PathBuf {
        let applied = LogPosition { index: LogIndex(1), term: Term(1) };
        let mut changes = Changes { applied, ..Changes::default() };
        for key in 0..5_000_u32 {
            let value = Bytes::from(key.to_string());
            let versioned = Versioned { value, revision: 1, version: 1, lease: 0 };
            changes.keys.insert(Bytes::from(key.to_be_bytes().to_vec()), Some(versioned));
        }
        let mut store = open(directory).unwrap();
        store.write(changes).unwrap();
        store.take_snapshot(&Configuration::default()).unwrap();
        let mut paths = fs::read_dir(directory.join("1")).unwrap().map(|file| file.unwrap().path());
        paths.find(|path| path.extension().is_some_and(|extension| extension == "sst")).unwrap()
    }

    fn flip_middle(table: &Path) {
        let mut bytes = fs::read(table).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(table, bytes).unwrap();
    }

    #[test]
    fn a_damaged_table_is_not_sent_and_ends_the_use_of_the_state() {
        let directory = tempfile::tempdir().unwrap();
        flip_middle(&written(directory.path()));
        let mut store = open(directory.path()).unwrap();
        let error = store.snapshots()[0].describe().unwrap_err();
        assert!(error.to_string().contains("checksum"), "{error}");
        let replaced = store.take_snapshot(&Configuration::default());
        std::assert_matches!(replaced, Err(StateStoreError::Corrupt(_)));
        std::assert_matches!(store.write(Changes::default()), Err(StateStoreError::Corrupt(_)));
        drop(store);
        assert!(matches!(open(directory.path()), Err(StateStoreError::Corrupt(_))));
    }

    fn manifest(files: &Path) -> PathBuf {
        files.join(fs::read_to_string(files.join("CURRENT")).unwrap().trim())
    }

    #[test]
    fn a_snapshot_with_damage_of_its_own_is_replaced_before_or_after_its_first_transfer() {
        for was_sent in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            written(directory.path());
            let mut store = open(directory.path()).unwrap();
            let damaged = store.snapshots().remove(0);
            if was_sent {
                damaged.describe().unwrap();
            }
            flip_middle(&manifest(&damaged.directory().unwrap()));
            if was_sent {
                damaged.check_again();
            }
            assert!(damaged.describe().is_err() && damaged.is_damaged());
            let new = store.take_snapshot(&Configuration::default()).unwrap();
            assert_eq!(new.position(), damaged.position());
            drop(damaged);
            new.describe().unwrap();
            assert_eq!(store.snapshots().len(), 1);
            assert!(!directory.path().join(NOTE).exists());
        }
    }

    #[test]
    fn tables_without_the_name_of_their_manifest_are_refused_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        let table = written(directory.path());
        fs::remove_file(directory.path().join("1/CURRENT")).unwrap();
        for _ in 0..2 {
            assert!(matches!(open(directory.path()), Err(StateStoreError::Corrupt(_))));
        }
        assert!(table.exists());
    }

    #[test]
    fn damage_that_a_read_has_found_is_checked_at_the_next_start() {
        let directory = tempfile::tempdir().unwrap();
        let table = written(directory.path());
        flip_middle(&table);
        let store = open(directory.path()).unwrap();
        assert!((0..5_000_u32).any(|key| store.get(&key.to_be_bytes()).is_err()));
        drop(store);
        assert!(matches!(open(directory.path()), Err(StateStoreError::Corrupt(_))));
        flip_middle(&table);
        drop(open(directory.path()).unwrap());
        assert!(!directory.path().join(NOTE).exists());
    }
}
