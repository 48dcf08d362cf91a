//! The command version that all members of a group understand and allow.
//!
//! A replica that an operator may still take back to an older program claims only the version of
//! that program, and otherwise [`COMMAND_VERSION`].
//!
//! A replica sends its version with its answers to the leader. The leader sends the
//! version that all members understand with its own messages, so that the next leader knows it too,
//! even while a member is down. After a restart of all members the leader must hear from each once.
//!
//! The version travels in a field that raft-rs uses only in requests for votes. Older versions of
//! this program leave it 0.

use std::collections::BTreeMap;

use raft::eraftpb::{Message, MessageType};

use super::core::Replica;
use super::plan::MEMBERS_MAX;
use crate::command::COMMAND_VERSION;
use crate::consensus::RaftEngine;
use crate::types::NodeId;

/// The versions that the members sent.
#[derive(Debug)]
pub(super) struct Versions {
    /// The version that this replica allows.
    own: u32,
    /// The last version that each member sent.
    heard: BTreeMap<NodeId, u32>,
    /// The version that all members understand, according to the last leader, which may be this
    /// replica.
    common: u32,
}

impl Default for Versions {
    fn default() -> Versions {
        Versions { own: COMMAND_VERSION, heard: BTreeMap::new(), common: 0 }
    }
}

impl Replica {
    /// Keeps commands newer than this version out of the group's log.
    pub fn allow_command_version(&mut self, version: u32) {
        self.versions.own = version.min(COMMAND_VERSION);
    }
}

impl Versions {
    /// Adds the version to a message.
    pub(super) fn add_to_message(&self, message: &mut Message) {
        match message.get_msg_type() {
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse => {
                message.priority = self.own.into();
            }
            MessageType::MsgAppend | MessageType::MsgHeartbeat => {
                message.priority = self.common.into();
            }
            _ => {}
        }
    }

    /// Reads the version in a message of another replica.
    pub(super) fn record_peer_version(&mut self, message: &Message) {
        let version = u32::try_from(message.priority).unwrap_or(0);
        match message.get_msg_type() {
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse => {
                let from = NodeId(message.from);
                // The size is limited although only members send messages, because the transport
                // knows its peers.
                if self.heard.len() < 2 * MEMBERS_MAX || self.heard.contains_key(&from) {
                    self.heard.insert(from, version);
                }
            }
            MessageType::MsgAppend | MessageType::MsgHeartbeat => {
                self.common = version.min(COMMAND_VERSION);
            }
            _ => {}
        }
    }

    /// The version that all members understand, as far as a leader knows.
    pub(super) fn common_version(&mut self, engine: &RaftEngine) -> u32 {
        if engine.is_leader() {
            // Members that this leader has not heard from were heard by the last one.
            let of = |member: NodeId| {
                if member == engine.id() {
                    self.own
                } else {
                    self.heard.get(&member).copied().unwrap_or(self.common)
                }
            };
            let least = engine.configuration().members().into_iter().map(of).min();
            self.common = least.unwrap_or(0).min(COMMAND_VERSION);
        }
        self.common
    }
}
