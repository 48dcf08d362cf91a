//! The size of each lease: the names of its keys and locks, all of which its end holds in memory.
//! Values do not count, because the end of a lease does not need them.
//!
//! The leader proposes nothing that adds to a full lease. The state machine only reports which
//! leases are full, and refuses nothing, so replicas of all versions decide alike. The entries that
//! are in flight when a lease becomes full take it beyond the limit.

use std::collections::BTreeMap;

use super::query::LeaseChange;
use super::store::{StateStore, StateStoreError};

/// The size at which a lease is full. Its end then takes about five times as much memory.
pub const LEASE_BYTES_MAX: u64 = 16 << 20;
/// The size that a key or a lock counts besides its name.
const OVERHEAD_BYTES: i64 = 128;

/// The size that a key or a lock with this name adds to its lease.
pub(super) fn attached_bytes(name: &[u8]) -> i64 {
    OVERHEAD_BYTES + name.len() as i64
}

/// The sizes of the leases that are not empty. They are derived from the store.
#[derive(Debug, Default)]
pub(super) struct LeaseSizes(BTreeMap<u64, u64>);

impl LeaseSizes {
    /// The sizes of the leases in a store.
    pub(super) fn of<S: StateStore>(store: &S) -> Result<LeaseSizes, StateStoreError> {
        let mut sizes = LeaseSizes::default();
        for (id, _) in store.leases()? {
            let names = store.lease_keys(id)?.into_iter().chain(store.lease_locks(id)?);
            sizes.grow(id, names.map(|name| attached_bytes(&name)).sum());
        }
        Ok(sizes)
    }

    pub(super) fn is_full(&self, id: u64) -> bool {
        self.0.get(&id).is_some_and(|bytes| *bytes >= LEASE_BYTES_MAX)
    }

    /// Changes the size of a lease. Returns a change if the lease crosses the limit.
    pub(super) fn grow(&mut self, id: u64, growth: i64) -> Option<LeaseChange> {
        let was_full = self.is_full(id);
        let bytes = self.0.remove(&id).unwrap_or(0).saturating_add_signed(growth);
        if bytes > 0 {
            self.0.insert(id, bytes);
        }
        let is_full = self.is_full(id);
        (is_full != was_full).then_some(LeaseChange::Resized { id, is_full })
    }
}
