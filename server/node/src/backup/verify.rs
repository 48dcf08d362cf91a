//! Checks a backup or a data directory, without changing it.

use std::fs;
use std::path::Path;

use raft::eraftpb::EntryType;
use server_core::command::LogCommand;
use server_core::log_store::{InspectedLog, LogPosition};
use server_core::state_machine::{
    RocksdbStateStore, StateMachineError, StateStore, StateStoreError,
};
use server_core::types::{GroupId, LogIndex, NodeId};

use super::contents::Summary;
use super::error::{BackupError, damaged};
use super::reader::read_backup;
use super::stopped_node::StoppedNode;
use crate::data_dir::DataDirError;

/// The result of checking a data directory.
#[derive(Debug)]
pub struct Findings {
    pub cluster: String,
    pub node: NodeId,
    /// The intact replicas.
    pub replicas: Vec<ReplicaSummary>,
    /// The groups whose logs are under repair.
    pub under_repair: Vec<GroupId>,
    /// Descriptions of the intact parts of damaged files.
    pub remains: Vec<String>,
    /// The first error of each damaged part.
    pub damage: Vec<BackupError>,
}

/// The description of an intact replica.
#[derive(Debug, Default)]
pub struct ReplicaSummary {
    pub group: GroupId,
    /// The last entry in the state, and in the log.
    pub applied: LogIndex,
    pub last: LogIndex,
    /// The keys in the state.
    pub keys: u64,
    pub snapshots: usize,
}

/// Reads a backup to its end.
pub fn verify_file(path: &Path) -> Result<Summary, BackupError> {
    read_backup(path, |_| Ok(()))
}

/// Reads all files of a stopped node. Fails if the directory cannot be opened at all, or if its log
/// is foreign.
pub fn verify_directory(path: &Path) -> Result<Findings, BackupError> {
    let node = StoppedNode::open(path)?;
    let mut damage = Vec::new();
    let mut replicas = Vec::new();
    let mut under_repair = Vec::new();
    let mut remains = Vec::new();
    for (name, found) in [
        ("founders", node.data.read_founders().map(|record| record.is_some())),
        ("shards", node.data.read_shards().map(|map| map.is_some())),
    ] {
        match found {
            Ok(true) => {}
            Ok(false) => damage.push(damaged(path, format!("the file {name} is missing"))),
            Err(error) => damage.push(error.into()),
        }
    }
    let log_owner = match node.data.check_log_owner() {
        // A foreign log fits neither the promises nor the states, which would look like damage.
        Err(error @ DataDirError::Io { .. }) => return Err(error.into()),
        checked => checked,
    };
    for checked in [node.data.check_command_version(), log_owner] {
        damage.extend(checked.err().map(|error| match error {
            DataDirError::Damaged { path, source } => {
                damaged(&path, format!("{source}; the next start writes it again"))
            }
            other => other.into(),
        }));
    }
    match node.log() {
        Ok(mut log) => {
            damage.extend(log.damage.take().map(BackupError::from));
            for group in log.groups() {
                under_repair.extend(log.repair_mark(group).map(|_| group));
                remains.extend(describe_remains(&node, &log, group)?);
                match verify_replica(&node, &log, group) {
                    Ok(replica) => replicas.push(replica),
                    Err(error) => damage.push(error),
                }
            }
            // A single state without a log may be left of an interrupted removal of its group.
            let states = fs::read_dir(node.data.state_path()).map_or(0, Iterator::count);
            if log.groups().is_empty() && states > 0 {
                damage
                    .push(damaged(&node.data.log_path(), "it has no group, but there are states"));
            }
        }
        Err(error) => damage.push(error),
    }
    Ok(Findings { cluster: node.cluster, node: node.node, replicas, under_repair, remains, damage })
}

/// Describes the intact entries of a group in damaged files, and its states that are set aside.
fn describe_remains(
    node: &StoppedNode,
    log: &InspectedLog,
    group: GroupId,
) -> Result<Vec<String>, BackupError> {
    let mut lines = Vec::new();
    for fragment in log.fragments(group) {
        let first = fragment.base.index.0 + 1;
        let last = fragment.end_position().index;
        lines.push(format!("group {}: damaged files have the entries {first} to {last}", group.0));
    }
    for folder in node.states_aside(group)? {
        let copy = RocksdbStateStore::intact_copy(std::slice::from_ref(&folder), LogIndex(1))?;
        let content = match copy {
            Some(copy) => format!("an intact state at entry {}", copy.applied.index),
            None => "no intact state".to_owned(),
        };
        lines.push(format!("group {}: {} is set aside, with {content}", group.0, folder.display()));
    }
    Ok(lines)
}

fn verify_replica(
    node: &StoppedNode,
    log: &InspectedLog,
    group: GroupId,
) -> Result<ReplicaSummary, BackupError> {
    for entry in log.entries_after(group, LogIndex(0)) {
        let entry = entry?;
        if entry.get_entry_type() == EntryType::EntryNormal && !entry.data.is_empty() {
            let index = LogIndex(entry.index);
            LogCommand::decode_entry(entry.data)
                .map_err(|source| StateMachineError::Command { index, source })?;
        }
    }
    let path = node.state_path(group);
    let replica = node.open_replica(log, group).map_err(|error| match error {
        BackupError::State(error) => state_error(&path, error),
        other => other,
    });
    let replica = replica?;
    let end = replica.as_ref().map_or(LogPosition::default(), |replica| replica.last);
    if log.has_lost_entries(group, end) {
        let reason = format!(
            "the log of group {} lacks entries after entry {}, and its repair has not ended",
            group.0, end.index
        );
        return Err(damaged(&node.data.log_path(), reason));
    }
    let Some(replica) = replica else {
        return Ok(ReplicaSummary { group, ..ReplicaSummary::default() });
    };
    let keys = replica.state.verify().map_err(|error| damaged(&path, error.to_string()))?;
    let cluster = node.data.cluster_id();
    RocksdbStateStore::verify_filters(&replica.directory.state())
        .map_err(|error| damaged(&path, error.to_string()))?;
    let snapshots = replica.directory.verify_snapshots();
    let snapshots = snapshots.map_err(|error| damaged(&path, error.to_string()))?;
    for (position, files) in &snapshots {
        let applied = RocksdbStateStore::open_read_only(files)
            .and_then(|snapshot| {
                snapshot.check_owner(&cluster, group)?;
                snapshot.verify()?;
                RocksdbStateStore::verify_filters(files)?;
                Ok(snapshot.applied())
            })
            .map_err(|error| state_error(files, error))?;
        if applied != *position {
            return Err(damaged(files, format!("it has the state at entry {}", applied.index)));
        }
    }
    Ok(ReplicaSummary {
        group,
        applied: replica.state.applied().index,
        last: replica.last.index,
        keys,
        snapshots: snapshots.len(),
    })
}

/// Any error of a state is damage, except that the state is foreign.
fn state_error(path: &Path, error: StateStoreError) -> BackupError {
    if error.is_of_other_cluster() { error.into() } else { damaged(path, error.to_string()) }
}
