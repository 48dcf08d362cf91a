//! The simulated disks of a node, behind the interfaces that the driver has to its stores.
//!
//! The world damages and inspects the disks between the steps of the driver. So it owns them, and lends them for a step.

use std::collections::BTreeMap;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft::eraftpb::{ConfState, Entry};
use server::log_store::{Fragments, LogBatch, LogStore, LogStoreError, RecoveredLog, StoredLog};
use server::membership::Configuration;
use server::state_machine::{MemoryStateStore, StateStoreError, StateStores};
use server::types::{GroupId, LogIndex};

use super::disk::SyncMode;
use super::node::HostedReplica;
use super::states::States;

/// The disks of a node's replicas.
pub(super) type Disks = BTreeMap<GroupId, HostedReplica>;

/// The log store and the state stores of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Stores {
    pub(super) mode: SyncMode,
    lent: Arc<Mutex<Lent>>,
}

#[derive(Debug, Default)]
struct Lent {
    disks: Disks,
    now: u64,
    read_count: u64,
}

/// Returns the disks to their owner when it is dropped, also by a panic of the store.
pub(super) struct Loan<'a> {
    stores: &'a Stores,
    owner: &'a mut Disks,
}

impl Stores {
    pub(super) fn new(mode: SyncMode) -> Stores {
        Stores { mode, lent: Arc::default() }
    }

    pub(super) fn lend<'a>(&'a self, owner: &'a mut Disks, now: u64) -> Loan<'a> {
        *self.lock() = Lent { disks: mem::take(owner), now, read_count: 0 };
        Loan { stores: self, owner }
    }

    /// The number of pages of the log that were read during the last loan.
    pub(super) fn take_read_count(&self) -> u64 {
        mem::take(&mut self.lock().read_count)
    }

    fn lock(&self) -> MutexGuard<'_, Lent> {
        self.lent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with_states<T>(&self, group: GroupId, action: impl FnOnce(&mut States) -> T) -> T {
        action(&mut self.lock().disks.get_mut(&group).expect("a log precedes its state").states)
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        *self.owner = mem::take(&mut self.stores.lock().disks);
    }
}

impl LogStore for Stores {
    fn groups(&mut self) -> Result<Vec<GroupId>, LogStoreError> {
        Ok(self.lock().disks.keys().copied().collect())
    }

    fn load(&mut self, group: GroupId) -> Result<RecoveredLog, LogStoreError> {
        Ok(self.lock().disks.get(&group).map(|it| it.disk.recover()).unwrap_or_default())
    }

    fn read(
        &mut self,
        group: GroupId,
        first: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, LogStoreError> {
        let mut lent = self.lock();
        lent.read_count += 1;
        Ok(lent.disks.get(&group).map(|it| it.disk.read(first, bytes_max)).unwrap_or_default())
    }

    fn bootstrap(&mut self, group: GroupId, first: &ConfState) -> Result<(), LogStoreError> {
        let addresses = first.voters.iter().map(|node| (*node, super::world::address(*node)));
        let first = Configuration::from_conf_state(first, &addresses.collect());
        self.lock().disks.insert(group, HostedReplica::new(&first, self.mode));
        Ok(())
    }

    fn write(&mut self, batches: &[LogBatch], sync: bool) -> Result<(), LogStoreError> {
        let Lent { disks, now, .. } = &mut *self.lock();
        for batch in batches {
            let refused = || LogStoreError::Refused(format!("group {} has no log", batch.group.0));
            disks.get_mut(&batch.group).ok_or_else(refused)?.disk.write(batch.clone(), sync, *now);
        }
        Ok(())
    }

    fn stored(&self, group: GroupId) -> Option<StoredLog> {
        self.lock().disks.get(&group)?.disk.stored()
    }

    fn remove(&mut self, group: GroupId) -> Result<(), LogStoreError> {
        self.lock().disks.remove(&group);
        Ok(())
    }

    fn fragments(&mut self, wanted: BTreeMap<GroupId, LogIndex>) -> Fragments {
        let disks = &mut self.lock().disks;
        let of_group = |(group, first)| Some(disks.get_mut(&group)?.disk.fragments(group, first));
        wanted.into_iter().filter_map(of_group).flatten().collect()
    }

    fn discard_set_aside(&mut self) {
        self.lock().disks.values().for_each(|it| it.disk.discard_set_aside());
    }
}

impl StateStores for Stores {
    type Store = MemoryStateStore;

    fn open(&mut self, group: GroupId) -> Result<MemoryStateStore, StateStoreError> {
        self.with_states(group, |states| states.read().cloned())
    }

    fn remove(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        self.lock().disks.get_mut(&group).into_iter().for_each(|it| it.states.delete_all());
        Ok(())
    }

    fn examine(&mut self, group: GroupId) -> Result<Option<LogIndex>, StateStoreError> {
        use server::state_machine::StateStore;
        self.with_states(group, |states| Ok(Some(states.read()?.applied().index)))
    }

    fn set_aside(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        self.with_states(group, States::set_aside);
        Ok(())
    }

    fn bring_back(&mut self, group: GroupId, least: LogIndex) -> Result<(), StateStoreError> {
        self.with_states(group, |states| states.bring_back(least));
        Ok(())
    }

    fn discard_set_aside(&mut self) {
        self.lock().disks.values_mut().for_each(|it| it.states.discard_set_aside());
    }
}
