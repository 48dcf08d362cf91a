//! The file `breakwater-files.jsonl`, which lists the files that Breakwater has written into a folder, with
//! checksums that show whether the user has changed one since.
//!
//! ```text
//! "findings/1.md"
//! {"path":"findings/1.md","bytes":5120,"crc32c":305419896}
//! ```
//!
//! The record only grows, and each line is JSON, so a line that a full disk has cut short cannot be mistaken
//! for another one. A file has one checksum for each content that Breakwater gave it. A new checksum is
//! recorded before the file is replaced, so the file is recognised whenever a kill comes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub const RECORD: &str = "breakwater-files.jsonl";
/// The checksums of a run's scenario and pages, until the run has a record.
pub const EARLY_CHECKSUMS: &str = "breakwater-checksums.jsonl";

/// Only the length of a file counts beyond this many bytes, because a node may leave a huge sparse file.
const CHECKED_BYTES_MAX: u64 = 256 << 20;

/// Identifies the content of a file. It detects edits, and is no defence against forgery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    bytes: u64,
    crc32c: u32,
}

impl Checksum {
    /// Stands for a content that is lost, and matches no file.
    pub const UNKNOWN: Checksum = Checksum { bytes: 0, crc32c: 1 };

    pub fn of(bytes: &[u8]) -> Checksum {
        let checked = &bytes[..bytes.len().min(CHECKED_BYTES_MAX as usize)];
        Checksum { bytes: bytes.len() as u64, crc32c: crc32c::crc32c(checked) }
    }

    /// The checksum of a file, or of the names and contents of all files below a folder. `None` for anything
    /// else, such as a symbolic link, and for a file that cannot be read.
    pub fn of_path(path: &Path) -> Option<Checksum> {
        if path.is_symlink() {
            return None;
        }
        let mut sum = Checksum::default();
        for entry in walkdir::WalkDir::new(path).sort_by_file_name() {
            let entry = entry.ok()?;
            if entry.file_type().is_file() {
                let name = entry.path().trim_prefix(path).as_os_str().as_bytes();
                let seed = crc32c::crc32c_append(sum.crc32c, name);
                let mut hasher = crc32c::Crc32cWriter::new_with_seed(io::sink(), seed);
                let file = File::open(entry.path()).ok()?;
                sum.bytes += file.metadata().ok()?.len();
                io::copy(&mut file.take(CHECKED_BYTES_MAX), &mut hasher).ok()?;
                sum.crc32c = hasher.crc32c();
            }
        }
        Some(sum)
    }
}

impl fmt::Display for Checksum {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:08x}", self.bytes, self.crc32c)
    }
}

#[derive(Serialize, Deserialize)]
struct ChecksumLine {
    path: PathBuf,
    #[serde(flatten)]
    checksum: Checksum,
}

/// The start and the end of a comment with a checksum, for a file that lies in no folder with a record.
pub type Comment = [&'static str; 2];
pub const HTML: Comment = ["<!-- checksum ", " -->\n"];
pub const TOML: Comment = ["# checksum ", "\n"];

/// `text` with a last line that has its checksum.
pub fn with_checksum(text: &str, [start, end]: Comment) -> String {
    format!("{text}{start}{}{end}", Checksum::of(text.as_bytes()))
}

/// Whether `text` is still as [`with_checksum`] has returned it. `None` if it has no checksum.
pub fn is_intact(text: &str, comment: Comment) -> Option<bool> {
    Some(with_checksum(text.rsplit_once(comment[0])?.0, comment) == text)
}

pub fn exists(folder: &Path) -> bool {
    folder.join(RECORD).is_file()
}

/// The paths in the record of `folder`, each once, beginning with the record itself. `None` if there is no record.
pub fn names(folder: &Path) -> Option<Vec<PathBuf>> {
    let mut seen = BTreeSet::new();
    let names = [RECORD.into()].into_iter().chain(lines::<PathBuf>(&folder.join(RECORD), b'"')?);
    Some(names.filter(|name| seen.insert(name.clone())).collect())
}

/// The checksums of each file in `folder`. Version 0.4.0 recorded none.
pub fn checksums(folder: &Path) -> BTreeMap<PathBuf, Vec<Checksum>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let files = [EARLY_CHECKSUMS, RECORD].map(|file| lines(&folder.join(file), b'{'));
    for ChecksumLine { path, checksum } in files.into_iter().flatten().flatten() {
        all.entry(path).or_default().push(checksum);
    }
    all
}

/// Adds `names` and `checksums` to the record of `folder`, which is created if necessary.
pub fn append(
    folder: &Path,
    names: &[impl AsRef<Path>],
    checksums: &[(PathBuf, Checksum)],
) -> io::Result<()> {
    append_to(&folder.join(RECORD), names, checksums)
}

/// Notes the checksum of a file in a `run` that has no record yet.
pub fn append_early(run: &Path, name: &Path, checksum: Checksum) -> io::Result<()> {
    append_to(&run.join(EARLY_CHECKSUMS), &[""; 0], &[(name.to_owned(), checksum)])
}

fn append_to(
    file: &Path,
    names: &[impl AsRef<Path>],
    checksums: &[(PathBuf, Checksum)],
) -> io::Result<()> {
    // The line break comes first, in case the previous line was cut short.
    let mut text = String::new();
    for name in names {
        text += &format!("\n{}", serde_json::Value::from(name.as_ref().to_string_lossy()));
    }
    for (name, checksum) in checksums {
        let line =
            ChecksumLine { path: name.to_string_lossy().as_ref().into(), checksum: *checksum };
        text += &format!("\n{}", serde_json::to_string(&line)?);
    }
    File::options().append(true).create(true).open(file)?.write_all(text.as_bytes())
}

/// The nearest folder above the canonical `path` that has a record, and the path below that folder.
pub fn enclosing(path: &Path) -> Option<(&Path, &Path)> {
    let folder = path.ancestors().skip(1).find(|folder| exists(folder))?;
    Some((folder, path.trim_prefix(folder)))
}

/// The valid lines of `file` that begin with `first`.
fn lines<T: DeserializeOwned>(file: &Path, first: u8) -> Option<Vec<T>> {
    let bytes = file.is_file().then(|| fs::read(file).unwrap_or_default())?;
    let lines = bytes.split(|byte| *byte == b'\n').filter(|line| line.first() == Some(&first));
    Some(lines.flat_map(serde_json::from_slice).collect())
}
