//! The log and the promises of a replica, in RocksDB.
//!
//! Writes reach the disk when [`Disk::sync`] is called, so that one sync serves many of them.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};
use rocksdb::{DB, Direction, IteratorMode, Options, WriteBatch};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::members::Configuration;
use crate::node::{EXIT_STORAGE, LogMode, exit};
use crate::table::{Command, Table};

/// Key of the data's random identity, which is drawn when the data is created.
const IDENTITY: &[u8] = b"identity";
const CONFIGURATION: &[u8] = b"configuration";
/// Key of the table with which the configuration's log begins.
const START: &[u8] = b"start";
const PROMISE: &[u8] = b"promise";
const ACCEPTED_ROUND: &[u8] = b"accepted-round";
const DECIDED: &[u8] = b"decided";
const COMPACTED: &[u8] = b"compacted";
const SNAPSHOT: &[u8] = b"snapshot";
const STOP_SIGN: &[u8] = b"stop-sign";

/// Makes writes durable. Shared by the storage and the replica.
#[derive(Clone)]
pub(crate) struct Disk {
    db: Arc<DB>,
    log: LogMode,
    has_unsynced: Arc<AtomicBool>,
}

impl Disk {
    pub(crate) fn open(directory: &Path, log: LogMode) -> StorageResult<Disk> {
        let mut options = Options::default();
        options.create_if_missing(true);
        let db = Arc::new(DB::open(&options, directory)?);
        let disk = Disk { db, log, has_unsynced: Arc::default() };
        if log == LogMode::Memory
            && let Some(configuration) = disk.configuration()?
        {
            // The process remembers who it is, and forgets all that it promised and accepted.
            disk.start_configuration(&configuration, &disk.start()?)?;
        }
        Ok(disk)
    }

    /// Returns when all writes are on disk.
    pub(crate) fn sync(&self) -> Result<(), rocksdb::Error> {
        let has_unsynced = self.has_unsynced.swap(false, Ordering::Relaxed);
        if has_unsynced && self.log == LogMode::Disk {
            self.db.flush_wal(true)?;
        }
        Ok(())
    }

    /// The identity of the data, which is new if the data is.
    pub(crate) fn identity(&self) -> StorageResult<u64> {
        if let Some(identity) = self.read(IDENTITY)? {
            return Ok(identity);
        }
        let identity: u64 = crate::random();
        self.db.put(IDENTITY, postcard::to_vec(&identity)?)?;
        self.db.flush_wal(true)?;
        Ok(identity)
    }

    pub(crate) fn configuration(&self) -> StorageResult<Option<Configuration>> {
        self.read(CONFIGURATION)
    }

    /// The table with which the log of the configuration begins.
    pub(crate) fn start(&self) -> StorageResult<Table> {
        Ok(self.read(START)?.unwrap_or_default())
    }

    /// Replaces the log and the promises by an empty log that continues a table.
    pub(crate) fn start_configuration(
        &self,
        configuration: &Configuration,
        start: &Table,
    ) -> StorageResult<()> {
        let mut writes = WriteBatch::default();
        writes.delete_range(entry_key(0), entry_key(usize::MAX));
        for key in [PROMISE, ACCEPTED_ROUND, DECIDED, COMPACTED, STOP_SIGN] {
            writes.delete(key);
        }
        writes.put(CONFIGURATION, postcard::to_vec(configuration)?);
        writes.put(START, postcard::to_vec(start)?);
        writes.put(SNAPSHOT, postcard::to_vec(&Some(start))?);
        self.db.write(writes)?;
        self.db.flush_wal(true)?;
        Ok(())
    }

    fn read<T: DeserializeOwned>(&self, key: &[u8]) -> StorageResult<Option<T>> {
        let found = or_end(self.db.get_pinned(key));
        Ok(found.map(|bytes| postcard::from_bytes(&bytes)).transpose()?)
    }
}

/// Ends the process if the disk failed, because its content is then unknown. OmniPaxos would panic.
fn or_end<T>(result: Result<T, rocksdb::Error>) -> T {
    result.unwrap_or_else(|error| {
        tracing::error!("the disk: {error}");
        exit(EXIT_STORAGE)
    })
}

/// The storage of OmniPaxos. Indices count from the first command of the configuration.
pub(crate) struct LogStorage {
    disk: Disk,
    /// The entries before this one are in the snapshot.
    compacted: usize,
    /// The entries before this one are decided.
    decided: usize,
    /// The end of the log.
    end: usize,
}

impl LogStorage {
    pub(crate) fn new(disk: Disk) -> StorageResult<LogStorage> {
        let compacted = disk.read(COMPACTED)?.unwrap_or_default();
        let last = disk.db.iterator(IteratorMode::From(&entry_key(usize::MAX), Direction::Reverse));
        let last = last.take(1).find_map(|found| found.map(|(key, _)| index_of(&key)).transpose());
        let end = last.transpose()?.map_or(compacted, |last| last + 1);
        // After a power loss the index may be older than the snapshot, whose entries were all decided.
        let decided: usize = disk.read(DECIDED)?.unwrap_or_default();
        let decided = decided.max(compacted).min(end);
        Ok(LogStorage { disk, compacted, decided, end })
    }

    /// The number of entries since the start of the configuration, not counting a stop sign.
    pub(crate) fn entry_count(&self) -> usize {
        self.end
    }

    fn read_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        if from < self.compacted || to > self.end || from >= to {
            return Ok(Vec::new());
        }
        let from_key = entry_key(from);
        let found = self.disk.db.iterator(IteratorMode::From(&from_key, Direction::Forward));
        (from..to)
            .zip(found)
            .map(|(index, found)| {
                let (key, entry) = or_end(found);
                assert_eq!(index_of(&key), Some(index), "the log has no gaps");
                Ok(postcard::from_bytes(&entry)?)
            })
            .collect()
    }

    fn write(&mut self, operation: StorageOp<Command>) -> StorageResult<()> {
        self.write_atomically(vec![operation])
    }
}

impl Storage<Command> for LogStorage {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Command>>) -> StorageResult<()> {
        let mut batch = Batch { writes: WriteBatch::default(), needs_sync: false };
        let (mut compacted, mut decided, mut end) = (self.compacted, self.decided, self.end);
        for operation in operations {
            match operation {
                StorageOp::AppendEntry(entry) => batch.append(&mut end, &[entry])?,
                StorageOp::AppendEntries(entries) => batch.append(&mut end, &entries)?,
                StorageOp::AppendOnPrefix(from, entries) => {
                    batch.writes.delete_range(entry_key(from), entry_key(usize::MAX));
                    end = from;
                    batch.append(&mut end, &entries)?;
                }
                StorageOp::SetPromise(ballot) => batch.put(PROMISE, &ballot)?,
                StorageOp::SetAcceptedRound(ballot) => batch.put(ACCEPTED_ROUND, &ballot)?,
                // If it is lost, the node learns it again from the others.
                StorageOp::SetDecidedIndex(index) => {
                    decided = index;
                    batch.writes.put(DECIDED, postcard::to_vec(&index)?);
                }
                StorageOp::SetCompactedIdx(index) => {
                    (compacted, end) = (index, end.max(index));
                    batch.put(COMPACTED, &index)?;
                }
                StorageOp::Trim(index) => {
                    batch.writes.delete_range(entry_key(0), entry_key(index));
                }
                StorageOp::SetStopsign(stop_sign) => batch.put(STOP_SIGN, &stop_sign)?,
                StorageOp::SetSnapshot(snapshot) => {
                    batch.put(SNAPSHOT, &snapshot.map(Table::with_commands_applied))?;
                }
            }
        }
        or_end(self.disk.db.write(batch.writes));
        if batch.needs_sync {
            self.disk.has_unsynced.store(true, Ordering::Relaxed);
        }
        (self.compacted, self.decided, self.end) = (compacted, decided, end);
        Ok(())
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.write(StorageOp::AppendEntry(entry))
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.write(StorageOp::AppendEntries(entries))
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.write(StorageOp::AppendOnPrefix(from, entries))
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(StorageOp::SetPromise(ballot))
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        self.disk.read(PROMISE)
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write(StorageOp::SetDecidedIndex(index))
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided)
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(StorageOp::SetAcceptedRound(ballot))
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        self.disk.read(ACCEPTED_ROUND)
    }

    /// Reads decided entries only. A follower that is sent the part of a snapshot that it lacks asks
    /// for its own entries up to the end of that part (omnipaxos 0.2.4, `sync_log`), although it has
    /// fewer, or others that were never decided.
    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        self.read_entries(from, to.min(self.decided))
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.end - self.compacted)
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        self.read_entries(from, self.end)
    }

    fn set_stopsign(&mut self, stop_sign: Option<StopSign>) -> StorageResult<()> {
        self.write(StorageOp::SetStopsign(stop_sign))
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(self.disk.read(STOP_SIGN)?.flatten())
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write(StorageOp::Trim(index))
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write(StorageOp::SetCompactedIdx(index))
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.compacted)
    }

    fn set_snapshot(&mut self, snapshot: Option<Table>) -> StorageResult<()> {
        self.write(StorageOp::SetSnapshot(snapshot))
    }

    fn get_snapshot(&self) -> StorageResult<Option<Table>> {
        Ok(self.disk.read(SNAPSHOT)?.flatten())
    }
}

struct Batch {
    writes: WriteBatch,
    /// Whether another node may rely on a part of it.
    needs_sync: bool,
}

impl Batch {
    fn put(&mut self, key: &[u8], value: &impl Serialize) -> StorageResult<()> {
        self.writes.put(key, postcard::to_vec(value)?);
        self.needs_sync = true;
        Ok(())
    }

    fn append(&mut self, end: &mut usize, entries: &[Command]) -> StorageResult<()> {
        for entry in entries {
            self.put(&entry_key(*end), entry)?;
            *end += 1;
        }
        Ok(())
    }
}

/// Entries have keys in the order of their indices, behind a prefix that no other key has.
fn entry_key(index: usize) -> [u8; 9] {
    let mut key = [b'#'; 9];
    key[1..].copy_from_slice(&(index as u64).to_be_bytes());
    key
}

/// The index of an entry's key; none for any other key.
fn index_of(key: &[u8]) -> Option<usize> {
    let index = key.strip_prefix(b"#")?.try_into().ok()?;
    Some(u64::from_be_bytes(index) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{Operation, RequestId};

    fn command(number: u64) -> Command {
        let request = RequestId { node: 1, process: 1, number };
        Command { request, operation: Operation::Get { key: Vec::new() } }
    }

    fn numbers(entries: &[Command]) -> Vec<u64> {
        entries.iter().map(|entry| entry.request.number).collect()
    }

    #[test]
    fn the_log_is_found_again_behind_its_snapshot() {
        let directory = tempfile::tempdir().unwrap();
        let open =
            || LogStorage::new(Disk::open(directory.path(), LogMode::Disk).unwrap()).unwrap();
        let mut storage = open();
        assert_eq!((storage.get_log_len().unwrap(), storage.get_promise().unwrap()), (0, None));
        storage.append_entries((0..10).map(command).collect()).unwrap();
        storage.append_on_prefix(8, vec![command(80)]).unwrap();
        let snapshot = Some(omnipaxos::storage::Snapshot::create(&[command(0)]));
        let compacted = vec![
            StorageOp::Trim(3),
            StorageOp::SetCompactedIdx(3),
            StorageOp::SetSnapshot(snapshot),
        ];
        storage.write_atomically(compacted).unwrap();
        storage.set_promise(Ballot::with(1, 7, 0, 2)).unwrap();
        drop(storage);

        let mut storage = open();
        assert_eq!(storage.get_promise().unwrap(), Some(Ballot::with(1, 7, 0, 2)));
        assert_eq!(storage.get_log_len().unwrap(), 6);
        assert_eq!(storage.get_decided_idx().unwrap(), 3, "what is in the snapshot is decided");
        assert_eq!(numbers(&storage.get_suffix(6).unwrap()), [6, 7, 80]);
        assert_eq!(storage.get_suffix(2).unwrap(), [], "not all of them are there");
        assert_eq!(storage.get_snapshot().unwrap().map(|it| it.applied()), Some(1));
        storage.append_entry(command(9)).unwrap();
        storage.set_decided_idx(9).unwrap();
        assert_eq!(numbers(&storage.get_entries(7, 12).unwrap()), [7, 80], "9 is not decided");
    }
}
