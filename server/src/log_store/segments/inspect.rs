//! Reads a log without changing its files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use raft::eraftpb::Entry;

use crate::log_store::{
    Cause, Fragments, LogPosition, LogStoreError, OnDamage, RecoveredLog, Repair,
};
use crate::types::{GroupId, LogIndex};

use super::files::{Directory, FileSystem, RawFile};
use super::fragments::Collector;
use super::groups::{GroupLog, Segments};
use super::promises::{self, Promised};
use super::reader::EntryReader;
use super::recovery::Recovered;
use super::salvage::salvage;

/// A log as the next start of its node would find it.
pub(crate) struct InspectedLog {
    groups: BTreeMap<GroupId, GroupLog>,
    segments: Segments,
    fragments: Fragments,
    /// Damage that the start of a node with peers would repair.
    pub(crate) damage: Option<LogStoreError>,
}

impl InspectedLog {
    /// Reads and checks all files in this directory, and the promises in the directory `outside`.
    pub(crate) fn open(directory: &Path, outside: &Path) -> Result<InspectedLog, LogStoreError> {
        let files = ReadOnlyDirectory(Directory(directory.to_owned()));
        let promised = Promised::read(&ReadOnlyDirectory(Directory(outside.to_owned())))?;
        let (Recovered { mut groups, segments, .. }, mut damage) =
            salvage(&files, promised.as_ref(), OnDamage::Repair)?;
        groups.retain(|_, log| log.configuration.is_some());
        let mut collector = Collector::new(groups.keys().map(|id| (*id, LogIndex(0))).collect());
        collector.read_aside(&files);
        if damage.is_some() {
            collector.read(&files);
        }
        let path = outside.join(promises::FILE);
        if promised.is_none() && path.exists() {
            let reason = "its checksum is wrong; the next start writes it again".to_owned();
            damage = Some(LogStoreError::Damaged { path, offset: 0, reason });
        }
        Ok(InspectedLog { groups, segments, fragments: collector.finish(), damage })
    }

    /// The intact entries of a group in damaged files, whether a start has set them aside or not.
    pub(crate) fn fragments(&self, group: GroupId) -> &[RecoveredLog] {
        self.fragments.get(&group).map_or(&[], Vec::as_slice)
    }

    /// The mark of a group whose log has to be repaired.
    pub(crate) fn repair(&self, group: GroupId) -> Option<Repair> {
        Repair::of(&self.groups.get(&group)?.hard_state)
    }

    /// Has a group lost synced entries after this position?
    pub(crate) fn has_lost_entries(&self, group: GroupId, last: LogPosition) -> bool {
        self.repair(group)
            .is_some_and(|mark| mark.cause == Cause::Damage && !mark.is_covered_by(last))
    }

    /// The groups that have a log, ascending.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.groups.keys().copied().collect()
    }

    /// The last compacted entry of a group, and its last index.
    pub(crate) fn extent(&self, group: GroupId) -> (LogPosition, LogIndex) {
        self.groups.get(&group).map(|log| (log.base, LogIndex(log.last()))).unwrap_or_default()
    }

    /// The entries of a group after this index, or after its base.
    pub(crate) fn entries_after(
        &self,
        group: GroupId,
        after: LogIndex,
    ) -> impl Iterator<Item = Result<Entry, LogStoreError>> {
        let (base, last) = self.extent(group);
        let mut reader = EntryReader::default();
        let indices = after.max(base.index).0 + 1..=last.0;
        indices.map(move |index| reader.entry(&self.segments, &self.groups[&group], index))
    }
}

/// A directory that ignores writes and syncs. Recovery writes only bytes that it has just read.
struct ReadOnlyDirectory(Directory);

struct ReadOnlyFile(File);

impl FileSystem for ReadOnlyDirectory {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn RawFile>> {
        Ok(Box::new(ReadOnlyFile(File::open(self.directory().join(name))?)))
    }

    fn create(&self, _name: &str) -> io::Result<Box<dyn RawFile>> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        Ok(())
    }

    fn folders_aside(&self) -> io::Result<Vec<Box<dyn FileSystem>>> {
        let folder = |path| Box::new(ReadOnlyDirectory(Directory(path))) as Box<dyn FileSystem>;
        Ok(self.0.paths_aside()?.into_iter().map(folder).collect())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    fn directory(&self) -> &Path {
        self.0.directory()
    }
}

impl RawFile for ReadOnlyFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], _offset: u64) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn set_size(&self, _size: u64) -> io::Result<()> {
        Ok(())
    }
}
