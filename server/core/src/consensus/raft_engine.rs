//! The engine: raft-rs 0.7.
//!
//! Details that this interface hides:
//! - pre-vote and check-quorum are on, and ReadIndex is `Safe`;
//! - election timeouts are drawn from the replica's seed. raft-rs draws them from the thread's
//!   random generator, so the engine restores its own value after every call that may have changed
//!   it;
//! - persistence is asynchronous: the leader sends its messages at once, so that its sync overlaps
//!   with those of the followers (Raft thesis §10.2.1). Followers send theirs after the sync;
//! - a replica campaigns only when its log is durable and no snapshot is being installed: raft-rs
//!   asserts the first, and would read compacted entries in the second case;
//! - a replica without a configuration is new in its group. The log alone does not contain the
//!   first voters, so the replica requests a snapshot, whatever the leader sends, and does not
//!   vote;
//! - a voter gets a snapshot by request only for a repair. Otherwise it has lost its data, including
//!   its vote and its acknowledged entries, and has to be removed and added again;
//! - a replica that may have lost entries which it acknowledged fetches them from the leader, and
//!   votes as if it still had them; see `repair` and `repair_votes`. One that has lost its state
//!   keeps its log (`repair_state`). Without a leader both ask their peers (`repair_peers`).

use std::collections::BTreeMap;

use raft::eraftpb::{ConfChangeV2, Entry, HardState, Message};
use raft::{ProgressState, RawNode, ReadOnlyOption, SnapshotStatus, StateRole};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use prost::Message as _;
use protobuf::Message as _;

use super::handover::Handover;
use super::invariants::Invariants;
use super::log_cache::LogCache;
use super::persistence::{Done, Persistence};
use super::repair::RepairState;
use super::repair_peers::Search;
use super::storage_health::StorageWait;
use crate::log_store::{LogPosition, RecoveredLog, context_with_checksum};
use crate::membership::Configuration;
use crate::replica::{AppliedState, Persist};
use crate::types::{LogIndex, NodeId, PersistNumber, Role, Term};

/// Maximum size of the entries in one append message, in bytes; one entry always fits.
pub(super) const APPEND_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of unacknowledged append messages to one follower.
const APPENDS_INFLIGHT_MAX: usize = 256;
/// Maximum size of uncommitted entries, in bytes; further proposals are refused.
const UNCOMMITTED_BYTES_MAX: u64 = 64 << 20;
/// Maximum size of the entries given to the state machine at once, in bytes.
const COMMITTED_BYTES_MAX: u64 = 4 << 20;
/// The snapshot index that a new replica requests, which any snapshot satisfies.
const ANY_SNAPSHOT: u64 = 1;

/// The configuration of an engine.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    /// This replica.
    pub id: NodeId,
    /// Ticks without a leader after which an election starts, drawn from `[n, 2n)`.
    pub election_ticks: usize,
    /// Ticks between heartbeats of a leader.
    pub heartbeat_ticks: usize,
    /// Seed of the election timeouts.
    pub seed: u64,
    /// The logger of raft-rs.
    pub logger: slog::Logger,
}

/// A proposal was not accepted, and surely never will be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProposeError {
    /// This replica does not lead.
    NotLeader,
    /// Too much is uncommitted, or leadership is being handed over.
    Dropped,
}

/// The replication progress of a member, as the leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerProgress {
    /// The last entry that it surely has.
    pub matched: LogIndex,
    /// The last entry in the snapshot that is being sent to the member, if there is one.
    pub snapshot: Option<LogIndex>,
}

/// A Raft participant of one group, on raft-rs.
pub struct RaftEngine {
    pub(super) node: RawNode<LogCache>,
    pub(super) election_ticks: usize,
    pub(super) rng: ChaCha8Rng,
    pub(super) election_timeout: usize,
    /// The term and role when they were last checked; a change redraws the election timeout.
    seen: (u64, StateRole),
    /// A fixed election timeout that a model checker sets in place of the random one.
    election_timeout_pinned: Option<usize>,
    pub(super) persistence: Persistence,
    /// The last term that is durable, and so survives a restart.
    pub(super) durable_term: u64,
    /// A commit index that moved and was not written yet. It is written with the next batch,
    /// because a loss does no harm: applied entries are committed, and the rest is learned again.
    /// The exception is a change of the configuration; see [`Self::take_ready`].
    pub(super) unwritten: Option<HardState>,
    /// The commit index that every follower was told.
    announced: u64,
    /// Messages that are ready to send.
    pub(super) outbox: Vec<Message>,
    /// A leader's request to campaign at once that came before this was possible, and the ticks until it expires.
    pub(super) deferred: Option<(Message, usize)>,
    /// The configuration as of the last configuration change that was handed out.
    pub(super) configuration: Configuration,
    /// The index of the entry, or of the snapshot, that `configuration` came with.
    pub(super) configuration_index: LogIndex,
    pub(super) repair: RepairState,
    pub(super) search: Search,
    pub(super) storage_wait: StorageWait,
    /// Ticks for which the election timer is paused, because votes take long to persist.
    pub(super) vote_wait: usize,
    pub(super) handover: Handover,
    /// Whether a leader has told this replica that it was removed; see `removal.rs`.
    pub(super) has_removal_notice: bool,
    /// Granted votes of this election that raft-rs must not count yet, by voter.
    pub(super) held_votes: BTreeMap<u64, Message>,
    /// The state for invariant checks; `None` once code outside of the engine has had access to raft-rs.
    pub(super) invariants: Option<Invariants>,
    pub(super) logger: slog::Logger,
}

impl RaftEngine {
    /// Resumes from the content of the log store and the state store, which must belong together.
    /// With `reset`, the log store is told to reset the log to `recovered.base`. A state that is
    /// behind the log counts as lost.
    pub fn new(
        config: &EngineConfig,
        mut recovered: RecoveredLog,
        state: &AppliedState,
        reset: bool,
    ) -> Result<RaftEngine, raft::Error> {
        let applied = state.position.index.max(recovered.base.index).0;
        // The commit index is not synced, the state machine may be: what is applied is committed.
        recovered.hard_state.commit = recovered.hard_state.commit.max(applied);
        let mut repair = RepairState::new(&recovered.hard_state);
        let mut configuration = state.configuration.clone();
        if state.position.index < recovered.base.index {
            repair.held_commit = Some(std::mem::replace(&mut recovered.hard_state.commit, applied));
            configuration = Configuration::default();
        }
        let search = Search::new(&recovered);
        let mut persistence = Persistence::default();
        if reset {
            persistence.write(Persist {
                reset: Some(recovered.base),
                hard_state: Some(recovered.hard_state.clone()),
                must_sync: true,
                ..Persist::default()
            });
        }
        let raft_config = raft::Config {
            id: config.id.0,
            election_tick: config.election_ticks,
            heartbeat_tick: config.heartbeat_ticks,
            applied,
            max_size_per_msg: APPEND_BYTES_MAX,
            // Not `batch_append`: raft-rs 0.7 adds entries to a waiting empty append without
            // comparing their start, and the follower then acknowledges entries that it does not
            // have. Followers learn the commit index with the next entries, a heartbeat, or
            // `announce_commit`.
            skip_bcast_commit: true,
            max_inflight_msgs: APPENDS_INFLIGHT_MAX,
            check_quorum: true,
            pre_vote: true,
            read_only_option: ReadOnlyOption::Safe,
            max_uncommitted_size: UNCOMMITTED_BYTES_MAX,
            max_committed_size_per_ready: COMMITTED_BYTES_MAX,
            ..raft::Config::default()
        };
        let base = recovered.base;
        let snapshot = state.snapshot.clone().filter(|(position, _)| *position >= base);
        let cache = LogCache::new(recovered, configuration.to_conf_state(), snapshot);
        let node = RawNode::new(&raft_config, cache, &config.logger)?;
        let mut engine = RaftEngine {
            seen: (node.raft.term, node.raft.state),
            durable_term: node.raft.term,
            node,
            election_ticks: config.election_ticks,
            rng: ChaCha8Rng::seed_from_u64(config.seed),
            election_timeout: 0,
            election_timeout_pinned: None,
            persistence,
            unwritten: None,
            announced: 0,
            outbox: Vec::new(),
            deferred: None,
            configuration,
            configuration_index: state.position.index,
            repair,
            search,
            storage_wait: StorageWait::default(),
            vote_wait: 0,
            handover: Handover::default(),
            has_removal_notice: false,
            held_votes: BTreeMap::new(),
            invariants: Some(Invariants::new(applied)),
            logger: config.logger.clone(),
        };
        engine.set_configuration_index(state.position.index);
        engine.draw_election_timeout();
        engine.after_call();
        engine.announce_repair();
        Ok(engine)
    }

    /// Advances the clock by one tick.
    pub fn tick(&mut self) {
        if self.is_leader() || (self.may_campaign() && self.vote_wait == 0) {
            self.node.tick();
        } else if self.vote_wait == 0 {
            self.node.raft.election_elapsed += 1;
        }
        self.forget_silent_leader();
        self.tick_search();
        self.ask_about_removal();
        self.deferred =
            self.deferred.take().and_then(|(it, left)| Some((it, left.checked_sub(1)?)));
        self.after_call();
    }

    /// Forgets a leader that has gone silent. raft-rs does so only by campaigning, so a learner would name its leader
    /// for ever, even if it missed its own removal. A replica that knows of its removal keeps the name, for clients
    /// that still come to it.
    fn forget_silent_leader(&mut self) {
        let is_removed = || !self.is_new() && self.node.raft.prs().get(self.id().0).is_none();
        if self.election_elapsed() >= 2 * self.election_ticks && !is_removed() {
            self.node.raft.leader_id = raft::INVALID_ID;
        }
    }

    /// Handles a peer's message. An invalid one is dropped, as the network might drop it.
    pub fn handle_message(&mut self, mut message: Message) {
        self.track_removal(&message);
        self.track_handover(&message);
        if self.repair_between_peers(&mut message) {
            self.after_call();
        } else if self.admit_message(&mut message) {
            let kept = self.entries_behind_snapshot(&message);
            let condition = self.condition_of_vote(&message);
            let earlier = self.node.raft.msgs.len();
            let _ = self.node.step(message);
            self.qualify_vote(earlier, condition);
            self.continue_log(kept);
            self.after_call();
        }
    }

    /// Appends an entry, if this replica is the leader. Returns the entry's index and term.
    pub fn propose(&mut self, data: Vec<u8>) -> Result<(LogIndex, Term), ProposeError> {
        if !self.is_leader() {
            return Err(ProposeError::NotLeader);
        }
        let context = context_with_checksum(self.next_position(), &data, &[]);
        let result = self.node.propose(context, data);
        self.after_call();
        match result {
            Ok(()) => Ok((self.last_index(), self.term())),
            Err(_) => Err(ProposeError::Dropped),
        }
    }

    /// The position that raft-rs gives to the next proposal.
    fn next_position(&self) -> LogPosition {
        LogPosition { index: LogIndex(self.last_index().0 + 1), term: self.term() }
    }

    /// Can a change of the configuration be proposed? If not, raft-rs would silently replace it by
    /// an empty entry.
    pub(crate) fn can_change(&self) -> bool {
        self.can_read_index()
            && !self.node.raft.has_pending_conf()
            && self.node.raft.lead_transferee.is_none()
    }

    /// Appends a configuration change; `result` is the configuration that it leads to.
    pub(crate) fn propose_change(
        &mut self,
        change: ConfChangeV2,
        result: &Configuration,
    ) -> Result<(), ProposeError> {
        if !self.can_change() {
            return Err(ProposeError::Dropped);
        }
        let data = change.write_to_bytes().map_err(|_| ProposeError::Dropped)?;
        let context = context_with_checksum(self.next_position(), &data, &result.encode_to_vec());
        let proposed = self.node.propose_conf_change(context, change);
        self.after_call();
        proposed.map_err(|_| ProposeError::Dropped)
    }

    /// Can a ReadIndex be requested? Only after the leader has committed an entry of its term (Raft
    /// §8).
    pub(crate) fn can_read_index(&self) -> bool {
        self.is_leader() && self.node.raft.commit_to_current_term()
    }

    /// Asks for a ReadIndex. The context must never have been used before, by any process.
    pub(crate) fn read_index(&mut self, context: Vec<u8>) {
        self.node.read_index(context);
        self.after_call();
    }

    /// Is there a committed entry that followers may not know to be committed?
    pub(crate) fn has_unannounced_commit(&self) -> bool {
        self.is_leader() && self.node.raft.raft_log.committed > self.announced
    }

    /// Sends the commit index to the followers. While entries are sent, this would double the
    /// messages.
    pub(crate) fn announce_commit(&mut self) {
        if self.has_unannounced_commit() {
            self.announced = self.node.raft.raft_log.committed;
            self.node.raft.bcast_append();
            self.after_call();
        }
    }

    /// Records that all batches up to `number` are durable. The results come with
    /// [`Self::take_ready`].
    pub fn on_persisted(&mut self, number: PersistNumber) {
        if let Some(done) = self.persistence.mark_durable(number) {
            self.on_done(done);
        }
    }

    /// Handles readies that have become durable.
    pub(super) fn on_done(&mut self, done: Done) {
        self.node.on_persist_ready(done.ready);
        self.durable_term = done.term;
        if let Some(index) = done.reset {
            // The state was switched before the log was reset.
            self.node.advance_apply_to(index);
        }
        self.after_call();
        self.campaign_if_told();
        self.outbox.extend(done.messages);
    }

    /// Records that the state machine has applied all entries up to `index`.
    pub fn on_applied(&mut self, index: LogIndex) {
        self.node.advance_apply_to(index.0);
        self.after_call();
        self.campaign_if_told();
    }

    /// Notes that the state machine has installed the snapshot that was handed out last.
    pub fn on_snapshot_installed(&mut self) {
        self.persistence.release_batches();
    }

    /// Is a snapshot being installed?
    pub fn is_installing(&self) -> bool {
        self.persistence.is_installing()
    }

    /// Notes that messages to this peer are being lost.
    pub fn on_unreachable(&mut self, peer: NodeId) {
        self.node.report_unreachable(peer.0);
        self.after_call();
    }

    /// A snapshot was taken. Returns false if a newer one is known.
    pub(crate) fn snapshot_taken(
        &mut self,
        position: LogPosition,
        configuration: Configuration,
    ) -> bool {
        self.node.mut_store().snapshot_taken((position, configuration))
    }

    /// Forgets entries up to `index`, which the state machine must have applied.
    pub fn compact(&mut self, index: LogIndex) {
        let index = index.0.min(self.node.raft.raft_log.applied());
        let compact = self.node.mut_store().compact(index);
        if compact.is_some() {
            self.persistence.write(Persist { compact, ..Persist::default() });
        }
    }

    /// Evicts durable, applied entries from memory, oldest first, until `bytes` are freed or none is left. Returns the
    /// bytes freed. A replica with a backlog, or under repair, evicts unapplied entries too.
    pub fn leave_log_out(&mut self, bytes: u64) -> u64 {
        let log = &self.node.raft.raft_log;
        // A leader counts the sizes of its uncommitted entries, so it needs more than placeholders.
        let last = if (self.is_marked() || self.has_lost_state()) && !self.is_leader() {
            log.persisted
        } else {
            self.log().backlog_end().unwrap_or(log.applied()).min(log.persisted)
        };
        self.node.mut_store().leave_out(last, bytes)
    }

    /// The first entry of each page that has to be read from the log store.
    pub fn start_log_reads(&mut self) -> Vec<LogIndex> {
        let applied = self.node.raft.raft_log.applied();
        self.node.mut_store().start_reads(applied)
    }

    /// Delivers a page of entries that was read from the log store.
    pub fn end_log_read(&mut self, first: LogIndex, entries: Vec<Entry>) {
        if let Some(context) = self.node.mut_store().end_read(first, entries) {
            self.answer_with_page(first);
            self.node.on_entries_fetched(context);
            self.after_call();
        }
    }

    /// Reports whether a snapshot was sent successfully.
    pub fn snapshot_sent(&mut self, to: NodeId, ok: bool) {
        let status = if ok { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.node.report_snapshot(to.0, status);
        self.after_call();
    }

    /// Whether a follower has needed a snapshot that does not exist, since the last call.
    pub(crate) fn take_snapshot_wanted(&self) -> bool {
        self.node.store().take_snapshot_wanted()
    }

    /// Hands leadership to a voter, within an election timeout.
    pub fn transfer_leader(&mut self, to: NodeId) {
        self.node.transfer_leader(to.0);
        self.after_call();
    }

    /// The new leader, while leadership is being transferred.
    pub(crate) fn transferee(&self) -> Option<NodeId> {
        self.node.raft.lead_transferee.map(NodeId)
    }

    /// This replica.
    pub fn id(&self) -> NodeId {
        NodeId(self.node.raft.id)
    }

    /// Does this replica believe that it leads?
    pub fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// The current term.
    pub fn term(&self) -> Term {
        Term(self.node.raft.term)
    }

    /// The role of this replica.
    pub fn role(&self) -> Role {
        match self.node.raft.state {
            StateRole::Leader => Role::Leader,
            StateRole::Follower => Role::Follower,
            StateRole::Candidate => Role::Candidate,
            StateRole::PreCandidate => Role::PreCandidate,
        }
    }

    /// The known leader.
    pub fn leader(&self) -> Option<NodeId> {
        Some(self.node.raft.leader_id).filter(|&id| id != 0).map(NodeId)
    }

    /// The commit index.
    pub fn commit_index(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.committed)
    }

    /// The last durable entry.
    pub(crate) fn persisted_index(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.persisted)
    }

    /// The last entry, durable or not.
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.last_index())
    }

    /// The configuration in force.
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// The index of the entry (or snapshot) that brought the current configuration into force.
    pub(crate) fn configuration_index(&self) -> LogIndex {
        self.configuration_index
    }

    /// The replication progress of a member, if this replica leads.
    pub fn progress(&self, member: NodeId) -> Option<PeerProgress> {
        let progress = self.node.raft.prs().get(member.0).filter(|_| self.is_leader())?;
        Some(PeerProgress {
            matched: LogIndex(progress.matched),
            snapshot: (progress.state == ProgressState::Snapshot)
                .then_some(LogIndex(progress.pending_snapshot)),
        })
    }

    /// The entries that were handed out for persistence and are not compacted.
    pub fn log(&self) -> &LogCache {
        self.node.store()
    }

    /// The newest snapshot.
    pub fn newest_snapshot(&self) -> Option<LogPosition> {
        self.log().newest_snapshot().map(|(position, _)| *position)
    }

    /// Fixes every election timeout at this length, for a model checker that makes the ticks
    /// itself.
    pub fn pin_election_timeout(&mut self, ticks: usize) {
        assert!((self.election_ticks..2 * self.election_ticks).contains(&ticks));
        self.election_timeout_pinned = Some(ticks);
        self.election_timeout = ticks;
        self.after_call();
    }

    /// Ticks since the last sign of a leader, or of a leader's last quorum check.
    pub fn election_elapsed(&self) -> usize {
        self.node.raft.election_elapsed
    }

    /// Exposes raft-rs to planted bugs. This turns the invariant checks off, so that the harness must find the bug
    /// without their help.
    #[cfg(feature = "planted-bugs")]
    pub(crate) fn unchecked(&mut self) -> &mut raft::Raft<LogCache> {
        self.invariants = None;
        &mut self.node.raft
    }

    /// Has this replica never been told who belongs to its group?
    pub(super) fn is_new(&self) -> bool {
        self.node.raft.prs().iter().len() == 0
    }

    /// Keeps raft-rs from using randomness of its own; see the module documentation.
    pub(super) fn after_call(&mut self) {
        let now = (self.node.raft.term, self.node.raft.state);
        if now != self.seen {
            self.seen = now;
            self.held_votes.clear();
            self.handover.reset();
            self.draw_election_timeout();
        }
        self.node.raft.set_randomized_election_timeout(self.election_timeout);
        if self.is_new() {
            self.node.raft.pending_request_snapshot = self.log_base().index.0.max(ANY_SNAPSHOT);
        }
    }

    fn draw_election_timeout(&mut self) {
        self.election_timeout = match self.election_timeout_pinned {
            Some(ticks) => ticks,
            None => self.rng.random_range(self.election_ticks..2 * self.election_ticks),
        };
    }
}

impl std::fmt::Debug for RaftEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftEngine")
            .field("id", &self.node.raft.id)
            .field("role", &self.role())
            .field("term", &self.node.raft.term)
            .field("committed", &self.node.raft.raft_log.committed)
            .finish_non_exhaustive()
    }
}
