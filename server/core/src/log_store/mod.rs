//! Log stores: the Raft logs and hard states of all groups of a node.
//!
//! For each group a store keeps the first configuration, the hard state, the position up to which
//! the log was compacted, and the entries after it. [`LogStore::write`] takes batches of several
//! groups, so that one sync serves all of them.
//!
//! [`SegmentLogStore`] is durable, [`MemoryLogStore`] is not. The same tests run on both.
//!
//! The Raft log is not in RocksDB, which would write each entry twice and grow its files with every
//! sync. Reusing log files would avoid that growth, but RocksDB then mistakes the old bytes behind
//! the last record for damage.
//!
//! The end of the log is written in the same sync as the records. A second sync would tell a torn
//! write from damage, but double the latency of a write. The other replicas resolve that doubt
//! instead; see `docs/store/damage.md`.
//!
//! A disk whose sync has failed is not used again: the kernel may treat pages as written that never
//! reached the disk, so the next sync would succeed and mean nothing. The node exits, and the next
//! process writes the doubtful records again.

mod checksum;
mod members;
mod memory;
mod repair;
mod segments;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use raft::eraftpb;

use crate::types::{GroupId, LogIndex, Term};

pub use checksum::{context_with_checksum, fails_checksum};
pub use members::OnDamage;
pub(crate) use members::{record_members, recorded_members};
pub use memory::MemoryLogStore;
pub use repair::prepare_for_empty_state;
pub use repair::{Cause, Repair};
pub use segments::SegmentLogStore;
#[cfg(any(test, fuzzing))]
pub use segments::fuzz;
pub use segments::{EntryRecord, LogDamage, SimulatedLog};
#[cfg(feature = "rocksdb")]
pub use segments::{InspectedLog, LogPart};

/// The parts of each group's earlier log that damaged files still have. A part continues any log that
/// has its base or one of its entries. It has no configuration and no hard state.
pub type Fragments = BTreeMap<GroupId, Vec<RecoveredLog>>;

/// Storage for the Raft logs of all groups. Calls block; the driver makes them from a dedicated thread.
pub trait LogStore: Send {
    /// The groups that were bootstrapped here and not removed, ascending.
    fn groups(&mut self) -> Result<Vec<GroupId>, LogStoreError>;

    /// Everything that was written for the group. A group that was never created is empty.
    fn load(&mut self, group: GroupId) -> Result<RecoveredLog, LogStoreError>;

    /// Like [`Self::load`], but returns only the last entries up to `applied`, as many as fit into
    /// `bytes_max`. The others stay in the store.
    fn load_end(
        &mut self,
        group: GroupId,
        applied: LogIndex,
        bytes_max: u64,
    ) -> Result<RecoveredLog, LogStoreError> {
        let mut log = self.load(group)?;
        let extent = Extent { base: log.base, last: log.last_index().0 };
        let entry = |index: u64| &log.entries[(index - log.base.index.0 - 1) as usize];
        let base = extent.end_base(applied, bytes_max, |index| entry(index).data.len() as u64);
        if base > log.base.index.0 {
            let term = Term(entry(base).term);
            log.entries.drain(..(base - log.base.index.0) as usize);
            log.base = LogPosition { index: LogIndex(base), term };
        }
        Ok(log)
    }

    /// Like [`Self::load_end`], but `bytes_max` limits the entries after `applied` too. A store that
    /// keeps its log in memory need not implement this.
    fn load_within(
        &mut self,
        group: GroupId,
        applied: LogIndex,
        bytes_max: u64,
    ) -> Result<PartlyLoadedLog, LogStoreError> {
        let log = self.load_end(group, applied, bytes_max)?;
        Ok(PartlyLoadedLog { log, unloaded_sizes: Vec::new() })
    }

    /// The group's entries from `first` on, at least one and as many as fit into `bytes_max`; none
    /// if `first` is not in the log.
    fn read(
        &mut self,
        group: GroupId,
        first: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<eraftpb::Entry>, LogStoreError> {
        Ok(self.load(group)?.page(first, bytes_max))
    }

    /// Limit for entries that all groups keep only for followers that catch up (bytes).
    fn kept_bytes_max(&self) -> u64 {
        512 << 20
    }

    /// Stores the first configuration of a group, durably. Refused if it has one already.
    fn bootstrap(
        &mut self,
        group: GroupId,
        configuration: &eraftpb::ConfState,
    ) -> Result<(), LogStoreError>;

    /// Writes all batches in order, atomically; durable on return if `sync`.
    fn write(&mut self, batches: &[LogBatch], sync: bool) -> Result<(), LogStoreError>;

    /// What the store has of a group, by its own records. The driver asserts its promises against
    /// this. A layer that breaks them on purpose returns `None`, which turns those assertions off.
    fn stored(&self, _group: GroupId) -> Option<StoredLog> {
        None
    }

    /// Removes a group with its configuration, durably.
    fn remove(&mut self, group: GroupId) -> Result<(), LogStoreError>;

    /// The intact entries of these groups, each from the given index on, in the damaged files that were set aside. Long
    /// fragments are truncated; a later call continues after the entries that the log has by then.
    fn fragments(&mut self, _wanted: BTreeMap<GroupId, LogIndex>) -> Fragments {
        Fragments::new()
    }

    /// Deletes the files that were set aside. The logs of all groups must be repaired.
    fn discard_set_aside(&mut self) {}

    /// Verifies about `bytes_max` bytes of the files, from where the last call stopped. A pass ends
    /// with the last record that the log had at its start. Damage is logged, and is no error.
    fn scrub(&mut self, _bytes_max: u64) -> Result<Scrubbed, LogStoreError> {
        Ok(Scrubbed { is_pass_complete: true, ..Scrubbed::default() })
    }
}

/// The result of [`LogStore::stored`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredLog {
    /// The last compacted entry.
    pub base: LogPosition,
    /// The last entry, or the base.
    pub last: LogPosition,
    /// The term, and the vote in it.
    pub vote: (u64, u64),
    /// The same in the second copy when that was last synced, if there is one.
    pub vote_copy: Option<(u64, u64)>,
    /// Bytes of all groups that were written since the last sync.
    pub unsynced_bytes: u64,
}

/// The result of [`LogStore::scrub`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Scrubbed {
    /// The number of bytes that were verified.
    pub bytes: u64,
    /// Whether the end of the log was reached. The next call starts a new pass.
    pub is_pass_complete: bool,
    /// Whether damage was found and logged.
    pub found_damage: bool,
    /// The condition of the files that the call has read.
    pub condition: crate::medium::Condition,
}

/// The result of [`LogStore::load_within`].
#[derive(Debug, Default)]
pub struct PartlyLoadedLog {
    pub log: RecoveredLog,
    /// The sizes of the first entries of `log`, which were not loaded. They have only an index and a
    /// term, unless they change the configuration.
    pub(crate) unloaded_sizes: Vec<u32>,
}

/// Changes of one group's log. They are made in the order of the fields.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LogBatch {
    /// The group.
    pub group: GroupId,
    /// Remove all entries. The log continues after this position, because a snapshot has the state
    /// up to there.
    pub reset: Option<LogPosition>,
    /// New hard state, if it changed.
    pub hard_state: Option<eraftpb::HardState>,
    /// New entries, without gaps. They replace all entries from the first one's index on.
    pub entries: Vec<eraftpb::Entry>,
    /// Entries up to this one are not needed any more, and may be forgotten at once or later.
    pub compact: Option<LogPosition>,
}

/// A place in the log: an entry's index and term, or (0, 0) before the first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LogPosition {
    /// The entry's index.
    pub index: LogIndex,
    /// The entry's term.
    pub term: Term,
}

impl LogPosition {
    /// The position of an entry.
    pub fn of(entry: &eraftpb::Entry) -> LogPosition {
        LogPosition { index: LogIndex(entry.index), term: Term(entry.term) }
    }

    /// Orders the logs that end here as an election does (Raft §5.4.1).
    pub fn election_order_key(self) -> (Term, LogIndex) {
        (self.term, self.index)
    }
}

/// The log of a group when the process started.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RecoveredLog {
    /// None if the group was never bootstrapped here.
    pub configuration: Option<eraftpb::ConfState>,
    /// Term, vote, commit index.
    pub hard_state: eraftpb::HardState,
    /// The last compacted entry.
    pub base: LogPosition,
    /// All entries after the base, without gaps.
    pub entries: Vec<eraftpb::Entry>,
}

impl RecoveredLog {
    /// The last index, which is the base's if there are no entries.
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.base.index.0 + self.entries.len() as u64)
    }

    /// The position of the last entry, or the base.
    pub(crate) fn last_position(&self) -> LogPosition {
        self.entries.last().map_or(self.base, LogPosition::of)
    }

    /// See [`LogStore::read`].
    pub fn page(&self, first: LogIndex, bytes_max: u64) -> Vec<eraftpb::Entry> {
        let place = first.0.checked_sub(self.base.index.0 + 1).map(|place| place as usize);
        let rest = place.and_then(|place| self.entries.get(place..)).unwrap_or_default();
        let mut left = bytes_max;
        let fits = rest.iter().take_while(|entry| {
            let room = left.checked_sub(entry.data.len() as u64);
            left = room.unwrap_or(0);
            room.is_some() || entry.index == first.0
        });
        fits.cloned().collect()
    }
}

/// The log store failed, contains invalid data, or refused a request.
#[derive(Debug, thiserror::Error)]
pub enum LogStoreError {
    /// A file operation failed. The data being written may or may not be on disk, and was not acknowledged.
    #[error("{what} {}: {source}\nhint: {}", path.display(), hint(source))]
    Io {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The stored log is damaged in a way that no crash explains.
    #[error(
        "the log is damaged in {} at byte {offset}: {reason}\n\
             hint: check the disk; a node with peers repairs its log at the next start, or can be \
             replaced; for the only node, run `recover` on its data directory, or restore a backup", path.display()
    )]
    Damaged {
        /// The file in which the damage was found.
        path: PathBuf,
        /// The position in the file.
        offset: u64,
        /// The error at that position.
        reason: String,
    },
    /// Entries that later records count on are in none of the files.
    #[error(
        "entry {index} of group {} is in no file of the log in {}\n\
             hint: was a file removed? put it back, or replace the node; for the only node, run \
             `recover` on its data directory, or restore a backup",
        group.0, directory.display()
    )]
    Missing {
        /// The group.
        group: GroupId,
        /// The index of the first missing entry.
        index: u64,
        /// The directory of the log.
        directory: PathBuf,
    },
    /// An earlier write failed. The content of the disk is unknown until it is read again.
    #[error("the log takes no more writes after one that failed")]
    Failed,
    /// The batch does not continue the log, which is a defect of the caller. Nothing was written.
    #[error("refused to write the log: {0}")]
    Refused(String),
    /// A second bootstrap of one group.
    #[error("group {} is already bootstrapped", .0.0)]
    AlreadyBootstrapped(GroupId),
}

/// The advice for an error of the file system.
fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "free space and start the node again; nothing that it acknowledged is lost"
        }
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            "may this user write there?"
        }
        _ => "is the disk failing? see the kernel's log; then start the node again or replace it",
    }
}

/// The range of a group's log: the entries up to the base are compacted, and the last index.
#[derive(Debug, Clone, Copy, Default)]
struct Extent {
    base: LogPosition,
    last: u64,
}

impl Extent {
    /// The base of a part of the log that has all entries after `applied`, and as many before as
    /// fit into `bytes_max`. `bytes` returns the size of an entry.
    fn end_base(self, applied: LogIndex, bytes_max: u64, bytes: impl Fn(u64) -> u64) -> u64 {
        let mut base = applied.0.clamp(self.base.index.0, self.last);
        let mut left = bytes_max;
        while base > self.base.index.0
            && let Some(rest) = left.checked_sub(bytes(base))
        {
            left = rest;
            base -= 1;
        }
        base
    }

    /// The extent after this batch. Rejects a batch that does not continue the log, before it can reach the disk.
    fn after(self, batch: &LogBatch) -> Result<Extent, LogStoreError> {
        let mut extent = match batch.reset {
            Some(base) => Extent { base, last: base.index.0 },
            None => self,
        };
        if let Some(first) = batch.entries.first() {
            let first = first.index;
            let Extent { base, last } = extent;
            if first <= base.index.0 || first > last + 1 {
                let base = base.index;
                return Err(LogStoreError::Refused(format!(
                    "entry {first} cannot follow a log from {base} to {last}"
                )));
            }
            for (entry, index) in batch.entries.iter().zip(first..) {
                if fails_checksum(entry) {
                    return Err(LogStoreError::Refused(format!(
                        "entry {index} has a wrong checksum"
                    )));
                }
                if entry.index != index {
                    let found = entry.index;
                    return Err(LogStoreError::Refused(format!(
                        "entry {found} stands in the place of entry {index}"
                    )));
                }
            }
            extent.last = first + batch.entries.len() as u64 - 1;
        }
        if let Some(compact) = batch.compact {
            let (index, last) = (compact.index, extent.last);
            if index.0 > last {
                return Err(LogStoreError::Refused(format!(
                    "a log up to {last} cannot be compacted to {index}"
                )));
            }
            if index > extent.base.index {
                extent.base = compact;
            }
        }
        Ok(extent)
    }
}

#[cfg(test)]
mod tests;
