//! Commands that grant and end leases. The leader counts their time, and ends them with a command.

use super::overlay::Overlay;
use super::query::ChangeEvent;
use super::store::{Lease, StateStore, StateStoreError};
use crate::command::{GrantLease, Outcome, OutcomeKind, RevokeLease};

/// Limit for the size of the events of a lease's end, beyond which they have no previous values. The
/// ring of a watch has room for no more.
const EVENT_BYTES_MAX: usize = 32 << 20;

/// Grants a lease. Its id is the log index of the grant.
pub(super) fn grant<S: StateStore>(overlay: &mut Overlay<'_, S>, grant: GrantLease) -> Outcome {
    let id = overlay.revision();
    let GrantLease { ttl_ticks, ttl_ms } = grant;
    overlay.grant_lease(id, Lease { ttl_ticks, ttl_ms });
    overlay.outcome(OutcomeKind::Done)
}

/// Deletes the lease's keys and frees its locks, both in order, and then ends it.
pub(super) fn revoke<S: StateStore>(
    overlay: &mut Overlay<'_, S>,
    RevokeLease { lease }: RevokeLease,
) -> Result<Outcome, StateStoreError> {
    if !overlay.lease_lives(lease)? {
        return Ok(overlay.outcome(OutcomeKind::LeaseNotFound));
    }
    let keys = overlay.lease_keys(lease)?;
    let mut event_bytes: usize = keys.iter().map(|key| size_of::<ChangeEvent>() + key.len()).sum();
    for key in keys {
        // Only the events need the values.
        if event_bytes > EVENT_BYTES_MAX {
            overlay.remove_unread(key, lease);
        } else {
            let before = overlay.value_of(&key)?;
            event_bytes += before.as_ref().map_or(0, |before| before.value.len());
            overlay.replace(key, before.as_ref(), None);
        }
    }
    if event_bytes > EVENT_BYTES_MAX {
        overlay.drop_previous_values();
    }
    for name in overlay.lease_locks(lease)? {
        overlay.free_lock(name, lease);
    }
    overlay.end_lease(lease);
    Ok(overlay.outcome(OutcomeKind::Done))
}
