//! An empty file whose name says which segment is the newest, and how large its file is.
//!
//! Later records prove that earlier ones existed, but no record proves the end of the journal. If
//! the newest file is cut or removed, the remaining files look like those after a crash. The marker
//! tells the two apart: a crash never takes back a synced head or the synced size of a file.
//!
//! A marker may be missing or name an older segment, because earlier versions of the store ignore
//! it, and a full disk may have no room for it. Then the end of the journal is not checked.

use std::io;
use std::sync::Arc;

use super::files::{FileSystem, Slot};

const SUFFIX: &str = ".newest";

/// The facts in the name of a marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Marker {
    /// The name of the segment's file.
    pub(super) file: String,
    /// The number of the segment, whose head is durable.
    pub(super) number: u64,
    /// The durable size of the file.
    pub(super) size: u64,
}

impl Marker {
    /// Reads `00000003-90e7f2aa.segment.9.16777216.newest`.
    pub(super) fn parse(name: &str) -> Option<Marker> {
        let (rest, size) = name.strip_suffix(SUFFIX)?.rsplit_once('.')?;
        let (file, number) = rest.rsplit_once('.')?;
        let (number, size) = (number.parse().ok()?, size.parse().ok()?);
        Some(Marker { file: file.to_owned(), number, size })
    }

    fn name(&self) -> String {
        format!("{}.{}.{}{SUFFIX}", self.file, self.number, self.size)
    }
}

/// Keeps the marker of a directory up to date.
pub(super) struct MarkerWriter {
    files: Arc<dyn FileSystem>,
    /// The last segment that it has tried to mark.
    number: u64,
}

impl MarkerWriter {
    pub(super) fn new(files: Arc<dyn FileSystem>) -> MarkerWriter {
        MarkerWriter { files, number: 0 }
    }

    /// Marks a segment that has just been synced, once.
    pub(super) fn mark(&mut self, number: u64, slot: &Slot) {
        slot.assert_synced("a segment is marked as the newest");
        if std::mem::replace(&mut self.number, number) != number
            && let Err(error) = self.replace(number, slot)
        {
            // The records are durable, so the store can go on.
            tracing::warn!("mark {} as the newest file of the log: {error}", slot.path.display());
        }
    }

    fn replace(&self, number: u64, slot: &Slot) -> io::Result<()> {
        let older = self.files.list()?;
        let size = slot.size().map_err(io::Error::other)?;
        self.files.create(&Marker { file: slot.name.clone(), number, size }.name())?;
        self.files.sync_directory()?;
        let mut older = older.iter().filter(|name| Marker::parse(name).is_some());
        older.try_for_each(|name| self.files.remove(name))
    }
}
