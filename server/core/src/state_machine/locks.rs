//! Locks, which belong to leases. The token of a lock is the log index at which it was taken, so it
//! is greater than the tokens of all earlier holders.

use super::overlay::Overlay;
use super::store::{StateStore, StateStoreError};
use crate::command::{Lock, LockHolder, Outcome, OutcomeKind, Unlock};

/// Takes a free lock. A lease that already holds it gets the same token again.
pub(super) fn lock<S: StateStore>(
    overlay: &mut Overlay<'_, S>,
    Lock { name, lease }: Lock,
) -> Result<Outcome, StateStoreError> {
    if !overlay.lease_lives(lease)? {
        return Ok(overlay.outcome(OutcomeKind::LeaseNotFound));
    }
    let (kind, holder) = match overlay.lock_holder(&name)? {
        Some(holder) if holder.lease == lease => (OutcomeKind::Done, holder),
        Some(holder) => (OutcomeKind::Mismatch, holder),
        None => {
            let holder = LockHolder { lease, token: overlay.revision() };
            overlay.take_lock(name, holder);
            (OutcomeKind::Done, holder)
        }
    };
    Ok(Outcome { holder: Some(holder), ..overlay.outcome(kind) })
}

/// Frees a lock, if it is held with this token. Otherwise returns the holder, if there is one.
pub(super) fn unlock<S: StateStore>(
    overlay: &mut Overlay<'_, S>,
    Unlock { name, token }: Unlock,
) -> Result<Outcome, StateStoreError> {
    match overlay.lock_holder(&name)? {
        Some(holder) if holder.token == token => {
            overlay.free_lock(name, holder.lease);
            Ok(overlay.outcome(OutcomeKind::Done))
        }
        holder => Ok(Outcome { holder, ..overlay.outcome(OutcomeKind::Mismatch) }),
    }
}
