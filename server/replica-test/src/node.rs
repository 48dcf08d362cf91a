//! A simulated node: disks, replicas of groups, and a process that may be down.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use planted_bugs::Bug;
use server::api::{ApiConfig, Operations};
use server::bootstrap::{Founders, FoundersRecord, Standing};
use server::config::Mode;
use server::consensus::EngineKind;
use server::driver::{Machine, MachinesConfig, prepare_state};
use server::layers::{Layers, ReplicaLayer};
use server::log_store::{LogPosition, LogStoreError};
use server::membership::Configuration;
use server::metrics::Metrics;
use server::replica::{
    AppliedState, CommittedEntry, InstallSnapshot, Replica, ReplicaConfig, ReplicaError,
};
use server::resharding::ShardMapCache;
use server::shard::ShardMap;
use server::snapshot::{ReceivedSnapshot, SnapshotSource, SnapshotStaging};
use server::state_machine::{
    MemoryStateStore, SnapshotStore, StateMachineError, StateStore, StateStores,
};
use server::transport::Directory;
use server::types::{GroupId, NodeId, RequestId, Role};
use server::watch::WatchLimits;

use crate::planted;

use super::disk::{Disk, SyncMode};
use super::log_digest::LogDigest;
use super::requests::Ticket;
use super::setup::NodeSettings;
use super::snapshots::BegunSnapshot;
use super::states::States;

pub(super) const ELECTION_TICKS: usize = 10;
const HEARTBEAT_TICKS: usize = 2;
/// Timeout of a request (microseconds).
const REQUEST_TIMEOUT: u64 = 600_000;

/// Identifies a replica: a node (from 0) and a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReplicaId {
    pub(super) node: usize,
    pub(super) group: GroupId,
}

/// `n2/1` in a trace, and `n2 in group 1` in the alternate form.
impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.group.0 {
            0 => write!(f, "n{}", self.node + 1),
            group if f.alternate() => write!(f, "n{} in group {group}", self.node + 1),
            group => write!(f, "n{}/{group}", self.node + 1),
        }
    }
}

/// A running replica.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) replica: Replica,
    pub(super) layer: Box<dyn ReplicaLayer>,
    pub(super) machine: Machine<States>,
    /// Committed entries on their way to the state machine.
    pub(super) to_apply: Vec<CommittedEntry>,
    pub(super) applying: bool,
    /// Whether the loop is scheduled to handle its effects.
    pub(super) awake: bool,
    pub(super) requests: BTreeMap<RequestId, Ticket>,
    pub(super) request_last: u64,
    /// The snapshots that it can send, newest first.
    pub(super) snapshots: Vec<Arc<dyn SnapshotSource>>,
    /// The snapshot in progress.
    pub(super) begun: Option<BegunSnapshot>,
    /// Receives snapshots.
    pub(super) staging: Arc<dyn SnapshotStaging>,
    /// A snapshot that arrived since the loop last ran.
    pub(super) received: Option<ReceivedSnapshot>,
    /// A snapshot to install once everything before it is applied.
    pub(super) install: Option<(InstallSnapshot, ReceivedSnapshot)>,
    /// The log as passed on for persistence, durable or not.
    pub(super) log: LogDigest,
    pub(super) role: Role,
}

/// A node's replica of a group.
#[derive(Debug)]
pub(super) struct HostedReplica {
    pub(super) running: Option<Running>,
    pub(super) disk: Disk,
    pub(super) states: States,
}

/// A node that cannot start.
#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error("start the replica: {0}")]
    Replica(#[from] ReplicaError),
    #[error("start the state machine: {0}")]
    Machine(#[from] StateMachineError),
    #[error("read the log: {0}")]
    Log(#[from] LogStoreError),
    #[error("prepare the state: {0}")]
    Prepare(#[from] server::driver::StartError),
    #[error("the log store returns another log than was written and synced")]
    OtherLog,
}

/// A node. Indices are from 0, [`NodeId`]s from 1.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) is_up: bool,
    pub(super) hosted: BTreeMap<GroupId, HostedReplica>,
    /// The shard map as the node's process knows it.
    pub(super) view: ShardMapCache,
    /// The operations of the API in its process.
    pub(super) operations: Arc<Operations>,
    pub(super) settings: NodeSettings,
    /// The nodes that its process has met, and its data directory.
    pub(super) founders: Arc<Founders>,
    record: Record,
    /// Whether it was started to be added to groups.
    pub(super) joins: bool,
    /// Number of times that it lost all its data. Earlier messages never arrive afterwards.
    pub(super) lives: u64,
    /// Ticks that it missed while it was paused.
    pub(super) ticks_missed: u64,
    /// Number of its current process, from 1. Events name the process that they are meant for.
    pub(super) boot: u64,
    /// End of its pause (virtual microseconds).
    pub(super) paused_until: u64,
    /// The extra delay with which the node reads each peer's socket after a pause.
    pub(super) backlog_jitter: Vec<u64>,
    /// End of the time in which its disk is slow.
    pub(super) disk_slow_until: u64,
    pub(super) apply_slow_until: u64,
    bug: Option<Bug>,
    layers: Arc<dyn Layers>,
    seed: u64,
}

/// The founders record on a node's disk.
type Record = Arc<Mutex<FoundersRecord>>;

impl Node {
    /// A node without groups. `first` is the first map of its cluster; `joins` says that the node
    /// will be added to it.
    pub(super) fn new(
        id: NodeId,
        settings: NodeSettings,
        first: &ShardMap,
        joins: bool,
        seed: u64,
        bug: Option<Bug>,
    ) -> Node {
        let view = ShardMapCache::new(first.clone()).expect("the first map has groups");
        let standing = if joins { Standing::Joined } else { Standing::Bootstrapping };
        let record = Arc::new(Mutex::new(FoundersRecord::new(standing)));
        Node {
            founders: Arc::new(founders(id, 0, first, &record)),
            record,
            id,
            is_up: false,
            hosted: BTreeMap::new(),
            operations: Arc::new(operations(id, settings, view.clone())),
            view,
            settings,
            joins,
            lives: 0,
            ticks_missed: 0,
            boot: 0,
            paused_until: 0,
            backlog_jitter: Vec::new(),
            disk_slow_until: 0,
            apply_slow_until: 0,
            bug,
            layers: planted::layers(bug, id, Duration::from_micros(settings.tick)),
            seed,
        }
    }

    /// Creates the replica of a group in its first configuration, which is empty if the node will
    /// be added later.
    pub(super) fn create_replica(&mut self, group: GroupId, first: &Configuration) {
        let mode = match self.bug {
            Some(Bug::MissingFsync) => SyncMode::NoSync,
            Some(Bug::VolatileLog) => SyncMode::Volatile,
            _ => SyncMode::Sync,
        };
        let disk = Disk::new(first.to_conf_state(), mode);
        let states = States::new(first);
        self.hosted.insert(group, HostedReplica { running: None, disk, states });
    }

    /// Deletes all data, as if the node got a new disk. It then waits to be added to the groups of
    /// the first map.
    pub(super) fn wipe(&mut self, first: &ShardMap) {
        let fresh = Node::new(self.id, self.settings, first, true, self.seed, self.bug);
        *self = Node { boot: self.boot, lives: self.lives + 1, ..fresh };
        for group in &first.groups {
            self.create_replica(GroupId(group.id), &Configuration::default());
        }
    }

    /// Starts a new process. Its replicas are started separately.
    pub(super) fn start_process(&mut self, settings: NodeSettings, first: &ShardMap) {
        self.boot += 1;
        self.is_up = true;
        self.settings = settings;
        self.view = ShardMapCache::new(first.clone()).expect("the first map has groups");
        self.operations = Arc::new(operations(self.id, settings, self.view.clone()));
        self.layers = planted::layers(self.bug, self.id, Duration::from_micros(settings.tick));
        self.founders = Arc::new(founders(self.id, self.lives, first, &self.record));
    }

    /// Starts the replica of a group from the data on disk.
    pub(super) fn start(
        &mut self,
        group: GroupId,
        logger: &slog::Logger,
    ) -> Result<(), StartError> {
        let NodeSettings { tick, sessions_max, pending_max, compaction, .. } = self.settings;
        let Some(hosted) = self.hosted.get_mut(&group) else { return Ok(()) };
        let config = ReplicaConfig {
            id: self.id,
            engine: EngineKind::Raft,
            tick: Duration::from_micros(tick),
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: HEARTBEAT_TICKS,
            seed: self.seed ^ (self.id.0 << 32) ^ (u64::from(group.0) << 48) ^ self.boot,
            boot: (self.id.0 << 32) | self.boot,
            request_timeout_ticks: REQUEST_TIMEOUT / tick,
            pending_writes_max: pending_max,
            pending_reads_max: pending_max,
            leases_max: 1_000,
            sessions_max: sessions_max as u64,
            compaction,
            logger: logger.clone(),
        };
        let machines = MachinesConfig {
            watch: WATCH_LIMITS,
            metrics: Arc::new(Metrics::default()),
            layers: Arc::clone(&self.layers),
        };
        let mut log_store = hosted.disk.log_store(group)?;
        if !hosted.states.has_data() {
            match prepare_state(self.id, &mut *log_store, &mut hosted.states, group) {
                // The only member waits until its files are mended.
                Err(_) if hosted.states.is_damaged => return Ok(()),
                prepared => prepared?,
            }
        }
        if log_store.load(group)? != hosted.disk.recover() {
            return Err(StartError::OtherLog);
        }
        let machine = Machine::open(&mut hosted.states, group, &machines)?;
        let store = machine.machine().store();
        let snapshots = store.snapshots();
        let staging = store.staging();
        let state = AppliedState {
            position: store.applied(),
            configuration: hosted.configuration_of(store),
            installed: store.installed_position(),
            leases: machine.machine().living_leases()?,
            snapshot: snapshots.first().map(|it| (it.position(), it.configuration().clone())),
        };
        let mut log_store = self.layers.log_store(log_store);
        let mut replica = Replica::new(config, log_store.load(group)?, &state)?;
        if replica.is_under_repair() {
            let mut fragments = log_store.fragments([(group, replica.commit_index())].into());
            replica.add_fragments(fragments.remove(&group).unwrap_or_default());
        }
        hosted.running = Some(Running {
            role: replica.role(),
            replica,
            layer: self.layers.replica(group),
            machine,
            to_apply: Vec::new(),
            applying: false,
            snapshots,
            begun: None,
            staging,
            received: None,
            install: None,
            awake: false,
            requests: BTreeMap::new(),
            request_last: 0,
            log: hosted.disk.durable_log().clone(),
        });
        Ok(())
    }

    /// Writes the memory of all state stores to disk.
    pub(super) fn flush_state(&mut self) {
        for hosted in self.hosted.values_mut() {
            hosted.flush();
        }
    }
}

impl HostedReplica {
    /// Writes the memory of the state store to disk.
    pub(super) fn flush(&mut self) {
        if let Some(running) = &self.running {
            self.states.flushed = running.machine.machine().store().clone();
        }
    }

    /// Whether its disk lacks the state, or entries of the log.
    pub(super) fn is_under_repair(&self) -> bool {
        let is_behind = self.states.flushed.applied().index < self.disk.log_base().index;
        self.disk.is_under_repair() || self.states.is_damaged || is_behind
    }

    /// Deletes the files that were set aside if the replica is whole, as the driver does.
    pub(super) fn discard_set_aside(&mut self) {
        if self.running.as_ref().is_some_and(|running| running.replica.is_whole()) {
            self.states.discard_set_aside();
            self.disk.discard_set_aside();
        }
    }

    /// The last snapshot to which the state was switched.
    pub(super) fn installed_snapshot(&self) -> Option<LogPosition> {
        self.states.flushed.installed_position()
    }

    /// The group's configuration as of `state`, or the first one.
    pub(super) fn configuration_of(&self, state: &MemoryStateStore) -> Configuration {
        state.configuration().cloned().unwrap_or_else(|| self.first_configuration())
    }

    /// The configuration as stored in the log.
    pub(super) fn first_configuration(&self) -> Configuration {
        Configuration::from_conf_state(self.disk.first_configuration(), &BTreeMap::new())
    }

    /// Whether a restart would find a state that is older than the log.
    pub(super) fn state_is_stale(&self) -> bool {
        self.states.flushed.applied().index.0 < self.disk.durable_log().len()
    }
}

impl Running {
    /// A new request id of this process.
    pub(super) fn register_request(&mut self, ticket: Ticket) -> RequestId {
        self.request_last += 1;
        let request = RequestId(self.request_last);
        self.requests.insert(request, ticket);
        request
    }
}

fn founders(node: NodeId, lives: u64, first: &ShardMap, record: &Record) -> Founders {
    let members: BTreeSet<NodeId> = first.groups.iter().flat_map(|group| group.nodes()).collect();
    // Each data directory has its own number.
    let incarnation = (node.0 << 32) | lives;
    let disk = Arc::clone(record);
    let keep = move |record: &FoundersRecord| {
        *disk.lock().unwrap_or_else(PoisonError::into_inner) = record.clone();
        Ok(())
    };
    let record = record.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let founders = Founders::new(node, incarnation, members, record, Box::new(keep));
    let founders = founders.expect("memory keeps records");
    if founders.awaits_request() {
        founders.found_alone().expect("the node waits for this request");
    }
    founders
}

/// Small limits, so that some watches come too late.
const WATCH_LIMITS: WatchLimits = WatchLimits {
    ring_events_max: 256,
    ring_bytes_max: 1 << 20,
    batch_events_max: 16,
    batch_bytes_max: 64 << 10,
};

fn operations(node: NodeId, settings: NodeSettings, shards: ShardMapCache) -> Operations {
    Operations::new(ApiConfig {
        node,
        cluster: "simulated".to_owned(),
        storage: "memory",
        mode: Mode::Replicated,
        directory: Directory::new(BTreeMap::new()),
        shards,
        limits: server::Limits {
            sessions_max: settings.sessions_max,
            lease_ttl_min: Duration::from_millis(1),
            ..server::Limits::STANDARD
        },
        tick: Duration::from_micros(settings.tick),
        metrics: Arc::default(),
        test_hooks: false,
    })
}
