//! Reads a state and then its snapshots from the disk, a few megabytes at a time.
//!
//! Each step opens the files anew. The open state would answer from its caches, and never reads its
//! manifest again. No file is held between steps, so a slow scrub does not keep space from being freed.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use rocksdb::DB;

use super::damage::Damage;
use super::{RocksdbStateStore, engine};
use crate::snapshot::{GroupDirectory, SnapshotSource};
use crate::state_machine::{ScrubProgress, ScrubStep, ScrubWork, StateStoreError};

pub(super) type SharedCursor = Arc<Mutex<Cursor>>;

/// The place at which the next step begins.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// 0 for the state, then the snapshots, newest first.
    copy: usize,
    key: Vec<u8>,
}

/// The records that a step has read.
#[derive(Debug, Default)]
struct Read {
    bytes: u64,
    /// The first record that is left.
    next_key: Option<Vec<u8>>,
}

struct Scrub {
    step: ScrubStep,
    db: Arc<DB>,
    group_directory: PathBuf,
    snapshots: Vec<Arc<dyn SnapshotSource>>,
    damage: Arc<Damage>,
}

impl RocksdbStateStore {
    pub(super) fn scrub_work(&self, step: ScrubStep) -> ScrubWork {
        let scrub = Scrub {
            step,
            db: Arc::clone(&self.db),
            group_directory: self.group.path().to_owned(),
            snapshots: self.group.snapshots(),
            damage: Arc::clone(&self.damage),
        };
        let cursor = Arc::clone(&self.scrub_cursor);
        Box::new(move || scrub.run(&mut cursor.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

impl Scrub {
    fn run(&self, cursor: &mut Cursor) -> Result<ScrubProgress, StateStoreError> {
        let Cursor { copy, key } = std::mem::take(cursor);
        let mut damaged = 0;
        let read = match copy.checked_sub(1).map(|place| self.snapshots.get(place)) {
            None => match self.read_state(key) {
                Ok(read) => read,
                Err(error) => return self.state_failed(error),
            },
            Some(Some(snapshot)) => self.read_snapshot(&**snapshot, key).unwrap_or_else(|_| {
                // A snapshot that fails this check is replaced.
                snapshot.check_again();
                damaged = u64::from(snapshot.is_damaged());
                Read::default()
            }),
            Some(None) => Read::default(),
        };
        let next = match read.next_key {
            Some(key) => Some(Cursor { copy, key }),
            None => {
                (copy < self.snapshots.len()).then(|| Cursor { copy: copy + 1, key: Vec::new() })
            }
        };
        let is_complete = next.is_none();
        *cursor = next.unwrap_or_default();
        Ok(ScrubProgress { bytes: read.bytes, damaged, is_complete })
    }

    fn read_state(&self, from: Vec<u8>) -> Result<Read, StateStoreError> {
        // Otherwise a compaction could delete a table that the manifest has just named.
        self.db.disable_file_deletions().map_err(|error| engine("keep the tables", &error))?;
        let state = RocksdbStateStore::open_read_only(self.db.path());
        let read = state.and_then(|state| self.read(&state, from));
        self.db.enable_file_deletions().map_err(|error| engine("release the tables", &error))?;
        match GroupDirectory::find_state(&self.group_directory)? {
            // A snapshot was installed meanwhile, and these files are being deleted.
            Some(current) if current != self.db.path() => Ok(Read::default()),
            Some(_) | None => read,
        }
    }

    fn state_failed(&self, error: StateStoreError) -> Result<ScrubProgress, StateStoreError> {
        if !error.is_damage() {
            tracing::warn!("the scrub skips {}: {error}", self.group_directory.display());
            Ok(ScrubProgress::COMPLETE)
        } else if self.step.has_peers {
            self.damage.note(&error);
            Err(error)
        } else {
            Ok(ScrubProgress::unrepaired(&error))
        }
    }

    fn read_snapshot(
        &self,
        snapshot: &dyn SnapshotSource,
        from: Vec<u8>,
    ) -> Result<Read, StateStoreError> {
        match snapshot.directory().filter(|_| !snapshot.is_damaged()) {
            Some(files) => {
                self.read(&RocksdbStateStore::open_snapshot(&files, snapshot.position())?, from)
            }
            None => Ok(Read::default()),
        }
    }

    /// RocksDB verifies the checksum of each block that it reads.
    fn read(&self, state: &RocksdbStateStore, from: Vec<u8>) -> Result<Read, StateStoreError> {
        let mut read = Read::default();
        state.visit(from, vec![u8::MAX], |key, value| {
            if read.bytes >= self.step.bytes_max {
                read.next_key = Some(key.to_vec());
                return Ok(false);
            }
            read.bytes += (key.len() + value.len()) as u64;
            Ok(true)
        })?;
        Ok(read)
    }
}
