//! The simulated disk of a node: durable, written and queued data.
//!
//! A node starts from the production log store, which gets every durable batch and then loses power.
//! If its files are then torn or damaged, the disk goes on with the log that the store salvages.

use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::{ConfState, Entry, HardState};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use server::log_store::{
    EntryRecord, Fragments, LogBatch, LogDamage, LogPosition, LogStore, LogStoreError,
    RecoveredLog, Repair, SegmentLogStore, SimulatedLog, StoredLog,
};
use server::types::{GroupId, LogIndex, Term};

use super::log_digest::{EntryDigest, LogDigest};

/// With [`SyncMode::Volatile`], batches reach the disk this much later (microseconds).
const VOLATILE_LAG: u64 = 1_000_000;

/// Maximum size of the entries that are read at once, in bytes.
const PAGE_BYTES: u64 = 20_000;

/// The way in which the store writes its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SyncMode {
    /// It syncs when the driver asks for that.
    Sync,
    /// It writes, but never syncs: the bug `missing-fsync`.
    NoSync,
    /// It keeps everything in process memory for a second: the bug `volatile-log`.
    Volatile,
}

/// Kind of a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Crash {
    /// The process dies; data that it passed to the kernel is kept.
    Kill,
    /// The machine loses power; only synced data is certain to survive.
    PowerLoss,
}

#[derive(Debug)]
struct Pending {
    batch: LogBatch,
    queued_at: u64,
}

/// The log's disk. Batches move from `pending` to the durable part in order.
#[derive(Debug)]
pub(super) struct Disk {
    mode: SyncMode,
    /// The first configuration of the group; empty on a node that was not a member.
    configuration: ConfState,
    hard_state: HardState,
    base: LogPosition,
    entries: Vec<Entry>,
    digest: LogDigest,
    /// The digests of all positions at which the log has begun.
    bases: BTreeMap<LogPosition, EntryDigest>,
    /// The batch whose sync the last power loss interrupted.
    interrupted: Option<LogBatch>,
    /// The files of the log store. They are brought up to date only when the node starts.
    files: SimulatedLog,
    /// Durable batches that the files lack.
    not_in_files: Vec<LogBatch>,
    /// Batches that are not durable, in order. The first `written` are in the page cache, and the others
    /// are being written.
    pending: VecDeque<Pending>,
    written: usize,
    /// Whether the write in progress has a sync.
    busy: Option<bool>,
}

impl Disk {
    pub(super) fn new(configuration: ConfState, mode: SyncMode) -> Disk {
        Disk {
            mode,
            configuration,
            hard_state: HardState::default(),
            base: LogPosition::default(),
            entries: Vec::new(),
            digest: LogDigest::default(),
            bases: BTreeMap::new(),
            interrupted: None,
            files: SimulatedLog::default(),
            not_in_files: Vec::new(),
            pending: VecDeque::new(),
            written: 0,
            busy: None,
        }
    }

    /// Notes the digest of an entry to which a batch will reset the log.
    pub(super) fn expect_reset(&mut self, position: LogPosition, digest: EntryDigest) {
        self.bases.insert(position, digest);
    }

    /// Adds a batch to the write that begins now.
    pub(super) fn write(&mut self, batch: LogBatch, sync: bool, now: u64) {
        self.pending.push_back(Pending { batch, queued_at: now });
        self.busy = Some(sync && self.mode == SyncMode::Sync);
    }

    /// Whether the write in progress has a sync. None without a write.
    pub(super) fn is_syncing(&self) -> Option<bool> {
        self.busy
    }

    /// Completes the current write.
    pub(super) fn finish_write(&mut self) {
        match self.busy.take() {
            Some(true) => self.make_durable(self.pending.len()),
            _ => self.written = self.pending.len(),
        }
    }

    /// The log after the current write, as evidence for the driver's assertions.
    pub(super) fn stored(&self) -> Option<StoredLog> {
        let last = self.entries.last().map_or(self.base, LogPosition::of);
        let vote = (self.hard_state.term, self.hard_state.vote);
        let unsynced_bytes = u64::from(self.busy != Some(true));
        let mut log = StoredLog { base: self.base, last, vote, vote_copy: None, unsynced_bytes };
        for Pending { batch, .. } in &self.pending {
            log.base = batch.compact.or(batch.reset).unwrap_or(log.base);
            log.last =
                batch.entries.last().map(LogPosition::of).or(batch.reset).unwrap_or(log.last);
            log.vote = batch.hard_state.as_ref().map_or(log.vote, |it| (it.term, it.vote));
        }
        (self.mode == SyncMode::Sync).then_some(log)
    }

    /// Applies a crash. Returns the number of lost batches.
    pub(super) fn crash(&mut self, crash: Crash, now: u64, rng: &mut ChaCha8Rng) -> usize {
        let handed = self.pending.len();
        let kept = match (self.mode, crash) {
            (SyncMode::Volatile, _) => {
                self.pending.iter().take_while(|it| it.queued_at + VOLATILE_LAG <= now).count()
            }
            (_, Crash::Kill) => rng.random_range(self.written..=handed),
            // The kernel may have written back any prefix on its own, or nothing.
            (_, Crash::PowerLoss) if rng.random_bool(0.5) => 0,
            (_, Crash::PowerLoss) => rng.random_range(0..=handed),
        };
        self.make_durable(kept);
        let lost = self.pending.len();
        let was_syncing = self.busy == Some(true) && kept < handed;
        let next = self.pending.pop_front().filter(|_| was_syncing && crash == Crash::PowerLoss);
        self.interrupted = next.map(|next| next.batch).filter(|batch| batch.reset.is_none());
        self.pending.clear();
        self.written = 0;
        self.busy = None;
        lost
    }

    /// The log as a process must find it when it starts.
    pub(super) fn recover(&self) -> RecoveredLog {
        RecoveredLog {
            configuration: Some(self.configuration.clone()),
            hard_state: self.hard_state.clone(),
            base: self.base,
            entries: self.entries.clone(),
        }
    }

    /// The log store of a node that has only this group, after a power loss. It must hold the log
    /// that [`Self::recover`] returns.
    pub(super) fn log_store(&mut self, group: GroupId) -> Result<Box<dyn LogStore>, LogStoreError> {
        drop(self.write_files(group)?);
        self.files.lose_power();
        Ok(Box::new(self.files.open()?))
    }

    /// Leaves a part of the write that the last power loss interrupted, if there is one.
    pub(super) fn tear_last_write(&mut self, group: GroupId) -> Result<bool, LogStoreError> {
        let Some(batch) = self.interrupted.take() else { return Ok(false) };
        let store = self.write_files(group)?;
        self.files.tear_write(store, LogBatch { compact: None, ..batch });
        self.salvage(group, |_| Ok(())).map(|()| true)
    }

    /// Damages the files, with or without a power loss before.
    pub(super) fn damage(
        &mut self,
        group: GroupId,
        damage: LogDamage,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), LogStoreError> {
        drop(self.write_files(group)?);
        if rng.random_bool(0.5) {
            self.files.lose_power();
        }
        self.files.damage(damage, rng)?;
        self.salvage(group, |_| Ok(()))
    }

    /// Brings the files up to date, so that records can be looked for.
    pub(super) fn close_files(&mut self, group: GroupId) -> Result<(), LogStoreError> {
        self.write_files(group).map(drop)
    }

    /// The record of an entry in the closed files.
    pub(super) fn record_of(&self, group: GroupId, index: LogIndex) -> Option<EntryRecord> {
        self.files.record_of(group, index)
    }

    /// Flips a bit of a record in the closed files.
    pub(super) fn flip_bit(
        &mut self,
        group: GroupId,
        record: &EntryRecord,
    ) -> Result<(), LogStoreError> {
        self.files.flip_bit(record);
        self.salvage(group, |_| Ok(()))
    }

    /// Deletes the files that were set aside.
    pub(super) fn discard_set_aside(&self) {
        self.files.discard_set_aside();
    }

    /// Empties the log, as earlier versions did after the loss of a state.
    pub(super) fn empty_log(&mut self, group: GroupId) -> Result<(), LogStoreError> {
        drop(self.write_files(group)?);
        self.salvage(group, |store| server::log_store::prepare_for_empty_state(store, group))
    }

    /// Whether the durable log is marked for repair.
    pub(super) fn is_under_repair(&self) -> bool {
        Repair::of(&self.hard_state).is_some()
    }

    fn write_files(&mut self, group: GroupId) -> Result<SegmentLogStore, LogStoreError> {
        let mut store = self.files.open()?;
        if store.groups()?.is_empty() {
            store.bootstrap(group, &self.configuration)?;
        }
        for batch in self.not_in_files.drain(..) {
            store.write(&[batch], true)?;
        }
        Ok(store)
    }

    /// Continues with the log that the store recovers from its files, after they were changed.
    fn salvage(
        &mut self,
        group: GroupId,
        change: impl FnOnce(&mut dyn LogStore) -> Result<(), LogStoreError>,
    ) -> Result<(), LogStoreError> {
        let mut store = self.files.open()?;
        change(&mut store)?;
        let RecoveredLog { hard_state, base, entries, configuration: _ } = store.load(group)?;
        self.digest = LogDigest::default();
        if base.index.0 > 0 {
            self.digest.reset(base.index.0, self.bases[&base]);
        }
        self.digest.append(&entries);
        (self.hard_state, self.base, self.entries) = (hard_state, base, entries);
        Ok(())
    }

    /// Entries from `first` on. None if they were compacted.
    pub(super) fn read(&self, first: LogIndex, bytes_max: u64) -> Vec<Entry> {
        self.recover().page(first, bytes_max.min(PAGE_BYTES))
    }

    /// The intact entries from `first` on in the files that were set aside.
    pub(super) fn fragments(&mut self, group: GroupId, first: LogIndex) -> Fragments {
        let store = self.files.open();
        store.map(|mut store| store.fragments([(group, first)].into())).unwrap_or_default()
    }

    /// The last compacted entry of the durable log.
    pub(super) fn log_base(&self) -> LogPosition {
        self.base
    }

    /// The term that a restart would find.
    pub(super) fn term(&self) -> Term {
        Term(self.hard_state.term)
    }

    /// The commit index that a restart would find.
    pub(super) fn commit_index(&self) -> LogIndex {
        LogIndex(self.hard_state.commit)
    }

    /// The durable log.
    pub(super) fn durable_log(&self) -> &LogDigest {
        &self.digest
    }

    fn make_durable(&mut self, count: usize) {
        for Pending { batch, .. } in self.pending.drain(..count) {
            if let Some(position) = batch.reset {
                self.base = position;
                self.entries.clear();
                self.digest.reset(position.index.0, self.bases[&position]);
            }
            if let Some(hard_state) = &batch.hard_state {
                self.hard_state.clone_from(hard_state);
            }
            if let Some(first) = batch.entries.first() {
                self.entries.truncate((first.index - 1 - self.base.index.0) as usize);
                self.digest.append(&batch.entries);
                self.entries.extend_from_slice(&batch.entries);
            }
            if let Some(compact) = batch.compact {
                self.entries.drain(..(compact.index.0 - self.base.index.0) as usize);
                self.base = compact;
                self.bases.extend(self.digest.get(compact.index.0).map(|digest| (compact, digest)));
            }
            self.not_in_files.push(batch);
        }
        self.written = self.written.saturating_sub(count);
    }
}
