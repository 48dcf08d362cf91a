//! Rare bugs of the rules for commits.

use std::cmp::Reverse;

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_INDEX, Raft, StateRole, Storage};

use super::RareReplica;
use crate::Bug;

impl RareReplica {
    /// Takes the commit index from a message of an election, although the entry there has another
    /// term.
    pub(super) fn commit_by_vote(&self, raft: &mut Raft<impl Storage>, message: &Message) {
        let is_of_election = matches!(
            message.get_msg_type(),
            MessageType::MsgRequestVote
                | MessageType::MsgRequestVoteResponse
                | MessageType::MsgRequestPreVote
                | MessageType::MsgRequestPreVoteResponse
        );
        let log = &raft.raft_log;
        if is_of_election
            && message.term >= raft.term
            && raft.state != StateRole::Leader
            && self.installed_in == Some(raft.term)
            && (log.committed + 1..=log.last_index()).contains(&message.commit)
            && !log.match_term(message.commit, message.commit_term)
            && self.bug == Bug::VoteCommitUnchecked
        {
            raft.raft_log.commit_to(message.commit);
        }
    }

    /// Mistakes the hint in a rejection for the end of the entries that the peer has in common with the leader.
    pub(super) fn match_by_hint(&self, raft: &Raft<impl Storage>, response: &mut Message) {
        let is_conflict = response.reject
            && response.request_snapshot == INVALID_INDEX
            && response.context.is_empty();
        let log = &raft.raft_log;
        if is_conflict
            && response.term == raft.term
            && raft.state == StateRole::Leader
            && !self.configuration.voters.contains(&response.from)
            && (log.committed + 1..=log.last_index()).contains(&response.reject_hint)
            && !log.match_term(response.reject_hint, response.log_term)
            && self.bug == Bug::HintAsMatch
        {
            (response.reject, response.index) = (false, response.reject_hint);
        }
    }

    /// Commits the entries that a quorum has if the copies of learners count too.
    pub(super) fn commit_with_learners(&self, raft: &mut Raft<impl Storage>) {
        let (voters, learners) = (&self.configuration.voters, &self.configuration.learners);
        if learners.is_empty()
            || self.configuration.is_joint()
            || !raft.has_pending_conf()
            || raft.lead_transferee.is_none()
        {
            return;
        }
        let progress = voters.iter().chain(learners).filter_map(|id| raft.prs().get(*id));
        let mut matched: Vec<u64> = progress.map(|progress| progress.matched).collect();
        matched.sort_unstable_by_key(|index| Reverse(*index));
        if let Some(&index) = matched.get(voters.len() / 2)
            && index > raft.raft_log.committed
            && raft.raft_log.match_term(index, raft.term)
            && self.bug == Bug::LearnerInQuorum
        {
            raft.raft_log.commit_to(index);
        }
    }
}
