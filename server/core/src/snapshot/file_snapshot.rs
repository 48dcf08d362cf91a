//! A snapshot on disk.
//!
//! ```text
//! snapshots/<index>-<term>/META     position and configuration; files with checksums when known
//! snapshots/<index>-<term>/files/   what the storage engine made
//! ```

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;

use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::removal::RemovalReason;
use crate::types::{LogIndex, Term};
use crate::unsynced;

use super::error::io;
use super::files::{
    CheckedSide, Files, SnapshotToCheck, UNFINISHED, list_names, read_if_there, size_and_checksum,
    with_end,
};
use super::{FilePosition, SnapshotError, SnapshotFile, SnapshotMeta, SnapshotSource};

pub(super) const META: &str = "META";
pub(super) const FILES: &str = "files";
/// The name of a snapshot in progress, until its position is known.
const TAKEN: &str = "taken";

/// A snapshot whose files are in a directory of their own.
#[derive(Debug)]
pub(super) struct FileSnapshot {
    directory: PathBuf,
    files: Files,
    position: LogPosition,
    configuration: Configuration,
    /// The cached metadata with the checksums. Locked while the files are read, so that only one thread reads them.
    described: Mutex<Option<Arc<SnapshotMeta>>>,
    /// Must the directory be removed when this is dropped?
    retired: AtomicBool,
    damaged: AtomicBool,
}

/// A snapshot whose files are complete, but that is not valid until `finish` renames it.
pub(super) struct UnfinishedSnapshot {
    files: Files,
    directory: PathBuf,
    meta: SnapshotMeta,
}

impl FileSnapshot {
    /// Starts a snapshot. After a crash it exists only if [`UnfinishedSnapshot::finish`] was
    /// called. `checkpoint` returns the position of its content.
    pub(super) fn take(
        files: &Files,
        snapshots: &Path,
        checkpoint: impl FnOnce(&Path) -> Result<(LogPosition, Configuration), SnapshotError>,
    ) -> Result<UnfinishedSnapshot, SnapshotError> {
        let directory = with_end(&snapshots.join(TAKEN), UNFINISHED);
        files.remove(&directory, RemovalReason::Unfinished)?;
        files.create_directory(&directory)?;
        let (position, configuration) = checkpoint(&directory.join(FILES))?;
        let meta = SnapshotMeta { position, configuration, files: Vec::new() };
        Ok(UnfinishedSnapshot { files: files.clone(), directory, meta })
    }

    /// Opens a snapshot that an earlier process took; `None` if it is incomplete.
    pub(super) fn open(
        files: &Files,
        directory: PathBuf,
    ) -> Result<Option<FileSnapshot>, SnapshotError> {
        let path = directory.join(META);
        let Some(bytes) = read_if_there(&path)? else { return Ok(None) };
        let meta = match SnapshotMeta::from_file(&path, &bytes) {
            Ok(meta) => meta,
            Err(error @ SnapshotError::Format { .. }) => return Err(error),
            Err(error) => {
                tracing::warn!("a snapshot is removed: {error}");
                return Ok(None);
            }
        };
        let complete = Some(meta.position) == directory_position(&directory);
        Ok(complete.then(|| FileSnapshot::new(files, directory, meta)))
    }

    fn new(files: &Files, directory: PathBuf, meta: SnapshotMeta) -> FileSnapshot {
        let (position, configuration) = (meta.position, meta.configuration.clone());
        let described = (!meta.files.is_empty()).then(|| Arc::new(meta));
        FileSnapshot {
            directory,
            files: files.clone(),
            position,
            configuration,
            described: Mutex::new(described),
            retired: AtomicBool::new(false),
            damaged: AtomicBool::new(false),
        }
    }

    /// Removes the directory when the last reference to the snapshot is dropped.
    pub(super) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
    }

    /// Removes a damaged snapshot at once, so that its replacement can take its name.
    pub(super) fn remove_replaced(&self) -> Result<(), SnapshotError> {
        self.files.remove(&self.directory, RemovalReason::Replaced)
    }

    fn note_damage(&self, error: &SnapshotError) {
        tracing::warn!("the snapshot {} is replaced: {error}", self.directory.display());
        self.damaged.store(true, Ordering::Release);
    }

    fn measure_files(&self) -> Result<SnapshotMeta, SnapshotError> {
        let directory = self.directory.join(FILES);
        let mut files = Vec::new();
        for name in list_names(&directory)? {
            let (bytes, crc32c) = size_and_checksum(&directory.join(&name))?;
            files.push(SnapshotFile { name, bytes, crc32c });
        }
        // Later damage shows in the checksums.
        self.files.check_snapshot(SnapshotToCheck {
            files: &directory,
            position: self.position,
            side: CheckedSide::Sender,
        })?;
        let configuration = self.configuration.clone();
        Ok(SnapshotMeta { position: self.position, configuration, files })
    }
}

impl UnfinishedSnapshot {
    /// The last entry in it.
    pub(super) fn position(&self) -> LogPosition {
        self.meta.position
    }

    /// Makes the snapshot valid by renaming it to its final name.
    pub(super) fn finish(self) -> Result<FileSnapshot, SnapshotError> {
        let UnfinishedSnapshot { files, directory: new, meta } = self;
        files.write_whole(&new.join(META), &meta.to_file())?;
        let directory = new.with_file_name(name_of(meta.position));
        files.rename(&new, &directory)?;
        unsynced::assert_durable("snapshots", &directory);
        Ok(FileSnapshot::new(&files, directory, meta))
    }

    /// Removes the snapshot.
    pub(super) fn remove(self) -> Result<(), SnapshotError> {
        self.files.remove(&self.directory, RemovalReason::Unfinished)
    }
}

impl SnapshotSource for FileSnapshot {
    fn position(&self) -> LogPosition {
        self.position
    }

    fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    fn describe(&self) -> Result<Arc<SnapshotMeta>, SnapshotError> {
        let mut described = self.described.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_damaged() {
            return Err(SnapshotError::Corrupt(format!("{} is damaged", self.directory.display())));
        }
        if let Some(meta) = &*described {
            return Ok(Arc::clone(meta));
        }
        let meta = Arc::new(self.measure_files().inspect_err(|error| self.note_damage(error))?);
        self.files.write_whole(&self.directory.join(META), &meta.to_file())?;
        Ok(Arc::clone(described.insert(meta)))
    }

    fn read(&self, at: FilePosition, length: usize) -> Result<Bytes, SnapshotError> {
        let meta = self.describe()?;
        let Some(file) = meta.files.get(at.file) else {
            return Err(SnapshotError::Refused(format!("there is no {at}")));
        };
        let path = self.directory.join(FILES).join(&file.name);
        let left = usize::try_from(meta.bytes_left_in_file(at)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(left)];
        let mut file = File::open(&path).map_err(io("open", &path))?;
        file.seek(SeekFrom::Start(at.offset))
            .and_then(|_| file.read_exact(&mut bytes))
            .map_err(io("read", &path))?;
        Ok(Bytes::from(bytes))
    }

    fn directory(&self) -> Option<PathBuf> {
        Some(self.directory.join(FILES))
    }

    fn check_again(&self) {
        let described = self.described.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_damaged() {
            return;
        }
        match self.measure_files() {
            Ok(found) if described.as_ref().is_none_or(|meta| meta.files == found.files) => {}
            Ok(_) => self.note_damage(&SnapshotError::Corrupt("its files have changed".to_owned())),
            Err(error) => self.note_damage(&error),
        }
    }

    fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Acquire)
    }
}

impl Drop for FileSnapshot {
    fn drop(&mut self) {
        if *self.retired.get_mut() {
            self.files.remove_later(&self.directory);
        }
    }
}

fn name_of(position: LogPosition) -> String {
    format!("{}-{}", position.index, position.term)
}

/// Parses the log position from the name of a snapshot's directory.
pub(super) fn directory_position(directory: &Path) -> Option<LogPosition> {
    let (index, term) = directory.file_name()?.to_str()?.split_once('-')?;
    Some(LogPosition { index: LogIndex(index.parse().ok()?), term: Term(term.parse().ok()?) })
}
