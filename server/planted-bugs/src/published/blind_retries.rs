//! The bug `txn-retried-blindly`.

use server::command::{Command, LogCommand, OutcomeKind, Txn};
use server::state_machine::{StateStore, StateStoreError};

use super::Switch;
use crate::benchmark::TXN_RETRIED_BLINDLY;

/// The command that is applied in the place of this one, if this is the retry of a transaction whose
/// conditions did not hold.
pub(super) fn without_conditions(
    switch: &Switch,
    state: &dyn StateStore,
    command: &LogCommand,
) -> Result<Option<LogCommand>, StateStoreError> {
    let Some(Command::Txn(txn)) = &command.command else { return Ok(None) };
    if txn.compare.is_empty() {
        return Ok(None);
    }
    let session = state.session(command.session)?;
    let first = session.filter(|session| session.sequence == command.sequence);
    let outcome = first.and_then(|session| session.outcome);
    let has_failed = outcome.is_some_and(|outcome| outcome.kind == OutcomeKind::Mismatch as i32);
    if !has_failed || !switch.may_act(TXN_RETRIED_BLINDLY) {
        return Ok(None);
    }
    let blind = Command::Txn(Txn { compare: Vec::new(), ..txn.clone() });
    Ok(Some(LogCommand::new(0, 0, blind)))
}
