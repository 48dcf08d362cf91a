//! The thread that owns the replicas of all groups.
//!
//! A turn takes inputs from the inbox for any of the replicas, and then performs the effects of
//! those that had inputs: it sends all messages, then one list of tasks to the log thread and one
//! to the apply thread.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::time::Instant;

use raft::eraftpb;
use server_core::bootstrap::{Founders, Standing};
use server_core::log_store::LogPosition;
use server_core::replica::{
    CommittedEntry, Input, Persist, Rejection, ReplicaConfig, SendSnapshot,
};
use server_core::types::{GroupId, NodeId, RequestId, Role};

use super::appends;
use super::changes::Changes;
use super::directory::Directory;
use super::group::{
    ApplyTask, Completion, LogTask, UnproposedWrite, committed_bytes, persist_bytes,
};
use super::hosted::{Hosted, HostedGroups};
use super::idle::IdleTimers;
use super::inbox::{Inbox, Lane, PendingRead, QueueSelection, Request, Taken, Urgency, refuse_all};
use super::log_budget::LogBudget;
use super::log_thread::Fsync;
use super::messages::NodeError;
use super::reclaimer::Parts;
use super::repairs::RepairKeeper;
use super::reply_to::WakeList;
use super::scrub::Scrubber;
use super::snapshot_io::{OutgoingSnapshot, SnapshotCallback};
use super::space_keeper::SpaceKeeper;
use super::storage_watch::StorageWatch;
use super::ticker::Ticker;
use crate::metrics::Metrics;

/// Bytes that may wait for the log thread before the core thread takes only completions and ticks.
const LOG_BACKLOG_BYTES_MAX: usize = 64 << 20;
/// Bytes that may wait for the apply thread before the core thread takes only completions and
/// ticks.
const APPLY_BACKLOG_BYTES_MAX: usize = 64 << 20;
/// Bytes that are waiting for the apply thread, or applied but not reported, beyond which the apply
/// thread reports at once.
const URGENT_APPLY_BYTES: usize = 4 << 20;
/// Reads that may wait for the apply thread before the core thread takes only completions and
/// ticks.
const READ_BACKLOG_MAX: usize = 16_384;

/// Sends messages to peers. Must not block.
pub trait PeerSender: Send {
    /// Sends or queues a message of a group to `message.to`. Returns false if it was dropped.
    fn send(&mut self, group: GroupId, message: eraftpb::Message) -> bool;

    /// Reports the addresses, `host:port`, of a group's members.
    fn members(&mut self, addresses: &BTreeMap<u64, String>);

    /// Reports the voters of a group; none if the group has left this node.
    fn voters(&mut self, _group: GroupId, _voters: BTreeSet<NodeId>) {}

    /// Sends a snapshot in the background, and calls `done` once with the result.
    fn send_snapshot(&mut self, snapshot: OutgoingSnapshot, done: SnapshotCallback);
}

/// The state of the core thread.
pub(super) struct CoreThread {
    pub(super) groups: HostedGroups,
    pub(super) changes: Changes,
    pub(super) inbox: Arc<Inbox>,
    pub(super) outbox: Outbox,
    pub(super) peers: Box<dyn PeerSender>,
    /// Peers to which a message could not be sent.
    pub(super) unreachable: BTreeSet<(GroupId, NodeId)>,
    /// Peers that need a snapshot which is not kept any more.
    pub(super) unsent: BTreeMap<(GroupId, NodeId), LogPosition>,
    pub(super) directory: Arc<Directory>,
    pub(super) ticker: Ticker,
    pub(super) storage: StorageWatch,
    pub(super) idle_timers: IdleTimers,
    pub(super) log_budget: LogBudget,
    pub(super) fsync: Fsync,
    pub(super) repairs: RepairKeeper,
    /// None if the node has no disk.
    pub(super) space: Option<SpaceKeeper>,
    /// None if the node has no disk.
    pub(super) scrubber: Option<Scrubber>,
    pub(super) request_ids: RequestIds,
    pub(super) metrics: Arc<Metrics>,
}

/// Generates request ids that are unique in this process.
#[derive(Debug, Default)]
pub(super) struct RequestIds(u64);

/// Tasks of one turn for the other threads, and the amount that they have not completed.
pub(super) struct Outbox {
    log: Sender<LogTask>,
    apply: Sender<Vec<ApplyTask>>,
    writes: Vec<(GroupId, Persist)>,
    /// Must the next write be synced in any case?
    forces_sync: bool,
    tasks: Vec<ApplyTask>,
    log_bytes: usize,
    apply_bytes: usize,
    reads_waiting: Arc<AtomicUsize>,
}

impl CoreThread {
    /// Runs until the inbox is closed.
    pub(super) fn run(mut self, founders: Option<Arc<Founders>>) -> Result<(), Infallible> {
        if let Some(founders) = founders {
            self.wait_for_bootstrap(&founders);
        }
        loop {
            let taken = self.inbox.take(self.intake(), self.next_turn());
            if taken.closed {
                for (_, lane) in taken.lanes {
                    refuse_all(lane.requests, NodeError::Stopping);
                }
                // The requests that are still pending are dropped here, which tells their clients
                // that the outcome is unknown.
                return Ok(());
            }
            self.turn(taken, Instant::now());
        }
    }

    /// The queues that the next turn may take from.
    pub(super) fn intake(&self) -> QueueSelection {
        match self.outbox.is_backlogged() {
            true => QueueSelection::CompletionsOnly,
            false => QueueSelection::Everything,
        }
    }

    /// The time of the next turn, unless inputs come earlier.
    pub(super) fn next_turn(&self) -> Instant {
        let tick = self.ticker.next_tick_time();
        self.idle_timers.next_idle_time().map_or(tick, |at| at.min(tick))
    }

    /// Feeds the `taken` inputs and the ticks that are due to the replicas, and performs their effects.
    pub(super) fn turn(&mut self, taken: Taken, now: Instant) {
        self.step_all(taken, now);
        let touched = self.groups.take_touched();
        for group in &touched {
            self.perform(*group, now);
        }
        self.outbox.flush();
        for group in touched {
            if let Some(hosted) = self.groups.get_mut(group) {
                if let Some(repairs) = hosted.new_repairs() {
                    self.metrics.group(group.0).repair.set(repairs.own.is_some().into());
                    self.directory.set_repairs(group, repairs);
                }
                hosted.publish_status(group);
            }
        }
    }

    /// Refuses all requests until the bootstrap is complete or the inbox is closed, if a replica is
    /// the only voter of its group. Other replicas cannot lead earlier, because they get no votes.
    fn wait_for_bootstrap(&mut self, founders: &Founders) {
        let ReplicaConfig { id, election_ticks, tick, .. } = self.changes.replica;
        let is_waiting = || founders.standing() == Standing::Bootstrapping;
        if !is_waiting() || !self.groups.replicas().iter().any(|it| it.status().voters == [id]) {
            return;
        }
        while is_waiting() {
            let taken = self.inbox.take(QueueSelection::Everything, Instant::now() + tick);
            for (_, lane) in taken.lanes {
                refuse_all(lane.requests, Rejection::NotLeader { leader: None }.into());
            }
            if taken.closed {
                return;
            }
        }
        // The wait counts as the first election timeout.
        for (_, hosted) in self.groups.iter_mut() {
            for _ in 0..2 * election_ticks {
                if hosted.replica().role() == Role::Follower {
                    hosted.tick();
                }
            }
        }
    }

    /// Feeds one turn's inputs to the replicas. Ticks come last, so that after a pause they see the waiting messages
    /// before time passes.
    fn step_all(&mut self, taken: Taken, now: Instant) {
        for completion in taken.completions {
            self.complete(completion, now);
        }
        for change in taken.changes {
            self.changes.begin(change, &mut self.groups, &mut self.outbox);
        }
        for (group, snapshot) in taken.snapshots {
            if let Some(hosted) = self.groups.get_for_input(group) {
                hosted.receive_snapshot(snapshot);
            }
        }
        for (group, lane) in taken.lanes {
            self.step_lane(group, lane);
        }
        for ((group, to), position) in mem::take(&mut self.unsent) {
            if let Some(hosted) = self.groups.get_for_input(group) {
                hosted.step(Input::SnapshotSent { to, position, ok: false });
            }
        }
        for (group, peer) in mem::take(&mut self.unreachable) {
            if let Some(hosted) = self.groups.get_for_input(group) {
                hosted.step(Input::Unreachable(peer));
            }
        }
        for group in self.idle_timers.take_idle_groups(now) {
            if !self.groups.has_had_input(group)
                && let Some(hosted) = self.groups.get_for_input(group)
            {
                hosted.step(Input::Idle);
            }
        }
        let ticks = self.ticker.take_due_ticks(now);
        if ticks > 0 {
            let wait = self.storage.advance(ticks as usize);
            for _ in 0..ticks {
                self.groups.tick_all(wait);
            }
            self.log_budget.enforce(self.groups.replicas());
            self.repairs.tick(&mut self.groups, &mut self.outbox);
            self.groups.count_sessions(|group| self.metrics.group(group.0).sessions.get());
            if let Some(space) = &mut self.space {
                space.tick(now, &mut self.groups, &mut self.outbox, &mut self.request_ids);
            }
            if let Some(scrubber) = &mut self.scrubber {
                let is_short_of_room =
                    self.space.as_ref().is_some_and(SpaceKeeper::is_short_of_disk);
                scrubber.tick(now, is_short_of_room, &mut self.groups, &mut self.outbox);
                scrubber.repair.tick(now, &mut self.groups, &mut *self.peers, &mut self.outbox);
            }
            self.measure();
        }
    }

    /// Updates gauges, once per tick.
    fn measure(&self) {
        for (group, lags) in self.groups.follower_lags() {
            self.metrics.group(group.0).set_lags(lags);
        }
        self.metrics.storage_is_stuck.set(self.storage.is_stuck().into());
        self.metrics.log_queue_bytes.set(self.outbox.log_bytes as u64);
        self.metrics.apply_queue_bytes.set(self.outbox.apply_bytes as u64);
        let (requests, messages) = self.inbox.lengths();
        self.metrics.inbox_requests.set(requests as u64);
        self.metrics.inbox_messages.set(messages as u64);
    }

    fn complete(&mut self, completion: Completion, now: Instant) {
        if let Completion::LogRemoved { group } = completion {
            self.peers.voters(group, BTreeSet::new());
        }
        match completion {
            Completion::Persisted { numbers, bytes } => {
                self.outbox.log_bytes -= bytes;
                for (group, number, log) in numbers {
                    if let Some(hosted) = self.groups.get_for_input(group) {
                        hosted.invariants.on_persisted(number, log, self.fsync);
                        hosted.step(Input::Persisted(number));
                    }
                }
            }
            Completion::Applied { group, index, entries, leases, bytes } => {
                self.outbox.apply_bytes -= bytes;
                if let Some(hosted) = self.groups.get_for_input(group) {
                    hosted.invariants.on_applied(&entries);
                    hosted.step(Input::Applied { index, entries, leases });
                }
            }
            Completion::Installed { group, position, leases } => {
                if let Some(scrubber) = &mut self.scrubber {
                    scrubber.repair.forget_state(group);
                }
                if let Some(hosted) = self.groups.get_for_input(group) {
                    // The old snapshots are of the state that was replaced.
                    hosted.snapshots.clear();
                    hosted.invariants.on_flushed(position);
                    hosted.step(Input::Installed { position, leases });
                }
            }
            Completion::SnapshotTaken { group, snapshots } => {
                if let Some(hosted) = self.groups.get_for_input(group) {
                    self.directory.set_newest_snapshot(group, snapshots.first());
                    snapshots.iter().for_each(|it| hosted.invariants.on_flushed(it.position()));
                    hosted.snapshots = snapshots;
                    let input = match hosted.snapshots.first() {
                        Some(newest) => Input::SnapshotTaken {
                            position: newest.position(),
                            configuration: newest.configuration().clone(),
                        },
                        None => Input::SnapshotFailed,
                    };
                    hosted.step(input);
                }
            }
            Completion::SnapshotFailed { group } => {
                if let Some(hosted) = self.groups.get_for_input(group) {
                    hosted.step(Input::SnapshotFailed);
                }
            }
            Completion::SnapshotSent { group, to, position, ok } => {
                if let Some(hosted) = self.groups.get_for_input(group) {
                    hosted.step(Input::SnapshotSent { to, position, ok });
                }
            }
            Completion::DryRun { write, reads_too_much } => {
                self.outbox.apply_bytes -= write.bytes();
                let mut wake_list = WakeList::default();
                if reads_too_much {
                    let rejection = Rejection::ReadsTooMuch { max: write.command.read_bytes_max };
                    write.reply.send(Err(rejection.into()), &mut wake_list);
                } else if let Some(hosted) = self.groups.get_for_input(write.group) {
                    let (space, ids) = (self.space.as_mut(), &mut self.request_ids);
                    propose(hosted, *write, space, ids, &mut wake_list);
                } else {
                    write.reply.send(Err(NodeError::NotHosted), &mut wake_list);
                }
            }
            Completion::Awaited(waiter) => drop(waiter),
            Completion::Measured(sizes) => {
                if let Some(space) = &mut self.space {
                    space.on_sizes_measured(now, sizes);
                }
            }
            Completion::Compacted(compacted) => {
                if let Some(space) = &mut self.space {
                    let parts = Parts {
                        groups: &mut self.groups,
                        outbox: &mut self.outbox,
                        request_ids: &mut self.request_ids,
                    };
                    space.reclaimer.on_compacted(now, compacted, parts);
                }
            }
            Completion::Scrubbed(progress) => {
                if let Some(scrubber) = &mut self.scrubber {
                    scrubber.step_ended(now, progress);
                }
            }
            Completion::LogRead { group, first, entries } => {
                if let Some(hosted) = self.groups.get_for_input(group) {
                    hosted.replica().end_log_read(first, entries);
                }
            }
            Completion::FragmentsRead(fragments) => {
                self.repairs.end_read(fragments, &mut self.groups);
            }
            Completion::LogAdded { .. }
            | Completion::StateAdded { .. }
            | Completion::LogRemoved { .. }
            | Completion::StateRemoved { .. } => {
                self.changes.go_on(completion, &mut self.groups, &mut self.outbox);
            }
        }
    }

    fn step_lane(&mut self, group: GroupId, lane: Lane) {
        let Some(hosted) = self.groups.get_for_input(group) else {
            // The map follower adds the replica if it should be here. Until then messages can be
            // dropped, because Raft repeats them.
            self.directory.count_strays(lane.messages.len() as u64);
            refuse_all(lane.requests, NodeError::NotHosted);
            return;
        };
        for message in lane.messages {
            if let Some(space) = &mut self.space {
                space.record_peer_report(group, &message);
            }
            if let Some(scrubber) = &mut self.scrubber
                && !self.storage.is_stuck()
                && let Some(answer) =
                    scrubber.repair.handle_message(group, hosted.replica(), &message)
            {
                self.peers.send(group, answer);
            }
            hosted.step(Input::Message(message));
        }
        let mut local_reads = Vec::new();
        let mut wake_list = WakeList::default();
        for request in lane.requests {
            match request {
                Request::Write { command, reply } => {
                    let write = UnproposedWrite { group, command, reply };
                    if write.command.read_bytes_max != 0 && hosted.is_leader() {
                        self.outbox.dry_run(write);
                    } else {
                        let (space, ids) = (self.space.as_mut(), &mut self.request_ids);
                        propose(hosted, write, space, ids, &mut wake_list);
                    }
                }
                Request::Read(read) => hosted.read(self.request_ids.next(), read),
                Request::LocalRead(read) => match hosted.replica().admit_local_read() {
                    Ok(()) => local_reads.push(read),
                    Err(rejection) => read.reply.send(Err(rejection.into()), &mut wake_list),
                },
                Request::KeepAlive { lease, reply } => {
                    let request = self.request_ids.next();
                    hosted.pending.keep_alive(request, reply);
                    hosted.step(Input::KeepAlive { request, lease });
                }
                Request::Administer { what, reply } => {
                    let request = self.request_ids.next();
                    hosted.pending.add_admin_request(request, reply);
                    hosted.step(what.into_input(request));
                }
            }
        }
        self.outbox.serve(group, local_reads, LogPosition::default());
    }

    fn perform(&mut self, group: GroupId, now: Instant) {
        let Some(hosted) = self.groups.get_mut(group) else { return };
        let effects = hosted.take_effects();
        if let Some(voters) = hosted.new_voters() {
            self.peers.voters(group, voters);
        }
        if let Some(addresses) = hosted.new_addresses() {
            self.peers.members(addresses);
        }
        for mut message in appends::merge_appends(effects.messages) {
            if let Some(space) = &self.space {
                space.attach_report(group, &mut message);
            }
            let to = NodeId(message.to);
            if !self.peers.send(group, message) {
                self.unreachable.insert((group, to));
            }
        }
        for SendSnapshot { to, message, position } in effects.snapshots {
            let inbox = Arc::clone(&self.inbox);
            let done: SnapshotCallback = Box::new(move |ok| {
                let sent = Completion::SnapshotSent { group, to, position, ok };
                inbox.push_completions([sent], Urgency::Now);
            });
            match hosted.snapshot(position) {
                Some(source) => {
                    let outgoing = OutgoingSnapshot { group, to, message, source };
                    self.peers.send_snapshot(outgoing, done);
                }
                None => {
                    self.unsent.insert((group, to), position);
                }
            }
        }
        for first in hosted.replica().start_log_reads() {
            self.outbox.change_log(LogTask::Read { group, first });
        }
        self.outbox.persist(group, effects.persist);
        let is_awaited = hosted.is_leader() || hosted.replica().is_replaying();
        self.outbox.apply(group, effects.committed, is_awaited);
        self.idle_timers.restart(group, hosted.awaits_idle(), now);
        let installed = effects.install.map(|install| install.position);
        if let Some(received) = hosted.take_received(installed) {
            self.outbox.change_state(ApplyTask::Install { group, received });
        }
        if effects.take_snapshot {
            let first = hosted.configuration().clone();
            self.outbox.change_state(ApplyTask::TakeSnapshot { group, first });
        }
        let (reads, least) = hosted.pending.take_reads(&effects.reads);
        self.outbox.serve(group, reads, least);
        let mut wake_list = WakeList::default();
        let term = hosted.term();
        for (request, reply) in effects.replies {
            hosted.pending.resolve(request, reply, term, &mut wake_list);
        }
    }
}

/// Passes a write to its replica, unless its client is gone or there is no space for it.
fn propose(
    hosted: &mut Hosted,
    UnproposedWrite { command, reply, .. }: UnproposedWrite,
    space: Option<&mut SpaceKeeper>,
    request_ids: &mut RequestIds,
    wake_list: &mut WakeList,
) {
    if reply.is_closed() {
        return;
    }
    if let Some(space) = space
        && let Err(rejection) = space.admit(hosted, &command)
    {
        return reply.send(Err(rejection.into()), wake_list);
    }
    let request = request_ids.next();
    hosted.pending.write(request, reply);
    hosted.step(Input::Write { request, command });
}

impl RequestIds {
    pub(super) fn next(&mut self) -> RequestId {
        self.0 += 1;
        RequestId(self.0)
    }
}

/// Sends cannot fail: the log and apply threads end only after the core thread, or end the process.
impl Outbox {
    pub(super) fn new(
        log: Sender<LogTask>,
        apply: Sender<Vec<ApplyTask>>,
        reads_waiting: Arc<AtomicUsize>,
    ) -> Outbox {
        let (writes, tasks) = (Vec::new(), Vec::new());
        Outbox {
            log,
            apply,
            writes,
            forces_sync: false,
            tasks,
            log_bytes: 0,
            apply_bytes: 0,
            reads_waiting,
        }
    }

    fn is_backlogged(&self) -> bool {
        self.log_bytes > LOG_BACKLOG_BYTES_MAX
            || self.apply_bytes > APPLY_BACKLOG_BYTES_MAX
            || self.reads_waiting.load(Ordering::Relaxed) > READ_BACKLOG_MAX
    }

    fn persist(&mut self, group: GroupId, batches: Vec<Persist>) {
        for persist in batches {
            self.log_bytes += persist_bytes(&persist);
            self.writes.push((group, persist));
        }
    }

    /// Queues entries for the apply thread. On a follower no client waits for them, so they are not urgent unless the
    /// backlog is large or the configuration changes.
    fn apply(&mut self, group: GroupId, entries: Vec<CommittedEntry>, is_awaited: bool) {
        if !entries.is_empty() {
            let bytes = committed_bytes(&entries);
            self.apply_bytes += bytes;
            let urgent = is_awaited
                || self.apply_bytes > URGENT_APPLY_BYTES
                || entries.iter().any(|entry| entry.configuration.is_some());
            self.tasks.push(ApplyTask::Entries { group, entries, bytes, urgent });
        }
    }

    /// Queues a write that may read too much, so that it can be refused before it is in the log. The limit in the
    /// entry covers values that grow between the dry run and the entry.
    fn dry_run(&mut self, write: UnproposedWrite) {
        self.apply_bytes += write.bytes();
        self.tasks.push(ApplyTask::DryRun(Box::new(write)));
    }

    fn serve(&mut self, group: GroupId, reads: Vec<PendingRead>, least: LogPosition) {
        if !reads.is_empty() {
            self.reads_waiting.fetch_add(reads.len(), Ordering::Relaxed);
            self.tasks.push(ApplyTask::Reads { group, reads, least });
        }
    }

    /// Makes the next write to the log durable, whatever its batches and the settings say.
    pub(super) fn sync_next_write(&mut self) {
        self.forces_sync = true;
    }

    /// Sends the log thread a task other than a write.
    pub(super) fn change_log(&mut self, task: LogTask) {
        let _ = self.log.send(task);
    }

    /// Adds a task for the apply thread, after those of this turn.
    pub(super) fn change_state(&mut self, task: ApplyTask) {
        self.tasks.push(task);
    }

    /// Sends the tasks of this turn: one list to each thread.
    fn flush(&mut self) {
        if !self.writes.is_empty() {
            let task = if mem::take(&mut self.forces_sync) {
                LogTask::WriteDurably
            } else {
                LogTask::Write
            };
            let _ = self.log.send(task(mem::take(&mut self.writes)));
        }
        if !self.tasks.is_empty() {
            let _ = self.apply.send(mem::take(&mut self.tasks));
        }
    }
}
