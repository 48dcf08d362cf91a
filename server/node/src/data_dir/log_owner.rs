//! The file `log/cluster`: the data directory and the cluster that a log belongs to.
//!
//! The log may be on a volume of its own, which can be mounted in the wrong place. The file is also
//! a second copy of `founders`, so that a node that loses that file still knows its cluster.
//! With `log/cluster.copy`, a log that loses one file still differs from a log of an earlier release.

use std::fs;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use server_core::bootstrap::FoundersRecord;
use server_core::cluster_id::ClusterId;
use server_core::types::NodeId;

use super::{DataDir, DataDirError, checked, write_if_changed};

const FILES: [&str; 2] = ["cluster", "cluster.copy"];

#[derive(Serialize, Deserialize)]
struct LogOwner {
    node: u64,
    incarnation: u64,
    founders: FoundersRecord,
}

impl LogOwner {
    #[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "no log is on disk"))]
    fn cluster_id(&self) -> ClusterId {
        self.founders.cluster_id(NodeId(self.node), self.incarnation)
    }
}

/// Writes the files that tie a log to one data directory.
pub struct LogOwnerFile {
    log: PathBuf,
    node: NodeId,
    incarnation: u64,
}

impl LogOwnerFile {
    /// Writes the files if the log exists. An empty `log/` stays empty, because it may be the mount
    /// point of a missing volume. A record that names no cluster replaces no other record.
    pub fn write(&self, founders: &FoundersRecord) -> Result<(), DataDirError> {
        let has_log = fs::read_dir(&self.log).is_ok_and(|mut files| files.next().is_some());
        let is_known = founders.cluster_id(self.node, self.incarnation).is_known();
        if has_log && (is_known || !self.exists()) {
            self.write_files(founders)?;
        }
        Ok(())
    }

    fn write_files(&self, founders: &FoundersRecord) -> Result<(), DataDirError> {
        let content = checked::encode_json(&LogOwner {
            node: self.node.0,
            incarnation: self.incarnation,
            founders: founders.clone(),
        });
        FILES.iter().try_for_each(|name| write_if_changed(&self.log, name, &content))
    }

    fn exists(&self) -> bool {
        FILES.iter().any(|name| self.log.join(name).exists())
    }
}

impl DataDir {
    pub fn log_owner_file(&self) -> LogOwnerFile {
        LogOwnerFile { log: self.log_path(), node: self.node, incarnation: self.incarnation }
    }
}

#[cfg(feature = "rocksdb")]
impl DataDir {
    /// Calls `open`, and gives the log its identity. A new log gets it first, so that no crash leaves
    /// segments without an identity.
    pub(crate) fn open_log<T, E: From<DataDirError>>(
        &self,
        founders: &server_core::bootstrap::Founders,
        open: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        use server_core::removal::{self, RemovalReason};

        let owner = self.log_owner_file();
        let is_new = !owner.exists() && !self.has_log_file("segment");
        if is_new {
            founders.with_record(|record| owner.write_files(record))?;
        }
        let opened = open();
        if opened.is_ok() {
            founders.with_record(|record| owner.write(record))?;
        } else if is_new && !self.has_log_file("segment") {
            for path in FILES.map(|name| self.log_path().join(name)) {
                removal::remove(&path, RemovalReason::Unfinished)
                    .map_err(super::io("delete", &path))?;
            }
        }
        opened
    }

    /// The record in `founders`, or its copy if that file is missing or names no cluster. A start
    /// without both files leaves such a record, and the log may come back afterwards.
    pub fn founders_or_copy(&self) -> Result<Option<FoundersRecord>, DataDirError> {
        Ok(match self.read_founders()? {
            Some(record) if record.cluster_id(self.node, self.incarnation).is_known() => {
                Some(record)
            }
            record => self.copy_of_founders().or(record),
        })
    }

    /// The cluster of this directory; unknown if no record of the founders can be read.
    pub fn cluster_id(&self) -> ClusterId {
        let record = self.founders_or_copy().unwrap_or_else(|_| self.copy_of_founders());
        record.map(|record| record.cluster_id(self.node, self.incarnation)).unwrap_or_default()
    }

    /// This directory as the owner of its states. Without `meta.json`, the log names the directory.
    pub fn state_owner(&self) -> server_core::state_machine::StateOwner {
        let (node, incarnation, cluster) =
            match self.read_log_owner().filter(|_| self.incarnation == 0) {
                Some(owner) => (NodeId(owner.node), owner.incarnation, owner.cluster_id()),
                None => (self.node, self.incarnation, self.cluster_id()),
            };
        server_core::state_machine::StateOwner { node, incarnation, cluster }
    }

    /// The cluster that the log names; unknown if that file cannot be read.
    pub(crate) fn cluster_of_log(&self) -> ClusterId {
        self.read_log_owner().map(|owner| owner.cluster_id()).unwrap_or_default()
    }

    /// Fails if the log belongs to another directory or lacks a required identity, or else with
    /// [`DataDirError::Damaged`] if a file with the identity is damaged.
    pub fn check_log_owner(&self) -> Result<(), DataDirError> {
        let refuse = |reason: &str| {
            let reason = format!("{reason}\nhint: is the right volume mounted there?");
            Err(super::io("use the log", &self.log_path())(std::io::Error::other(reason)))
        };
        if let Some(owner) = self.log_owners().find(|owner| owner.incarnation != self.incarnation) {
            let cluster = owner.cluster_id();
            return refuse(&if cluster.is_known() && !cluster.matches(&self.cluster_id()) {
                format!("it belongs to node {} of another cluster, {cluster}", owner.node)
            } else {
                format!("it belongs to another data directory, of node {}", owner.node)
            });
        }
        if let Some((copy, record)) =
            self.copy_of_founders().zip(self.read_founders().ok().flatten())
            && record
                .incarnations
                .iter()
                .any(|(node, own)| copy.incarnations.get(node).is_some_and(|it| it != own))
            && record
                .incarnations
                .iter()
                .all(|(node, own)| copy.incarnations.get(node) != Some(own))
        {
            return refuse("the file `founders` beside it belongs to another cluster");
        }
        if self.read_log_owner().is_none()
            && self.has_log_file("segment")
            && self.requires_identity()
        {
            return refuse(
                "it has no identity, so it may belong to another cluster of an earlier release",
            );
        }
        FILES.iter().try_for_each(|name| self.read_owner_file(name).map(drop))
    }

    fn copy_of_founders(&self) -> Option<FoundersRecord> {
        let owner = self.read_log_owner().filter(|owner| owner.cluster_id().is_known())?;
        (owner.incarnation == self.incarnation).then_some(owner.founders)
    }

    fn read_log_owner(&self) -> Option<LogOwner> {
        self.log_owners().next()
    }

    fn log_owners(&self) -> impl Iterator<Item = LogOwner> {
        FILES.iter().filter_map(|name| self.read_owner_file(name).ok().flatten())
    }

    fn read_owner_file(&self, name: &str) -> Result<Option<LogOwner>, DataDirError> {
        super::read_json(&self.log_path().join(name))
    }
}
