//! The directory in which a new cluster is made.
//!
//! ```text
//! INTO/<node>/unfinished/   the node's data directory, until all are complete
//! INTO/<node>/              its place afterwards
//! INTO/scratch/             copies of states on which a log is replayed
//! ```
//!
//! A node refuses a directory that has entries but no `meta.json`. That file moves into place last,
//! so after an interruption a node's directory is complete or does not start.
//!
//! Like a backup, all of it is readable by its owner only.

use std::fs::{self, DirBuilder, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use server_core::removal::{self, RemovalReason};
use server_core::types::NodeId;

use super::error::{BackupError, io};
use super::writer::sync_parent;

const UNFINISHED: &str = "unfinished";
const META: &str = "meta.json";
const SCRATCH: &str = "scratch";
const DIRECTORY_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;

/// The output directory for a new cluster. Dropping it before [`Target::publish`] removes what was created.
#[derive(Debug)]
pub(super) struct Target {
    path: PathBuf,
    /// The directories of the nodes.
    nodes: Vec<PathBuf>,
    has_scratch: bool,
    /// Was the directory itself created here?
    is_new: bool,
}

impl Target {
    /// Refuses a directory that is not empty.
    pub(super) fn check(path: &Path) -> Result<(), BackupError> {
        let entries = match fs::read_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(io("list", path))?,
        };
        for entry in entries {
            if entry.map_err(io("list", path))?.file_name() != "lost+found" {
                return Err(BackupError::Refused(format!(
                    "{} is not empty\nhint: give --into an empty or a new directory",
                    path.display()
                )));
            }
        }
        Ok(())
    }

    pub(super) fn create(
        path: &Path,
        nodes: impl Iterator<Item = NodeId>,
    ) -> Result<Target, BackupError> {
        Target::check(path)?;
        let is_new = !path.exists();
        fs::create_dir_all(path).map_err(io("create", path))?;
        sync_parent(path)?;
        let mut target =
            Target { path: path.to_owned(), nodes: Vec::new(), has_scratch: false, is_new };
        for node in nodes {
            let directory = path.join(node.to_string());
            create_directory(&directory)?;
            target.nodes.push(directory);
            create_directory(&target.unfinished_path(node))?;
        }
        Ok(target)
    }

    /// The data directory of a node while it is made.
    pub(super) fn unfinished_path(&self, node: NodeId) -> PathBuf {
        self.path.join(node.to_string()).join(UNFINISHED)
    }

    /// Creates a directory for temporary files.
    pub(super) fn create_scratch_dir(&mut self) -> Result<PathBuf, BackupError> {
        let path = self.path.join(SCRATCH);
        create_directory(&path)?;
        self.has_scratch = true;
        Ok(path)
    }

    /// Moves the data directories, which must be closed, into their places.
    pub(super) fn publish(mut self) -> Result<(), BackupError> {
        for directory in &self.nodes {
            let unfinished = directory.join(UNFINISHED);
            make_private(&unfinished).map_err(io("set the modes in", &unfinished))?;
            let names = fs::read_dir(&unfinished)
                .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
            let mut names: Vec<_> = names.map_err(io("list", &unfinished))?;
            names.sort_by_key(|name| name == META);
            for name in names {
                let to = directory.join(&name);
                removal::rename(&unfinished.join(&name), &to).map_err(io("create", &to))?;
                sync_parent(&to)?;
            }
            removal::remove(&unfinished, RemovalReason::Replaced)
                .map_err(io("remove", &unfinished))?;
        }
        self.nodes.clear();
        Ok(())
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        // Errors are ignored: without `meta.json`, the rest does not start.
        for directory in &self.nodes {
            let _ = removal::remove(&directory.join(META), RemovalReason::Unfinished);
            let _ = removal::remove(directory, RemovalReason::Unfinished);
        }
        if self.has_scratch {
            let _ = removal::remove(&self.path.join(SCRATCH), RemovalReason::Unfinished);
        }
        let is_empty = fs::read_dir(&self.path).is_ok_and(|mut entries| entries.next().is_none());
        if self.is_new && is_empty {
            let _ = removal::remove(&self.path, RemovalReason::Unfinished);
        }
    }
}

fn create_directory(path: &Path) -> Result<(), BackupError> {
    DirBuilder::new().mode(DIRECTORY_MODE).create(path).map_err(io("create", path))?;
    sync_parent(path)
}

/// Removes all permissions of other users from a file, or from a directory and its content.
fn make_private(path: &Path) -> std::io::Result<()> {
    if !path.is_dir() {
        return fs::set_permissions(path, Permissions::from_mode(FILE_MODE));
    }
    fs::set_permissions(path, Permissions::from_mode(DIRECTORY_MODE))?;
    fs::read_dir(path)?.try_for_each(|entry| make_private(&entry?.path()))
}
