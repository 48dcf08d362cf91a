//! Rare bugs of the answers to reads and keep-alives.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::{Raft, StateRole, Storage};
use server::replica::{Effects, Input, Rejection, Reply};
use server::state_machine::LeaseChange;
use server::types::RequestId;

use super::RareReplica;
use crate::Bug;

/// The requests that a leader has accepted, and the leases that it knows.
#[derive(Debug, Default)]
pub(super) struct Requests {
    tick: Duration,
    /// Reads that are answered without a confirmation.
    reads: Vec<RequestId>,
    /// The lease of each open keep-alive.
    keep_alives: BTreeMap<RequestId, u64>,
    /// The time to live of each lease that was granted since the last snapshot (milliseconds).
    leases: BTreeMap<u64, u64>,
    /// Did a transfer run at the last input that the replica got as a leader?
    was_transferring: bool,
}

impl Requests {
    pub(super) fn new(tick: Duration) -> Requests {
        Requests { tick, ..Requests::default() }
    }

    pub(super) fn answer_read(&mut self, request: RequestId) {
        self.reads.push(request);
    }

    /// Looks at an input before the replica gets it.
    pub(super) fn observe(&mut self, raft: &Raft<impl Storage>, input: &Input) {
        let leads = raft.state == StateRole::Leader;
        if leads {
            self.was_transferring = raft.lead_transferee.is_some();
        }
        match input {
            Input::KeepAlive { request, lease } if leads => {
                self.keep_alives.insert(*request, *lease);
            }
            Input::Applied { leases, .. } => {
                for change in leases {
                    match *change {
                        LeaseChange::Granted { id, ttl_ms } => self.leases.insert(id, ttl_ms),
                        LeaseChange::Resized { .. } => None,
                        LeaseChange::Ended { id } => self.leases.remove(&id),
                    };
                }
            }
            Input::Installed { .. } => self.leases.clear(),
            _ => {}
        }
    }

    /// Closes a request. Returns the answer that renews its lease, if it is a keep-alive.
    fn close(&mut self, request: RequestId) -> Option<Reply> {
        let ttl_ms = *self.leases.get(&self.keep_alives.remove(&request)?)?;
        let tick_ms = self.tick.as_millis().max(1) as u64;
        Some(Reply::KeptAlive { ttl_ticks: ttl_ms.div_ceil(tick_ms), ttl_ms })
    }
}

impl RareReplica {
    /// Does the leader answer a read without a quorum, although its successor may campaign already?
    pub(super) fn reads_alone(&self, raft: &Raft<impl Storage>) -> bool {
        let successor = raft.lead_transferee.and_then(|id| raft.prs().get(id));
        successor.is_some_and(|progress| progress.matched == raft.raft_log.last_index())
            && raft.has_pending_conf()
            && self.bug == Bug::ReadDuringTransfer
    }

    /// Adds the unconfirmed reads, and confirms keep-alives that the replica refused.
    pub(super) fn answer(&mut self, raft: &Raft<impl Storage>, effects: &mut Effects) {
        effects.reads.append(&mut self.requests.reads);
        for (request, reply) in &mut effects.replies {
            let Some(renewal) = self.requests.close(*request) else { continue };
            let is_confirmed = match reply {
                Reply::Rejected(Rejection::LeaseNotFound) => {
                    !self.configuration.voters.contains(&raft.id)
                        && self.bug == Bug::RevokedLeaseRenewed
                }
                Reply::Rejected(Rejection::NotLeader { .. }) => {
                    self.requests.was_transferring && self.bug == Bug::KeepAliveAfterTransfer
                }
                _ => false,
            };
            if is_confirmed {
                *reply = renewal;
            }
        }
    }
}
