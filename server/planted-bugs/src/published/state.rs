//! The layer in front of a state machine, which passes its entries and snapshots through several
//! bugs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use server::command::LogCommand;
use server::layers::StateMachineLayer;
use server::replica::CommittedEntry;
use server::snapshot::SnapshotStaging;
use server::state_machine::{
    AnyStateMachine, Applied, SnapshotWork, StateMachineError, StateStore, StateStoreError,
};

use super::Switch;
use super::blind_retries::without_conditions;
use super::detached_keys::DetachedKeys;
use super::retries::LateRetries;
use super::saved_position::SavedPosition;
use super::transfers::OneTransfer;

#[derive(Debug)]
pub(super) struct PublishedState {
    pub(super) switch: Arc<Switch>,
    pub(super) has_installed: Arc<AtomicBool>,
    /// None if the state is not on disk.
    pub(super) position: Option<SavedPosition>,
    pub(super) detached: DetachedKeys,
    pub(super) retries: LateRetries,
}

impl StateMachineLayer for PublishedState {
    fn apply(
        &mut self,
        machine: &mut dyn AnyStateMachine,
        entries: &[CommittedEntry],
    ) -> Result<Applied, StateMachineError> {
        let mut entries = entries.to_vec();
        for entry in &mut entries {
            let Ok(command) = LogCommand::decode_entry(entry.data.clone()) else { continue };
            self.detached.before_command(&self.switch, machine.store_mut(), &command)?;
            if let Some(blind) = without_conditions(&self.switch, machine.store(), &command)? {
                entry.data = blind.encode_entry().into();
            }
            if self.retries.is_taken_for_new(&self.switch, entry.term, &command) {
                let outside_of_session = LogCommand { session: 0, sequence: 0, ..command };
                entry.data = outside_of_session.encode_entry().into();
            }
        }
        machine.apply(&entries)
    }

    fn after_open(&mut self, state: &mut dyn StateStore) -> Result<(), StateStoreError> {
        self.position.as_ref().map_or(Ok(()), |position| position.resume(&self.switch, state))
    }

    fn snapshot_work(&self, state: &dyn StateStore, work: SnapshotWork) -> SnapshotWork {
        match &self.position {
            Some(position) => position.saved_before(state, work),
            None => work,
        }
    }

    fn staging(&self, staging: Arc<dyn SnapshotStaging>) -> Arc<dyn SnapshotStaging> {
        Arc::new(OneTransfer::new(Arc::clone(&self.switch), staging))
    }

    fn after_install(&mut self, new: &mut dyn StateStore) -> Result<(), StateStoreError> {
        self.has_installed.store(true, Ordering::Relaxed);
        self.detached = DetachedKeys::of(new)?;
        Ok(())
    }
}
