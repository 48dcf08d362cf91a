//! Changes of the group's members: the requests of operators, and the leader's steps to complete
//! them.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use super::change::{MemberChange, MemberError};
use super::effects::{Rejection, Reply};
use super::plan::{self, Goal, Step};
use super::status::{MemberProgress, MemberRole, MemberStatus};
use crate::consensus::RaftEngine;
use crate::types::{LogIndex, NodeId, RequestId, Term};

/// Maximum number of waiting requests to change the members.
const REQUESTS_MAX: usize = 16;
/// A learner counts as caught up if it lacks at most this many entries for `CAUGHT_UP_TICKS` ticks.
const CAUGHT_UP_LAG_MAX: u64 = 512;
/// Number of ticks for which a learner must stay within `CAUGHT_UP_LAG_MAX` to count as caught up.
const CAUGHT_UP_TICKS: u64 = 3;

/// A change of members, and the operator's request that waits for it.
#[derive(Debug, Clone, Hash)]
struct Pending {
    request: RequestId,
    goal: Goal,
    /// The term in which it was requested.
    term: Term,
    /// The tick at which the operator gets a timeout.
    deadline: u64,
}

/// The membership of one replica's group.
#[derive(Debug)]
pub(super) struct Members {
    /// Ticks without a message after which a member counts as unreachable.
    silence_max: u64,
    pending: Vec<Pending>,
    /// The number of ticks for which each joining learner has been caught up.
    close: BTreeMap<NodeId, u64>,
    /// The tick of each member's last message.
    heard: BTreeMap<NodeId, u64>,
}

impl Members {
    pub(super) fn new(election_ticks: usize) -> Members {
        Members {
            silence_max: 2 * election_ticks as u64,
            pending: Vec::new(),
            close: BTreeMap::new(),
            heard: BTreeMap::new(),
        }
    }

    /// Records a message of this node.
    pub(super) fn record_contact(&mut self, node: NodeId, ticks: u64) {
        // The size is limited although only members send messages, because the transport knows its
        // peers.
        if self.heard.len() < 2 * plan::MEMBERS_MAX || self.heard.contains_key(&node) {
            self.heard.insert(node, ticks);
        }
    }

    /// Starts an operator's change, or refuses it.
    pub(super) fn start_change(
        &mut self,
        engine: &mut RaftEngine,
        request: RequestId,
        change: &MemberChange,
        now: u64,
        deadline: u64,
    ) -> Result<(), Rejection> {
        if !engine.is_leader() {
            return Err(Rejection::NotLeader { leader: engine.leader() });
        }
        if self.pending.len() >= REQUESTS_MAX {
            return Err(Rejection::Busy);
        }
        let configuration = engine.configuration();
        if configuration.is_joint() || !engine.can_change() {
            return Err(MemberError::ChangeInProgress.into());
        }
        let (step, goal) = plan::first_step(configuration, change)?;
        if let MemberChange::Promote { node } = *change
            && let Some(lag) = lag(engine, node)
            && !is_close(engine, node)
        {
            return Err(MemberError::LearnerLags { node, lag }.into());
        }
        self.keeps_quorum(engine, &step, now)?;
        if engine.propose_change(step.change, &step.result).is_err() {
            return Err(Rejection::Busy);
        }
        self.pending.push(Pending { request, goal, term: engine.term(), deadline });
        Ok(())
    }

    /// Counts a tick for each learner that has caught up.
    pub(super) fn tick(&mut self, engine: &RaftEngine) {
        for node in engine.configuration().joining.keys().map(|node| NodeId(*node)) {
            let ticks = self.close.entry(node).or_default();
            *ticks = if is_close(engine, node) { *ticks + 1 } else { 0 };
        }
    }

    /// Proposes the next step of a change, if this replica leads.
    pub(super) fn propose_next_step(&mut self, engine: &mut RaftEngine, now: u64) {
        let configuration = engine.configuration();
        // A learner can be removed and added again, with an empty disk, between two ticks.
        self.close.retain(|node, _| configuration.joining.contains_key(&node.0));
        if (configuration.joining.is_empty() && !configuration.is_joint()) || !engine.can_change() {
            return;
        }
        let step = if configuration.is_joint() {
            plan::leave_joint(configuration)
        } else {
            let caught_up = |node: NodeId| {
                let ticks = self.close.get(&node).copied().unwrap_or(0);
                ticks >= CAUGHT_UP_TICKS && is_close(engine, node)
            };
            let ready = configuration.joining.iter().find(|(node, _)| caught_up(NodeId(**node)));
            let Some((node, old)) = ready else { return };
            let old = Some(NodeId(*old)).filter(|old| old.0 != 0);
            let step = plan::promote(configuration, NodeId(*node), old);
            if self.keeps_quorum(engine, &step, now).is_err() {
                return;
            }
            step
        };
        // If the proposal is dropped, the next call repeats it.
        let _ = engine.propose_change(step.change, &step.result);
    }

    /// Removes and answers the requests that are complete or have timed out.
    pub(super) fn answer_finished_requests(
        &mut self,
        engine: &RaftEngine,
        applied: LogIndex,
        now: u64,
    ) -> Vec<(RequestId, Reply)> {
        let configuration = engine.configuration();
        let mut replies = Vec::new();
        self.pending.retain(|pending| {
            let leads = engine.is_leader() && engine.term() == pending.term;
            // The next change is accepted after this one was applied. A change that removed this
            // replica ended its leadership at once.
            let in_force = applied >= engine.configuration_index() || !leads;
            let reply = if in_force && pending.goal.is_reached(configuration) {
                Reply::MembersChanged { configuration: configuration.clone() }
            } else if !leads {
                Reply::Rejected(Rejection::Uncertain)
            } else if pending.deadline <= now {
                Reply::Rejected(Rejection::Timeout)
            } else {
                return true;
            };
            replies.push((pending.request, reply));
            false
        });
        replies
    }

    /// Did this member send a message lately?
    pub(super) fn is_active(&self, engine: &RaftEngine, node: NodeId, now: u64) -> bool {
        node == engine.id()
            || self.heard.get(&node).is_some_and(|tick| now - tick <= self.silence_max)
    }

    /// All members, ascending.
    pub(super) fn status(&self, engine: &RaftEngine, now: u64) -> Vec<MemberStatus> {
        let configuration = engine.configuration();
        let last = engine.last_index();
        let members = configuration.members().into_iter();
        members
            .map(|node| {
                let incoming = configuration.voters.contains(&node.0);
                let outgoing = configuration.voters_outgoing.contains(&node.0);
                let role = match (incoming, outgoing, configuration.is_joint()) {
                    (false, false, _) => MemberRole::Learner,
                    _ if engine.leader() == Some(node) => MemberRole::Leader,
                    (true, true, _) | (true, false, false) => MemberRole::Voter,
                    (true, false, true) => MemberRole::IncomingVoter,
                    (false, true, _) => MemberRole::OutgoingVoter,
                };
                let progress = engine.progress(node).map(|progress| MemberProgress {
                    match_index: progress.matched,
                    lag: last.0.saturating_sub(progress.matched.0),
                    active: self.is_active(engine, node, now),
                    snapshot: progress.snapshot.is_some(),
                });
                let address = configuration.addresses.get(&node.0).cloned().unwrap_or_default();
                MemberStatus { node, address, role, progress }
            })
            .collect()
    }

    /// Feeds everything that can influence future steps to `hasher`, except for the times of
    /// messages: they matter only for changes by operators, which models do not have.
    pub(super) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (&self.pending, &self.close).hash(hasher);
    }

    /// Refuses a step after which the reachable voters would have no quorum, not even to undo the step.
    fn keeps_quorum(&self, engine: &RaftEngine, step: &Step, now: u64) -> Result<(), MemberError> {
        let voters = plan::voters_after(engine.configuration(), step);
        let active = voters.iter().filter(|node| self.is_active(engine, **node, now)).count();
        if active > voters.len() / 2 {
            Ok(())
        } else {
            Err(MemberError::WouldLoseQuorum { active, voters: voters.len() })
        }
    }
}

/// The number of entries that a member lacks.
fn lag(engine: &RaftEngine, node: NodeId) -> Option<u64> {
    let matched = engine.progress(node)?.matched;
    Some(engine.last_index().0.saturating_sub(matched.0))
}

/// Does this member have all but the last entries, as far as the leader knows?
fn is_close(engine: &RaftEngine, node: NodeId) -> bool {
    let Some(progress) = engine.progress(node) else { return false };
    let has_begun = progress.matched > LogIndex(0) && progress.snapshot.is_none();
    has_begun && lag(engine, node).is_some_and(|lag| lag <= CAUGHT_UP_LAG_MAX)
}
