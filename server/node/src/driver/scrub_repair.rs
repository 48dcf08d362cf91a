//! Decides when a node may end, so that its next start repairs the damage that the scrub has found.
//!
//! The node goes on serving, and asks the voters of its groups once in an election timeout. It ends when
//! - the leader of each damaged group vouches for its own copy, by a pass that began after the damage
//!   was found. A damaged leader first hands over to a voter that vouches; and
//! - each group keeps a healthy majority without this node. Of several nodes that want to end, the
//!   lowest id goes first.
//!
//! The messages have a type that earlier versions drop, so those versions never vouch.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use prost::Message as _;
use raft::eraftpb::{Message, MessageType};
use server_core::medium::Condition;
use server_core::replica::{Replica, ReplicaConfig};
use server_core::types::{GroupId, NodeId};

use super::core_thread::{Outbox, PeerSender};
use super::group::ApplyTask;
use super::hosted::HostedGroups;

/// The start of a message's context, which an encoded [`Question`] or [`Answer`] follows.
const QUESTION: &[u8] = b"scrub?";
const ANSWER: &[u8] = b"scrub!";
/// Number of consecutive rounds that must allow the node to exit, so that two nodes first learn of each other's wish
/// to.
const ROUNDS: u32 = 3;

/// A set of files that a restart repairs as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Log,
    State(GroupId),
}

#[derive(Clone, Copy, prost::Message)]
struct Question {
    /// The time since the sender found damage in its copy of this group.
    #[prost(uint64, optional, tag = "1")]
    damage_age_ms: Option<u64>,
}

/// A peer's answer to a [`Question`]. Only a replica that has its data and whose storage is not stuck answers.
#[derive(Clone, Copy, prost::Message)]
struct Answer {
    #[prost(bool, tag = "1")]
    vouches: bool,
    #[prost(bool, tag = "2")]
    wants_to_end: bool,
}

/// The last result of the scrub for a subject.
#[derive(Debug, Clone, Copy)]
struct Checked {
    condition: Condition,
    /// The time at which damage was first found; otherwise the start of the pass.
    at: Instant,
}

/// Decides, from the scrub's results and the peers' answers, when the node may exit to repair damage.
#[derive(Debug)]
pub(super) struct ScrubRepair {
    node: NodeId,
    checked: BTreeMap<Subject, Checked>,
    /// The group and the time for which a peer needs a newer pass.
    wanted: Option<(GroupId, Instant)>,
    interval: Duration,
    next_round: Instant,
    /// The number of the round, which answers repeat.
    round: u64,
    answers: BTreeMap<(GroupId, NodeId), Answer>,
    wants_to_end: bool,
    good_rounds: u32,
}

impl ScrubRepair {
    pub(super) fn new(now: Instant, replica: &ReplicaConfig) -> ScrubRepair {
        ScrubRepair {
            node: replica.id,
            checked: BTreeMap::new(),
            wanted: None,
            interval: replica.tick.mul_f64(replica.election_ticks as f64),
            next_round: now,
            round: 0,
            answers: BTreeMap::new(),
            wants_to_end: false,
            good_rounds: 0,
        }
    }

    /// Takes the result for a subject, which was read during this time.
    pub(super) fn record(&mut self, subject: Subject, condition: Condition, time: Range<Instant>) {
        let at = match condition {
            Condition::Damaged => self.damaged_since(subject).unwrap_or(time.end),
            Condition::Intact | Condition::Unread => time.start,
        };
        self.checked.insert(subject, Checked { condition, at });
    }

    /// A snapshot has replaced the state of this group.
    pub(super) fn forget_state(&mut self, group: GroupId) {
        self.checked.remove(&Subject::State(group));
    }

    /// Does a peer wait for another pass?
    pub(super) fn take_wanted_pass(&mut self) -> bool {
        self.wanted
            .take()
            .is_some_and(|(group, since)| self.condition_since(group, since).is_none())
    }

    /// Reads a peer's message, and returns the answer if it is a question.
    pub(super) fn handle_message(
        &mut self,
        group: GroupId,
        replica: &Replica,
        message: &Message,
    ) -> Option<Message> {
        let from = NodeId(message.from);
        if message.get_msg_type() != MessageType::MsgReadIndexResp {
            return None;
        }
        if let Some(answer) = message.context.strip_prefix(ANSWER)
            && message.index == self.round
            && replica.configuration().members().contains(&from)
        {
            self.answers.insert((group, from), Answer::decode(answer).ok()?);
        }
        let question = Question::decode(message.context.strip_prefix(QUESTION)?).ok()?;
        if replica.is_under_repair() || replica.admit_local_read().is_err() {
            return None;
        }
        let mut vouches = false;
        if let Some(age) = question.damage_age_ms {
            let since = Instant::now().checked_sub(Duration::from_millis(age))?;
            match self.condition_since(group, since) {
                Some(condition) => vouches = condition == Condition::Intact,
                None => self.wanted = Some((group, since)),
            }
        }
        let answer = Answer { vouches, wants_to_end: self.wants_to_end };
        Some(self.message(from, message.index, [ANSWER, &answer.encode_to_vec()]))
    }

    /// Acts on the answers of the last round, and begins the next round. Called once per tick.
    pub(super) fn tick(
        &mut self,
        now: Instant,
        groups: &mut HostedGroups,
        peers: &mut dyn PeerSender,
        outbox: &mut Outbox,
    ) {
        if now < self.next_round {
            return;
        }
        self.next_round = now + self.interval;
        self.checked.retain(|subject, _| match subject {
            Subject::Log => true,
            Subject::State(group) => groups.contains(*group),
        });
        if self.checked.values().all(|checked| checked.condition != Condition::Damaged) {
            (self.wants_to_end, self.good_rounds) = (false, 0);
            return;
        }
        self.good_rounds = if self.prepare_end(groups) { self.good_rounds + 1 } else { 0 };
        if self.good_rounds == ROUNDS {
            let all = groups.iter_mut().map(|(group, _)| group);
            let damaged = all.filter(|group| self.damaged_since(Subject::State(*group)).is_some());
            outbox.change_state(ApplyTask::EndForRepair(damaged.collect()));
        }
        self.round += 1;
        self.answers.clear();
        for (group, hosted) in groups.iter_mut() {
            let age = self.copy_damaged_since(group).map(|since| now - since);
            let question = Question { damage_age_ms: age.map(|age| age.as_millis() as u64) };
            for voter in hosted.replica().status().voters.into_iter().filter(|it| *it != self.node)
            {
                peers.send(
                    group,
                    self.message(voter, self.round, [QUESTION, &question.encode_to_vec()]),
                );
            }
        }
    }

    /// Hands over the groups that this node should not lead. Returns whether the peers' answers allow it to exit.
    fn prepare_end(&mut self, groups: &mut HostedGroups) -> bool {
        let (mut can_repair, mut keeps_majorities) = (true, true);
        for (group, hosted) in groups.iter_mut() {
            let status = hosted.replica().status();
            if status.removed || (status.voters.is_empty() && !hosted.replica().is_under_repair()) {
                continue;
            }
            let answer = |voter: NodeId| self.answers.get(&(group, voter));
            let is_damaged = self.copy_damaged_since(group).is_some();
            let should_lead = |voter: NodeId| {
                answer(voter).is_some_and(|it| !it.wants_to_end && (it.vouches || !is_damaged))
            };
            if (is_damaged || self.good_rounds > 0)
                && let Some(to) = status.voters.iter().find(|voter| should_lead(**voter))
            {
                hosted.replica().hand_over(*to, "the scrub has found damage");
            }
            can_repair &=
                !is_damaged || status.leader.and_then(answer).is_some_and(|it| it.vouches);
            let stays = |voter: NodeId| {
                answer(voter).is_some_and(|it| !it.wants_to_end || voter > self.node)
            };
            keeps_majorities &= hosted.configuration().has_majority(stays);
        }
        self.wants_to_end = can_repair;
        can_repair && keeps_majorities
    }

    /// The condition of this node's copy of a group. None if it must be read again for this time.
    fn condition_since(&self, group: GroupId, since: Instant) -> Option<Condition> {
        if self.copy_damaged_since(group).is_some() {
            return Some(Condition::Damaged);
        }
        let fresh = |subject| self.checked.get(&subject).filter(|checked| checked.at >= since);
        Some(fresh(Subject::Log)?.condition.max(fresh(Subject::State(group))?.condition))
    }

    fn copy_damaged_since(&self, group: GroupId) -> Option<Instant> {
        self.damaged_since(Subject::Log).max(self.damaged_since(Subject::State(group)))
    }

    fn damaged_since(&self, subject: Subject) -> Option<Instant> {
        let checked = self.checked.get(&subject)?;
        (checked.condition == Condition::Damaged).then_some(checked.at)
    }

    fn message(&self, to: NodeId, round: u64, context: [&[u8]; 2]) -> Message {
        Message {
            msg_type: MessageType::MsgReadIndexResp,
            from: self.node.0,
            to: to.0,
            index: round,
            context: context.concat().into(),
            ..Message::default()
        }
    }
}
