//! The file system of a disk: files whose changes can be undone, and conditions.

use std::path::PathBuf;

use super::{DiskConditions, DiskCounters, DiskModel, LossReport, PowerLoss, Unsynced};
use crate::PlatformError;

/// A file system that can fail, mounted on the root of a [`super::Disk`]. Each platform has its own.
pub trait Device: Send + Sync {
    /// Mounts the file system. A mount after an unmount has no caches, as after a boot.
    fn mount(&self) -> Result<(), PlatformError>;

    /// Unmounts the file system, and drops all open requests.
    fn unmount(&self) -> Result<(), PlatformError>;

    /// Ends the syncs that hang, without making anything durable.
    fn abandon_syncs(&self) {}

    /// Checks that the file system is mounted and works.
    fn check_mounted(&self) -> Result<(), PlatformError>;

    /// The backing folder, which holds the files while the file system is not mounted.
    fn content(&self) -> PathBuf;

    /// Sets the conditions. Random errors are drawn from `seed`.
    fn set_conditions(&self, conditions: DiskConditions, seed: u64);

    /// The counters since the device was created.
    fn counters(&self) -> DiskCounters;

    /// Makes everything durable.
    fn sync_all(&self);

    /// Performs syncfs(2), which also saves mapped files. On a slow or stuck disk it waits only as long
    /// as `is_awaited`.
    fn sync_file_system(&self, _is_awaited: &dyn Fn() -> bool) {
        self.sync_all();
    }

    /// Notes that the kernel is about to evict the pages of a file that begin in this range.
    fn evict(&self, _file: u64, _pages: std::ops::Range<u64>) {}

    /// See [`disk::Tree::changes`]; none if the device does not count them.
    fn changes(&self) -> Option<u64> {
        None
    }

    /// Reverts changes that were not synced. The file system must not be mounted.
    fn lose_power(&self, unsynced: Unsynced) -> Result<PowerLoss, PlatformError>;

    /// The report of the latest power loss, if the device makes one.
    fn last_loss(&self) -> Option<LossReport> {
        None
    }

    /// Sets the model, which is [`DiskModel::Ext4`] at first. Everything becomes durable.
    fn set_model(&self, model: DiskModel) -> Result<(), PlatformError> {
        if model == DiskModel::default() {
            return Ok(());
        }
        Err(PlatformError::Unsupported(format!("the disks of this platform have no model {model}")))
    }

    /// Unmounts the file system for good, and leaves the data directory at `data` beside the root.
    fn remove(&self) -> Result<(), PlatformError>;
}
