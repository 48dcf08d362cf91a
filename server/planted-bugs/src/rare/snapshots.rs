//! Rare bugs of replicas that get a delayed snapshot.

use raft::eraftpb::Message;
use raft::{Raft, StateRole, Storage};

use super::RareReplica;
use crate::Bug;

impl RareReplica {
    /// Accepts a snapshot of an earlier term, or one that ends before the commit index.
    pub(super) fn receive_snapshot(&self, raft: &mut Raft<impl Storage>, message: &Message) {
        let index = message.get_snapshot().get_metadata().index;
        if message.term < raft.term {
            if raft.state == StateRole::Candidate && self.bug == Bug::OldSnapshotTerm {
                raft.become_follower(message.term, message.from);
            }
        } else if self.started_in == Some(raft.term)
            && (raft.raft_log.applied + 1..raft.raft_log.committed).contains(&index)
            && self.bug == Bug::SnapshotBehindCommit
        {
            raft.raft_log.committed = index;
            // raft-rs installs a requested snapshot even if the log has its entries.
            raft.pending_request_snapshot = index;
        }
    }
}
