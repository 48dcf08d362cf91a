//! A simulated node: disks, replicas of groups, and a process that may be down.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use planted_bugs::Bug;
use rand_chacha::ChaCha8Rng;
use server::api::{ApiConfig, Router};
use server::bootstrap::{Founders, FoundersRecord, Standing};
use server::config::Mode;
use server::driver::{Driver, Fsync, Memory, NodeConfig, Parts, Report, StepError, Worker};
use server::log_store::{LogPosition, LogStoreError, OnDamage};
use server::membership::Configuration;
use server::replica::{Replica, ReplicaConfig};
use server::resharding::ShardMapCache;
use server::shard::ShardMap;
use server::state_machine::{
    MemoryStateStore, SnapshotStore, StateMachine, StateMachineError, StateStore,
};
use server::transport::Directory;
use server::types::{GroupId, NodeId, Role};
use server::watch::WatchLimits;

use crate::planted;

use super::disk::{Crash, Disk, SyncMode};
use super::log_digest::LogDigest;
use super::process::Process;
use super::setup::NodeSettings;
use super::spy::Spy;
use super::states::States;
use super::stores::{Disks, Stores};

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
#[derive(Clone, Copy)]
pub(super) struct Running<'a> {
    pub(super) replica: &'a Replica,
    pub(super) machine: &'a StateMachine<MemoryStateStore>,
    pub(super) observed: &'a Observed,
}

/// What the world has seen of a running replica.
#[derive(Debug)]
pub(super) struct Observed {
    /// The log as passed on for persistence, durable or not.
    pub(super) log: LogDigest,
    pub(super) role: Role,
    pub(super) is_taking_snapshot: bool,
    pub(super) is_installing: bool,
    /// The snapshot that has arrived since the last turn.
    pub(super) received: Option<(LogPosition, Configuration)>,
}

impl Observed {
    pub(super) fn new(log: LogDigest, role: Role) -> Observed {
        Observed { log, role, is_taking_snapshot: false, is_installing: false, received: None }
    }
}

/// A node's replica of a group.
#[derive(Debug)]
pub(super) struct HostedReplica {
    /// None unless the replica runs.
    pub(super) observed: Option<Observed>,
    pub(super) disk: Disk,
    pub(super) states: States,
}

/// A node that cannot start.
#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error("read the log: {0}")]
    Log(#[from] LogStoreError),
    #[error("start the driver: {0}")]
    Driver(#[from] server::driver::StartError),
    #[error("the log store returns another log than was written and synced")]
    OtherLog,
}

/// A node. Indices are from 0, [`NodeId`]s from 1.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) is_up: bool,
    /// None while the node is down, or waits for its damaged files to be mended.
    pub(super) process: Option<Process>,
    pub(super) hosted: Disks,
    pub(super) stores: Stores,
    /// The shard map as the node's process knows it.
    pub(super) view: ShardMapCache,
    pub(super) settings: NodeSettings,
    /// The nodes that its process has met, and its data directory.
    pub(super) founders: Arc<Founders>,
    record: Record,
    /// Whether it was started to be added to groups.
    pub(super) joins: bool,
    /// Number of times that it lost all its data. Earlier messages never arrive afterwards.
    pub(super) lives: u64,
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
        let mode = match bug {
            Some(Bug::MissingFsync) => SyncMode::NoSync,
            Some(Bug::VolatileLog) => SyncMode::Volatile,
            _ => SyncMode::Sync,
        };
        Node {
            founders: Arc::new(founders(id, 0, first, &record)),
            record,
            id,
            is_up: false,
            hosted: BTreeMap::new(),
            process: None,
            stores: Stores::new(mode),
            view,
            settings,
            joins,
            lives: 0,
            boot: 0,
            paused_until: 0,
            backlog_jitter: Vec::new(),
            disk_slow_until: 0,
            apply_slow_until: 0,
            bug,
            seed,
        }
    }

    /// Creates the replica of a group in its first configuration, which is empty if the node will
    /// be added later.
    pub(super) fn create_replica(&mut self, group: GroupId, first: &Configuration) {
        self.hosted.insert(group, HostedReplica::new(first, self.stores.mode));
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

    /// Prepares a new process with these settings.
    pub(super) fn boot(&mut self, settings: NodeSettings, first: &ShardMap) {
        self.boot += 1;
        self.is_up = true;
        self.settings = settings;
        self.view = ShardMapCache::new(first.clone()).expect("the first map has groups");
        self.founders = Arc::new(founders(self.id, self.lives, first, &self.record));
    }

    /// Starts the driver from the data on disk. Its ticks count from `clock`.
    pub(super) fn start(&mut self, clock: Instant, is_steered: bool) -> Result<(), StartError> {
        for (group, HostedReplica { disk, .. }) in &mut self.hosted {
            if disk.log_store(*group)?.load(*group)? != disk.recover() {
                return Err(StartError::OtherLog);
            }
        }
        let mode = self.stores.mode;
        let planted = planted::layers(self.bug, self.id, Duration::from_micros(self.settings.tick));
        // The planted volatile log reads the real clock, so the disk plays its part.
        let spy = Spy::new(planted, mode != SyncMode::Volatile, is_steered);
        // Only durable entries can be read again.
        let log_bytes = if mode == SyncMode::Sync { self.settings.log_memory } else { u64::MAX };
        let parts = Parts {
            log: Box::new(self.stores.clone()),
            states: self.stores.clone(),
            peers: Box::new(spy.clone()),
            on_damage: OnDamage::RefuseIfAlone { node: self.id, has_peers: true },
            memory: Memory { log_bytes, watch: WATCH_LIMITS },
        };
        let config = self.config(&spy);
        let loan = self.stores.lend(&mut self.hosted, 0);
        let recovered = Driver::recover(None, config, parts, clock);
        drop(loan);
        let driver = match recovered {
            // The only member of a group waits until its files are mended.
            Err(server::driver::StartError::State(StateMachineError::Store(error)))
                if error.is_damage() && self.hosted.values().any(|it| it.states.is_damaged) =>
            {
                return Ok(());
            }
            recovered => recovered?,
        };
        let api = api_config(self.id, self.settings, self.view.clone());
        let router = Router::new(api, driver.handle().clone());
        self.process = Some(Process::new(driver, router, spy));
        Ok(())
    }

    fn config(&self, spy: &Spy) -> NodeConfig {
        let NodeSettings { tick, sessions_max, pending_max, compaction, .. } = self.settings;
        let replica = ReplicaConfig {
            id: self.id,
            is_single: false,
            tick: Duration::from_micros(tick),
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: HEARTBEAT_TICKS,
            seed: self.seed ^ (self.id.0 << 32) ^ self.boot,
            boot: (self.id.0 << 32) | self.boot,
            request_timeout_ticks: REQUEST_TIMEOUT / tick,
            pending_writes_max: pending_max,
            pending_reads_max: pending_max,
            leases_max: 1_000,
            sessions_max: sessions_max as u64,
            compaction,
            logger: slog::Logger::root(slog::Discard, slog::o!()),
        };
        NodeConfig {
            tick: replica.tick,
            replica,
            bootstrap: BTreeMap::new(),
            addresses: BTreeMap::new(),
            fsync: Fsync::Always,
            sessions_max,
            metrics: Arc::default(),
            layers: Arc::new(spy.clone()),
        }
    }

    /// A step of `worker`. None without a process.
    pub(super) fn step(&mut self, worker: Worker, now: u64) -> Option<Result<Report, StepError>> {
        let _loan = self.stores.lend(&mut self.hosted, now);
        Some(self.process.as_mut()?.driver.step(worker))
    }

    /// Ends the process. Returns the number of batches that the disks lose.
    pub(super) fn crash(&mut self, crash: Crash, now: u64, rng: &mut ChaCha8Rng) -> usize {
        (self.is_up, self.process, self.paused_until) = (false, None, 0);
        let lose = |hosted: &mut HostedReplica| {
            hosted.observed = None;
            hosted.disk.crash(crash, now, rng)
        };
        self.hosted.values_mut().map(lose).sum()
    }

    pub(super) fn running(&self, group: GroupId) -> Option<Running<'_>> {
        let driver = &self.process.as_ref()?.driver;
        let observed = self.hosted.get(&group)?.observed.as_ref()?;
        Some(Running { replica: driver.replica(group)?, machine: driver.machine(group)?, observed })
    }

    /// Writes the memory of the state stores to disk: of `only` one group, or of all.
    pub(super) fn flush_state(&mut self, only: Option<GroupId>) {
        let Some(Process { driver, .. }) = &self.process else { return };
        for (group, hosted) in &mut self.hosted {
            if let Some(machine) =
                driver.machine(*group).filter(|_| only.is_none_or(|it| it == *group))
            {
                hosted.states.flushed = machine.store().clone();
            }
        }
    }
}

impl HostedReplica {
    /// An empty replica with this first configuration.
    pub(super) fn new(first: &Configuration, mode: SyncMode) -> HostedReplica {
        let disk = Disk::new(first.to_conf_state(), mode);
        HostedReplica { observed: None, disk, states: States::new(first) }
    }

    /// Whether its disk lacks the state, or entries of the log.
    pub(super) fn is_under_repair(&self) -> bool {
        let is_behind = self.states.flushed.applied().index < self.disk.log_base().index;
        self.disk.is_under_repair() || self.states.is_damaged || is_behind
    }

    /// The last snapshot to which the state was switched.
    pub(super) fn installed_snapshot(&self) -> Option<LogPosition> {
        self.states.flushed.installed_position()
    }

    /// Whether a restart would find a state that is older than the log.
    pub(super) fn state_is_stale(&self) -> bool {
        self.states.flushed.applied().index.0 < self.disk.durable_log().len()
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

fn api_config(node: NodeId, settings: NodeSettings, shards: ShardMapCache) -> ApiConfig {
    ApiConfig {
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
    }
}
