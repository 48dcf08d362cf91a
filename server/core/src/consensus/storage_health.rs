//! The progress of storage, as a part of a replica's health.
//!
//! A replica whose storage is stuck does not campaign, and a leader offers its role
//! (`handover.rs`). Storage that is only slow must not look like a lost node, so
//! - answers to heartbeats do not wait for a slow write;
//! - an election lasts as long as the voters may need to store their votes.

use raft::eraftpb::{Message, MessageType};

use super::raft_engine::RaftEngine;

/// Maximum number of election timeouts by which slow storage can lengthen an election.
const VOTE_WAIT_TIMEOUTS_MAX: usize = 8;

/// The latency of a node's log store and state stores, in ticks.
#[derive(Debug, Clone, Copy, Default)]
pub struct StorageWait {
    /// The age of the oldest unfinished operation.
    pub current: usize,
    /// The longest wait of the last few election timeouts; at least `current`.
    pub recent: usize,
}

impl StorageWait {
    /// Whether the current wait has lasted as long as the average election timeout.
    pub fn is_stuck(self, election_ticks: usize) -> bool {
        2 * self.current >= 3 * election_ticks
    }
}

impl RaftEngine {
    /// Takes the driver's measurement. Called before each tick.
    pub fn watch_storage(&mut self, wait: StorageWait) {
        self.storage_wait = wait;
        if self.is_stuck() {
            self.stop_pre_vote();
        }
        if wait.current > 0 {
            // Such an answer promises nothing but the term, also for a linearizable read.
            let is_free = |message: &mut Message| {
                message.get_msg_type() == MessageType::MsgHeartbeatResponse
                    && message.term <= self.durable_term
            };
            self.outbox.extend(self.persistence.take_messages(is_free));
        }
        self.vote_wait = if self.leader().is_some() {
            0
        } else if wait.current > 0 && self.node.raft.term > self.durable_term {
            (self.vote_wait + 2).min(VOTE_WAIT_TIMEOUTS_MAX * self.election_ticks)
        } else {
            self.vote_wait.saturating_sub(1)
        };
        self.tick_handover();
    }

    /// Whether this node's storage has stopped responding.
    pub fn is_stuck(&self) -> bool {
        self.storage_wait.is_stuck(self.election_ticks)
    }

    /// Makes a pre-candidate step down. A full candidate goes on, because all voters' storage may be as slow as its
    /// own.
    fn stop_pre_vote(&mut self) {
        let raft = &mut self.node.raft;
        if raft.state == raft::StateRole::PreCandidate {
            raft.become_follower(raft.term, raft::INVALID_ID);
            self.after_call();
        }
    }
}
