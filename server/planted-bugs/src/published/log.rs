//! The bugs `short-log-refused`, `torn-end-refused` and `queued-entries-kept`.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft::eraftpb::{ConfState, Entry};
use server::log_store::{
    Cause, Fragments, LogBatch, LogStore, LogStoreError, RecoveredLog, Repair, Scrubbed, StoredLog,
};
use server::types::{GroupId, LogIndex};

use super::Switch;
use crate::benchmark::{
    OVERWRITTEN_ACKED, QUEUED_ENTRIES_KEPT, READ_BEFORE_COMMIT, SHORT_LOG_REFUSED, TORN_END_REFUSED,
};

pub(super) struct PublishedLog {
    pub(super) switch: Arc<Switch>,
    pub(super) store: Box<dyn LogStore>,
}

impl LogStore for PublishedLog {
    /// The other bugs turn the driver's assertions off.
    fn stored(&self, group: GroupId) -> Option<StoredLog> {
        let mut bugs = [READ_BEFORE_COMMIT, OVERWRITTEN_ACKED].into_iter();
        bugs.any(|bug| self.switch.is_on(bug)).then(|| self.store.stored(group))?
    }

    fn groups(&mut self) -> Result<Vec<GroupId>, LogStoreError> {
        self.store.groups()
    }

    fn load(&mut self, group: GroupId) -> Result<RecoveredLog, LogStoreError> {
        self.store.load(group)
    }

    fn load_end(
        &mut self,
        group: GroupId,
        applied: LogIndex,
        bytes_max: u64,
    ) -> Result<RecoveredLog, LogStoreError> {
        let log = self.store.load_end(group, applied, bytes_max)?;
        if ends_before(&log, applied) && self.switch.may_act(SHORT_LOG_REFUSED) {
            let index = log.last_index().0 + 1;
            return Err(LogStoreError::Missing { group, index, directory: "log".into() });
        }
        let is_torn = Repair::of(&log.hard_state).is_some_and(|mark| mark.cause == Cause::Doubt);
        if is_torn && self.switch.may_act(TORN_END_REFUSED) {
            let reason = "the last record is incomplete".to_owned();
            return Err(LogStoreError::Damaged { path: "log".into(), offset: 0, reason });
        }
        Ok(log)
    }

    fn read(
        &mut self,
        group: GroupId,
        first: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, LogStoreError> {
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
        if batches.len() > 1 {
            let kept = each_index_once(batches);
            if entries(&kept) < entries(batches) && self.switch.may_act(QUEUED_ENTRIES_KEPT) {
                return self.store.write(&kept, sync);
            }
        }
        self.store.write(batches, sync)
    }

    fn remove(&mut self, group: GroupId) -> Result<(), LogStoreError> {
        self.store.remove(group)
    }
}

fn entries(batches: &[LogBatch]) -> usize {
    batches.iter().map(|batch| batch.entries.len()).sum()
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
    use std::time::Duration;

    use server::layers::{Layers, NoLayers};
    use server::log_store::{MemoryLogStore, prepare_for_empty_state};
    use server::types::NodeId;

    use super::*;
    use crate::{Bug, Planted};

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
