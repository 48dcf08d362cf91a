//! The directory of one group's state and snapshots, and the atomic replacement of the state.
//!
//! ```text
//! CURRENT                     which directory has the state, and which snapshot it came from
//! <number>/                   the state: a directory of the storage engine
//! snapshots/<index>-<term>/   snapshots that were taken here
//! incoming/                   a snapshot that is being received
//! ```
//!
//! An installation moves the received files to a directory with a new number, opens it, and then
//! writes CURRENT, which makes it effective. The next start removes everything that a crash left
//! behind besides the state that CURRENT names.

#[cfg(feature = "rocksdb")]
mod copies;
#[cfg(feature = "rocksdb")]
mod inspect;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message;

use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::removal::RemovalReason;
use crate::types::{LogIndex, Term};
use crate::unsynced;

#[cfg(feature = "rocksdb")]
pub(crate) use self::copies::FileUse;
use super::file_snapshot::FileSnapshot;
use super::files::{Files, REMOVED, UNFINISHED, list_names, read_if_there};
use super::retained::Retained;
use super::sealed::{Kind, seal, unseal};
use super::staging::FileStaging;
use super::{ReceivedSnapshot, SnapshotError, SnapshotLimits, SnapshotSource, SnapshotStaging};

const CURRENT: &str = "CURRENT";
const SNAPSHOTS: &str = "snapshots";
const INCOMING: &str = "incoming";

/// The storage engine's functions that a group's directory needs.
#[derive(Debug, Clone, Copy)]
pub struct DirectoryOptions {
    /// Limits on received snapshots.
    pub limits: SnapshotLimits,
    /// The name of a file that every checkpoint of the engine has. A snapshot without it is refused.
    pub landmark: &'static str,
}

/// The directory of one group's state and snapshots.
#[derive(Debug)]
pub struct GroupDirectory {
    path: PathBuf,
    files: Files,
    current: Current,
    kept: Arc<Mutex<Kept>>,
    staging: FileStaging,
}

/// The retained snapshots of a group's current state.
#[derive(Debug)]
struct Kept {
    /// The number of the state directory that the snapshots were taken from.
    state: u64,
    snapshots: Retained<FileSnapshot>,
}

/// Takes one snapshot at a time, possibly on another thread, of the state as of this value's creation or later.
#[derive(Debug)]
pub struct SnapshotTaker {
    directory: PathBuf,
    files: Files,
    state: u64,
    kept: Arc<Mutex<Kept>>,
    /// The snapshots that the new one replaces.
    damaged: Vec<Arc<FileSnapshot>>,
}

/// The content of the file CURRENT.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Current {
    /// The directory of the state.
    #[prost(uint64, tag = "1")]
    directory: u64,
    /// The index of the snapshot that it came from, or 0.
    #[prost(uint64, tag = "2")]
    installed_index: u64,
    /// The term of that entry.
    #[prost(uint64, tag = "3")]
    installed_term: u64,
}

impl Current {
    const FIRST: Current = Current { directory: 1, installed_index: 0, installed_term: 0 };

    fn installed(&self) -> Option<LogPosition> {
        let (index, term) = (self.installed_index, self.installed_term);
        (index > 0).then_some(LogPosition { index: LogIndex(index), term: Term(term) })
    }
}

/// The directory of a state that was replaced. Removed by [`Self::remove`] once it is closed, by
/// [`Self::remove_with`], or by the next start.
#[derive(Debug)]
#[must_use = "it takes up space until it is removed"]
pub struct OldState {
    path: PathBuf,
    files: Files,
}

impl OldState {
    /// Removes it, in the background.
    pub fn remove(self) {
        self.remove_with(());
    }

    /// Closes the state and removes it, in the background.
    pub(crate) fn remove_with(self, state: impl Send + 'static) {
        self.files.clone().remove_in_background(move || {
            drop(state);
            self.files.discard(&self.path);
        });
    }
}

impl GroupDirectory {
    /// Opens the directory, creates it if it is missing, and removes what a crash left.
    pub fn open(path: &Path, options: DirectoryOptions) -> Result<GroupDirectory, SnapshotError> {
        GroupDirectory::open_with(Files::default(), path, options)
    }

    /// Like [`Self::open`]. The files of a snapshot must pass `check` before they are first sent,
    /// and when they were received.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn open_checked(
        path: &Path,
        options: DirectoryOptions,
        check: impl Fn(super::SnapshotToCheck<'_>) -> Result<(), SnapshotError> + Send + Sync + 'static,
    ) -> Result<GroupDirectory, SnapshotError> {
        GroupDirectory::open_with(Files::checking(check), path, options)
    }

    pub(super) fn open_with(
        files: Files,
        path: &Path,
        options: DirectoryOptions,
    ) -> Result<GroupDirectory, SnapshotError> {
        files.create_directory(path)?;
        let current = read_or_create(&files, path)?;
        for name in list_names(path)? {
            let foreign_state = name.parse::<u64>().is_ok_and(|it| it != current.directory);
            let left_over = foreign_state || name.ends_with(UNFINISHED) || name.ends_with(REMOVED);
            if left_over {
                // When one process closes a state and opens it again, the thread that closes a
                // replaced state may still be writing to its directory.
                files.discard(&path.join(name));
            }
        }
        let installed = current.installed();
        let snapshots = open_snapshots(&files, &path.join(SNAPSHOTS), installed)?;
        let staging = FileStaging {
            directory: path.join(INCOMING),
            files: files.clone(),
            limits: options.limits,
            landmark: options.landmark,
            taken: Arc::default(),
        };
        staging.clear_unless_after(installed)?;
        let kept = Arc::new(Mutex::new(Kept { state: current.directory, snapshots }));
        Ok(GroupDirectory { path: path.to_owned(), files, current, kept, staging })
    }

    /// The directory of the group.
    #[cfg(feature = "rocksdb")]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of the state. It exists, and is empty at first.
    pub fn state(&self) -> PathBuf {
        self.path.join(self.current.directory.to_string())
    }

    /// The position of the last installed snapshot, if any. After a crash between the installation
    /// and the reset of the log, the old log is too short or has other entries. This position
    /// distinguishes that case from a log that was lost.
    pub fn installed_position(&self) -> Option<LogPosition> {
        self.current.installed()
    }

    /// The snapshots that were taken here and are kept, newest first.
    pub fn snapshots(&self) -> Vec<Arc<dyn SnapshotSource>> {
        lock(&self.kept).newest_first()
    }

    /// Sets how many snapshots are retained; the default is [`super::SNAPSHOTS_RETAINED`].
    pub fn keep_snapshots(&mut self, count: usize) {
        let surplus = lock(&self.kept).snapshots.set_limit(count);
        surplus.iter().for_each(|snapshot| snapshot.retire());
    }

    /// Gives up the snapshots that were taken here.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn drop_snapshots(&self) {
        let surplus = lock(&self.kept).snapshots.take_all();
        surplus.iter().for_each(|snapshot| snapshot.retire());
    }

    /// A handle that takes a snapshot later.
    pub fn snapshot_taker(&self) -> SnapshotTaker {
        let kept = lock(&self.kept);
        let damaged = kept.snapshots.newest_first().filter(|snapshot| snapshot.is_damaged());
        SnapshotTaker {
            damaged: damaged.cloned().collect(),
            directory: self.path.join(SNAPSHOTS),
            files: self.files.clone(),
            state: self.current.directory,
            kept: Arc::clone(&self.kept),
        }
    }

    /// Takes a snapshot. `checkpoint` creates the given directory durably. Snapshots beyond the
    /// number that is kept are removed when their last reader has finished.
    pub fn take(
        &mut self,
        position: LogPosition,
        configuration: Configuration,
        checkpoint: impl FnOnce(&Path) -> Result<(), SnapshotError>,
    ) -> Result<Arc<dyn SnapshotSource>, SnapshotError> {
        if let Some(newest) = lock(&self.kept).newest_first().into_iter().next()
            && newest.position() == position
            && !newest.is_damaged()
        {
            return Ok(newest);
        }
        let kept =
            self.snapshot_taker().take(|to| checkpoint(to).map(|()| (position, configuration)))?;
        Ok(kept.into_iter().next().expect("the one that was taken is kept"))
    }

    /// The staging area for snapshots of this group, usable from any thread.
    pub fn staging(&self) -> Arc<dyn SnapshotStaging> {
        Arc::new(self.staging.clone())
    }

    /// Replaces the state. `open` opens the new directory, and may still refuse it; then the old
    /// state stays. After any other error the process must end: which state is current is only
    /// known when CURRENT is read again.
    ///
    /// The snapshots that were taken here are given up: the log that follows them is gone.
    pub fn install<T, E: From<SnapshotError>>(
        &mut self,
        received: ReceivedSnapshot,
        open: impl FnOnce(&Path) -> Result<T, E>,
    ) -> Result<(T, OldState), E> {
        let old = OldState { path: self.state(), files: self.files.clone() };
        let position = received.meta().position;
        let current = Current {
            directory: self.current.directory + 1,
            installed_index: position.index.0,
            installed_term: position.term.0,
        };
        let new = self.path.join(current.directory.to_string());
        self.files.remove(&new, RemovalReason::Unfinished)?;
        self.files.rename(received.directory()?, &new)?;
        let opened = match open(&new) {
            Ok(opened) => opened,
            Err(error) => {
                self.files.remove(&new, RemovalReason::Unfinished)?;
                return Err(error);
            }
        };
        self.files.write_whole(&self.path.join(CURRENT), &seal(Kind::Current, &current))?;
        self.current = current;
        let surplus = {
            let mut kept = lock(&self.kept);
            kept.state = current.directory;
            kept.snapshots.take_all()
        };
        surplus.iter().for_each(|snapshot| snapshot.retire());
        self.staging.clear()?;
        // The caller removes the old state, and resets the log.
        unsynced::assert_durable("snapshots", &new);
        unsynced::assert_durable("snapshots", &self.path.join(CURRENT));
        Ok((opened, old))
    }
}

impl SnapshotTaker {
    /// Does the new snapshot replace a damaged one? Then the caller checks the checkpoint.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn replaces_damaged(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Takes a snapshot. `checkpoint` creates the given directory durably, and returns the last
    /// entry in it with the configuration as of that entry. Snapshots beyond the number that is
    /// kept are removed when their last reader has finished. Returns all that are kept, newest
    /// first.
    pub fn take(
        self,
        checkpoint: impl FnOnce(&Path) -> Result<(LogPosition, Configuration), SnapshotError>,
    ) -> Result<Vec<Arc<dyn SnapshotSource>>, SnapshotError> {
        let unfinished = FileSnapshot::take(&self.files, &self.directory, checkpoint)?;
        let mut kept = lock(&self.kept);
        if kept.state != self.state {
            unfinished.remove()?;
            let reason = "the state was replaced while its snapshot was taken".to_owned();
            return Err(SnapshotError::Refused(reason));
        }
        for damaged in &self.damaged {
            damaged.remove_replaced()?;
            kept.snapshots.forget(damaged);
        }
        let newest = kept.snapshots.newest_first().next();
        if newest.is_some_and(|newest| newest.position() == unfinished.position()) {
            unfinished.remove()?;
        } else {
            let surplus = kept.snapshots.add(Arc::new(unfinished.finish()?));
            surplus.iter().for_each(|snapshot| snapshot.retire());
        }
        Ok(kept.newest_first())
    }
}

impl Kept {
    fn newest_first(&self) -> Vec<Arc<dyn SnapshotSource>> {
        let snapshots = self.snapshots.newest_first();
        snapshots.map(|it| Arc::clone(it) as Arc<dyn SnapshotSource>).collect()
    }
}

fn lock(kept: &Mutex<Kept>) -> MutexGuard<'_, Kept> {
    kept.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads CURRENT, and checks that its state is there. None in a directory that never had a state.
fn read_current(directory: &Path) -> Result<Option<Current>, SnapshotError> {
    let path = directory.join(CURRENT);
    let Some(bytes) = read_if_there(&path)? else {
        // CURRENT is written before any state, so a state without it means damage.
        if list_names(directory)?.iter().any(|name| name.parse::<u64>().is_ok()) {
            let reason = format!("{} is missing, but there is a state", path.display());
            return Err(SnapshotError::Corrupt(reason));
        }
        return Ok(None);
    };
    let current: Current = unseal(Kind::Current, &path, &bytes)?;
    let state = directory.join(current.directory.to_string());
    if current != Current::FIRST && !state.is_dir() {
        let reason = format!("{} names {}, which is missing", path.display(), state.display());
        return Err(SnapshotError::Corrupt(reason));
    }
    Ok(Some(current))
}

fn read_or_create(files: &Files, directory: &Path) -> Result<Current, SnapshotError> {
    let found = read_current(directory)?;
    let current = found.unwrap_or(Current::FIRST);
    if found.is_none() {
        files.write_whole(&directory.join(CURRENT), &seal(Kind::Current, &current))?;
    }
    files.create_directory(&directory.join(current.directory.to_string()))?;
    Ok(current)
}

/// Opens the complete snapshots in this directory that are no older than the state, and removes everything else.
fn open_snapshots(
    files: &Files,
    directory: &Path,
    installed: Option<LogPosition>,
) -> Result<Retained<FileSnapshot>, SnapshotError> {
    let mut found = Vec::new();
    for name in list_names(directory)? {
        let path = directory.join(name);
        match FileSnapshot::open(files, path.clone())? {
            Some(snapshot) if Some(snapshot.position()) >= installed => found.push(snapshot),
            Some(_) | None => files.remove(&path, RemovalReason::Replaced)?,
        }
    }
    found.sort_by_key(FileSnapshot::position);
    Ok(found.into_iter().collect())
}
