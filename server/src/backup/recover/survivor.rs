//! The data directories that a recovery reads, as far as they are readable.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::backup::error::BackupError;
use crate::backup::new_cluster::Plan;
use crate::backup::stopped_node::StoppedNode;
use crate::bootstrap::Standing;
use crate::log_store::InspectedLog;
use crate::state_machine::{RocksdbStateStore, StateStore};
use crate::types::GroupId;

/// Levels below the directory of a group in which states are looked for.
const DEPTH_MAX: usize = 4;

/// A node that survived.
pub(super) struct Survivor {
    pub(super) node: StoppedNode,
    pub(super) log: Result<InspectedLog, BackupError>,
}

impl Survivor {
    /// Opens directories, which must be those of one cluster.
    pub(super) fn open_all(paths: &[PathBuf], plan: &Plan) -> Result<Vec<Survivor>, BackupError> {
        let mut survivors: Vec<Survivor> = Vec::new();
        for path in paths {
            let node = StoppedNode::open(path)?;
            plan.check_name(&node.cluster)?;
            let mut others = survivors.iter().map(|survivor| &survivor.node);
            if let Some(other) = others.find(|other| !are_of_one_cluster(other, &node)) {
                let paths = format!("{} and {}", other.path.display(), path.display());
                return Err(BackupError::Refused(format!("{paths} belong to different clusters")));
            }
            survivors.push(Survivor { log: node.log(), node });
        }
        Ok(survivors)
    }

    /// The groups of which it has a log or a state.
    pub(super) fn groups(&self) -> BTreeSet<GroupId> {
        let states = subdirectories(&self.node.data.state());
        let number = |path: &PathBuf| path.file_name()?.to_str()?.parse().ok();
        let logs = self.log.iter().flat_map(InspectedLog::groups);
        states.iter().filter_map(number).map(GroupId).chain(logs).collect()
    }

    /// Its log, if that is readable and has this group.
    pub(super) fn log_of(&self, group: GroupId) -> Option<&InspectedLog> {
        self.log.as_ref().ok().filter(|log| log.groups().contains(&group))
    }

    /// The RocksDB directories of a group: its state and its snapshots, also those that were set
    /// aside. They are searched for, because the file that names the state may be damaged.
    pub(super) fn states(&self, group: GroupId) -> Result<Vec<PathBuf>, BackupError> {
        let mut found = Vec::new();
        let mut level = vec![self.node.state_path(group)];
        level.extend(self.node.states_aside(group)?);
        for _ in 0..DEPTH_MAX {
            level = level.iter().flat_map(|directory| subdirectories(directory)).collect();
            // A snapshot that is being received is incomplete.
            level.retain(|directory| !directory.ends_with("incoming"));
            found.extend(level.iter().filter(|directory| has_manifest(directory)).cloned());
        }
        Ok(found)
    }

    /// Describes a log that has lost an unknown number of entries of a group without a mark.
    pub(super) fn unmarked_loss(&self, group: GroupId) -> Option<String> {
        let log = self.log.as_ref().ok().filter(|log| log.repair(group).is_none())?;
        let path = self.node.state_path(group);
        let has_lost = if self.log_of(group).is_none() {
            self.states(group).is_ok_and(|states| !states.is_empty())
        } else {
            let directory = RocksdbStateStore::inspect_directory(&path).ok()?;
            let applied = RocksdbStateStore::open_read_only(&directory.state()).ok()?.applied();
            // A node may stop between the installation of a snapshot and the reset of its log.
            applied.index > log.extent(group).1 && directory.installed_position() != Some(applied)
        };
        let node = self.node.node;
        has_lost
            .then(|| format!("the log of group {} on node {node} ends before its state", group.0))
    }
}

/// Compares the names, and the incarnations of the founders, because many clusters have the default
/// name. A record of founders that cannot be read proves nothing.
fn are_of_one_cluster(one: &StoppedNode, other: &StoppedNode) -> bool {
    let founders = |node: &StoppedNode| {
        let Ok(Some(mut record)) = node.data.read_founders() else { return BTreeMap::new() };
        if record.standing == Standing::Founder {
            record.incarnations.insert(node.node.0, node.data.incarnation());
        }
        record.incarnations
    };
    let known = founders(other);
    let agrees = |(node, incarnation): (u64, u64)| {
        known.get(&node).is_none_or(|known| *known == incarnation)
    };
    one.cluster == other.cluster && founders(one).into_iter().all(agrees)
}

/// The entries of a directory, ascending; none if it cannot be read.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn subdirectories(directory: &Path) -> Vec<PathBuf> {
    entries(directory).into_iter().filter(|path| path.is_dir()).collect()
}

fn has_manifest(directory: &Path) -> bool {
    let paths = entries(directory);
    let mut names = paths.iter().filter_map(|path| path.file_name()?.to_str());
    names.any(|name| name.starts_with("MANIFEST"))
}
