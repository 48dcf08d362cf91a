//! Rare bugs of a state machine that installs a snapshot.

use server::command::{Command, LogCommand};
use server::layers::StateMachineLayer;
use server::membership::Configuration;
use server::replica::CommittedEntry;
use server::state_machine::{
    AnyStateMachine, Applied, Changes, StateMachineError, StateStore, StateStoreError,
};

use crate::Bug;

/// A state machine with a rare bug.
#[derive(Debug)]
pub(crate) struct RareState {
    bug: Bug,
    /// Was any entry applied since the start?
    has_applied: bool,
    /// Was a snapshot installed after the last entries were applied?
    follows_snapshot: bool,
    /// The configuration and the leases of the state that a snapshot replaces.
    old: Changes,
}

impl RareState {
    pub(crate) fn new(bug: Bug) -> RareState {
        RareState { bug, has_applied: false, follows_snapshot: false, old: Changes::default() }
    }

    /// Takes a write out of its session if the session has gone on to later writes.
    fn admit_old_write(
        &self,
        store: &dyn StateStore,
        entry: &mut CommittedEntry,
    ) -> Result<(), StateStoreError> {
        if let Ok(mut write) = LogCommand::decode_entry(entry.data.clone())
            && matches!(write.command, Some(Command::Put(_) | Command::CompareAndSet(_)))
            && store.session(write.session)?.is_some_and(|it| it.sequence > write.sequence)
            && self.bug == Bug::OldWriteAfterSnapshot
        {
            (write.session, write.sequence) = (0, 0);
            entry.data = write.encode_entry().into();
        }
        Ok(())
    }
}

impl StateMachineLayer for RareState {
    fn apply(
        &mut self,
        machine: &mut dyn AnyStateMachine,
        entries: &[CommittedEntry],
    ) -> Result<Applied, StateMachineError> {
        self.has_applied = true;
        if !std::mem::take(&mut self.follows_snapshot) {
            return machine.apply(entries);
        }
        let mut entries = entries.to_vec();
        for entry in &mut entries {
            self.admit_old_write(machine.store(), entry)?;
        }
        machine.apply(&entries)
    }

    fn before_install(&mut self, old: &dyn StateStore) -> Result<(), StateStoreError> {
        self.old.configuration = old.configuration().cloned();
        self.old.leases = old.leases()?.into_iter().map(|(id, lease)| (id, Some(lease))).collect();
        Ok(())
    }

    fn after_install(&mut self, new: &mut dyn StateStore) -> Result<(), StateStoreError> {
        let is_second = std::mem::replace(&mut self.follows_snapshot, true) && !self.has_applied;
        let Changes { configuration, leases, .. } = std::mem::take(&mut self.old);
        let nothing = Changes { applied: new.applied(), ..Changes::default() };
        let both = configuration.as_ref().zip(new.configuration());
        if both.is_some_and(|(old, new)| look_alike(old, new)) && self.bug == Bug::JointKept {
            return new.write(Changes { configuration, ..nothing });
        }
        let have_ended = !leases.is_empty() && new.leases()?.is_empty();
        if is_second && have_ended && self.bug == Bug::LeasesKept {
            return new.write(Changes { leases, ..nothing });
        }
        Ok(())
    }
}

/// Are these two different joint configurations of the same members?
fn look_alike(old: &Configuration, new: &Configuration) -> bool {
    old != new && old.is_joint() && new.is_joint() && old.members() == new.members()
}
