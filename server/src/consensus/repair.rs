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
//! - it votes as if its log reached the target (`repair_votes.rs`).
//!
//! The repair ends when the durable log covers the target and ends in the current term.

use std::hash::{Hash, Hasher};

use raft::eraftpb::{HardState, Message, MessageType};

use super::raft_engine::RaftEngine;
use crate::log_store::{Cause, LogPosition, Repair};
use crate::replica::Persist;
use crate::types::{LogIndex, Term};

/// The context of a refused append by which a replica says that it lost what it had acknowledged.
/// Its `commit_term` is a number that the leader is asked to repeat, or 0.
const LOST: &[u8] = b"lost";
/// The context of a request for a snapshot from a voter that has lost its state but not its vote.
const STATE_LOST: &[u8] = b"state lost";

/// The repair of one replica, if there is one.
#[derive(Debug)]
pub(super) struct RepairState {
    pub(super) mark: Option<Repair>,
    /// The mark in the last hard state that went to the log store.
    written: Option<Repair>,
    /// A term, and the index up to which the log equals that of the term's leader.
    matched: (u64, u64),
    /// Tells the leader's answers to this process from those to an earlier one. Never 0.
    question: u64,
}

impl RepairState {
    pub(super) fn new(mark: Option<Repair>) -> RepairState {
        RepairState { mark, written: mark, matched: (0, 0), question: u64::MAX }
    }

    /// A hard state as it goes to the log store. A change of the mark has a write of its own.
    pub(super) fn marked(&self, mut hard_state: HardState) -> HardState {
        if let Some(mark) = self.written {
            mark.mark(&mut hard_state);
        }
        hard_state
    }

    /// Did this data directory have entries of the group? Then a replica without a configuration
    /// is a member that has lost its state, and not a new node in the place of a voter.
    pub(super) fn had_entries(&self) -> bool {
        self.mark.is_some_and(|mark| mark.knows_target() && mark.target.index.0 > 0)
    }

    /// Says in a request for a snapshot that it comes from a repair.
    pub(super) fn qualify_request_for_snapshot(&self, message: &mut Message) {
        if message.request_snapshot != raft::INVALID_INDEX && self.had_entries() {
            message.context = STATE_LOST.into();
        }
    }

    pub(super) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (self.mark, self.written, self.mark.map(|_| self.matched)).hash(hasher);
    }
}

/// Does a request for a snapshot come from a repair?
pub(super) fn is_for_repair(request: &Message) -> bool {
    request.context[..] == *STATE_LOST
}

impl RaftEngine {
    /// Sets a number that no other process of this replica has used.
    pub(crate) fn set_boot(&mut self, boot: u64) {
        self.repair.question = boot.max(1);
    }

    /// Tells the operator of a repair.
    pub(super) fn announce_repair(&self) {
        if self.repair.mark.is_some() {
            slog::warn!(self.logger, "the log may lack entries that were acknowledged; they are \
                fetched from a leader, and until then this replica may withhold its vote";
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

    /// Reads an answer to an append. Returns true if it comes from a repair.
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
            }
        }
        if self.repair.mark != self.repair.written {
            self.repair.written = self.repair.mark;
            self.unwritten = None;
            let hard_state = Some(self.repair.marked(raft.hard_state()));
            self.persistence.write(Persist { hard_state, must_sync: true, ..Persist::default() });
        }
    }
}
