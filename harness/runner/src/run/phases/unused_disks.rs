//! Finds the disk faults that missed the data of their nodes. They test nothing, and so do not count.
//!
//! A pid file or a line in a log is no data, so some node must have changed its disk after its start. The
//! nodes of the fault need only have changed theirs at all: one may have been down or cut off.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nemesis::fault::{Requirement, fault_kind};
use nemesis::record::{FaultOutcome, FaultRecord};
use platform::NodeId;
use platform::disk::Usage;
use platform::machine::own_tmp;
use report::words;
use systems::System;
use systems::service::Exposure;

use crate::run::nodes::cluster::Cluster;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::spec::FirstStart;

/// Maximum number of folders that are named.
const FOLDERS_MAX: usize = 3;
/// Longest list of folders, in characters.
const TEXT_MAX: usize = 200;

/// For each node with a disk, the versions of the files that no disk fault reaches.
pub(super) struct DataInMemory(BTreeMap<NodeId, BTreeMap<PathBuf, u64>>);

impl DataInMemory {
    pub(super) fn read(system: &dyn System, cluster: &Cluster) -> DataInMemory {
        let exposed = cluster
            .disks()
            .filter(|(node, _)| cluster.service_of(*node).exposures.contains(&Exposure::Disk));
        DataInMemory(exposed.map(|(node, _)| (node, system.data_in_memory(node))).collect())
    }

    /// The files that are new or different now.
    pub(super) fn changed(&self, system: &dyn System, cluster: &Cluster) -> DataInMemory {
        let mut now = DataInMemory::read(system, cluster);
        for (node, files) in &mut now.0 {
            files.retain(|path, version| self.0[node].get(path) != Some(version));
        }
        now
    }

    /// A sentence if a node has such files.
    fn reason(&self, node: NodeId, cluster: &Cluster) -> Option<String> {
        let files = Vec::from_iter(
            self.0.get(&node)?.keys().take(FOLDERS_MAX).map(|file| file.to_string_lossy()),
        );
        let shown = words::shorten(&files.join(", ").replace(char::is_control, "?"), TEXT_MAX);
        let name = &cluster.service_of(node).name;
        (!files.is_empty()).then(|| format!(
            "no disk fault reaches {shown} of {node}, which changed during the run; give {name} a volume of its own there, \
             or name the path in `service.{name}.not-data`"
        ))
    }
}

/// New records for these faults, with the outcome `indeterminate`.
pub(super) fn untested_fault_records(
    faults: &[FaultRecord],
    cluster: &Cluster,
    options: &ResolvedRun,
    in_memory: &DataInMemory,
) -> Vec<FaultRecord> {
    let usages = cluster.disks().filter_map(|(node, disk)| Some((node, disk.usage()?))).collect();
    let needed = match options.spec.first_start {
        FirstStart::Synced => Usage::InService,
        FirstStart::Unsynced => Usage::AtStart,
    };
    let is_of_disks = |fault: &&FaultRecord| {
        fault.outcome == FaultOutcome::Installed
            && fault_kind(&fault.kind)
                .is_ok_and(|kind| kind.requirements.contains(&Requirement::Disk))
    };
    let indeterminate = |fault: &FaultRecord| {
        let unused = || {
            unproved(&fault.targets, &usages, needed)
                .map(|node| reason(node, usages[&node], cluster, options))
        };
        let missed = fault.targets.iter().find_map(|node| in_memory.reason(*node, cluster));
        let reason = Some(missed.or_else(unused)?);
        Some(FaultRecord { outcome: FaultOutcome::Indeterminate, reason, ..fault.clone() })
    };
    faults.iter().filter(is_of_disks).filter_map(indeterminate).collect()
}

/// The target with the best evidence, if that is not enough.
fn unproved(targets: &[NodeId], usages: &BTreeMap<NodeId, Usage>, needed: Usage) -> Option<NodeId> {
    let best = targets.iter().rev().max_by_key(|node| usages.get(node))?;
    let is_proved =
        *usages.get(best)? > Usage::Unused && usages.values().any(|usage| *usage >= needed);
    (!is_proved).then_some(*best)
}

fn reason(node: NodeId, usage: Usage, cluster: &Cluster, options: &ResolvedRun) -> String {
    let tmp = own_tmp(&cluster.log(node));
    let remedy = match layers(node).as_slice() {
        [] => "if the node stores data, it must keep it under `{{ data }}`".to_owned(),
        _ if options.adapter_file().has_services() => {
            "the workload must make the node store something".to_owned()
        }
        layers => remedy_for_image(&images::written_folders(layers, &tmp)),
    };
    if usage == Usage::Unused {
        return format!("{node} wrote nothing to its disk; {remedy}");
    }
    format!(
        "{node} wrote to its disk only while it started; {remedy} (if the workload {} is meant to \
         store nothing, --first-start unsynced tests the writes made during startup)",
        options.workload_name()
    )
}

fn remedy_for_image(written: &[PathBuf]) -> String {
    let remedy = "the folder of its data must be named in `node.volumes`";
    let folders: Vec<_> =
        written.iter().take(FOLDERS_MAX).map(|folder| folder.to_string_lossy()).collect();
    if folders.is_empty() {
        return remedy.to_owned();
    }
    let folders = words::shorten(&folders.join(", ").replace(char::is_control, "?"), TEXT_MAX);
    format!("outside of its volumes it wrote in {folders}, and {remedy}")
}

/// The writable layers of a node from an image.
fn layers(node: NodeId) -> Vec<PathBuf> {
    let prefix = format!("{node}-");
    let all = std::fs::read_dir(images::layers_folder()).into_iter().flatten().flatten();
    let own = all.filter(|layer| layer.file_name().to_string_lossy().starts_with(&prefix));
    own.map(|layer| layer.path()).collect()
}

#[cfg(test)]
mod tests {
    use Usage::{AtStart, InService, Unused};

    use super::*;

    fn counts(targets: &[u16], usages: [Usage; 2], needed: Usage) -> bool {
        let targets: Vec<NodeId> = targets.iter().copied().map(NodeId).collect();
        unproved(&targets, &(1..).map(NodeId).zip(usages).collect(), needed).is_none()
    }

    #[test]
    fn a_follower_that_missed_all_writes_counts_and_a_node_without_files_does_not() {
        assert!(counts(&[2], [InService, AtStart], InService));
        assert!(!counts(&[2], [InService, Unused], InService));
        assert!(counts(&[1, 2], [InService, Unused], InService));
    }

    #[test]
    fn the_writes_of_starts_are_enough_only_on_request() {
        assert!(!counts(&[1, 2], [AtStart, AtStart], InService));
        assert!(counts(&[1], [AtStart, AtStart], AtStart));
        assert!(!counts(&[1], [Unused, Unused], AtStart));
    }
}
