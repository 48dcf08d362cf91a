//! Applies a layer to a folder, as "Image Layer Filesystem Changeset" of the OCI specification says.
//!
//! All files belong to the user who unpacks them, who may read and remove every one. Devices, pipes
//! and the set-user-ID bit are left out.

use std::cell::Cell;
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use tar::{Entry, EntryType};

use crate::extras::Owner;
use crate::limits::Quota;
use crate::streams::{TarStream, decompressed, set_allowance};
use crate::{failed, paths, refuse};

/// The prefix of a whiteout file, which deletes the file with the rest of its name from the lower layers.
const WHITEOUT: &[u8] = b".wh.";
/// The rest of the name of an opaque whiteout, which empties its folder in the lower layers.
const OPAQUE: &[u8] = b".wh..opq";

/// Applies a layer to `root`, and returns the digest of its content. Notes the owners that its files
/// have in the archive. Calls `progress` with the bytes of the image so far.
pub(crate) fn apply(
    layer: impl Read,
    root: &Path,
    quota: &mut Quota,
    owners: &mut BTreeMap<PathBuf, Owner>,
    mut progress: impl FnMut(u64),
) -> io::Result<String> {
    let allowance = Cell::new(0);
    let mut archive = tar::Archive::new(TarStream::new(decompressed(layer)?, &allowance));
    let mut changes = Changes { root, written: HashSet::new() };
    for entry in archive.entries().map_err(damaged)? {
        let mut entry = entry.map_err(damaged)?;
        quota.charge_entry(entry.size())?;
        set_allowance(&allowance, entry.size());
        let path = paths::sanitize_archive_path(&entry.path().map_err(damaged)?)?;
        changes.add(&path, &mut entry).map_err(failed(format!("unpack {path:?}")))?;
        let id = |id: io::Result<u64>| id.ok().and_then(|id| id.try_into().ok()).unwrap_or(0);
        let owner = Owner { uid: id(entry.header().uid()), gid: id(entry.header().gid()) };
        if owner == Owner::default() || path.to_str().is_none() {
            owners.remove(&path);
        } else {
            owners.insert(path, owner);
        }
        progress(quota.bytes);
    }
    archive.into_inner().finish().map_err(damaged)
}

fn damaged(error: io::Error) -> io::Error {
    failed("it is damaged")(error)
}

/// Creates a folder and its parents with a mode that does not depend on the umask.
pub(crate) fn create_folders(folder: &Path) -> io::Result<()> {
    let missing = Vec::from_iter(folder.ancestors().take_while(|folder| !folder.is_dir()));
    missing.into_iter().rev().try_for_each(|folder| {
        // A path that ends with `..` exists once its parent does.
        if folder.file_name().is_none() {
            return Ok(());
        }
        fs::create_dir(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(0o755))
    })
}

fn remove(place: &Path) -> io::Result<()> {
    match place.symlink_metadata() {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(place),
        Ok(_) => fs::remove_file(place),
        Err(_) => Ok(()),
    }
}

/// The changes of one layer.
struct Changes<'a> {
    root: &'a Path,
    /// The layer's entries and their parents, which its own whiteouts do not remove.
    written: HashSet<PathBuf>,
}

impl Changes<'_> {
    /// The place of a path whose last part may be a symbolic link.
    fn place(&self, path: &Path) -> io::Result<PathBuf> {
        let folder = paths::resolve(self.root, path.parent().unwrap_or(path))?;
        Ok(folder.join(path.file_name().unwrap_or_default()))
    }

    fn add(&mut self, path: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
        let Some(name) = path.file_name() else { return Ok(()) };
        let place = self.place(path)?;
        let folder = place.parent().unwrap_or(self.root);
        match name.as_bytes().strip_prefix(WHITEOUT) {
            Some(b"" | b"." | b"..") => {
                return refuse("a whiteout entry leaves its folder");
            }
            Some(OPAQUE) => {
                create_folders(folder)?;
                self.note_written(folder);
                return self.remove_lower(folder);
            }
            Some(hidden) => return self.remove_lower(&folder.join(OsStr::from_bytes(hidden))),
            None => {}
        }
        create_folders(folder)?;
        self.note_written(&place);
        let kind = entry.header().entry_type();
        let mode = entry.header().mode()?;
        if kind.is_dir() {
            if !place.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
                remove(&place)?;
                fs::create_dir(&place)?;
            }
            return fs::set_permissions(&place, Permissions::from_mode(mode & 0o1777 | 0o700));
        }
        remove(&place)?;
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        match kind {
            EntryType::Symlink => symlink(target, &place),
            EntryType::Link => {
                fs::hard_link(self.place(&paths::sanitize_archive_path(&target)?)?, &place)
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = File::create_new(&place)?;
                io::copy(entry, &mut file).map_err(|error| match error.raw_os_error() {
                    Some(_) => error,
                    None => damaged(error),
                })?;
                file.set_permissions(Permissions::from_mode(mode & 0o777 | 0o400))?;
                // Python uses a compiled module only if its source has the recorded time.
                let time = UNIX_EPOCH.checked_add(Duration::from_secs(entry.header().mtime()?));
                file.set_modified(time.unwrap_or(UNIX_EPOCH))
            }
            _ => Ok(()),
        }
    }

    fn note_written(&mut self, place: &Path) {
        for path in place.ancestors() {
            if !self.written.insert(path.to_owned()) {
                break;
            }
        }
    }

    /// Removes all that the lower layers have at a place and below it.
    fn remove_lower(&self, place: &Path) -> io::Result<()> {
        if !self.written.contains(place) {
            return remove(place);
        }
        if !place.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
            return Ok(());
        }
        fs::read_dir(place)?.try_for_each(|entry| self.remove_lower(&entry?.path()))
    }
}
