//! Bugs in the state of raft-rs, which no input of a replica can bring about.

use std::collections::BTreeMap;

use raft::eraftpb::{Message, MessageType};
use server::layers::ReplicaLayer;
use server::replica::{Input, Replica};
use server::types::Role;

use crate::Bug;

/// Number of vote requests since the last message of a leader after which a candidate counts as insistent.
const INSISTS: u32 = 4;

/// A replica that votes or counts wrongly, or does not notice that it lost entries.
#[derive(Debug)]
pub(crate) struct RaftState {
    bug: Bug,
    /// The number of times that each candidate asked for a vote since a leader was heard.
    asked: BTreeMap<u64, u32>,
}

impl RaftState {
    pub(crate) fn new(bug: Bug) -> RaftState {
        RaftState { bug, asked: BTreeMap::new() }
    }

    /// Tampers with a message, or with the replica that gets it. Returns false if the message is consumed.
    fn receive(&mut self, replica: &mut Replica, message: &mut Message) -> bool {
        let kind = message.get_msg_type();
        let asks = matches!(kind, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        let leads = matches!(kind, MessageType::MsgHeartbeat | MessageType::MsgAppend);
        let Some(raft) = replica.raft() else { return true };
        match self.bug {
            Bug::DoubleVote if asks => raft.vote = raft::INVALID_ID,
            Bug::StubbornCandidate if leads => self.asked.clear(),
            Bug::StubbornCandidate if asks => {
                let times = self.asked.entry(message.from).or_default();
                *times += 1;
                if *times >= INSISTS {
                    let log = &raft.raft_log;
                    (message.log_term, message.index) = (log.last_term(), log.last_index());
                }
            }
            // The store would notice that the end of its log is missing, and would not vote until it
            // has the entries again. raft-rs alone ends the process.
            Bug::VolatileLog | Bug::MissingFsync | Bug::InterruptedStart
                if kind == MessageType::MsgHeartbeat
                    && message.term >= raft.term
                    && message.commit > raft.raft_log.last_index()
                    && raft.prs().iter().len() > 0 =>
            {
                let _ = raft.step(std::mem::take(message));
                return false;
            }
            _ => {}
        }
        true
    }
}

impl ReplicaLayer for RaftState {
    fn step(&mut self, replica: &mut Replica, mut input: Input) {
        if let Input::Message(message) = &mut input
            && !self.receive(replica, message)
        {
            return;
        }
        replica.step(input);
        if self.bug == Bug::SelfDoubleCount && replica.role() == Role::Leader {
            commit_counting_itself_twice(replica);
        }
    }
}

/// Commits the entries that a majority has if the leader counts as two of its members.
fn commit_counting_itself_twice(replica: &mut Replica) {
    let voters = replica.configuration().voters.clone();
    let Some(raft) = replica.raft() else { return };
    let has = |id: u64| raft.prs().get(id).map(|progress| progress.matched);
    let all = voters.iter().copied().chain([raft.id]);
    let mut matched: Vec<u64> = all.filter_map(has).collect();
    matched.sort_unstable_by(|a, b| b.cmp(a));
    let (Some(index), term) = (matched.get(voters.len() / 2).copied(), raft.term) else { return };
    if raft.raft_log.maybe_commit(index, term) {
        raft.bcast_append();
    }
}
