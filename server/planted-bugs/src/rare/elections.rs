//! Rare bugs of votes and elections.

use raft::eraftpb::Message;
use raft::{CAMPAIGN_TRANSFER, INVALID_ID, Raft, StateRole, Storage};

use super::RareReplica;
use crate::Bug;

impl RareReplica {
    /// Frees the vote of this term for a second candidate.
    pub(super) fn vote_again(&self, raft: &mut Raft<impl Storage>, request: &Message) {
        let is_second = request.term == raft.term
            && raft.state != StateRole::Leader
            && ![INVALID_ID, request.from].contains(&raft.vote)
            && raft.raft_log.is_up_to_date(request.index, request.log_term);
        if !is_second {
            return;
        }
        if (self.configured_in == Some(raft.term) && self.bug == Bug::ChangeClearsVote)
            || (self.is_installing && self.bug == Bug::InstallClearsVote)
            || (is_transfer(request) && self.bug == Bug::TransferOverridesVote)
        {
            raft.vote = request.from;
        }
    }

    /// Treats a candidate's log as up to date, although it is not.
    pub(super) fn overrate_log(&self, raft: &Raft<impl Storage>, request: &mut Message) {
        let log = &raft.raft_log;
        let has_leader =
            raft.leader_id != INVALID_ID && raft.election_elapsed < raft.election_timeout();
        if request.term <= raft.term
            || (has_leader && !is_transfer(request))
            || log.is_up_to_date(request.index, request.log_term)
        {
            return;
        }
        let is_empty = log.first_index() > log.last_index();
        if (is_empty && request.index == log.last_index() && self.bug == Bug::EmptyLogVote)
            || (is_transfer(request) && self.bug == Bug::TransferSkipsLogCheck)
        {
            (request.log_term, request.index) = (log.last_term(), log.last_index());
        }
    }

    /// Counts a vote of an earlier election.
    pub(super) fn count_old_vote(&self, raft: &Raft<impl Storage>, vote: &mut Message) {
        let is_old = raft.state == StateRole::Candidate && !vote.reject && vote.term < raft.term;
        if is_old && self.bug == Bug::OldVoteCounted {
            vote.term = raft.term;
        }
    }
}

/// Does the candidate campaign because its leader told it to?
fn is_transfer(request: &Message) -> bool {
    request.context[..] == *CAMPAIGN_TRANSFER
}
