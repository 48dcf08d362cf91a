//! The interface of both consensus engines.
//!
//! It is an enum and not a trait, because there are two known engines. A call costs one comparison,
//! which the CPU predicts, and the code above needs no type parameter. The compiler checks that
//! both engines have all methods.

use std::hash::Hasher;

use raft::eraftpb::{ConfChangeV2, Entry, Message};

use super::engine_ready::EngineReady;
use super::log_cache::LogCache;
use super::raft_engine::{EngineConfig, PeerProgress, ProposeError, RaftEngine};
use super::solo_engine::SoloEngine;
use crate::log_store::{LogPosition, RecoveredLog};
use crate::membership::Configuration;
use crate::replica::{AppliedState, ReplicaError};
use crate::types::{LogIndex, NodeId, PersistNumber, Role, Term};

/// The consensus mechanism of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EngineKind {
    /// Raft consensus.
    Raft,
    /// The group has one member, which decides alone.
    Solo,
}

/// An engine of one group.
#[derive(Debug)]
pub enum Engine {
    /// A Raft participant.
    Raft(Box<RaftEngine>),
    /// The engine of a single-member group.
    Solo(Box<SoloEngine>),
}

/// Dispatches a method call to whichever engine variant this is.
macro_rules! either {
    ($engine:expr, $it:ident => $call:expr) => {
        match $engine {
            Engine::Raft($it) => $call,
            Engine::Solo($it) => $call,
        }
    };
}

impl Engine {
    /// Resumes from the content of the log store and the state store, which must belong together.
    /// With `reset`, the log store is told to reset the log to `recovered.base`.
    pub fn new(
        kind: EngineKind,
        config: &EngineConfig,
        recovered: RecoveredLog,
        state: &AppliedState,
        reset: bool,
    ) -> Result<Engine, ReplicaError> {
        Ok(match kind {
            EngineKind::Raft => {
                Engine::Raft(Box::new(RaftEngine::new(config, recovered, state, reset)?))
            }
            EngineKind::Solo => {
                Engine::Solo(Box::new(SoloEngine::new(config.id, recovered, state, reset)?))
            }
        })
    }

    /// The kind of this engine.
    pub fn kind(&self) -> EngineKind {
        match self {
            Engine::Raft(_) => EngineKind::Raft,
            Engine::Solo(_) => EngineKind::Solo,
        }
    }

    /// Advances the clock by one tick.
    pub fn tick(&mut self) {
        match self {
            Engine::Raft(raft) => raft.tick(),
            // This engine has no timeouts.
            Engine::Solo(_) => {}
        }
    }

    /// Handles a peer's message. An invalid one is dropped, as the network might drop it.
    pub fn handle_message(&mut self, message: Message) {
        match self {
            Engine::Raft(raft) => raft.handle_message(message),
            // This engine has no peers.
            Engine::Solo(_) => {}
        }
    }

    /// Appends an entry, if this replica is the leader. Returns the entry's index and term.
    pub fn propose(&mut self, data: Vec<u8>) -> Result<(LogIndex, Term), ProposeError> {
        either!(self, it => it.propose(data))
    }

    /// Can a change of the configuration be proposed?
    pub(crate) fn can_change(&self) -> bool {
        match self {
            Engine::Raft(raft) => raft.can_change(),
            Engine::Solo(_) => false,
        }
    }

    /// Appends a configuration change; `result` is the configuration that it leads to.
    pub(crate) fn propose_change(
        &mut self,
        change: ConfChangeV2,
        result: &Configuration,
    ) -> Result<(), ProposeError> {
        match self {
            Engine::Raft(raft) => raft.propose_change(change, result),
            Engine::Solo(_) => Err(ProposeError::Dropped),
        }
    }

    /// Can a ReadIndex be asked for?
    pub(crate) fn can_read_index(&self) -> bool {
        match self {
            Engine::Raft(raft) => raft.can_read_index(),
            Engine::Solo(_) => true,
        }
    }

    /// Asks for a ReadIndex. The context must never have been used before, by any process.
    pub(crate) fn read_index(&mut self, context: Vec<u8>) {
        either!(self, it => it.read_index(context));
    }

    /// Is there a committed entry that followers may not know to be committed?
    pub(crate) fn has_unannounced_commit(&self) -> bool {
        match self {
            Engine::Raft(raft) => raft.has_unannounced_commit(),
            Engine::Solo(_) => false,
        }
    }

    /// Sends the commit index to the followers.
    pub(crate) fn announce_commit(&mut self) {
        match self {
            Engine::Raft(raft) => raft.announce_commit(),
            Engine::Solo(_) => {}
        }
    }

    /// Records that all batches up to `number` are durable. The results come with
    /// [`Self::take_ready`].
    pub fn on_persisted(&mut self, number: PersistNumber) {
        either!(self, it => it.on_persisted(number));
    }

    /// Records that the state machine has applied all entries up to `index`.
    pub fn on_applied(&mut self, index: LogIndex) {
        either!(self, it => it.on_applied(index));
    }

    /// Notes that the state machine has installed the snapshot that was handed out last.
    pub fn on_snapshot_installed(&mut self) {
        match self {
            Engine::Raft(raft) => raft.on_snapshot_installed(),
            Engine::Solo(_) => {}
        }
    }

    /// Is a snapshot being installed?
    pub fn is_installing(&self) -> bool {
        match self {
            Engine::Raft(raft) => raft.is_installing(),
            Engine::Solo(_) => false,
        }
    }

    /// Notes that messages to this peer are being lost.
    pub fn on_unreachable(&mut self, peer: NodeId) {
        match self {
            Engine::Raft(raft) => raft.on_unreachable(peer),
            Engine::Solo(_) => {}
        }
    }

    /// A snapshot was taken. Returns false if a newer one is known.
    pub(crate) fn snapshot_taken(
        &mut self,
        position: LogPosition,
        configuration: Configuration,
    ) -> bool {
        either!(self, it => it.snapshot_taken(position, configuration))
    }

    /// Forgets entries up to `index`, which the state machine must have applied.
    pub fn compact(&mut self, index: LogIndex) {
        either!(self, it => it.compact(index));
    }

    /// Drops applied entries from memory until this many bytes are free, or no more can be dropped.
    /// Returns the number of bytes that were freed.
    pub fn leave_log_out(&mut self, bytes: u64) -> u64 {
        either!(self, it => it.leave_log_out(bytes))
    }

    /// The first entry of each page that has to be read from the log store.
    pub fn start_log_reads(&mut self) -> Vec<LogIndex> {
        either!(self, it => it.start_log_reads())
    }

    /// Delivers a page of entries that was read from the log store.
    pub fn end_log_read(&mut self, first: LogIndex, entries: Vec<Entry>) {
        either!(self, it => it.end_log_read(first, entries));
    }

    /// Tells a new engine that its first entries are placeholders for entries of these sizes.
    pub(crate) fn set_unloaded(&mut self, sizes: &[u32]) {
        either!(self, it => it.set_unloaded(sizes));
    }

    /// Reports whether a snapshot was sent successfully.
    pub fn snapshot_sent(&mut self, to: NodeId, ok: bool) {
        match self {
            Engine::Raft(raft) => raft.snapshot_sent(to, ok),
            Engine::Solo(_) => {}
        }
    }

    /// Whether a follower has needed a snapshot that does not exist, since the last call.
    pub(crate) fn take_snapshot_wanted(&self) -> bool {
        match self {
            Engine::Raft(raft) => raft.take_snapshot_wanted(),
            Engine::Solo(_) => false,
        }
    }

    /// The newest snapshot.
    pub fn newest_snapshot(&self) -> Option<LogPosition> {
        self.log().newest_snapshot().map(|(position, _)| *position)
    }

    /// Hands leadership to a voter, within an election timeout.
    pub fn transfer_leader(&mut self, to: NodeId) {
        match self {
            Engine::Raft(raft) => raft.transfer_leader(to),
            // The only member leads already.
            Engine::Solo(_) => {}
        }
    }

    /// The new leader, while leadership is being transferred.
    pub(crate) fn transferee(&self) -> Option<NodeId> {
        match self {
            Engine::Raft(raft) => raft.transferee(),
            Engine::Solo(_) => None,
        }
    }

    /// This replica.
    pub fn id(&self) -> NodeId {
        either!(self, it => it.id())
    }

    /// Does this replica believe that it leads?
    pub fn is_leader(&self) -> bool {
        match self {
            Engine::Raft(raft) => raft.is_leader(),
            Engine::Solo(_) => true,
        }
    }

    /// The current term.
    pub fn term(&self) -> Term {
        either!(self, it => it.term())
    }

    /// The role of this replica.
    pub fn role(&self) -> Role {
        match self {
            Engine::Raft(raft) => raft.role(),
            Engine::Solo(_) => Role::Leader,
        }
    }

    /// The known leader.
    pub fn leader(&self) -> Option<NodeId> {
        match self {
            Engine::Raft(raft) => raft.leader(),
            Engine::Solo(solo) => Some(solo.id()),
        }
    }

    /// The commit index.
    pub fn commit_index(&self) -> LogIndex {
        either!(self, it => it.commit_index())
    }

    /// The last durable entry.
    pub(crate) fn persisted_index(&self) -> LogIndex {
        match self {
            Engine::Raft(raft) => raft.persisted_index(),
            Engine::Solo(solo) => solo.commit_index(),
        }
    }

    /// The last entry, durable or not.
    pub fn last_index(&self) -> LogIndex {
        either!(self, it => it.last_index())
    }

    /// The configuration in force.
    pub fn configuration(&self) -> &Configuration {
        either!(self, it => it.configuration())
    }

    /// The index of the entry (or snapshot) that brought the current configuration into force.
    pub(crate) fn configuration_index(&self) -> LogIndex {
        either!(self, it => it.configuration_index())
    }

    /// The replication progress of a member, if this replica leads.
    pub fn progress(&self, member: NodeId) -> Option<PeerProgress> {
        match self {
            Engine::Raft(raft) => raft.progress(member),
            Engine::Solo(solo) => (member == solo.id())
                .then(|| PeerProgress { matched: solo.commit_index(), snapshot: None }),
        }
    }

    /// The voter with the longest log, among the other voters for which `may` holds.
    pub(crate) fn furthest_voter(&self, may: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        match self {
            Engine::Raft(raft) => raft.furthest_voter(may),
            Engine::Solo(_) => None,
        }
    }

    /// The position up to which the log was compacted.
    pub fn log_base(&self) -> LogPosition {
        self.log().base()
    }

    /// The entries that were handed out for persistence and are not compacted.
    pub fn log(&self) -> &LogCache {
        either!(self, it => it.log())
    }

    /// Fixes every election timeout at this length, for a model checker that makes the ticks
    /// itself.
    pub fn pin_election_timeout(&mut self, ticks: usize) {
        match self {
            Engine::Raft(raft) => raft.pin_election_timeout(ticks),
            Engine::Solo(_) => {}
        }
    }

    /// Ticks since the last sign of a leader, or of a leader's last quorum check.
    pub fn election_elapsed(&self) -> usize {
        match self {
            Engine::Raft(raft) => raft.election_elapsed(),
            Engine::Solo(_) => 0,
        }
    }

    /// Returns the output since the last call.
    pub(crate) fn take_ready(&mut self) -> EngineReady {
        either!(self, it => it.take_ready())
    }

    /// Feeds everything that can influence future steps to `hasher`; see
    /// [`RaftEngine::fingerprint`].
    pub fn fingerprint(&self, hasher: &mut impl Hasher) {
        either!(self, it => it.fingerprint(hasher));
    }
}
