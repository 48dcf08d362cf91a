//! Checks a backup or a data directory, without changing it.

use std::fs;
use std::path::Path;

use raft::eraftpb::EntryType;

use super::contents::Summary;
use super::error::{BackupError, damaged};
use super::reader::read_backup;
use super::stopped_node::StoppedNode;
use crate::command::LogCommand;
use crate::log_store::InspectedLog;
use crate::state_machine::{RocksdbStateStore, StateMachineError, StateStore};
use crate::types::{GroupId, LogIndex, NodeId};

/// The result of checking a data directory.
#[derive(Debug)]
pub(crate) struct Findings {
    pub(crate) cluster: String,
    pub(crate) node: NodeId,
    /// The intact replicas.
    pub(crate) replicas: Vec<ReplicaSummary>,
    /// The first error of each damaged part.
    pub(crate) damage: Vec<BackupError>,
}

/// The description of an intact replica.
#[derive(Debug, Default)]
pub(crate) struct ReplicaSummary {
    pub(crate) group: GroupId,
    /// The last entry in the state, and in the log.
    pub(crate) applied: LogIndex,
    pub(crate) last: LogIndex,
    /// The keys in the state.
    pub(crate) keys: u64,
    pub(crate) snapshots: usize,
}

/// Reads a backup to its end.
pub(crate) fn verify_file(path: &Path) -> Result<Summary, BackupError> {
    read_backup(path, |_| Ok(()))
}

/// Reads all files of a stopped node. Fails if the directory cannot be opened at all.
pub(crate) fn verify_directory(path: &Path) -> Result<Findings, BackupError> {
    let node = StoppedNode::open(path)?;
    let mut damage = Vec::new();
    let mut replicas = Vec::new();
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
    match node.log() {
        Ok(mut log) => {
            damage.extend(log.damage.take().map(BackupError::from));
            for group in log.groups() {
                match verify_replica(&node, &log, group) {
                    Ok(replica) => replicas.push(replica),
                    Err(error) => damage.push(error),
                }
            }
            // A single state without a log may be left of an interrupted removal of its group.
            let states = fs::read_dir(node.data.state()).map_or(0, Iterator::count);
            if log.groups().is_empty() && states > 0 {
                damage.push(damaged(&node.data.log(), "it has no group, but there are states"));
            }
        }
        Err(error) => damage.push(error),
    }
    Ok(Findings { cluster: node.cluster, node: node.node, replicas, damage })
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
    let replica = node.replica(log, group).map_err(|error| match error {
        BackupError::State(error) => damaged(&path, error.to_string()),
        other => other,
    });
    let Some(replica) = replica? else {
        return Ok(ReplicaSummary { group, ..ReplicaSummary::default() });
    };
    let keys = replica.state.verify().map_err(|error| damaged(&path, error.to_string()))?;
    let snapshots = replica.directory.verify_snapshots();
    let snapshots = snapshots.map_err(|error| damaged(&path, error.to_string()))?;
    for (position, files) in &snapshots {
        let applied = RocksdbStateStore::open_read_only(files)
            .and_then(|snapshot| snapshot.verify().map(|_| snapshot.applied()))
            .map_err(|error| damaged(files, error.to_string()))?;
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
