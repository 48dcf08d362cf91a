//! A state in the scratch directory, to which a recovery adds entries and parts of other states.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use raft::eraftpb::{Entry, EntryType};
use server_core::command::LogCommand;
use server_core::log_store::LogPosition;
use server_core::replica::CommittedEntry;
use server_core::snapshot::GroupDirectory;
use server_core::state_machine::{
    AnyStateMachine, Changes, DamagedState, Lease, RecordRange, RocksdbStateStore, StateMachine,
    StateMachineConfig, StateMachineError, StateStore,
};
use server_core::types::{LogIndex, Term};

use crate::backup::error::BackupError;
use crate::backup::export::Pages;
use crate::config::RocksdbConfig;

pub(super) const REPLAY_CONFIG: RocksdbConfig = RocksdbConfig {
    block_cache_bytes: 4 << 20,
    write_buffer_bytes: 8 << 20,
    ..RocksdbConfig::STANDARD
};

/// The time to live of a lease whose record is lost.
pub(super) const LOST_LEASE_SECONDS: u64 = 60;

pub(super) struct Rebuild {
    path: PathBuf,
    machine: StateMachine<RocksdbStateStore>,
    /// May the state lack records, or the effects of entries?
    pub(super) is_incomplete: bool,
    /// The last sequence number of each session that the state does not know.
    lost_sessions: BTreeMap<u64, u64>,
    /// The number of entries that were applied.
    pub(super) replayed: u64,
}

impl Rebuild {
    /// Begins with a copy of an intact state, or with an empty state.
    pub(super) fn begin(intact: Option<&Path>, path: PathBuf) -> Result<Rebuild, BackupError> {
        if let Some(files) = intact {
            let copied = GroupDirectory::create_from(files, &path);
            copied.map_err(|error| BackupError::State(error.into()))?;
        }
        let state = RocksdbStateStore::open(&path, &REPLAY_CONFIG)?;
        let machine = StateMachine::new(state, StateMachineConfig::default())?;
        let lost_sessions = BTreeMap::new();
        Ok(Rebuild { path, machine, is_incomplete: false, lost_sessions, replayed: 0 })
    }

    /// Applies an entry, also if entries before it are missing.
    pub(super) fn apply(&mut self, entry: Entry) -> Result<(), BackupError> {
        let (index, term) = (LogIndex(entry.index), Term(entry.term));
        self.skip_to(LogIndex(index.0 - 1))?;
        let is_command = entry.get_entry_type() == EntryType::EntryNormal && !entry.data.is_empty();
        let data = match (is_command, self.is_incomplete) {
            (false, _) => Bytes::new(),
            (true, false) => entry.data,
            (true, true) => self.without_lost_session(index, entry.data)?,
        };
        self.machine.apply(&[CommittedEntry { index, term, data, configuration: None }])?;
        self.replayed += 1;
        Ok(())
    }

    /// Strips a lost session from an entry. The state machine would refuse all its writes, so they are applied outside
    /// of the session, and retries are dropped here.
    fn without_lost_session(&mut self, index: LogIndex, data: Bytes) -> Result<Bytes, BackupError> {
        let command = LogCommand::decode_entry(data.clone())
            .map_err(|source| StateMachineError::Command { index, source })?;
        if command.session == 0 || self.machine.store().session(command.session)?.is_some() {
            return Ok(data);
        }
        if self.lost_sessions.get(&command.session) >= Some(&command.sequence) {
            return Ok(Bytes::new());
        }
        self.lost_sessions.insert(command.session, command.sequence);
        Ok(LogCommand { session: 0, sequence: 0, ..command }.encode_entry().into())
    }

    /// Counts all entries up to `index` as applied.
    pub(super) fn skip_to(&mut self, index: LogIndex) -> Result<(), BackupError> {
        if index > self.machine.last_applied().index {
            let applied = LogPosition { index, ..self.machine.last_applied() };
            self.machine.store_mut().write(Changes { applied, ..Changes::default() })?;
        }
        Ok(())
    }

    /// Replaces all records outside of `holes` by those of the state in `files`.
    pub(super) fn replace(
        &mut self,
        files: &Path,
        holes: &[RecordRange],
    ) -> Result<(), BackupError> {
        let source = DamagedState::open(files)?;
        let readable = RecordRange::complement(holes);
        Ok(self.machine.switch_state(|state| state.replace_records(&source, &readable))?)
    }

    /// Adds the newer keys that the state in `files` has in these ranges, and returns their number.
    pub(super) fn merge(
        &mut self,
        files: &Path,
        ranges: &[RecordRange],
    ) -> Result<u64, BackupError> {
        let source = DamagedState::open(files)?;
        let mut keys = 0;
        self.machine
            .switch_state(|state| state.merge_records(&source, ranges).map(|count| keys = count))?;
        Ok(keys)
    }

    /// Creates the leases that keys have and whose records are lost. Returns their number.
    pub(super) fn replace_lost_leases(&mut self) -> Result<usize, BackupError> {
        let state = self.machine.store_mut();
        let mut known = BTreeSet::from([0]);
        let mut leases = BTreeMap::new();
        let lease = Lease { ttl_ticks: 0, ttl_ms: LOST_LEASE_SECONDS * 1_000 };
        let mut pages = Pages::of(state)?;
        while let Some(page) = pages.next_page(state)? {
            known.extend(page.leases.iter().map(|lease| lease.id));
            let orphans = page.keys.iter().filter(|key| !known.contains(&key.lease));
            leases.extend(orphans.map(|key| (key.lease, Some(lease))));
        }
        let count = leases.len();
        state.write(Changes { applied: state.applied(), leases, ..Changes::default() })?;
        Ok(count)
    }

    /// Opens the state again read-only, which frees its memory for the next group.
    pub(super) fn finish(self) -> Result<RocksdbStateStore, BackupError> {
        let state = self.machine.into_store();
        state.flush()?;
        drop(state);
        let directory = RocksdbStateStore::inspect_directory(&self.path)?;
        Ok(RocksdbStateStore::open_read_only(&directory.state())?)
    }
}
