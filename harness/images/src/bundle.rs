//! The files in which an image comes: a folder, or a tar archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use tar::EntryType;

use crate::limits::JSON_BYTES_MAX;
use crate::{failed, paths, refuse};

/// Maximum number of files in an archive that are examined.
const FILES_MAX: usize = 100_000;

/// An opened folder or uncompressed archive.
pub(crate) struct Bundle {
    path: PathBuf,
    /// The offset and the size of each file in an archive; none for a folder.
    places: Option<BTreeMap<PathBuf, (u64, u64)>>,
}

impl Bundle {
    pub(crate) fn open(path: &Path) -> io::Result<Bundle> {
        let places = if path.is_dir() {
            None
        } else {
            Some(places(path).map_err(failed("it is damaged, or not a tar archive"))?)
        };
        Ok(Bundle { path: path.to_owned(), places })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.file(name).is_ok()
    }

    /// Opens one of its files.
    pub(crate) fn file(&self, name: &str) -> io::Result<io::Take<File>> {
        let below = paths::sanitize_archive_path(name.as_ref())?;
        let missing = || refuse(format!("it is damaged: the file {name:?} is missing"));
        let Some(places) = &self.places else {
            let path = self.path.join(below);
            return if path.is_file() { Ok(File::open(path)?.take(u64::MAX)) } else { missing() };
        };
        let Some(&(offset, size)) = places.get(&below) else { return missing() };
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file.take(size))
    }

    /// Reads a manifest or a configuration.
    pub(crate) fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.file(name)?.take(JSON_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > JSON_BYTES_MAX {
            return refuse(format!("{name:?} is larger than {} MiB", JSON_BYTES_MAX >> 20));
        }
        Ok(bytes)
    }
}

fn places(path: &Path) -> io::Result<BTreeMap<PathBuf, (u64, u64)>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut archive = tar::Archive::new(file);
    let mut places = BTreeMap::new();
    let mut links = Vec::new();
    for entry in archive.entries_with_seek()?.take(FILES_MAX) {
        let entry = entry?;
        let name = paths::sanitize_archive_path(&entry.path()?)?;
        let target = entry.link_name()?.unwrap_or_default();
        match entry.header().entry_type() {
            EntryType::Regular
                if entry.raw_file_position().saturating_add(entry.size()) > length =>
            {
                return refuse(format!("it ends within {name:?}"));
            }
            EntryType::Regular => {
                places.insert(name, (entry.raw_file_position(), entry.size()));
            }
            // `docker save` stores a layer that occurs twice as a link such as `../ID/layer.tar`.
            EntryType::Symlink | EntryType::Link => {
                links.push((name, target.trim_prefix("..").to_owned()));
            }
            _ => {}
        }
    }
    for (name, target) in links {
        let place = paths::sanitize_archive_path(&target)
            .ok()
            .and_then(|target| places.get(&target).copied());
        places.extend(place.map(|place| (name, place)));
    }
    Ok(places)
}
