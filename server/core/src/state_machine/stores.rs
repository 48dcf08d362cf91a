//! The state stores of all groups of a node.

use crate::types::{GroupId, LogIndex};

use super::memory::MemoryStateStore;
use super::snapshots::SnapshotStore;
use super::store::StateStoreError;

/// Opens and deletes the states of groups. Calls block.
pub trait StateStores: Send + 'static {
    /// The state of one group.
    type Store: SnapshotStore + 'static;

    /// Opens the state of a group; an empty one if there is none. It is not open elsewhere.
    fn open(&mut self, group: GroupId) -> Result<Self::Store, StateStoreError>;

    /// Deletes the state of a group, which is not open, if there is one.
    fn remove(&mut self, group: GroupId) -> Result<(), StateStoreError>;

    /// The last entry in the state of a group, read without changing anything; 0 if it is empty or
    /// missing. None if only [`Self::open`] can tell.
    fn examine(&mut self, _group: GroupId) -> Result<Option<LogIndex>, StateStoreError> {
        Ok(None)
    }

    /// Moves the state of a group aside; it must not be open. The next `open` gives an empty state.
    fn set_aside(&mut self, _group: GroupId) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// Replaces the empty state of a group by the newest intact copy among those that were set aside,
    /// if that has the entry `least`.
    fn bring_back(&mut self, _group: GroupId, _least: LogIndex) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// Records durably that the state of a group is lost, if its files are missing. The group must
    /// have had a state. The record ends with [`Self::discard_set_aside`].
    fn record_loss_if_missing(&mut self, _group: GroupId) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// Is a loss recorded for the group, or a state set aside?
    fn is_lost(&self, _group: GroupId) -> bool {
        false
    }

    /// Deletes the states that were set aside. All groups must be repaired.
    fn discard_set_aside(&mut self) {}
}

/// Wraps state stores to set how many snapshots each retains.
#[derive(Debug, Clone)]
pub struct WithSnapshotRetention<S> {
    /// The stores.
    pub stores: S,
    /// The number of snapshots that are kept.
    pub count: usize,
}

impl<S: StateStores> StateStores for WithSnapshotRetention<S> {
    type Store = S::Store;

    fn open(&mut self, group: GroupId) -> Result<S::Store, StateStoreError> {
        let mut store = self.stores.open(group)?;
        store.keep_snapshots(self.count);
        Ok(store)
    }

    fn remove(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        self.stores.remove(group)
    }

    fn examine(&mut self, group: GroupId) -> Result<Option<LogIndex>, StateStoreError> {
        self.stores.examine(group)
    }

    fn set_aside(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        self.stores.set_aside(group)
    }

    fn bring_back(&mut self, group: GroupId, least: LogIndex) -> Result<(), StateStoreError> {
        self.stores.bring_back(group, least)
    }

    fn record_loss_if_missing(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        self.stores.record_loss_if_missing(group)
    }

    fn is_lost(&self, group: GroupId) -> bool {
        self.stores.is_lost(group)
    }

    fn discard_set_aside(&mut self) {
        self.stores.discard_set_aside();
    }
}

/// States in memory, which are lost when they are closed.
#[derive(Debug, Clone, Copy, Default)]
pub struct MemoryStateStores;

impl StateStores for MemoryStateStores {
    type Store = MemoryStateStore;

    fn open(&mut self, _group: GroupId) -> Result<MemoryStateStore, StateStoreError> {
        Ok(MemoryStateStore::default())
    }

    fn remove(&mut self, _group: GroupId) -> Result<(), StateStoreError> {
        Ok(())
    }
}
