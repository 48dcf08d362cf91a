//! Linearizable reads by ReadIndex (Raft thesis §6.4), and renewals of leases, which are confirmed
//! in the same way.
//!
//! A read waits for a slot in a batch, then for the batch's ReadIndex, and then for the state
//! machine. The context of a batch is (boot nonce, counter), and never repeats, not even after a
//! restart. raft-rs matches acknowledgements by their context alone, so with a repeated context an
//! old acknowledgement could confirm a new read.

use std::collections::{BTreeMap, VecDeque};

use super::effects::{Rejection, Reply};
use crate::types::{LogIndex, NodeId, RequestId, Term};

/// Maximum number of ReadIndex batches that wait for confirmation.
const BATCHES_MAX: usize = 16;

/// The action after the leader is confirmed and the state machine has caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// Answer from the state.
    Read,
    /// Renew this lease, if the replica still leads the term in which the request arrived.
    KeepAlive(u64, Term),
}

/// A read and the tick at which it times out.
#[derive(Debug, Clone, Copy, Hash)]
struct PendingRead {
    request: RequestId,
    purpose: Purpose,
    deadline: u64,
}

/// The reads that share one context.
#[derive(Debug, Hash)]
struct Batch {
    term: Term,
    reads: Vec<PendingRead>,
}

/// All reads of a replica.
#[derive(Debug, Hash)]
pub(super) struct Reads {
    boot: u64,
    counter: u64,
    queued: VecDeque<PendingRead>,
    /// Unconfirmed batches by counter.
    batches: BTreeMap<u64, Batch>,
    /// Reads that are confirmed at an index, by (index, counter).
    confirmed: BTreeMap<(LogIndex, u64), Vec<PendingRead>>,
    len: usize,
}

impl Reads {
    pub(super) fn new(boot: u64) -> Reads {
        Reads {
            boot,
            counter: 0,
            queued: VecDeque::new(),
            batches: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            len: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, request: RequestId, purpose: Purpose, deadline: u64) {
        self.queued.push_back(PendingRead { request, purpose, deadline });
        self.len += 1;
    }

    /// Makes a batch of all queued reads, if there are any and a slot is free. Returns the batch's
    /// context.
    pub(super) fn next_batch(&mut self, term: Term) -> Option<Vec<u8>> {
        if self.queued.is_empty() || self.batches.len() >= BATCHES_MAX {
            return None;
        }
        let reads: Vec<PendingRead> = self.queued.drain(..).collect();
        self.counter += 1;
        self.batches.insert(self.counter, Batch { term, reads });
        Some(self.context(self.counter))
    }

    /// Records that the engine confirmed a context. Its reads are answered once `index` is applied.
    pub(super) fn confirm(&mut self, context: &[u8], index: LogIndex) {
        let Some(counter) = self.counter_of(context) else { return };
        if let Some(batch) = self.batches.remove(&counter) {
            self.confirmed.entry((index, counter)).or_default().extend(batch.reads);
        }
    }

    /// The reads that a state machine at `applied` may answer.
    pub(super) fn take_ready(&mut self, applied: LogIndex) -> Vec<(RequestId, Purpose)> {
        let waiting = self.confirmed.split_off(&(LogIndex(applied.0 + 1), 0));
        let released = std::mem::replace(&mut self.confirmed, waiting);
        let reads = released.into_values().flatten();
        let reads: Vec<_> = reads.map(|read| (read.request, read.purpose)).collect();
        self.len -= reads.len();
        reads
    }

    /// Rejects the reads that cannot be confirmed any more: all unconfirmed ones of another term.
    pub(super) fn on_leadership_change(
        &mut self,
        leads: bool,
        term: Term,
        leader: Option<NodeId>,
    ) -> Vec<(RequestId, Reply)> {
        let mut refused = Vec::new();
        self.batches.retain(|_, batch| {
            let keep = leads && batch.term == term;
            if !keep {
                refused.append(&mut batch.reads);
            }
            keep
        });
        if !leads {
            refused.extend(self.queued.drain(..));
        }
        self.refuse(refused, Rejection::NotLeader { leader })
    }

    /// Rejects the reads that only wait for the state machine.
    pub(super) fn refuse_confirmed(&mut self, leader: Option<NodeId>) -> Vec<(RequestId, Reply)> {
        let reads = std::mem::take(&mut self.confirmed).into_values().flatten().collect();
        self.refuse(reads, Rejection::NotLeader { leader })
    }

    /// Times out the reads that are due at `tick`.
    pub(super) fn expire(&mut self, tick: u64) -> Vec<(RequestId, Reply)> {
        let mut expired = Vec::new();
        let mut sieve = |read: &PendingRead| {
            let keep = read.deadline > tick;
            if !keep {
                expired.push(*read);
            }
            keep
        };
        self.queued.retain(&mut sieve);
        for reads in self.confirmed.values_mut() {
            reads.retain(&mut sieve);
        }
        for batch in self.batches.values_mut() {
            batch.reads.retain(&mut sieve);
        }
        // A batch without reads would keep its slot for as long as the leader is partitioned.
        self.batches.retain(|_, batch| !batch.reads.is_empty());
        self.refuse(expired, Rejection::Timeout)
    }

    fn refuse(&mut self, reads: Vec<PendingRead>, rejection: Rejection) -> Vec<(RequestId, Reply)> {
        self.len -= reads.len();
        reads.into_iter().map(|read| (read.request, Reply::Rejected(rejection))).collect()
    }

    fn context(&self, counter: u64) -> Vec<u8> {
        [self.boot.to_be_bytes(), counter.to_be_bytes()].concat()
    }

    fn counter_of(&self, context: &[u8]) -> Option<u64> {
        let (boot, counter) = context.split_at_checked(8)?;
        if boot != self.boot.to_be_bytes() {
            return None;
        }
        counter.try_into().ok().map(u64::from_be_bytes)
    }
}
