//! The proof that a state belongs to this data directory.
//!
//! An empty file beside the tables names the directory, for example `OWNER-2-9f3c0a7be1d24c55`.
//! RocksDB ignores the file, and leaves it out of snapshots. Earlier releases write no such file. Their
//! states must name this node's cluster, and are then as good as the snapshot of a peer.

use std::fs::{self, File};
use std::path::Path;

use super::RocksdbStateStore;
use super::cluster::foreign_state_error;
use crate::cluster_id::ClusterId;
use crate::snapshot::GroupDirectory;
use crate::state_machine::StateStoreError;
use crate::types::NodeId;

const PREFIX: &str = "OWNER-";

/// A data directory, as the owner of its states.
#[derive(Debug)]
pub struct StateOwner {
    pub node: NodeId,
    pub incarnation: u64,
    pub cluster: ClusterId,
}

impl StateOwner {
    /// Fails unless the closed state in the directory of a group is proved to belong to this owner.
    /// Without `requires_identity`, a state that names no cluster passes. Reports no damage.
    pub fn check(&self, directory: &Path, requires_identity: bool) -> Result<(), StateStoreError> {
        let current = GroupDirectory::find_state(directory).ok().flatten();
        let is_marked = current.as_ref().is_some_and(|files| files.join(self.file_name()).exists());
        if let Some(files) = current.filter(|_| !is_marked) {
            self.check_cluster(&files, requires_identity)?;
        }
        let copies = GroupDirectory::state_and_snapshot_paths(directory).unwrap_or_default();
        for entry in copies.iter().flat_map(fs::read_dir).flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if let Some((node, _)) = name.strip_prefix(PREFIX).and_then(|id| id.split_once('-'))
                && name != self.file_name()
            {
                return Err(foreign_state_error(
                    directory,
                    &format!("belongs to another data directory, of node {node}"),
                ));
            }
        }
        Ok(())
    }

    /// Names this owner in the directory of a database. If a power loss takes the file, the cluster
    /// in the state is the proof.
    pub fn write_owner_file(&self, files: &Path) -> Result<(), StateStoreError> {
        let path = files.join(self.file_name());
        let created = if path.exists() { Ok(()) } else { File::create_new(&path).map(drop) };
        created.map_err(|error| StateStoreError::Engine {
            what: "name the owner of a state",
            reason: format!("{}: {error}", path.display()),
        })
    }

    fn check_cluster(&self, files: &Path, requires_identity: bool) -> Result<(), StateStoreError> {
        let state = RocksdbStateStore::open_read_only(files).ok();
        let Some(state) = state.filter(|state| state.applied.index.0 > 0) else { return Ok(()) };
        let is_own = |found: &ClusterId| {
            found.matches(&self.cluster)
                || found.founders.get(&self.node.0) == Some(&self.incarnation)
        };
        match state.recorded_cluster() {
            Ok(Some(found)) if !is_own(&found) => {
                Err(foreign_state_error(files, &format!("belongs to another cluster, {found}")))
            }
            Ok(None) if requires_identity => Err(foreign_state_error(
                files,
                "has no identity, so it may belong to another cluster of an earlier release",
            )),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    fn file_name(&self) -> String {
        format!("{PREFIX}{}-{:016x}", self.node, self.incarnation)
    }
}
