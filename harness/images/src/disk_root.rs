//! The root folder of a container on the disk of its node, so that disk faults reach files in no volume.
//!
//! ```text
//! /, /var, /var/lib, /data, /tmp    on the disk: copies of the small parts of the image, and all new files
//! /usr, /etc, /var/lib/dpkg         mounted from the overlay: programs, and parts that are too large to copy
//! ```

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::Image;

/// The entries of the root that hold programs and settings, or that the launcher writes.
const OF_THE_SYSTEM: [&str; 11] =
    ["bin", "boot", "etc", "lib", "lib32", "lib64", "libx32", "nix", "run", "sbin", "usr"];
/// The folders that never go to the node's disk, because the launcher must be able to write there when that is full.
pub(crate) const ALWAYS_MOUNTED: [&str; 2] = ["etc", "usr"];
/// Largest single file that is copied. A mounted file cannot be renamed or removed.
const FILE_BYTES_MAX: u64 = 256 << 20;
/// Limits of a folder that is copied as a whole.
const ENTRIES_MAX: usize = 100;
const BYTES_MAX: u64 = 1 << 20;
/// A larger folder is split into its entries, if it has at most this many and is not nested too deeply.
const SPLIT_ENTRIES_MAX: usize = 40;
const SPLIT_DEPTH_MAX: usize = 2;

/// Divides an image's files between the node's disk and the overlay. All paths are relative to the image's root.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DiskRoot {
    /// The folder on the disk.
    pub(crate) folder: PathBuf,
    /// The files and folders that are mounted from the overlay.
    pub(crate) mounted: Vec<PathBuf>,
    /// The folders that the disk gets without their content, parents first.
    #[serde(skip)]
    pub folders: Vec<PathBuf>,
    /// The files and folders that are copied to the disk.
    #[serde(skip)]
    pub copied: Vec<PathBuf>,
}

impl DiskRoot {
    /// Divides the files of an image, for a root in this folder.
    pub fn new(image: &Image, folder: PathBuf) -> io::Result<DiskRoot> {
        let mut root = DiskRoot { folder, ..DiskRoot::default() };
        root.split(&image.root(), Path::new(""))?;
        let missing = ALWAYS_MOUNTED
            .into_iter()
            .filter(|name| image.root().join(name).symlink_metadata().is_err());
        root.mounted.extend(missing.map(PathBuf::from));
        Ok(root)
    }

    /// The same division for a root in another folder.
    pub fn with_folder(&self, folder: PathBuf) -> DiskRoot {
        DiskRoot { folder, ..self.clone() }
    }

    fn split(&mut self, image: &Path, folder: &Path) -> io::Result<()> {
        self.folders.push(folder.to_owned());
        let names = fs::read_dir(image.join(folder))?.map(|entry| Ok(entry?.file_name()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        names.sort();
        for path in names.iter().map(|name| folder.join(name)) {
            let place = image.join(&path);
            let is_of_system = OF_THE_SYSTEM.iter().any(|name| path == Path::new(name));
            let is_narrow =
                || fs::read_dir(&place).is_ok_and(|mut all| all.nth(SPLIT_ENTRIES_MAX).is_none());
            if place.is_symlink() || !is_of_system && (is_small(&place)? || is_data_file(&place)?) {
                self.copied.push(path);
            } else if !is_of_system && path.iter().count() <= SPLIT_DEPTH_MAX && is_narrow() {
                self.split(image, &path)?;
            } else {
                self.mounted.push(path);
            }
        }
        Ok(())
    }
}

/// Whether the file is data, and no executable. Executables stay in the image, where the tracer and debuggers find
/// their symbols.
fn is_data_file(place: &Path) -> io::Result<bool> {
    let metadata = place.metadata()?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Ok(false);
    }
    let mut magic = [0; 4];
    fs::File::open(place)?.read_exact(&mut magic)?;
    Ok(magic != *b"\x7fELF")
}

fn is_small(place: &Path) -> io::Result<bool> {
    let mut bytes = 0;
    for (entries, entry) in
        walkdir::WalkDir::new(place).follow_root_links(false).into_iter().enumerate()
    {
        let metadata = entry?.metadata()?;
        bytes += if metadata.is_dir() { 0 } else { metadata.len() };
        if entries > ENTRIES_MAX || bytes > BYTES_MAX {
            return Ok(false);
        }
    }
    Ok(true)
}
