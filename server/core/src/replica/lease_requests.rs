//! Answers the renewals of leases, and proposes to revoke leases that have expired.

use super::core::Replica;
use super::effects::{Rejection, Reply};
use super::leases::ttl_in_ticks;
use super::reads::Purpose;
use crate::command::{Command, LogCommand, RevokeLease};
use crate::types::{RequestId, Term};

impl Replica {
    pub(super) fn keep_alive(&mut self, request: RequestId, lease: u64) {
        self.queue_read(request, Purpose::KeepAlive(lease, self.engine.term()));
    }

    pub(super) fn answer_keep_alive(&mut self, request: RequestId, lease: u64, term: Term) {
        self.look_at_leadership();
        let reply = if !self.engine.is_leader() || self.engine.term() != term {
            Reply::Rejected(Rejection::NotLeader { leader: self.engine.leader() })
        } else if let Some(ttl_ms) = self.leases.keep_alive(lease, self.ticks) {
            Reply::KeptAlive { ttl_ticks: ttl_in_ticks(ttl_ms, self.config.tick), ttl_ms }
        } else {
            Reply::Rejected(Rejection::LeaseNotFound)
        };
        self.effects.replies.push((request, reply));
    }

    /// Proposes to revoke the expired leases.
    pub(super) fn revoke_leases(&mut self) {
        self.look_at_leadership();
        for lease in self.leases.expired(self.ticks) {
            let revoke = Command::RevokeLease(RevokeLease { lease });
            if self.engine.propose(LogCommand::new(0, 0, revoke).encode_entry()).is_err() {
                // Repeated at the next tick.
                return;
            }
            self.leases.mark_revoking(lease, self.ticks);
        }
    }

    fn look_at_leadership(&mut self) {
        let leads = self.engine.is_leader().then(|| self.engine.term());
        self.leases.set_leader_term(leads, self.ticks);
    }
}
