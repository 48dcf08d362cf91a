//! The files and names that this process has changed and not synced.
//!
//! The functions that change a file leave a mark, and only a sync that succeeded takes it away. Code
//! that relies on a durable file asserts that it has no mark, so a missing or misplaced sync shows
//! without a power loss. RocksDB's files have no marks, and the log counts its own unsynced bytes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// It needs no limit, because a mark goes with its file.
static MARKS: Mutex<BTreeSet<(PathBuf, Part)>> = Mutex::new(BTreeSet::new());

/// The part of a file that a power loss could undo.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Content,
    Name,
}

fn marks() -> MutexGuard<'static, BTreeSet<(PathBuf, Part)>> {
    MARKS.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn mark(path: &Path, part: Part) {
    marks().insert((path.to_owned(), part));
}

/// Drops the marks of a file, or of a directory and its content, that is gone.
pub(crate) fn forget(path: &Path) {
    marks().retain(|(marked, _)| !marked.starts_with(path));
}

/// Makes the content of a file, or the names in a directory, durable.
pub fn sync(path: &Path) -> io::Result<()> {
    sync_open(&File::open(path)?, path)
}

/// Like [`sync`], for a file that is open.
pub fn sync_open(file: &File, path: &Path) -> io::Result<()> {
    file.sync_all()?;
    marks().retain(|(marked, part)| match part {
        Part::Content => marked != path,
        Part::Name => parent(marked) != path,
    });
    Ok(())
}

/// Asserts that a power loss would keep a file or a directory, with its name and its content.
#[track_caller]
pub fn assert_durable(component: &str, path: &Path) {
    assert_synced(component, path, |_, _| true);
}

/// Like [`assert_durable`], but the name of `path` does not matter, because it is about to change.
#[track_caller]
pub(crate) fn assert_complete(component: &str, path: &Path) {
    assert_synced(component, path, |marked, part| marked != path || part == Part::Content);
}

#[track_caller]
fn assert_synced(component: &str, path: &Path, matters: impl Fn(&Path, Part) -> bool) {
    for (marked, part) in marks().iter().filter(|(marked, _)| marked.starts_with(path)) {
        assert!(
            !matters(marked, *part) || !marked.exists(),
            "{component}: {path:?} is used as durable, but {part:?} of {marked:?} is not synced"
        );
    }
}

/// The directory that has the name of `path`.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use crate::removal;

    #[test]
    #[should_panic(expected = "is used as durable, but Content of")]
    fn a_file_that_is_not_synced_replaces_no_other() {
        let directory = tempfile::tempdir().unwrap();
        let new = directory.path().join("file.new");
        removal::create_unfinished(&new).unwrap();
        removal::replace(&new, &directory.path().join("file")).unwrap();
    }
}
