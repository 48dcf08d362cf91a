//! Opens the stores of a server and starts its node on them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use server_core::bootstrap::{Founders, FoundersRecord, Standing};

use crate::config::{Mode, ServerConfig, Storage};
use crate::data_dir::{DataDir, new_incarnation};
use crate::driver::{Node, NodeConfig, PeerSender};
use crate::error::ServerError;
use crate::layers::Layers;
use crate::metrics::Metrics;
use crate::origin::{Age, Origin};
use crate::space::SpaceLimits;
#[cfg(feature = "rocksdb")]
use server_core::log_store::SegmentLogStore;
use server_core::log_store::{MemoryLogStore, OnDamage};
use server_core::membership::Configuration;
use server_core::raft_log_bridge::raft_logger;
use server_core::replica::{CompactionConfig, ReplicaConfig};
use server_core::shard::{ShardGroup, ShardMap};
use server_core::state_machine::{MemoryStateStores, WithSnapshotRetention};
use server_core::types::{GroupId, NodeId};

/// Maximum number of leases.
const LEASES_MAX: usize = 100_000;
/// Limit for the log of one group if the log is on disk and mostly out of memory.
const LOG_BYTES_ON_DISK_MAX: u64 = 2 << 30;

/// Opens the data directory, if there is one, and the records of the cluster's beginning.
pub(crate) fn open_directory(
    config: &ServerConfig,
) -> Result<(Option<DataDir>, Founders, Origin), ServerError> {
    let first = config.peers.keys().copied().collect();
    let new = if config.join {
        FoundersRecord::new(Standing::Joined)
    } else {
        FoundersRecord::new(Standing::Bootstrapping)
    };
    match &config.storage {
        Storage::Memory => {
            // A node without a data directory is another incarnation after each restart.
            let keep = Box::new(|_: &FoundersRecord| Ok(()));
            let founders = Founders::new(config.node, new_incarnation(), first, new, keep)?;
            let age = if config.join { Age::Established } else { Age::New };
            Ok((None, founders, Origin::new(age, None)))
        }
        #[cfg(feature = "rocksdb")]
        Storage::Rocksdb { data } => {
            let data = DataDir::open(data, &config.cluster, config.node)?;
            let (incarnation, keep) = (data.incarnation(), data.keep_founders());
            let record = data.founders_or_copy()?;
            let file = data.origin_file();
            if record.is_none() && !config.join && data.read_shards()?.is_none() {
                file.write(Age::New)?;
            }
            let origin = Origin::new(file.read()?, Some(file));
            origin.check()?;
            if record.as_ref().is_some_and(|record| record.standing == Standing::Bootstrapping)
                && origin.is_new()
                && let Some(map) = data.read_shards()?
            {
                refuse_other_first_members(config, &map)?;
            }
            match data.check_log_owner() {
                Err(crate::data_dir::DataDirError::Damaged { path, source }) => {
                    tracing::warn!("{} is written again: {source}", path.display());
                }
                checked => checked?,
            }
            let founders =
                Founders::new(config.node, incarnation, first, record.unwrap_or(new), keep)?;
            Ok((Some(data), founders, origin))
        }
        #[cfg(not(feature = "rocksdb"))]
        Storage::Rocksdb { data: _ } => Err(ServerError::NoRocksdb),
    }
}

/// Opens the stores and starts the node on them. At the first start the node hosts the groups that
/// the first shard map gives it, afterwards the groups in its log.
pub fn open(
    config: &ServerConfig,
    #[cfg_attr(not(feature = "rocksdb"), expect(unused_variables, reason = "nothing is on disk"))]
    limits: SpaceLimits,
    data: Option<&DataDir>,
    founders: &Arc<Founders>,
    metrics: Arc<Metrics>,
    peers: Box<dyn PeerSender>,
    layers: Arc<dyn Layers>,
) -> Result<(Node, ShardMap), ServerError> {
    let first = ShardMap::initial(&config.peers.keys().copied().collect(), config.shards);
    let count = config.snapshot.retain;
    match data {
        None => {
            let log = Box::new(MemoryLogStore::new());
            let node_config = node_config(config, bootstrap(config, &first), metrics, layers);
            let states = WithSnapshotRetention { stores: MemoryStateStores, count };
            let founders = Some(Arc::clone(founders));
            let node = Node::start_within(
                None,
                founders,
                node_config,
                log,
                states,
                peers,
                OnDamage::Refuse,
            )?;
            Ok((node, first))
        }
        #[cfg(feature = "rocksdb")]
        Some(data) => {
            let command_version = command_version(data)?;
            let known = data.read_shards()?;
            let has_peers = config.peers.len() > 1;
            let on_damage = match config.mode {
                Mode::Replicated => OnDamage::RefuseIfAlone { node: config.node, has_peers },
                Mode::Single => OnDamage::Refuse,
            };
            let was_used = known.is_some();
            let log = data.open_log(founders, || {
                SegmentLogStore::open_with_promises(
                    &data.log_path(),
                    data.path(),
                    on_damage,
                    was_used,
                )
                .map_err(ServerError::from)
            })?;
            let states = server_core::state_machine::RocksdbStateStores::new(
                data.state_path(),
                config.rocksdb.clone(),
            )
            .of_cluster(Arc::clone(founders), data.requires_identity());
            let groups = match &known {
                Some(map) => {
                    refuse_other_shards(config, map)?;
                    BTreeMap::new()
                }
                // The map is lost. The node must not found a group again that it has left.
                None if log.has_taken_part() => BTreeMap::new(),
                None => bootstrap(config, &first),
            };
            let states = WithSnapshotRetention { stores: states, count };
            let disk =
                crate::space::Disk::watch(data.log_path(), data.state_path(), Arc::clone(&metrics));
            let disk = disk.map_err(crate::driver::StartError::Thread)?;
            let space = crate::space::SpaceConfig {
                limits,
                disk,
                snapshots_retained: count,
                addition: Arc::default(),
            };
            let node_config = node_config(config, groups, metrics, layers);
            let log = Box::new(log);
            let scrubbed = data.for_scrub(Arc::clone(founders), &first)?;
            let node = Node::start_within(
                Some(crate::driver::OnDisk { space, command_version, scrubbed }),
                Some(Arc::clone(founders)),
                node_config,
                log,
                states,
                peers,
                on_damage,
            )?;
            let map = match known {
                Some(map) => map,
                None => {
                    // Written after all groups are in the log, so that an interrupted start is
                    // repeated in full.
                    data.write_shards(&first)?;
                    first
                }
            };
            Ok((node, map))
        }
        #[cfg(not(feature = "rocksdb"))]
        Some(_) => Err(ServerError::NoRocksdb),
    }
}

/// The newest command version that this node admits.
#[cfg(feature = "rocksdb")]
fn command_version(data: &DataDir) -> Result<u32, ServerError> {
    let version = data.command_version()?;
    if version < server_core::command::COMMAND_VERSION {
        tracing::warn!(
            "this node keeps to command version {version}, so that the version before can read its \
             data; `finish-upgrade` ends that"
        );
    }
    Ok(version)
}

/// The groups that this node begins with, in their first configurations.
fn bootstrap(config: &ServerConfig, map: &ShardMap) -> BTreeMap<GroupId, Configuration> {
    if config.join {
        // A node that joins learns each group's members from the one that adds it.
        let empty = |group: &ShardGroup| (GroupId(group.id), Configuration::default());
        return map.groups.iter().map(empty).collect();
    }
    let first = |group: &ShardGroup| {
        let is_member = |(node, _): &(&NodeId, &String)| group.members.contains(&node.0);
        let members = config.peers.iter().filter(is_member);
        let addresses = members.map(|(node, address)| (*node, address.clone())).collect();
        (GroupId(group.id), Configuration::initial(&addresses))
    };
    let here = map.groups.iter().filter(|group| group.members.contains(&config.node.0));
    here.map(first).collect()
}

#[cfg(feature = "rocksdb")]
fn refuse_other_shards(config: &ServerConfig, map: &ShardMap) -> Result<(), ServerError> {
    let (asked, found) = (config.shards, map.groups.len());
    if asked as usize != found {
        return Err(ServerError::OtherShards { asked, found });
    }
    Ok(())
}

/// Refuses a node that waited alone and now has peers, or the reverse. The groups in its log have the
/// members of its first start, so it would lead them alone beside the cluster of its peers, or never.
#[cfg(feature = "rocksdb")]
fn refuse_other_first_members(config: &ServerConfig, map: &ShardMap) -> Result<(), ServerError> {
    let was_alone = map.groups.iter().all(|group| group.members == [config.node.0]);
    if was_alone != (config.peers.len() == 1) {
        return Err(ServerError::OtherFirstMembers);
    }
    Ok(())
}

fn node_config(
    config: &ServerConfig,
    bootstrap: BTreeMap<GroupId, Configuration>,
    metrics: Arc<Metrics>,
    layers: Arc<dyn Layers>,
) -> NodeConfig {
    let timeout = config.limits.request_timeout.as_nanos() / config.tick.as_nanos();
    NodeConfig {
        replica: ReplicaConfig {
            id: config.node,
            is_single: config.mode == Mode::Single,
            tick: config.tick,
            election_ticks: config.election_ticks,
            heartbeat_ticks: config.heartbeat_ticks,
            seed: config.seed,
            // The standard library seeds its hashers from the operating system.
            boot: RandomState::new().hash_one(std::process::id()),
            request_timeout_ticks: u64::try_from(timeout).unwrap_or(u64::MAX).max(1),
            pending_writes_max: config.limits.proposals_max,
            pending_reads_max: config.limits.concurrent_requests_max,
            leases_max: LEASES_MAX,
            sessions_max: config.limits.sessions_max as u64,
            compaction: CompactionConfig {
                snapshot_entries: config.snapshot.entries,
                snapshot_bytes: config.snapshot.bytes,
                // With a small snapshot interval the tail of the log that is kept is small too.
                tail_entries: (config.snapshot.entries / 10).max(10),
                log_bytes_max: match config.storage {
                    Storage::Memory => CompactionConfig::STANDARD.log_bytes_max,
                    Storage::Rocksdb { .. } => LOG_BYTES_ON_DISK_MAX,
                },
            },
            logger: raft_logger(),
        },
        bootstrap,
        addresses: config.peers.iter().map(|(node, at)| (node.0, at.clone())).collect(),
        tick: config.tick,
        fsync: config.fsync,
        sessions_max: config.limits.sessions_max,
        metrics,
        layers,
    }
}
