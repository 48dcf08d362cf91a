//! Makes a new cluster from a backup.

use std::path::Path;

use server_core::types::GroupId;

use super::error::{BackupError, damaged};
use super::new_cluster::{Made, NewCluster, Origin, Plan};
use super::reader::read_backup;
use super::record::Kind;
use super::target::Target;
use super::verify::verify_file;

/// Reads the file twice: to check it, and to fill the new directories.
pub fn restore(file: &Path, plan: &Plan) -> Result<Made, BackupError> {
    Target::check(&plan.into)?;
    let summary = verify_file(file)?;
    plan.check_name(&summary.header.cluster)?;
    let origin = Origin {
        groups: summary.groups.iter().map(|group| GroupId(group.group)).collect(),
        revision: summary.groups.iter().map(|group| group.revision).max().unwrap_or(0),
    };
    let target = Target::create(&plan.into, plan.peers.keys().copied())?;
    let mut cluster = NewCluster::begin(plan, &target, &origin)?;
    let mut current = None;
    let read = read_backup(file, |record| {
        // The reader has checked the order of the records.
        match (record, current.take()) {
            (Kind::GroupStart(start), _) => {
                current = Some(cluster.begin_group(GroupId(start.group))?);
            }
            (Kind::Page(page), Some(group)) => cluster.add(current.insert(group), page)?,
            (Kind::GroupEnd(_), Some(group)) => cluster.finish_group(group)?,
            (Kind::Header(_) | Kind::Page(_) | Kind::GroupEnd(_) | Kind::End(_), _) => {}
        }
        Ok(())
    })?;
    if read != summary {
        return Err(damaged(file, "it changed while it was read"));
    }
    let made = cluster.finish()?;
    target.publish()?;
    Ok(made)
}
