//! File operations that a crash or a power loss leaves either complete or undone.

use std::ffi::OsString;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use super::SnapshotError;
use super::error::io;
#[cfg(test)]
use super::fuse::Fuse;
use crate::log_store::LogPosition;
use crate::removal::{self, RemovalReason};
use crate::unsynced::{self, Part, parent};

/// Name suffixes of unfinished files, and of files being removed. A start deletes both kinds.
pub(super) const UNFINISHED: &str = ".new";
pub(super) const REMOVED: &str = ".old";

/// Performs file system changes one step at a time, so that tests can simulate a crash at any step.
#[derive(Debug, Clone, Default)]
pub(super) struct Files {
    #[cfg(test)]
    pub(super) fuse: Option<Arc<Fuse>>,
    pub(super) check: Option<Check>,
}

/// The storage engine's check of the files of a snapshot.
#[derive(Clone)]
pub(super) struct Check(Arc<CheckFn>);

type CheckFn = dyn Fn(SnapshotToCheck<'_>) -> Result<(), SnapshotError> + Send + Sync;

/// The files of a snapshot, and the position that its description names.
#[derive(Debug, Clone, Copy)]
#[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "no engine checks files"))]
pub(crate) struct SnapshotToCheck<'a> {
    pub files: &'a Path,
    pub position: LogPosition,
    pub side: CheckedSide,
}

/// The side of a transfer that checks a snapshot.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CheckedSide {
    Sender,
    Receiver,
}

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Check")
    }
}

/// One change to the file system.
#[derive(Debug, Clone, Copy)]
#[cfg_attr(not(test), expect(dead_code, reason = "only tests look at the steps"))]
pub(super) enum Step<'a> {
    Create(&'a Path),
    Write(&'a Path, &'a [u8]),
    SyncFile(&'a Path),
    SyncDirectory(&'a Path),
    Rename(&'a Path, &'a Path),
    Remove(&'a Path),
}

impl Files {
    #[cfg(feature = "rocksdb")]
    pub(super) fn checking(
        check: impl Fn(SnapshotToCheck<'_>) -> Result<(), SnapshotError> + Send + Sync + 'static,
    ) -> Files {
        Files {
            #[cfg(test)]
            fuse: None,
            check: Some(Check(Arc::new(check))),
        }
    }

    /// Lets the storage engine check the files of a snapshot, if it can.
    pub(super) fn check_snapshot(
        &self,
        snapshot: SnapshotToCheck<'_>,
    ) -> Result<(), SnapshotError> {
        self.check.as_ref().map_or(Ok(()), |check| check.0(snapshot))
    }

    /// Creates a directory that is still there after a power loss.
    pub(super) fn create_directory(&self, path: &Path) -> Result<(), SnapshotError> {
        if path.is_dir() {
            return Ok(());
        }
        let parent = parent(path);
        self.create_directory(parent)?;
        self.step(Step::Create(path))
            .and_then(|()| fs::create_dir(path))
            .map_err(io("create directory", path))?;
        unsynced::mark(path, Part::Name);
        self.sync_directory(parent)
    }

    /// Writes a file atomically: after a crash it is either complete or unchanged.
    pub(super) fn write_whole(&self, path: &Path, bytes: &[u8]) -> Result<(), SnapshotError> {
        let new = with_end(path, UNFINISHED);
        let mut file = removal::create_unfinished(&new).map_err(io("create", &new))?;
        self.append(&mut file, &new, bytes)?;
        self.sync_file(&new)?;
        self.step(Step::Rename(&new, path))
            .and_then(|()| removal::replace(&new, path))
            .map_err(io("move to its place", path))?;
        self.sync_directory(parent(path))
    }

    /// Writes at the end of an open file.
    pub(super) fn append(
        &self,
        file: &mut File,
        path: &Path,
        bytes: &[u8],
    ) -> Result<(), SnapshotError> {
        unsynced::mark(path, Part::Content);
        self.step(Step::Write(path, bytes))
            .and_then(|()| file.write_all(bytes))
            .map_err(io("write", path))
    }

    /// Makes a file's bytes durable.
    pub(super) fn sync_file(&self, path: &Path) -> Result<(), SnapshotError> {
        self.step(Step::SyncFile(path))
            .and_then(|()| unsynced::sync(path))
            .map_err(io("sync", path))
    }

    /// Makes the names in a directory durable.
    pub(super) fn sync_directory(&self, path: &Path) -> Result<(), SnapshotError> {
        self.step(Step::SyncDirectory(path))
            .and_then(|()| unsynced::sync(path))
            .map_err(io("sync directory", path))
    }

    /// Moves a file or a directory to a free name within one file system, durably.
    pub(super) fn rename(&self, from: &Path, to: &Path) -> Result<(), SnapshotError> {
        unsynced::assert_complete("snapshots", from);
        self.step(Step::Rename(from, to))
            .and_then(|()| removal::rename(from, to))
            .map_err(io("move to its place", to))?;
        self.sync_directory(parent(to))
    }

    /// Removes a file, or a directory with all that is in it, if it is there.
    pub(super) fn remove(&self, path: &Path, ground: RemovalReason) -> Result<(), SnapshotError> {
        self.step(Step::Remove(path))
            .and_then(|()| removal::remove(path, ground))
            .map_err(io("remove", path))
    }

    /// Removes a file or directory that was replaced. If that fails, the next start does it.
    pub(super) fn discard(&self, path: &Path) {
        if let Err(error) = self.remove(path, RemovalReason::Replaced) {
            tracing::warn!("{error}; the next start tries again");
        }
    }

    /// Removes a replaced directory without keeping the caller waiting. The next start removes the
    /// rest that a crash leaves.
    pub(super) fn remove_later(&self, path: &Path) {
        let old = with_end(path, REMOVED);
        let renamed =
            self.step(Step::Rename(path, &old)).and_then(|()| removal::rename(path, &old));
        if let Err(error) = renamed {
            tracing::warn!("move {} out of the way: {error}", path.display());
            return;
        }
        let files = self.clone();
        self.remove_in_background(move || files.discard(&old));
    }

    /// Removes files in the background.
    pub(super) fn remove_in_background(&self, remove: impl FnOnce() + Send + 'static) {
        if self.is_stepped() {
            remove();
        } else if let Err(error) = thread::Builder::new().name("remove".into()).spawn(remove) {
            tracing::warn!("start a thread that removes files: {error}; the next start does it");
        }
    }

    #[cfg(test)]
    fn is_stepped(&self) -> bool {
        self.fuse.is_some()
    }

    #[cfg(not(test))]
    fn is_stepped(&self) -> bool {
        false
    }

    #[cfg(test)]
    fn step(&self, step: Step<'_>) -> io::Result<()> {
        self.fuse.as_ref().map_or(Ok(()), |fuse| fuse.count_step_or_fail(step))
    }

    #[cfg(not(test))]
    fn step(&self, _step: Step<'_>) -> io::Result<()> {
        Ok(())
    }
}

/// The names in a directory, in order; none if it does not exist.
pub(super) fn list_names(directory: &Path) -> Result<Vec<String>, SnapshotError> {
    let list = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        list => list.map_err(io("list", directory))?,
    };
    let mut names = Vec::new();
    for entry in list {
        let name = entry.map_err(io("list", directory))?.file_name();
        let name = name.into_string().map_err(|name| {
            let path = directory.join(name);
            SnapshotError::Corrupt(format!("{} is not a file of this program", path.display()))
        })?;
        names.push(name);
    }
    names.sort();
    Ok(names)
}

/// The content of a file, if it exists.
pub(super) fn read_if_there(path: &Path) -> Result<Option<Vec<u8>>, SnapshotError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io("read", path)(error)),
    }
}

/// Size and CRC-32C of a file.
pub(super) fn size_and_checksum(path: &Path) -> Result<(u64, u32), SnapshotError> {
    const BUFFER_BYTES: usize = 1 << 20;
    let mut file = File::open(path).map_err(io("open", path))?;
    let mut buffer = vec![0; BUFFER_BYTES];
    let (mut bytes, mut crc32c) = (0, 0);
    loop {
        let read = io::Read::read(&mut file, &mut buffer).map_err(io("read", path))?;
        if read == 0 {
            return Ok((bytes, crc32c));
        }
        bytes += read as u64;
        crc32c = crc32c::crc32c_append(crc32c, &buffer[..read]);
    }
}

/// The path with a suffix.
pub(super) fn with_end(path: &Path, end: &str) -> PathBuf {
    let mut path = OsString::from(path);
    path.push(end);
    PathBuf::from(path)
}
