//! The report of a power loss: the files, bytes and names that were lost. Its size is limited.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirEntryExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::inode::Inode;
use crate::model::DiskModel;
use crate::names::DirectoryEntry;

/// Maximum number of files in a report, and of names.
const ENTRIES_MAX: usize = 12;
/// Maximum number of ranges per file in a report.
const RANGES_MAX: usize = 4;
/// Maximum length of a path in a report, in characters.
const PATH_CHARACTERS_MAX: usize = 120;

/// The losses of one disk in one power loss.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LossReport {
    /// The model of the disk.
    pub model: DiskModel,
    /// The files that lost most.
    pub files: Vec<FileLoss>,
    /// Number of further files that lost something.
    pub more_files: u64,
    /// The changes of names that were lost, in words: the latest first, or the outermost if there are too many.
    pub names: Vec<String>,
    /// Number of lost changes of names beyond those in `names`.
    pub more_names: u64,
    /// The outcomes that [`DiskModel::Ext4`] does not allow, in words.
    pub beyond_ext4: Vec<String>,
}

/// The losses of one file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FileLoss {
    /// The path of the file on the disk.
    pub path: String,
    /// The size of the file before the power loss.
    pub size_before: u64,
    /// The size of the file after the power loss.
    pub size_after: u64,
    /// Bytes that were written, and not synced.
    pub unsynced: ByteRanges,
    /// Bytes that a failed fsync had dropped.
    pub dropped: ByteRanges,
}

/// A set of byte ranges in a file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ByteRanges {
    /// The total number of bytes.
    pub bytes: u64,
    /// The first ranges, each with its first offset and the one after its end.
    pub ranges: Vec<(u64, u64)>,
}

impl ByteRanges {
    pub(crate) fn of(mut parts: Vec<Range<u64>>) -> ByteRanges {
        parts.sort_unstable_by_key(|part| part.start);
        let mut ranges: Vec<(u64, u64)> = Vec::new();
        for part in parts {
            match ranges.last_mut() {
                Some((_, end)) if part.start <= *end => *end = part.end.max(*end),
                _ => ranges.push((part.start, part.end)),
            }
        }
        let bytes = ranges.iter().map(|(start, end)| end - start).sum();
        ranges.truncate(RANGES_MAX);
        ByteRanges { bytes, ranges }
    }
}

impl LossReport {
    /// Leaves out what exceeds the limits.
    pub(crate) fn shorten(&mut self) {
        self.files.sort_by_key(|file| std::cmp::Reverse((file.dropped.bytes, file.unsynced.bytes)));
        self.more_files = self.files.len().saturating_sub(ENTRIES_MAX) as u64;
        self.files.truncate(ENTRIES_MAX);
        self.more_names = self.names.len().saturating_sub(ENTRIES_MAX) as u64;
        if self.more_names > 0 {
            // A lost folder says more than the files in it.
            self.names.sort_by_key(|words| words.matches('/').count());
        }
        self.names.truncate(ENTRIES_MAX);
    }
}

/// The paths of files and directories by their numbers.
#[derive(Default)]
pub(crate) struct Paths(BTreeMap<u64, PathBuf>);

impl Paths {
    /// Adds everything below `root` that has no path yet, except for the folder `lost`.
    pub(crate) fn add(&mut self, root: &Inode, lost: &Inode) -> io::Result<()> {
        self.0.insert(root.number, PathBuf::new());
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            // The content of a folder that cannot be read has no paths.
            let Ok(entries) = std::fs::read_dir(root.path().join(&folder)) else { continue };
            let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
            entries.sort_by_key(std::fs::DirEntry::file_name);
            for entry in entries.iter().filter(|entry| entry.ino() != lost.number) {
                let path = folder.join(entry.file_name());
                if entry.file_type()?.is_dir() {
                    folders.push(path.clone());
                }
                self.0.entry(entry.ino()).or_insert(path);
            }
        }
        Ok(())
    }

    pub(crate) fn of_file(&self, number: u64) -> Option<String> {
        self.0.get(&number).map(|path| shown(path))
    }

    pub(crate) fn of_entry(&self, entry: &DirectoryEntry) -> String {
        let folder = self.0.get(&entry.directory.number).map_or(Path::new("…"), PathBuf::as_path);
        shown(&folder.join(&entry.name))
    }
}

/// A path as text of limited length. The end is kept, because it is the most informative part.
fn shown(path: &Path) -> String {
    let text = path.to_string_lossy().replace(char::is_control, "?");
    match text.chars().count().saturating_sub(PATH_CHARACTERS_MAX) {
        0 => text,
        excess => ['…'].into_iter().chain(text.chars().skip(excess)).collect(),
    }
}
