//! The part of a power loss that concerns one file: draws the changes that survive, and reverts the
//! others.
//!
//! ```text
//! changes:   durable │ survive │ survive in parts │ one may be torn │ lost
//!                    0       first               kept
//! ```
//!
//! The file gets the size that it had after the changes before `kept`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::FileExt;

use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;

use crate::dropped::split_at_multiples;
use crate::model::{BeyondExt4, DiskModel, PAGE, SECTOR};
use crate::undo::{FileChange, FileQueue};

/// The effect of a power loss on one file.
#[derive(Default)]
pub(crate) struct FileOutcome {
    /// Written bytes that were lost.
    pub(crate) lost: Vec<Range<u64>>,
    /// The size before and after the power loss.
    pub(crate) sizes: (u64, u64),
    /// Number of changes that survived completely.
    pub(crate) kept: u64,
    /// Number of changes of which a part survived.
    pub(crate) torn: u64,
    /// Position of the first change of which something was lost.
    pub(crate) first_lost: Option<u64>,
    /// Position of the last change that survived at least in part.
    pub(crate) last_kept: Option<u64>,
    pub(crate) beyond_ext4: BTreeSet<BeyondExt4>,
}

/// A file whose changes are being reverted.
pub(crate) struct FileRevert<'a> {
    file: File,
    changes: &'a [FileChange],
    size: u64,
    outcome: FileOutcome,
}

/// The way in which unsynced writes reach the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    /// One after the other.
    Sequential,
    /// Each page or sector by itself.
    Scattered,
    /// The size of the file first, then the data.
    SizeFirst,
}

impl<'a> FileRevert<'a> {
    pub(crate) fn new(queue: &'a mut FileQueue) -> io::Result<FileRevert<'a>> {
        let file = queue.inode.open()?;
        let size = file.metadata()?.len();
        let outcome = FileOutcome { sizes: (size, size), ..FileOutcome::default() };
        Ok(FileRevert { file, changes: queue.changes.make_contiguous(), size, outcome })
    }

    /// Reverts all changes.
    pub(crate) fn lose_all(mut self) -> io::Result<FileOutcome> {
        self.lose_from(0, None)?;
        Ok(self.outcome)
    }

    /// Reverts a random part of the changes. The number of changes that survive at least in part is within `survivors`,
    /// and the lower bound of that range survives completely.
    pub(crate) fn tear(
        mut self,
        survivors: RangeInclusive<usize>,
        model: DiskModel,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<FileOutcome> {
        let (least, most) = survivors.into_inner();
        let (orders, unit) = match model {
            DiskModel::Ext4 => (2, PAGE),
            DiskModel::Posix => (3, if rng.random_ratio(2, 3) { SECTOR } else { PAGE }),
        };
        let order =
            [Order::Sequential, Order::Scattered, Order::SizeFirst][rng.random_range(0..orders)];
        let kept = rng.random_range(least..=most);
        let changes = &self.changes[least..most];
        let overwrites = changes.iter().any(|change| change.offset < change.old_size / PAGE * PAGE);
        if order == Order::Sequential || (model == DiskModel::Ext4 && !overwrites) {
            let next = self.changes[..most].get(kept);
            self.lose_from(kept, next.and_then(|change| border(change, unit, rng)))?;
            return Ok(self.outcome);
        }
        let kept = if rng.random() { most } else { kept };
        self.lose_from(kept, None)?;
        let resize = self.changes[..kept].iter().rposition(FileChange::is_journaled);
        let first = resize.map_or(0, |index| index + 1).max(least);
        if first < kept {
            self.lose_parts(first..kept, order, unit, model, rng)?;
        }
        Ok(self.outcome)
    }

    /// Reverts the changes from `kept` on, except for the bytes of the first one before `border`.
    fn lose_from(&mut self, kept: usize, border: Option<u64>) -> io::Result<()> {
        for (index, change) in self.changes.iter().enumerate().skip(kept).rev() {
            let border = border.filter(|_| index == kept);
            let size = change.old_size.max(border.unwrap_or(0).min(self.size));
            if change.is_journaled() {
                change.removed.restore(&self.file)?;
            } else {
                let lost = border.unwrap_or(change.offset)..change.range().end;
                let remains = lost.start..lost.end.min(size);
                if !remains.is_empty() {
                    self.restore(change, &remains, None)?;
                }
                self.outcome.lost.push(lost);
            }
            if size != self.size {
                self.file.set_len(size)?;
                self.size = size;
            }
        }
        let traces = kept + usize::from(border.is_some());
        let outcome = &mut self.outcome;
        outcome.sizes.1 = self.size;
        outcome.kept = kept as u64;
        outcome.torn = u64::from(border.is_some());
        outcome.first_lost = self.changes.get(kept).map(|change| change.sequence);
        outcome.last_kept = self.changes[..traces].last().map(|change| change.sequence);
        if border.is_some_and(|border| border % PAGE != 0) {
            outcome.beyond_ext4.insert(BeyondExt4::PartOfPage);
        }
        Ok(())
    }

    /// Gives each unit of the file the content that it had after one of these writes, or before.
    fn lose_parts(
        &mut self,
        writes: Range<usize>,
        order: Order,
        unit: u64,
        model: DiskModel,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<()> {
        let old_size = self.changes[writes.start].old_size;
        // ext4 writes the pages by which a file grows before it writes the size.
        let ordered_from = if old_size == self.size { u64::MAX } else { old_size / PAGE * PAGE };
        let has_garbage: bool = rng.random();
        let common = rng.random_range(writes.clone());
        let mut first_lost = BTreeMap::new();
        let mut kept_pages = BTreeSet::new();
        let mut lost_pages = BTreeSet::new();
        for index in writes.clone().rev() {
            let change = &self.changes[index];
            let range = change.offset..change.range().end.min(self.size);
            let count = split_at_multiples(range.clone(), unit).count();
            let mut lost = 0;
            for piece in split_at_multiples(range, unit) {
                let is_ordered = piece.start >= ordered_from;
                let first = *first_lost.entry(piece.start / unit).or_insert_with(|| {
                    match (order, rng.random_range(0..4)) {
                        _ if is_ordered && model == DiskModel::Ext4 => writes.end,
                        (Order::SizeFirst, _) => common,
                        (_, 0) => writes.start,
                        (_, 1) => rng.random_range(writes.clone()),
                        _ => writes.end,
                    }
                });
                if index < first {
                    kept_pages.insert(piece.start / PAGE);
                    continue;
                }
                let leaves_garbage = has_garbage && piece.end > change.old_size;
                self.restore(change, &piece, leaves_garbage.then_some(&mut *rng))?;
                self.outcome.beyond_ext4.extend(match piece.end > change.old_size {
                    true if leaves_garbage => Some(BeyondExt4::Garbage),
                    true => Some(BeyondExt4::Zeros),
                    false => is_ordered.then_some(BeyondExt4::PartOfPage),
                });
                lost_pages.insert(piece.start / PAGE);
                self.outcome.lost.push(piece);
                lost += 1;
            }
            if lost > 0 {
                self.outcome.kept -= 1;
                self.outcome.torn += u64::from(lost < count);
                self.outcome.first_lost = Some(change.sequence);
            }
        }
        if order == Order::Scattered && unit < PAGE && !kept_pages.is_disjoint(&lost_pages) {
            self.outcome.beyond_ext4.insert(BeyondExt4::PartOfPage);
        }
        Ok(())
    }

    /// Restores the old bytes of a part of a write. Those beyond the old end of the file become
    /// zeros, or garbage from the random source.
    fn restore(
        &self,
        change: &FileChange,
        part: &Range<u64>,
        garbage: Option<&mut ChaCha8Rng>,
    ) -> io::Result<()> {
        let mut bytes = change.old_part(part).to_vec();
        bytes.resize((part.end - part.start) as usize, 0);
        if let Some(rng) = garbage {
            let existed = change.old_size.saturating_sub(part.start) as usize;
            rng.fill_bytes(&mut bytes[existed..]);
        }
        self.file.write_all_at(&bytes, part.start)
    }
}

/// Picks a random multiple of `unit` inside a write, up to which the write survives. `None` if all of it is lost.
fn border(change: &FileChange, unit: u64, rng: &mut ChaCha8Rng) -> Option<u64> {
    let Range { start, end } = change.range();
    let borders = start / unit + 1..end.div_ceil(unit);
    (!borders.is_empty() && rng.random_ratio(3, 4)).then(|| unit * rng.random_range(borders))
}
