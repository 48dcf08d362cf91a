//! A disk in memory that fails, fills up and loses power when it is told to.

#![cfg_attr(not(test), expect(dead_code, reason = "only tests inject all kinds of error"))]

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::files::{FileSystem, RawFile};

const SECTOR_BYTES: usize = 512;

/// A simulated directory of files. Clones share the same files.
#[derive(Debug, Clone, Default)]
pub(super) struct SimulatedDisk(Arc<Mutex<Disk>>);

#[derive(Debug, Default)]
struct Disk {
    inodes: Vec<Inode>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// The folders with damaged files.
    aside: Vec<SimulatedDisk>,
    faults: Faults,
    counts: Counts,
}

#[derive(Debug, Default, Clone)]
struct Inode {
    now: Vec<u8>,
    durable: Vec<u8>,
    /// Sectors that count as clean since a sync failed, although the disk does not have them.
    forgotten: BTreeSet<usize>,
}

/// The errors to inject.
#[derive(Debug, Default, Clone)]
pub(super) struct Faults {
    /// Number of changes until the power fails; the last of them is only half applied.
    pub(super) changes_left: Option<usize>,
    /// Remaining free space, in bytes.
    pub(super) space_left: Option<usize>,
    /// The next write fails, once.
    pub(super) write_error: bool,
    /// The next sync fails, once, and its dirty pages count as clean from then on.
    pub(super) sync_error: bool,
    /// Maximum number of bytes that one write call writes.
    pub(super) write_bytes_max: Option<usize>,
}

/// The number of operations.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) writes: usize,
    pub(super) syncs: usize,
}

/// The part of the unsynced writes that survives a power loss.
#[derive(Debug, Clone, Copy)]
pub(super) enum Loss {
    Everything,
    Nothing,
    /// Each sector is randomly old or new.
    Sectors,
    /// The last sector of each file is new, and all others are old.
    AllButLastSector,
}

impl SimulatedDisk {
    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_faults(&self, faults: Faults) {
        self.lock().faults = faults;
    }

    pub(super) fn counts(&self) -> Counts {
        self.lock().counts
    }

    /// Simulates a power loss and a restart with the data that survived.
    pub(super) fn lose_power(&self, loss: Loss, rng: &mut ChaCha8Rng) {
        let mut disk = self.lock();
        disk.faults = Faults::default();
        if !matches!(loss, Loss::Nothing) {
            disk.names = disk.durable_names.clone();
        }
        disk.durable_names = disk.names.clone();
        for inode in &mut disk.inodes {
            inode.lose(loss, rng);
        }
    }

    /// The names of the segment files.
    pub(super) fn segment_names(&self) -> Vec<String> {
        self.names_ending(".segment")
    }

    pub(super) fn marker_names(&self) -> Vec<String> {
        self.names_ending(".newest")
    }

    fn names_ending(&self, suffix: &str) -> Vec<String> {
        self.lock().names.keys().filter(|name| name.ends_with(suffix)).cloned().collect()
    }

    pub(super) fn bytes(&self, name: &str) -> Vec<u8> {
        let disk = self.lock();
        disk.inodes[disk.names[name]].now.clone()
    }

    /// Changes a file behind the store's back.
    pub(super) fn damage(&self, name: &str, damage: impl FnOnce(&mut Vec<u8>)) {
        let mut disk = self.lock();
        let inode = disk.names[name];
        let Inode { now, durable, .. } = &mut disk.inodes[inode];
        let is_synced = now == durable;
        damage(now);
        if is_synced {
            durable.clone_from(now);
        }
    }

    /// A disk with the same content.
    pub(super) fn copy(&self) -> SimulatedDisk {
        let disk = self.lock();
        let (inodes, names) = (disk.inodes.clone(), disk.names.clone());
        let durable_names = disk.durable_names.clone();
        let copy =
            Disk { inodes, names, durable_names, aside: disk.aside.clone(), ..Disk::default() };
        SimulatedDisk(Arc::new(Mutex::new(copy)))
    }
}

impl Inode {
    fn lose(&mut self, loss: Loss, rng: &mut ChaCha8Rng) {
        match loss {
            Loss::Everything => self.now.clone_from(&self.durable),
            Loss::Nothing => {}
            Loss::AllButLastSector => {
                let last = self.now.split_off(self.now.len().saturating_sub(SECTOR_BYTES));
                let start = self.now.len();
                self.now.clone_from(&self.durable);
                self.now.resize(start, 0);
                self.now.extend(last);
            }
            Loss::Sectors => {
                // Each sector has its old or its new content. A file that has grown may lose its
                // end.
                let size = [self.now.len(), self.durable.len()][rng.random_range(0..2)];
                self.now.resize(size, 0);
                for start in (0..size).step_by(SECTOR_BYTES) {
                    let end = (start + SECTOR_BYTES).min(size);
                    if rng.random_bool(0.5) {
                        let old =
                            self.durable.get(start..end.min(self.durable.len())).unwrap_or(&[]);
                        self.now[start..start + old.len()].copy_from_slice(old);
                        self.now[start + old.len()..end].fill(0);
                    }
                }
            }
        }
        self.durable.clone_from(&self.now);
        self.forgotten.clear();
    }

    /// Writes all dirty pages to the disk.
    fn sync(&mut self) {
        let mut durable = self.now.clone();
        for sector in &self.forgotten {
            let start = (sector * SECTOR_BYTES).min(durable.len());
            let end = (start + SECTOR_BYTES).min(durable.len());
            let old = self.durable.get(start..).unwrap_or(&[]);
            let kept = old.len().min(end - start);
            durable[start..start + kept].copy_from_slice(&old[..kept]);
            durable[start + kept..end].fill(0);
        }
        self.durable = durable;
    }

    /// Marks all dirty pages as clean without writing them.
    fn forget(&mut self) {
        let sectors = self.now.chunks(SECTOR_BYTES).zip(0..);
        let differs = |bytes: &[u8], sector: usize| {
            let start = sector * SECTOR_BYTES;
            self.durable.get(start..start + bytes.len()) != Some(bytes)
        };
        let dirty = sectors.filter(|(bytes, sector)| differs(bytes, *sector));
        self.forgotten.extend(dirty.map(|(_, sector)| sector));
    }
}

impl Disk {
    /// Counts a change; false if the power goes off in the middle of it.
    fn change(&mut self) -> io::Result<bool> {
        match &mut self.faults.changes_left {
            None => Ok(true),
            Some(0) => Err(io::Error::other("the power is off")),
            Some(left) => {
                *left -= 1;
                Ok(*left > 0)
            }
        }
    }
}

fn power_off<T>() -> io::Result<T> {
    Err(io::Error::other("the power went off"))
}

impl FileSystem for SimulatedDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.names_ending(""))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn RawFile>> {
        let inode = *self.lock().names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(SimulatedFile { disk: self.clone(), inode }))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn RawFile>> {
        let mut disk = self.lock();
        disk.change()?;
        if disk.faults.space_left == Some(0) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let inode = disk.inodes.len();
        disk.inodes.push(Inode::default());
        assert_eq!(disk.names.insert(name.to_owned(), inode), None, "{name} exists");
        Ok(Box::new(SimulatedFile { disk: self.clone(), inode }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut disk = self.lock();
        disk.change()?;
        disk.names.remove(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(())
    }

    fn move_aside(&self, names: &[String]) -> io::Result<()> {
        self.copy_aside(names)?;
        names.iter().try_for_each(|name| self.remove(name))?;
        self.sync_directory()
    }

    fn copy_aside(&self, names: &[String]) -> io::Result<()> {
        let mut disk = self.lock();
        if !disk.change()? {
            return power_off();
        }
        let mut folder = Disk::default();
        for name in names {
            let now = disk.inodes[disk.names[name]].now.clone();
            folder.names.insert(name.clone(), folder.inodes.len());
            folder.inodes.push(Inode { durable: now.clone(), now, ..Inode::default() });
        }
        disk.aside.push(SimulatedDisk(Arc::new(Mutex::new(folder))));
        Ok(())
    }

    fn discard_aside(&self) {
        self.lock().aside.clear();
    }

    fn folders_aside(&self) -> io::Result<Vec<Box<dyn FileSystem>>> {
        let folder = |folder: &SimulatedDisk| Box::new(folder.clone()) as Box<dyn FileSystem>;
        Ok(self.lock().aside.iter().map(folder).collect())
    }

    fn sync_directory(&self) -> io::Result<()> {
        let mut disk = self.lock();
        if !disk.change()? {
            return power_off();
        }
        disk.durable_names = disk.names.clone();
        Ok(())
    }

    fn directory(&self) -> &Path {
        Path::new("/simulated")
    }
}

struct SimulatedFile {
    disk: SimulatedDisk,
    inode: usize,
}

impl RawFile for SimulatedFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let disk = self.disk.lock();
        let bytes = disk.inodes[self.inode].now.get(offset as usize..).unwrap_or(&[]);
        let count = bytes.len().min(buffer.len());
        buffer[..count].copy_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let mut disk = self.disk.lock();
        let is_whole = disk.change()?;
        disk.counts.writes += 1;
        if std::mem::take(&mut disk.faults.write_error) {
            return Err(io::Error::other("the disk is broken"));
        }
        let mut bytes =
            &bytes[..bytes.len().min(disk.faults.write_bytes_max.unwrap_or(usize::MAX))];
        if !is_whole {
            bytes = &bytes[..bytes.len() / 2];
        }
        let (offset, size) = (offset as usize, disk.inodes[self.inode].now.len());
        if let Some(left) = &mut disk.faults.space_left {
            let growth = (offset + bytes.len()).saturating_sub(size);
            let granted = growth.min(*left);
            *left -= granted;
            bytes = &bytes[..bytes.len() - (growth - granted)];
            if bytes.is_empty() {
                return Err(io::ErrorKind::StorageFull.into());
            }
        }
        let Inode { now, forgotten, .. } = &mut disk.inodes[self.inode];
        let end = offset + bytes.len();
        now.resize(size.max(end), 0);
        now[offset..end].copy_from_slice(bytes);
        forgotten.retain(|sector| !(offset / SECTOR_BYTES..=end / SECTOR_BYTES).contains(sector));
        if is_whole { Ok(bytes.len()) } else { power_off() }
    }

    fn sync(&self) -> io::Result<()> {
        let mut disk = self.disk.lock();
        let is_whole = disk.change()?;
        disk.counts.syncs += 1;
        if std::mem::take(&mut disk.faults.sync_error) {
            disk.inodes[self.inode].forget();
            return Err(io::Error::other("the disk did not take it"));
        }
        disk.inodes[self.inode].sync();
        if is_whole { Ok(()) } else { power_off() }
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.disk.lock().inodes[self.inode].now.len() as u64)
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        let mut disk = self.disk.lock();
        disk.change()?;
        disk.inodes[self.inode].now.resize(size as usize, 0);
        Ok(())
    }
}
