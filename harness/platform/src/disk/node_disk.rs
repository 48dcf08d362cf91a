//! The disk of one node.
//!
//! ```text
//! n1/disk/data          the node's data directory   mounted, seen in the namespaces of the run
//! n1/disk/probe         the harness's own file
//! n1/backing/files      what is on the disk         n1/backing/lost   what could still come back
//! n1/data               where the data is after the run, as without such a disk
//! ```

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use disk::PROBE;
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;

use super::bit_rot::BitRot;
use super::damage::{Damage, DamageKind};
use super::data_loss::{Baseline, DataLoss, LossKind, file_names};
use super::device::Device;
use super::fuse_device::FuseDevice;
use super::usage::{Usage, UsageMeter};
use super::{DiskConditions, DiskCounters, DiskModel, LossReport, NameRule, PowerLoss, Unsynced};
use crate::PlatformError;

/// The content of the harness's probe file on each disk.
pub(super) const DURABLE: &str = "durable";
const FLEETING: &str = "written just before the power failed";

/// A disk, mounted until it is dropped.
pub struct Disk {
    folder: PathBuf,
    device: Box<dyn Device>,
    /// None until the usage is measured.
    meter: Mutex<Option<UsageMeter>>,
    conditions: Mutex<DiskConditions>,
}

impl Disk {
    /// Creates a disk in a node's folder. Requires a mount namespace of the harness.
    pub fn new(folder: &Path, rule: NameRule) -> Result<Disk, PlatformError> {
        Disk::with_device(folder, Box::new(FuseDevice::new(folder, rule)?))
    }

    /// Creates a disk in a node's folder with the device of another platform.
    pub fn with_device(folder: &Path, device: Box<dyn Device>) -> Result<Disk, PlatformError> {
        let disk = Disk {
            folder: folder.to_owned(),
            device,
            meter: Mutex::default(),
            conditions: Mutex::new(DiskConditions::NONE),
        };
        fs::create_dir_all(disk.root()).map_err(to_os_error("create", &disk.root()))?;
        disk.device.mount()?;
        // The data directory itself is durable from the start, whether or not a store syncs its
        // parent.
        fs::create_dir_all(disk.data()).map_err(to_os_error("create", &disk.data()))?;
        let probe = disk.root().join(PROBE);
        fs::write(&probe, DURABLE).map_err(to_os_error("write", &probe))?;
        disk.sync_all();
        Ok(disk)
    }

    /// The data directory on the disk.
    pub fn data(&self) -> PathBuf {
        self.folder.join("disk/data")
    }

    /// The data directory in the backing folder, where no fault affects a reader.
    pub fn stored_data(&self) -> PathBuf {
        self.device.content().join("data")
    }

    /// The root of the disk, a directory.
    pub fn root(&self) -> PathBuf {
        self.folder.join("disk")
    }

    /// Checks that a node may be started on the disk. On a disk that is not mounted the node would
    /// find an empty directory, and take itself for a new node.
    ///
    /// # Errors
    /// Fails with the reason if the disk is not mounted, or its file system has stopped.
    pub fn check_mounted(&self) -> Result<(), PlatformError> {
        self.device.check_mounted()
    }

    /// Notes that a node is about to be started on the disk.
    ///
    /// # Errors
    /// Fails like [`Disk::check_mounted`].
    pub fn note_start(&self) -> Result<(), PlatformError> {
        self.check_mounted()?;
        self.begin_phase(Usage::Unused);
        Ok(())
    }

    /// Begins to measure whether the node uses the disk.
    pub fn measure_usage(&self) {
        self.meter.lock().get_or_insert_default();
    }

    /// Begins a phase in which any change to the disk proves the usage `phase`. Pass [`Usage::Unused`] for the
    /// harness's own changes.
    pub fn begin_phase(&self, phase: Usage) {
        if let Some(meter) = self.meter.lock().as_mut()
            && let Some(changes) = self.device.changes()
        {
            meter.begin(phase, changes);
        }
    }

    /// The usage that the changes so far prove; none if it is not measured.
    pub fn usage(&self) -> Option<Usage> {
        Some(self.meter.lock().as_ref()?.usage(self.device.changes()?))
    }

    /// Sets the model of the disk. Everything becomes durable.
    pub fn set_model(&self, model: DiskModel) -> Result<(), PlatformError> {
        self.device.set_model(model)
    }

    /// The files, bytes and names that were lost in the latest power loss.
    pub fn last_loss(&self) -> Option<LossReport> {
        self.device.last_loss()
    }

    /// Sets the conditions of the disk. Random errors are drawn from `seed`.
    pub fn set_conditions(&self, conditions: DiskConditions, seed: u64) {
        *self.conditions.lock() = conditions;
        self.device.set_conditions(conditions, seed);
    }

    /// Counters since the disk was created.
    pub fn counters(&self) -> DiskCounters {
        self.device.counters()
    }

    /// Makes everything durable, as if it had been written long ago.
    pub fn sync_all(&self) {
        self.device.sync_all();
    }

    /// Notes that a node is about to evict a range of `file` from the cache, with POSIX_FADV_DONTNEED.
    pub(crate) fn evict(&self, file: &std::fs::Metadata, offset: u64, length: u64) {
        use std::os::unix::fs::MetadataExt;
        self.device.evict(file.ino(), disk::advised_pages(offset, length, file.len()));
    }

    /// Performs syncfs(2) for a node that runs. On a slow or stuck disk it waits only as long as
    /// `is_awaited`.
    pub fn sync_file_system(&self, is_awaited: &dyn Fn() -> bool) {
        self.device.sync_file_system(is_awaited);
    }

    /// Simulates a power loss: reverts changes that were not synced, as far as `unsynced` says. The
    /// node must be dead. Afterwards a fresh file system is mounted, as after a boot.
    ///
    /// # Errors
    /// Also fails if the content afterwards is not what a power loss leaves.
    pub fn lose_power(&self, unsynced: Unsynced) -> Result<PowerLoss, PlatformError> {
        // The probe must be written to a full or failing disk too. Syncs that hang go on hanging.
        let conditions = self.conditions.lock();
        if !conditions.full && conditions.write_errors == 0.0 {
            return self.lose_power_with_probe(unsynced);
        }
        self.device
            .set_conditions(DiskConditions { syncs: conditions.syncs, ..DiskConditions::NONE }, 0);
        let loss = self.lose_power_with_probe(unsynced);
        self.device.set_conditions(*conditions, 0);
        loss
    }

    fn lose_power_with_probe(&self, unsynced: Unsynced) -> Result<PowerLoss, PlatformError> {
        self.check_mounted()?;
        let probe = self.root().join(PROBE);
        // While a sync of the root hangs, the kernel lets nobody look the probe up.
        self.device.abandon_syncs();
        self.overwrite_probe(FLEETING).map_err(to_os_error("write", &probe))?;
        self.device.unmount()?;
        let loss = self.device.lose_power(unsynced)?;
        self.device.mount()?;
        let behind = self.device.content().join(PROBE);
        let expected = match unsynced {
            Unsynced::Lost => DURABLE.to_owned(),
            Unsynced::Torn(_) => {
                fs::read_to_string(&behind).map_err(to_os_error("read", &behind))?
            }
        };
        let seen = fs::read_to_string(&probe).map_err(to_os_error("read", &probe))?;
        if seen != expected {
            return Err(PlatformError::Unsupported(format!(
                "the simulated power loss failed: the probe file {} has {seen:?} instead of \
                 {expected:?}",
                probe.display()
            )));
        }
        fs::write(&probe, DURABLE).map_err(to_os_error("write", &probe))?;
        self.sync_all();
        Ok(loss)
    }

    /// Damages a random old file; none if there is no such file. The node must be dead. Afterwards
    /// a fresh file system is mounted.
    pub fn damage(
        &self,
        kind: DamageKind,
        rng: &mut ChaCha8Rng,
    ) -> Result<Option<Damage>, PlatformError> {
        self.alter(|data| Damage::inflict(data, kind, rng))
    }

    /// The files in the data directory that are not empty, by their paths in it, ascending. The node
    /// may be running.
    pub fn files(&self) -> Result<Vec<PathBuf>, PlatformError> {
        let data = self.stored_data();
        file_names(&data).map_err(to_os_error("list the files in", &data))
    }

    /// Flips a random bit in one of [`Disk::files`], under the same conditions as [`Disk::damage`].
    pub fn flip_bit(&self, file: &Path, rng: &mut ChaCha8Rng) -> Result<Damage, PlatformError> {
        self.alter(|data| Damage::inflict_on(data, &data.join(file), DamageKind::Flip, rng))
    }

    /// Repairs a damage, under the same conditions as [`Disk::damage`]. Returns false if the file
    /// was written again since.
    pub fn repair(&self, damage: &Damage) -> Result<bool, PlatformError> {
        self.alter(|_| damage.repair())
    }

    /// Flips up to `bits` random bits in the files of a live node, which must be paused. They are
    /// added to `rot`, so that they can be restored after an error too.
    ///
    /// # Errors
    /// Also fails if the mounted disk does not show a flip.
    pub fn add_rot(
        &self,
        rot: &mut BitRot,
        bits: usize,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), PlatformError> {
        self.check_mounted()?;
        self.begin_phase(Usage::Unused);
        let stored = self.stored_data();
        rot.add(&self.data(), &stored, bits, rng)
            .map_err(to_os_error("flip a bit in", &self.data()))
    }

    /// Restores the flipped bits that still exist, and returns their number. The node must be dead.
    pub fn undo_rot(&self, rot: &BitRot) -> Result<usize, PlatformError> {
        self.alter(|_| rot.undo())
    }

    /// Reads the node's files, so that [`Disk::lose_data`] can tell which bytes are newer. The node
    /// may be running.
    pub fn baseline(&self) -> Result<Baseline, PlatformError> {
        let data = self.stored_data();
        Baseline::read(&data).map_err(to_os_error("read the files in", &data))
    }

    /// Damages bytes that were written since the baseline, or removes a file or folder, under the
    /// same conditions as [`Disk::damage`]. An earlier loss on this disk must have been dropped.
    ///
    /// # Errors
    /// Also fails if the node has no data, or if the mounted disk does not show the loss.
    pub fn lose_data(
        &self,
        kind: LossKind,
        baseline: &Baseline,
        rng: &mut ChaCha8Rng,
    ) -> Result<DataLoss, PlatformError> {
        // On the same file system as the data, also in a simulation.
        let aside = self.device.content().join("removed");
        let loss = self.alter(|data| DataLoss::inflict(data, &aside, kind, baseline, rng))?;
        let loss = loss.ok_or_else(|| PlatformError::Unsupported("it has no data".to_owned()))?;
        if !loss.is_in(&self.data()).map_err(to_os_error("read", &loss.path))? {
            let path = loss.path.display();
            return Err(PlatformError::Unsupported(format!("the damage to {path} is not visible")));
        }
        Ok(loss)
    }

    /// Undoes a loss, under the same conditions. Returns false if the place was written again.
    pub fn undo_loss(&self, loss: &DataLoss) -> Result<bool, PlatformError> {
        self.alter(|data| loss.undo(data))
    }

    /// Like [`Disk::undo_loss`], but a removed file or folder also replaces one that the node has
    /// made in its place.
    pub fn undo_loss_and_substitute(&self, loss: &DataLoss) -> Result<bool, PlatformError> {
        self.alter(|data| loss.remove_substitute(data).and_then(|()| loss.undo(data)))
    }

    /// Changes the backing directory while the file system is not mounted.
    fn alter<T>(&self, change: impl FnOnce(&Path) -> io::Result<T>) -> Result<T, PlatformError> {
        self.check_mounted()?;
        self.begin_phase(Usage::Unused);
        self.device.unmount()?;
        self.sync_all();
        let data = self.stored_data();
        let changed = change(&data).map_err(to_os_error("change a file in", &data));
        // A simulation records the changes of the harness too.
        self.sync_all();
        self.device.mount()?;
        changed
    }

    /// Unmounts the disk, and moves the data to where the disk was.
    pub fn remove(&self) -> Result<(), PlatformError> {
        self.device.remove()
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // If this fails, the kernel detaches the file system when the harness ends and closes the
        // device.
        let _ = self.device.unmount();
    }
}

pub(super) fn to_os_error(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> PlatformError {
    let what = format!("{verb} {}", path.display());
    move |error| PlatformError::os(what, error)
}
