//! The thread that owns the state machines of all groups: applies entries and answers reads.
//!
//! One thread serves all groups: it keeps the order within each group without any bookkeeping, and
//! on a machine with few cores a second one would only take time from the network threads.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::sync::{Arc, Mutex, PoisonError};

use prost::Message as _;
use server_core::membership::Configuration;
use server_core::replica::{AppliedState, CommittedEntry};
use server_core::snapshot::ReceivedSnapshot;
use server_core::state_machine::{
    Applied, Compacted, Query, QueryReply, ScrubProgress, SnapshotStore, SnapshotWork,
    StateMachine, StateMachineConfig, StateMachineError, StateSize, StateStore, StateStores,
};
use server_core::types::{GroupId, LogIndex};
use server_core::watch::{WatchFeed, WatchLimits};

use super::group::{AddedState, ApplyTask, Completion};
use super::housekeeping::HousekeepingTask;
use super::inbox::{Inbox, PendingRead, Urgency};
use super::memory::Memory;
use super::messages::{NodeError, ReadReply};
use super::reply_to::WakeList;
use super::storage_watch::Activity;
use super::tasks::{Report, Tasks};
use crate::layers::{Layers, StateMachineLayer};
use crate::metrics::{GroupMetrics, Metrics};

/// Size of the outcomes after which the apply thread waits until the core thread has taken them. A short entry can read
/// large values, so the size of the entries does not bound their outcomes.
const OUTCOME_BYTES_MAX: usize = 8 << 20;
/// Size of the records read or changed after which a batch of entries is written, and the next one begins.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// The state machines of a node.
pub(super) type Machines<S> = BTreeMap<GroupId, Machine<S>>;

/// The size of each state.
pub(super) fn state_sizes<S: StateStores>(machines: &Machines<S>) -> BTreeMap<GroupId, StateSize> {
    machines.iter().map(|(group, hosted)| (*group, hosted.machine.store().size())).collect()
}

/// The state machine of a group, and the feed that reports its changes to watches.
#[derive(Debug)]
pub(super) struct Machine<S: StateStores> {
    machine: StateMachine<S::Store>,
    layer: Box<dyn StateMachineLayer>,
    feed: WatchFeed,
    metrics: Arc<GroupMetrics>,
    /// The revision since which the group does not serve all keys, if the feed was told.
    scattered: Option<u64>,
}

/// The configuration that the state machines of a node share.
#[derive(Debug, Clone)]
pub(super) struct MachinesConfig {
    /// Limits of the changes that watches can read.
    pub(super) watch: WatchLimits,
    /// Metrics of the node.
    pub(super) metrics: Arc<Metrics>,
    /// The layers of the node.
    pub(super) layers: Arc<dyn Layers>,
}

impl<S: StateStores> Machine<S> {
    /// Opens the state machine of a group.
    pub(super) fn open(
        states: &mut S,
        group: GroupId,
        config: &MachinesConfig,
    ) -> Result<Machine<S>, StateMachineError> {
        let mut store = states.open(group)?;
        let mut layer = config.layers.state_machine(group);
        layer.after_open(&mut store)?;
        let mut machine = StateMachine::new(store, StateMachineConfig::default())?;
        machine.report_events();
        let feed = WatchFeed::new(config.watch, LogIndex(machine.revision()));
        let metrics = config.metrics.group(group.0);
        let mut opened = Machine { machine, layer, feed, metrics, scattered: None };
        opened.end_watches();
        opened.measure();
        Ok(opened)
    }

    /// The state machine.
    pub(super) fn machine(&self) -> &StateMachine<S::Store> {
        &self.machine
    }

    /// See [`SnapshotStore::persist_owner`].
    pub(super) fn persist_owner(&self) -> Result<(), StateMachineError> {
        Ok(self.machine.store().persist_owner()?)
    }

    /// Applies the entries after the last applied one, and reports the changes to watches.
    pub(super) fn apply(
        &mut self,
        entries: &[CommittedEntry],
    ) -> Result<Applied, StateMachineError> {
        let mut applied = self.layer.apply(&mut self.machine, entries)?;
        let events = std::mem::take(&mut applied.events);
        self.end_watches();
        self.feed.publish(LogIndex(self.machine.revision()), events);
        self.measure();
        Ok(applied)
    }

    /// Answers a question; see [`StateMachine::query`].
    pub(super) fn query(&self, query: &Query) -> Result<QueryReply, StateMachineError> {
        self.layer.query(&self.machine, query)
    }

    /// Replaces the state by a snapshot. Watches that have not seen all of its changes end.
    pub(super) fn install(&mut self, received: ReceivedSnapshot) -> Result<(), StateMachineError> {
        let layer = &mut self.layer;
        self.machine.switch_state(|store| {
            layer.before_install(store)?;
            store.install(received)?;
            layer.after_install(store)
        })?;
        self.feed.reset(LogIndex(self.machine.revision()));
        self.scattered = None;
        self.end_watches();
        self.measure();
        Ok(())
    }

    /// Begins a snapshot; see [`StateMachine::begin_snapshot`].
    pub(super) fn begin_snapshot(&mut self, first: &Configuration) -> SnapshotWork {
        let work = self.machine.begin_snapshot(first);
        self.layer.snapshot_work(self.machine.store(), work)
    }

    fn measure(&self) {
        self.metrics.sessions.set(self.machine.session_count() as u64);
    }

    /// Ends the watches when the group stops serving all keys. They can be started again if the
    /// group gets the keys back.
    fn end_watches(&mut self) {
        let since = self.machine.sharding().scattered_since();
        if since != self.scattered {
            self.scattered = since;
            match since {
                Some(since) => self.feed.end_watches_after(since),
                None => self.feed.reset(LogIndex(self.machine.revision())),
            }
        }
    }

    /// The applied position and the watch hub, for a replica that is being added.
    pub(super) fn added_state(&self) -> Result<AddedState, StateMachineError> {
        let store = self.machine.store();
        let snapshots = store.snapshots();
        let state = AppliedState {
            position: self.machine.last_applied(),
            configuration: store.configuration().cloned().unwrap_or_default(),
            installed: store.installed_position(),
            leases: self.machine.living_leases()?,
            snapshot: snapshots.first().map(|it| (it.position(), it.configuration().clone())),
        };
        let staging = self.layer.staging(store.staging());
        Ok(AddedState { state, watches: self.feed.hub(), snapshots, staging })
    }
}

/// The state of the apply thread.
pub(super) struct ApplyThread<S: StateStores> {
    pub(super) machines: Machines<S>,
    pub(super) states: Arc<Mutex<S>>,
    /// Tasks for the housekeeping thread.
    pub(super) chores: Sender<HousekeepingTask<S>>,
    pub(super) config: MachinesConfig,
    /// Tasks of the core thread, one list per turn.
    pub(super) tasks: Tasks<Vec<ApplyTask>>,
    /// The rest of a list whose outcomes had become too large for one step.
    pub(super) left: VecDeque<ApplyTask>,
    /// Disconnects when the core thread has taken those outcomes.
    pub(super) awaited: Option<Receiver<()>>,
    pub(super) memory: Memory,
    pub(super) metrics: Arc<Metrics>,
    pub(super) activity: Activity,
    /// Number of reads in the queue.
    pub(super) reads_waiting: Arc<AtomicUsize>,
    /// Size of the outcomes since the last wait for the core thread.
    pub(super) outcome_bytes: usize,
}

impl<S: StateStores> ApplyThread<S> {
    /// Runs until the core thread is gone and everything is applied.
    pub(super) fn run(mut self, inbox: &Inbox) -> Result<(), StateMachineError> {
        while !self.left.is_empty() || self.tasks.wait() {
            inbox.report(self.step()?);
            if let Some(taken) = self.awaited.take() {
                let _ = taken.recv();
            }
        }
        Ok(())
    }

    /// Whether the thread has tasks, and need not wait for the core thread.
    pub(super) fn can_step(&mut self) -> bool {
        self.awaited.take_if(|taken| taken.try_recv() == Err(TryRecvError::Disconnected));
        self.awaited.is_none() && (!self.left.is_empty() || self.tasks.peek().is_some())
    }

    /// Performs the tasks of one turn of the core thread, or as many as have outcomes of a limited size.
    pub(super) fn step(&mut self) -> Result<Report, StateMachineError> {
        let activity = self.activity.clone();
        let mut tasks = std::mem::take(&mut self.left);
        if tasks.is_empty() {
            tasks = self.tasks.take().unwrap_or_default().into();
        }
        let mut report = Report { completions: Vec::new(), urgency: Urgency::CanWait };
        while let Some(task) = tasks.pop_front() {
            if !matches!(task, ApplyTask::Entries { urgent: false, .. } | ApplyTask::Measure) {
                report.urgency = Urgency::Now;
            }
            report.completions.extend(activity.track(|| self.perform(task, &mut tasks))?);
            if self.outcome_bytes >= OUTCOME_BYTES_MAX {
                let (waiter, taken) = channel();
                (self.outcome_bytes, self.awaited, self.left) = (0, Some(taken), tasks);
                report.completions.push(Completion::Awaited(waiter));
                return Ok(Report { urgency: Urgency::Now, ..report });
            }
        }
        Ok(report)
    }

    /// Performs a task, or a part of it. The rest goes to the front of `later`.
    fn perform(
        &mut self,
        task: ApplyTask,
        later: &mut VecDeque<ApplyTask>,
    ) -> Result<Option<Completion>, StateMachineError> {
        match task {
            ApplyTask::Entries { group, mut entries, mut bytes, urgent } => {
                let hosted = self.machines.get_mut(&group).expect("added before its entries");
                hosted.machine.limit_batches(BATCH_BYTES_MAX);
                let Applied { entries: applied, leases, is_at_limit, .. } =
                    hosted.apply(&entries)?;
                let index = hosted.machine.last_applied().index;
                let outcome_bytes: usize = applied.iter().map(|it| it.outcome.encoded_len()).sum();
                self.outcome_bytes += outcome_bytes;
                entries.retain(|entry| entry.index > index);
                if is_at_limit && !entries.is_empty() {
                    let bytes = std::mem::take(&mut bytes);
                    later.push_front(ApplyTask::Entries { group, entries, bytes, urgent });
                }
                Ok(Some(Completion::Applied { group, index, entries: applied, leases, bytes }))
            }
            ApplyTask::DryRun(write) => {
                let reads_too_much = match self.machines.get(&write.group) {
                    Some(hosted) if !write.reply.is_closed() => {
                        hosted.machine.reads_too_much(&write.command)?
                    }
                    _ => false,
                };
                Ok(Some(Completion::DryRun { write, reads_too_much }))
            }
            ApplyTask::Reads { group, reads, least } => {
                let applied = self.machines.get(&group).map(|it| it.machine.last_applied());
                let applied = applied.unwrap_or(least);
                assert!(
                    applied.index >= least.index && applied.term >= least.term,
                    "apply thread: a read is answered at {applied:?}, but it came when the commit \
                     index and the term were {least:?}"
                );
                self.reads_waiting.fetch_sub(reads.len(), Ordering::Relaxed);
                self.answer(group, reads)?;
                Ok(None)
            }
            ApplyTask::Install { group, received } => {
                let hosted = self.machines.get_mut(&group).expect("added before its snapshots");
                let offered = received.meta().position;
                hosted.install(received)?;
                let position = hosted.machine.last_applied();
                let recorded = hosted.machine.store().installed_position();
                assert!(
                    position == offered && recorded == Some(offered),
                    "apply thread: a snapshot at {offered:?} is installed, but the state is at \
                     {position:?}, and says that it came from {recorded:?}"
                );
                let leases = hosted.machine.living_leases()?;
                self.metrics.snapshots_installed.increment();
                tracing::info!(group = group.0, index = position.index.0, "installed a snapshot");
                Ok(Some(Completion::Installed { group, position, leases }))
            }
            ApplyTask::TakeSnapshot { group, first } => {
                let hosted = self.machines.get_mut(&group).expect("added before its entries");
                let work = hosted.begin_snapshot(&first);
                self.leave(HousekeepingTask::TakeSnapshot { group, work });
                Ok(None)
            }
            ApplyTask::Measure => Ok(Some(Completion::Measured(state_sizes(&self.machines)))),
            ApplyTask::Compact { group, from, free_bytes } => {
                let Some(hosted) = self.machines.get(&group) else {
                    return Ok(Some(Completion::Compacted(Compacted::Nothing)));
                };
                self.leave(HousekeepingTask::Compact(
                    hosted.machine.store().begin_compaction(from, free_bytes),
                ));
                Ok(None)
            }
            ApplyTask::DropOldSnapshots { group, retained } => {
                if let Some(hosted) = self.machines.get_mut(&group) {
                    hosted.machine.keep_snapshots(1);
                    hosted.machine.keep_snapshots(retained);
                }
                Ok(None)
            }
            ApplyTask::Scrub { group, step } => {
                let Some(hosted) = self.machines.get(&group) else {
                    return Ok(Some(Completion::Scrubbed(ScrubProgress::COMPLETE)));
                };
                self.leave(HousekeepingTask::Scrub(hosted.machine.store().begin_scrub(step)));
                Ok(None)
            }
            ApplyTask::ScrubFiles => {
                self.leave(HousekeepingTask::ScrubFiles);
                Ok(None)
            }
            ApplyTask::EndForRepair(states) => {
                self.leave(HousekeepingTask::EndForRepair(states));
                Ok(None)
            }
            ApplyTask::Add { group } => {
                let result = self.add(group);
                Ok(Some(Completion::StateAdded { group, result }))
            }
            ApplyTask::DiscardSetAside => {
                self.leave(HousekeepingTask::DiscardSetAside);
                Ok(None)
            }
            ApplyTask::Remove { group } => {
                let machine = self.machines.remove(&group).map(Box::new);
                self.leave(HousekeepingTask::Remove { group, machine });
                Ok(None)
            }
        }
    }

    /// Hands a task to the housekeeping thread, which ends after this one, or ends the process.
    fn leave(&self, chore: HousekeepingTask<S>) {
        let _ = self.chores.send(chore);
    }

    fn answer(&self, group: GroupId, reads: Vec<PendingRead>) -> Result<(), StateMachineError> {
        let hosted = self.machines.get(&group);
        let mut wake_list = WakeList::default();
        for read in reads {
            let reply = match hosted {
                Some(hosted) => {
                    let reply = match &read.segments {
                        None => hosted.query(&read.query)?,
                        Some(segments) => hosted.machine.query_segments(&read.query, segments)?,
                    };
                    Ok(ReadReply { reply, revision: LogIndex(hosted.machine.revision()) })
                }
                None => Err(NodeError::NotHosted),
            };
            read.reply.send(reply, &mut wake_list);
        }
        Ok(())
    }

    /// Opens the state of a new group. Its log is new, so an existing state was left behind by an
    /// interrupted removal and is deleted.
    fn add(&mut self, group: GroupId) -> Result<Box<AddedState>, StateMachineError> {
        let mut states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        states.remove(group)?;
        // The rings of the other groups keep their sizes, so a further one gets the least share.
        let groups =
            if self.machines.is_empty() { 1 } else { server_core::shard::SHARDS_MAX as usize };
        let watch = self.memory.watch_limits(groups);
        let config = MachinesConfig { watch, ..self.config.clone() };
        let machine = Machine::open(&mut *states, group, &config)?;
        drop(states);
        machine.persist_owner()?;
        let added = machine.added_state()?;
        self.machines.insert(group, machine);
        Ok(Box::new(added))
    }
}
