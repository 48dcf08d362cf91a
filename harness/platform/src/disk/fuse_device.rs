//! The device of real runs: a file system in user space (FUSE) over a backing directory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::sys::statvfs::fstatvfs;
use nix::unistd::syncfs;
use parking_lot::{Mutex, MutexGuard};

use super::device::Device;
use super::mount::Mounted;
use super::node_disk::to_os_error;
use super::state::Shared;
use super::{DiskConditions, DiskCounters, DiskModel, LossReport, NameRule, PowerLoss, Unsynced};
use crate::PlatformError;

/// Maximum number of polls for the end of a write-back, which never shows if a node keeps writing.
const WRITE_BACK_ROUNDS_MAX: usize = 64;

/// A file system, mounted until it is dropped.
pub(super) struct FuseDevice {
    folder: PathBuf,
    shared: Arc<Shared>,
    mounted: Mutex<Option<Mounted>>,
}

impl FuseDevice {
    /// Creates it in a node's folder. Requires a mount namespace of the harness.
    pub(super) fn new(folder: &Path, rule: NameRule) -> Result<FuseDevice, PlatformError> {
        let backing = folder.join("backing");
        fs::create_dir_all(&backing).map_err(to_os_error("create", &backing))?;
        let shared = Shared::open(&backing, rule).map_err(to_os_error("open", &backing))?;
        let (folder, shared) = (folder.to_owned(), Arc::new(shared));
        Ok(FuseDevice { folder, shared, mounted: Mutex::new(None) })
    }

    fn root(&self) -> PathBuf {
        self.folder.join("disk")
    }

    fn mounted(&self) -> MutexGuard<'_, Option<Mounted>> {
        self.mounted.lock()
    }

    /// Lets the kernel send the changed pages of mapped files. It does not wait for them, but requests
    /// are answered in order: all have arrived when none comes before the answer to a later request.
    fn write_back(&self) -> std::io::Result<()> {
        let root = File::open(self.root())?;
        syncfs(&root)?;
        for _ in 0..WRITE_BACK_ROUNDS_MAX {
            let writes = self.counters().writes;
            fstatvfs(&root)?;
            if self.counters().writes == writes {
                break;
            }
        }
        Ok(())
    }
}

impl Device for FuseDevice {
    fn mount(&self) -> Result<(), PlatformError> {
        let mounted = Mounted::new(&self.root(), Arc::clone(&self.shared))?;
        *self.mounted() = Some(mounted);
        Ok(())
    }

    fn unmount(&self) -> Result<(), PlatformError> {
        // The probe of a stuck disk would keep it busy.
        self.shared.abandon_syncs();
        self.mounted().take().map_or(Ok(()), Mounted::unmount)?;
        self.shared.forget_open();
        Ok(())
    }

    fn abandon_syncs(&self) {
        self.shared.abandon_syncs();
    }

    fn check_mounted(&self) -> Result<(), PlatformError> {
        let mut mounted = self.mounted();
        let why = match mounted.take_if(|mounted| !mounted.is_served()) {
            Some(dead) => dead.give_up(),
            None if mounted.is_some() => return Ok(()),
            None => "an earlier disk operation failed".to_owned(),
        };
        Err(PlatformError::Unsupported(format!(
            "the disk in {} is not mounted: {why}\n\
            hint: this is a failure of the harness, not of the system",
            self.folder.display()
        )))
    }

    fn content(&self) -> PathBuf {
        self.folder.join("backing/files")
    }

    fn set_conditions(&self, conditions: DiskConditions, seed: u64) {
        self.shared.set_conditions(conditions, seed);
    }

    fn counters(&self) -> DiskCounters {
        let state = self.shared.lock();
        DiskCounters { written_back: state.tree.written_back, ..state.counters }
    }

    fn sync_all(&self) {
        self.shared.lock().tree.sync_all();
    }

    fn sync_file_system(&self, is_awaited: &dyn Fn() -> bool) {
        // Pages that a failing disk refuses are lost, as on Linux.
        let _ = self.write_back();
        self.shared.sync_file_system(is_awaited);
    }

    fn evict(&self, file: u64, pages: std::ops::Range<u64>) {
        let tree = &mut self.shared.lock().tree;
        for page in tree.dropped_pages(file, pages) {
            if let Err(error) = tree.evict(file, page) {
                tracing::warn!("cannot evict a page: {error}");
            }
        }
    }

    fn changes(&self) -> Option<u64> {
        Some(self.shared.lock().tree.change_count())
    }

    fn lose_power(&self, unsynced: Unsynced) -> Result<PowerLoss, PlatformError> {
        self.shared.lose_power(unsynced).map_err(to_os_error("undo changes in", &self.folder))
    }

    fn last_loss(&self) -> Option<LossReport> {
        Some(self.shared.lock().tree.last_loss().clone())
    }

    fn set_model(&self, model: DiskModel) -> Result<(), PlatformError> {
        self.shared.lock().tree.set_model(model);
        Ok(())
    }

    fn remove(&self) -> Result<(), PlatformError> {
        self.unmount()?;
        let (data, backing) = (self.folder.join("data"), self.folder.join("backing"));
        fs::rename(backing.join("files/data"), &data)
            .map_err(to_os_error("move the data to", &data))?;
        fs::remove_dir_all(&backing).map_err(to_os_error("remove", &backing))?;
        fs::remove_dir(self.root()).map_err(to_os_error("remove", &self.root()))
    }
}
