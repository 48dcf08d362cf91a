//! Finishes the upgrade of a stopped node, after which it cannot be downgraded to an earlier release.

use std::fs;
use std::path::Path;

use crate::backup::BackupError;
use crate::bootstrap::{FoundersRecord, Standing};
use crate::command::COMMAND_VERSION;
use crate::data_dir::{DataDir, DataDirError};
use crate::state_machine::RocksdbStateStore;
use crate::types::{GroupId, NodeId};

/// Allows all features in a data directory, and returns its node. The version is written last, so an
/// interrupted call can be repeated.
pub(crate) fn finish_upgrade(path: &Path) -> Result<NodeId, BackupError> {
    let (_, cluster, node) = DataDir::inspect(path)?;
    let data = DataDir::open(path, &cluster, node)?;
    if !data.requires_identity() {
        write_identity(&data)?;
    }
    data.allow_command_version(COMMAND_VERSION)?;
    Ok(node)
}

/// Gives the log and the states their identity, because this release may never have served them.
/// Writes nothing if any of them is foreign, or if a state cannot be opened.
fn write_identity(data: &DataDir) -> Result<(), BackupError> {
    match data.check_log_owner() {
        Ok(()) | Err(DataDirError::Damaged { .. }) => {}
        Err(foreign) => return Err(foreign.into()),
    }
    let founders = data.founders_or_copy()?;
    let founders = founders.unwrap_or_else(|| FoundersRecord::new(Standing::Bootstrapping));
    let owner = data.state_owner();
    let unlisted = |source| BackupError::Io { what: "list", path: data.state_path(), source };
    let mut states = Vec::new();
    for entry in fs::read_dir(data.state_path()).map_err(unlisted)? {
        let entry = entry.map_err(unlisted)?;
        if let Ok(group) = entry.file_name().to_string_lossy().parse().map(GroupId) {
            owner.check(&entry.path(), false)?;
            RocksdbStateStore::read_last_applied(&entry.path(), &owner.cluster, group)?;
            states.push((group, entry.path()));
        }
    }
    for (group, path) in states {
        RocksdbStateStore::assign_owner(&path, &owner, group)?;
    }
    Ok(data.log_owner_file().write(&founders)?)
}
