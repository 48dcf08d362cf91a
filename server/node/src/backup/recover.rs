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
mod rebuild;
mod route;
mod survivor;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use server_core::shard::{SHARDS_MAX, ShardMap};
use server_core::state_machine::StateStore;
use server_core::types::{GroupId, NodeId};

use self::holders::{FIRST, KeyHolders, States};
use self::latest::{Latest, SurvivingCopies};
use self::survivor::Survivor;
use super::error::{BackupError, damaged};
use super::export::revision;
use super::new_cluster::{Made, NewCluster, Origin, Plan};
use super::target::Target;

/// Whether a recovery accepts the loss of keys that no surviving data directory has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gaps {
    Refuse,
    Accept,
}

/// The result of a recovery.
#[derive(Debug)]
pub struct Recovery {
    pub made: Made,
    pub sources: Vec<Source>,
    /// Descriptions of the accepted data losses.
    pub gaps: Vec<String>,
}

/// The replica that had the last entry of a group.
#[derive(Debug)]
pub struct Source {
    pub group: GroupId,
    /// The survivor's name, for example `node 2`.
    pub survivor: String,
    pub revision: u64,
    /// The entries that were applied to a stored state.
    pub replayed: u64,
}

/// The groups that were rebuilt so far, and the evidence of lost data.
#[derive(Default)]
struct RebuiltGroups {
    states: States,
    sources: BTreeMap<GroupId, Source>,
    gaps: Vec<String>,
    /// The errors of files that could not be used. Others may have replaced them.
    damage: Vec<String>,
}

/// Makes the new cluster. The survivors' directories are only read.
pub fn recover(paths: &[PathBuf], plan: &Plan, gaps: Gaps) -> Result<Recovery, BackupError> {
    Target::check(&plan.into)?;
    let survivors = Survivor::open_all(paths, plan)?;
    let mut target = Target::create(&plan.into, plan.peers.keys().copied())?;
    let scratch = target.create_scratch_dir()?;
    let mut gathered = RebuiltGroups::default();
    gathered.note_unreadable_files(&survivors);
    gathered.add(&survivors, FIRST, &scratch)?;
    let groups: BTreeSet<GroupId> = survivors.iter().flat_map(Survivor::groups).collect();
    let map = gathered.shard_map(&survivors, &groups)?;
    for group in groups {
        if group != FIRST && !map.abandoned.contains(&group.0) {
            gathered.add(&survivors, group, &scratch)?;
        }
    }
    if gathered.states.is_empty() {
        return Err(gathered.refusal(
            "no directory has a replica of group 0, or of another group",
            "add the directories of other survivors, or restore a backup",
        ));
    }
    let origin = Origin {
        groups: map.groups.iter().map(|group| GroupId(group.id)).collect(),
        revision: gathered.sources.values().map(|source| source.revision).max().unwrap_or(0),
    };
    let holders = KeyHolders::new(map, &gathered.states);
    let holders = holders.map_err(|error| BackupError::Survivors(error.to_string()))?;
    gathered.gaps.extend(holders.describe_gaps());
    if gaps == Gaps::Refuse && !gathered.gaps.is_empty() {
        return Err(gathered.refusal(
            &format!("keys may be missing: {}", gathered.gaps.join("; ")),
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

impl RebuiltGroups {
    fn note_unreadable_files(&mut self, survivors: &[Survivor]) {
        for survivor in survivors {
            let name = survivor.name();
            if let Some(error) = &survivor.meta_error {
                self.gaps.push(format!(
                    "{name} has no readable meta.json, so its cluster's name is not checked"
                ));
                self.damage.push(error.to_string());
            }
            // Such a log may have had any entry.
            if let Some(error) = &survivor.log_error {
                self.gaps.push(format!("the log of {name} cannot be read to its end"));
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
        let mut remains = SurvivingCopies::of(survivors, group)?;
        let latest = remains.latest(&scratch.join(group.0.to_string()))?;
        self.gaps.append(&mut remains.gaps);
        self.damage.extend(remains.damage.iter().map(BackupError::to_string));
        if let Some(Latest { state, source, replayed }) = latest {
            let revision = revision(&state);
            self.sources.insert(group, Source { group, survivor: source, revision, replayed });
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

    /// The map in the first group's state, or else in a file `shards`, or else that of a cluster which
    /// began with all groups up to the last of `groups`.
    fn shard_map(
        &mut self,
        survivors: &[Survivor],
        groups: &BTreeSet<GroupId>,
    ) -> Result<ShardMap, BackupError> {
        let sharding = self.states.get(&FIRST).map(StateStore::sharding);
        if let Some(sharding) = sharding.filter(|sharding| sharding.map_version > 0) {
            let map = ShardMap::decode_map(&sharding.map);
            return map.map_err(|error| BackupError::Survivors(error.to_string()));
        }
        let mut errors = Vec::new();
        for Survivor { node, .. } in survivors {
            errors.push(match node.data.read_shards() {
                Ok(Some(map)) => return Ok(map),
                Ok(None) => damaged(&node.path, "the file shards is missing").to_string(),
                Err(error) => error.to_string(),
            });
        }
        self.damage.extend(errors);
        let count = groups.range(..GroupId(SHARDS_MAX)).next_back().map_or(1, |last| last.0 + 1);
        self.gaps.push(format!(
            "no file shards is readable, so there may have been more groups than {count}"
        ));
        Ok(ShardMap::initial(&[NodeId(1)].into(), count))
    }
}
