//! The replicas of a node with their threads, and the handle by which requests reach them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use proto::kv::ReadMode;
use raft::eraftpb;
use server_core::bootstrap::Founders;
use server_core::command::LogCommand;
use server_core::log_store::{LogStore, LogStoreError, OnDamage};
use server_core::membership::Configuration;
use server_core::replica::{Repairs, ReplicaConfig, ReplicaError, ReplicaStatus};
use server_core::shard::Segment;
use server_core::snapshot::{ReceivedSnapshot, SnapshotSource, SnapshotStaging};
use server_core::state_machine::{KeyRange, Query, StateMachineError, StateStores};
use server_core::types::{GroupId, NodeId, Role};
use server_core::watch::{Watch, WatchError};
use tokio::sync::oneshot;

use super::administration::{Administer, Administered};
use super::core_thread::PeerSender;
use super::critical_thread;
use super::directory::{Directory, Leadership};
use super::group::{ChangeReply, GroupChange, GroupError};
use super::inbox::{Inbox, PendingRead, Request};
use super::log_thread::Fsync;
use super::memory::Memory;
use super::messages::{Answered, Ask, KeptAlive, NodeError, ReadReply, WriteReply};
use super::reply_to::{AnswerSink, ReplyTo};
use super::scrub::ScrubbedDirectory;
use super::snapshot_io::IncomingSnapshot;
use super::start::Parts;
use super::steps::Driver;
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

/// The replicas of a node, and the threads that run them.
pub struct Node {
    handle: NodeHandle,
    threads: Vec<JoinHandle<()>>,
}

/// A handle by which requests and messages reach a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct NodeHandle {
    pub(super) inbox: Arc<Inbox>,
    pub(super) directory: Arc<Directory>,
    pub(super) space: Option<SpaceConfig>,
    pub(super) metrics: Arc<Metrics>,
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
        states: S,
        peers: Box<dyn PeerSender>,
        on_damage: OnDamage,
    ) -> Result<Node, StartError> {
        let parts = Parts { log, states, peers, on_damage, memory: Memory::STANDARD };
        let Driver { core, log, apply, housekeeping, handle } =
            Driver::recover(on_disk, config, parts, Instant::now())?;
        let [of_log, of_housekeeping, of_apply] = [(); 3].map(|()| Arc::clone(&handle.inbox));
        let mut node = Node { handle, threads: Vec::new() };
        let threads = &mut node.threads;
        threads.push(critical_thread::spawn("log", move || log.run(&of_log))?);
        threads.push(critical_thread::spawn("housekeeping", move || {
            housekeeping.run(&of_housekeeping)
        })?);
        threads.push(critical_thread::spawn("apply", move || apply.run(&of_apply))?);
        threads.push(critical_thread::spawn("core", || core.run(founders))?);
        Ok(node)
    }

    /// A handle to this node.
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }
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
    pub fn deliver_snapshot(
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
    pub async fn remove_group(&self, group: GroupId) -> Result<(), GroupError> {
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
