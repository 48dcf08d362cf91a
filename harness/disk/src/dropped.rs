//! Data that a failed fsync has dropped. Linux marks its pages as clean: programs still read it, no
//! later fsync writes it, and a power loss shows what the disk really has. So does a read past the
//! cache: one with O_DIRECT, or one after the page was evicted.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use crate::inode::Inode;
use crate::model::{DiskModel, PAGE};
use crate::undo::FileQueue;

/// Maximum number of dropped pages on a disk. Further pages count as written before the error.
const PAGES_MAX: usize = 2048;

/// A page that differs from its block on the disk.
#[derive(Debug)]
struct Page {
    inode: Arc<Inode>,
    /// For each dropped byte, the byte on the disk.
    on_disk: Vec<Option<u8>>,
    /// Whether the disk model ext4 would have written the page since.
    is_beyond_ext4: bool,
}

/// Dropped bytes that were lost in a power loss.
pub(crate) struct DroppedRange {
    pub(crate) file: u64,
    /// The size of the file.
    pub(crate) size: u64,
    pub(crate) range: Range<u64>,
    pub(crate) is_beyond_ext4: bool,
}

/// The dropped pages of a disk, by file and offset.
#[derive(Debug, Default)]
pub(crate) struct Dropped(BTreeMap<(u64, u64), Page>);

/// The pages that POSIX_FADV_DONTNEED evicts from a file of `size` bytes: those that lie wholly in the
/// range, and the last one if the range reaches the end. A `length` of 0 means the rest of the file.
pub fn advised_pages(offset: u64, length: u64, size: u64) -> Range<u64> {
    let end = offset.saturating_add(length);
    let end = if length == 0 || end == size { u64::MAX } else { end / PAGE * PAGE };
    offset.div_ceil(PAGE).saturating_mul(PAGE)..end
}

/// Splits a range at the multiples of `unit`.
pub(crate) fn split_at_multiples(range: Range<u64>, unit: u64) -> impl Iterator<Item = Range<u64>> {
    let Range { start, end } = range;
    let pieces = (start / unit..end.div_ceil(unit))
        .map(move |index| start.max(index * unit)..end.min((index + 1).saturating_mul(unit)));
    pieces.filter(|piece| !piece.is_empty())
}

impl Dropped {
    /// Drops the writes of a file since its last truncation.
    pub(crate) fn add(&mut self, queue: &FileQueue) {
        let dirty = queue
            .changes
            .iter()
            .rev()
            .take_while(|change| !change.is_journaled() && change.sequence >= queue.flushed);
        for change in dirty {
            for piece in split_at_multiples(change.range(), PAGE) {
                let key = (queue.inode.number, piece.start / PAGE * PAGE);
                if self.0.len() >= PAGES_MAX && !self.0.contains_key(&key) {
                    return;
                }
                let page = self.0.entry(key).or_insert_with(|| Page {
                    inode: Arc::clone(&queue.inode),
                    on_disk: vec![None; PAGE as usize],
                    is_beyond_ext4: false,
                });
                let old = change.old_part(&piece).iter().copied().chain(std::iter::repeat(0));
                for (at, byte) in piece.zip(old) {
                    page.on_disk[(at % PAGE) as usize] = Some(byte);
                }
            }
        }
    }

    /// Forgets bytes that are changed again. ext4 then writes their whole page.
    pub(crate) fn forget_rewritten_range(
        &mut self,
        file: u64,
        range: Range<u64>,
        model: DiskModel,
    ) {
        if self.0.is_empty() || range.is_empty() {
            return;
        }
        let pages = (file, range.start / PAGE * PAGE)..(file, range.end);
        let is_saved = |&(_, start): &(u64, u64), page: &mut Page| {
            let inside = range.start.saturating_sub(start)..(range.end - start).min(PAGE);
            page.on_disk[inside.start as usize..inside.end as usize].fill(None);
            page.is_beyond_ext4 = true;
            model == DiskModel::Ext4 || page.on_disk.iter().all(Option::is_none)
        };
        self.0.extract_if(pages, is_saved).for_each(drop);
    }

    /// Replaces the dropped bytes among `bytes`, which were read at `offset`, by those on the disk.
    pub(crate) fn overlay(&self, file: u64, offset: u64, bytes: &mut [u8]) {
        let end = offset.saturating_add(bytes.len() as u64);
        for (&(_, start), page) in self.0.range((file, offset / PAGE * PAGE)..(file, end)) {
            for (at, byte) in (start..).zip(&page.on_disk) {
                if let Some(byte) = byte.filter(|_| (offset..end).contains(&at)) {
                    bytes[(at - offset) as usize] = byte;
                }
            }
        }
    }

    /// The offsets of the dropped pages of a file that begin in `range`.
    pub(crate) fn pages(&self, file: u64, range: Range<u64>) -> Vec<u64> {
        let pages = self.0.range((file, range.start)..(file, range.end.max(range.start)));
        pages.map(|(&(_, start), _)| start).collect()
    }

    /// Resets the dropped bytes of one page to what is really on the disk.
    pub(crate) fn evict(&mut self, file: u64, page: u64) -> io::Result<()> {
        Dropped(self.0.remove_entry(&(file, page)).into_iter().collect()).revert().map(drop)
    }

    /// Resets the dropped bytes of all files to what is really on the disk.
    pub(crate) fn revert(self) -> io::Result<Vec<DroppedRange>> {
        let mut reverted = Vec::new();
        for ((number, mut at), page) in self.0 {
            let file = page.inode.open()?;
            let size = file.metadata()?.len();
            for run in page.on_disk.chunk_by(|left, right| left.is_some() == right.is_some()) {
                let room = size.saturating_sub(at).min(PAGE) as usize;
                let bytes: Vec<u8> = run.iter().flatten().copied().take(room).collect();
                if !bytes.is_empty() {
                    file.write_all_at(&bytes, at)?;
                    let range = at..at + bytes.len() as u64;
                    let is_beyond_ext4 = page.is_beyond_ext4;
                    reverted.push(DroppedRange { file: number, size, range, is_beyond_ext4 });
                }
                at += run.len() as u64;
            }
        }
        Ok(reverted)
    }
}
