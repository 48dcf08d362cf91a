//! The reaction of a replica to storage that does not answer; see `consensus/storage_health.rs`.

use std::collections::BTreeSet;

use super::core::Replica;
use crate::consensus::{Engine, StorageWait};
use crate::types::{LogIndex, NodeId};

impl Replica {
    /// Takes the driver's measurement. Called before each tick.
    pub fn watch_storage(&mut self, wait: StorageWait) {
        let Engine::Raft(raft) = &mut self.engine else { return };
        raft.watch_storage(wait);
        if raft.is_stuck() && !raft.is_leader() {
            // It applies nothing, so the requests from its time as a leader would only time out.
            self.effects.replies.extend(self.proposals.answer_as_unknown(LogIndex(u64::MAX)));
            self.effects.replies.extend(self.reads.refuse_confirmed(raft.leader()));
        }
    }

    /// Lets another voter lead, if this replica leads.
    pub fn hand_over(&mut self, to: NodeId, reason: &str) {
        if let Engine::Raft(raft) = &mut self.engine
            && raft.is_leader()
        {
            raft.hand_over(to, reason);
        }
    }

    /// On a leader: the followers that should not lead.
    pub(super) fn unfit_followers(&self) -> BTreeSet<NodeId> {
        match &self.engine {
            Engine::Raft(raft) => raft.unfit_followers().collect(),
            Engine::Solo(_) => BTreeSet::new(),
        }
    }
}
