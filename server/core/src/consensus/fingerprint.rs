//! Fingerprints of an engine's state, for the model checker.

use std::hash::{Hash, Hasher};

use raft::Progress;

use super::raft_engine::RaftEngine;

impl RaftEngine {
    /// Feeds everything that can influence future steps to `hasher`. Must be called when
    /// [`Self::take_ready`] has nothing left.
    ///
    /// These parts of raft-rs' state are left out:
    /// - `heartbeat_elapsed` is private; it is always 0 if `heartbeat_ticks` is 1;
    /// - `uncommitted_state` is private; it matters only beyond `UNCOMMITTED_BYTES_MAX`;
    /// - the commit index that followers were told matters only for
    ///   [`Input::Idle`](crate::replica::Input::Idle), which the model checker never makes; an
    ///   unwritten commit index is the current one;
    /// - messages, read states and unstable entries are empty after `take_ready`, and the last soft
    ///   and hard state are then the current ones;
    /// - the index from which committed entries are returned is then min(committed, persisted), or
    ///   the base of the log if a snapshot is being installed;
    /// - raft-rs' configuration is the one in force.
    ///
    /// The health of the storage is left out too, because only the server's driver reports it.
    pub fn fingerprint(&self, hasher: &mut impl Hasher) {
        let raft = &self.node.raft;
        (raft.term, raft.vote, raft.leader_id, self.role()).hash(hasher);
        (raft.election_elapsed, self.election_timeout, raft.pending_conf_index).hash(hasher);
        (raft.raft_log.committed, raft.raft_log.persisted, raft.raft_log.applied()).hash(hasher);
        (raft.lead_transferee, raft.pending_request_snapshot).hash(hasher);
        self.repair.fingerprint(hasher);
        self.search.fingerprint(hasher);
        self.has_removal_notice.hash(hasher);
        self.held_votes.iter().for_each(|(voter, vote)| (voter, &vote.context[..]).hash(hasher));
        let mut votes: Vec<_> = raft.prs().votes().iter().collect();
        votes.sort_unstable();
        votes.hash(hasher);
        let (log, unstable) = (self.log().entries_after(0), raft.raft_log.unstable_entries());
        (self.log_base(), log.len(), unstable.len()).hash(hasher);
        for entry in log.chain(unstable) {
            (entry.index, entry.term, entry.entry_type as i32, &entry.data[..]).hash(hasher);
        }
        self.log().newest_snapshot().hash(hasher);
        (&self.configuration, self.configuration_index).hash(hasher);
        let mut progress: Vec<_> = raft.prs().iter().collect();
        progress.sort_unstable_by_key(|(id, _)| **id);
        for (id, progress) in progress {
            id.hash(hasher);
            fingerprint_progress(progress, hasher);
        }
        raft.read_only.read_index_queue.len().hash(hasher);
        for context in &raft.read_only.read_index_queue {
            context.hash(hasher);
            if let Some(status) = raft.read_only.pending_read_index.get(context) {
                let mut acks: Vec<_> = status.acks.iter().collect();
                acks.sort_unstable();
                (status.index, acks).hash(hasher);
            }
        }
        self.persistence.fingerprint(hasher);
        (self.unwritten.is_some(), self.durable_term).hash(hasher);
        let deferred = self.deferred.as_ref();
        deferred.map(|(message, left)| (message.term, message.from, left)).hash(hasher);
        self.rng.get_word_pos().hash(hasher);
    }
}

/// Hashes a follower's progress. Only a replicating follower has appends in flight; they are identified by how many of
/// them each acknowledged index would free.
fn fingerprint_progress(progress: &Progress, hasher: &mut impl Hasher) {
    (progress.matched, progress.next_idx, progress.state as u8, progress.paused).hash(hasher);
    (progress.pending_snapshot, progress.pending_request_snapshot).hash(hasher);
    (progress.recent_active, progress.committed_index, progress.ins.count()).hash(hasher);
    if progress.ins.count() > 0 {
        let mut inflights = progress.ins.clone();
        for index in 0..=progress.next_idx {
            inflights.free_to(index);
            inflights.count().hash(hasher);
        }
    }
}
