//! Reads the snapshots of a group and then its state from the disk, a few megabytes at a time.
//!
//! The state is read in a checkpoint, which links to its tables. So a pass has a fixed list of files,
//! and RocksDB's rule against opening a live database twice holds. A damaged snapshot is replaced only
//! if the state is intact, because the two share tables.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::{fs, io};

use rocksdb::DB;
use rocksdb::checkpoint::Checkpoint;

use super::RocksdbStateStore;
use super::checkpoint::DIRECTORY;
use super::damage::open_error;
use crate::medium::{self, Condition};
use crate::removal::{self, RemovalReason};
use crate::snapshot::{GroupDirectory, SnapshotSource};
use crate::state_machine::{ScrubProgress, ScrubStep, ScrubWork, StateStoreError};

/// The scrub pass in progress, if any.
pub(super) type SharedPass = Arc<Mutex<Option<Pass>>>;

/// The remaining work of a scrub pass. It does not keep any snapshot from being deleted.
pub(super) struct Pass {
    /// The directory of the state, which changes when a snapshot is installed.
    state: PathBuf,
    snapshots: Vec<Weak<dyn SnapshotSource>>,
    bad_snapshots: Vec<Weak<dyn SnapshotSource>>,
    checkpoint: Option<Scratch>,
    /// The next record in the last of `snapshots`, or else in the state.
    key: Vec<u8>,
}

/// A directory that is removed when this is dropped.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = removal::remove(&self.0, RemovalReason::Unfinished) {
            tracing::warn!("delete {}: {error}", self.0.display());
        }
    }
}

struct Scrub {
    step: ScrubStep,
    db: Arc<DB>,
    group_directory: PathBuf,
}

impl RocksdbStateStore {
    /// The folder of the scrub's checkpoint in the directory of a group. Every release removes a
    /// folder with this ending at its start.
    pub const SCRUB_FOLDER: &str = "scrub.new";

    pub(super) fn scrub_work(&self, step: ScrubStep) -> ScrubWork {
        let scrub =
            Scrub { step, db: Arc::clone(&self.db), group_directory: self.group.path().to_owned() };
        let new = Pass {
            state: self.group.state(),
            snapshots: self.group.snapshots().iter().map(Arc::downgrade).collect(),
            bad_snapshots: Vec::new(),
            checkpoint: None,
            key: Vec::new(),
        };
        let shared = Arc::clone(&self.scrub_pass);
        Box::new(move || {
            let mut pass = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let progress = scrub.run(pass.get_or_insert(new));
            pass.take_if(|_| progress.is_complete);
            Ok(progress)
        })
    }
}

impl Scrub {
    fn run(&self, pass: &mut Pass) -> ScrubProgress {
        let read = match pass.snapshots.pop() {
            Some(snapshot) => Ok(self.read_snapshot(pass, snapshot)),
            None => self.read_state(pass),
        };
        let unread = ScrubProgress { condition: Condition::Unread, ..ScrubProgress::COMPLETE };
        let read = match GroupDirectory::find_state(&self.group_directory) {
            // A snapshot was installed meanwhile, and these files are being deleted.
            Ok(Some(current)) if current != pass.state => return unread,
            Ok(_) => read,
            Err(error) => Err(error.into()),
        };
        read.unwrap_or_else(|error| {
            let path = self.group_directory.display();
            // With a checkpoint, the error comes from a read and not from a full disk.
            if !error.is_damage() && pass.checkpoint.is_none() {
                tracing::warn!("the scrub skips {path}: {error}");
                return unread;
            }
            tracing::error!("the scrub has found damage in {path}: {error}");
            let condition = if error.is_damage() { Condition::Damaged } else { Condition::Unread };
            ScrubProgress { damaged: 1, condition, ..unread }
        })
    }

    fn read_snapshot(&self, pass: &mut Pass, weak: Weak<dyn SnapshotSource>) -> ScrubProgress {
        let mut key = std::mem::take(&mut pass.key);
        let mut progress = ScrubProgress { is_complete: false, ..ScrubProgress::COMPLETE };
        let snapshot = weak.upgrade().filter(|snapshot| !snapshot.is_damaged());
        let Some((snapshot, files)) =
            snapshot.and_then(|it| it.directory().map(|files| (it, files)))
        else {
            return progress;
        };
        let state = check_manifest(&files).and_then(|()| RocksdbStateStore::open_uncached(&files));
        let state = state.ok().filter(|state| state.applied == snapshot.position());
        match state.and_then(|state| self.read(&state, &mut key).ok()) {
            Some(read) => {
                progress.bytes = read.bytes;
                if !read.is_complete {
                    pass.snapshots.push(weak);
                    pass.key = key;
                }
            }
            None => pass.bad_snapshots.push(weak),
        }
        progress
    }

    fn read_state(&self, pass: &mut Pass) -> Result<ScrubProgress, StateStoreError> {
        let folder = self.group_directory.join(RocksdbStateStore::SCRUB_FOLDER);
        let files = folder.join("files");
        if pass.checkpoint.is_none() {
            let scratch = Scratch(folder);
            fs::create_dir_all(&scratch.0).map_err(failed(&scratch.0))?;
            // No flush: its failure on a full disk would end the node.
            let made = Checkpoint::new(&*self.db)
                .and_then(|it| it.create_checkpoint_with_log_size(&files, u64::MAX));
            made.map_err(|error| open_error(&error))?;
            pass.checkpoint = Some(scratch);
            // A second look, because RocksDB may have begun a new manifest during the first.
            check_manifest(&pass.state).or_else(|_| check_manifest(&pass.state))?;
            read_same_as_cache(&self.group_directory.join("CURRENT"))?;
        }
        let mut progress = self.read(&RocksdbStateStore::open_uncached(&files)?, &mut pass.key)?;
        pass.checkpoint.take_if(|_| self.step.is_short_of_room);
        if progress.is_complete {
            for snapshot in pass.bad_snapshots.iter().filter_map(Weak::upgrade) {
                snapshot.directory().inspect(|files| medium::drop_cache(files));
                // A snapshot that fails this check is replaced.
                snapshot.check_again();
                progress.damaged += u64::from(snapshot.is_damaged());
            }
        }
        Ok(progress)
    }

    /// Reads records from `next` on, and moves `next`. RocksDB verifies the checksum of each block.
    fn read(
        &self,
        state: &RocksdbStateStore,
        next: &mut Vec<u8>,
    ) -> Result<ScrubProgress, StateStoreError> {
        let mut progress = ScrubProgress::COMPLETE;
        state.visit(std::mem::take(next), vec![u8::MAX], |key, value| {
            progress.is_complete = progress.bytes < self.step.bytes_max;
            if progress.is_complete {
                progress.bytes += (key.len() + value.len()) as u64;
            } else {
                *next = key.to_vec();
            }
            Ok(progress.is_complete)
        })?;
        Ok(progress)
    }
}

/// Checks that the manifest and the file that names it are the same on disk as in the page cache, through which RocksDB
/// reads them.
fn check_manifest(files: &Path) -> Result<(), StateStoreError> {
    let landmark = files.join(DIRECTORY.landmark);
    let line = String::from_utf8(read_same_as_cache(&landmark)?).unwrap_or_default();
    let number = line.strip_prefix("MANIFEST-").and_then(|rest| rest.strip_suffix('\n'));
    if number.is_none_or(|number| number.parse::<u64>().is_err()) {
        return Err(StateStoreError::Corrupt(format!("{} names no manifest", landmark.display())));
    }
    read_same_as_cache(&files.join(line.trim_end())).map(drop)
}

/// The content of a file that may grow meanwhile.
fn read_same_as_cache(path: &Path) -> Result<Vec<u8>, StateStoreError> {
    let cached = fs::read(path).map_err(failed(path))?;
    if !medium::read(path).map_err(failed(path))?.starts_with(&cached) {
        return Err(StateStoreError::Corrupt(format!(
            "{} has changed on the disk",
            path.display()
        )));
    }
    Ok(cached)
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> StateStoreError {
    move |error| {
        let reason = format!("{}: {error}", path.display());
        match error.kind() {
            io::ErrorKind::NotFound => StateStoreError::Corrupt(reason),
            _ => StateStoreError::Engine { what: "scrub a state", reason },
        }
    }
}
