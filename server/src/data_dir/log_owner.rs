//! The file `log/cluster`: the data directory and the cluster that a log belongs to.
//!
//! The log may be on a volume of its own, which can be mounted in the wrong place. The file is also
//! a second copy of `founders`, so that a node that loses that file still knows its cluster.

use std::fs;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{DataDir, DataDirError, checked, write_if_changed};
use crate::bootstrap::FoundersRecord;
use crate::cluster_id::ClusterId;
use crate::types::NodeId;

const FILE: &str = "cluster";

#[derive(Serialize, Deserialize)]
struct LogOwner {
    node: u64,
    incarnation: u64,
    founders: FoundersRecord,
}

impl LogOwner {
    fn cluster_id(&self) -> ClusterId {
        self.founders.cluster_id(NodeId(self.node), self.incarnation)
    }
}

/// Writes the file for one data directory.
pub(crate) struct LogOwnerFile {
    log: PathBuf,
    node: NodeId,
    incarnation: u64,
}

impl LogOwnerFile {
    /// Writes the file once the cluster is known and the log exists. An empty `log/` stays empty,
    /// because it may be the mount point of a missing volume.
    pub(crate) fn write(&self, founders: &FoundersRecord) -> Result<(), DataDirError> {
        let owner = LogOwner {
            node: self.node.0,
            incarnation: self.incarnation,
            founders: founders.clone(),
        };
        let has_log = fs::read_dir(&self.log).is_ok_and(|mut files| files.next().is_some());
        if has_log && owner.cluster_id().is_known() {
            write_if_changed(&self.log, FILE, &checked::encode_json(&owner))?;
        }
        Ok(())
    }
}

impl DataDir {
    pub(crate) fn log_owner_file(&self) -> LogOwnerFile {
        LogOwnerFile { log: self.log(), node: self.node, incarnation: self.incarnation }
    }
}

#[cfg(feature = "rocksdb")]
impl DataDir {
    /// The record in `founders`, or its copy if that file is missing or names no cluster. A start
    /// without both files leaves such a record, and the log may come back afterwards.
    pub(crate) fn founders_or_copy(&self) -> Result<Option<FoundersRecord>, DataDirError> {
        Ok(match self.read_founders()? {
            Some(record) if record.cluster_id(self.node, self.incarnation).is_known() => {
                Some(record)
            }
            record => self.copy_of_founders().or(record),
        })
    }

    /// The cluster of this directory; unknown if no record of the founders can be read.
    pub(crate) fn cluster_id(&self) -> ClusterId {
        let record = self.founders_or_copy().unwrap_or_else(|_| self.copy_of_founders());
        record.map(|record| record.cluster_id(self.node, self.incarnation)).unwrap_or_default()
    }

    /// The cluster that the log names; unknown if that file cannot be read.
    pub(crate) fn cluster_of_log(&self) -> ClusterId {
        self.read_log_owner().ok().flatten().map(|owner| owner.cluster_id()).unwrap_or_default()
    }

    /// Fails if the log belongs to another cluster, or with [`DataDirError::Damaged`] if the file
    /// that says so is damaged.
    pub(crate) fn check_log_owner(&self) -> Result<(), DataDirError> {
        let Some(owner) = self.read_log_owner()? else { return Ok(()) };
        if owner.incarnation == self.incarnation || owner.cluster_id().matches(&self.cluster_id()) {
            return Ok(());
        }
        let reason = format!(
            "it belongs to node {} of another cluster, {}\nhint: is the right volume mounted there?",
            owner.node,
            owner.cluster_id()
        );
        Err(super::io("use the log", &self.log())(std::io::Error::other(reason)))
    }

    fn copy_of_founders(&self) -> Option<FoundersRecord> {
        let owner = self.read_log_owner().ok()??;
        (owner.incarnation == self.incarnation).then_some(owner.founders)
    }

    fn read_log_owner(&self) -> Result<Option<LogOwner>, DataDirError> {
        super::read_json(&self.log().join(FILE))
    }
}
