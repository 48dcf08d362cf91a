//! Completes a log that may lack entries which its replica has acknowledged.
//!
//! The log store marks such a log with a target: the position that it had reached. A replica also
//! notices a loss by a heartbeat that commits more than it has, which happens after a power loss
//! with `--fsync off`. Until the repair ends
//! - the replica trusts a heartbeat's commit index only as far as this leader's appends have
//!   matched its log. The lost records may have replaced entries that are back now;
//! - it answers each heartbeat with that index, and the leader sends the entries after it;
//! - if its target is unknown, it asks the leader for the end of the leader's log. A leader has
//!   every entry that is committed or can still be;
//! - it votes as if its log reached the target (`repair_votes.rs`);
//! - without a leader it takes entries from its peers and from its damaged files (`repair_peers.rs`).
//!
//! The repair ends when the durable log covers the target and ends in the current term.

use std::hash::{Hash, Hasher};

use raft::eraftpb::{HardState, Message, MessageType};

use super::raft_engine::RaftEngine;
use crate::log_store::{Cause, LogPosition, Repair, record_members, recorded_members};
use crate::replica::Persist;
use crate::types::{LogIndex, NodeId, Term};

/// The context of a rejected append by which a replica reports that it lost acknowledged entries. Its `commit_term` is
/// a nonce that the leader is asked to echo, or 0.
const LOST: &[u8] = b"lost";
/// The context of a request for a snapshot from a voter that has lost its state but not its vote.
const STATE_LOST: &[u8] = b"state lost";

/// The data that a replica under repair has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lack {
    State,
    Log,
}

impl Lack {
    /// The name in a status.
    pub fn name(self) -> &'static str {
        match self {
            Lack::State => "state",
            Lack::Log => "log",
        }
    }

    /// The loss that a follower reports to its leader in this message.
    pub(crate) fn reported_in(message: &Message) -> Option<Lack> {
        match &message.context[..] {
            _ if message.get_msg_type() != MessageType::MsgAppendResponse => None,
            STATE_LOST => Some(Lack::State),
            LOST => Some(Lack::Log),
            _ => None,
        }
    }
}

/// The repair of one replica, if there is one.
#[derive(Debug)]
pub(super) struct RepairState {
    pub(super) mark: Option<Repair>,
    /// The repair mark in the last hard state that went to the log store.
    written: Option<Repair>,
    /// A term, and the index up to which the log equals that of the term's leader.
    matched: (u64, u64),
    /// A nonce that distinguishes the leader's answers to this process from those to an earlier one. Never 0.
    question: u64,
    /// The commit index of a log that waits for a snapshot of its lost state; see `repair_state.rs`.
    pub(super) held_commit: Option<u64>,
    /// The index of the snapshot that replaced the lost state and that the log continues; kept until the next ready.
    pub(super) continued_snapshot: Option<LogIndex>,
    /// The members that hard states record, and whether the log store lacks a change of them.
    members: Option<Vec<NodeId>>,
    has_new_members: bool,
}

impl RepairState {
    pub(super) fn new(hard_state: &HardState) -> RepairState {
        let mark = Repair::of(hard_state);
        RepairState {
            mark,
            written: mark,
            matched: (0, 0),
            question: u64::MAX,
            held_commit: None,
            continued_snapshot: None,
            members: recorded_members(hard_state),
            has_new_members: false,
        }
    }

    /// Prepares a hard state for the log store. A change of the repair mark gets a write of its own.
    pub(super) fn for_log(&mut self, mut hard_state: HardState) -> HardState {
        if let Some(mark) = self.written {
            mark.mark(&mut hard_state);
        }
        if let Some(members) = &self.members {
            record_members(&mut hard_state, members);
        }
        self.has_new_members = false;
        hard_state.commit = hard_state.commit.max(self.held_commit.unwrap_or(0));
        hard_state
    }

    /// Did this data directory have entries of the group? Then a replica without a configuration
    /// is a member that has lost its state, and not a new node in the place of a voter. After a loss
    /// of unknown length, only a record without members says that it had none.
    pub(super) fn had_entries(&self) -> bool {
        let was_member = self.members.as_ref().is_none_or(|members| !members.is_empty());
        let has_lost =
            |mark: Repair| mark.target.index.0 > 0 && (mark.knows_target() || was_member);
        self.held_commit.is_some() || self.mark.is_some_and(has_lost)
    }

    /// The recorded members.
    pub(super) fn members(&self) -> Option<&[NodeId]> {
        self.members.as_deref()
    }

    /// Forgets how far the log matches the leader's, after it changed other than by the leader's append.
    pub(super) fn forget_match(&mut self) {
        self.matched = (0, 0);
    }

    pub(super) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (self.mark, self.written, self.mark.map(|_| self.matched), self.held_commit).hash(hasher);
    }
}

/// Does a request for a snapshot come from a repair?
pub(super) fn is_for_repair(request: &Message) -> bool {
    request.context[..] == *STATE_LOST
}

impl RaftEngine {
    /// Sets the boot id, a number that no other process of this replica has used.
    pub(crate) fn set_boot(&mut self, boot: u64) {
        self.repair.question = boot.max(1);
    }

    /// May the log lack entries that this replica has acknowledged?
    pub(crate) fn is_marked(&self) -> bool {
        self.repair.mark.is_some()
    }

    /// Is it recorded that the log has lost durable entries, and not only an unfinished write?
    pub fn has_lost_entries(&self) -> bool {
        self.repair.mark.is_some_and(|mark| mark.cause == Cause::Damage)
    }

    /// Marks a snapshot request as coming from a repair, and names a committed entry in it.
    pub(super) fn qualify_request_for_snapshot(&self, message: &mut Message) {
        if message.get_msg_type() == MessageType::MsgAppendResponse
            && message.request_snapshot != raft::INVALID_INDEX
            && self.repair.had_entries()
        {
            message.context = STATE_LOST.into();
            (message.commit, message.commit_term) = self.node.raft.raft_log.commit_info();
        }
    }

    /// Records the current members in future hard states. A replica that is under repair or still reads its log may
    /// have fallen back to an old configuration, so it keeps its earlier record.
    pub(super) fn note_members(&mut self) {
        let later = self.configuration_index.0 + 1..self.commit_index().0 + 1;
        let is_outdated = self.log().has_left_out_change(later);
        if self.repair.mark.is_none() && self.repair.held_commit.is_none() && !is_outdated {
            let members = Some(Vec::from_iter(self.configuration.members()));
            self.repair.has_new_members |= members != self.repair.members;
            self.repair.members = members;
        }
    }

    /// Tells a new engine that its first entries are placeholders for entries of these sizes.
    pub(crate) fn set_unloaded(&mut self, sizes: &[u32]) {
        self.node.mut_store().set_unloaded(sizes);
        self.repair.members = recorded_members(&self.log().hard_state);
        self.repair.has_new_members = false;
        self.note_members();
    }

    /// Adds new members to the last outgoing batch, so that they are durable before compaction drops their entry.
    /// raft-rs must have no ready left.
    pub(super) fn store_members(&mut self, batches: &mut [Persist]) {
        if self.repair.has_new_members
            && !self.is_installing()
            && let Some(last) = batches.last_mut()
        {
            self.unwritten = None;
            last.hard_state = Some(self.repair.for_log(self.node.raft.hard_state()));
            last.must_sync = true;
        }
    }

    /// Tells the operator of a repair.
    pub(super) fn announce_repair(&self) {
        if self.has_lost_state() {
            slog::warn!(self.logger, "the state is lost; the log is kept, and waits for the snapshot \
                of a peer"; "last" => self.node.raft.raft_log.last_index());
        }
        if self.repair.mark.is_some() {
            slog::warn!(self.logger, "the log may lack entries that were acknowledged; they are \
                fetched from the peers, and until then this replica may withhold its vote";
                "last" => self.node.raft.raft_log.last_index());
        }
    }

    /// Looks at a heartbeat before raft-rs does.
    pub(super) fn repair_by_heartbeat(&mut self, heartbeat: &mut Message) {
        if heartbeat.term < self.node.raft.term {
            return;
        }
        let term = Term(heartbeat.term);
        if self.repair.mark.is_none() && heartbeat.commit > self.last_index().0 {
            self.repair.mark = Some(Repair::up_to_end_of(term, Cause::Doubt));
            self.announce_repair();
        }
        let matched = self.matched_in(heartbeat.term);
        let Some(mark) = &mut self.repair.mark else { return };
        if heartbeat.commit_term == self.repair.question && !mark.knows_target() {
            mark.target = LogPosition { index: LogIndex(heartbeat.index), term };
        }
        heartbeat.commit = heartbeat.commit.min(matched);
        if heartbeat.term > self.durable_term {
            // The answer leaves at once. This leader has counted no acknowledgement yet.
            return;
        }
        self.outbox.push(Message {
            msg_type: MessageType::MsgAppendResponse,
            from: self.node.raft.id,
            to: heartbeat.from,
            term: heartbeat.term,
            reject: true,
            reject_hint: matched,
            commit_term: if mark.knows_target() { 0 } else { self.repair.question },
            context: LOST.into(),
            ..Message::default()
        });
    }

    /// Looks at an append before raft-rs does.
    pub(super) fn repair_by_append(&mut self, append: &Message) {
        let raft = &self.node.raft;
        let is_accepted = || {
            append.term >= raft.term
                && raft.pending_request_snapshot == raft::INVALID_INDEX
                && append.index >= raft.raft_log.committed
                && raft.raft_log.match_term(append.index, append.log_term)
        };
        if self.repair.mark.is_some() && is_accepted() {
            let end = append.index + append.entries.len() as u64;
            self.repair.matched = (append.term, end.max(self.matched_in(append.term)));
        }
    }

    /// The index up to which the log surely equals that of this term's leader.
    fn matched_in(&self, term: u64) -> u64 {
        let (matched_term, index) = self.repair.matched;
        self.node.raft.raft_log.committed.max(if matched_term == term { index } else { 0 })
    }

    /// Inspects an append response. Returns true if it comes from a replica under repair.
    pub(super) fn hears_of_loss(&mut self, answer: &Message) -> bool {
        let is_loss = answer.reject && answer.context[..] == *LOST;
        if !is_loss || !self.is_leader() || answer.term != self.node.raft.term {
            return is_loss;
        }
        let Some(progress) = self.node.raft.mut_prs().get_mut(answer.from) else { return true };
        if answer.reject_hint < progress.matched {
            progress.matched = answer.reject_hint;
            progress.become_probe();
        }
        if answer.commit_term != 0 && answer.term <= self.durable_term {
            self.outbox.push(Message {
                msg_type: MessageType::MsgHeartbeat,
                from: self.node.raft.id,
                to: answer.from,
                term: answer.term,
                index: self.last_index().0,
                commit_term: answer.commit_term,
                ..Message::default()
            });
        }
        true
    }

    /// Ends a repair that is complete, and stores a mark that has changed. raft-rs must have no
    /// ready left, so that its hard state fits the entries that went to the log store.
    pub(super) fn settle_repair(&mut self) {
        let raft = &self.node.raft;
        if let Some(mark) = self.repair.mark {
            let index = raft.raft_log.persisted;
            let durable = LogPosition { index: LogIndex(index), term: Term(raft.term) };
            if !self.is_installing()
                && raft.raft_log.match_term(index, raft.term)
                && mark.is_covered_by(durable)
            {
                slog::info!(self.logger, "the log is repaired"; "last" => index);
                self.repair.mark = None;
                self.note_members();
            }
        }
        if self.repair.mark != self.repair.written {
            self.repair.written = self.repair.mark;
            self.unwritten = None;
            let hard_state = Some(self.repair.for_log(self.node.raft.hard_state()));
            self.persistence.write(Persist { hard_state, must_sync: true, ..Persist::default() });
        }
    }
}
