//! Decides which messages of peers reach raft-rs, and when a replica may campaign.

use prost::Message as _;
use raft::eraftpb::{ConfState, Message, MessageType};

use super::raft_engine::RaftEngine;
use super::repair::is_for_repair;
use crate::membership::Configuration;

impl RaftEngine {
    /// May this message reach raft-rs?
    pub(super) fn admit_message(&mut self, message: &mut Message) -> bool {
        if self.repair.held_commit.is_some() {
            // There is no state to which entries could be applied.
            message.commit = 0;
        }
        match message.get_msg_type() {
            // Requests are never forwarded between engines: the driver forwards them.
            MessageType::MsgPropose
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp
            | MessageType::MsgTransferLeader => false,
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                (!self.is_new() || self.repair.had_entries()) && self.may_answer_candidate(message)
            }
            MessageType::MsgHeartbeat => {
                if self.is_new() {
                    // A leader that does not know yet that this replica's data is lost.
                    message.commit = 0;
                } else {
                    self.repair_by_heartbeat(message);
                }
                true
            }
            MessageType::MsgAppend => {
                self.repair_by_append(message);
                true
            }
            MessageType::MsgTimeoutNow => {
                let may = self.may_campaign_at_once();
                if !may {
                    self.deferred = Some((std::mem::take(message), self.election_ticks));
                }
                may
            }
            MessageType::MsgSnapshot => !self.is_installing() && is_whole(message),
            MessageType::MsgAppendResponse => self.admits_append_response(message),
            MessageType::MsgRequestPreVoteResponse => {
                self.keep_commit_of_refusal(message);
                self.admits_vote(message)
            }
            MessageType::MsgRequestVoteResponse => self.admits_vote(message),
            _ => true,
        }
    }

    /// raft-rs drops a refusal from an earlier term, and with it the commit index of its sender. A
    /// leader that was removed or demoted may be the only node that knows this change to be
    /// committed. It never campaigns and stays in its term, and it refuses candidates with a
    /// shorter log, which would wait for its vote for ever.
    fn keep_commit_of_refusal(&self, message: &mut Message) {
        let raft = &self.node.raft;
        if message.reject && message.commit > raft.raft_log.committed {
            message.term = message.term.max(raft.term);
        }
    }

    fn admits_append_response(&mut self, message: &Message) -> bool {
        if self.hears_of_loss(message) {
            return false;
        }
        if is_for_repair(message) {
            self.learn_commit(message);
        }
        let id = message.from;
        let may_ask = self.configuration.learners.contains(&id) || is_for_repair(message);
        let Some(progress) = self.node.raft.mut_prs().get_mut(id) else { return true };
        if message.reject && message.request_snapshot != raft::INVALID_INDEX {
            if may_ask && progress.matched > 0 {
                // The follower lost its data, or the request is an old one, which costs only a
                // snapshot.
                progress.matched = 0;
                progress.become_probe();
            }
            return may_ask;
        }
        if !message.reject && message.index >= progress.pending_request_snapshot {
            // The follower has the requested entries. raft-rs would send another snapshot.
            progress.pending_request_snapshot = raft::INVALID_INDEX;
        }
        true
    }

    /// Whether this replica may campaign: its storage responds, and its log is durable and in memory from the first
    /// unapplied entry on.
    pub(super) fn may_campaign(&self) -> bool {
        let log = &self.node.raft.raft_log;
        let is_at_hand = log.applied() + 1 >= log.first_index();
        log.persisted == log.last_index()
            && is_at_hand
            && !self.would_win_without_repair()
            && !self.is_stuck()
    }

    /// Whether raft-rs would campaign now. It refuses while configuration changes may be committed but not applied.
    fn may_campaign_at_once(&self) -> bool {
        let log = &self.node.raft.raft_log;
        self.may_campaign() && log.applied() == log.committed && self.own_condition().is_none()
    }

    /// Acts on a deferred request of the leader to campaign at once, as soon as that is possible.
    pub(super) fn campaign_if_told(&mut self) {
        if self.may_campaign_at_once()
            && let Some((message, _)) = self.deferred.take()
        {
            let _ = self.node.step(message);
            self.after_call();
        }
    }
}

/// Can the configuration in this snapshot be read, and is it the one that raft-rs will use?
pub(super) fn is_whole(message: &Message) -> bool {
    let snapshot = message.get_snapshot();
    let conf_state: &ConfState = snapshot.get_metadata().get_conf_state();
    Configuration::decode(&snapshot.data[..])
        .is_ok_and(|configuration| configuration.to_conf_state() == *conf_state)
}
