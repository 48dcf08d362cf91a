//! The output of an engine.

use raft::StateRole;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType, Message, MessageType};

use prost::Message as _;
use protobuf::Message as _;

use super::persistence::PendingReady;
use super::raft_engine::RaftEngine;
use super::repair_votes::accept_conditional_votes;
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::replica::{CommittedEntry, InstallSnapshot, Persist, SendSnapshot};
use crate::types::{LogIndex, NodeId, Term};

/// The actions that the engine requests.
#[derive(Debug, Default)]
pub struct EngineReady {
    /// Messages that are safe to send now.
    pub messages: Vec<Message>,
    /// Snapshot messages that are safe to send now, with their files.
    pub snapshots: Vec<SendSnapshot>,
    /// Batches to write, in order.
    pub persist: Vec<Persist>,
    /// Entries that are committed and locally durable, in order.
    pub committed: Vec<CommittedEntry>,
    /// A snapshot to install after `committed`.
    pub install: Option<InstallSnapshot>,
    /// Confirmed reads: the context and the index to wait for.
    pub reads: Vec<(Vec<u8>, LogIndex)>,
}

impl RaftEngine {
    /// Returns the output since the last call.
    pub(crate) fn take_ready(&mut self) -> EngineReady {
        let mut out =
            EngineReady { persist: self.persistence.take_writable(), ..EngineReady::default() };
        // A snapshot that raft-rs has taken replaces the backlog, and its configurations.
        if self.node.raft.snap().is_none() {
            let backlog = self.node.mut_store().take_backlog();
            out.committed.extend(backlog.into_iter().map(|entry| self.hand_out(entry)));
        }
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            let number = ready.number();
            let term = self.node.raft.term;
            let mut messages = ready.take_persisted_messages();
            // raft-rs lets a leader send at once. The only voter of a group leads before its term
            // is durable, and would use that term for other entries after a crash.
            let queue = if term > self.durable_term { &mut messages } else { &mut self.outbox };
            queue.append(&mut ready.take_messages());
            let committed = ready.take_committed_entries();
            out.reads.extend(
                ready
                    .take_read_states()
                    .into_iter()
                    .map(|state| (state.request_ctx, LogIndex(state.index))),
            );
            let mut entries = ready.take_entries();
            let mut hard_state = ready.hs().cloned();
            let install = (!ready.snapshot().is_empty()).then(|| install_of(ready.snapshot()));
            let is_deferred = committed.first().is_some_and(|first| {
                self.node
                    .mut_store()
                    .defer_to_backlog(first.index..first.index + committed.len() as u64)
            });
            let installed = install.as_ref().map(|install| install.position);
            let cut = installed.map(|at| self.cut_log(at, &mut entries)).unwrap_or_default();
            self.node.mut_store().append(&entries);
            // A replica that forgets the commit of a change returns to the old configuration, and
            // may need the votes of nodes that are gone.
            let commits_change = (hard_state.is_some() || self.unwritten.is_some())
                && committed.iter().any(|it| it.get_entry_type() != EntryType::EntryNormal);
            let must_sync = ready.must_sync() || commits_change;
            self.node.advance_append_async(ready);

            let last_entry = entries.last().map(|entry| (entry.index, entry.term));
            let has_writes = !entries.is_empty() || must_sync || install.is_some();
            if has_writes {
                hard_state = hard_state.or(self.unwritten.take());
            } else if hard_state.is_some() {
                self.unwritten = hard_state.take();
            }
            if has_writes {
                if let Some(install) = install {
                    self.configuration = install.configuration.clone();
                    self.set_configuration_index(install.position.index);
                    out.persist.append(&mut self.persistence.hold_batches());
                    out.install = Some(install);
                }
                hard_state = hard_state.map(|hard_state| self.repair.for_log(hard_state));
                let persist = Persist { hard_state, entries, must_sync, ..cut };
                self.persistence.write(persist);
            }
            let pending = PendingReady {
                number: self.persistence.last_number(),
                ready: number,
                has_writes,
                term,
                last_entry,
                reset: installed.map(|position| position.index.0),
                messages,
            };
            if let Some(done) = self.persistence.push(pending) {
                self.on_done(done);
            }
            out.persist.append(&mut self.persistence.take_writable());
            if !is_deferred {
                out.committed.extend(committed.into_iter().map(|entry| self.hand_out(entry)));
            }
        }
        self.settle_repair();
        out.persist.append(&mut self.persistence.take_writable());
        self.store_members(&mut out.persist);
        self.after_call();
        self.send(&mut out);
        self.assert_repair(&out);
        if let Some(invariants) = &mut self.invariants {
            invariants.assert(&self.node.raft, self.durable_term, &out);
        }
        out
    }

    /// Separates messages with snapshots from the others, also those of a leader that has just lost
    /// its role.
    fn send(&mut self, out: &mut EngineReady) {
        let mut outbox = std::mem::take(&mut self.outbox);
        for mut message in outbox.drain(..) {
            message.entries.iter().for_each(|it| self.log().assert_no_placeholder(it, "sent"));
            self.qualify_request_for_snapshot(&mut message);
            self.report_fitness(&mut message);
            accept_conditional_votes(&mut message);
            if message.get_msg_type() == MessageType::MsgSnapshot {
                let position = position_of(message.get_snapshot());
                out.snapshots.push(SendSnapshot { to: NodeId(message.to), message, position });
            } else {
                out.messages.push(message);
            }
        }
        self.outbox = outbox;
    }

    /// Makes a committed entry part of the output. A change of the configuration takes effect here,
    /// and no other one can be proposed before the state machine has applied it.
    fn hand_out(&mut self, entry: Entry) -> CommittedEntry {
        self.log().assert_no_placeholder(&entry, "applied");
        let (index, term) = (LogIndex(entry.index), Term(entry.term));
        let change = match entry.get_entry_type() {
            EntryType::EntryNormal => {
                return CommittedEntry { index, term, data: entry.data, configuration: None };
            }
            EntryType::EntryConfChangeV2 => ConfChangeV2::parse_from_bytes(&entry.data).ok(),
            // Never proposed.
            EntryType::EntryConfChange => None,
        };
        let changed = change.and_then(|change| self.node.apply_conf_change(&change).ok());
        if let Some(conf_state) = changed {
            let context = Configuration::decode(&entry.context[..]).unwrap_or_default();
            let mut configuration = Configuration::from_conf_state(&conf_state, &context.addresses);
            configuration.joining = context.joining;
            self.configuration = configuration;
            self.step_down_if_not_voter();
        }
        self.set_configuration_index(index);
        let configuration = Some(self.configuration.clone());
        CommittedEntry { index, term, data: bytes::Bytes::new(), configuration }
    }

    /// Records the index as of which the configuration holds.
    pub(super) fn set_configuration_index(&mut self, index: LogIndex) {
        self.configuration_index = index;
        self.node.mut_store().set_learners(&self.configuration.learners, index);
        self.note_members();
    }

    /// Makes a leader that is no longer a voter step down at once, because raft-rs relies on its progress. The most
    /// up-to-date voter is told to campaign without waiting.
    fn step_down_if_not_voter(&mut self) {
        let id = self.node.raft.id;
        if self.node.raft.state != StateRole::Leader
            || self.configuration.voters.contains(&id)
            || self.configuration.voters_outgoing.contains(&id)
        {
            return;
        }
        if let Some(best) = self.furthest_voter(|_| true) {
            self.node.raft.send_timeout_now(best.0);
        }
        let term = self.node.raft.term;
        self.node.raft.become_follower(term, raft::INVALID_ID);
    }

    /// The voter with the longest log, among the other voters for which `may` holds.
    pub(crate) fn furthest_voter(&self, may: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let prs = self.node.raft.prs();
        let voters = self.configuration.voters.iter().copied();
        let others = voters.filter(|id| *id != self.node.raft.id && may(NodeId(*id)));
        let matched = others.filter_map(|id| Some((prs.get(id)?.matched, id)));
        matched.max_by_key(|(matched, id)| (*matched, u64::MAX - id)).map(|(_, id)| NodeId(id))
    }

    /// The position up to which the log was compacted.
    pub fn log_base(&self) -> LogPosition {
        self.node.store().base()
    }
}

fn position_of(snapshot: &raft::eraftpb::Snapshot) -> LogPosition {
    let metadata = snapshot.get_metadata();
    LogPosition { index: LogIndex(metadata.index), term: Term(metadata.term) }
}

/// Converts a snapshot from raft-rs. Its configuration is readable, because other snapshots never reach raft-rs.
fn install_of(snapshot: &raft::eraftpb::Snapshot) -> InstallSnapshot {
    InstallSnapshot {
        position: position_of(snapshot),
        configuration: Configuration::decode(&snapshot.data[..]).unwrap_or_default(),
    }
}
