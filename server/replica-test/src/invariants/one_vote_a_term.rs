//! A server votes for at most one candidate in a given term (Raft §5.2), also across restarts: the
//! vote must be durable before it is sent (thesis §3.8).

use std::collections::BTreeMap;

use server::types::{NodeId, Term};

use super::violation::{InvariantViolation, Subject, ensure};

/// Every vote that left a node.
#[derive(Debug, Default)]
pub(super) struct OneVoteATerm {
    votes: BTreeMap<(NodeId, Term), NodeId>,
}

impl OneVoteATerm {
    /// `voter` sends its vote for `candidate`.
    pub(super) fn on_vote(
        &mut self,
        voter: NodeId,
        term: Term,
        candidate: NodeId,
    ) -> Result<(), InvariantViolation> {
        let first = *self.votes.entry((voter, term)).or_insert(candidate);
        let subject = Subject::default().on(voter.0).in_term(term.0);
        ensure(first == candidate, "one-vote-a-term", subject, || {
            format!("node {voter} voted for {first} and for {candidate} in term {term}")
        })
    }

    /// `voter` lost its data. It votes again only after it was removed and added, and is then
    /// another server for Raft, which may vote in a term in which the old one did.
    pub(super) fn forget(&mut self, voter: NodeId) {
        self.votes.retain(|(node, _), _| *node != voter);
    }
}

#[cfg(test)]
#[test]
fn only_a_replaced_member_may_vote_again_in_a_term() {
    let mut votes = OneVoteATerm::default();
    let vote_for = |votes: &mut OneVoteATerm, node| votes.on_vote(NodeId(1), Term(4), NodeId(node));
    assert!(vote_for(&mut votes, 1).is_ok() && vote_for(&mut votes, 3).is_err());
    votes.forget(NodeId(1));
    assert!(vote_for(&mut votes, 3).is_ok());
}
