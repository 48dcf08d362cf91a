//! Copies the files with which a volume or the root of a container begins.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::Path;

use images::DiskRoot;

use crate::adapter_file::storage::RESULTS_MARKER;

/// Maximum size of one copy from the machine, in bytes.
const COPY_BYTES_MAX: u64 = 2 << 30;

pub(super) fn install_root(image: &Path, root: &DiskRoot, place: &Path) -> io::Result<()> {
    for folder in &root.folders {
        fs::create_dir_all(place.join(folder))?;
        fs::set_permissions(place.join(folder), image.join(folder).metadata()?.permissions())?;
    }
    for path in &root.copied {
        Copier::of_image(true).copy(&image.join(path), &place.join(path))?;
    }
    // Programs expect it, and an engine would mount memory there if the image lacks it.
    let tmp = place.join("tmp");
    if tmp.symlink_metadata().is_err() {
        fs::create_dir(&tmp)?;
        fs::set_permissions(&tmp, Permissions::from_mode(0o1777))?;
    }
    root.folders.iter().try_for_each(|folder| File::open(place.join(folder))?.sync_all())
}

pub(super) struct Copier<'a> {
    bytes_left: u64,
    /// For a copy from the machine: the usual folder of results, which is left out like the marked folders.
    results: Option<&'a Path>,
    keeps_owners: bool,
    /// Whether the copy must survive a power loss.
    is_durable: bool,
}

impl<'a> Copier<'a> {
    pub(super) fn of_image(is_durable: bool) -> Copier<'a> {
        Copier { bytes_left: u64::MAX, results: None, keeps_owners: false, is_durable }
    }

    pub(super) fn of_machine(results: &'a Path, is_durable: bool) -> Copier<'a> {
        Copier {
            bytes_left: COPY_BYTES_MAX,
            results: Some(results),
            keeps_owners: images::has_all_users(),
            is_durable,
        }
    }

    pub(super) fn copy(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let metadata = from.symlink_metadata()?;
        self.bytes_left = self.bytes_left.checked_sub(metadata.len()).ok_or_else(|| {
            io::Error::other(format!("its source has more than {} MiB", COPY_BYTES_MAX >> 20))
        })?;
        if metadata.is_symlink() {
            return symlink(fs::read_link(from)?, to);
        }
        if metadata.is_dir() {
            fs::create_dir_all(to)?;
            // Sorted, because the order of a folder differs between machines.
            let mut names = BTreeSet::new();
            for entry in fs::read_dir(from)? {
                let entry = entry?;
                if !(entry.file_type()?.is_dir() && self.has_results(&entry.path())) {
                    names.insert(entry.file_name());
                }
            }
            names.iter().try_for_each(|name| self.copy(&from.join(name), &to.join(name)))?;
            fs::set_permissions(to, metadata.permissions())?;
        } else if metadata.is_file() {
            fs::copy(from, to)?;
        } else {
            return Ok(());
        }
        if self.keeps_owners {
            lchown(to, Some(metadata.uid()), Some(metadata.gid()))?;
        }
        if self.is_durable { File::open(to)?.sync_all() } else { Ok(()) }
    }

    fn has_results(&self, folder: &Path) -> bool {
        self.results.is_some_and(|usual| folder == usual || folder.join(RESULTS_MARKER).exists())
    }
}
