//! Makes a new cluster from the data directories of the nodes that survived.
//!
//! ```text
//! survivor ──states, logs──> latest ──a state for each group──> holders ──keys──> new cluster
//! ```
//!
//! Each step names the signs of lost writes that it sees, and any of them needs the operator's
//! consent. A group that was being added is given up, and its keys return to the groups they came
//! from.

mod holders;
mod latest;
mod survivor;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use self::holders::{FIRST, Holders, States};
use self::latest::{Latest, Remains};
use self::survivor::Survivor;
use super::error::{BackupError, damaged};
use super::export::revision;
use super::new_cluster::{Made, NewCluster, Origin, Plan};
use super::target::Target;
use crate::shard::ShardMap;
use crate::state_machine::{RocksdbStateStore, StateStore};
use crate::types::{GroupId, NodeId};

/// The treatment of keys that none of the survivors has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gaps {
    Refuse,
    Accept,
}

/// The result of a recovery.
#[derive(Debug)]
pub(crate) struct Recovery {
    pub(crate) made: Made,
    pub(crate) sources: Vec<Source>,
    /// The accepted gaps, in words.
    pub(crate) gaps: Vec<String>,
}

/// The replica that had the last entry of a group.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) revision: u64,
    /// The entries that were applied to a stored state.
    pub(crate) replayed: u64,
}

/// The groups that were rebuilt so far, and the signs of losses.
#[derive(Default)]
struct Gathered {
    states: States,
    sources: BTreeMap<GroupId, Source>,
    gaps: Vec<String>,
    /// The errors of files that could not be used. Others may have replaced them.
    damage: Vec<String>,
}

/// Makes the new cluster. The survivors' directories are only read.
pub(crate) fn recover(paths: &[PathBuf], plan: &Plan, gaps: Gaps) -> Result<Recovery, BackupError> {
    Target::check(&plan.into)?;
    let survivors = Survivor::open_all(paths, plan)?;
    let mut target = Target::create(&plan.into, plan.peers.keys().copied())?;
    let scratch = target.scratch()?;
    let mut gathered = Gathered::default();
    gathered.note_unreadable_logs(&survivors);
    gathered.add(&survivors, FIRST, &scratch)?;
    let Some(first) = gathered.states.get(&FIRST) else {
        return Err(gathered.refusal(
            "no directory has a replica of group 0, which lists the groups",
            "add the directory of one of its members, or restore a backup",
        ));
    };
    let map = shard_map(&survivors, first)?;
    let groups: BTreeSet<GroupId> = survivors.iter().flat_map(Survivor::groups).collect();
    for group in groups {
        if group != FIRST && !map.abandoned.contains(&group.0) {
            gathered.add(&survivors, group, &scratch)?;
        }
    }
    let origin = Origin {
        groups: map.groups.iter().map(|group| GroupId(group.id)).collect(),
        revision: gathered.sources.values().map(|source| source.revision).max().unwrap_or(0),
    };
    let holders = Holders::new(map, &gathered.states);
    let holders = holders.map_err(|error| BackupError::Survivors(error.to_string()))?;
    gathered.gaps.extend(holders.gaps());
    if gaps == Gaps::Refuse && !gathered.gaps.is_empty() {
        return Err(gathered.refusal(
            &format!("keys would be missing: {}", gathered.gaps.join("; ")),
            "add the directories of other survivors, restore a backup, or give \
             --accept-missing-keys",
        ));
    }
    let mut cluster = NewCluster::begin(plan, &target, &origin)?;
    for group in &origin.groups {
        holders.fill(&mut cluster, *group)?;
    }
    let made = cluster.finish()?;
    drop(gathered.states);
    target.publish()?;
    Ok(Recovery { made, sources: gathered.sources.into_values().collect(), gaps: gathered.gaps })
}

impl Gathered {
    /// Such a log may have had any entry.
    fn note_unreadable_logs(&mut self, survivors: &[Survivor]) {
        for Survivor { node, log } in survivors {
            if let Err(error) = log {
                self.gaps.push(format!("the log of node {} cannot be read", node.node));
                self.damage.push(error.to_string());
            }
        }
    }

    fn add(
        &mut self,
        survivors: &[Survivor],
        group: GroupId,
        scratch: &Path,
    ) -> Result<(), BackupError> {
        let mut remains = Remains::of(survivors, group)?;
        let latest = remains.latest(&scratch.join(group.0.to_string()))?;
        let end = latest.as_ref().map(|latest| latest.state.applied()).unwrap_or_default();
        self.gaps.extend(remains.gaps(end));
        self.gaps.extend(survivors.iter().filter_map(|survivor| survivor.unmarked_loss(group)));
        self.damage.extend(remains.damage.iter().map(BackupError::to_string));
        if let Some(Latest { state, node, replayed }) = latest {
            let revision = revision(&state);
            self.sources.insert(group, Source { group, node, revision, replayed });
            self.states.insert(group, state);
        }
        Ok(())
    }

    /// The error for data that is missing. It counts as damage if any file was unusable.
    fn refusal(&self, reason: &str, hint: &str) -> BackupError {
        if self.damage.is_empty() {
            return BackupError::Refused(format!("{reason}\nhint: {hint}"));
        }
        BackupError::Survivors(format!("{reason}\n{}\nhint: {hint}", self.damage.join("\n")))
    }
}

/// The map in the first group's state, or the one that the cluster began with.
fn shard_map(survivors: &[Survivor], first: &RocksdbStateStore) -> Result<ShardMap, BackupError> {
    if first.sharding().map_version > 0 {
        let map = ShardMap::decode_map(&first.sharding().map);
        return map.map_err(|error| BackupError::Survivors(error.to_string()));
    }
    let mut failure = BackupError::Refused("no directory was given".to_owned());
    for Survivor { node, .. } in survivors {
        failure = match node.data.read_shards() {
            Ok(Some(map)) => return Ok(map),
            Ok(None) => damaged(&node.path, "the file shards is missing"),
            Err(error) => error.into(),
        };
    }
    Err(failure)
}
