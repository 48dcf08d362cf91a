//! The disk of a node in a simulation. The tracer mounts it, and sees what was not synced.

use std::path::{Path, PathBuf};

use platform::disk::{
    Device, Disk, DiskConditions, DiskCounters, DiskModel, LossReport, PowerLoss, Unsynced,
};
use platform::{NodeId, PlatformError};
use tracer::requests::{DiskRequest, Request, send};

use super::platform::send_disk_request;

/// Every method is one request to the tracer.
pub(super) struct SimulatedDevice {
    node: NodeId,
    root: PathBuf,
}

impl SimulatedDevice {
    /// Creates the disk of a node in its folder.
    pub(super) fn create(node: NodeId, folder: &Path) -> Result<Disk, PlatformError> {
        let () = send_disk_request(node, DiskRequest::Create)?;
        Disk::with_device(folder, Box::new(SimulatedDevice { node, root: folder.join("disk") }))
    }
}

impl Device for SimulatedDevice {
    /// Does nothing: no cache holds the files, so the disk stays mounted.
    fn mount(&self) -> Result<(), PlatformError> {
        Ok(())
    }

    fn unmount(&self) -> Result<(), PlatformError> {
        Ok(())
    }

    fn check_mounted(&self) -> Result<(), PlatformError> {
        send_disk_request::<DiskCounters>(self.node, DiskRequest::Counters).map(drop)
    }

    fn content(&self) -> PathBuf {
        self.root.clone()
    }

    fn set_conditions(&self, conditions: DiskConditions, seed: u64) {
        // The probe of the fault notices if they are not in force.
        let _ = send_disk_request::<()>(self.node, DiskRequest::SetConditions(conditions, seed));
    }

    fn counters(&self) -> DiskCounters {
        send_disk_request(self.node, DiskRequest::Counters).unwrap_or_default()
    }

    fn sync_all(&self) {
        let _ = send_disk_request::<()>(self.node, DiskRequest::SyncAll);
    }

    fn changes(&self) -> Option<u64> {
        send(&Request::Disk(self.node.0, DiskRequest::Changes)).ok()
    }

    fn lose_power(&self, unsynced: Unsynced) -> Result<PowerLoss, PlatformError> {
        send_disk_request(self.node, DiskRequest::LosePower(unsynced))
    }

    fn last_loss(&self) -> Option<LossReport> {
        send(&Request::Disk(self.node.0, DiskRequest::LastLoss)).ok()
    }

    fn set_model(&self, model: DiskModel) -> Result<(), PlatformError> {
        let set = send(&Request::Disk(self.node.0, DiskRequest::SetModel(model)));
        set.map_err(|error| PlatformError::Unsupported(error.to_string()))
    }

    fn remove(&self) -> Result<(), PlatformError> {
        send_disk_request(self.node, DiskRequest::Remove)
    }
}
