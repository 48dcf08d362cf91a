//! Asserts that RocksDB has what the store was given, and what the store keeps in memory.
//!
//! A read that fails asserts nothing: errors and damage are left to the reads that need the data.

use std::cell::Cell;
use std::fmt::Debug;

use super::{
    Changes, KIND_KEY, RocksdbStateStore, StateStore, StateStoreError, Versioned, applied_in,
    configuration_in, decode_versioned, get, sharding_in,
};
use crate::snapshot::SnapshotMeta;

/// One of this many cache hits is compared with RocksDB.
const HITS_PER_SAMPLE: u64 = 64;
/// One of this many batches is read back.
const BATCHES_PER_SAMPLE: u64 = 16;
/// Maximum number of records of each kind that are read back from a batch.
const SAMPLED_RECORDS_MAX: usize = 4;

/// Counts events, so that a run repeats its samples.
#[derive(Debug, Default)]
pub(super) struct Sampler {
    hits: Cell<u64>,
    batches: Cell<u64>,
}

fn is_due(count: &Cell<u64>, period: u64) -> bool {
    count.replace(count.get() + 1).is_multiple_of(period)
}

/// The counters before a batch.
#[derive(Debug, Clone, Copy)]
pub(super) struct Counts {
    /// RocksDB's own count of the records that it was given.
    records: u64,
    deleted_keys: u64,
}

impl RocksdbStateStore {
    pub(super) fn counts(&self) -> Counts {
        Counts { records: self.db.latest_sequence_number(), deleted_keys: self.deleted_keys }
    }

    /// Asserts that one batch of so many `records` had all changes and the applied position.
    pub(super) fn assert_written(&self, changes: &Changes, records: usize, before: Counts) {
        let Changes { applied, keys, sessions, leases, locks, .. } = changes;
        let index = applied.index;
        let rare = changes.configuration.iter().count() + changes.sharding.iter().count();
        let attached = changes.lease_keys.len() + changes.lease_locks.len();
        let least = keys.len() + sessions.len() + leases.len() + locks.len() + attached + rare + 1;
        let written = self.counts().records - before.records;
        assert!(
            records >= least && written == records as u64,
            "state store: the entries up to {index} need {least} records in one batch, but it has \
             {records}, and RocksDB got {written}"
        );
        let deleted = keys.values().filter(|record| record.is_none()).count() as u64;
        let counted = self.deleted_keys - before.deleted_keys;
        assert!(counted == deleted, "state store: {counted} of {deleted} deletions are counted");
        for (key, record) in keys {
            let is_fresh = self.recent_keys.get(key).is_none_or(|it| Some(it) == record.as_ref());
            assert!(is_fresh, "state store: the cache has an old {key:?} after entry {index}");
        }
        if is_due(&self.sampler.batches, BATCHES_PER_SAMPLE) || rare > 0 {
            self.assert_stored("the position of a batch", applied_in(&self.db), applied);
            self.assert_memory_agrees();
            for (key, record) in keys.iter().take(SAMPLED_RECORDS_MAX) {
                self.assert_stored("a key", self.stored_key(key), record);
            }
            for (id, session) in sessions.iter().take(SAMPLED_RECORDS_MAX) {
                self.assert_stored("a session", self.session(*id), session);
            }
            for (id, lease) in leases.iter().take(SAMPLED_RECORDS_MAX) {
                self.assert_stored("a lease", self.lease(*id), lease);
            }
            for (name, holder) in locks.iter().take(SAMPLED_RECORDS_MAX) {
                self.assert_stored("a lock", self.lock(name), holder);
            }
        }
    }

    pub(super) fn assert_cache_hit(&self, key: &[u8], cached: &Versioned) {
        if is_due(&self.sampler.hits, HITS_PER_SAMPLE) {
            self.assert_stored("a cached key", self.stored_key(key), &Some(cached.clone()));
        }
    }

    /// Asserts that nothing of the old state is left in memory.
    pub(super) fn assert_installed(&self, snapshot: &SnapshotMeta) {
        self.assert_stored("the position of a snapshot", applied_in(&self.db), &snapshot.position);
        self.assert_memory_agrees();
        let cached = self.recent_keys.len();
        assert!(cached == 0, "state store: the cache has {cached} keys from before a snapshot");
    }

    pub(super) fn assert_memory_agrees(&self) {
        self.assert_stored("the applied position", applied_in(&self.db), &self.applied);
        self.assert_stored("the configuration", configuration_in(&self.db), &self.configuration);
        self.assert_stored("the record of shards", sharding_in(&self.db), &self.sharding);
    }

    fn stored_key(&self, key: &[u8]) -> Result<Option<Versioned>, StateStoreError> {
        let stored = get(&self.db, &[&[KIND_KEY], key].concat())?;
        stored.map(|bytes| decode_versioned(&bytes)).transpose()
    }

    #[track_caller]
    fn assert_stored<T: Debug + PartialEq>(
        &self,
        what: &str,
        stored: Result<T, StateStoreError>,
        expected: &T,
    ) {
        let (Ok(stored), index) = (stored, self.applied.index) else { return };
        assert!(
            stored == *expected,
            "state store: at entry {index}, {what} is {expected:?}, but RocksDB has {stored:?}"
        );
    }
}
