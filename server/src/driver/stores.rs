//! Opens the log and the state of a group at the start, and replaces a state that is damaged.

use crate::log_store::{LogStore, OnDamage, RecoveredLog, prepare_for_empty_state};
use crate::replica::ReplicaError;
use crate::snapshot::SnapshotError;
use crate::state_machine::{StateMachineError, StateStoreError, StateStores};
use crate::types::GroupId;

use super::apply_thread::{Machine, MachinesConfig};
use super::node::StartError;

/// The stores of a node that starts.
pub(super) struct Stores<'a, S> {
    pub(super) log: &'a mut dyn LogStore,
    pub(super) states: &'a mut S,
    pub(super) on_damage: OnDamage,
}

impl<S: StateStores> Stores<'_, S> {
    /// The state machine of a group, and its log with at most `log_bytes` of applied entries.
    pub(super) fn open(
        &mut self,
        group: GroupId,
        config: &MachinesConfig,
        log_bytes: u64,
    ) -> Result<(Machine<S>, RecoveredLog), StartError> {
        match self.open_as_it_is(group, config, log_bytes) {
            Err(error) if self.on_damage == OnDamage::Repair && is_lost_state(&error) => {
                let text = error.to_string();
                let cause = text.lines().next().unwrap_or_default();
                tracing::warn!(group = group.0, "{cause}; the state is built again");
                // In this order a crash leaves a log that fits any older state.
                prepare_for_empty_state(self.log, group)?;
                self.states.remove(group).map_err(StateMachineError::from)?;
                self.open_as_it_is(group, config, log_bytes)
            }
            opened => opened,
        }
    }

    fn open_as_it_is(
        &mut self,
        group: GroupId,
        config: &MachinesConfig,
        log_bytes: u64,
    ) -> Result<(Machine<S>, RecoveredLog), StartError> {
        let machine = Machine::open(self.states, group, config)?;
        let applied = machine.machine().applied().index;
        let log = self.log.load_end(group, applied, log_bytes)?;
        if applied < log.base.index {
            return Err(ReplicaError::StateBehindLog { applied, base: log.base.index }.into());
        }
        Ok((machine, log))
    }
}

/// Is the state damaged or gone? An error of the disk is neither: it may pass.
fn is_lost_state(error: &StartError) -> bool {
    matches!(
        error,
        StartError::Replica(ReplicaError::StateBehindLog { .. })
            | StartError::State(StateMachineError::Store(
                StateStoreError::Corrupt(_) | StateStoreError::Snapshot(SnapshotError::Corrupt(_))
            ))
    )
}
