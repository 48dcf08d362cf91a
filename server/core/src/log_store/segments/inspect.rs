//! Reads a log without changing its files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use raft::eraftpb::Entry;

use crate::log_store::{Cause, LogPosition, LogStoreError, OnDamage, Repair};
use crate::types::{GroupId, LogIndex};

use super::files::{Directory, FileSystem, RawFile};
use super::fragments::{Collector, FragmentIndex};
use super::groups::{GroupLog, Segments};
use super::promises::{self, PromiseRecord};
use super::reader::EntryReader;
use super::recovery::Recovered;
use super::salvage::{has_returned_files, salvage};

/// A log as the next start of its node would find it.
#[derive(Default)]
pub struct InspectedLog {
    groups: BTreeMap<GroupId, GroupLog>,
    segments: Segments,
    fragments: FragmentIndex,
    /// Damage that the start of a node with peers would repair.
    pub damage: Option<LogStoreError>,
}

/// Consecutive entries of a group on disk: its log, or a fragment in damaged files.
#[derive(Clone, Copy)]
pub struct LogPart<'a> {
    log: &'a GroupLog,
    files: &'a Segments,
    /// The entry before the first.
    pub base: LogPosition,
    /// False if the term of the base is only assumed; see `fragments.rs`.
    pub knows_base: bool,
}

impl LogPart<'_> {
    /// The last entry, or the base.
    pub fn end_position(&self) -> LogPosition {
        self.log.last_position()
    }

    /// The position of one of its entries, or of a base that is known.
    pub fn position(&self, index: LogIndex) -> Option<LogPosition> {
        if index == self.base.index {
            return self.knows_base.then_some(self.base);
        }
        (self.base.index..=self.end_position().index)
            .contains(&index)
            .then(|| self.log.position_at(index.0))
    }

    /// Reads entries of this part from disk.
    pub fn entries(
        &self,
        indices: RangeInclusive<u64>,
    ) -> impl Iterator<Item = Result<Entry, LogStoreError>> {
        let mut reader = EntryReader::default();
        indices.map(move |index| reader.entry(self.files, self.log, index))
    }
}

impl InspectedLog {
    /// Reads and checks all files in this directory, and the `promises` file in the directory `outside`.
    pub fn open(directory: &Path, outside: &Path) -> Result<InspectedLog, LogStoreError> {
        let files = ReadOnlyDirectory(Directory(directory.to_owned()));
        let promised = PromiseRecord::read(&ReadOnlyDirectory(Directory(outside.to_owned())))?;
        let (journal, mut damage) = salvage(&files, promised.as_ref(), OnDamage::Repair)?;
        let has_more_entries = damage.is_some() || has_returned_files(&journal);
        let Recovered { mut groups, segments, .. } = journal;
        groups.retain(|_, log| log.configuration.is_some());
        let mut collector = Collector::default();
        collector.read_aside(&files);
        if has_more_entries {
            collector.read(&files);
        }
        let path = outside.join(promises::FILE);
        if promised.is_none() && path.exists() {
            let reason = "its checksum is wrong; the next start writes it again".to_owned();
            damage = Some(LogStoreError::Damaged { path, offset: 0, reason });
        }
        Ok(InspectedLog { groups, segments, fragments: collector.finish(), damage })
    }

    /// Only the fragments in a directory, for a log that [`Self::open`] refuses.
    pub fn open_fragments(directory: &Path) -> InspectedLog {
        let files = ReadOnlyDirectory(Directory(directory.to_owned()));
        let mut collector = Collector::default();
        collector.read_aside(&files);
        collector.read(&files);
        InspectedLog { fragments: collector.finish(), ..InspectedLog::default() }
    }

    /// The log of a group.
    pub fn log(&self, group: GroupId) -> Option<LogPart<'_>> {
        let log = self.groups.get(&group)?;
        Some(LogPart { log, files: &self.segments, base: log.base, knows_base: true })
    }

    /// The intact entries of a group in damaged files, whether a start has set them aside or not.
    pub fn fragments(&self, group: GroupId) -> impl Iterator<Item = LogPart<'_>> {
        self.fragments.groups.get(&group).into_iter().flatten().map(|fragment| LogPart {
            log: &fragment.log,
            files: &self.fragments.files,
            base: fragment.log.base,
            knows_base: fragment.knows_base,
        })
    }

    /// The groups that have fragments, ascending.
    pub fn groups_with_fragments(&self) -> Vec<GroupId> {
        self.fragments.groups.keys().copied().collect()
    }

    /// The mark of a group whose log has to be repaired.
    pub fn repair_mark(&self, group: GroupId) -> Option<Repair> {
        Repair::of(&self.groups.get(&group)?.hard_state)
    }

    /// Has a group lost synced entries after this position?
    pub fn has_lost_entries(&self, group: GroupId, last: LogPosition) -> bool {
        self.repair_mark(group)
            .is_some_and(|mark| mark.cause == Cause::Damage && !mark.is_covered_by(last))
    }

    /// The groups that have a log, ascending.
    pub fn groups(&self) -> Vec<GroupId> {
        self.groups.keys().copied().collect()
    }

    /// The last compacted entry of a group, and its last index.
    pub fn extent(&self, group: GroupId) -> (LogPosition, LogIndex) {
        self.groups
            .get(&group)
            .map(|log| (log.base, LogIndex(log.last_index())))
            .unwrap_or_default()
    }

    /// The entries of a group after this index, or after its base.
    pub fn entries_after(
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
