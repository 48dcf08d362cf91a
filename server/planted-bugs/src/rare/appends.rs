//! Rare bugs of followers that get entries.

use raft::eraftpb::{Message, MessageType};
use raft::{Raft, StateRole, Storage};

use super::RareReplica;
use crate::Bug;

impl RareReplica {
    /// Acknowledges an append too early, or takes the commit index from one that does not match.
    pub(super) fn receive_append(&mut self, raft: &mut Raft<impl Storage>, append: &Message) {
        let log = &raft.raft_log;
        if append.term < raft.term || append.index < log.committed {
            return;
        }
        if log.match_term(append.index, append.log_term) {
            self.acknowledge_early(raft, append);
        } else if append.index <= log.last_index()
            && append.commit > log.committed
            && raft.state != StateRole::Leader
            && self.led_in == Some(raft.term)
            && self.bug == Bug::RejectedAppendCommits
        {
            let commit = append.commit.min(log.last_index());
            raft.raft_log.commit_to(commit);
        }
    }

    /// Acknowledges new entries before they are durable.
    fn acknowledge_early(&mut self, raft: &Raft<impl Storage>, append: &Message) {
        let log = &raft.raft_log;
        let first_new = log.find_conflict(&append.entries);
        let Some(new) = append.entries.iter().find(|entry| entry.index == first_new) else {
            return;
        };
        let end = append.index + append.entries.len() as u64;
        let replaces_later = log.term(new.index).is_ok_and(|term| term > new.term);
        if replaces_later && end <= log.persisted && self.bug == Bug::ReplacedAsDurable {
            self.early.push(Message {
                msg_type: MessageType::MsgAppendResponse,
                from: raft.id,
                to: append.from,
                term: append.term,
                index: end,
                ..Message::default()
            });
        }
    }
}
