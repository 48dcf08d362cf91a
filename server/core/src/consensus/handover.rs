//! A leader that holds its group back gives its role to a voter that can do better.
//!
//! Raft replaces only a silent leader. A leader with a stuck disk or with slow links still sends
//! heartbeats, so it measures its own delay and asks:
//!
//! ```text
//! leader ──offer: my delay──> each voter ──probe──> the other voters
//! leader <──────accept─────── that voter <──echo: the delay of my storage
//! ```
//!
//! A voter accepts if a majority without the leader is several times faster. So nothing changes if
//! all disks or all links are slow. If the leader does not hand over at once, as on a slow link, the
//! voter with the longest log campaigns by itself. The messages have a type that earlier versions drop,
//! and they only start an ordinary election.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};

use super::raft_engine::RaftEngine;
use crate::membership::Configuration;
use crate::types::{LogIndex, NodeId};

const OFFER: &[u8] = b"offer";
const PROBE: &[u8] = b"probe";
const ECHO: &[u8] = b"echo";
const ACCEPT: &[u8] = b"accept";
/// Number of the extra protobuf field in a heartbeat response by which a follower says that it should not lead.
const UNFIT_FIELD: u32 = 1_001;

/// The factor by which the other voters must be faster than the leader.
const SPEEDUP_MIN: usize = 4;
/// Limit on uncommitted bytes for a light load. Above it, slow commits are due to load, which another leader would get
/// too.
const LIGHT_LOAD_BYTES: usize = 256 << 10;
/// Ticks in which a leader with working links answers.
const ANSWER_TICKS: usize = 2;
/// Number of election timeouts after a handover during which leader balancing does not undo it.
const REST_TIMEOUTS: usize = 120;

/// One replica's state for handovers, by which a slow leader passes leadership on.
#[derive(Debug, Default)]
pub(super) struct Handover {
    ticks: usize,
    /// On a leader: the uncommitted ends of its log, with the tick at which each was first seen.
    uncommitted: VecDeque<(LogIndex, usize)>,
    /// On a leader: the tick of its last offer to step down in this term.
    offered: Option<usize>,
    trial: Option<Trial>,
    /// The tick at which this follower stops waiting for the handover that it has accepted.
    campaigns_at: Option<usize>,
    rests_until: usize,
    /// On a leader: the followers that should not lead, with the tick at which each said so.
    unfit: BTreeMap<NodeId, usize>,
}

/// After a slow leader offers to step down, a follower times the other voters to learn whether it would lead faster.
#[derive(Debug)]
struct Trial {
    started: usize,
    /// The ticks that a round trip and a write may take together.
    delay_max: usize,
    fast: BTreeSet<NodeId>,
    /// Whether this voter has the longest log of the `fast` voters; the lowest id wins a tie.
    is_first: bool,
}

impl Handover {
    /// Resets the state after a change of term or role.
    pub(super) fn reset(&mut self) {
        *self =
            Handover { ticks: self.ticks, rests_until: self.rests_until, ..Handover::default() };
    }
}

impl RaftEngine {
    /// Stops leading, and tells this voter to campaign at once. Does not wait for the storage.
    pub fn hand_over(&mut self, to: NodeId, reason: &str) {
        assert!(self.is_leader(), "only a leader hands over");
        slog::warn!(self.logger, "this node hands the group over: {}", reason; "to" => to.0);
        self.outbox.push(self.timeout_now(self.id(), to));
        self.node.raft.become_follower(self.term().0, raft::INVALID_ID);
        self.handover.rests_until = self.handover.ticks + REST_TIMEOUTS * self.election_ticks;
        self.after_call();
    }

    /// On a leader: the followers that are stuck, or that have handed over a short time ago.
    pub(crate) fn unfit_followers(&self) -> impl Iterator<Item = NodeId> {
        self.handover.unfit.keys().copied()
    }

    pub(super) fn tick_handover(&mut self) {
        self.handover.ticks += 1;
        let now = self.handover.ticks;
        if self.handover.campaigns_at.take_if(|at| *at <= now).is_some()
            && let Some(leader) = self.leader()
        {
            slog::warn!(self.logger, "the leader commits slowly, so this node campaigns");
            self.handle_message(self.timeout_now(leader, self.id()));
        }
        if !self.is_leader() {
            return;
        }
        self.handover.unfit.retain(|_, said| now - *said <= self.election_ticks);
        let commit_wait = self.measure_commit_wait();
        let is_due = self.handover.offered.is_none_or(|at| 2 * (now - at) >= self.election_ticks);
        if is_due && (self.is_stuck() || commit_wait >= self.election_ticks) {
            self.handover.offered = Some(now);
            self.handover.rests_until = now + REST_TIMEOUTS * self.election_ticks;
            self.tell_followers(OFFER, commit_wait.max(self.storage_wait.current));
        }
    }

    /// The age of the oldest uncommitted entry under a light load. Entries that may wait for the transfer of a snapshot
    /// do not count, because another leader would have to begin that transfer again.
    fn measure_commit_wait(&mut self) -> usize {
        let Configuration { voters, voters_outgoing, .. } = &self.configuration;
        let mut progress =
            voters.iter().chain(voters_outgoing).flat_map(|it| self.progress(NodeId(*it)));
        let sends_snapshot = progress.any(|it| it.snapshot.is_some());
        let (committed, last) = (self.commit_index(), self.last_index());
        let Handover { ticks, uncommitted, .. } = &mut self.handover;
        let is_loaded = self.node.raft.uncommitted_size() > LIGHT_LOAD_BYTES;
        uncommitted.retain(|(index, _)| *index > committed && !is_loaded && !sends_snapshot);
        let newest = uncommitted.back().map_or(committed, |(index, _)| *index);
        if last > newest && uncommitted.len() <= self.election_ticks {
            uncommitted.push_back((last, *ticks));
        }
        uncommitted.front().map_or(0, |(_, since)| *ticks - since)
    }

    /// Says in an answer to a heartbeat whether this replica should not lead.
    pub(super) fn report_fitness(&self, message: &mut Message) {
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && (self.is_stuck() || self.handover.ticks < self.handover.rests_until)
        {
            message.mut_unknown_fields().add_varint(UNFIT_FIELD, 1);
        }
    }

    /// Inspects each message before raft-rs does. Handover messages never reach raft-rs.
    pub(super) fn track_handover(&mut self, message: &Message) {
        let from = NodeId(message.from);
        if message.term != self.term().0 || !self.configuration.voters.contains(&from.0) {
            return;
        }
        let number = usize::try_from(message.index).unwrap_or(usize::MAX);
        match (message.get_msg_type(), &message.context[..]) {
            (MessageType::MsgHeartbeatResponse, _)
                if self.is_leader() && message.get_unknown_fields().get(UNFIT_FIELD).is_some() =>
            {
                self.handover.unfit.insert(from, self.handover.ticks);
            }
            (MessageType::MsgReadIndexResp, OFFER) if self.leader() == Some(from) => {
                self.start_trial(number / SPEEDUP_MIN);
            }
            (MessageType::MsgReadIndexResp, PROBE) if self.can_serve() => {
                let echo = self.about_handover(ECHO, from.0, number);
                let (commit, reject_hint) = (self.storage_wait.recent as u64, self.last_index().0);
                self.outbox.push(Message { commit, reject_hint, ..echo });
            }
            (MessageType::MsgReadIndexResp, ECHO) => self.count_echo(from, number, message),
            (MessageType::MsgReadIndexResp, ACCEPT) if self.handover.offered.is_some() => {
                let reason = if self.is_stuck() {
                    "its storage does not answer"
                } else {
                    "the other voters can commit much faster"
                };
                self.hand_over(from, reason);
            }
            _ => {}
        }
    }

    /// Can this replica vote and acknowledge entries now?
    fn can_serve(&self) -> bool {
        !self.is_stuck() && !self.is_new() && !self.is_installing() && !self.is_marked()
    }

    fn start_trial(&mut self, delay_max: usize) {
        let started = self.handover.ticks;
        // Offers may come faster than echoes.
        let is_open =
            |trial: &&mut Trial| started - trial.started <= delay_max.min(2 * self.election_ticks);
        if let Some(trial) = self.handover.trial.as_mut().filter(is_open) {
            trial.delay_max = delay_max;
        } else if self.can_serve() && self.storage_wait.recent <= delay_max {
            self.handover.trial =
                Some(Trial { started, delay_max, fast: [self.id()].into(), is_first: true });
            self.tell_followers(PROBE, started);
        }
    }

    fn count_echo(&mut self, from: NodeId, started: usize, echo: &Message) {
        let Message { commit: storage_ticks, reject_hint: last_index, .. } = *echo;
        // A voter with a longer log would refuse its vote.
        let would_vote = last_index <= self.last_index().0;
        let is_ahead = (self.last_index().0, from) > (last_index, self.id());
        let trial = self.handover.trial.as_mut().filter(|trial| trial.started == started);
        let Some(trial) = trial else { return };
        let round_trip = (self.handover.ticks - started) as u64;
        if would_vote && round_trip.saturating_add(storage_ticks) <= trial.delay_max as u64 {
            trial.fast.insert(from);
            trial.is_first &= is_ahead;
        }
        let campaigns_at = trial.is_first.then_some(self.handover.ticks + ANSWER_TICKS);
        if self.configuration.has_majority(|voter| trial.fast.contains(&voter))
            && let Some(leader) = self.leader()
        {
            self.handover.trial = None;
            self.handover.campaigns_at = self.handover.campaigns_at.or(campaigns_at);
            self.outbox.push(self.about_handover(ACCEPT, leader.0, 0));
        }
    }

    /// Sends a message to all other voters but the leader.
    fn tell_followers(&mut self, context: &'static [u8], number: usize) {
        for voter in self.configuration.voters.clone() {
            if voter != self.id().0 && Some(NodeId(voter)) != self.leader() {
                self.outbox.push(self.about_handover(context, voter, number));
            }
        }
    }

    fn timeout_now(&self, from: NodeId, to: NodeId) -> Message {
        let msg_type = MessageType::MsgTimeoutNow;
        Message { msg_type, from: from.0, to: to.0, term: self.term().0, ..Message::default() }
    }

    fn about_handover(&self, context: &'static [u8], to: u64, number: usize) -> Message {
        Message {
            msg_type: MessageType::MsgReadIndexResp,
            from: self.id().0,
            to,
            term: self.term().0,
            index: number as u64,
            context: context.into(),
            ..Message::default()
        }
    }
}
