//! Errors of snapshots.

use std::io;
use std::path::{Path, PathBuf};

use super::meta::FilePosition;

/// A snapshot cannot be taken, read, received or installed.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// A file operation failed.
    #[error("{what} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The storage engine failed.
    #[error("{what}: {reason}")]
    Engine {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The storage engine's error message.
        reason: String,
    },
    /// The offered snapshot is invalid, too large, or does not belong to this group.
    #[error("refused the snapshot: {0}")]
    Refused(String),
    /// The bytes differ from those that were announced or written.
    #[error("corrupt snapshot: {0}")]
    Corrupt(String),
    /// A later version of the store wrote the file.
    #[error(
        "read {}: it has format {found}, and this build reads format {known}\n\
         hint: use the version of the server that wrote it", path.display()
    )]
    Format {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
        /// The format of this build.
        known: u32,
    },
    /// Bytes arrived out of order.
    #[error("bytes of {found} came where those of {expected} were next")]
    OutOfOrder {
        /// The position of the next bytes.
        expected: FilePosition,
        /// The position of the received bytes.
        found: FilePosition,
    },
    /// The group receives another snapshot already.
    #[error("another snapshot of the group is being received or installed")]
    Busy,
}

/// For `map_err`: the error of a file operation.
pub(super) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::Io { what, path, source }
}
