//! The files of a disk: operations on the backing directory, each recorded so that it can be
//! reverted.
//!
//! ```text
//! backing/files   what the node sees, written through
//! backing/lost    what it removed or replaced, until that is durable
//! ```
//!
//! A path is a directory's number and a name, and a file is open as long as the caller keeps its
//! number. The methods `note_...` only record a change that somebody else is about to make.

use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, FallocateFlags, OFlag, openat, renameat};
use nix::sys::stat::{Mode, SFlag, mkdirat, mknodat};
use nix::unistd::{UnlinkatFlags, linkat, symlinkat, unlinkat};

use crate::dropped::Dropped;
use crate::inode::Inode;
use crate::model::{DiskModel, NameRule, PAGE};
use crate::names::{DirectoryEntry, NameChange, Saved};
use crate::power::PROBE;
use crate::report::LossReport;
use crate::undo::{FileChange, Moment, UndoLog};

/// The number of the root directory, as FUSE requires it.
pub const ROOT: u64 = 1;

/// Maximum number of files that are remembered as truncated and still open.
const TRUNCATED_MAX: usize = 1024;

/// The files of one disk.
#[derive(Debug)]
pub struct Tree {
    pub(crate) lost: Arc<Inode>,
    pub(crate) root: Arc<Inode>,
    /// Inodes that the kernel knows, with the number of lookups.
    known: HashMap<u64, (Arc<Inode>, u64)>,
    pub(crate) undo: UndoLog,
    pub(crate) dropped: Dropped,
    /// Files that were truncated to nothing, and not closed since.
    pub(crate) truncated: BTreeSet<u64>,
    pub(crate) last_loss: LossReport,
    lost_names: u64,
    /// The number of the file [`PROBE`], once it exists.
    probe: Option<u64>,
    changes: u64,
    /// Number of changes that became durable because the undo log was full.
    pub written_back: u64,
}

impl Tree {
    /// Opens a backing directory, and creates its two folders if they are missing. All its content
    /// is durable.
    pub fn open(backing: &Path, rule: NameRule) -> io::Result<Tree> {
        Tree::open_folders(&backing.join("files"), &backing.join("lost"), rule)
    }

    /// Opens a folder of files, and one for removed files in the same file system. Creates them if
    /// they are missing. All content is durable.
    pub fn open_folders(files: &Path, lost: &Path, rule: NameRule) -> io::Result<Tree> {
        let folder = |path: &Path| -> io::Result<Arc<Inode>> {
            std::fs::create_dir_all(path)?;
            Ok(Arc::new(Inode::new(File::open(path)?)?))
        };
        let mut tree = Tree {
            lost: folder(lost)?,
            root: folder(files)?,
            known: HashMap::new(),
            undo: UndoLog::default(),
            dropped: Dropped::default(),
            truncated: BTreeSet::new(),
            last_loss: LossReport::default(),
            lost_names: 0,
            probe: None,
            changes: 0,
            written_back: 0,
        };
        tree.set_model(rule.into());
        Ok(tree)
    }

    /// Changes the model. Everything becomes durable.
    pub fn set_model(&mut self, model: DiskModel) {
        self.sync_all();
        self.undo.model = model;
    }

    /// Sets the time, which never goes back. Under [`DiskModel::Ext4`] old changes become durable.
    pub fn advance(&mut self, time: Duration) {
        self.undo.advance(time);
        self.release();
    }

    /// The file or directory with this number, which the caller must have looked up.
    pub fn inode(&self, number: u64) -> io::Result<Arc<Inode>> {
        if number == ROOT {
            return Ok(Arc::clone(&self.root));
        }
        let found = self.known.get(&number).map(|(inode, _)| Arc::clone(inode));
        found.ok_or_else(|| Errno::ESTALE.into())
    }

    /// Finds a name, and counts the lookup.
    pub fn look_up(&mut self, parent: u64, name: &OsStr) -> io::Result<Arc<Inode>> {
        let found = Inode::find(self.inode(parent)?, name)?;
        Ok(self.record_lookup(found))
    }

    /// Counts a lookup of a file or directory that the caller found.
    pub fn record_lookup(&mut self, found: Inode) -> Arc<Inode> {
        let number = found.number;
        let (inode, known) = self.known.entry(number).or_insert_with(|| (Arc::new(found), 0));
        *known += 1;
        Arc::clone(inode)
    }

    /// Reverts `times` lookups.
    pub fn forget(&mut self, number: u64, times: u64) {
        if let Some((_, known)) = self.known.get_mut(&number) {
            *known = known.saturating_sub(times);
            if *known == 0 {
                self.known.remove(&number);
            }
        }
    }

    /// Reverts all lookups.
    pub fn forget_all(&mut self) {
        self.known.clear();
    }

    /// Names, numbers and types of the entries of a directory.
    pub fn list(&self, number: u64) -> io::Result<Vec<(OsString, u64, std::fs::FileType)>> {
        use std::os::unix::fs::DirEntryExt;
        std::fs::read_dir(self.inode(number)?.path())?
            .map(|entry| {
                let entry = entry?;
                Ok((entry.file_name(), entry.ino(), entry.file_type()?))
            })
            .collect()
    }

    /// Creates and opens a new file.
    pub fn create(
        &mut self,
        parent: u64,
        name: &OsStr,
        mode: u32,
    ) -> io::Result<(Arc<Inode>, File)> {
        let directory = self.inode(parent)?;
        let flags = OFlag::O_RDWR | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
        let file = openat(&directory, name, flags, Mode::from_bits_truncate(mode))?;
        self.note_created(directory, name);
        Ok((self.look_up(parent, name)?, file.into()))
    }

    /// Creates a directory.
    pub fn make_directory(
        &mut self,
        parent: u64,
        name: &OsStr,
        mode: u32,
    ) -> io::Result<Arc<Inode>> {
        let directory = self.inode(parent)?;
        mkdirat(&directory, name, Mode::from_bits_truncate(mode))?;
        self.note_created(directory, name);
        self.look_up(parent, name)
    }

    /// Creates a symbolic link.
    pub fn make_symlink(
        &mut self,
        parent: u64,
        name: &OsStr,
        target: &Path,
    ) -> io::Result<Arc<Inode>> {
        let directory = self.inode(parent)?;
        symlinkat(target, &directory, name)?;
        self.note_created(directory, name);
        self.look_up(parent, name)
    }

    /// Creates a FIFO, the file of a socket, or an empty file, as the type in `mode` says.
    pub fn make_node(
        &mut self,
        parent: u64,
        name: &OsStr,
        kind: SFlag,
        mode: u32,
    ) -> io::Result<Arc<Inode>> {
        let directory = self.inode(parent)?;
        mknodat(&directory, name, kind, Mode::from_bits_truncate(mode), 0)?;
        self.note_created(directory, name);
        self.look_up(parent, name)
    }

    /// Adds a hard link to a file.
    pub fn link(&mut self, number: u64, parent: u64, name: &OsStr) -> io::Result<Arc<Inode>> {
        let (inode, directory) = (self.inode(number)?, self.inode(parent)?);
        // By its path in /proc, because linking a descriptor requires privileges.
        let path = inode.path();
        linkat(nix::fcntl::AT_FDCWD, &path, &directory, name, AtFlags::AT_SYMLINK_FOLLOW)?;
        self.note_created(directory, name);
        self.look_up(parent, name)
    }

    /// Records a new directory entry. The creation may still turn out to have failed.
    pub fn note_created(&mut self, directory: Arc<Inode>, name: &OsStr) {
        let at = DirectoryEntry { directory, name: name.to_owned() };
        self.name_changed(NameChange::Created { at });
    }

    /// Removes a file or an empty directory.
    pub fn remove(&mut self, parent: u64, name: &OsStr) -> io::Result<()> {
        let directory = self.inode(parent)?;
        let saved = self.set_aside(&directory, name)?;
        let at = DirectoryEntry { directory, name: name.to_owned() };
        self.name_changed(NameChange::Removed { at, saved });
        Ok(())
    }

    /// Renames a file or directory, and replaces an existing one with the new name.
    pub fn rename(
        &mut self,
        (parent, name): (u64, &OsStr),
        (new_parent, new_name): (u64, &OsStr),
    ) -> io::Result<()> {
        let (from, to) = (self.inode(parent)?, self.inode(new_parent)?);
        let moved = Inode::find(&from, name)?.metadata()?;
        let replaced = match self.set_aside(&to, new_name) {
            Ok(replaced) => Some(replaced),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        if let Err(error) = renameat(&from, name, &to, new_name) {
            if let Some(saved) = replaced {
                renameat(&self.lost, saved.name.as_os_str(), &to, new_name)?;
            }
            return Err(error.into());
        }
        // The option `auto_da_alloc` of ext4 writes a file before it replaces another one.
        if replaced.is_some() {
            self.undo.flush_with_next(moved.ino());
        }
        self.name_changed(NameChange::Renamed {
            from: DirectoryEntry { directory: from, name: name.to_owned() },
            to: DirectoryEntry { directory: to, name: new_name.to_owned() },
            replaced,
            is_directory: moved.is_dir(),
        });
        Ok(())
    }

    /// Moves a removed file or directory to the lost folder, from which a power loss can restore
    /// it.
    fn set_aside(&mut self, directory: &Inode, name: &OsStr) -> io::Result<Saved> {
        let inode = Inode::find(directory, name)?;
        if inode.metadata()?.is_dir() && std::fs::read_dir(inode.path())?.next().is_some() {
            return Err(Errno::ENOTEMPTY.into());
        }
        self.move_to_lost(directory, name)
    }

    pub(crate) fn move_to_lost(&mut self, directory: &Inode, name: &OsStr) -> io::Result<Saved> {
        let inode = Arc::new(Inode::find(directory, name)?);
        self.lost_names += 1;
        let saved = OsString::from(self.lost_names.to_string());
        renameat(directory, name, &self.lost, saved.as_os_str())?;
        Ok(Saved { name: saved, inode })
    }

    /// Writes all of `data`.
    pub fn write(
        &mut self,
        inode: &Arc<Inode>,
        file: &File,
        offset: u64,
        data: &[u8],
    ) -> io::Result<()> {
        // Recorded before the result is checked, because a failed write may have written a part.
        self.note_write(inode, file, offset, data.len() as u64)?;
        file.write_all_at(data, offset)
    }

    /// Records that `length` bytes are about to be written. `file` must be readable.
    pub fn note_write(
        &mut self,
        inode: &Arc<Inode>,
        file: &File,
        offset: u64,
        length: u64,
    ) -> io::Result<()> {
        let size = file.metadata()?.len();
        self.note_written(inode, offset, length, old_bytes(file, size, offset, length)?, size);
        Ok(())
    }

    /// Records a write of `length` bytes over `old`, in a file of `size` bytes. `old` is shorter
    /// than the write if that extends the file.
    pub fn note_written(
        &mut self,
        inode: &Arc<Inode>,
        offset: u64,
        length: u64,
        old: Vec<u8>,
        size: u64,
    ) {
        if length > 0 {
            let change = FileChange::write(offset, length, old, size);
            self.file_changed(inode, change.range(), change);
        }
    }

    /// Truncates or extends a file.
    pub fn truncate(&mut self, inode: &Arc<Inode>, size: u64) -> io::Result<()> {
        let file = inode.open()?;
        self.note_truncate(inode, &file, size)?;
        file.set_len(size)
    }

    /// Records that a file is about to get another size. `file` must be readable, and its
    /// position moves.
    pub fn note_truncate(&mut self, inode: &Arc<Inode>, file: &File, size: u64) -> io::Result<()> {
        let change = FileChange::before_removal(file, size..u64::MAX, file.metadata()?.len())?;
        self.file_changed(inode, size..u64::MAX, change);
        if size == 0 && self.truncated.len() < TRUNCATED_MAX {
            self.truncated.insert(inode.number);
        }
        Ok(())
    }

    /// Records that a file is closed. The option `auto_da_alloc` of ext4 then writes it, if it was
    /// truncated to nothing before.
    pub fn note_closed(&mut self, number: u64) {
        if self.truncated.remove(&number) {
            self.undo.flush(number);
        }
    }

    /// Allocates space, or punches a hole.
    pub fn allocate(
        &mut self,
        inode: &Arc<Inode>,
        file: &File,
        (offset, length): (u64, u64),
        mode: i32,
    ) -> io::Result<()> {
        self.note_allocation(inode, file, (offset, length), mode)?;
        let signed = |number: u64| i64::try_from(number).map_err(|_| Errno::EFBIG);
        let flags = FallocateFlags::from_bits_retain(mode);
        Ok(nix::fcntl::fallocate(file, flags, signed(offset)?, signed(length)?)?)
    }

    /// Records that space is about to be allocated, or a hole to be punched. Other modes fail.
    pub fn note_allocation(
        &mut self,
        inode: &Arc<Inode>,
        file: &File,
        (offset, length): (u64, u64),
        mode: i32,
    ) -> io::Result<()> {
        let flags = FallocateFlags::from_bits_retain(mode);
        let keeps_size = FallocateFlags::FALLOC_FL_KEEP_SIZE;
        let size = file.metadata()?.len();
        let end = offset.saturating_add(length);
        if flags == FallocateFlags::FALLOC_FL_PUNCH_HOLE | keeps_size {
            let change = FileChange::before_removal(file, offset..end, size)?;
            self.file_changed(inode, offset..end, change);
        } else if !(flags - keeps_size).is_empty() {
            return Err(Errno::EOPNOTSUPP.into());
        } else if flags.is_empty() && end > size {
            self.note_truncate(inode, file, end)?;
        }
        Ok(())
    }

    /// Number of all changes of files and names, without those of the probes in the root.
    pub fn change_count(&self) -> u64 {
        self.changes
    }

    fn file_changed(&mut self, inode: &Arc<Inode>, range: Range<u64>, change: FileChange) {
        if self.probe.is_none() {
            self.probe = Inode::find(&self.root, PROBE.as_ref()).ok().map(|probe| probe.number);
        }
        self.changes += u64::from(self.probe != Some(inode.number));
        self.dropped.forget_rewritten_range(inode.number, range, self.undo.model);
        self.undo.file_changed(inode, change);
        self.keep_to_limit();
    }

    fn name_changed(&mut self, change: NameChange) {
        self.changes += u64::from(!change.touches(self.root.number));
        self.undo.name_changed(change);
        self.keep_to_limit();
    }

    fn keep_to_limit(&mut self) {
        self.written_back += self.undo.keep_to_limit();
        self.release();
    }

    /// The current moment: a sync that begins now covers all changes before it.
    pub fn now(&mut self) -> Moment {
        self.undo.now()
    }

    /// Makes the changes of a file or directory before `moment` durable.
    pub fn sync(&mut self, number: u64, moment: Moment) {
        let number = if number == ROOT { self.root.number } else { number };
        self.undo.commit_for(number, moment);
        self.undo.sync_file(number, moment);
        self.undo.sync_directory(number, moment);
        self.release();
    }

    /// Like [`Tree::sync`] for `fdatasync` of a regular file, which saves the names of other files less often.
    pub fn sync_data(&mut self, number: u64, moment: Moment) {
        self.undo.commit_for_data(number, moment);
        self.undo.sync_file(number, moment);
        self.release();
    }

    /// Makes the changes before `moment` durable in the pages that hold this range of a file.
    pub fn sync_range(&mut self, number: u64, range: Range<u64>, moment: Moment) {
        let pages = range.start / PAGE * PAGE..range.end.div_ceil(PAGE).saturating_mul(PAGE);
        self.undo.commit_for_data(number, moment);
        self.undo.sync_range(number, &pages, moment);
        self.release();
    }

    /// Makes all changes before `moment` durable, like sync(2). Dropped data stays lost.
    pub fn sync_file_system(&mut self, moment: Moment) {
        self.undo.sync_all(moment);
        self.release();
    }

    /// Makes everything durable, even data that failed fsyncs have dropped.
    pub fn sync_all(&mut self) {
        self.dropped = Dropped::default();
        self.sync_file_system(self.undo.now());
    }

    /// Records that a sync of a file has failed. Its unsynced data can still be read, but no later
    /// sync saves it unless it is written again.
    pub fn note_failed_sync(&mut self, number: u64) {
        if let Some(queue) = self.undo.files.get(&number) {
            self.dropped.add(queue);
        }
    }

    /// The offsets of the pages of a file that begin in `range`, and have data that a failed sync dropped.
    pub fn dropped_pages(&self, number: u64, range: Range<u64>) -> Vec<u64> {
        self.dropped.pages(number, range)
    }

    /// Takes one of the [`Tree::dropped_pages`] out of the cache, so that reads get what the disk has.
    pub fn evict(&mut self, number: u64, page: u64) -> io::Result<()> {
        self.dropped.evict(number, page)
    }

    /// Turns the `bytes` that were read at `offset` into those that a read past the cache gets.
    pub fn bypass_cache(&self, number: u64, offset: u64, bytes: &mut [u8]) {
        self.dropped.overlay(number, offset, bytes);
    }

    /// Deletes the files whose removal has become durable.
    fn release(&mut self) {
        while let Some(Saved { name, inode }) = self.undo.released.pop() {
            // A file that cannot be removed does no harm, and goes with the next power loss.
            let _ = discard(&self.lost, &name);
            if inode.is_nameless().unwrap_or(true) {
                self.undo.sync_file(inode.number, self.undo.now());
                self.dropped.forget_rewritten_range(inode.number, 0..u64::MAX, self.undo.model);
                self.truncated.remove(&inode.number);
            }
        }
    }
}

/// Reads the bytes that a write of `length` bytes is about to replace in a file of `size` bytes.
fn old_bytes(file: &File, size: u64, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let kept = size.saturating_sub(offset).min(length);
    let mut old = vec![0; usize::try_from(kept).map_err(|_| Errno::EFBIG)?];
    file.read_exact_at(&mut old, offset)?;
    Ok(old)
}

/// Removes a file or an empty directory for good.
fn discard(directory: &Inode, name: &OsStr) -> nix::Result<()> {
    match unlinkat(directory, name, UnlinkatFlags::NoRemoveDir) {
        Err(Errno::EISDIR | Errno::EPERM) => unlinkat(directory, name, UnlinkatFlags::RemoveDir),
        result => result,
    }
}
