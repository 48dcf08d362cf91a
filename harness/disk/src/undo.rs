//! The undo log: how to revert each change that is not durable yet.
//!
//! ```text
//! write, truncate ──> files: a queue of changes for each file <── a sync of the file, age, the limit
//! create, rename, remove ──> names: one queue for all <── a commit of the journal (ext4),
//!                                                         a sync of the directory (posix)
//! ```
//!
//! The journal of ext4 is followed under both models. Under `ext4` a commit drops changes from the
//! log. Under `posix` it only marks them, so that a power loss can tell what ext4 would have kept.
//!
//! Invariant: reverting the changes of a queue, the latest first, gives the durable state.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::inode::Inode;
use crate::model::DiskModel;
use crate::names::{NameChange, Needed, Saved};
use crate::removed::Removed;

/// Memory for a change, besides the bytes that it stores.
const COST: usize = 128;
/// Maximum size of the undo log, in bytes.
const COST_MAX: usize = 64 << 20;
/// Maximum number of changed files and names in the undo log. Each keeps descriptors open.
const ENTRIES_MAX: usize = 4096;
/// Age at which ext4 commits its journal: the mount option `commit`.
const COMMIT_AGE: Duration = Duration::from_secs(5);
/// Age at which Linux has written data back: `dirty_expire_centisecs` and
/// `dirty_writeback_centisecs`.
const WRITE_BACK_AGE: Duration = Duration::from_secs(35);
/// Changes within this time have the same age.
const AGE_STEP: Duration = Duration::from_millis(100);

/// A change of the content or size of a file.
#[derive(Debug)]
pub(crate) struct FileChange {
    /// Position in the order of all changes.
    pub(crate) sequence: u64,
    /// Offset of the change.
    pub(crate) offset: u64,
    /// Number of bytes that were written; 0 for a truncation or a new hole.
    pub(crate) written: u64,
    /// The old bytes of a write, as far as the file reached.
    old: Vec<u8>,
    /// The old bytes of a truncation or a new hole.
    pub(crate) removed: Removed,
    /// The old size.
    pub(crate) old_size: u64,
}

impl FileChange {
    /// A write that is not in a queue yet.
    pub(crate) fn write(offset: u64, written: u64, old: Vec<u8>, old_size: u64) -> FileChange {
        FileChange { sequence: 0, offset, written, old, removed: Removed::default(), old_size }
    }

    /// A truncation or a new hole that is about to take a range from a file of `old_size` bytes.
    pub(crate) fn before_removal(
        file: &File,
        range: Range<u64>,
        old_size: u64,
    ) -> io::Result<FileChange> {
        let removed = Removed::read(file, range.start..range.end.min(old_size))?;
        Ok(FileChange { removed, ..FileChange::write(range.start, 0, Vec::new(), old_size) })
    }

    /// The bytes that were written.
    pub(crate) fn range(&self) -> Range<u64> {
        self.offset..self.offset.saturating_add(self.written)
    }

    /// Whether this change affects the size or the blocks of the file, which ext4 records in its journal.
    pub(crate) fn is_journaled(&self) -> bool {
        self.written == 0
    }

    /// The old bytes of a part of a write, as far as the file reached.
    pub(crate) fn old_part(&self, part: &Range<u64>) -> &[u8] {
        let index = |at: u64| (at - self.offset).min(self.old.len() as u64) as usize;
        &self.old[index(part.start)..index(part.end)]
    }

    /// The size of this change in the undo log. Holes count, so that the time of a write-back depends only on what the
    /// program did.
    fn cost(&self) -> usize {
        COST + self.old.len() + self.removed.length().min(COST_MAX as u64) as usize
    }
}

/// The changes of one file that are not durable.
#[derive(Debug)]
pub(crate) struct FileQueue {
    /// The file.
    pub(crate) inode: Arc<Inode>,
    /// The changes, oldest first.
    pub(crate) changes: VecDeque<FileChange>,
    /// The changes before this position would be durable on ext4.
    pub(crate) flushed: u64,
}

/// An entry of the journal with which ext4 writes the changes of a file up to that entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flush {
    pub(crate) sequence: u64,
    pub(crate) file: u64,
}

/// A position in the order of changes; a sync covers the changes before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment(u64);

/// All changes that are not durable.
#[derive(Debug, Default)]
pub(crate) struct UndoLog {
    pub(crate) model: DiskModel,
    pub(crate) files: BTreeMap<u64, FileQueue>,
    pub(crate) names: VecDeque<(u64, NameChange)>,
    pub(crate) flushes: VecDeque<Flush>,
    /// The journal of ext4 is durable before this position.
    pub(crate) committed: u64,
    /// Entries of the lost folder that no change needs any more.
    pub(crate) released: Vec<Saved>,
    /// Times, each with the position that was reached then.
    ages: VecDeque<(Duration, u64)>,
    time: Duration,
    next: u64,
    cost: usize,
}

impl UndoLog {
    /// Records a change of a file.
    pub(crate) fn file_changed(&mut self, inode: &Arc<Inode>, mut change: FileChange) {
        change.sequence = self.next;
        if change.is_journaled() {
            self.flush_with_next(inode.number);
        }
        self.next += 1;
        self.cost += change.cost();
        let new = || FileQueue { inode: Arc::clone(inode), changes: VecDeque::new(), flushed: 0 };
        self.files.entry(inode.number).or_insert_with(new).changes.push_back(change);
    }

    /// Records a change of names.
    pub(crate) fn name_changed(&mut self, change: NameChange) {
        self.names.push_back((self.next, change));
        self.next += 1;
    }

    /// Lets ext4 write the changes of a file together with the next change.
    pub(crate) fn flush_with_next(&mut self, file: u64) {
        self.flushes.push_back(Flush { sequence: self.next, file });
    }

    /// Lets ext4 write the changes of a file with its next commit.
    pub(crate) fn flush(&mut self, file: u64) {
        self.flush_with_next(file);
        self.next += 1;
    }

    /// The current position.
    pub(crate) fn now(&self) -> Moment {
        Moment(self.next)
    }

    /// Sets the time of the following changes, and lets ext4 write the old ones.
    pub(crate) fn advance(&mut self, time: Duration) {
        match self.ages.back_mut() {
            Some((_, reached)) if *reached == self.next => {}
            Some((then, reached)) if self.time < *then + AGE_STEP => *reached = self.next,
            _ => self.ages.push_back((self.time, self.next)),
        }
        self.time = time;
        let old = self.ages.partition_point(|(then, _)| *then + COMMIT_AGE <= time);
        if let Some(last) = old.checked_sub(1) {
            self.commit(Moment(self.ages[last].1));
        }
        while let Some((_, reached)) =
            self.ages.pop_front_if(|(then, _)| *then + WRITE_BACK_AGE <= time)
        {
            for file in self.file_numbers() {
                self.write_back(file, Moment(reached));
            }
        }
    }

    /// Commits the journal of ext4, as of `moment`.
    pub(crate) fn commit(&mut self, moment: Moment) {
        self.committed = self.committed.max(moment.0);
        while let Some(flush) = self.flushes.pop_front_if(|flush| flush.sequence < moment.0) {
            self.write_back(flush.file, Moment(flush.sequence + 1));
        }
        if self.model == DiskModel::Ext4 {
            self.sync_names(moment);
        }
    }

    /// Commits the journal for a sync of a file or directory. ext4 does that only if the file has changed.
    pub(crate) fn commit_for(&mut self, number: u64, moment: Moment) {
        let mut names = self.names.iter().filter(|(at, _)| *at >= self.committed);
        if self.files.contains_key(&number) || names.any(|(_, change)| change.affects_inode(number))
        {
            self.commit(moment);
        }
    }

    /// Commits the journal for a sync of a file's data alone, as by `fdatasync`. ext4 does that only if the
    /// file is new, or its size has changed.
    pub(crate) fn commit_for_data(&mut self, number: u64, moment: Moment) {
        let resizes = |it: &FileChange| it.is_journaled() || it.range().end > it.old_size;
        let creates = |it: &NameChange| matches!(it, NameChange::Created { .. });
        let mut names = self.names.iter().filter(|(at, _)| *at >= self.committed);
        if self.files.get(&number).is_some_and(|file| file.changes.iter().any(resizes))
            || names.any(|(_, change)| creates(change) && change.affects_inode(number))
        {
            self.commit(moment);
        }
    }

    /// Writes the changes of a file as ext4 does without a sync.
    fn write_back(&mut self, number: u64, moment: Moment) {
        if self.model == DiskModel::Ext4 {
            self.sync_file(number, moment);
        } else if let Some(queue) = self.files.get_mut(&number) {
            queue.flushed = queue.flushed.max(moment.0);
        }
    }

    /// Makes the content of a file durable, as of `moment`.
    pub(crate) fn sync_file(&mut self, number: u64, moment: Moment) {
        let Some(queue) = self.files.get_mut(&number) else { return };
        while let Some(change) = queue.changes.pop_front_if(|change| change.sequence < moment.0) {
            self.cost -= change.cost();
        }
        if queue.changes.is_empty() {
            self.files.remove(&number);
        }
    }

    /// Makes a range of a file durable as of `moment`, with the size that is needed to read it.
    pub(crate) fn sync_range(&mut self, number: u64, range: &Range<u64>, moment: Moment) {
        let is_covered = |change: &&FileChange| change.sequence < moment.0;
        let changes = self.files.get(&number).into_iter().flat_map(|queue| &queue.changes);
        if let Some(resize) = changes.filter(is_covered).rfind(|change| change.is_journaled()) {
            self.sync_file(number, Moment(resize.sequence + 1));
        }
        let Some(queue) = self.files.get_mut(&number) else { return };
        let written = queue.changes.iter().filter(is_covered).map(FileChange::range);
        let inside = written.filter(|part| part.start < range.end && range.start < part.end);
        let Some(size) = inside.map(|part| part.end.min(range.end)).max() else { return };
        for change in std::mem::take(&mut queue.changes) {
            if change.sequence >= moment.0 {
                queue.changes.push_back(change);
                continue;
            }
            self.cost -= change.cost();
            let Range { start, end } = change.range();
            let outside = [start..end.min(range.start), start.max(range.end)..end];
            for part in outside.into_iter().filter(|part| !part.is_empty()) {
                let rest = FileChange {
                    sequence: change.sequence,
                    offset: part.start,
                    written: part.end - part.start,
                    old: change.old_part(&part).to_vec(),
                    removed: Removed::default(),
                    old_size: change.old_size.max(size),
                };
                self.cost += rest.cost();
                queue.changes.push_back(rest);
            }
        }
        if queue.changes.is_empty() {
            self.files.remove(&number);
        }
    }

    fn sync_names(&mut self, moment: Moment) {
        while let Some((_, change)) = self.names.pop_front_if(|(at, _)| *at < moment.0) {
            self.released.extend(change.removed_file());
        }
    }

    /// Makes the names in one directory durable as of `moment`, with the changes that they need.
    pub(crate) fn sync_directory(&mut self, directory: u64, moment: Moment) {
        if !self.names.iter().any(|(_, change)| change.touches(directory)) {
            return;
        }
        let mut needed = Needed::default();
        for (at, change) in std::mem::take(&mut self.names).into_iter().rev() {
            if (at < moment.0 && change.touches(directory)) || needed.includes(&change) {
                needed.add(&change);
                self.released.extend(change.removed_file());
            } else {
                self.names.push_front((at, change));
            }
        }
    }

    /// Makes everything durable, as of `moment`.
    pub(crate) fn sync_all(&mut self, moment: Moment) {
        for file in self.file_numbers() {
            self.sync_file(file, moment);
        }
        self.commit(moment);
        self.sync_names(moment);
    }

    fn file_numbers(&self) -> Vec<u64> {
        self.files.keys().copied().collect()
    }

    /// Takes out all changes, and leaves an empty log.
    pub(crate) fn take(&mut self) -> UndoLog {
        let UndoLog { model, time, next, .. } = *self;
        std::mem::replace(self, UndoLog { model, time, next, ..UndoLog::default() })
    }

    /// Makes the older half of the changes durable if the log is beyond a limit, like the
    /// write-back of a kernel. Returns their number.
    pub(crate) fn keep_to_limit(&mut self) -> u64 {
        if self.cost <= COST_MAX && self.files.len() + self.names.len() <= ENTRIES_MAX {
            return 0;
        }
        let changes = self.files.values().flat_map(|queue| &queue.changes);
        let names = self.names.iter().map(|(at, _)| *at);
        let mut all: Vec<u64> = changes.map(|change| change.sequence).chain(names).collect();
        let older = all.len().div_ceil(2);
        let (_, &mut last, _) = all.select_nth_unstable(older - 1);
        self.sync_all(Moment(last + 1));
        older as u64
    }
}
