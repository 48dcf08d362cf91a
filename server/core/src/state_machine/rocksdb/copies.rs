//! Looks at the directory of a group before it is opened, and finds intact copies in damaged ones.

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};

use super::RocksdbStateStore;
use super::checkpoint::DIRECTORY;
use super::damage::Damage;
use crate::cluster_id::ClusterId;
use crate::log_store::LogPosition;
use crate::snapshot::{FileUse, GroupDirectory};
use crate::state_machine::{StateStore, StateStoreError};
use crate::types::{GroupId, LogIndex};

const TABLE: &str = ".sst";

/// A state or a snapshot that was read whole.
#[derive(Debug)]
pub struct IntactCopy {
    files: PathBuf,
    pub applied: LogPosition,
}

impl RocksdbStateStore {
    /// The last entry in the state of this group's directory. Changes nothing. Reads the whole state
    /// if an earlier process has found damage.
    pub fn read_last_applied(
        directory: &Path,
        cluster: &ClusterId,
        group: GroupId,
    ) -> Result<LogIndex, StateStoreError> {
        let Some(files) = GroupDirectory::find_state(directory)? else { return Ok(LogIndex(0)) };
        if !is_created(&files)? {
            return Ok(LogIndex(0));
        }
        let state = RocksdbStateStore::open_read_only(&files)?;
        state.check_owner(cluster, group)?;
        if Damage::new(directory).was_noted() {
            state.verify()?;
        }
        Ok(state.applied().index)
    }

    /// Does the directory of a group have a database, even an empty database?
    pub fn exists(directory: &Path) -> Result<bool, StateStoreError> {
        GroupDirectory::find_state(directory)?.map_or(Ok(false), |files| is_created(&files))
    }

    /// Does the directory of a group have a table, of a state or of a snapshot?
    pub(crate) fn has_data(directory: &Path) -> Result<bool, StateStoreError> {
        let copies = GroupDirectory::state_and_snapshot_paths(directory)?;
        copies.iter().try_fold(false, |has_data, files| Ok(has_data || has_table(files)?))
    }

    /// The newest intact copy in these directories of a group, if it has the entry `least`.
    pub fn intact_copy(
        directories: &[PathBuf],
        least: LogIndex,
    ) -> Result<Option<IntactCopy>, StateStoreError> {
        let mut copies = Vec::new();
        for directory in directories {
            for files in GroupDirectory::state_and_snapshot_paths(directory)? {
                let applied = RocksdbStateStore::open_read_only(&files).map(|copy| copy.applied());
                let applied = applied.ok().filter(|applied| applied.index >= least);
                copies.extend(applied.map(|applied| IntactCopy { files, applied }));
            }
        }
        copies.sort_by_key(|copy| Reverse(copy.applied));
        Ok(copies.into_iter().find(|copy| read_whole(&copy.files).is_ok()))
    }
}

impl IntactCopy {
    pub(crate) fn lacks_identity(&self) -> bool {
        super::cluster::lacks_identity(&self.files)
    }

    /// Creates the directory of a group with this state.
    pub fn create_directory(&self, to: &Path) -> Result<(), StateStoreError> {
        let use_of = |name: &str| match name {
            _ if name.ends_with(TABLE) => FileUse::Shared,
            _ if name == DIRECTORY.landmark || name.starts_with("MANIFEST") => FileUse::Changed,
            _ => FileUse::Unneeded,
        };
        Ok(GroupDirectory::create_installed(&self.files, self.applied, to, use_of)?)
    }
}

/// Reads a state or a checkpoint from the disk, and not from the cache of an open state.
pub(super) fn read_whole(files: &Path) -> Result<(), StateStoreError> {
    RocksdbStateStore::open_read_only(files)?.verify().map(drop)
}

/// Has RocksDB created a database in this directory? Without the name of its manifest it would create
/// one anew, and delete the tables.
pub(super) fn is_created(files: &Path) -> Result<bool, StateStoreError> {
    let landmark = files.join(DIRECTORY.landmark);
    let is_created = landmark.try_exists().map_err(|error| unreadable(files, &error))?;
    if !is_created && has_table(files)? {
        let reason = format!("{} is missing, but there are tables", landmark.display());
        return Err(StateStoreError::Corrupt(reason));
    }
    Ok(is_created)
}

fn has_table(files: &Path) -> Result<bool, StateStoreError> {
    for entry in fs::read_dir(files).map_err(|error| unreadable(files, &error))? {
        let name = entry.map_err(|error| unreadable(files, &error))?.file_name();
        if name.to_string_lossy().ends_with(TABLE) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn unreadable(files: &Path, error: &std::io::Error) -> StateStoreError {
    StateStoreError::Engine {
        what: "list a state",
        reason: format!("{}: {error}", files.display()),
    }
}
