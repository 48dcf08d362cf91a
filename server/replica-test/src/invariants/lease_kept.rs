//! A lease never ends before its holder expects it. The holder counts the time to live from the
//! moment at which it sent the grant or the last answered keep-alive (Gray and Cheriton 1989,
//! section 2).

use std::collections::BTreeMap;

use super::violation::{InvariantViolation, Subject, ensure};

/// The lease expiry times guaranteed to holders, and the actual ends of leases (virtual microseconds).
#[derive(Debug, Default)]
pub(crate) struct LeaseKept {
    /// Time until which the holder of each lease relies on it.
    until: BTreeMap<u64, u64>,
    /// Time at which the lease ended on the first replica.
    ended: BTreeMap<u64, u64>,
}

impl LeaseKept {
    /// A holder learns that its lease lives until `until`.
    pub(crate) fn on_promised(&mut self, lease: u64, until: u64) -> Result<(), InvariantViolation> {
        let promise = self.until.entry(lease).or_default();
        *promise = until.max(*promise);
        self.ended.get(&lease).map_or(Ok(()), |ended| self.check(lease, *ended))
    }

    /// A holder learns that its lease has ended.
    pub(crate) fn on_refused(&self, lease: u64, now: u64) -> Result<(), InvariantViolation> {
        self.check(lease, now)
    }

    /// A replica applies the end of a lease.
    pub(crate) fn on_ended(&mut self, lease: u64, now: u64) -> Result<(), InvariantViolation> {
        let ended = *self.ended.entry(lease).or_insert(now);
        self.check(lease, ended)
    }

    fn check(&self, lease: u64, ended: u64) -> Result<(), InvariantViolation> {
        let until = self.until.get(&lease).copied().unwrap_or(0);
        let subject = Subject::default().at(lease);
        ensure(ended >= until, "lease-kept", subject, || {
            let early = (until - ended) / 1_000;
            format!("lease {lease} ended {early} ms before its holder expected")
        })
    }
}
