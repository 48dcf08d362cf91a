//! The log and the states of a node that does not run, read without changing them.

use std::path::{Path, PathBuf};

use server_core::log_store::{InspectedLog, LogPosition};
use server_core::snapshot::GroupDirectory;
use server_core::state_machine::{RocksdbStateStore, RocksdbStateStores, StateStore};
use server_core::types::{GroupId, LogIndex, NodeId, Term};

use super::error::{BackupError, damaged};
use crate::data_dir::DataDir;

/// The data directory of a stopped node, locked so that the node cannot start.
pub(super) struct StoppedNode {
    pub(super) path: PathBuf,
    pub(super) cluster: String,
    pub(super) node: NodeId,
    pub(super) data: DataDir,
}

/// The replica of one group, whose log and state belong together.
pub(super) struct StoredReplica {
    pub(super) directory: GroupDirectory,
    pub(super) state: RocksdbStateStore,
    /// The last entry of the log, or of the state if that has replaced the log.
    pub(super) last: LogPosition,
}

impl StoppedNode {
    pub(super) fn open(path: &Path) -> Result<StoppedNode, BackupError> {
        let has = |name| path.join(name).exists();
        if path.is_dir() && !has("meta.json") {
            return Err(if has("log") || has("state") {
                damaged(path, "meta.json is missing")
            } else {
                BackupError::Refused(format!("{} is not a data directory", path.display()))
            });
        }
        let (data, cluster, node) = DataDir::inspect(path)?;
        Ok(StoppedNode { path: path.to_owned(), cluster, node, data })
    }

    /// Opens a directory whose `meta.json` is unreadable, as node 0 of a cluster without a name.
    pub(super) fn open_without_meta(path: &Path) -> Result<StoppedNode, BackupError> {
        let data = DataDir::inspect_without_meta(path)?;
        Ok(StoppedNode { path: path.to_owned(), cluster: String::new(), node: NodeId(0), data })
    }

    pub(super) fn log(&self) -> Result<InspectedLog, BackupError> {
        if !self.data.log_path().is_dir() {
            return Err(damaged(&self.path, "its log is missing"));
        }
        Ok(InspectedLog::open(&self.data.log_path(), &self.path)?)
    }

    pub(super) fn state_path(&self, group: GroupId) -> PathBuf {
        self.data.state_path().join(group.0.to_string())
    }

    /// The directories of a group that a start has set aside.
    pub(super) fn states_aside(&self, group: GroupId) -> Result<Vec<PathBuf>, BackupError> {
        Ok(RocksdbStateStores::set_aside_in(&self.data.state_path(), group)?)
    }

    /// Fails unless the state of a group belongs to this directory.
    pub(super) fn check_identity(&self, group: GroupId) -> Result<(), BackupError> {
        let owner = self.data.state_owner();
        // Without `meta.json` and the log's copy of it, there is nothing to compare.
        if owner.incarnation != 0 {
            owner.check(&self.state_path(group), self.data.requires_identity())?;
        }
        Ok(())
    }

    /// Opens the state of a group, and compares it with the log as a start does. None if the node
    /// stopped before the replica had a state or entries.
    pub(super) fn open_replica(
        &self,
        log: &InspectedLog,
        group: GroupId,
    ) -> Result<Option<StoredReplica>, BackupError> {
        let path = self.state_path(group);
        let (base, last) = log.extent(group);
        if last == LogIndex(0) && !path.exists() {
            return Ok(None);
        }
        self.check_identity(group)?;
        let directory = RocksdbStateStore::inspect_directory(&path)?;
        let state = RocksdbStateStore::open_read_only(&directory.state())?;
        state.check_owner(&self.data.cluster_id(), group)?;
        let applied = state.applied();
        let position = |index: LogIndex| -> Result<LogPosition, BackupError> {
            if index <= base.index {
                return Ok(base);
            }
            let entry = log.entries_after(group, LogIndex(index.0 - 1)).next().transpose()?;
            Ok(entry.map_or(base, |entry| LogPosition { index, term: Term(entry.term) }))
        };
        let last = if position(applied.index)? == applied {
            position(last)?
        } else if applied.index >= base.index
            && (directory.installed_position() == Some(applied) || log.repair_mark(group).is_some())
        {
            // The log has lost its end, or the node stopped between the installation of a snapshot
            // and the reset of its log.
            applied
        } else if applied.index == LogIndex(0) {
            let reason = format!(
                "the state is lost; the log from {} to {last} waits for its repair by a peer",
                base.index
            );
            return Err(damaged(&path, reason));
        } else {
            let reason = format!(
                "the state is at entry {} of term {}, which does not fit the log from {} to {last}",
                applied.index, applied.term, base.index
            );
            return Err(damaged(&path, reason));
        };
        Ok(Some(StoredReplica { directory, state, last }))
    }
}
