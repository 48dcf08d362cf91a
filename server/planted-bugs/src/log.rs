//! Bugs of the log store.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft::eraftpb::{ConfState, Entry};
use server::log_store::{
    Fragments, LogBatch, LogPosition, LogStore, LogStoreError, RecoveredLog, Repair,
};
use server::types::{GroupId, LogIndex};

use crate::Bug;
use crate::planted::Shared;
use crate::rare;

/// With `volatile-log`, the time that a batch stays in memory at least.
const VOLATILE: Duration = Duration::from_secs(1);
/// Errors that `errors-passed-over` ignores.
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
            _ => rare::recovered(&self.shared, log),
        }
    }
}

impl LogStore for BuggyLog {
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
        if self.shared.bug == Bug::ShortLogRefused && ends_before(&log, applied) {
            let index = log.last_index().0 + 1;
            return Err(LogStoreError::Missing { group, index, directory: "log".into() });
        }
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
            Bug::QueuedEntriesKept => self.store.write(&each_index_once(batches), sync),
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
        entry.index = index;
    }
    log
}

/// The log with a repair that has nothing to fetch.
fn trusted(mut log: RecoveredLog) -> RecoveredLog {
    if let Some(repair) = Repair::of(&log.hard_state) {
        Repair { target: LogPosition::default(), ..repair }.mark(&mut log.hard_state);
    }
    log
}

/// The log without the entries behind this one.
fn up_to(mut log: RecoveredLog, last: LogIndex) -> RecoveredLog {
    log.entries.retain(|entry| entry.index <= last.0);
    log.hard_state.commit = log.hard_state.commit.min(log.last_index().0);
    log
}

/// Does a log that is not under repair lack this entry? The greatest index stands for its end.
fn ends_before(log: &RecoveredLog, applied: LogIndex) -> bool {
    applied.0 != u64::MAX && log.last_index() < applied && Repair::of(&log.hard_state).is_none()
}

/// The batches of a group commit, each without the entries up to the end of those before it.
fn each_index_once(batches: &[LogBatch]) -> Vec<LogBatch> {
    let mut ends: BTreeMap<GroupId, u64> = BTreeMap::new();
    let mut batches = batches.to_vec();
    for batch in &mut batches {
        let end = ends.entry(batch.group).or_default();
        if batch.reset.is_some() {
            *end = 0;
        }
        batch.entries.retain(|entry| entry.index > *end);
        *end = batch.entries.last().map_or(*end, |last| last.index);
    }
    batches
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use server::layers::{Layers, NoLayers};
    use server::log_store::{MemoryLogStore, prepare_for_empty_state};
    use server::types::NodeId;

    use super::*;
    use crate::Planted;

    const GROUP: GroupId = GroupId(1);

    fn open(bug: Option<Bug>) -> Box<dyn LogStore> {
        let store = Box::new(MemoryLogStore::new());
        let mut store = match bug {
            Some(bug) => Planted::new(bug, NodeId(1), Duration::from_millis(50)).log_store(store),
            None => NoLayers.log_store(store),
        };
        store.bootstrap(GROUP, &ConfState::default()).unwrap();
        store
    }

    fn batch(indices: RangeInclusive<u64>, term: u64) -> LogBatch {
        let entries = indices.map(|index| Entry { index, term, ..Entry::default() }).collect();
        LogBatch { group: GROUP, entries, ..LogBatch::default() }
    }

    #[test]
    fn a_log_that_ends_before_its_state_is_refused_only_with_the_bug() {
        for bug in [None, Some(Bug::ShortLogRefused)] {
            let mut store = open(bug);
            store.write(&[batch(1..=3, 1)], true).unwrap();
            assert!(store.load_end(GROUP, LogIndex(3), 0).is_ok());
            assert!(prepare_for_empty_state(&mut *store, GROUP).is_ok());
            assert_eq!(store.load_end(GROUP, LogIndex(9), 0).is_err(), bug.is_some());
        }
    }

    #[test]
    fn replaced_entries_stay_only_with_the_bug_and_in_one_group_commit() {
        let terms = |bug: Option<Bug>, batches_of_write: usize| -> Vec<u64> {
            let mut store = open(bug);
            let batches = [batch(1..=3, 1), batch(2..=2, 2), batch(3..=4, 2)];
            for write in batches.chunks(batches_of_write) {
                store.write(write, true).unwrap();
            }
            store.load(GROUP).unwrap().entries.iter().map(|entry| entry.term).collect()
        };
        assert_eq!(terms(None, 2), [1, 2, 2, 2]);
        assert_eq!(terms(Some(Bug::QueuedEntriesKept), 1), [1, 2, 2, 2]);
        assert_eq!(terms(Some(Bug::QueuedEntriesKept), 2), [1, 1, 2, 2]);
    }
}
