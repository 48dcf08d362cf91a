//! Files that programs can change without a system call, because they share a mapping. Changes are
//! found by a comparison with a copy, and then recorded like writes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use disk::{Inode, PAGE, Tree};
use nix::errno::Errno;
use nix::unistd::{Whence, lseek};

/// All bytes of a file.
pub(super) const WHOLE: Range<u64> = 0..u64::MAX;
/// Maximum number of bytes read at once.
const CHUNK: u64 = 64 * PAGE;
const ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];

/// A file that was mapped for writing.
pub(super) struct Mapped {
    pub(super) inode: Arc<Inode>,
    file: File,
    /// The content that the undo log knows, by offset. Missing pages have zeros.
    pages: BTreeMap<u64, Box<[u8; PAGE as usize]>>,
}

impl Mapped {
    pub(super) fn new(inode: Arc<Inode>) -> io::Result<Mapped> {
        let mut mapped = Mapped { file: File::open(inode.path())?, inode, pages: BTreeMap::new() };
        mapped.record_changed_pages(WHOLE, None)?;
        Ok(mapped)
    }

    /// Updates the copy of the pages in a range, and records their changes in `tree` if it is given.
    pub(super) fn record_changed_pages(
        &mut self,
        range: Range<u64>,
        mut tree: Option<&mut Tree>,
    ) -> io::Result<()> {
        let size = self.file.metadata()?.len();
        let end = range.end.min(size).next_multiple_of(PAGE).min(size);
        let mut at = range.start / PAGE * PAGE;
        let mut chunk = Vec::new();
        while at < end {
            // Large mappings are mostly holes.
            at = match lseek(&self.file, at.cast_signed(), Whence::SeekData) {
                Err(Errno::ENXIO) => break,
                data => data?.cast_unsigned() / PAGE * PAGE,
            };
            chunk.resize(end.saturating_sub(at).min(CHUNK) as usize, 0);
            self.file.read_exact_at(&mut chunk, at)?;
            for now in chunk.chunks(PAGE as usize) {
                let known = &self.pages.get(&at).map_or(&ZEROS, |page| page)[..now.len()];
                if known != now {
                    let differs = |index: &usize| known[*index] != now[*index];
                    let first = (0..now.len()).find(differs).unwrap_or(0);
                    let last = (0..now.len()).rfind(differs).unwrap_or(0);
                    if let Some(tree) = &mut tree {
                        let old = known[first..=last].to_vec();
                        let length = old.len() as u64;
                        tree.note_written(&self.inode, at + first as u64, length, old, size);
                    }
                    let page = self.pages.entry(at).or_insert_with(|| Box::new(ZEROS));
                    page[..now.len()].copy_from_slice(now);
                }
                at += PAGE;
            }
        }
        Ok(())
    }

    /// Notes that a range is about to be cut off, or to become a hole.
    pub(super) fn clear(&mut self, range: Range<u64>) {
        let is_gone = |&start: &u64, page: &mut Box<[u8; PAGE as usize]>| {
            let inside = range.start.saturating_sub(start)..(range.end - start).min(PAGE);
            page[inside.start as usize..inside.end as usize].fill(0);
            **page == ZEROS
        };
        self.pages.extract_if(range.start / PAGE * PAGE..range.end, is_gone).for_each(drop);
    }
}
