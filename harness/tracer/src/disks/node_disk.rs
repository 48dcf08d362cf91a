//! The disk of one node: its conditions, its mapped files, and the syncs that have not ended.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use disk::{
    DiskConditions, DiskCounters, Inode, Moment, NameRule, PowerLoss, Syncs, Tree, Unsynced,
};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::DiskFile;
use super::mapped::{Mapped, WHOLE};
use crate::api::places::{NODES, removed_files};
use crate::clock::SECOND;
use crate::enclosure::mount_tmpfs;
use crate::tracer::world::Trouble;

/// Interval between scans for changes in mapped files. A change's age counts from the scan that finds it.
const MAPPED_INTERVAL: u64 = 5 * SECOND;

/// The changes that a sync makes durable.
#[derive(Clone)]
pub(crate) enum SyncTarget {
    /// All changes of a file or directory.
    File(u64),
    /// Changes of a regular file's data, as for `fdatasync`.
    Data(u64),
    /// Changes in a range of a file.
    Range(u64, Range<u64>),
    /// All changes on the disk.
    All,
}

impl SyncTarget {
    pub(crate) fn file(&self) -> Option<u64> {
        match self {
            SyncTarget::File(file) | SyncTarget::Data(file) | SyncTarget::Range(file, _) => {
                Some(*file)
            }
            SyncTarget::All => None,
        }
    }
}

/// A sync that has not ended.
struct PendingSync {
    /// The time at which the sync completes; `u64::MAX` while the disk is stuck.
    due: u64,
    /// Whether a fault delays it.
    is_late: bool,
    targets: Vec<SyncTarget>,
    moment: Moment,
}

/// The disk of a node.
pub(crate) struct Disk {
    folder: PathBuf,
    pub(super) device: u64,
    pub(crate) tree: Tree,
    conditions: DiskConditions,
    rng: ChaCha8Rng,
    counters: DiskCounters,
    /// By their number among all syncs of the disk.
    pending: BTreeMap<u64, PendingSync>,
    mapped: BTreeMap<u64, Mapped>,
    /// Files with a shared mapping that only mprotect(2) can make writable.
    mapped_for_reading: BTreeMap<u64, Arc<Inode>>,
    next_mapped_search: u64,
}

impl Disk {
    pub(super) fn create(node: u16, now: u64) -> io::Result<Disk> {
        let folder = PathBuf::from(format!("{NODES}/n{node}/disk"));
        fs::create_dir_all(&folder)?;
        mount_tmpfs(&folder)?;
        let mut disk = Disk {
            device: fs::metadata(&folder)?.dev(),
            tree: Tree::open_folders(&folder, &removed_files(node), NameRule::Journal)?,
            folder,
            conditions: DiskConditions::NONE,
            rng: ChaCha8Rng::seed_from_u64(0),
            counters: DiskCounters::default(),
            pending: BTreeMap::new(),
            mapped: BTreeMap::new(),
            mapped_for_reading: BTreeMap::new(),
            next_mapped_search: 0,
        };
        disk.advance(now)?;
        Ok(disk)
    }

    /// Leaves the data directory beside the disk, which is detached.
    pub(super) fn remove(&self) -> io::Result<()> {
        let data = self.folder.with_file_name("data");
        fs::create_dir_all(&data)?;
        let from = self.folder.join("data");
        mount(Some(&from), &data, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
        umount2(&self.folder, MntFlags::MNT_DETACH)?;
        fs::remove_dir(&self.folder)
    }

    pub(super) fn counters(&self) -> DiskCounters {
        DiskCounters { written_back: self.tree.written_back, ..self.counters }
    }

    pub(super) fn is_full(&self) -> bool {
        self.conditions.full
    }

    /// Sets the conditions. The caller must wake the threads that wait for a stuck disk.
    pub(super) fn set_conditions(&mut self, conditions: DiskConditions, seed: u64) {
        self.conditions = conditions;
        self.rng = ChaCha8Rng::seed_from_u64(seed);
        if conditions.syncs != Syncs::Stuck {
            self.pending.values_mut().filter(|sync| sync.is_late).for_each(|sync| sync.due = 0);
        }
    }

    pub(super) fn advance(&mut self, now: u64) -> io::Result<()> {
        self.end_syncs(now);
        if now >= self.next_mapped_search {
            self.next_mapped_search = now + MAPPED_INTERVAL;
            let has_name = |inode: &Inode| !inode.is_nameless().unwrap_or(true);
            self.mapped.retain(|_, mapped| has_name(&mapped.inode));
            self.mapped_for_reading.retain(|_, inode| has_name(inode));
            self.record_all_mapped()?;
        }
        self.tree.advance(Duration::from_nanos(now));
        Ok(())
    }

    pub(super) fn lose_power(&mut self, unsynced: Unsynced, now: u64) -> io::Result<PowerLoss> {
        self.advance(now)?;
        self.record_all_mapped()?;
        self.pending.clear();
        self.mapped.clear();
        self.mapped_for_reading.clear();
        self.counters.power_losses += 1;
        self.tree.forget_all();
        self.tree.lose_power(unsynced)
    }

    fn draw(&mut self, share: f64) -> bool {
        share > 0.0 && self.rng.random_bool(share.min(1.0))
    }

    /// Fails with ENOSPC if the disk is full.
    pub(crate) fn refuse_if_full(&mut self) -> Result<(), Trouble> {
        if !self.conditions.full {
            return Ok(());
        }
        self.counters.refused_full += 1;
        Err(Trouble::Errno(libc::ENOSPC))
    }

    /// Records a write that is about to be performed, unless the conditions make it fail. If the
    /// file is mapped, [`Disk::record_write_done`] must follow.
    pub(crate) fn write(&mut self, open: &DiskFile, at: u64, length: u64) -> Result<(), Trouble> {
        self.counters.writes += 1;
        let end = at.saturating_add(length);
        if self.conditions.full && end > open.file.metadata()?.len() {
            self.refuse_if_full()?;
        }
        if self.draw(self.conditions.write_errors) {
            self.counters.failed_writes += 1;
            return Err(Trouble::Errno(libc::EIO));
        }
        self.record_mapped(open.inode.number, at..end)?;
        Ok(self.tree.note_write(&open.inode, &open.file, at, length)?)
    }

    /// Notes that a recorded write was performed, so that it is not taken for a change in memory.
    pub(crate) fn record_write_done(&mut self, file: u64, range: Range<u64>) -> io::Result<()> {
        self.mapped.get_mut(&file).map_or(Ok(()), |mapped| mapped.record_changed_pages(range, None))
    }

    /// Evicts the pages that begin in `range` from the cache. The data that failed syncs have dropped
    /// there is then gone.
    pub(crate) fn evict(&mut self, file: u64, range: Range<u64>) -> io::Result<()> {
        for page in self.tree.dropped_pages(file, range) {
            let bytes = page..page + disk::PAGE;
            self.record_mapped(file, bytes.clone())?;
            self.tree.evict(file, page)?;
            self.record_write_done(file, bytes)?;
        }
        Ok(())
    }

    /// Records that a file is about to get another size.
    pub(crate) fn truncate(
        &mut self,
        inode: &Arc<Inode>,
        file: &File,
        size: u64,
    ) -> io::Result<()> {
        self.clear_mapped(inode.number, size..u64::MAX)?;
        self.tree.note_truncate(inode, file, size)
    }

    /// Records fallocate(2), unless the conditions make it fail.
    pub(crate) fn allocate(
        &mut self,
        open: &DiskFile,
        (at, length): (u64, u64),
        mode: i32,
    ) -> Result<(), Trouble> {
        self.refuse_if_full()?;
        if mode == libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE {
            self.clear_mapped(open.inode.number, at..at.saturating_add(length))?;
        }
        Ok(self.tree.note_allocation(&open.inode, &open.file, (at, length), mode)?)
    }

    /// Begins a sync that takes `usual` nanoseconds on a healthy disk. Returns its number; none if
    /// it fails, and has dropped the data of its files.
    pub(crate) fn begin_sync(
        &mut self,
        targets: &[SyncTarget],
        now: u64,
        usual: u64,
    ) -> io::Result<Option<u64>> {
        self.counters.syncs += 1;
        for target in targets {
            match target {
                SyncTarget::File(file) | SyncTarget::Data(file) => {
                    self.record_mapped(*file, WHOLE)?
                }
                SyncTarget::Range(file, range) => self.record_mapped(*file, range.clone())?,
                SyncTarget::All => self.record_all_mapped()?,
            }
        }
        let mut files = targets.iter().filter_map(SyncTarget::file).peekable();
        if files.peek().is_some() && self.draw(self.conditions.sync_errors) {
            self.counters.failed_syncs += 1;
            // Those that have begun will succeed, so their data must not be dropped.
            self.pending.values().for_each(|sync| sync.apply(&mut self.tree));
            files.for_each(|file| self.tree.note_failed_sync(file));
            return Ok(None);
        }
        let (due, is_late) = match self.conditions.syncs {
            Syncs::Prompt | Syncs::Ignored => (now + usual, false),
            Syncs::Slow(from, to) => {
                (now + self.rng.random_range(from.as_nanos() as u64..=to.as_nanos() as u64), true)
            }
            Syncs::Stuck => (u64::MAX, true),
        };
        let is_ignored = self.conditions.syncs == Syncs::Ignored;
        self.counters.late_syncs += u64::from(is_late);
        self.counters.ignored_syncs += u64::from(is_ignored);
        let targets = if is_ignored { Vec::new() } else { targets.to_vec() };
        let sync = PendingSync { due, is_late, targets, moment: self.tree.now() };
        self.pending.insert(self.counters.syncs, sync);
        Ok(Some(self.counters.syncs))
    }

    /// The time at which a sync ends; none if it has ended by `now`.
    pub(crate) fn sync_due(&mut self, number: u64, now: u64) -> Option<u64> {
        self.end_syncs(now);
        self.pending.get(&number).map(|sync| sync.due)
    }

    /// Ends the syncs that are due, also those of programs that were killed meanwhile.
    fn end_syncs(&mut self, now: u64) {
        for (_, sync) in self.pending.extract_if(.., |_, sync| sync.due <= now) {
            sync.apply(&mut self.tree);
        }
    }

    /// Notes a shared mapping through which a program can change a file.
    pub(crate) fn map_for_writing(&mut self, inode: &Arc<Inode>) -> io::Result<()> {
        if !self.is_mapped(inode.number) {
            self.mapped.insert(inode.number, Mapped::new(Arc::clone(inode))?);
        }
        Ok(())
    }

    /// Notes a shared mapping that a program may make writable.
    pub(crate) fn map_for_reading(&mut self, inode: &Arc<Inode>) {
        self.mapped_for_reading.insert(inode.number, Arc::clone(inode));
    }

    pub(super) fn has_mappings_for_reading(&self) -> bool {
        !self.mapped_for_reading.is_empty()
    }

    /// Notes that a shared mapping of a file becomes writable.
    pub(crate) fn mark_mapping_writable(&mut self, file: u64) -> io::Result<()> {
        self.mapped_for_reading.remove(&file).map_or(Ok(()), |inode| self.map_for_writing(&inode))
    }

    pub(crate) fn is_mapped(&self, file: u64) -> bool {
        self.mapped.contains_key(&file)
    }

    /// Records the changes that programs have made in memory to a range of a file.
    pub(crate) fn record_mapped(&mut self, file: u64, range: Range<u64>) -> io::Result<()> {
        let Some(mapped) = self.mapped.get_mut(&file) else { return Ok(()) };
        mapped.record_changed_pages(range, Some(&mut self.tree))
    }

    pub(super) fn record_all_mapped(&mut self) -> io::Result<()> {
        self.mapped
            .values_mut()
            .try_for_each(|mapped| mapped.record_changed_pages(WHOLE, Some(&mut self.tree)))
    }

    fn clear_mapped(&mut self, file: u64, range: Range<u64>) -> io::Result<()> {
        self.record_mapped(file, range.clone())?;
        if let Some(mapped) = self.mapped.get_mut(&file) {
            mapped.clear(range);
        }
        Ok(())
    }
}

impl PendingSync {
    fn apply(&self, tree: &mut Tree) {
        for target in &self.targets {
            match target {
                SyncTarget::File(file) => tree.sync(*file, self.moment),
                SyncTarget::Data(file) => tree.sync_data(*file, self.moment),
                SyncTarget::Range(file, range) => {
                    tree.sync_range(*file, range.clone(), self.moment)
                }
                SyncTarget::All => tree.sync_file_system(self.moment),
            }
        }
    }
}
