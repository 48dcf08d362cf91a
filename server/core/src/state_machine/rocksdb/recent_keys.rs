//! A cache of the keys that were written last.
//!
//! Every replica reads a key before it writes it, for its version and its previous value. In RocksDB
//! that read costs more than the write.
//!
//! Invariant: a key is in one generation at most, with the record that RocksDB has. So every write
//! of a key must be reported here, and the cache must be cleared when the state is replaced.

use std::collections::HashMap;
use std::mem;

use bytes::Bytes;

use crate::command::Versioned;

/// Size of the largest record that is kept. Copying a larger one costs more than a lookup saves.
const RECORD_BYTES_MAX: usize = 4 << 10;
/// Memory of a record besides its key and value, roughly.
const OVERHEAD_BYTES: usize = 128;

/// A cache of recently written keys, in two generations. When the young one is full it replaces the old one.
pub(super) struct RecentKeys {
    young: HashMap<Box<[u8]>, Versioned>,
    old: HashMap<Box<[u8]>, Versioned>,
    young_bytes: usize,
    generation_bytes_max: usize,
}

impl RecentKeys {
    pub(super) fn new(bytes_max: usize) -> RecentKeys {
        let young = HashMap::new();
        let old = HashMap::new();
        RecentKeys { young, old, young_bytes: 0, generation_bytes_max: bytes_max / 2 }
    }

    /// The cached record of a key. `None` is a cache miss; the key may still exist.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Versioned> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    /// Records that a key was set or deleted.
    pub(super) fn record_write(&mut self, key: &[u8], record: Option<&Versioned>) {
        let stored_key = match self.young.remove_entry(key) {
            Some((stored_key, previous)) => {
                self.young_bytes -= record_bytes(key, &previous);
                Some(stored_key)
            }
            None => self.old.remove_entry(key).map(|(stored_key, _)| stored_key),
        };
        let Some(record) = record else { return };
        let bytes = record_bytes(key, record);
        if bytes > RECORD_BYTES_MAX.min(self.generation_bytes_max) {
            return;
        }
        if self.young_bytes + bytes > self.generation_bytes_max {
            mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
            self.young_bytes = 0;
        }
        // A copy, because the value shares the memory of its whole log entry.
        let record = Versioned { value: Bytes::copy_from_slice(&record.value), ..*record };
        self.young.insert(stored_key.unwrap_or_else(|| key.into()), record);
        self.young_bytes += bytes;
    }

    pub(super) fn len(&self) -> usize {
        self.young.len() + self.old.len()
    }

    pub(super) fn clear(&mut self) {
        *self = RecentKeys::new(self.generation_bytes_max * 2);
    }
}

fn record_bytes(key: &[u8], record: &Versioned) -> usize {
    OVERHEAD_BYTES + key.len() + record.value.len()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    const BYTES_MAX: usize = 2_000;

    proptest! {
        #[test]
        fn the_cache_stays_within_its_limit_and_never_has_an_old_record(
            writes in prop::collection::vec((0..20_u8, prop::option::of(0..1_200_usize)), 0..200),
        ) {
            let mut cache = RecentKeys::new(BYTES_MAX);
            let mut state = BTreeMap::new();
            for (revision, (key, length)) in (1..).zip(writes) {
                let record = length.map(|length| {
                    Versioned { value: vec![key; length].into(), revision, version: 1, lease: 0 }
                });
                cache.record_write(&[key], record.as_ref());
                if length.is_some_and(|length| length < 800) {
                    prop_assert_eq!(cache.get(&[key]), record.as_ref());
                }
                state.insert(key, record);
                let mut bytes = 0;
                for (key, record) in cache.young.iter().chain(&cache.old) {
                    prop_assert_eq!(Some(record), state[&key[0]].as_ref());
                    bytes += record_bytes(key, record);
                }
                prop_assert!(bytes <= BYTES_MAX);
            }
        }
    }
}
