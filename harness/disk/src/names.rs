//! Changes to directory entries (create, remove, rename), and the order in which they depend on each other.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::sync::Arc;

use crate::inode::Inode;

/// A name in a directory.
#[derive(Debug, Clone)]
pub(crate) struct DirectoryEntry {
    /// The directory.
    pub(crate) directory: Arc<Inode>,
    /// The name in it.
    pub(crate) name: OsString,
}

impl DirectoryEntry {
    fn key(&self) -> (u64, OsString) {
        (self.directory.number, self.name.clone())
    }
}

/// A removed file or directory, which is kept in the lost folder until its removal is durable.
#[derive(Debug, Clone)]
pub(crate) struct Saved {
    /// The name of the file in the lost folder.
    pub(crate) name: OsString,
    pub(crate) inode: Arc<Inode>,
}

/// A change to directory entries.
#[derive(Debug)]
pub(crate) enum NameChange {
    /// A new file, directory or link.
    Created { at: DirectoryEntry },
    /// A removed file or directory.
    Removed { at: DirectoryEntry, saved: Saved },
    /// A renamed file or directory, which may have replaced another one.
    Renamed {
        from: DirectoryEntry,
        to: DirectoryEntry,
        replaced: Option<Saved>,
        is_directory: bool,
    },
}

impl NameChange {
    /// The directory entries that this change affects.
    pub(crate) fn entries(&self) -> impl Iterator<Item = &DirectoryEntry> {
        let (first, second) = match self {
            NameChange::Created { at } | NameChange::Removed { at, .. } => (at, None),
            NameChange::Renamed { from, to, .. } => (from, Some(to)),
        };
        [first].into_iter().chain(second)
    }

    pub(crate) fn touches(&self, directory: u64) -> bool {
        self.entries().any(|entry| entry.directory.number == directory)
    }

    /// Whether this change affects the directory with the inode `number`, or a name of the file with that inode.
    pub(crate) fn affects_inode(&self, number: u64) -> bool {
        let names_it = |entry: &DirectoryEntry| {
            Inode::find(&entry.directory, &entry.name).is_ok_and(|inode| inode.number == number)
        };
        self.touches(number)
            || self.removed_file().is_some_and(|saved| saved.inode.number == number)
            || self.entries().any(names_it)
    }

    /// The file or directory that this change removes.
    pub(crate) fn removed_file(&self) -> Option<Saved> {
        match self {
            NameChange::Created { .. } => None,
            NameChange::Removed { saved, .. } => Some(saved.clone()),
            NameChange::Renamed { replaced, .. } => replaced.clone(),
        }
    }

    fn moves_directory(&self) -> bool {
        matches!(self, NameChange::Renamed { is_directory: true, .. })
    }
}

/// Tracks the earlier changes on which durable changes depend. Changes are added from the latest to the earliest, and
/// those that are not needed can be reverted in that order.
#[derive(Default)]
pub(crate) struct Needed {
    entries: BTreeSet<(u64, OsString)>,
    /// The removed directories, because a directory must be emptied before it is removed.
    removed: BTreeSet<u64>,
    /// Whether a directory was moved. Such moves keep their order, or a directory could end up inside itself.
    moves_directory: bool,
}

impl Needed {
    pub(crate) fn add(&mut self, durable: &NameChange) {
        self.entries.extend(durable.entries().map(DirectoryEntry::key));
        self.removed.extend(durable.removed_file().map(|saved| saved.inode.number));
        self.moves_directory |= durable.moves_directory();
    }

    pub(crate) fn includes(&self, earlier: &NameChange) -> bool {
        earlier.entries().any(|entry| self.includes_entry(entry))
            || (self.moves_directory && earlier.moves_directory())
    }

    fn includes_entry(&self, entry: &DirectoryEntry) -> bool {
        self.removed.contains(&entry.directory.number) || self.entries.contains(&entry.key())
    }
}
