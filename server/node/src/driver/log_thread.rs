//! The thread that owns the log store. It writes the batches of all groups together (group commit).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use server_core::log_store::{LogBatch, LogStore, LogStoreError, RecoveredLog};
use server_core::replica::Persist;
use server_core::state_machine::ScrubProgress;
use server_core::types::{GroupId, PersistNumber};

use super::group::{Completion, LogTask, persist_bytes};
use super::inbox::Inbox;
use super::storage_watch::Activity;
use super::tasks::{Report, Tasks};
use crate::metrics::Metrics;

/// Maximum size of the entries in one write. Further entries wait for the next one.
const GROUP_COMMIT_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the entries in one read. Writes wait meanwhile.
const PAGE_BYTES_MAX: u64 = 4 << 20;
const PAGE_BYTES_MIN: u64 = 1 << 20;
/// Maximum total size of one page per group. After a start all groups may read at once.
const ALL_PAGES_BYTES: u64 = 16 << 20;

/// The time at which the log is synced to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fsync {
    /// Sync before a write counts as durable: survives power loss.
    Always,
    /// Never sync: survives the end of the process only.
    Off,
}

/// The state of the log thread.
pub(super) struct LogThread {
    pub(super) store: Box<dyn LogStore>,
    pub(super) tasks: Tasks<LogTask>,
    pub(super) fsync: Fsync,
    pub(super) activity: Activity,
    pub(super) metrics: Arc<Metrics>,
}

/// The batches of one write, of all groups.
#[derive(Debug, Default)]
struct GroupCommit {
    batches: Vec<LogBatch>,
    /// The number of the last batch of each group.
    numbers: BTreeMap<GroupId, PersistNumber>,
    bytes: usize,
    must_sync: bool,
    /// Must it be synced even with [`Fsync::Off`]?
    forces_sync: bool,
}

impl GroupCommit {
    fn add(&mut self, writes: Vec<(GroupId, Persist)>) {
        for (group, persist) in writes {
            self.bytes += persist_bytes(&persist);
            self.must_sync |= persist.must_sync;
            self.numbers.insert(group, persist.number);
            self.batches.push(persist.into_batch(group));
        }
    }

    fn completion(&self, store: &dyn LogStore) -> Completion {
        let numbers = self.numbers.iter();
        let numbers = numbers.map(|(group, last)| (*group, *last, store.stored(*group))).collect();
        Completion::Persisted { numbers, bytes: self.bytes }
    }
}

impl LogThread {
    /// Runs until the core thread has ended and all batches are written.
    pub(super) fn run(mut self, inbox: &Inbox) -> Result<(), LogStoreError> {
        while self.tasks.wait() {
            inbox.report(self.step()?);
        }
        Ok(())
    }

    /// Commits the writes at the front of the queue together, or performs one other task.
    pub(super) fn step(&mut self) -> Result<Report, LogStoreError> {
        let mut commit = GroupCommit::default();
        while let Some(task) = self.tasks.take() {
            match task {
                LogTask::Write(writes) => commit.add(writes),
                LogTask::WriteDurably(writes) => {
                    commit.add(writes);
                    commit.forces_sync = true;
                }
                _ => return self.activity.clone().track(|| self.perform(task)).map(Report::urgent),
            }
            let is_full = commit.forces_sync || commit.bytes >= GROUP_COMMIT_BYTES_MAX;
            if is_full
                || !matches!(self.tasks.peek(), Some(LogTask::Write(_) | LogTask::WriteDurably(_)))
            {
                break;
            }
        }
        self.write(commit).map(Report::urgent)
    }

    /// Performs one write and at most one sync.
    fn write(&mut self, commit: GroupCommit) -> Result<Option<Completion>, LogStoreError> {
        if commit.batches.is_empty() {
            return Ok(None);
        }
        let sync = commit.forces_sync || (commit.must_sync && self.fsync == Fsync::Always);
        let started = Instant::now();
        self.activity.track(|| self.store.write(&commit.batches, sync))?;
        if sync {
            self.metrics.fsync.observe(started.elapsed());
        }
        let compactions = commit.batches.iter().filter(|batch| batch.compact.is_some()).count();
        self.metrics.compactions.add(compactions as u64);
        Ok(Some(commit.completion(&*self.store)))
    }

    fn scrub(&mut self, bytes_max: u64) -> Result<ScrubProgress, LogStoreError> {
        let scrubbed = self.store.scrub(bytes_max)?;
        Ok(ScrubProgress {
            bytes: scrubbed.bytes,
            damaged: scrubbed.found_damage.into(),
            is_complete: scrubbed.is_pass_complete,
            condition: scrubbed.condition,
        })
    }

    /// Adds or removes a group, or reads entries. If a group cannot be added, only that request
    /// fails.
    fn perform(&mut self, task: LogTask) -> Result<Option<Completion>, LogStoreError> {
        let completion = match task {
            LogTask::Add { group, configuration } => {
                let added: Result<RecoveredLog, LogStoreError> = self
                    .store
                    .bootstrap(group, &configuration.to_conf_state())
                    .and_then(|()| self.store.load(group));
                Completion::LogAdded { group, result: added }
            }
            LogTask::Remove { group } => {
                self.store.remove(group)?;
                Completion::LogRemoved { group }
            }
            LogTask::Read { group, first } => {
                let share = ALL_PAGES_BYTES / self.store.groups()?.len().max(1) as u64;
                let entries =
                    self.store.read(group, first, share.clamp(PAGE_BYTES_MIN, PAGE_BYTES_MAX))?;
                Completion::LogRead { group, first, entries }
            }
            LogTask::Scrub { bytes_max } => Completion::Scrubbed(self.scrub(bytes_max)?),
            LogTask::ReadFragments(wanted) => {
                Completion::FragmentsRead(self.store.fragments(wanted))
            }
            LogTask::DiscardSetAside => {
                self.store.discard_set_aside();
                return Ok(None);
            }
            LogTask::Write(_) | LogTask::WriteDurably(_) => {
                unreachable!("writes are committed, not performed one by one")
            }
        };
        Ok(Some(completion))
    }
}
