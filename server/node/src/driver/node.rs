//! The replicas of a node with their threads, and the handle by which requests reach them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use proto::kv::ReadMode;
use raft::eraftpb;
use server_core::bootstrap::Founders;
use server_core::command::{COMMAND_VERSION, LogCommand};
use server_core::log_store::{LogStore, LogStoreError, OnDamage};
use server_core::membership::Configuration;
use server_core::replica::{Repairs, Replica, ReplicaConfig, ReplicaError, ReplicaStatus};
use server_core::shard::Segment;
use server_core::snapshot::{ReceivedSnapshot, SnapshotSource, SnapshotStaging};
use server_core::state_machine::{KeyRange, Query, StateMachineError, StateStores};
use server_core::types::{GroupId, NodeId, Role};
use server_core::watch::{Watch, WatchError, WatchLimits};
use tokio::sync::oneshot;

use super::administration::{Administer, Administered};
use super::apply_thread::{ApplyThread, Machines, MachinesConfig, state_sizes};
use super::changes::{Changes, complete_configuration, replica_config};
use super::core_thread::{CoreThread, Outbox, PeerSender, RequestIds};
use super::critical_thread;
use super::directory::{Directory, Leadership};
use super::group::{AddedState, ChangeReply, GroupChange, GroupError};
use super::hosted::{Hosted, HostedGroups};
use super::housekeeping::Housekeeping;
use super::idle::IdleTimers;
use super::inbox::{Inbox, PendingRead, Request};
use super::log_budget::LogBudget;
use super::log_thread::{Fsync, LogThread};
use super::messages::{Answered, Ask, KeptAlive, NodeError, ReadReply, WriteReply};
use super::repairs::{RepairKeeper, add_fragments};
use super::reply_to::{AnswerSink, ReplyTo};
use super::scrub::{ScrubbedDirectory, Scrubber};
use super::snapshot_io::IncomingSnapshot;
use super::space_keeper::SpaceKeeper;
use super::storage_watch::StorageWatch;
use super::stores::Stores;
use super::ticker::Ticker;
use crate::layers::Layers;
use crate::metrics::Metrics;
use crate::space::{SpaceCheckedStaging, SpaceConfig};

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// The configuration of the replicas. The seed of each group's replica is derived from its
    /// seed.
    pub replica: ReplicaConfig,
    /// Groups that are created unless the log has them already, with their first configurations.
    /// The node also hosts all other groups in its log.
    pub bootstrap: BTreeMap<GroupId, Configuration>,
    /// Addresses of nodes that the groups' configurations may lack.
    pub addresses: BTreeMap<u64, String>,
    /// Time between ticks, the same as the replicas'.
    pub tick: Duration,
    /// When the log is synced.
    pub fsync: Fsync,
    /// Has no effect: see [`ReplicaConfig::sessions_max`].
    pub sessions_max: usize,
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// Hooks between the node's parts.
    pub layers: Arc<dyn Layers>,
}

/// The configuration that only a node with a data directory has.
pub struct OnDisk {
    /// The limits on disk space and the quota.
    pub space: SpaceConfig,
    /// The newest command version that the node's groups may use.
    pub command_version: u32,
    pub(crate) scrubbed: Box<dyn ScrubbedDirectory>,
}

/// The reason why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The log cannot be read, or a new group cannot be created in it.
    #[error(transparent)]
    Log(#[from] LogStoreError),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] StateMachineError),
    /// The log and the state do not belong together.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    /// The operating system refused to start a thread.
    #[error("start a thread: {0}")]
    Thread(#[from] std::io::Error),
}

/// Limits of the changes that watches can read. The groups share the bytes equally.
const WATCH_LIMITS: WatchLimits = WatchLimits {
    ring_events_max: 65_536,
    ring_bytes_max: 32 << 20,
    batch_events_max: 1_024,
    batch_bytes_max: 1 << 20,
};

/// The replicas of a node, and the threads that run them.
pub struct Node {
    handle: NodeHandle,
    threads: Vec<JoinHandle<()>>,
}

/// A handle by which requests and messages reach a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct NodeHandle {
    inbox: Arc<Inbox>,
    directory: Arc<Directory>,
    space: Option<SpaceConfig>,
    metrics: Arc<Metrics>,
}

/// The replicas and state machines that were recovered from the stores.
struct Recovered<S: StateStores> {
    groups: HostedGroups,
    machines: Machines<S>,
    directory: Directory,
}

impl Node {
    /// Recovers the replicas from their stores, bootstraps new groups, and starts the threads.
    pub fn start<S: StateStores>(
        config: NodeConfig,
        log: Box<dyn LogStore>,
        states: S,
        peers: Box<dyn PeerSender>,
    ) -> Result<Node, StartError> {
        Node::start_within(None, None, config, log, states, peers, OnDamage::Refuse)
    }

    /// Like [`Self::start`], on states that may be damaged. A replica that is the only voter of its
    /// group does nothing until the bootstrap of `founders` is complete.
    pub fn start_within<S: StateStores>(
        on_disk: Option<OnDisk>,
        founders: Option<Arc<Founders>>,
        config: NodeConfig,
        log: Box<dyn LogStore>,
        mut states: S,
        peers: Box<dyn PeerSender>,
        on_damage: OnDamage,
    ) -> Result<Node, StartError> {
        let mut log = config.layers.log_store(log);
        let peers = config.layers.peer_sender(peers);
        let groups = bootstrap(&config, &mut *log)?;
        let machines_config = MachinesConfig {
            watch: watch_limits(groups.len()),
            metrics: Arc::clone(&config.metrics),
            layers: Arc::clone(&config.layers),
        };
        let log_budget = LogBudget::new(log.kept_bytes_max());
        let mut stores = Stores { log: &mut *log, states: &mut states, on_damage };
        let recovered = recover(&config, &machines_config, log_budget, groups, &mut stores)?;
        let Recovered { mut groups, machines, directory } = recovered;
        // Only now, because a state that does not fit its log may belong to another cluster.
        for machine in machines.values() {
            machine.persist_owner()?;
        }
        let command_version = on_disk.as_ref().map_or(COMMAND_VERSION, |disk| disk.command_version);
        groups.allow_command_version(command_version);
        config.metrics.command_version.set(command_version.into());
        let scrubber = on_disk
            .is_some()
            .then(|| Scrubber::new(Instant::now(), &config.replica, Arc::clone(&config.metrics)));
        let (space, scrubbed) = on_disk.map(|disk| (disk.space, disk.scrubbed)).unzip();
        let space_keeper = space.clone().map(|space| {
            SpaceKeeper::new(
                space,
                &config.replica,
                Arc::clone(&config.metrics),
                state_sizes(&machines),
            )
        });
        let directory = Arc::new(directory);
        let inbox = Arc::new(Inbox::default());
        let reads_waiting = Arc::new(AtomicUsize::new(0));
        let (log_sender, log_tasks) = channel();
        let (apply_sender, apply_tasks) = channel();
        let (chore_sender, chores) = channel();
        let states = Arc::new(Mutex::new(states));
        let mut storage = StorageWatch::new(config.replica.election_ticks);
        let log_thread = LogThread {
            activity: storage.add("log"),
            store: log,
            tasks: log_tasks,
            inbox: Arc::clone(&inbox),
            fsync: config.fsync,
            metrics: Arc::clone(&config.metrics),
        };
        let housekeeping = Housekeeping {
            chores,
            directory: scrubbed,
            states: Arc::clone(&states),
            inbox: Arc::clone(&inbox),
            metrics: Arc::clone(&config.metrics),
        };
        let apply_thread = ApplyThread {
            activity: storage.add("state"),
            outcome_bytes: 0,
            machines,
            states,
            chores: chore_sender,
            config: machines_config,
            tasks: apply_tasks,
            metrics: Arc::clone(&config.metrics),
            inbox: Arc::clone(&inbox),
            reads_waiting: Arc::clone(&reads_waiting),
        };
        let core_thread = CoreThread {
            groups,
            changes: Changes {
                replica: config.replica,
                layers: config.layers,
                directory: Arc::clone(&directory),
                addresses: config.addresses,
                under_way: BTreeMap::new(),
            },
            inbox: Arc::clone(&inbox),
            outbox: Outbox::new(log_sender, apply_sender, reads_waiting),
            peers,
            unreachable: BTreeSet::new(),
            unsent: BTreeMap::new(),
            directory: Arc::clone(&directory),
            ticker: Ticker::new(config.tick, Instant::now()),
            storage,
            idle_timers: IdleTimers::default(),
            log_budget,
            fsync: config.fsync,
            repairs: RepairKeeper::default(),
            space: space_keeper,
            scrubber,
            request_ids: RequestIds::default(),
            metrics: Arc::clone(&config.metrics),
        };
        let handle = NodeHandle { inbox, directory, space, metrics: config.metrics };
        let mut node = Node { handle, threads: Vec::new() };
        node.threads.push(critical_thread::spawn("log", || log_thread.run())?);
        node.threads.push(critical_thread::spawn("housekeeping", || housekeeping.run())?);
        node.threads.push(critical_thread::spawn("apply", || apply_thread.run())?);
        node.threads.push(critical_thread::spawn("core", || core_thread.run(founders))?);
        Ok(node)
    }

    /// A handle to this node.
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }
}

/// Creates the configured groups that the log does not have. Returns all groups in the log.
fn bootstrap(config: &NodeConfig, log: &mut dyn LogStore) -> Result<Vec<GroupId>, StartError> {
    let known: BTreeSet<GroupId> = log.groups()?.into_iter().collect();
    for (group, first) in config.bootstrap.iter().filter(|(group, _)| !known.contains(group)) {
        log.bootstrap(*group, &first.to_conf_state())?;
    }
    Ok(log.groups()?)
}

pub(super) fn watch_limits(groups: usize) -> WatchLimits {
    WatchLimits { ring_bytes_max: WATCH_LIMITS.ring_bytes_max / groups.max(1), ..WATCH_LIMITS }
}

fn recover<S: StateStores>(
    config: &NodeConfig,
    machines_config: &MachinesConfig,
    log_budget: LogBudget,
    known: Vec<GroupId>,
    stores: &mut Stores<'_, S>,
) -> Result<Recovered<S>, StartError> {
    let mut groups = HostedGroups::default();
    let mut machines = Machines::<S>::new();
    let directory = Directory::default();
    let log_bytes = log_budget.share_at_start(known.len());
    for group in known {
        let (machine, recovered) = stores.open(group, machines_config, log_bytes)?;
        let AddedState { mut state, watches, snapshots, staging } = machine.added_state()?;
        complete_configuration(&mut state, &recovered.log, &config.addresses);
        let applied = state.position.index;
        let (node, entries) = (config.replica.id, recovered.log.entries.len());
        tracing::info!(node = node.0, group = group.0, entries, applied = applied.0, "recovered");
        let replica_config = replica_config(&config.replica, group);
        let mut replica = Replica::with_partly_loaded_log(replica_config, recovered, &state)?;
        if stores.states.is_lost(group) {
            replica.note_lost_state();
        }
        let layer = config.layers.replica(group);
        let mut hosted = Hosted::new(group, replica, layer, config.replica.election_ticks);
        hosted.snapshots = snapshots;
        directory.insert(group, hosted.subscribe_status(), watches, staging);
        directory.set_repairs(group, hosted.replica().repair_status());
        groups.insert(group, hosted);
        machines.insert(group, machine);
    }
    add_fragments(stores.log, &mut groups);
    Ok(Recovered { groups, machines, directory })
}

fn request(ask: Ask, sink: Arc<dyn AnswerSink>, tag: u64) -> Request {
    let read = |query, sink| PendingRead { query, segments: None, reply: ReplyTo::sink(sink, tag) };
    match ask {
        Ask::Write(command) => Request::Write { command, reply: ReplyTo::sink(sink, tag) },
        Ask::Read(query) => Request::Read(read(query, sink)),
        Ask::ReadLocal(query) => Request::LocalRead(read(query, sink)),
        Ask::KeepAlive { lease } => Request::KeepAlive { lease, reply: ReplyTo::sink(sink, tag) },
    }
}

impl Drop for Node {
    /// Stops the threads after they have written and applied everything that they were given.
    fn drop(&mut self) {
        self.handle.inbox.close();
        for thread in self.threads.drain(..) {
            // A thread that failed has ended the process already.
            let _ = thread.join();
        }
    }
}

impl NodeHandle {
    /// Applies a command, if this node leads the group. Dropping the future does not cancel the
    /// command.
    pub async fn write(
        &self,
        group: GroupId,
        command: LogCommand,
    ) -> Result<WriteReply, NodeError> {
        let (reply, answer) = oneshot::channel();
        self.inbox
            .request_with_others(group, Request::Write { command, reply: ReplyTo::caller(reply) })
            .await?;
        answer.await.unwrap_or(Err(NodeError::Lost))
    }

    /// Queries the state linearizably, if this node leads the group.
    pub async fn read(&self, group: GroupId, query: Query) -> Result<ReadReply, NodeError> {
        let (reply, answer) = oneshot::channel();
        let reply = ReplyTo::caller(reply);
        self.inbox
            .request_with_others(group, Request::Read(PendingRead { query, segments: None, reply }))
            .await?;
        answer.await.unwrap_or(Err(NodeError::Lost))
    }

    /// Queries this node's state of the group, even if it is stale. A replica without its state refuses.
    pub async fn read_local(&self, group: GroupId, query: Query) -> Result<ReadReply, NodeError> {
        let (reply, answer) = oneshot::channel();
        let reply = ReplyTo::caller(reply);
        self.inbox.push_request(
            group,
            Request::LocalRead(PendingRead { query, segments: None, reply }),
        )?;
        answer.await.unwrap_or(Err(NodeError::Lost))
    }

    /// Queries a group that need not serve all keys, but must serve these segments.
    pub(crate) async fn read_segments(
        &self,
        group: GroupId,
        query: Query,
        segments: Vec<Segment>,
        mode: ReadMode,
    ) -> Result<ReadReply, NodeError> {
        let (reply, answer) = oneshot::channel();
        let read = PendingRead { query, segments: Some(segments), reply: ReplyTo::caller(reply) };
        let request = match mode {
            ReadMode::Linearizable => Request::Read(read),
            ReadMode::Local => Request::LocalRead(read),
        };
        self.inbox.push_request(group, request)?;
        answer.await.unwrap_or(Err(NodeError::Lost))
    }

    /// Sends a request to a group, and waits for the answer.
    pub async fn ask(&self, group: GroupId, ask: Ask) -> Result<Answered, NodeError> {
        match ask {
            Ask::Write(command) => self.write(group, command).await.map(Answered::Write),
            Ask::Read(query) => self.read(group, query).await.map(Answered::Read),
            Ask::ReadLocal(query) => self.read_local(group, query).await.map(Answered::Read),
            Ask::KeepAlive { lease } => {
                self.keep_alive(group, lease).await.map(Answered::KeptAlive)
            }
        }
    }

    /// Sends many requests at once, each with a tag. `sink` gets exactly one answer for each,
    /// possibly before this function returns.
    pub fn submit(&self, requests: Vec<(u64, GroupId, Ask)>, sink: &Arc<dyn AnswerSink>) {
        let requests = requests
            .into_iter()
            .map(|(tag, group, ask)| (group, request(ask, Arc::clone(sink), tag)));
        self.inbox.push_requests(requests.collect());
    }

    /// Sends one request. Unless that fails, `sink` gets the answer.
    pub(crate) async fn submit_one(
        &self,
        group: GroupId,
        ask: Ask,
        sink: Arc<dyn AnswerSink>,
    ) -> Result<(), NodeError> {
        match request(ask, sink, 0) {
            request @ (Request::Write { .. } | Request::Read(_)) => {
                self.inbox.request_with_others(group, request).await
            }
            request => self.inbox.push_request(group, request),
        }
    }

    /// Watches a range of a group's keys, starting at a revision (0: now). The watch reports
    /// changes when this node applies them.
    pub fn watch(
        &self,
        group: GroupId,
        range: KeyRange,
        start_revision: u64,
    ) -> Result<Watch, WatchError> {
        let hub = self.directory.watch_hub(group).ok_or(WatchError::NotHosted)?;
        hub.watch(range, start_revision)
    }

    /// Renews a lease, if this node leads the group.
    pub async fn keep_alive(&self, group: GroupId, lease: u64) -> Result<KeptAlive, NodeError> {
        let (reply, answer) = oneshot::channel();
        let reply = ReplyTo::caller(reply);
        self.inbox.push_request(group, Request::KeepAlive { lease, reply })?;
        answer.await.unwrap_or(Err(NodeError::Lost))
    }

    /// Sends an operator's request to a group.
    pub async fn administer(
        &self,
        group: GroupId,
        what: Administer,
    ) -> Result<Administered, NodeError> {
        let (reply, answer) = oneshot::channel();
        self.inbox.push_request(group, Request::Administer { what, reply })?;
        answer.await.unwrap_or(Err(NodeError::Lost))
    }

    /// The staging area for snapshots of a group; none if this node has no replica of it.
    pub fn staging(&self, group: GroupId) -> Option<Arc<dyn SnapshotStaging>> {
        let staging = self.directory.staging(group)?;
        Some(match self.space.clone() {
            Some(space) => Arc::new(SpaceCheckedStaging { staging, space }),
            None => staging,
        })
    }

    /// Tracks whether there is disk space to add a group; `None` if this node has no limits on space.
    pub(crate) fn addition_space(&self) -> Option<&crate::space::AdditionSpace> {
        self.space.as_ref().map(|space| &*space.addition)
    }

    /// The last snapshot of a group that this process took, if it is still kept.
    pub(crate) fn newest_snapshot(&self, group: GroupId) -> Option<Arc<dyn SnapshotSource>> {
        self.directory.newest_snapshot(group)
    }

    /// Takes a snapshot from a peer, with the message that announced it. Returns false if too many
    /// wait.
    pub(crate) fn deliver_snapshot(
        &self,
        group: GroupId,
        message: eraftpb::Message,
        received: ReceivedSnapshot,
    ) -> bool {
        self.inbox.push_snapshot(group, IncomingSnapshot { message, received })
    }

    /// Takes a message from a peer. Returns false if it was dropped because too many wait.
    pub fn deliver(&self, group: GroupId, message: eraftpb::Message) -> bool {
        self.inbox.push_message(group, message)
    }

    /// Adds a replica of a group to this node. The node also hosts it after restarts.
    ///
    /// `configuration` is the group's configuration at log index 0. It is the same at all members
    /// of a new group, and empty at a member that joins later and gets a snapshot.
    pub async fn add_group(
        &self,
        group: GroupId,
        configuration: Configuration,
    ) -> Result<(), GroupError> {
        self.change(|reply| GroupChange::Add { group, configuration, reply }).await
    }

    /// Removes the replica of a group from this node, and deletes its log and state. The outcome of
    /// its pending requests is unknown.
    pub(crate) async fn remove_group(&self, group: GroupId) -> Result<(), GroupError> {
        self.change(|reply| GroupChange::Remove { group, reply }).await
    }

    async fn change(
        &self,
        change: impl FnOnce(ChangeReply) -> GroupChange,
    ) -> Result<(), GroupError> {
        let (reply, answer) = oneshot::channel();
        self.inbox.push_group_change(change(reply))?;
        answer.await.unwrap_or(Err(GroupError::Stopping))
    }

    /// The groups that have a replica on this node, ascending.
    pub fn groups(&self) -> Vec<GroupId> {
        self.directory.groups()
    }

    /// The status of a group's replica, if it is on this node.
    pub fn status(&self, group: GroupId) -> Option<ReplicaStatus> {
        self.directory.status(group)
    }

    /// The repairs that the replica of a group knows of.
    pub fn repair_status(&self, group: GroupId) -> Repairs {
        self.directory.repair_status(group)
    }

    /// Is the replica of a group without its data: under repair, or receiving a snapshot?
    pub(crate) fn lacks_data(&self, group: GroupId) -> bool {
        self.directory.repair_status(group).own.is_some() || self.directory.receives_snapshot(group)
    }

    /// Does the storage of this node not answer?
    pub(crate) fn is_stuck(&self) -> bool {
        self.metrics.storage_is_stuck.get() > 0
    }

    /// The other node that leads a group, if the storage of this node is stuck. Clients go there,
    /// because the replica on this node falls behind.
    pub(crate) fn leader_while_stuck(&self, group: GroupId) -> Option<NodeId> {
        let replica = self.is_stuck().then(|| self.leadership(group)).flatten()?;
        replica.leader.filter(|_| replica.role != Role::Leader)
    }

    /// The leader of a group, if a replica of it is on this node. Cheaper than [`Self::status`].
    pub fn leadership(&self, group: GroupId) -> Option<Leadership> {
        self.directory.leadership(group)
    }

    /// The number of messages that were dropped because this node has no replica of their group.
    pub fn stray_message_count(&self) -> u64 {
        self.directory.stray_message_count()
    }
}
