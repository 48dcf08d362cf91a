//! The changes that make a copy of the host's files match a snapshot. Files that are not in the snapshot stay as they
//! are, because a shrunk run or another branch may need them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use nix::unistd::{AccessFlags, access};

use super::layers::{copy_effective_permissions, create_whiteout};
use super::mount_tmpfs;
use crate::record::cache::Cache;
use crate::record::fingerprint::content_hash;
use crate::record::snapshot::{Entry, KeptFile, Snapshot};

#[derive(Debug, Default)]
pub(super) struct Patch {
    /// None stands for a folder of the machine with changes below it.
    entries: BTreeMap<PathBuf, Option<Entry>>,
    /// The folder with the bytes of the files, by their hashes.
    contents: PathBuf,
    /// The folders that must be writable.
    written: BTreeSet<PathBuf>,
}

impl Patch {
    /// Computes the patch for a snapshot. The `needed` paths stay reachable.
    pub(super) fn new(
        snapshot: &Snapshot,
        contents: &Path,
        needed: &[PathBuf],
    ) -> io::Result<Patch> {
        let mut patch = Patch { contents: contents.to_owned(), ..Patch::default() };
        let cache = Cache::open();
        let is_needed = |path: &Path| needed.iter().any(|needed| needed.starts_with(path));
        let damaged = |path: &Path| {
            io::Error::other(format!("the copy of {} is missing or damaged", path.display()))
        };
        for (path, entry) in snapshot.entries.iter().filter(|(path, _)| *path != Path::new("/")) {
            // An entry below a link, or below `..`, would be written to the machine itself.
            let folder =
                path.parent().filter(|it| snapshot.entries.get(*it).is_some_and(Entry::is_folder));
            let folder =
                folder.filter(|_| path.file_name().is_some()).ok_or_else(|| damaged(path))?;
            let is_written = snapshot.written.contains(path);
            if is_written && entry.is_folder() {
                patch.add_folder(path);
                patch.written.insert(path.clone());
            }
            let differs = match patch.hides_host_path(folder) {
                true => *entry != Entry::Missing,
                false => {
                    !is_needed(path)
                        && (is_written && !entry.is_folder() || !is_as_here(path, entry, &cache))
                }
            };
            if differs {
                if let Entry::File(KeptFile { content: Some(hash), .. }) = entry
                    && content_hash(&contents.join(hash), &cache) != *hash
                {
                    return Err(damaged(path));
                }
                patch.insert(path, entry.clone());
            } else if *entry == Entry::ListedFolder {
                for own in fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path()) {
                    if !snapshot.entries.contains_key(&own) && !is_needed(&own) {
                        patch.insert(&own, Entry::Missing);
                    }
                }
            }
        }
        Ok(patch)
    }

    fn add_folder(&mut self, path: &Path) {
        for folder in path.ancestors() {
            self.entries.entry(folder.to_owned()).or_default();
        }
    }

    fn insert(&mut self, path: &Path, entry: Entry) {
        self.add_folder(path);
        self.entries.insert(path.to_owned(), Some(entry));
    }

    /// Whether anything changes at this place or below it.
    pub(super) fn has_changes_under(&self, place: &Path) -> bool {
        self.entries.contains_key(place)
    }

    /// Whether the patch completely hides the host's files at this path.
    pub(super) fn hides_host_path(&self, place: &Path) -> bool {
        place.ancestors().any(|place| matches!(self.entries.get(place), Some(Some(_))))
    }

    fn below<'a>(
        &'a self,
        folder: &'a Path,
    ) -> impl Iterator<Item = (&'a PathBuf, &'a Option<Entry>)> {
        self.entries.iter().filter(move |(path, _)| *path != folder && path.starts_with(folder))
    }

    pub(super) fn entries_of(&self, folder: &Path) -> Vec<PathBuf> {
        self.entries.keys().filter(|path| path.parent() == Some(folder)).cloned().collect()
    }

    /// The folders that this user cannot enter, such as another user's home. An overlay cannot add files there.
    pub(super) fn closed_below(&self, folder: &Path) -> Vec<PathBuf> {
        self.below(folder).map(|(path, _)| path).filter(|path| is_closed(path)).cloned().collect()
    }

    /// Creates a path that the patch [replaces](Patch::replaces).
    pub(super) fn create_replacement(&self, place: &Path, target: &Path) -> io::Result<()> {
        match self.entries.get(place).and_then(Option::as_ref) {
            None | Some(Entry::Missing) => Ok(()),
            Some(entry) if entry.is_folder() => {
                fs::create_dir_all(target)?;
                mount_tmpfs(target)?;
                self.write_below(place, target)
            }
            Some(entry) => self.write(entry, target),
        }
    }

    /// Writes the changes below a folder into the upper layer of its overlay.
    pub(super) fn write_below(&self, folder: &Path, upper: &Path) -> io::Result<()> {
        for (path, entry) in self.below(folder) {
            let target = upper.join(path.strip_prefix(folder).map_err(io::Error::other)?);
            match entry {
                Some(entry) => self.write(entry, &target)?,
                None => fs::create_dir_all(&target)
                    .and_then(|()| copy_effective_permissions(path, &target))?,
            }
        }
        for written in self.written.iter().flat_map(|path| path.strip_prefix(folder)) {
            let target = upper.join(written);
            fs::set_permissions(
                &target,
                Permissions::from_mode(target.metadata()?.mode() | 0o700),
            )?;
        }
        Ok(())
    }

    fn write(&self, entry: &Entry, target: &Path) -> io::Result<()> {
        match entry {
            // The layer above a mount point has it already.
            _ if target.symlink_metadata().is_ok() => Ok(()),
            Entry::Missing => create_whiteout(target),
            Entry::Link(link) => symlink(link, target),
            Entry::Folder | Entry::ListedFolder => {
                fs::create_dir(target)?;
                fs::set_permissions(target, Permissions::from_mode(0o755))
            }
            Entry::Name => File::create(target).map(drop),
            Entry::File(kept) => {
                let mut file = File::create(target)?;
                if let Some(hash) = &kept.content {
                    io::copy(&mut File::open(self.contents.join(hash))?, &mut file)?;
                }
                file.set_len(kept.size)?;
                if let Some(seconds) = kept.modified {
                    file.set_modified(
                        UNIX_EPOCH + Duration::from_secs(seconds.max(0).cast_unsigned()),
                    )?;
                }
                file.set_permissions(Permissions::from_mode(kept.mode & 0o777))
            }
        }
    }
}

fn is_closed(path: &Path) -> bool {
    Entry::of(path) == Entry::Folder && access(path, AccessFlags::X_OK).is_err()
}

fn is_as_here(path: &Path, entry: &Entry, cache: &Cache) -> bool {
    match entry {
        Entry::Missing | Entry::Link(_) => Entry::of(path) == *entry,
        Entry::Folder | Entry::ListedFolder => Entry::of(path) == Entry::Folder && !is_closed(path),
        Entry::Name => Entry::of(path) != Entry::Missing,
        Entry::File(kept) => path.symlink_metadata().is_ok_and(|found| {
            found.is_file()
                && found.len() == kept.size
                && (found.mode() ^ kept.mode) & 0o700 == 0
                && kept.modified.is_none_or(|seconds| seconds == found.mtime())
                && kept.content.as_ref().is_none_or(|hash| *hash == content_hash(path, cache))
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::host_files::Use;
    use crate::{Fingerprint, HostFiles};

    #[test]
    fn a_patch_has_only_what_differs_and_what_the_world_has_seen() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let shell = |script: &str| {
            let status =
                std::process::Command::new("sh").args(["-ec", script]).current_dir(&root).status();
            assert!(status.unwrap().success());
        };
        shell(
            "mkdir lib kept; echo 1 >lib/1; ln -s ../lib/1 lib/link; echo \"#!$PWD/lib/link\" >run; chmod +x run",
        );
        let mut files = HostFiles::default();
        for name in ["run", "lib", "absent"] {
            files.record_use(&root.join(name), Use::Content);
        }
        let mut snapshot = Snapshot::take(&files, &Fingerprint::default(), None);
        for (path, hash, _) in snapshot.contents() {
            fs::copy(path, root.join("kept").join(hash)).unwrap();
        }
        let replaced = |snapshot: &Snapshot| {
            let patch = Patch::new(snapshot, &root.join("kept"), &[root.join("lib/needed")])?;
            let paths = patch.entries.keys().filter(|path| patch.hides_host_path(path));
            io::Result::Ok(Vec::from_iter(
                paths.map(|it| it.strip_prefix(&root).unwrap().display().to_string()),
            ))
        };
        assert_eq!(replaced(&snapshot).unwrap(), [""; 0]);

        shell("touch absent unseen lib/2 lib/needed; echo 2 >lib/1; ln -sf 2 lib/link");
        assert_eq!(replaced(&snapshot).unwrap(), ["absent", "lib/1", "lib/2", "lib/link"]);

        for escaping in ["lib/link/file", "lib/.."] {
            snapshot.entries.insert(root.join(escaping), Entry::Name);
            assert!(replaced(&snapshot).is_err(), "{escaping}");
            snapshot.entries.remove(&root.join(escaping));
        }
        shell("truncate -s 1 kept/*");
        assert!(
            replaced(&snapshot).unwrap_err().to_string().ends_with("lib/1 is missing or damaged")
        );
    }
}
