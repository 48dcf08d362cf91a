//! The disks of all nodes of a run, or the reason why there are none.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use super::node_disk::Disk;
use super::{DiskModel, NameRule};
use crate::NodeId;
use crate::PlatformError;

/// Size from which malloc maps memory: larger than the buffer of a usual write of a node.
#[cfg(target_env = "gnu")]
const MAPPED_BYTES_MIN: libc::c_int = 4 << 20;

/// The disks that can fail, by node.
pub struct Disks {
    disks: BTreeMap<NodeId, Arc<Disk>>,
    /// The reason why there are no disks.
    missing: String,
}

impl Disks {
    /// No disks; nodes use the disk of the machine.
    pub fn none(why: impl Into<String>) -> Disks {
        Disks { disks: BTreeMap::new(), missing: why.into() }
    }

    /// Creates a disk for each node, in the folders `root/n1` and so on. Requires a mount namespace
    /// of the harness.
    pub fn new(nodes: &[NodeId], root: &Path) -> Result<Disks, PlatformError> {
        raise_file_limit()?;
        map_large_buffers();
        Disks::of(nodes, |node| Disk::new(&root.join(node.to_string()), NameRule::Journal))
    }

    /// Creates a disk for each node with a function of the platform.
    pub fn of(
        nodes: &[NodeId],
        create: impl Fn(NodeId) -> Result<Disk, PlatformError>,
    ) -> Result<Disks, PlatformError> {
        let disk = |&node: &NodeId| Ok((node, Arc::new(create(node)?)));
        let disks = nodes.iter().map(disk).collect::<Result<_, PlatformError>>()?;
        Ok(Disks { disks, missing: String::new() })
    }

    /// Sets the model of all disks, before any node starts.
    pub fn set_model(&self, model: DiskModel) -> Result<(), PlatformError> {
        self.disks.values().try_for_each(|disk| disk.set_model(model))
    }

    /// The reason why there are no disks; none if there are.
    pub fn missing_reason(&self) -> Option<&str> {
        self.disks.is_empty().then_some(self.missing.as_str())
    }

    /// The disk of a node.
    ///
    /// # Errors
    /// Fails with the reason if the node has none.
    pub fn get(&self, node: NodeId) -> Result<&Arc<Disk>, String> {
        self.disks.get(&node).ok_or_else(|| self.missing.clone())
    }

    /// Describes each disk whose file system stopped without being asked to. Errors that its node
    /// met since then are not the node's fault.
    pub fn failures(&self) -> Vec<String> {
        self.disks
            .values()
            .filter_map(|disk| Some(disk.check_mounted().err()?.to_string()))
            .collect()
    }

    /// Unmounts all disks. No node may run any more. Describes each disk that could not be
    /// unmounted.
    pub fn remove(&self) -> Vec<String> {
        let failures = self.disks.iter().filter_map(|(node, disk)| {
            disk.remove().err().map(|error| format!("the disk of {node}: {error}"))
        });
        failures.collect()
    }
}

/// Raises the limit of open files, because this process keeps every file open that a node uses.
fn raise_file_limit() -> Result<(), PlatformError> {
    resources::limits::raise(u64::MAX)
        .map_err(|error| PlatformError::os("raise the limit of open files", error))
}

/// Makes malloc map large buffers. Every mount has a buffer of 16 MiB on its own thread. After the
/// first such buffer was freed, glibc would take the next ones from the thread's heap, which
/// touches all of it and never returns it. Mapped buffers take only the memory that is used, and
/// are returned.
fn map_large_buffers() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the call only sets a number, under the allocator's own lock.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
    }
}
