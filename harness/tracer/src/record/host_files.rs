//! The host files that a simulation read, listed or looked for.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::record::cache::Cache;
use crate::record::fingerprint::content_hash;
use crate::record::log::hash;

/// The files, by the paths that the programs used.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HostFiles(pub(super) BTreeMap<String, Seen>);

/// The facts about a file that a world has learned. A missing file has none.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Seen {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mode: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    /// Hash of its bytes, or of the names in a folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) content: Option<String>,
    /// Seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) modified: Option<i64>,
    /// The errno of the first write to the file, or of the first new entry in the folder; 0 for success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) write: Option<i32>,
}

/// The way in which a world used a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    /// It asked for its status, or whether it exists.
    Status,
    /// It read the file, or listed the folder.
    Content,
    /// It saw the time of its last change.
    Time,
    /// It tried to write there, with this errno or 0.
    Write(i32),
}

/// Maximum number of files recorded for one simulation.
const FILES_MAX: usize = 50_000;

impl HostFiles {
    /// Notes the use of a file. Its facts are unknown until [`HostFiles::now`].
    pub(crate) fn record_use(&mut self, path: &Path, used: Use) {
        let Some(path) = path.to_str().filter(|_| self.0.len() < FILES_MAX) else { return };
        let seen = self.0.entry(path.to_owned()).or_default();
        match used {
            Use::Status => {}
            Use::Content => seen.content = Some(String::new()),
            Use::Time => seen.modified = Some(0),
            Use::Write(errno) => seen.write = seen.write.or(Some(errno)),
        }
    }

    /// Reads the recorded facts about these files again, as they are now.
    pub(crate) fn reread(&self, cache: &Cache) -> HostFiles {
        let files =
            self.0.iter().map(|(path, seen)| (path.clone(), seen.now(path.as_ref(), cache)));
        HostFiles(files.collect())
    }

    /// Replaces the paths of the files.
    pub fn move_files(&mut self, new_path: impl Fn(&Path) -> PathBuf) {
        for (path, seen) in std::mem::take(&mut self.0) {
            // A world has several paths for a file of the project.
            let known =
                self.0.entry(new_path(path.as_ref()).to_string_lossy().into_owned()).or_default();
            *known = Seen {
                content: seen.content.or(known.content.take()),
                modified: seen.modified.or(known.modified),
                write: seen.write.or(known.write),
                ..seen
            };
        }
    }

    /// The changes since the world ran, one sentence each.
    pub fn describe_changes(&self) -> Vec<String> {
        let now = self.reread(&Cache::open());
        let pairs =
            self.0.iter().zip(now.0.values()).filter(|((_, before), now)| before.differs_from(now));
        let sentences = pairs.map(|((path, before), now)| match (before.mode, now.mode) {
            (None, _) => format!("{path} is new"),
            (_, None) => format!("{path} is gone"),
            _ if *before == (Seen { modified: before.modified, ..now.clone() }) => {
                format!("{path} has another modification time")
            }
            _ => format!("{path} has changed"),
        });
        sentences.collect()
    }
}

impl Seen {
    /// Only the owner's rights to read and execute count. The other rights differ between checkouts and users.
    fn differs_from(&self, other: &Seen) -> bool {
        let of_owner =
            |seen: &Seen| Seen { mode: seen.mode.map(|mode| mode & !0o277), ..seen.clone() };
        of_owner(self) != of_owner(other)
    }

    fn now(&self, path: &Path, cache: &Cache) -> Seen {
        let Ok(metadata) = fs::metadata(path) else { return Seen::default() };
        let content = || match () {
            () if metadata.is_file() => content_hash(path, cache),
            () if metadata.is_dir() => listing(path),
            // Reading a pipe or a device could wait.
            () => String::new(),
        };
        Seen {
            mode: Some(metadata.mode()),
            size: metadata.is_file().then_some(metadata.len()),
            content: self.content.as_ref().map(|_| content()),
            modified: self.modified.map(|_| metadata.mtime()),
            write: self.write,
        }
    }
}

/// The hash of the names in a folder.
fn listing(folder: &Path) -> String {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let names: BTreeSet<_> = entries.map(|entry| entry.file_name()).collect();
    format!("{:016x}", names.iter().fold(0, |before, name| hash(before, name.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_facts_that_the_world_has_learned_can_change() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let mut files = HostFiles::default();
        for (name, used) in [
            ("dated", Use::Time),
            ("examined", Use::Status),
            ("read", Use::Content),
            ("removed", Use::Status),
        ] {
            fs::write(path(name), "1").unwrap();
            files.record_use(&path(name), used);
        }
        files.record_use(&path("missing"), Use::Content);
        files.record_use(folder.path(), Use::Content);
        let files = files.reread(&Cache::open());
        assert_eq!(files.describe_changes(), [""; 0]);
        for name in ["dated", "examined", "read", "missing"] {
            fs::write(path(name), "2").unwrap();
            fs::File::open(path(name)).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        fs::remove_file(path("removed")).unwrap();
        assert_eq!(
            files.describe_changes().join("\n").replace(folder.path().to_str().unwrap(), "here"),
            "here has changed\nhere/dated has another modification time\nhere/missing is new\n\
             here/read has changed\nhere/removed is gone"
        );
    }
}
