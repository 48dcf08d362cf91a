//! Rare bugs: each forgets one case, which needs a rare state or a rare order of events.
//!
//! A bug does not change a run until its case occurs. The conditions use the state of the protocol
//! only, so a search can steer towards them.

mod appends;
mod commits;
mod elections;
mod recovery;
mod requests;
mod snapshots;
mod state;

use raft::eraftpb::{Message, MessageType};
use raft::{Raft, StateRole, Storage};
use server::layers::ReplicaLayer;
use server::membership::Configuration;
use server::replica::{Effects, Input, Replica};

use crate::Bug;
use crate::planted::Shared;

pub(crate) use recovery::alter_recovered_log;
use requests::Requests;
pub(crate) use state::RareState;

/// A replica with a rare bug, and the facts that it remembers since its start.
#[derive(Debug)]
pub(crate) struct RareReplica {
    bug: Bug,
    configuration: Configuration,
    /// The term in which the process started.
    started_in: Option<u64>,
    /// The last term in which the replica led.
    led_in: Option<u64>,
    /// The last term in which it switched to another configuration, or to that of a snapshot.
    configured_in: Option<u64>,
    /// The last term in which it installed a snapshot.
    installed_in: Option<u64>,
    is_installing: bool,
    requests: Requests,
    /// Messages that leave without waiting for the disk.
    early: Vec<Message>,
}

impl RareReplica {
    pub(crate) fn new(shared: &Shared) -> RareReplica {
        RareReplica {
            bug: shared.bug,
            configuration: Configuration::default(),
            started_in: None,
            led_in: None,
            configured_in: None,
            installed_in: None,
            is_installing: false,
            requests: Requests::new(shared.tick),
            early: Vec::new(),
        }
    }

    /// Tampers with a message, or with the replica that gets it.
    fn receive(&mut self, raft: &mut Raft<impl Storage>, message: &mut Message) {
        if raft.prs().iter().len() == 0 {
            // A new replica only waits for its first snapshot.
            return;
        }
        self.commit_by_vote(raft, message);
        match message.get_msg_type() {
            MessageType::MsgRequestVote => {
                self.vote_again(raft, message);
                self.overrate_log(raft, message);
            }
            MessageType::MsgRequestPreVote => self.overrate_log(raft, message),
            MessageType::MsgRequestVoteResponse => self.count_old_vote(raft, message),
            MessageType::MsgAppend => self.receive_append(raft, message),
            MessageType::MsgAppendResponse => self.match_by_hint(raft, message),
            MessageType::MsgSnapshot if !self.is_installing => self.receive_snapshot(raft, message),
            _ => {}
        }
    }
}

impl ReplicaLayer for RareReplica {
    fn step(&mut self, replica: &mut Replica, mut input: Input) {
        if self.started_in.is_none() {
            self.started_in = Some(replica.term().0);
            self.configuration = replica.configuration().clone();
        }
        let Some(raft) = replica.raft() else { return replica.step(input) };
        let mut is_acknowledgement = false;
        match &mut input {
            Input::Message(message) => {
                is_acknowledgement = message.get_msg_type() == MessageType::MsgAppendResponse;
                self.receive(raft, message);
            }
            Input::Read { request } if self.reads_alone(raft) => {
                return self.requests.answer_read(*request);
            }
            Input::Installed { .. } => {
                self.is_installing = false;
                self.installed_in = Some(raft.term);
            }
            _ => {}
        }
        self.requests.observe(raft, &input);
        replica.step(input);
        if let Some(raft) = replica.raft().filter(|raft| raft.state == StateRole::Leader) {
            self.led_in = Some(raft.term);
            if is_acknowledgement {
                self.commit_with_learners(raft);
            }
        }
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let mut effects = replica.take_effects();
        let is_changed = effects.committed.iter().any(|entry| entry.configuration.is_some());
        if is_changed || effects.install.is_some() {
            self.configuration = replica.configuration().clone();
            self.configured_in = Some(replica.term().0);
        }
        self.is_installing |= effects.install.is_some();
        if let Some(raft) = replica.raft() {
            self.answer(raft, &mut effects);
        }
        effects.messages.append(&mut self.early);
        effects
    }
}
