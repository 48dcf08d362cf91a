//! The invariants of Raft that one replica can see, asserted before each output leaves the engine.
//!
//! A violation is a defect of this program. The process ends before a message or an entry can
//! spread it.

use raft::eraftpb::{Message, MessageType};
use raft::{Raft, StateRole};

use super::engine_ready::EngineReady;
use super::log_cache::LogCache;
use super::raft_engine::RaftEngine;
use crate::replica::Persist;

/// The state at the engine's last output, against which the next output is checked.
#[derive(Debug)]
pub(super) struct Invariants {
    term: u64,
    vote: u64,
    committed: u64,
    /// The last entry that went to the state machine, alone or in a snapshot.
    handed_out: u64,
    /// The last log index, if the replica was leader in `term`.
    led_up_to: Option<u64>,
    /// The term and the vote that went to the log store last.
    stored_vote: (u64, u64),
}

impl Invariants {
    pub(super) fn new(applied: u64) -> Invariants {
        Invariants {
            term: 0,
            vote: 0,
            committed: applied,
            handed_out: applied,
            led_up_to: None,
            stored_vote: (0, 0),
        }
    }

    pub(super) fn assert(&mut self, raft: &Raft<LogCache>, durable_term: u64, out: &EngineReady) {
        self.assert_election(raft);
        self.assert_log(raft, out);
        out.persist.iter().for_each(|batch| self.assert_batch(batch));
        out.messages.iter().for_each(|message| assert_message(message, durable_term));
    }

    fn assert_election(&mut self, raft: &Raft<LogCache>) {
        let term = raft.term;
        let vote = raft.vote;
        let last = raft.raft_log.last_index();
        assert!(term >= self.term, "the term went from {} back to {term}", self.term);
        let leads = raft.state == StateRole::Leader;
        if term == self.term {
            let earlier = self.vote;
            assert!(earlier == 0 || vote == earlier, "the vote went from {earlier} to {vote}");
            assert!(self.led_up_to <= Some(last), "the leader of term {term} removed entries");
        }
        assert!(!leads || vote == raft.id, "the leader of term {term} voted for {vote}");
        (self.term, self.vote, self.led_up_to) = (term, vote, leads.then_some(last));
    }

    fn assert_log(&mut self, raft: &Raft<LogCache>, out: &EngineReady) {
        let log = &raft.raft_log;
        let committed = log.committed;
        let last = log.last_index();
        assert!(committed >= self.committed, "the commit index went back to {committed}");
        assert!(committed.max(log.persisted) <= last, "the log ends too early, at {last}");
        assert!(log.last_term() <= raft.term, "entry {last} is from a later term");
        let replaced = out.persist.iter().filter_map(|batch| batch.entries.first());
        for first in replaced.map(|entry| entry.index) {
            assert!(first > self.handed_out, "entry {first} was applied, and is written again");
        }
        for index in out.committed.iter().map(|entry| entry.index.0) {
            assert_eq!(index, self.handed_out + 1, "entries are applied in order");
            self.handed_out = index;
        }
        if let Some(index) = out.install.as_ref().map(|install| install.position.index.0) {
            assert!(index >= self.handed_out, "the snapshot at {index} is older than the state");
            self.handed_out = index;
        }
        assert!(self.handed_out <= committed, "entry {} is not committed", self.handed_out);
        self.committed = committed;
    }

    /// A restart must find every vote, a log without gaps, and a state that the log continues.
    fn assert_batch(&mut self, batch: &Persist) {
        if let Some(stored) = &batch.hard_state {
            let (term, vote) = self.stored_vote;
            let keeps_vote = stored.term == term && (vote == 0 || stored.vote == vote);
            assert!(stored.term > term || keeps_vote, "the vote of term {term} is overwritten");
            self.stored_vote = (stored.term, stored.vote);
        }
        for (entry, next) in batch.entries.iter().zip(batch.entries.iter().skip(1)) {
            let follows = next.index == entry.index + 1 && next.term >= entry.term;
            assert!(follows, "entry {} does not follow entry {}", next.index, entry.index);
        }
        for base in batch.compact.iter().chain(&batch.reset).map(|base| base.index.0) {
            assert!(base <= self.handed_out, "the log is cut at {base}, which no state has");
        }
    }
}

impl RaftEngine {
    /// Asserts that a replica which waits for a snapshot of its lost state leaves its log unchanged; see
    /// `repair_state.rs`.
    pub(super) fn assert_repair(&self, out: &EngineReady) {
        if self.invariants.is_some() && self.repair.held_commit.is_some() {
            let role = self.node.raft.state;
            assert!(role == StateRole::Follower, "a replica without a state is a {role:?}");
            assert!(out.committed.is_empty(), "entries are applied to a lost state");
            let keeps_log = |batch: &Persist| {
                batch.entries.is_empty() && batch.reset.is_none() && batch.compact.is_none()
            };
            assert!(out.persist.iter().all(keeps_log), "a log without a state is changed");
        }
    }
}

/// Asserts that votes, acknowledgements and entries are sent only in a term that is durable.
fn assert_message(message: &Message, durable_term: u64) {
    let is_promise = match message.get_msg_type() {
        MessageType::MsgRequestVoteResponse | MessageType::MsgAppendResponse => !message.reject,
        MessageType::MsgRequestVote | MessageType::MsgAppend => true,
        _ => false,
    };
    assert!(
        !is_promise || message.term <= durable_term,
        "{:?} leaves in term {}, which is not durable",
        message.get_msg_type(),
        message.term
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::{EngineConfig, RaftEngine};
    use crate::log_store::RecoveredLog;
    use crate::membership::Configuration;
    use crate::replica::AppliedState;
    use crate::types::NodeId;

    /// Changes the state of raft-rs in a follower that has voted for node 2 in term 3.
    fn spoil(change: impl FnOnce(&mut Raft<LogCache>)) {
        let config = EngineConfig {
            id: NodeId(1),
            election_ticks: 10,
            heartbeat_ticks: 1,
            seed: 0,
            logger: slog::Logger::root(slog::Discard, slog::o!()),
        };
        let mut log = RecoveredLog::default();
        log.hard_state.term = 3;
        log.hard_state.vote = 2;
        let configuration = Configuration { voters: vec![1, 2, 3], ..Configuration::default() };
        let state = AppliedState { configuration, ..AppliedState::default() };
        let mut engine = RaftEngine::new(&config, log, &state, false).unwrap();
        engine.take_ready();
        change(&mut engine.node.raft);
        engine.take_ready();
    }

    #[test]
    #[should_panic(expected = "the term went from 3 back to 2")]
    fn a_term_that_goes_back_ends_the_replica() {
        spoil(|raft| raft.term = 2);
    }

    #[test]
    #[should_panic(expected = "the vote went from 2 to 3")]
    fn a_second_vote_ends_the_replica() {
        spoil(|raft| raft.vote = 3);
    }

    #[test]
    #[should_panic(expected = "the log is cut at 6, which no state has")]
    fn a_compaction_beyond_the_state_ends_the_replica() {
        let mut base = crate::log_store::LogPosition::default();
        base.index.0 = 6;
        Invariants::new(5).assert_batch(&Persist { compact: Some(base), ..Persist::default() });
    }

    #[test]
    #[should_panic(expected = "the vote of term 3 is overwritten")]
    fn a_batch_that_forgets_a_vote_ends_the_replica() {
        let mut invariants = Invariants::new(0);
        for vote in [2, 0] {
            let hard_state = Some(raft::eraftpb::HardState { term: 3, vote, ..Default::default() });
            invariants.assert_batch(&Persist { hard_state, ..Persist::default() });
        }
    }

    #[test]
    #[should_panic(expected = "which is not durable")]
    fn a_vote_before_its_sync_ends_the_replica() {
        let msg_type = MessageType::MsgRequestVoteResponse;
        assert_message(&Message { msg_type, term: 4, ..Message::default() }, 3);
    }
}
