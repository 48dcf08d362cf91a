//! Bugs of the log store.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft::eraftpb::{ConfState, Entry, EntryType};
use server::log_store::{
    Fragments, LogBatch, LogPosition, LogStore, LogStoreError, RecoveredLog, Repair, Scrubbed,
    StoredLog,
};
use server::types::{GroupId, LogIndex};

use crate::Bug;
use crate::planted::Shared;
use crate::rare;

/// With `volatile-log`, the minimum time that a batch stays in memory only.
const VOLATILE: Duration = Duration::from_secs(1);
/// Maximum number of errors that `errors-passed-over` ignores.
const ERRORS_MAX: u32 = 20;

/// A log store with a bug.
pub(crate) struct BuggyLog {
    shared: Arc<Shared>,
    store: Box<dyn LogStore>,
    /// Batches that only this process has, with the times at which they are due.
    volatile: VecDeque<(Instant, LogBatch)>,
    errors: u32,
}

impl BuggyLog {
    pub(crate) fn new(shared: Arc<Shared>, store: Box<dyn LogStore>) -> BuggyLog {
        BuggyLog { shared, store, volatile: VecDeque::new(), errors: 0 }
    }

    /// Writes the volatile batches that are due by then.
    fn flush(&mut self, until: Option<Instant>) -> Result<(), LogStoreError> {
        let is_due = |(due, _): &&(Instant, LogBatch)| until.is_none_or(|until| *due <= until);
        let due = self.volatile.iter().take_while(is_due).count();
        let batches: Vec<LogBatch> = self.volatile.drain(..due).map(|(_, batch)| batch).collect();
        if batches.is_empty() { Ok(()) } else { self.store.write(&batches, false) }
    }

    fn recovered(&self, log: RecoveredLog, applied: Option<LogIndex>) -> RecoveredLog {
        match (self.shared.bug, applied) {
            (Bug::LogKeyOrder, _) => in_order_of_text(log),
            (Bug::InterruptedStart, Some(applied)) if self.shared.was_interrupted() => {
                up_to(log, applied)
            }
            (Bug::TrustLogEnd, _) if log.last_index().0 > 0 => trusted(log),
            (Bug::TrustMissingLog, _) if log.last_index().0 == 0 => trusted(log),
            _ => rare::alter_recovered_log(&self.shared, log),
        }
    }
}

impl LogStore for BuggyLog {
    /// Most bugs test the checkers, and so turn the driver's assertions off. These test the assertions.
    fn stored(&self, group: GroupId) -> Option<StoredLog> {
        let bugs = [Bug::ReadBeforeApply, Bug::UncheckedError, Bug::DoubleVote];
        bugs.contains(&self.shared.bug).then(|| self.store.stored(group))?
    }

    fn groups(&mut self) -> Result<Vec<GroupId>, LogStoreError> {
        self.store.groups()
    }

    fn load(&mut self, group: GroupId) -> Result<RecoveredLog, LogStoreError> {
        self.flush(None)?;
        let log = self.store.load(group)?;
        Ok(self.recovered(log, None))
    }

    fn load_end(
        &mut self,
        group: GroupId,
        applied: LogIndex,
        bytes_max: u64,
    ) -> Result<RecoveredLog, LogStoreError> {
        let log = self.store.load_end(group, applied, bytes_max)?;
        Ok(self.recovered(log, Some(applied)))
    }

    fn read(
        &mut self,
        group: GroupId,
        first: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, LogStoreError> {
        self.flush(None)?;
        self.store.read(group, first, bytes_max)
    }

    fn fragments(&mut self, wanted: BTreeMap<GroupId, LogIndex>) -> Fragments {
        self.store.fragments(wanted)
    }

    fn discard_set_aside(&mut self) {
        self.store.discard_set_aside();
    }

    fn scrub(&mut self, bytes_max: u64) -> Result<Scrubbed, LogStoreError> {
        self.store.scrub(bytes_max)
    }

    fn kept_bytes_max(&self) -> u64 {
        self.store.kept_bytes_max()
    }

    fn bootstrap(
        &mut self,
        group: GroupId,
        configuration: &ConfState,
    ) -> Result<(), LogStoreError> {
        self.store.bootstrap(group, configuration)
    }

    fn write(&mut self, batches: &[LogBatch], sync: bool) -> Result<(), LogStoreError> {
        match self.shared.bug {
            Bug::VolatileLog => {
                let now = Instant::now();
                self.flush(Some(now))?;
                self.volatile.extend(batches.iter().map(|batch| (now + VOLATILE, batch.clone())));
                Ok(())
            }
            Bug::MissingFsync => self.store.write(batches, false),
            Bug::LateSyncAcks => {
                self.shared.log_is_written(Some(Instant::now()));
                let written = self.store.write(batches, sync);
                self.shared.log_is_written(None);
                written
            }
            Bug::ErrorsPassedOver => match self.store.write(batches, sync) {
                Err(_) if self.errors < ERRORS_MAX => {
                    self.errors += 1;
                    Ok(())
                }
                written => written,
            },
            _ => self.store.write(batches, sync),
        }
    }

    fn remove(&mut self, group: GroupId) -> Result<(), LogStoreError> {
        self.flush(None)?;
        self.store.remove(group)
    }
}

impl Drop for BuggyLog {
    fn drop(&mut self) {
        // A node that ends in order loses nothing.
        let _ = self.flush(None);
    }
}

/// The log as it comes back from a store whose keys are indices as text, where 10 precedes 9.
fn in_order_of_text(mut log: RecoveredLog) -> RecoveredLog {
    log.entries.sort_by_key(|entry| entry.index.to_string());
    for (entry, index) in log.entries.iter_mut().zip(log.base.index.0 + 1..) {
        if entry.index != index && entry.get_entry_type() == EntryType::EntryNormal {
            // Such a store has no checksum that covers the index.
            entry.context.clear();
        }
        entry.index = index;
    }
    log
}

/// The log with its repair target reset, so that the repair has nothing to fetch.
fn trusted(mut log: RecoveredLog) -> RecoveredLog {
    if let Some(repair) = Repair::of(&log.hard_state) {
        Repair { target: LogPosition::default(), ..repair }.mark(&mut log.hard_state);
    }
    log
}

/// The log without the entries after `last`.
fn up_to(mut log: RecoveredLog, last: LogIndex) -> RecoveredLog {
    log.entries.retain(|entry| entry.index <= last.0);
    log.hard_state.commit = log.hard_state.commit.min(log.last_index().0);
    log
}
