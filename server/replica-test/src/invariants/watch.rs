//! Checks all invariants of one run. The world reports each step.

use raft::eraftpb::{Message, MessageType};
use server::membership::Configuration;
use server::replica::CommittedEntry;
use server::state_machine::MemoryStateStore;
use server::types::{LogIndex, NodeId, Role, Term};

use super::durable_at_acknowledgement;
use super::election_safety::ElectionSafety;
use super::equal_states::EqualStates;
use super::leader_completeness::LeaderCompleteness;
use super::log_matching::LogMatching;
use super::monotonic::Monotonic;
use super::one_vote_a_term::OneVoteATerm;
use super::state_machine_safety::StateMachineSafety;
use super::violation::InvariantViolation;
use crate::log_digest::LogDigest;

/// A node after a step, as the invariants see it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeView<'a> {
    pub(crate) id: NodeId,
    pub(crate) role: Role,
    pub(crate) term: Term,
    pub(crate) committed: LogIndex,
    pub(crate) applied: LogIndex,
    pub(crate) log: &'a LogDigest,
    /// Whether it was not a leader before the step.
    pub(crate) newly_elected: bool,
}

/// The checkers of all invariants, with the state that they keep.
#[derive(Debug)]
pub(crate) struct Watch {
    election_safety: ElectionSafety,
    one_vote_a_term: OneVoteATerm,
    log_matching: LogMatching,
    leader_completeness: LeaderCompleteness,
    state_machine_safety: StateMachineSafety,
    equal_states: EqualStates,
    monotonic: Vec<Monotonic>,
}

impl Watch {
    pub(crate) fn new(nodes: usize) -> Watch {
        Watch {
            election_safety: ElectionSafety::default(),
            one_vote_a_term: OneVoteATerm::default(),
            log_matching: LogMatching::default(),
            leader_completeness: LeaderCompleteness::default(),
            state_machine_safety: StateMachineSafety::default(),
            equal_states: EqualStates::default(),
            monotonic: vec![Monotonic::default(); nodes],
        }
    }

    /// A node took a step.
    pub(crate) fn on_step(&mut self, view: NodeView<'_>) -> Result<(), InvariantViolation> {
        let NodeView { id, term, committed, log, .. } = view;
        self.of(id).on_step(id, term, committed, view.applied)?;
        if view.role == Role::Leader {
            self.election_safety.on_leading(id, term)?;
            if view.newly_elected {
                self.leader_completeness.on_elected(id, term, log)?;
            }
        }
        self.leader_completeness.on_committed(term, committed.0, log);
        Ok(())
    }

    /// A node started a new process.
    pub(crate) fn on_restarted(
        &mut self,
        id: NodeId,
        term: Term,
    ) -> Result<(), InvariantViolation> {
        self.of(id).on_restarted(id, term)
    }

    /// A node's log was changed from `first` on.
    pub(crate) fn on_appended(
        &mut self,
        id: NodeId,
        log: &LogDigest,
        first: u64,
    ) -> Result<(), InvariantViolation> {
        self.log_matching.on_appended(id, log, first)
    }

    /// A message leaves its node.
    pub(crate) fn on_sent(&mut self, message: &Message) -> Result<(), InvariantViolation> {
        let (from, term) = (NodeId(message.from), Term(message.term));
        match message.get_msg_type() {
            // Pre-votes name a term that no node has entered yet (thesis §9.6).
            MessageType::MsgRequestPreVote | MessageType::MsgRequestPreVoteResponse => Ok(()),
            // A follower sends the probes of a handover, which promise nothing, before its term is durable.
            MessageType::MsgReadIndexResp => Ok(()),
            kind => {
                self.of(from).on_sent(term);
                match kind {
                    MessageType::MsgRequestVoteResponse if !message.reject => {
                        self.one_vote_a_term.on_vote(from, term, NodeId(message.to))
                    }
                    // A candidate votes for itself.
                    MessageType::MsgRequestVote => self.one_vote_a_term.on_vote(from, term, from),
                    _ => Ok(()),
                }
            }
        }
    }

    /// A node applies an entry.
    pub(crate) fn on_apply(
        &mut self,
        id: NodeId,
        entry: &CommittedEntry,
    ) -> Result<(), InvariantViolation> {
        self.state_machine_safety.on_apply(id, entry)
    }

    /// A node has this state as of `index`.
    pub(crate) fn has_state(
        &mut self,
        id: NodeId,
        index: LogIndex,
        state: &MemoryStateStore,
    ) -> Result<(), InvariantViolation> {
        self.equal_states.check_state(id, index, state)
    }

    /// A node lost all its data. It is removed from the group before it starts again.
    pub(crate) fn on_wiped(&mut self, id: NodeId) {
        *self.of(id) = Monotonic::default();
        self.one_vote_a_term.forget(id);
    }

    /// A client learns that the entry at `index` of `log` took effect.
    pub(crate) fn on_acknowledged<'a>(
        &self,
        index: LogIndex,
        log: &LogDigest,
        configuration: &Configuration,
        durable: impl Iterator<Item = (NodeId, &'a LogDigest)>,
    ) -> Result<(), InvariantViolation> {
        durable_at_acknowledgement::check_acknowledged(index, log, configuration, durable)
    }

    fn of(&mut self, id: NodeId) -> &mut Monotonic {
        &mut self.monotonic[id.0 as usize - 1]
    }
}
