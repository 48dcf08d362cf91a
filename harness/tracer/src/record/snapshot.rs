//! The part of the host's file tree that a simulation has seen, so that another host can restore it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use nix::unistd::{getgid, getuid};
use object::read::elf::{FileHeader, ProgramHeader};
use object::{LittleEndian, ReadCache};
use serde::{Deserialize, Serialize};

use super::cache::Cache;
use super::fingerprint::{Fingerprint, content_hash};
use super::host_files::HostFiles;

/// Maximum number of symbolic links in a path that the kernel follows.
pub(crate) const LINKS_MAX: usize = 40;
/// Number of bytes at the start of a script in which the kernel looks for its interpreter.
const FIRST_LINE_MAX: u64 = 256;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Snapshot {
    /// By their paths, which lead through no symbolic link.
    pub(crate) entries: BTreeMap<PathBuf, Entry>,
    /// The entries that the world could write to.
    pub(crate) written: BTreeSet<PathBuf>,
    /// The errno for each path at which a write failed.
    pub(crate) refused_writes: BTreeMap<PathBuf, i32>,
    /// The ids of the user and the group that ran the world.
    #[serde(default)]
    user: Option<(u32, u32)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Entry {
    Missing,
    Link(PathBuf),
    Folder,
    /// A folder that has only the entries of the snapshot.
    ListedFolder,
    /// A file of which the world has seen only the name.
    Name,
    File(KeptFile),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptFile {
    pub(crate) mode: u32,
    pub(crate) size: u64,
    /// The hash of its bytes, if the world has read them.
    pub(crate) content: Option<String>,
    /// Seconds since 1970, if the world has seen them.
    pub(crate) modified: Option<i64>,
}

impl Entry {
    /// The kind of entry that this machine has now.
    pub(crate) fn of(path: &Path) -> Entry {
        match path.symlink_metadata() {
            Err(_) => Entry::Missing,
            Ok(found) if found.is_dir() => Entry::Folder,
            Ok(_) => path
                .read_link()
                .ok()
                .filter(|it| it.to_str().is_some())
                .map_or(Entry::Name, Entry::Link),
        }
    }

    pub(crate) fn is_folder(&self) -> bool {
        matches!(self, Entry::Folder | Entry::ListedFolder)
    }
}

impl Snapshot {
    /// Looks at the files of a world that has just ended. The folders of `project` count as listed.
    pub fn take(files: &HostFiles, code: &Fingerprint, project: Option<&Path>) -> Snapshot {
        let mut snapshot = Snapshot { user: Some(own_user()), ..Snapshot::default() };
        let cache = Cache::open();
        for path in code.code.keys() {
            snapshot.add_file(path.as_ref(), true, &cache);
        }
        for (path, seen) in &files.0 {
            let path = Path::new(path);
            if seen.write == Some(0) {
                let real = snapshot.walk(path);
                snapshot.written.extend(real);
            } else if let Some(errno) = seen.write {
                snapshot.refused_writes.insert(path.to_owned(), errno);
            }
            if !path.is_dir() {
                if let Some(file) = snapshot.add_file(path, seen.content.is_some(), &cache) {
                    file.modified = file.modified.or(seen.modified);
                }
                // This folder decides whether a world shows the time of a Python source.
                if path.extension().is_some_and(|it| it == "py") {
                    snapshot.walk(&path.with_file_name("__pycache__"));
                }
            } else if let Some(real) = snapshot.walk(path)
                && (seen.content.is_some() || project.is_some_and(|it| real.starts_with(it)))
            {
                snapshot.add_listing(real);
            }
        }
        snapshot
    }

    /// Whether a replay may differ even with the same files: the simulation tried to write to the host, or ran as
    /// another user.
    pub fn needs_more_than_files(&self) -> bool {
        !self.written.is_empty()
            || !self.refused_writes.is_empty()
            || self.user_to_show() != own_user()
    }

    /// The user and group ids that a replay sees. Root keeps its own, or it would lose access to other users' files.
    pub(crate) fn user_to_show(&self) -> (u32, u32) {
        let own = own_user();
        self.user.filter(|_| own.0 != 0).unwrap_or(own)
    }

    /// Removes the paths for which `is_left_out` holds, so that the restoring host supplies its own.
    pub fn leave_out(&mut self, is_left_out: &dyn Fn(&Path) -> bool) {
        self.entries.retain(|path, entry| match entry {
            // A listed folder would otherwise hide the file.
            Entry::File(_) | Entry::Link(_)
                if is_left_out(path) && !path.parent().is_some_and(is_left_out) =>
            {
                *entry = Entry::Name;
                true
            }
            _ => !is_left_out(path),
        });
    }

    /// The path, the hash and the size of each file that the world has read.
    pub fn contents(&self) -> impl Iterator<Item = (&Path, &str, u64)> {
        self.entries.iter().filter_map(|(path, entry)| match entry {
            Entry::File(KeptFile { content: Some(hash), size, .. }) => {
                Some((path.as_path(), hash.as_str(), *size))
            }
            _ => None,
        })
    }

    /// Adds the folders and links on the way to a path, and returns the resolved path.
    fn walk(&mut self, path: &Path) -> Option<PathBuf> {
        let mut path = path.to_owned();
        'link: for _ in 0..LINKS_MAX {
            let mut real = PathBuf::new();
            let mut parts = path.components();
            while let Some(part) = parts.next() {
                if part == Component::ParentDir {
                    real.pop();
                    continue;
                }
                real.push(part);
                if real.starts_with("/proc") || real.starts_with("/sys") {
                    return None;
                }
                match self.entries.entry(real.clone()).or_insert_with(|| Entry::of(&real)) {
                    Entry::Missing => return None,
                    Entry::Link(target) => {
                        path = real
                            .parent()?
                            .components()
                            .chain(target.components())
                            .chain(parts)
                            .collect();
                        continue 'link;
                    }
                    Entry::Name | Entry::File(_) => return parts.next().is_none().then_some(real),
                    Entry::Folder | Entry::ListedFolder => {}
                }
            }
            return Some(real);
        }
        None
    }

    fn add_listing(&mut self, folder: PathBuf) {
        let paths = fs::read_dir(&folder).into_iter().flatten().flatten().map(|it| it.path());
        for path in paths.filter(|path| path.to_str().is_some()) {
            self.entries.entry(path).or_insert_with_key(|path| Entry::of(path));
        }
        self.entries.insert(folder, Entry::ListedFolder);
    }

    fn add_file(&mut self, path: &Path, is_read: bool, cache: &Cache) -> Option<&mut KeptFile> {
        let real = self.walk(path)?;
        let found = real.metadata().ok().filter(fs::Metadata::is_file)?;
        if self.file(&real).is_none() {
            let file = KeptFile {
                mode: found.mode() & 0o777,
                size: found.len(),
                content: None,
                modified: None,
            };
            self.entries.insert(real.clone(), Entry::File(file));
        }
        let file = self.file(&real)?;
        if is_read && file.content.is_none() {
            file.content = Some(content_hash(&real, cache));
            // The kernel opens an interpreter without a system call.
            if file.mode & 0o111 != 0
                && let Some(interpreter) = interpreter(&real).filter(|it| it.is_absolute())
            {
                self.add_file(&interpreter, true, cache);
            }
        }
        self.file(&real)
    }

    fn file(&mut self, path: &Path) -> Option<&mut KeptFile> {
        match self.entries.get_mut(path)? {
            Entry::File(file) => Some(file),
            _ => None,
        }
    }
}

/// The ids of this process's user and group.
pub(crate) fn own_user() -> (u32, u32) {
    (getuid().as_raw(), getgid().as_raw())
}

/// The program after `#!` in a script, or the dynamic loader of an ELF file.
fn interpreter(program: &Path) -> Option<PathBuf> {
    let file = File::open(program).ok()?;
    let mut start = Vec::new();
    (&file).take(FIRST_LINE_MAX).read_to_end(&mut start).ok()?;
    if let Some(line) = start.strip_prefix(b"#!") {
        return String::from_utf8_lossy(line).split_whitespace().next().map(PathBuf::from);
    }
    let data = &ReadCache::new(file);
    let header = object::elf::FileHeader64::<LittleEndian>::parse(data).ok()?;
    let mut segments = header.program_headers(LittleEndian, data).ok()?.iter();
    let loader = segments.find_map(|segment| segment.interpreter(LittleEndian, data).ok()?)?;
    Some(OsStr::from_bytes(loader).into())
}
