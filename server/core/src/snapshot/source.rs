//! The interfaces for sending and receiving a snapshot, and the received snapshot before its
//! installation.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use crate::log_store::LogPosition;
use crate::membership::Configuration;

use super::{FilePosition, SnapshotError, SnapshotMeta};

/// A snapshot that can be read. It never changes, and stays readable while it is held. Calls block.
pub trait SnapshotSource: std::fmt::Debug + Send + Sync {
    /// The last entry that is applied in it.
    fn position(&self) -> LogPosition;

    /// The group's configuration as of that entry.
    fn configuration(&self) -> &Configuration;

    /// Its files with their checksums. The first call reads all of them, which may take long.
    fn describe(&self) -> Result<Arc<SnapshotMeta>, SnapshotError>;

    /// Reads up to `length` bytes of one file.
    fn read(&self, at: FilePosition, length: usize) -> Result<Bytes, SnapshotError>;

    /// The directory with its files; none if it is in memory.
    fn directory(&self) -> Option<PathBuf> {
        None
    }

    /// Reads all its files again, after a reader has found a sign of damage.
    fn check_again(&self) {}

    /// Has a check failed? Then it cannot be read any more, and the next snapshot replaces it.
    fn is_damaged(&self) -> bool {
        false
    }
}

/// The staging area for a group's next snapshot. It has room for one.
pub trait SnapshotStaging: std::fmt::Debug + Send + Sync {
    /// Starts to receive this snapshot, or resumes it if a part is here already. Refuses an invalid
    /// one. Blocks. Returns [`SnapshotError::Busy`] while another one is being received or waits
    /// for its installation.
    fn begin(&self, meta: SnapshotMeta) -> Result<Box<dyn SnapshotSink>, SnapshotError>;
}

/// Receives the bytes of one snapshot, in order. They are kept when the sink is dropped, so that
/// the next one can resume. Calls block.
pub trait SnapshotSink: Send {
    /// The position of the next byte.
    fn position(&self) -> FilePosition;

    /// Writes the next bytes, all of one file. Bytes at another position are refused without an
    /// effect.
    fn write(&mut self, at: FilePosition, data: &[u8]) -> Result<(), SnapshotError>;

    /// Verifies the sizes and checksums of the complete snapshot, and makes it durable. Deletes
    /// everything if a checksum is wrong.
    fn finish(self: Box<Self>) -> Result<ReceivedSnapshot, SnapshotError>;
}

/// A verified snapshot that waits for its installation. If dropped, its data stays until the next one is received.
#[derive(Debug)]
pub struct ReceivedSnapshot {
    meta: Arc<SnapshotMeta>,
    content: Content,
    _lease: Lease,
}

#[derive(Debug)]
enum Content {
    Memory(Bytes),
    Files(PathBuf),
}

impl ReceivedSnapshot {
    pub(super) fn in_memory(meta: Arc<SnapshotMeta>, image: Bytes, lease: Lease) -> Self {
        ReceivedSnapshot { meta, content: Content::Memory(image), _lease: lease }
    }

    pub(super) fn in_directory(meta: Arc<SnapshotMeta>, directory: PathBuf, lease: Lease) -> Self {
        ReceivedSnapshot { meta, content: Content::Files(directory), _lease: lease }
    }

    /// The snapshot's description.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// The image, if it was received into memory.
    pub fn image(&self) -> Result<&Bytes, SnapshotError> {
        match &self.content {
            Content::Memory(image) => Ok(image),
            Content::Files(_) => Err(another_store()),
        }
    }

    /// The directory, if it was received on disk.
    pub(super) fn directory(&self) -> Result<&Path, SnapshotError> {
        match &self.content {
            Content::Memory(_) => Err(another_store()),
            Content::Files(directory) => Ok(directory),
        }
    }
}

fn another_store() -> SnapshotError {
    SnapshotError::Refused("it was received for another kind of store".to_owned())
}

/// An exclusive claim on a group's staging area for incoming snapshots.
#[derive(Debug)]
pub(super) struct Lease(Arc<AtomicBool>);

impl Lease {
    /// Claims the staging area, if it is free.
    pub(super) fn take(taken: &Arc<AtomicBool>) -> Result<Lease, SnapshotError> {
        if taken.swap(true, Ordering::AcqRel) {
            return Err(SnapshotError::Busy);
        }
        Ok(Lease(Arc::clone(taken)))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

/// Refuses bytes that are out of order, empty, or beyond the end of the file.
pub(super) fn check_order(
    meta: &SnapshotMeta,
    expected: FilePosition,
    found: FilePosition,
    length: usize,
) -> Result<FilePosition, SnapshotError> {
    if found != expected {
        return Err(SnapshotError::OutOfOrder { expected, found });
    }
    let length = length as u64;
    if length == 0 || length > meta.bytes_left_in_file(found) {
        return Err(SnapshotError::Refused(format!("{length} bytes at {found} do not fit")));
    }
    Ok(meta.next_byte(FilePosition { offset: found.offset + length, ..found }))
}
