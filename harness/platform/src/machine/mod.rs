//! The files that a node has for itself, as it would on a machine of its own.
//!
//! ```text
//! /tmp                  `tmp` beside its log, with the entries of the machine's /tmp that it names
//! /dev/shm              memory, with the entries of the machine's /dev/shm that it names
//! /run/breakwater/run   the folder of the run, under a path that leaves room for Unix sockets
//! ```
//!
//! `named` finds those entries. `mounts` arranges all of it on the platform `namespaces`; a simulated
//! world has mounts of its own.

pub(crate) mod mounts;
mod named;

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use self::named::NamedEntries;
use crate::{NodeCommand, PlatformError};

/// The folder for temporary files.
pub const TMP: &str = "/tmp";
const SHM: &str = "/dev/shm";
/// A short path for the run's folder. In the namespaces of a run, /run is in memory and disappears with the run.
const SHORT_RUN: &str = "/run/breakwater/run";

/// The folder to which `SHORT_RUN` leads. It is cached, because reading the link would take virtual time in a
/// simulation.
static LINKED_RUN: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Gives the folder of a run its short path. Requires the namespaces of the run.
///
/// # Errors
/// Fails if /run cannot be written.
pub fn link_run(folder: &Path) -> io::Result<()> {
    let link = Path::new(SHORT_RUN);
    link.parent().map_or(Ok(()), fs::create_dir_all)?;
    // It may lead to an earlier run of this process.
    let _ = fs::remove_file(link);
    symlink(folder, link)?;
    *LINKED_RUN.lock() = Some(folder.to_owned());
    Ok(())
}

/// The short form of a path in the folder of [`link_run`]. Other paths stay as they are.
pub fn short_path(path: &Path) -> PathBuf {
    let below = LINKED_RUN.lock().as_ref().and_then(|run| path.strip_prefix(run).ok());
    below
        .map_or_else(|| path.to_owned(), |below| Path::new(SHORT_RUN).iter().chain(below).collect())
}

/// The folder that the node with this log sees as /tmp, if its platform gives it one.
pub fn own_tmp(log: &Path) -> PathBuf {
    node_folder(log).map_or_else(|| log.with_extension("tmp"), |folder| folder.join("tmp"))
}

/// The folder around a log, unless the name of the log suggests that other nodes share it.
fn node_folder(log: &Path) -> Option<&Path> {
    log.parent().filter(|_| log.ends_with("log"))
}

/// A folder that a node sees in place of one of the machine.
#[derive(Debug)]
pub struct OwnFolder {
    /// The folder's absolute path, as the harness sees it.
    pub path: PathBuf,
    /// The entries of the machine's folder that the node sees too. Each has a mount point in `path`.
    pub shown: Vec<OsString>,
}

/// Prepares the own folders of the nodes of one platform.
#[derive(Debug)]
pub struct OwnFolders {
    named: NamedEntries,
    /// The mount points that were made. A container may put further ones into them.
    mount_points: BTreeSet<PathBuf>,
}

/// For nodes that start with the environment and in the working directory of this process.
impl Default for OwnFolders {
    fn default() -> OwnFolders {
        OwnFolders::new(&Vec::from_iter(env::vars_os()), env::current_dir().unwrap_or_default())
    }
}

impl OwnFolders {
    /// For nodes that start with this environment in the folder `here`.
    pub fn new(environment: &[(OsString, OsString)], here: PathBuf) -> OwnFolders {
        OwnFolders { named: NamedEntries::new(environment, here), mount_points: BTreeSet::new() }
    }

    /// Prepares the /tmp of a node for one start; none if the machine's /tmp is no plain folder.
    ///
    /// # Errors
    /// Fails if the folder cannot be written.
    pub fn prepare_tmp(
        &mut self,
        command: &NodeCommand,
    ) -> Result<Option<OwnFolder>, PlatformError> {
        self.named.add(command);
        self.prepare(TMP, &own_tmp(&command.log))
    }

    fn prepare(&mut self, place: &str, own: &Path) -> Result<Option<OwnFolder>, PlatformError> {
        // A mount on a link would hide its target too.
        if !fs::symlink_metadata(place).is_ok_and(|found| found.is_dir()) {
            return Ok(None);
        }
        let failed = |error| PlatformError::os(format!("prepare {}", own.display()), error);
        self.create(place, own).map(Some).map_err(failed)
    }

    fn create(&mut self, place: &str, own: &Path) -> io::Result<OwnFolder> {
        let path = std::path::absolute(own)?;
        fs::create_dir_all(&path)?;
        // Some file systems have no modes.
        let _ = fs::set_permissions(&path, Permissions::from_mode(0o1777));
        let mut shown = Vec::new();
        for name in self.named.names_in(place) {
            if self.make_mount_point(&Path::new(place).join(&name), path.join(&name))? {
                shown.push(name);
            }
        }
        Ok(OwnFolder { path, shown })
    }

    /// Returns false if the entry of the machine is gone, or the node has its own with that name.
    fn make_mount_point(&mut self, entry: &Path, point: PathBuf) -> io::Result<bool> {
        let Ok(original) = entry.metadata() else { return Ok(false) };
        match point.symlink_metadata() {
            Ok(own) => {
                return Ok(self.mount_points.contains(&point) && own.is_dir() == original.is_dir());
            }
            Err(_) if original.is_dir() => fs::create_dir(&point)?,
            Err(_) => drop(File::create(&point)?),
        }
        self.mount_points.insert(point);
        Ok(true)
    }
}
