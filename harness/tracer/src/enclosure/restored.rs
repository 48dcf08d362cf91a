//! Moves a process into a copy of the machine that has the files of a snapshot.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use nix::sched::CloneFlags;

use super::layers::Layers;
use super::patch::Patch;
use super::{bind, change_root, mount_tmpfs, separate};
use crate::record::snapshot::Snapshot;

/// A project may be in this folder, although it is below /dev.
const SHM: &str = "/dev/shm";
/// The file from which the tracers in the copy learn which writes must fail.
const REFUSED_WRITES: &str = "/sys/refused-writes.json";

/// Lets this process and its children see the files of a snapshot, whose bytes are in `contents`. Their
/// writes go to memory, except in the `shared` folders. These and the `needed` paths stay reachable.
///
/// Returns the root of the machine itself; none if the machine has the same files, so that nothing has changed.
/// Must be called while the process has one thread.
pub fn restore(
    snapshot: &Snapshot,
    contents: &Path,
    shared: &[PathBuf],
    needed: &[PathBuf],
) -> io::Result<Option<File>> {
    let here = std::env::current_dir()?;
    let patch =
        Patch::new(snapshot, contents, &[shared, needed, std::slice::from_ref(&here)].concat())?;
    if !patch.has_changes_under("/".as_ref()) && !snapshot.needs_more_than_files() {
        return Ok(None);
    }
    let machine = File::open("/")?;
    let changes_shm = patch.has_changes_under(SHM.as_ref());
    separate(CloneFlags::empty(), snapshot.user_to_show())
        .map_err(|error| io::Error::other(error.to_string()))?;
    let mut layers = Layers::build(&["/dev", "/proc", "/sys"], patch)?;
    for folder in ["/dev", "/proc"].map(Path::new) {
        bind(folder, &layers.path_in_copy(folder))?;
    }
    if changes_shm {
        layers.cover(SHM.as_ref())?;
    }
    for folder in shared {
        bind(folder, &layers.path_in_copy(folder))?;
    }
    change_root(&layers.root)?;
    mount_tmpfs("/sys")?;
    fs::write(REFUSED_WRITES, serde_json::to_vec(&snapshot.refused_writes)?)?;
    std::env::set_current_dir(here)?;
    Ok(Some(machine))
}

/// The errno for each write that must fail. Empty unless this process sees restored files.
pub(crate) fn refused_writes() -> BTreeMap<PathBuf, i32> {
    serde_json::from_slice(&fs::read(REFUSED_WRITES).unwrap_or_default()).unwrap_or_default()
}
