//! The data directories that a recovery reads, as far as they are readable.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use server_core::cluster_id::ClusterId;
use server_core::log_store::{InspectedLog, LogPart};
use server_core::state_machine::{RocksdbStateStore, StateStore};
use server_core::types::GroupId;

use crate::backup::error::BackupError;
use crate::backup::new_cluster::Plan;
use crate::backup::stopped_node::StoppedNode;
use crate::data_dir::DataDirError;

/// Maximum depth below a group's directory at which states are searched for.
const DEPTH_MAX: usize = 4;

/// The data directory of a surviving node, from which a recovery reads.
pub(super) struct Survivor {
    pub(super) node: StoppedNode,
    /// The error of reading its `meta.json`, in which case the node id and the cluster's name are unknown.
    pub(super) meta_error: Option<BackupError>,
    pub(super) cluster: ClusterId,
    pub(super) log: InspectedLog,
    /// The reason why `log` has only fragments.
    pub(super) log_error: Option<BackupError>,
}

impl Survivor {
    /// Opens directories, which must be those of one cluster.
    pub(super) fn open_all(paths: &[PathBuf], plan: &Plan) -> Result<Vec<Survivor>, BackupError> {
        let mut survivors: Vec<Survivor> = Vec::new();
        for path in paths {
            let survivor = Survivor::open(path)?;
            plan.check_name(&survivor.node.cluster)?;
            if let Some(other) =
                survivors.iter().find(|other| !are_of_one_cluster(other, &survivor))
            {
                let paths = format!("{} and {}", other.node.path.display(), path.display());
                return Err(BackupError::Refused(format!("{paths} belong to different clusters")));
            }
            survivors.push(survivor);
        }
        Ok(survivors)
    }

    fn open(path: &Path) -> Result<Survivor, BackupError> {
        let (node, meta_error) = match StoppedNode::open(path) {
            Ok(node) => (node, None),
            Err(
                error @ (BackupError::Damaged { .. }
                | BackupError::DataDir(DataDirError::Damaged { .. })),
            ) => (StoppedNode::open_without_meta(path)?, Some(error)),
            Err(error) => return Err(error),
        };
        let cluster = if meta_error.is_some() {
            node.data.cluster_of_log()
        } else {
            match node.data.check_log_owner() {
                Ok(()) | Err(DataDirError::Damaged { .. }) => node.data.cluster_id(),
                Err(foreign) => return Err(foreign.into()),
            }
        };
        let (log, log_error) = match node.log() {
            Ok(log) => (log, None),
            Err(error) => (InspectedLog::open_fragments(&node.data.log_path()), Some(error)),
        };
        Ok(Survivor { node, meta_error, cluster, log, log_error })
    }

    /// The survivor's name in messages, for example `node 2`.
    pub(super) fn name(&self) -> String {
        match self.meta_error {
            None => format!("node {}", self.node.node),
            Some(_) => format!("the node in {}", self.node.path.display()),
        }
    }

    /// The groups of which it has a log or a state.
    pub(super) fn groups(&self) -> BTreeSet<GroupId> {
        let states = subdirectories(&self.node.data.state_path());
        let number = |path: &PathBuf| path.file_name()?.to_str()?.parse().ok();
        let logs = match self.log_error {
            None => self.log.groups(),
            Some(_) => self.log.groups_with_fragments(),
        };
        states.iter().filter_map(number).map(GroupId).chain(logs).collect()
    }

    /// Its log of a group, and the fragments in its damaged files.
    pub(super) fn log_parts(&self, group: GroupId) -> impl Iterator<Item = LogPart<'_>> {
        self.log.log(group).into_iter().chain(self.log.fragments(group))
    }

    /// The RocksDB directories of a group: its state and its snapshots, also those that were set
    /// aside. They are searched for, because the file that names the state may be damaged.
    pub(super) fn state_directories(&self, group: GroupId) -> Result<Vec<PathBuf>, BackupError> {
        let mut found = Vec::new();
        let mut level = vec![self.node.state_path(group)];
        level.extend(self.node.states_aside(group)?);
        for _ in 0..DEPTH_MAX {
            level = level.iter().flat_map(|directory| subdirectories(directory)).collect();
            let incomplete = ["incoming", RocksdbStateStore::SCRUB_FOLDER];
            level.retain(|directory| !incomplete.iter().any(|name| directory.ends_with(name)));
            found.extend(level.iter().filter(|directory| is_state(directory)).cloned());
        }
        Ok(found)
    }

    /// Describes the loss if the log lacks an unknown number of a group's entries, but has no repair mark.
    pub(super) fn unmarked_loss(&self, group: GroupId) -> Option<String> {
        let log = &self.log;
        if self.log_error.is_some() || log.repair_mark(group).is_some() {
            return None;
        }
        let path = self.node.state_path(group);
        let has_lost = if log.log(group).is_none() {
            self.state_directories(group).is_ok_and(|states| !states.is_empty())
        } else {
            let directory = RocksdbStateStore::inspect_directory(&path).ok()?;
            let applied = RocksdbStateStore::open_read_only(&directory.state()).ok()?.applied();
            // A node may stop between the installation of a snapshot and the reset of its log.
            applied.index > log.extent(group).1 && directory.installed_position() != Some(applied)
        };
        let node = self.name();
        has_lost.then(|| format!("the log of group {} on {node} ends before its state", group.0))
    }
}

/// Compares the names and the identities, as far as they are readable.
fn are_of_one_cluster(one: &Survivor, other: &Survivor) -> bool {
    let has_names = one.meta_error.is_none() && other.meta_error.is_none();
    (!has_names || one.node.cluster == other.node.cluster)
        && !one.cluster.is_foreign_to(&other.cluster)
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

fn is_state(directory: &Path) -> bool {
    let paths = entries(directory);
    let mut names = paths.iter().filter_map(|path| path.file_name()?.to_str());
    names.any(|name| name.starts_with("MANIFEST") || name.ends_with(".sst"))
}
