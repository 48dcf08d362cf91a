//! The replica: connects the consensus engine with proposals, reads, members, leases and snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::change::MemberError;
use super::config::{AppliedState, ReplicaConfig, ReplicaError};
use super::effects::{Effects, Rejection, Reply};
use super::input::Input;
use super::leases::Leases;
use super::members::Members;
use super::proposals::Proposals;
use super::reads::{Purpose, Reads};
use super::recovery::{ConsistentLog, reconcile_log};
use super::repairs::{Reports, Start};
use super::session_expiry::SessionExpiry;
use super::snapshots::Snapshots;
use super::status::{MemberStatus, ReplicaStatus};
use super::transfer::{Transfer, choose_transferee};
use super::versions::Versions;
use crate::command::{Command, LogCommand};
use crate::consensus::{EngineConfig, ProposeError, RaftEngine, prepare_alone};
use crate::log_store::{LogPosition, RecoveredLog};
use crate::membership::Configuration;
use crate::state_machine::LeaseChange;
use crate::types::{LogIndex, NodeId, RequestId, Role, Term};

/// One replica of one group. The module's documentation has the contract.
#[derive(Debug)]
pub struct Replica {
    pub(super) config: ReplicaConfig,
    pub(super) engine: RaftEngine,
    pub(super) proposals: Proposals,
    pub(super) reads: Reads,
    members: Members,
    transfer: Transfer,
    pub(super) leases: Leases,
    pub(super) snapshots: Snapshots,
    pub(super) session_expiry: SessionExpiry,
    pub(super) versions: Versions,
    pub(super) reports: Reports,
    /// Whether the replica is waiting for a snapshot to replace its lost state.
    pub(super) lacks_state: bool,
    pub(super) start: Start,
    pub(super) applied: LogIndex,
    pub(super) ticks: u64,
    pub(super) effects: Effects,
    seen: Seen,
}

/// A cache of the members' status. It is recomputed only at each tick and after a change of the group, because the
/// status is read far more often.
#[derive(Debug, Default)]
struct Seen {
    key: (Option<NodeId>, Term, LogIndex),
    members: Arc<Vec<MemberStatus>>,
}

impl Replica {
    /// Resumes a replica from the content of its log store and state store. With peers and an empty
    /// state, a compacted log waits for the snapshot of a peer.
    pub fn new(
        config: ReplicaConfig,
        recovered: RecoveredLog,
        state: &AppliedState,
    ) -> Result<Replica, ReplicaError> {
        let fitting = if !config.is_single && state.position.index.0 == 0 {
            ConsistentLog { log: recovered, reset: false }
        } else {
            reconcile_log(recovered, state)?
        };
        let engine_config = EngineConfig {
            id: config.id,
            election_ticks: config.election_ticks,
            heartbeat_ticks: config.heartbeat_ticks,
            seed: config.seed,
            logger: config.logger.clone(),
        };
        let (mut log, reset) = (fitting.log, fitting.reset);
        if config.is_single {
            prepare_alone(config.id, &mut log, state)?;
        }
        let session_expiry = SessionExpiry::new(config.tick, &log.entries);
        let mut engine = RaftEngine::new(&engine_config, log, state, reset)?;
        engine.set_boot(config.boot);
        if config.is_single {
            engine.lead_alone()?;
        }
        let newest =
            engine.newest_snapshot().map_or(engine.log_base().index, |newest| newest.index);
        let mut replica = Replica {
            lacks_state: engine.has_lost_state(),
            reports: Reports::default(),
            start: Start::new(state.position.index, &engine),
            engine,
            proposals: Proposals::default(),
            reads: Reads::new(config.boot),
            members: Members::new(config.election_ticks),
            transfer: Transfer::default(),
            leases: Leases::new(&state.leases, config.tick),
            snapshots: Snapshots::new(config.compaction, newest),
            session_expiry,
            versions: Versions::default(),
            applied: state.position.index,
            ticks: 0,
            effects: Effects::default(),
            seen: Seen::default(),
            config,
        };
        replica.see_members();
        Ok(replica)
    }

    /// Processes one input.
    pub fn step(&mut self, input: Input) {
        match input {
            Input::Tick => self.tick(),
            Input::Idle => self.engine.announce_commit(),
            Input::Message(message) => {
                self.members.record_contact(NodeId(message.from), self.ticks);
                self.versions.record_peer_version(&message);
                self.reports.record_report(&message, self.ticks);
                self.engine.handle_message(message);
                self.start.limit_to(self.engine.last_index());
            }
            Input::Write { request, mut command } => {
                self.add_leader_decisions(&mut command);
                self.write(request, &command);
            }
            Input::Read { request } => self.queue_read(request, Purpose::Read),
            Input::KeepAlive { request, lease } => self.keep_alive(request, lease),
            Input::ChangeMembers { request, change, timeout_ticks } => {
                let deadline = self.ticks.saturating_add(timeout_ticks);
                let engine = &mut self.engine;
                let started = match self.config.is_single {
                    true => Err(MemberError::SingleMode.into()),
                    false => {
                        self.members.start_change(engine, request, &change, self.ticks, deadline)
                    }
                };
                self.reject_unless(request, started);
            }
            Input::TransferLeader { request, to } => self.transfer_leader(request, to),
            Input::TakeSnapshot { request } => {
                self.effects.replies.extend(self.snapshots.request(request));
            }
            Input::Persisted(number) => self.engine.on_persisted(number),
            Input::Applied { index, entries, leases } => {
                assert!(index > self.applied, "entry {index} was applied after {}", self.applied);
                self.applied = index;
                self.engine.on_applied(index);
                self.leases.on_applied(&leases, self.ticks);
                self.session_expiry.on_applied(&entries, self.ticks);
                self.effects.replies.extend(self.proposals.answer_applied(index, entries));
            }
            Input::Installed { position, leases } => self.installed(position, &leases),
            Input::SnapshotTaken { position, configuration } => {
                let replies = self.snapshots.on_taken(&mut self.engine, position, configuration);
                self.effects.replies.extend(replies);
            }
            Input::SnapshotFailed => {
                self.effects.replies.extend(self.snapshots.on_failed(self.ticks));
            }
            Input::SnapshotSent { to, position, ok } => {
                self.engine.transfer_ended(to);
                // The result of an earlier snapshot says nothing about the one that is on its way.
                let awaited = self.engine.progress(to).and_then(|progress| progress.snapshot);
                if awaited == Some(position.index) {
                    if !ok {
                        self.snapshots.did_not_arrive(to);
                    }
                    self.engine.snapshot_sent(to, ok);
                }
            }
            Input::Unreachable(peer) => self.engine.on_unreachable(peer),
        }
    }

    /// Returns the effects of all inputs since the last call.
    pub fn take_effects(&mut self) -> Effects {
        self.settle_reads();
        self.members.propose_next_step(&mut self.engine, self.ticks);
        let led = self.engine.is_leader();
        let ready = self.engine.take_ready();
        let signed = ready.messages.into_iter().map(|mut message| {
            self.versions.add_to_message(&mut message);
            message
        });
        self.effects.messages.extend(signed);
        for snapshot in &ready.snapshots {
            self.snapshots.on_sending(snapshot.to, snapshot.position);
        }
        self.effects.snapshots.extend(ready.snapshots);
        self.effects.persist.extend(ready.persist);
        let bytes = ready.committed.iter().map(|entry| entry.data.len() as u64).sum();
        self.snapshots.handed_out(bytes);
        self.effects.committed.extend(ready.committed);
        self.effects.install = ready.install.or(self.effects.install.take());
        if led && !self.engine.is_leader() && self.is_removed() {
            // A removed replica does not learn whether its entries are committed.
            self.effects.replies.extend(self.proposals.answer_as_unknown(LogIndex(u64::MAX)));
        }
        for (context, index) in ready.reads {
            self.reads.confirm(&context, index);
        }
        self.release_reads();
        if self.seen.key != self.seen_key() {
            self.see_members();
        }
        let members = self.members.answer_finished_requests(&self.engine, self.applied, self.ticks);
        self.effects.replies.extend(members);
        self.effects.replies.extend(self.transfer.answer_if_finished(&self.engine, self.ticks));
        self.effects.take_snapshot =
            self.snapshots.start_if_due(&self.engine, self.applied, self.ticks);
        self.assert_invariants();
        std::mem::take(&mut self.effects)
    }

    /// The invariants between the engine and the state machine; `consensus/invariants.rs` has
    /// those of Raft.
    fn assert_invariants(&self) {
        let applied = self.applied;
        let committed = self.engine.commit_index();
        assert!(applied <= committed, "entry {applied} is applied, and {committed} is committed");
        let base = self.engine.log_base().index;
        assert!(
            base <= applied || self.engine.is_installing() || self.lacks_state,
            "the log is compacted up to {base}, but the state ends at {applied}"
        );
        assert!(
            self.proposals.len() <= self.config.pending_writes_max
                && self.reads.len() <= self.config.pending_reads_max,
            "more requests wait than the limits allow"
        );
    }

    /// The status of this replica.
    pub fn status(&self) -> ReplicaStatus {
        let configuration = self.engine.configuration();
        let voters = configuration.voters.iter().chain(&configuration.voters_outgoing);
        let voters: BTreeSet<NodeId> = voters.copied().map(NodeId).collect();
        ReplicaStatus {
            id: self.config.id,
            role: self.engine.role(),
            term: self.engine.term(),
            leader: self.engine.leader(),
            committed: self.engine.commit_index(),
            applied: self.applied,
            persisted: self.engine.persisted_index(),
            first_index: LogIndex(self.engine.log_base().index.0 + 1),
            last_index: self.engine.last_index(),
            log_bytes: self.engine.log().memory_bytes(),
            snapshot: self.engine.newest_snapshot(),
            voters: voters.into_iter().collect(),
            members: Arc::clone(&self.seen.members),
            removed: self.is_removed(),
        }
    }

    /// On the leader: the number of entries by which each follower is behind. Empty elsewhere.
    pub fn follower_lags(&self) -> BTreeMap<NodeId, u64> {
        let last = self.engine.last_index();
        let members = self.engine.configuration().members().into_iter();
        let others = members.filter(|member| *member != self.config.id);
        others
            .filter_map(|member| {
                let matched = self.engine.progress(member)?.matched;
                Some((member, last.0.saturating_sub(matched.0)))
            })
            .collect()
    }

    /// The role of this replica. Cheaper than [`Self::status`].
    pub fn role(&self) -> Role {
        self.engine.role()
    }

    /// Does an [`Input::Idle`] have an effect now?
    pub fn awaits_idle(&self) -> bool {
        self.engine.has_unannounced_commit()
    }

    /// Asks for a new snapshot to replace a damaged one.
    pub fn want_snapshot(&mut self) {
        self.snapshots.request_soon();
    }

    /// The current term.
    pub fn term(&self) -> Term {
        self.engine.term()
    }

    /// The commit index.
    pub fn commit_index(&self) -> LogIndex {
        self.engine.commit_index()
    }

    /// The last known configuration of the group.
    pub fn configuration(&self) -> &Configuration {
        self.engine.configuration()
    }

    /// Ticks since the last message of a leader, or on a leader since its last quorum check.
    pub fn election_elapsed(&self) -> usize {
        self.engine.election_elapsed()
    }

    /// Fixes every election timeout at this length, for a model checker that makes the ticks
    /// itself.
    pub fn pin_election_timeout(&mut self, ticks: usize) {
        self.engine.pin_election_timeout(ticks);
    }

    /// Feeds everything that can influence this replica's future to `hasher`.
    ///
    /// Replicas with the same fingerprint behave alike from now on, provided that `heartbeat_ticks`
    /// is 1 (see [`RaftEngine::fingerprint`]), requests never time out, no operator changes members,
    /// and all members know the version that commands need.
    pub fn fingerprint(&self, hasher: &mut impl Hasher) {
        self.engine.fingerprint(hasher);
        self.proposals.hash(hasher);
        self.reads.hash(hasher);
        self.members.fingerprint(hasher);
        self.transfer.hash(hasher);
        self.leases.fingerprint(self.ticks, hasher);
        self.session_expiry.hash(hasher);
        self.snapshots.fingerprint(self.ticks, hasher);
        self.applied.hash(hasher);
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.engine.tick();
        self.members.tick(&self.engine);
        self.reports.forget_before(self.ticks.saturating_sub(self.config.election_ticks as u64));
        self.see_members();
        self.versions.common_version(&self.engine);
        self.revoke_leases();
        let expired = self.proposals.expire(self.ticks);
        self.effects.replies.extend(expired);
        let expired = self.reads.expire(self.ticks);
        self.effects.replies.extend(expired);
    }

    fn write(&mut self, request: RequestId, command: &LogCommand) {
        let rejection = if let Some((limit, max)) = self.limit_reached(command) {
            if self.engine.is_leader() {
                Rejection::AtLimit { limit, max }
            } else {
                Rejection::NotLeader { leader: self.engine.leader() }
            }
        } else if self.engine.is_leader()
            && command.needs > self.versions.common_version(&self.engine)
        {
            Rejection::NotUnderstood
        } else if self.engine.is_leader()
            && command
                .command
                .as_ref()
                .is_some_and(|it| it.attaches_to(|id| self.leases.is_full(id)))
        {
            Rejection::LeaseFull
        } else {
            match self.engine.propose(command.encode_entry()) {
                Ok((index, term)) => {
                    let deadline = self.ticks.saturating_add(self.config.request_timeout_ticks);
                    let older = self.proposals.insert(index, term, request, deadline);
                    self.effects.replies.extend(older);
                    return;
                }
                Err(ProposeError::NotLeader) => {
                    Rejection::NotLeader { leader: self.engine.leader() }
                }
                Err(ProposeError::Dropped) => Rejection::Busy,
            }
        };
        self.effects.replies.push((request, Reply::Rejected(rejection)));
    }

    /// The name and the value of the limit that a command would exceed.
    fn limit_reached(&self, command: &LogCommand) -> Option<(&'static str, u64)> {
        let grants = matches!(command.command, Some(Command::GrantLease(_)));
        let log_bytes_max = self.config.compaction.log_bytes_max;
        if self.proposals.len() >= self.config.pending_writes_max {
            Some(("proposals", self.config.pending_writes_max as u64))
        } else if grants && self.leases.len() >= self.config.leases_max {
            Some(("leases", self.config.leases_max as u64))
        } else if self.engine.log().bytes() >= log_bytes_max {
            Some(("log-bytes", log_bytes_max))
        } else {
            None
        }
    }

    pub(super) fn queue_read(&mut self, request: RequestId, purpose: Purpose) {
        let queued = if !self.engine.is_leader() {
            Err(Rejection::NotLeader { leader: self.engine.leader() })
        } else if self.reads.len() >= self.config.pending_reads_max {
            let max = self.config.pending_reads_max as u64;
            Err(Rejection::AtLimit { limit: "reads", max })
        } else {
            let deadline = self.ticks.saturating_add(self.config.request_timeout_ticks);
            self.reads.push(request, purpose, deadline);
            Ok(())
        };
        self.reject_unless(request, queued);
    }

    fn transfer_leader(&mut self, request: RequestId, to: Option<NodeId>) {
        let (engine, members, ticks) = (&mut self.engine, &self.members, self.ticks);
        let deadline = ticks.saturating_add(2 * self.config.election_ticks as u64);
        let started = if engine.is_leader() {
            choose_transferee(engine, to, |node| members.is_active(engine, node, ticks))
                .and_then(|to| self.transfer.start(engine, request, to, deadline))
                .map_err(Rejection::from)
        } else {
            Err(Rejection::NotLeader { leader: engine.leader() })
        };
        self.reject_unless(request, started);
    }

    fn installed(&mut self, position: LogPosition, leases: &[LeaseChange]) {
        assert!(position.index >= self.applied, "an older snapshot has replaced the state");
        self.applied = position.index;
        self.lacks_state = false;
        self.engine.on_snapshot_installed();
        self.snapshots.on_installed(position);
        self.leases = Leases::new(leases, self.config.tick);
        self.effects.replies.extend(self.proposals.answer_as_unknown(position.index));
    }

    /// Was this replica removed from its group?
    fn is_removed(&self) -> bool {
        let members = self.engine.configuration().members();
        self.has_removal_notice() || (!members.is_empty() && !members.contains(&self.config.id))
    }

    fn reject_unless(&mut self, request: RequestId, started: Result<(), Rejection>) {
        if let Err(rejection) = started {
            self.effects.replies.push((request, Reply::Rejected(rejection)));
        }
    }

    /// Rejects the reads that were waiting when leadership was lost, and starts the queued ones.
    fn settle_reads(&mut self) {
        let refused = self.reads.on_leadership_change(
            self.engine.is_leader(),
            self.engine.term(),
            self.engine.leader(),
        );
        self.effects.replies.extend(refused);
        if self.engine.can_read_index()
            && let Some(context) = self.reads.next_batch(self.engine.term())
        {
            self.engine.read_index(context);
        }
    }

    fn release_reads(&mut self) {
        for (request, purpose) in self.reads.take_ready(self.applied) {
            match purpose {
                Purpose::Read => self.effects.reads.push(request),
                Purpose::KeepAlive(lease, term) => self.answer_keep_alive(request, lease, term),
            }
        }
    }

    fn see_members(&mut self) {
        let members = Arc::new(self.members.status(&self.engine, self.ticks));
        self.seen = Seen { key: self.seen_key(), members };
    }

    fn seen_key(&self) -> (Option<NodeId>, Term, LogIndex) {
        (self.engine.leader(), self.engine.term(), self.engine.configuration_index())
    }

    /// The index and the term that the state must have reached before it answers a read that comes now.
    /// Earlier leaders may have committed more than this replica knows until an entry of its term is committed.
    pub fn least_for_read(&self) -> LogPosition {
        LogPosition { index: self.commit_index(), term: self.term() }
    }

    /// Exposes raft-rs to planted bugs, which corrupt its state in ways that no input can. None in mode single.
    #[cfg(feature = "planted-bugs")] // hook of server/planted-bugs
    pub fn raft(&mut self) -> Option<&mut raft::Raft<impl raft::Storage>> {
        (!self.config.is_single).then(|| self.engine.unchecked())
    }

    /// The start of the log, and its entries as (term, data). For invariants in tests, which keep
    /// all entries in memory.
    pub fn log(&self) -> (LogPosition, impl Iterator<Item = (Term, &[u8])>) {
        let entries = self.engine.log().entries_after(0);
        (self.engine.log_base(), entries.map(|entry| (Term(entry.term), &entry.data[..])))
    }
}
