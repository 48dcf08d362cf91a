//! Makes the data directories of a new cluster from the pages of its groups.
//!
//! Revisions are log indices, and so are fencing tokens and the ids of leases. The logs of the new
//! cluster begin at the current time in microseconds since 1970. A group writes less than one entry
//! a microsecond, so this is above every number that an earlier cluster has handed out, also after
//! the backup was taken, and also if that cluster was restored from the same backup.
//!
//! Leases get new ids. Their keys and locks stay for one more time to live, as the holders were
//! promised, but the holders cannot renew them: they may count on a lock or a key that was lost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use raft::eraftpb::HardState;
use server_core::bootstrap::{FoundersRecord, Standing};
use server_core::cluster_id::ClusterId;
use server_core::command::{COMMAND_VERSION, LockHolder, Versioned};
use server_core::log_store::{LogBatch, LogPosition, LogStore, SegmentLogStore};
use server_core::membership::Configuration;
use server_core::shard::{
    Ownership, Placement, REPLICAS_MAX, ShardGroup, ShardMap, Sharding, place_replicas,
};
use server_core::state_machine::{Changes, Lease, RocksdbStateStore, StateStore};
use server_core::types::{GroupId, LogIndex, NodeId, Term};

use super::error::{BackupError, damaged};
use super::record::{Counts, Page};
use super::target::Target;
use crate::config::RocksdbConfig;
use crate::data_dir::{DataDir, new_incarnation};

/// How far above the old revisions the new ones start, if the clock is behind the old ones.
const REVISION_GAP: u64 = 1 << 32;
/// Upper limit for the first revision. It leaves room for later revisions, even in clients with signed integers.
const REVISION_FLOOR_MAX: u64 = 1 << 62;

/// The operator's choices for a new cluster.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The members and their addresses.
    pub peers: BTreeMap<NodeId, String>,
    /// The directory that gets one data directory for each member.
    pub into: PathBuf,
    /// The new cluster's name; `None` for a random one.
    pub cluster: Option<String>,
    /// All new revisions are above this one.
    pub revisions_above: u64,
}

/// The facts about the old cluster.
#[derive(Debug)]
pub(super) struct Origin {
    pub(super) groups: BTreeSet<GroupId>,
    /// The greatest known revision of any group.
    pub(super) revision: u64,
}

/// A summary of a newly created cluster.
#[derive(Debug, Clone)]
pub struct Made {
    pub cluster: String,
    pub groups: usize,
    /// All new revisions are above this one.
    pub floor: u64,
    pub counts: Counts,
}

/// A cluster whose groups are being filled, one after the other.
pub(super) struct NewCluster {
    peers: BTreeMap<NodeId, String>,
    map: ShardMap,
    directories: BTreeMap<NodeId, DataDir>,
    /// The position at which the log of each complete group begins.
    bases: BTreeMap<GroupId, LogPosition>,
    made: Made,
}

/// The state of a group on its first member, while it is filled.
pub(super) struct NewGroup {
    group: ShardGroup,
    state: RocksdbStateStore,
    /// The new id of each lease.
    leases: BTreeMap<u64, u64>,
}

impl Plan {
    /// Refuses to reuse the old cluster's name, because its members would then be admitted.
    pub(super) fn check_name(&self, old: &str) -> Result<(), BackupError> {
        if self.cluster.as_deref() != Some(old) {
            return Ok(());
        }
        Err(BackupError::Refused(format!(
            "the old cluster has the name {old:?}, and its members must not reach the new one\n\
             hint: leave out --cluster, or give a name that no cluster has had"
        )))
    }
}

impl NewCluster {
    pub(super) fn begin(
        plan: &Plan,
        target: &Target,
        origin: &Origin,
    ) -> Result<NewCluster, BackupError> {
        let random_name = || format!("restored-{:012x}", new_incarnation() >> 16);
        let cluster = plan.cluster.clone().unwrap_or_else(random_name);
        let floor = revision_floor(origin.revision, now_micros()).max(plan.revisions_above);
        if floor > REVISION_FLOOR_MAX {
            return Err(BackupError::Refused(format!("revisions above {floor} are too large")));
        }
        let mut directories = BTreeMap::new();
        for node in plan.peers.keys() {
            directories
                .insert(*node, DataDir::open(&target.unfinished_path(*node), &cluster, *node)?);
        }
        Ok(NewCluster {
            peers: plan.peers.clone(),
            map: first_map(&plan.peers.keys().copied().collect(), &origin.groups),
            directories,
            bases: BTreeMap::new(),
            made: Made { cluster, groups: origin.groups.len(), floor, counts: Counts::default() },
        })
    }

    pub(super) fn begin_group(&self, id: GroupId) -> Result<NewGroup, BackupError> {
        let Some(group) = self.map.groups.iter().find(|group| group.id == id.0) else {
            return Err(BackupError::Refused(format!("group {} was not announced", id.0)));
        };
        let path = self.state_path(group, group.members[0]);
        let state = RocksdbStateStore::open(&path, &RocksdbConfig::STANDARD)?;
        let founders = self.directories.iter().map(|(node, data)| (node.0, data.incarnation()));
        state.set_owner(&ClusterId { founders: founders.collect() }, id)?;
        Ok(NewGroup { group: group.clone(), state, leases: BTreeMap::new() })
    }

    pub(super) fn add(&mut self, group: &mut NewGroup, page: Page) -> Result<(), BackupError> {
        self.made.counts.add(&page);
        let mut changes = Changes::default();
        for lease in page.leases {
            let next = self.made.floor + 1 + group.leases.len() as u64;
            let id = *group.leases.entry(lease.id).or_insert(next);
            changes.leases.insert(id, Some(Lease { ttl_ticks: 0, ttl_ms: lease.ttl_ms }));
        }
        let renamed = |old: u64| {
            let unknown = || BackupError::Refused(format!("lease {old} is used, but not listed"));
            group.leases.get(&old).copied().ok_or_else(unknown)
        };
        for lock in page.locks {
            let lease = renamed(lock.lease)?;
            changes.lease_locks.insert((lease, lock.name.clone()), true);
            // The old token may be below one that was handed out after the backup.
            changes.locks.insert(lock.name, Some(LockHolder { lease, token: lease }));
        }
        for key in page.keys {
            let lease = if key.lease == 0 { 0 } else { renamed(key.lease)? };
            if lease != 0 {
                changes.lease_keys.insert((lease, key.key.clone()), true);
            }
            let held =
                Versioned { value: key.value, revision: key.revision, version: key.version, lease };
            changes.keys.insert(key.key, Some(held));
        }
        Ok(group.state.write(changes)?)
    }

    /// Completes the state of a group, and copies it to the other members.
    pub(super) fn finish_group(&mut self, new: NewGroup) -> Result<(), BackupError> {
        let NewGroup { group, mut state, leases } = new;
        let index = LogIndex(self.made.floor + 1 + leases.len() as u64);
        let base = LogPosition { index, term: Term(1) };
        state.write(Changes {
            applied: base,
            configuration: Some(self.configuration(&group)),
            sharding: Some(self.sharding(GroupId(group.id))),
            ..Changes::default()
        })?;
        // Closing flushes the state, but reports no error.
        drop(state);
        let path = self.state_path(&group, group.members[0]);
        let directory = RocksdbStateStore::inspect_directory(&path)?;
        if RocksdbStateStore::open_read_only(&directory.state())?.applied() != base {
            return Err(damaged(&path, "it was not written completely\nhint: is the disk full?"));
        }
        for member in &group.members[1..] {
            let copied = directory.copy_state(&self.state_path(&group, *member));
            copied.map_err(|error| BackupError::State(error.into()))?;
        }
        self.bases.insert(GroupId(group.id), base);
        Ok(())
    }

    /// Writes the logs and the other files, and closes the directories.
    pub(super) fn finish(self) -> Result<Made, BackupError> {
        for (node, data) in &self.directories {
            let mut log = SegmentLogStore::open(&data.log_path())?;
            for group in self.map.groups.iter().filter(|group| group.members.contains(&node.0)) {
                let id = GroupId(group.id);
                let base = self.bases[&id];
                log.bootstrap(id, &self.configuration(group).to_conf_state())?;
                let hard_state =
                    HardState { term: base.term.0, commit: base.index.0, ..HardState::default() };
                let batch = LogBatch {
                    group: id,
                    reset: Some(base),
                    hard_state: Some(hard_state),
                    ..LogBatch::default()
                };
                log.write(&[batch], true)?;
            }
            // The founders have met here, so a majority can start, and a node that comes with an
            // empty directory is refused.
            let mut founders = FoundersRecord::new(Standing::Founder);
            let others = self.directories.iter().filter(|(other, _)| *other != node);
            founders.incarnations.extend(others.map(|(other, data)| (other.0, data.incarnation())));
            data.keep_founders()(&founders)?;
            data.write_shards(&self.map)?;
            data.allow_command_version(COMMAND_VERSION)?;
        }
        Ok(self.made)
    }

    fn state_path(&self, group: &ShardGroup, member: u64) -> PathBuf {
        self.directories[&NodeId(member)].state_path().join(group.id.to_string())
    }

    fn configuration(&self, group: &ShardGroup) -> Configuration {
        let mut members = self.peers.clone();
        members.retain(|node, _| group.members.contains(&node.0));
        Configuration::initial(&members)
    }

    /// The initial sharding state of a group. Several groups begin as if after a migration, because their ids may have
    /// gaps. A joining node guesses a map without gaps, and the groups refuse its requests until it knows the real one.
    fn sharding(&self, group: GroupId) -> Sharding {
        let mut sharding = Sharding::default();
        if self.map.groups.len() > 1 {
            let segments = self.map.ring().expect("the map has groups").segments(group);
            let since = self.made.floor;
            sharding.ownership =
                Some(Ownership { migration: 1, segments, revision_base: 0, since });
            if group == GroupId(0) {
                sharding.map_version = self.map.version;
                sharding.map = self.map.encode_map().into();
            }
        }
        sharding
    }
}

/// The map of these groups on these nodes. The groups keep their ids, and so their keys.
fn first_map(nodes: &BTreeSet<NodeId>, groups: &BTreeSet<GroupId>) -> ShardMap {
    let placed = place_replicas(&Placement::new(), nodes, groups, REPLICAS_MAX).into_iter();
    let listed = placed.map(|(group, members)| ShardGroup {
        id: group.0,
        members: members.into_iter().map(|node| node.0).collect(),
        ..ShardGroup::default()
    });
    // A node that joins begins with the first ids, and must delete those of no group.
    let guessed = 0..groups.len() as u32;
    ShardMap {
        version: if groups.len() > 1 { 2 } else { 1 },
        groups: listed.collect(),
        abandoned: guessed.filter(|id| !groups.contains(&GroupId(*id))).collect(),
        ..ShardMap::initial(nodes, 1)
    }
}

/// The number above which the new revisions lie.
pub(super) fn revision_floor(known: u64, now_micros: u64) -> u64 {
    if now_micros > known { now_micros } else { known.saturating_add(REVISION_GAP) }
}

fn now_micros() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_1970.as_micros()).unwrap_or(u64::MAX)
}
