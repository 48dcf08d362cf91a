//! Elections in which a voter's log is under repair.
//!
//! Such a voter cannot say that a candidate lacks no committed entry, unless the candidate's log
//! covers the target of its repair. For any other candidate that is as up to date as the rest of
//! its log, its vote is conditional. A candidate wins
//! - with a majority of unconditional votes, as in Raft; or
//! - with the votes of all voters, if every majority includes one that does not know of damage. A
//!   committed entry was durable on a majority, so an intact voter has it, and that voter would not
//!   vote for a candidate without it.
//!
//! The second rule lets a cluster recover after a power loss that tore the last write on all nodes.
//! With damage on a majority, only a candidate that covers enough targets can win.

use std::collections::BTreeMap;

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::raft_engine::RaftEngine;
use crate::log_store::{Cause, LogPosition};
use crate::types::{LogIndex, Term};

/// The context by which a vote request says that it understands conditional votes. Earlier versions would count one in
/// full.
const ACCEPTS_CONDITIONS: &[u8] = b"conditional";
/// The contexts of conditional votes.
const IN_DOUBT: &[u8] = b"doubt";
const DAMAGED: &[u8] = b"damage";

/// Marks a vote request as understanding conditional votes. A request after a leadership transfer already has a
/// context, and is not marked.
pub(super) fn accept_conditional_votes(message: &mut Message) {
    if is_request(message) && message.context.is_empty() {
        message.context = ACCEPTS_CONDITIONS.into();
    }
}

fn is_request(message: &Message) -> bool {
    matches!(message.get_msg_type(), MessageType::MsgRequestVote | MessageType::MsgRequestPreVote)
}

fn condition_in(vote: &Message) -> Option<Cause> {
    match &vote.context[..] {
        IN_DOUBT => Some(Cause::Doubt),
        DAMAGED => Some(Cause::Damage),
        _ => None,
    }
}

/// Do these granted votes, each with its condition, win among these voters?
fn wins(voters: &[u64], granted: &BTreeMap<u64, Option<Cause>>) -> bool {
    let votes = || voters.iter().filter_map(|voter| granted.get(voter));
    let count = |condition: Option<Cause>| votes().filter(|vote| **vote == condition).count();
    2 * count(None) > voters.len()
        || (votes().count() == voters.len() && 2 * count(Some(Cause::Damage)) <= voters.len())
}

impl RaftEngine {
    /// The condition of this replica's vote for a candidate whose log ends here.
    fn condition_for(&self, index: u64, term: u64) -> Option<Cause> {
        let end = LogPosition { index: LogIndex(index), term: Term(term) };
        self.repair.mark.filter(|mark| !mark.is_covered_by(end)).map(|mark| mark.cause)
    }

    /// The condition of this replica's vote for itself.
    pub(super) fn own_condition(&self) -> Option<Cause> {
        self.repair.mark?;
        let log = &self.node.raft.raft_log;
        self.condition_for(log.last_index(), log.last_term())
    }

    /// The condition of the answer to a message, if that is a request for a vote.
    pub(super) fn condition_of_vote(&self, message: &Message) -> Option<Cause> {
        self.condition_for(message.index, message.log_term).filter(|_| is_request(message))
    }

    /// Would the candidate understand this replica's vote?
    pub(super) fn may_answer_candidate(&self, request: &Message) -> bool {
        self.condition_of_vote(request).is_none() || request.context[..] == *ACCEPTS_CONDITIONS
    }

    /// Adds the condition to the vote that raft-rs has queued after its `earlier` messages.
    pub(super) fn qualify_vote(&mut self, earlier: usize, condition: Option<Cause>) {
        let context = match condition {
            None => return,
            Some(Cause::Doubt) => IN_DOUBT,
            Some(Cause::Damage) => DAMAGED,
        };
        for vote in self.node.raft.msgs[earlier..].iter_mut().filter(|answer| !answer.reject) {
            vote.context = context.into();
        }
    }

    /// Whether this replica is the only voter, which raft-rs would elect without any message, and so without a repair.
    pub(super) fn would_win_without_repair(&self) -> bool {
        let own = self.id().0;
        let mut voters =
            self.configuration.voters.iter().chain(&self.configuration.voters_outgoing);
        self.own_condition() == Some(Cause::Damage) && voters.all(|voter| *voter == own)
    }

    /// May an answer to a request for votes reach raft-rs? If an election has a conditional vote,
    /// the granted ones are held back until they win together.
    pub(super) fn admits_vote(&mut self, vote: &mut Message) -> bool {
        let own = self.own_condition();
        if vote.reject || (own.or(condition_in(vote)).is_none() && self.held_votes.is_empty()) {
            return true;
        }
        let raft = &self.node.raft;
        let election = match raft.state {
            StateRole::PreCandidate => (MessageType::MsgRequestPreVoteResponse, raft.term + 1),
            StateRole::Candidate => (MessageType::MsgRequestVoteResponse, raft.term),
            StateRole::Follower | StateRole::Leader => return false,
        };
        if (vote.get_msg_type(), vote.term) != election {
            return false;
        }
        self.held_votes.insert(vote.from, std::mem::take(vote));
        let counted = raft.prs().votes().iter().filter(|(_, is_granted)| **is_granted);
        let granted: BTreeMap<u64, Option<Cause>> = counted
            .map(|(voter, _)| (*voter, own.filter(|_| *voter == raft.id)))
            .chain(self.held_votes.iter().map(|(voter, held)| (*voter, condition_in(held))))
            .collect();
        let configuration = &self.configuration;
        if wins(&configuration.voters, &granted) && wins(&configuration.voters_outgoing, &granted) {
            for held in std::mem::take(&mut self.held_votes).into_values() {
                let _ = self.node.step(held);
            }
            self.after_call();
        }
        false
    }
}
