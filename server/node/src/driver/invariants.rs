//! The promises between the driver's threads, asserted before the effects of a replica leave.
//!
//! The evidence comes from the far end: the log store says what it has and whether that is synced,
//! and a snapshot says which entries its files have. Nothing is asserted while the log store gives
//! no evidence; see [`server_core::log_store::LogStore::stored`].

use std::collections::VecDeque;

use raft::eraftpb::{Message, MessageType};
use server_core::log_store::{LogPosition, StoredLog};
use server_core::replica::{AppliedEntry, Effects, ReplicaStatus, Reply};
use server_core::types::{LogIndex, PersistNumber, Term};

use super::log_thread::Fsync;

/// What one replica has asked of the stores, and what they have confirmed.
#[derive(Debug, Default)]
pub(super) struct Invariants {
    /// The batches that were not reported yet. The backlog of the log thread limits them.
    writing: VecDeque<Batch>,
    /// The log at the last report.
    stored: Option<StoredLog>,
    /// The highest entry that was ever durable. An acknowledgement may leave after a later batch
    /// has replaced its entries.
    durable: LogIndex,
    /// The highest entry that the files of the state are known to have.
    flushed: LogIndex,
    /// The term and the revision of each entry that was applied since the last effects, in order.
    applied: Vec<(Term, u64)>,
}

/// The parts of a log that a batch sets.
#[derive(Debug, Clone, Copy, Default)]
struct Batch {
    number: PersistNumber,
    base: Option<LogPosition>,
    last: Option<LogPosition>,
    vote: Option<(u64, u64)>,
    must_sync: bool,
}

impl Invariants {
    /// For a replica that has just read its log and its state.
    pub(super) fn new(start: &ReplicaStatus) -> Invariants {
        let flushed = start.applied.max(start.snapshot.unwrap_or_default().index);
        Invariants { durable: start.persisted, flushed, ..Invariants::default() }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.stored.is_some()
    }

    /// Notes that a snapshot was taken or installed.
    pub(super) fn on_flushed(&mut self, position: LogPosition) {
        self.flushed = self.flushed.max(position.index);
    }

    /// Notes the entries that the apply thread reports.
    pub(super) fn on_applied(&mut self, entries: &[AppliedEntry]) {
        self.applied.extend(entries.iter().map(|entry| (entry.term, entry.outcome.revision)));
    }

    /// Asserts that the log store has the batches up to `number`, which are reported as durable.
    pub(super) fn on_persisted(
        &mut self,
        number: PersistNumber,
        log: Option<StoredLog>,
        fsync: Fsync,
    ) {
        let mut all = Batch::default();
        while let Some(batch) = self.writing.pop_front_if(|batch| batch.number <= number) {
            self.durable = self.durable.max(batch.last.unwrap_or_default().index);
            all = Batch {
                number: batch.number,
                base: batch.base.or(all.base),
                last: batch.last.or(all.last),
                vote: batch.vote.or(all.vote),
                must_sync: batch.must_sync || all.must_sync,
            };
        }
        let before = std::mem::replace(&mut self.stored, log);
        let Some(log) = log else { return };
        let is_written = all.number == number
            && all.base.is_none_or(|base| base == log.base)
            && all.last.is_none_or(|last| last == log.last)
            && all.vote.is_none_or(|vote| vote == log.vote);
        assert!(
            is_written,
            "log thread: {all:?} is reported as {number:?}, but the log is {log:?}"
        );
        if let Some((term, vote)) = before.map(|it| it.vote).filter(|it| it.0 == log.vote.0) {
            assert!(
                vote == 0 || vote == log.vote.1,
                "log thread: the vote for {vote} in term {term} is replaced by {}",
                log.vote.1
            );
        }
        if fsync == Fsync::Always {
            let StoredLog { last, vote, vote_copy, unsynced_bytes, .. } = log;
            let has_voted = before.is_some_and(|before| before.vote != vote);
            assert!(
                unsynced_bytes == 0 || !(all.must_sync || all.last.is_some() || has_voted),
                "log thread: entry {} and the vote of term {} are reported as durable, but \
                 {unsynced_bytes} bytes are not synced",
                last.index,
                vote.0
            );
            assert!(
                vote_copy.is_none_or(|copy| copy == vote),
                "log thread: the vote {vote:?} is reported as durable, but its copy is {vote_copy:?}"
            );
        }
    }

    /// Asserts that the effects rely only on what the stores have confirmed.
    pub(super) fn on_effects(&mut self, effects: &Effects) {
        for persist in &effects.persist {
            let base = persist.compact.or(persist.reset);
            let (cut, flushed) = (base.unwrap_or_default().index, self.flushed);
            assert!(
                cut <= flushed || !self.is_enabled(),
                "core thread: the log is cut at entry {cut}, but the state is durable up to {flushed}"
            );
            self.writing.push_back(Batch {
                number: persist.number,
                base,
                last: persist.entries.last().map(LogPosition::of).or(persist.reset),
                vote: persist.hard_state.as_ref().map(|state| (state.term, state.vote)),
                must_sync: persist.must_sync,
            });
        }
        self.assert_replies(effects);
        let Some(log) = self.stored else { return };
        if let Some(index) = effects.committed.last().map(|entry| entry.index) {
            self.assert_durable(index, "applied");
        }
        effects.messages.iter().for_each(|message| self.assert_message(message, log));
    }

    /// Asserts that each acknowledged write has an applied entry of its own.
    fn assert_replies(&mut self, effects: &Effects) {
        let is_enabled = self.is_enabled();
        let mut applied = self.applied.drain(..);
        for (_, reply) in effects.replies.iter().filter(|_| is_enabled) {
            if let Reply::Applied { term, outcome } = reply {
                let revision = outcome.revision;
                assert!(
                    applied.any(|entry| entry == (*term, revision)),
                    "core thread: a write of term {term} is acknowledged at revision {revision}, \
                     but no such entry was applied"
                );
            }
        }
    }

    fn assert_message(&self, message: &Message, log: StoredLog) {
        let candidate = match message.get_msg_type() {
            _ if message.reject => return,
            MessageType::MsgAppendResponse => {
                return self.assert_durable(LogIndex(message.index), "acknowledged");
            }
            MessageType::MsgRequestVote => message.from,
            MessageType::MsgRequestVoteResponse => message.to,
            _ => return,
        };
        let (term, stored) = (message.term, log.vote);
        assert!(
            stored.0 > term || stored == (term, candidate),
            "core thread: a vote for {candidate} leaves in term {term}, but the log has {stored:?}"
        );
    }

    /// An index that is in no batch is let through: raft-rs echoes that of a malformed append.
    fn assert_durable(&self, index: LogIndex, action: &str) {
        let durable = self.durable;
        let has_entry = |batch: &Batch| batch.last.is_some_and(|last| last.index >= index);
        assert!(
            index <= durable || !self.writing.iter().any(has_entry),
            "core thread: entry {index} is {action}, but the log is durable up to {durable}"
        );
    }
}
