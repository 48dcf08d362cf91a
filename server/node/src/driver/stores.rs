//! Opens the log and the state of a group at the start, and sets a damaged state aside.
//!
//! ```text
//! the state, read without changes      the only member     a member with peers
//! fits the log                         opens it            opens it
//! is damaged, or behind the log        does not start      sets it aside; goes on with an intact copy
//!                                                          in it, or with an empty state
//! ```
//!
//! The log is never changed. A replica with an empty state replays a log that begins at the first
//! entry, and otherwise waits for a snapshot (`consensus/repair_state.rs`).

use server_core::log_store::{LogStore, OnDamage, PartlyLoadedLog, RecoveredLog, Repair};
use server_core::replica::ReplicaError;
use server_core::state_machine::{StateMachineError, StateStores};
use server_core::types::{GroupId, LogIndex};

use super::apply_thread::{Machine, MachinesConfig};
use super::node::StartError;

/// The stores of a node that starts.
pub(super) struct Stores<'a, S> {
    pub(super) log: &'a mut dyn LogStore,
    pub(super) states: &'a mut S,
    pub(super) on_damage: OnDamage,
}

impl<S: StateStores> Stores<'_, S> {
    /// The state machine of a group, and its log with at most `log_bytes` of entries loaded.
    pub(super) fn open(
        &mut self,
        group: GroupId,
        config: &MachinesConfig,
        log_bytes: u64,
    ) -> Result<(Machine<S>, PartlyLoadedLog), StartError> {
        let end = self.end_of_log(group)?;
        self.prepare(group, &end)?;
        // Some damage shows only when the state is opened for writing, also in a copy.
        let mut error = match self.open_as_it_is(group, config, log_bytes) {
            Ok(opened) => return Ok(opened),
            Err(error) => error,
        };
        self.set_aside(group, &end, error)?;
        self.bring_back(group)?;
        error = match self.open_as_it_is(group, config, log_bytes) {
            Ok(opened) => return Ok(opened),
            Err(error) => error,
        };
        self.set_aside(group, &end, error)?;
        self.open_as_it_is(group, config, log_bytes)
    }

    /// The hard state of a group, and the last position of its log.
    fn end_of_log(&mut self, group: GroupId) -> Result<RecoveredLog, StartError> {
        Ok(self.log.load_end(group, LogIndex(u64::MAX), 0)?)
    }

    fn prepare(&mut self, group: GroupId, end: &RecoveredLog) -> Result<(), StartError> {
        match self.examine(group, end) {
            Ok(Some(LogIndex(0))) => {
                // A manifest that was cut shows an empty state, whose tables the log may not replace.
                if Repair::of(&end.hard_state).is_some() {
                    self.states.set_aside(group).map_err(StateMachineError::from)?;
                    self.bring_back(group)?;
                }
                Ok(())
            }
            Ok(_) => Ok(()),
            Err(error) => {
                self.set_aside(group, end, error)?;
                self.bring_back(group)
            }
        }
    }

    /// The last entry in a state that the log continues, if the stores can tell.
    fn examine(
        &mut self,
        group: GroupId,
        end: &RecoveredLog,
    ) -> Result<Option<LogIndex>, StartError> {
        let found = self.states.examine(group).map_err(StateMachineError::from)?;
        if let Some(applied) = found
            && applied < end.last_index()
            && self.log.read(group, LogIndex(applied.0 + 1), 0)?.is_empty()
        {
            return Err(ReplicaError::StateBehindLog { applied, base: self.base(group)? }.into());
        }
        Ok(found)
    }

    /// Sets the state aside because of this error, or returns the error.
    fn set_aside(
        &mut self,
        group: GroupId,
        end: &RecoveredLog,
        error: StartError,
    ) -> Result<(), StartError> {
        if !is_lost_state(&error) || !self.on_damage.should_repair(&end.hard_state) {
            return Err(error);
        }
        let text = error.to_string();
        let cause = text.lines().next().unwrap_or_default();
        tracing::warn!(group = group.0, "{cause}; the state is built again");
        Ok(self.states.set_aside(group).map_err(StateMachineError::from)?)
    }

    fn bring_back(&mut self, group: GroupId) -> Result<(), StartError> {
        let least = self.base(group)?.max(LogIndex(1));
        Ok(self.states.bring_back(group, least).map_err(StateMachineError::from)?)
    }

    fn base(&mut self, group: GroupId) -> Result<LogIndex, StartError> {
        Ok(self.log.load_within(group, LogIndex(0), 0)?.log.base.index)
    }

    fn open_as_it_is(
        &mut self,
        group: GroupId,
        config: &MachinesConfig,
        log_bytes: u64,
    ) -> Result<(Machine<S>, PartlyLoadedLog), StartError> {
        if self.end_of_log(group)?.last_index().0 > 0 {
            self.states.record_loss_if_missing(group).map_err(StateMachineError::from)?;
        }
        let machine = Machine::open(self.states, group, config)?;
        let applied = machine.machine().last_applied().index;
        let loaded = self.log.load_within(group, applied, log_bytes)?;
        let log = &loaded.log;
        let waits_for_peers = applied.0 == 0 && self.on_damage.should_repair(&log.hard_state);
        if applied < log.base.index && !waits_for_peers {
            return Err(ReplicaError::StateBehindLog { applied, base: log.base.index }.into());
        }
        Ok((machine, loaded))
    }
}

/// Whether the state is damaged or missing. An I/O error is neither, because it may be transient.
fn is_lost_state(error: &StartError) -> bool {
    match error {
        StartError::State(StateMachineError::Store(error)) => error.is_damage(),
        other => matches!(other, StartError::Replica(ReplicaError::StateBehindLog { .. })),
    }
}
