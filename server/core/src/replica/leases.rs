//! The expiry of leases, counted by the leader in ticks of its monotonic clock.
//!
//! The leases themselves are part of the state on every replica, but their deadlines are not: the
//! leader counts, and proposes to revoke a lease that has expired. Only that entry ends the lease.
//!
//! A lease never ends before its holder expects it. The holder counts the time to live from when it
//! *sent* the grant or the last keep-alive that was answered:
//! - a keep-alive is answered by a leader that a majority confirmed after the keep-alive arrived
//!   (the ReadIndex protocol, Raft thesis §6.4), so every later leader is elected after it was
//!   sent;
//! - a new leader starts the full time to live of all leases at its election or later, whatever
//!   time was left;
//! - a keep-alive is answered when the state machine has reached the read index. That index lies
//!   behind everything that earlier leaders committed or proposed, so a revocation of theirs that
//!   still takes effect has done so;
//! - after this leader has proposed to revoke a lease in its term, it refuses keep-alives, even
//!   while the lease exists;
//! - a keep-alive is answered only in the term in which it arrived. A replica that is elected again
//!   may have a revocation in its log that follows the read index;
//! - a tick is counted when the driver delivers it, which may be [`TICKS_LATE_MAX`] ticks after it
//!   was due, and the first tick comes less than a full tick after the count begins. Both are added
//!   to the time.
//!
//! Pauses and crashes of leaders only make leases last longer. The assumption about clocks is that
//! the ticks of all nodes and the holder's clock run at about the same rate.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use crate::state_machine::LeaseChange;
use crate::types::Term;

/// Maximum number of late ticks that a driver may deliver at once.
const TICKS_LATE_MAX: u64 = 3;
/// Ticks after which a revocation that had no effect is proposed again.
const REPEAT_TICKS: u64 = 50;
/// Maximum number of leases revoked per tick. The others wait for the next one.
const REVOKES_MAX: usize = 256;

/// A lease that exists.
#[derive(Debug, Clone, Copy)]
struct Lease {
    ttl_ms: u64,
    /// The tick at which the lease expires, or at which its revocation is proposed again. Valid on
    /// the leader only.
    due: u64,
    /// The term in which this replica proposed the last revocation.
    revoked_in: Option<Term>,
    /// Has the lease reached its size limit?
    is_full: bool,
}

/// All leases that exist.
#[derive(Debug, Clone)]
pub(super) struct Leases {
    /// The duration of a tick on this node. Another leader may have another one.
    tick: Duration,
    leases: BTreeMap<u64, Lease>,
    /// The leases by (due, id); empty unless this replica leads.
    by_due: BTreeSet<(u64, u64)>,
    /// The term in which this replica leads.
    leads: Option<Term>,
}

impl Leases {
    /// Tracks the leases that a state machine has granted.
    pub(super) fn new(granted: &[LeaseChange], tick: Duration) -> Leases {
        let (leases, by_due) = (BTreeMap::new(), BTreeSet::new());
        let mut leases = Leases { tick, leases, by_due, leads: None };
        leases.on_applied(granted, 0);
        leases
    }

    pub(super) fn len(&self) -> usize {
        self.leases.len()
    }

    /// Whether a lease has reached its size limit, as of the last applied entry.
    pub(super) fn is_full(&self, id: u64) -> bool {
        self.leases.get(&id).is_some_and(|lease| lease.is_full)
    }

    /// Updates the leases after entries that granted, resized or ended some.
    pub(super) fn on_applied(&mut self, changes: &[LeaseChange], ticks: u64) {
        for change in changes {
            match *change {
                LeaseChange::Granted { id, ttl_ms } => {
                    let lease = Lease { ttl_ms, due: u64::MAX, revoked_in: None, is_full: false };
                    self.leases.insert(id, lease);
                    self.restart(id, ticks);
                }
                LeaseChange::Resized { id, is_full } => {
                    self.leases.entry(id).and_modify(|lease| lease.is_full = is_full);
                }
                LeaseChange::Ended { id } => {
                    if let Some(lease) = self.leases.remove(&id) {
                        self.by_due.remove(&(lease.due, id));
                    }
                }
            }
        }
    }

    /// Sets whether this replica leads. When it begins to lead, all leases get their full time to
    /// live.
    pub(super) fn set_leader_term(&mut self, leads: Option<Term>, ticks: u64) {
        if self.leads == leads {
            return;
        }
        self.leads = leads;
        self.by_due.clear();
        let ids: Vec<u64> = self.leases.keys().copied().collect();
        for id in ids {
            self.restart(id, ticks);
        }
    }

    /// Renews a lease after a confirmed keep-alive. Returns its time to live in milliseconds, or
    /// none if the lease has ended or is being revoked.
    pub(super) fn keep_alive(&mut self, id: u64, ticks: u64) -> Option<u64> {
        let lease = self.leases.get(&id)?;
        let leads = self.leads?;
        if lease.revoked_in == Some(leads) {
            return None;
        }
        let ttl_ms = lease.ttl_ms;
        self.restart(id, ticks);
        Some(ttl_ms)
    }

    /// The expired leases.
    pub(super) fn expired(&self, ticks: u64) -> Vec<u64> {
        let over = self.by_due.range(..=(ticks, u64::MAX));
        over.take(REVOKES_MAX).map(|(_, id)| *id).collect()
    }

    /// Records that the revocation of a lease was proposed.
    pub(super) fn mark_revoking(&mut self, id: u64, ticks: u64) {
        let Some(lease) = self.leases.get_mut(&id) else { return };
        lease.revoked_in = self.leads;
        self.set_due(id, ticks.saturating_add(REPEAT_TICKS));
    }

    fn restart(&mut self, id: u64, now: u64) {
        let Some(lease) = self.leases.get(&id) else { return };
        let ttl = ttl_in_ticks(lease.ttl_ms, self.tick);
        let due = now.saturating_add(ttl).saturating_add(1 + TICKS_LATE_MAX);
        self.set_due(id, due);
    }

    fn set_due(&mut self, id: u64, due: u64) {
        let Some(lease) = self.leases.get_mut(&id) else { return };
        self.by_due.remove(&(lease.due, id));
        lease.due = due;
        if self.leads.is_some() {
            self.by_due.insert((due, id));
        }
    }

    /// Feeds everything that can influence future steps to `hasher`.
    pub(super) fn fingerprint(&self, ticks: u64, hasher: &mut impl Hasher) {
        (self.leads, self.leases.len()).hash(hasher);
        for (id, lease) in &self.leases {
            let due = self.leads.map(|_| lease.due.saturating_sub(ticks));
            (id, lease.ttl_ms, due, lease.revoked_in, lease.is_full).hash(hasher);
        }
    }
}

/// The number of ticks that last at least this long.
pub(super) fn ttl_in_ticks(ttl_ms: u64, tick: Duration) -> u64 {
    let nanos = u128::from(ttl_ms) * 1_000_000;
    u64::try_from(nanos.div_ceil(tick.as_nanos().max(1))).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(5);
    const TTL_MS: u64 = 50;
    const WHOLE: u64 = 10 + 1 + TICKS_LATE_MAX;

    #[test]
    fn a_lease_never_lasts_shorter_than_was_asked() {
        let tick = Duration::from_millis(50);
        assert_eq!(ttl_in_ticks(1_000, tick), 20);
        assert_eq!(ttl_in_ticks(1_001, tick), 21);
        assert_eq!(ttl_in_ticks(1, tick), 1);
        assert_eq!(ttl_in_ticks(u64::MAX, Duration::from_nanos(1)), u64::MAX);
    }

    fn leading(ticks: u64) -> Leases {
        let mut leases = Leases::new(&[LeaseChange::Granted { id: 5, ttl_ms: TTL_MS }], TICK);
        leases.set_leader_term(Some(Term(2)), ticks);
        leases
    }

    #[test]
    fn a_lease_is_over_after_its_whole_time_and_not_before() {
        let leases = leading(100);
        assert_eq!(leases.expired(100 + WHOLE - 1), Vec::<u64>::new());
        assert_eq!(leases.expired(100 + WHOLE), vec![5]);
    }

    #[test]
    fn only_a_leader_counts() {
        let mut leases = Leases::new(&[LeaseChange::Granted { id: 5, ttl_ms: TTL_MS }], TICK);
        assert_eq!(leases.expired(u64::MAX - 1), Vec::<u64>::new());
        leases.set_leader_term(Some(Term(2)), 0);
        leases.set_leader_term(None, 1);
        assert_eq!(leases.expired(u64::MAX - 1), Vec::<u64>::new());
        assert_eq!(leases.keep_alive(5, 2), None);
    }

    #[test]
    fn a_keep_alive_renews_the_lease() {
        let mut leases = leading(100);
        assert_eq!(leases.keep_alive(5, 109), Some(TTL_MS));
        assert_eq!(leases.expired(109 + WHOLE - 1), Vec::<u64>::new());
        assert_eq!(leases.expired(109 + WHOLE), vec![5]);
        assert_eq!(leases.keep_alive(6, 110), None);
    }

    #[test]
    fn a_new_term_renews_the_lease_and_cancels_its_revocation() {
        let mut leases = leading(100);
        leases.mark_revoking(5, 120);
        assert_eq!(leases.keep_alive(5, 121), None);
        leases.set_leader_term(Some(Term(4)), 130);
        assert_eq!(leases.expired(130 + WHOLE - 1), Vec::<u64>::new());
        assert_eq!(leases.keep_alive(5, 135), Some(TTL_MS));
    }

    #[test]
    fn a_revocation_without_effect_is_repeated() {
        let mut leases = leading(0);
        leases.mark_revoking(5, 20);
        assert_eq!(leases.expired(20 + REPEAT_TICKS - 1), Vec::<u64>::new());
        assert_eq!(leases.expired(20 + REPEAT_TICKS), vec![5]);
        leases.on_applied(&[LeaseChange::Ended { id: 5 }], 30);
        assert_eq!(leases.expired(1_000), Vec::<u64>::new());
        assert_eq!(leases.len(), 0);
    }

    #[test]
    fn a_granted_lease_counts_from_when_it_was_applied() {
        let mut leases = leading(0);
        leases.on_applied(&[LeaseChange::Granted { id: 9, ttl_ms: 1 }], 50);
        assert_eq!(leases.expired(50 + 1 + TICKS_LATE_MAX), vec![5]);
        assert_eq!(leases.expired(50 + 2 + TICKS_LATE_MAX), vec![5, 9]);
    }
}
