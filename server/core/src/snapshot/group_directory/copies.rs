//! The copies of a state in the directory of a group that is damaged.

use std::fs;
use std::path::{Path, PathBuf};

use super::{CURRENT, Current, GroupDirectory, SNAPSHOTS, read_current};
use crate::log_store::LogPosition;
use crate::removal;
use crate::snapshot::SnapshotError;
use crate::snapshot::error::io;
use crate::snapshot::file_snapshot::FILES;
use crate::snapshot::files::{Files, list_names};
use crate::snapshot::sealed::{Kind, seal};

impl GroupDirectory {
    /// The directory of the state that [`Self::open`] would use, if it exists. Changes nothing.
    pub(crate) fn find_state(path: &Path) -> Result<Option<PathBuf>, SnapshotError> {
        let state = read_current(path)?.map(|current| path.join(current.directory.to_string()));
        Ok(state.filter(|state| state.is_dir()))
    }

    /// The directories of all states and snapshots, whatever CURRENT and META say.
    pub fn state_and_snapshot_paths(path: &Path) -> Result<Vec<PathBuf>, SnapshotError> {
        let entries = |directory: &Path| match fs::read_dir(directory) {
            Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
            Err(_) if !directory.is_dir() => Ok(Vec::new()),
            Err(error) => Err(error),
        };
        let is_state = |state: &PathBuf| {
            state.file_name().and_then(|name| name.to_str()?.parse::<u64>().ok()).is_some()
        };
        let states: Vec<PathBuf> = entries(path).map_err(io("list", path))?;
        let snapshots = entries(&path.join(SNAPSHOTS)).map_err(io("list", path))?;
        let snapshots = snapshots.into_iter().map(|snapshot| snapshot.join(FILES));
        let all = states.into_iter().filter(is_state).chain(snapshots);
        let mut copies: Vec<PathBuf> = all.filter(|copy| copy.is_dir()).collect();
        copies.sort();
        Ok(copies)
    }

    /// Creates the directory of a group durably, as if the copy at `position` had been installed. Files
    /// that never change are shared with the copy, and those that are not needed are left out.
    pub(crate) fn create_installed(
        copy: &Path,
        position: LogPosition,
        to: &Path,
        use_of: impl Fn(&str) -> FileUse,
    ) -> Result<(), SnapshotError> {
        let files = Files::default();
        let current = Current {
            directory: 1,
            installed_index: position.index.0,
            installed_term: position.term.0,
        };
        let state = to.join(current.directory.to_string());
        files.create_directory(&state)?;
        for name in list_names(copy)? {
            let old = copy.join(&name);
            let new = state.join(&name);
            let placed = match use_of(&name) {
                FileUse::Unneeded => continue,
                FileUse::Shared => fs::hard_link(&old, &new).or_else(|_| removal::copy(&old, &new)),
                FileUse::Changed => removal::copy(&old, &new),
            };
            placed.map_err(io("copy a file to", &new))?;
            files.sync_file(&new)?;
        }
        files.sync_directory(&state)?;
        files.write_whole(&to.join(CURRENT), &seal(Kind::Current, &current))
    }
}

/// How a storage engine uses a file of a closed state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileUse {
    /// The engine only reads the file, so copies can share it.
    Shared,
    Changed,
    Unneeded,
}
