//! The reaction of a replica to storage that does not answer; see `consensus/storage_health.rs`.

use std::collections::BTreeSet;

use super::core::Replica;
use crate::consensus::StorageWait;
use crate::types::{LogIndex, NodeId};

impl Replica {
    /// Takes the driver's measurement. Called before each tick.
    pub fn watch_storage(&mut self, wait: StorageWait) {
        self.engine.watch_storage(wait);
        if self.engine.is_stuck() && !self.engine.is_leader() {
            // It applies nothing, so the requests from its time as a leader would only time out.
            self.effects.replies.extend(self.proposals.answer_as_unknown(LogIndex(u64::MAX)));
            self.effects.replies.extend(self.reads.refuse_confirmed(self.engine.leader()));
        }
    }

    /// Lets another voter lead, if this replica leads.
    pub fn hand_over(&mut self, to: NodeId, reason: &str) {
        if self.engine.is_leader() {
            self.engine.hand_over(to, reason);
        }
    }

    /// On a leader: the followers that should not lead.
    pub(super) fn unfit_followers(&self) -> BTreeSet<NodeId> {
        self.engine.unfit_followers().collect()
    }
}
