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

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::error::{BackupError, io};
use super::writer::sync_parent;
use crate::types::NodeId;

const UNFINISHED: &str = "unfinished";
const META: &str = "meta.json";

/// Dropping it before [`Target::publish`] removes what was made.
#[derive(Debug)]
pub(super) struct Target {
    path: PathBuf,
    /// The directories of the nodes.
    nodes: Vec<PathBuf>,
    has_scratch: bool,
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
        fs::create_dir_all(path).map_err(io("create", path))?;
        sync_parent(path)?;
        let mut target = Target { path: path.to_owned(), nodes: Vec::new(), has_scratch: false };
        for node in nodes {
            let directory = path.join(node.to_string());
            create_directory(&directory)?;
            target.nodes.push(directory);
            create_directory(&target.unfinished(node))?;
        }
        Ok(target)
    }

    /// The data directory of a node while it is made.
    pub(super) fn unfinished(&self, node: NodeId) -> PathBuf {
        self.path.join(node.to_string()).join(UNFINISHED)
    }

    /// A place for temporary files, which the caller creates.
    pub(super) fn scratch(&mut self) -> PathBuf {
        self.has_scratch = true;
        self.path.join("scratch")
    }

    /// Moves the data directories, which must be closed, into their places.
    pub(super) fn publish(mut self) -> Result<(), BackupError> {
        for directory in &self.nodes {
            let unfinished = directory.join(UNFINISHED);
            let names = fs::read_dir(&unfinished)
                .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
            let mut names: Vec<_> = names.map_err(io("list", &unfinished))?;
            names.sort_by_key(|name| name == META);
            for name in names {
                let to = directory.join(&name);
                fs::rename(unfinished.join(&name), &to).map_err(io("create", &to))?;
                sync_parent(&to)?;
            }
            fs::remove_dir(&unfinished).map_err(io("remove", &unfinished))?;
        }
        self.nodes.clear();
        Ok(())
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        // Errors are ignored: without `meta.json`, the rest does not start.
        for directory in &self.nodes {
            let _ = fs::remove_file(directory.join(META));
            let _ = fs::remove_dir_all(directory);
        }
        if self.has_scratch {
            let _ = fs::remove_dir_all(self.scratch());
        }
    }
}

fn create_directory(path: &Path) -> Result<(), BackupError> {
    fs::create_dir(path).map_err(io("create", path))?;
    sync_parent(path)
}
