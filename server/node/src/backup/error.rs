//! Errors of backups, and of the commands that work on data directories.

use std::io;
use std::path::{Path, PathBuf};

use server_core::log_store::LogStoreError;
use server_core::state_machine::{StateMachineError, StateStoreError};

use crate::data_dir::DataDirError;

/// A backup or a data directory cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file system failed.
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },
    /// A file or a directory is not what this program wrote.
    #[error("{} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    /// The surviving data directories have damage that their intact parts cannot make up for.
    #[error("{0}")]
    Survivors(String),
    /// The input is intact, but the request cannot be met.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Log(#[from] LogStoreError),
    #[error(transparent)]
    State(#[from] StateStoreError),
    #[error(transparent)]
    Replay(#[from] StateMachineError),
}

#[cfg(feature = "rocksdb")]
impl BackupError {
    /// Did the storage fail, by damage, a full disk or an I/O error?
    pub fn is_storage_failure(&self) -> bool {
        use io::ErrorKind::{IsADirectory, NotADirectory, NotFound, PermissionDenied};

        match self {
            BackupError::Io { source, .. }
            | BackupError::DataDir(DataDirError::Io { source, .. }) => {
                ![NotFound, PermissionDenied, NotADirectory, IsADirectory].contains(&source.kind())
            }
            BackupError::Refused(_)
            | BackupError::DataDir(DataDirError::Locked { .. } | DataDirError::Format { .. }) => {
                false
            }
            BackupError::Damaged { .. }
            | BackupError::Survivors(_)
            | BackupError::DataDir(_)
            | BackupError::Log(_)
            | BackupError::State(_)
            | BackupError::Replay(_) => true,
        }
    }
}

/// For `map_err`: the error of a file operation.
pub(super) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    let path = path.to_owned();
    move |source| BackupError::Io { what, path, source }
}

#[cfg(feature = "rocksdb")]
pub(super) fn damaged(path: &Path, reason: impl Into<String>) -> BackupError {
    BackupError::Damaged { path: path.to_owned(), reason: reason.into() }
}
