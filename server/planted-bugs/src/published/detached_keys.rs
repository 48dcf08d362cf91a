//! The bug `lease-keys-detached`.

use std::collections::BTreeMap;

use bytes::Bytes;
use server::command::{Command, LogCommand};
use server::state_machine::{Changes, StateStore, StateStoreError};

use super::Switch;
use crate::benchmark::LEASE_KEYS_DETACHED;

/// The keys that came in the last snapshot, by their leases.
#[derive(Debug, Default)]
pub(super) struct DetachedKeys(BTreeMap<u64, Vec<Bytes>>);

impl DetachedKeys {
    /// The keys of all leases in a state that was just installed.
    pub(super) fn of(state: &dyn StateStore) -> Result<DetachedKeys, StateStoreError> {
        let leases = state.leases()?.into_iter();
        let keys = leases.map(|(lease, _)| Ok((lease, state.lease_keys(lease)?)));
        keys.collect::<Result<_, _>>().map(DetachedKeys)
    }

    /// Takes these keys from their lease if the command revokes it.
    pub(super) fn before_command(
        &mut self,
        switch: &Switch,
        state: &mut dyn StateStore,
        command: &LogCommand,
    ) -> Result<(), StateStoreError> {
        let Some(Command::RevokeLease(revoke)) = &command.command else { return Ok(()) };
        let Some(mut keys) = self.0.remove(&revoke.lease) else { return Ok(()) };
        let attached = state.lease_keys(revoke.lease)?;
        keys.retain(|key| attached.contains(key));
        if keys.is_empty() || !switch.may_act(LEASE_KEYS_DETACHED) {
            return Ok(());
        }
        let lease_keys = keys.into_iter().map(|key| ((revoke.lease, key), false)).collect();
        state.write(Changes { applied: state.applied(), lease_keys, ..Changes::default() })
    }
}
