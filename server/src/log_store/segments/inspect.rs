//! Reads a log without changing its files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use protobuf::Message;
use raft::eraftpb::Entry;

use crate::log_store::{LogPosition, LogStoreError};
use crate::types::{GroupId, LogIndex};

use super::files::{Directory, FileSystem, RawFile};
use super::groups::{GroupLog, Segments};
use super::reader::EntryReader;
use super::recovery::{Recovered, recover};

/// A log as the next start of its node would find it.
pub(crate) struct InspectedLog {
    groups: BTreeMap<GroupId, GroupLog>,
    segments: Segments,
}

impl InspectedLog {
    /// Reads and checks all files in this directory.
    pub(crate) fn open(directory: &Path) -> Result<InspectedLog, LogStoreError> {
        let files = ReadOnlyDirectory(Directory(directory.to_owned()));
        let Recovered { mut groups, segments, .. } = recover(&files)?;
        groups.retain(|_, log| log.configuration.is_some());
        Ok(InspectedLog { groups, segments })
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
        (after.max(base.index).0 + 1..=last.0).map(move |index| {
            let location = self.groups[&group].location(index);
            let entry = Entry::parse_from_bytes(reader.read(&self.segments, location)?).ok();
            entry.filter(|entry| entry.index == index).ok_or_else(|| LogStoreError::Damaged {
                path: self.segments.get(location.segment).slot.path.clone(),
                offset: u64::from(location.piece.offset),
                reason: format!("entry {index} should be there, and is not"),
            })
        })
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
