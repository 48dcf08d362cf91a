//! Finds the files that nodes write outside of their data folders.
//!
//! The files that changed during the operations are noted while the nodes run. Those that still
//! exist after the data folders were emptied were not in them.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use platform::machine::{TMP, own_tmp};
use platform::node_files::{NodePath, path_of, used_paths};
use platform::{NodeId, ProcessState};
use systems::adapted::assertions;

use super::Subject;

/// Limits of the search below one path: the depth in folders, and (below) the number of entries.
const DEPTH_MAX: usize = 4;
const ENTRIES_MAX: usize = 2_000;
/// Maximum number of files that are tracked for a node. Each takes a file descriptor.
const FILES_MAX: usize = 16;
const SHARED_MEMORY: &str = "/dev/shm";

/// The files that a node has changed.
pub(super) struct ChangedFiles {
    since: SystemTime,
    /// The node's log and data folder, and the results of the harness.
    skipped: Vec<FileId>,
    files: BTreeMap<FileId, ChangedFile>,
    entries_left: usize,
}

struct ChangedFile {
    /// The path as the node knows it.
    path: PathBuf,
    handle: File,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    fn new(metadata: &Metadata) -> FileId {
        FileId { device: metadata.dev(), inode: metadata.ino() }
    }

    fn of(path: &Path) -> Option<FileId> {
        path.metadata().ok().as_ref().map(FileId::new)
    }
}

impl ChangedFiles {
    /// Looks at the places that a running node uses.
    pub(super) fn find(subject: &Subject<'_>, node: NodeId) -> ChangedFiles {
        let Subject { options, cluster, .. } = subject;
        let load = subject.dispatcher.events().last().map_or(0, |event| event.time);
        let since = SystemTime::now() - Duration::from_nanos(load);
        let (log, adapter_file) = (cluster.log(node), options.adapter_file());
        let folder = subject.folder.join("nodes").join(node.to_string());
        let data = folder.join("data");
        let skipped = [&log, &data, &options.spec.out];
        let skipped = skipped.into_iter().filter_map(|path| FileId::of(path)).collect();
        let mut found = ChangedFiles { since, skipped, files: BTreeMap::new(), entries_left: 0 };
        let state = cluster.states().into_iter().find(|(other, _)| *other == node);
        let Some((_, ProcessState::Running { pid })) = state else {
            return found;
        };
        found.search(Path::new(TMP), &own_tmp(&log));
        let shared_memory = path_of(pid, SHARED_MEMORY.into());
        // Other programs write to a folder that the node shares with the machine.
        let is_own = FileId::of(&shared_memory.outside) != FileId::of(&shared_memory.inside);
        let paths = is_own.then_some(shared_memory).into_iter().chain(used_paths(pid));
        for NodePath { inside, outside, .. } in paths {
            found.search(&inside, &outside);
        }
        for path in [folder.as_path()].into_iter().chain(adapter_file.folder()) {
            found.search(path, path);
        }
        found
    }

    fn search(&mut self, inside: &Path, outside: &Path) {
        self.entries_left = ENTRIES_MAX;
        self.visit(inside, outside, DEPTH_MAX);
    }

    fn visit(&mut self, inside: &Path, outside: &Path, levels: usize) {
        let Ok(metadata) = outside.symlink_metadata() else { return };
        let id = FileId::new(&metadata);
        let has_assertions =
            inside.parent().is_some_and(|folder| folder.ends_with(assertions::FOLDER));
        if self.skipped.contains(&id) || has_assertions {
            return;
        }
        if metadata.is_dir() && levels > 0 {
            for entry in outside.read_dir().into_iter().flatten().flatten() {
                let Some(left) = self.entries_left.checked_sub(1) else { return };
                self.entries_left = left;
                self.visit(&inside.join(entry.file_name()), &entry.path(), levels - 1);
            }
        }
        let has_changed = metadata.modified().is_ok_and(|time| time >= self.since);
        if metadata.is_file()
            && has_changed
            && self.files.len() < FILES_MAX
            && let Ok(handle) = File::options().read(true).custom_flags(libc::O_PATH).open(outside)
        {
            self.files.entry(id).or_insert(ChangedFile { path: inside.to_owned(), handle });
        }
    }

    /// The files that still exist, the largest first.
    pub(super) fn remaining(&self) -> Vec<&Path> {
        let size = |file: &ChangedFile| {
            file.handle.metadata().ok().filter(|now| now.nlink() > 0).map(|now| now.len())
        };
        let mut files: Vec<_> = self.files.values().filter(|file| size(file).is_some()).collect();
        files.sort_by_key(|file| std::cmp::Reverse(size(file)));
        files.into_iter().map(|file| file.path.as_path()).collect()
    }
}
