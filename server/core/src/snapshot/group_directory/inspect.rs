//! Reads the directory of a group without changing it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::{CURRENT, Current, DirectoryOptions, GroupDirectory, INCOMING, Kept, SNAPSHOTS};
use crate::log_store::LogPosition;
use crate::removal;
use crate::snapshot::error::io;
use crate::snapshot::file_snapshot::{FILES, META, directory_position};
use crate::snapshot::files::{Files, list_names, size_and_checksum};
use crate::snapshot::retained::Retained;
use crate::snapshot::sealed::{Kind, seal, unseal};
use crate::snapshot::staging::FileStaging;
use crate::snapshot::{SnapshotError, SnapshotMeta};

impl GroupDirectory {
    /// Reads which state is current. Unlike [`Self::open`] it creates and removes nothing.
    pub fn inspect(
        path: &Path,
        options: DirectoryOptions,
    ) -> Result<GroupDirectory, SnapshotError> {
        let file = path.join(CURRENT);
        let bytes = fs::read(&file).map_err(io("read", &file))?;
        let current = unseal(Kind::Current, &file, &bytes)?;
        Ok(GroupDirectory { current, ..GroupDirectory::without_snapshots(path, options) })
    }

    /// A directory without snapshots, for a state that is opened read-only from another place.
    pub fn without_snapshots(path: &Path, options: DirectoryOptions) -> GroupDirectory {
        let files = Files::default();
        let staging = FileStaging {
            directory: path.join(INCOMING),
            files: files.clone(),
            limits: options.limits,
            landmark: options.landmark,
            taken: Arc::default(),
        };
        let kept = Arc::new(Mutex::new(Kept { state: 0, snapshots: Retained::default() }));
        GroupDirectory { path: path.to_owned(), files, current: Current::default(), kept, staging }
    }

    /// The positions and file directories of the complete snapshots. Compares the sizes and
    /// checksums that are known, which they are after a snapshot was sent to a peer.
    pub fn verify_snapshots(&self) -> Result<Vec<(LogPosition, PathBuf)>, SnapshotError> {
        let mut found = Vec::new();
        for name in list_names(&self.path.join(SNAPSHOTS))? {
            let directory = self.path.join(SNAPSHOTS).join(name);
            // The next start removes the others.
            let Some(position) = directory_position(&directory) else { continue };
            let path = directory.join(META);
            let bytes = fs::read(&path).map_err(io("read", &path))?;
            for file in SnapshotMeta::from_file(&path, &bytes)?.files {
                let path = directory.join(FILES).join(&file.name);
                if size_and_checksum(&path)? != (file.bytes, file.crc32c) {
                    let reason = format!("{}: its size or checksum is wrong", path.display());
                    return Err(SnapshotError::Corrupt(reason));
                }
            }
            found.push((position, directory.join(FILES)));
        }
        Ok(found)
    }

    /// Copies the state, which must be closed, durably into a new directory of a group.
    pub fn copy_state(&self, to: &Path) -> Result<(), SnapshotError> {
        GroupDirectory::create_from(&self.state(), to)
    }

    /// Creates the directory of a group durably, with a copy of a closed state or of a checkpoint.
    pub fn create_from(from: &Path, to: &Path) -> Result<(), SnapshotError> {
        let files = Files::default();
        let current = Current { directory: 1, ..Current::default() };
        let state = to.join(current.directory.to_string());
        files.create_directory(&state)?;
        for name in list_names(from)? {
            let copy = state.join(&name);
            removal::copy(&from.join(&name), &copy).map_err(io("copy a file to", &copy))?;
            files.sync_file(&copy)?;
        }
        files.sync_directory(&state)?;
        files.write_whole(&to.join(CURRENT), &seal(Kind::Current, &current))
    }
}
