//! Recovers the replicas of a node from their stores, and connects the threads that will run them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use server_core::command::COMMAND_VERSION;
use server_core::log_store::{LogStore, OnDamage};
use server_core::replica::Replica;
use server_core::state_machine::StateStores;
use server_core::types::GroupId;

use super::apply_thread::{ApplyThread, Machines, MachinesConfig, state_sizes};
use super::changes::{Changes, complete_configuration, replica_config};
use super::core_thread::{CoreThread, Outbox, PeerSender, RequestIds};
use super::directory::Directory;
use super::group::AddedState;
use super::hosted::{Hosted, HostedGroups};
use super::housekeeping::Housekeeping;
use super::idle::IdleTimers;
use super::inbox::Inbox;
use super::log_budget::LogBudget;
use super::log_thread::LogThread;
use super::memory::Memory;
use super::node::{NodeConfig, NodeHandle, OnDisk, StartError};
use super::repairs::{RepairKeeper, add_fragments};
use super::scrub::Scrubber;
use super::space_keeper::SpaceKeeper;
use super::steps::Driver;
use super::storage_watch::StorageWatch;
use super::stores::Stores;
use super::tasks::Tasks;
use super::ticker::Ticker;

/// Everything that a driver uses of its machine.
pub struct Parts<S> {
    /// The logs of all groups.
    pub log: Box<dyn LogStore>,
    /// The states of all groups.
    pub states: S,
    /// The network.
    pub peers: Box<dyn PeerSender>,
    /// Whether a damaged state is set aside.
    pub on_damage: OnDamage,
    /// The limits on memory.
    pub memory: Memory,
}

/// The replicas and state machines that were recovered from the stores.
struct Recovered<S: StateStores> {
    groups: HostedGroups,
    machines: Machines<S>,
    directory: Directory,
}

impl<S: StateStores> Driver<S> {
    /// Recovers the replicas from their stores, and bootstraps new groups. The first tick counts from `now`.
    pub fn recover(
        on_disk: Option<OnDisk>,
        config: NodeConfig,
        Parts { log, mut states, peers, on_damage, memory }: Parts<S>,
        now: Instant,
    ) -> Result<Driver<S>, StartError> {
        let mut log = config.layers.log_store(log);
        let peers = config.layers.peer_sender(peers);
        let groups = bootstrap(&config, &mut *log)?;
        let machines_config = MachinesConfig {
            watch: memory.watch_limits(groups.len()),
            metrics: Arc::clone(&config.metrics),
            layers: Arc::clone(&config.layers),
        };
        let log_budget = LogBudget::new(memory.log_bytes, log.kept_bytes_max());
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
            .then(|| Scrubber::new(now, &config.replica, Arc::clone(&config.metrics)));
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
        let (log_sender, log_tasks) = Tasks::channel();
        let (apply_sender, apply_tasks) = Tasks::channel();
        let (chore_sender, chores) = Tasks::channel();
        let states = Arc::new(Mutex::new(states));
        let mut storage = StorageWatch::new(config.replica.election_ticks);
        let log = LogThread {
            activity: storage.add("log"),
            store: log,
            tasks: log_tasks,
            fsync: config.fsync,
            metrics: Arc::clone(&config.metrics),
        };
        let housekeeping = Housekeeping {
            chores,
            directory: scrubbed,
            states: Arc::clone(&states),
            metrics: Arc::clone(&config.metrics),
        };
        let apply = ApplyThread {
            activity: storage.add("state"),
            outcome_bytes: 0,
            machines,
            states,
            chores: chore_sender,
            config: machines_config,
            tasks: apply_tasks,
            metrics: Arc::clone(&config.metrics),
            left: VecDeque::new(),
            awaited: None,
            memory,
            reads_waiting: Arc::clone(&reads_waiting),
        };
        let core = CoreThread {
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
            ticker: Ticker::new(config.tick, now),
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
        Ok(Driver { core, log, apply, housekeeping, handle })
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
