//! Tells a replica of a removal that it has missed, for example because its node was down.
//!
//! Such a replica gets no more entries, so it cannot find the removal in its log. It keeps asking
//! for votes or for a repair, and the leader answers with a notice. The notice changes the replica's
//! status, but neither its log nor its votes. It ends when a leader contacts the replica again.
//!
//! The messages have types that earlier versions drop.

use raft::eraftpb::{Message, MessageType};

use super::raft_engine::RaftEngine;
use crate::types::NodeId;

/// The message context of a learner's query whether it was removed, and of the leader's removal notice.
const REMOVED: &[u8] = b"removed";

impl RaftEngine {
    /// Has a leader told this replica that it is no member any more?
    pub(crate) fn has_removal_notice(&self) -> bool {
        self.has_removal_notice
    }

    /// A learner never campaigns, so without a leader it asks the voters once in an election timeout.
    pub(super) fn ask_about_removal(&mut self) {
        if self.leader().is_none()
            && !self.has_removal_notice
            && self.configuration.learners.contains(&self.id().0)
            && self.election_elapsed().is_multiple_of(self.election_ticks)
        {
            for voter in self.configuration.voters.clone() {
                self.outbox.push(self.about_removal(MessageType::MsgReadIndex, voter));
            }
        }
    }

    /// Looks at each message before the rest of the engine does.
    pub(super) fn track_removal(&mut self, message: &Message) {
        match message.get_msg_type() {
            MessageType::MsgRequestPreVote | MessageType::MsgReadIndex => {
                self.tell_if_removed(message.from)
            }
            MessageType::MsgReadIndexResp if message.context[..] == *REMOVED => {
                self.take_notice(message)
            }
            MessageType::MsgAppend | MessageType::MsgHeartbeat
                if message.term >= self.node.raft.term =>
            {
                self.has_removal_notice = false;
            }
            _ => {}
        }
    }

    /// Sends a removal notice to a peer that is no longer a member. Only a leader with no change in progress does,
    /// because its configuration is that of its commit index.
    fn tell_if_removed(&mut self, peer: u64) {
        if self.can_change() && !self.configuration.members().contains(&NodeId(peer)) {
            let (commit, commit_term) = self.node.raft.raft_log.commit_info();
            let notice = self.about_removal(MessageType::MsgReadIndexResp, peer);
            self.outbox.push(Message { commit, commit_term, ..notice });
        }
    }

    /// Handles a removal notice. One older than this replica's term or log is ignored: it may precede the replica's
    /// addition.
    fn take_notice(&mut self, notice: &Message) {
        let raft = &self.node.raft;
        let end = (raft.raft_log.last_term(), raft.raft_log.last_index());
        let is_current =
            notice.commit_term >= raft.term && (notice.commit_term, notice.commit) >= end;
        let was_member = !self.is_new() || self.has_lost_state();
        if is_current && was_member && self.leader().is_none() && !self.has_removal_notice {
            slog::warn!(self.logger, "this node was removed from the group"; "leader" => notice.from);
            self.has_removal_notice = true;
        }
    }

    fn about_removal(&self, msg_type: MessageType, to: u64) -> Message {
        Message { msg_type, from: self.id().0, to, context: REMOVED.into(), ..Message::default() }
    }
}
