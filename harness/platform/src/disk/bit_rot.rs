//! Bits that flip in the files of a running node.
//!
//! A flip is written through the mounted disk, so the kernel's cache, open descriptors and mappings
//! all show it. For the node it looks as if the page had been read again from a bad disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::damage::{choose, range_around};
use super::data_loss::file_names;

/// Attempts to find written data anywhere in a file, before the search moves towards its start.
const UNIFORM_ATTEMPTS: usize = 8;
const ATTEMPTS_MAX: usize = 64;
/// Minimum length of a side of an excerpt. Fewer bytes may be equal by chance after a write.
const SIDE_MIN: usize = 8;

/// The bits that were flipped on one disk.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub struct BitRot {
    flips: Vec<Flip>,
}

#[derive(Debug, Serialize)]
struct Flip {
    /// Path relative to the data directory.
    file: PathBuf,
    offset: u64,
    bit: u8,
    /// The bytes around the flipped bit, read right after the flip. They show whether the node has written there since.
    #[serde(skip)]
    around: Excerpt,
    /// Kept open, because the node may rename the file.
    #[serde(skip)]
    stored: File,
}

/// Some bytes of a file.
#[derive(Debug)]
struct Excerpt {
    start: u64,
    bytes: Vec<u8>,
}

impl BitRot {
    /// The file of each flipped bit, relative to the data directory.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        self.flips.iter().map(|flip| flip.file.as_path())
    }

    /// Flips up to `bits` random bits in different bytes. `mounted` is the data directory as the node
    /// sees it, and `stored` the same directory on the device.
    pub(super) fn add(
        &mut self,
        mounted: &Path,
        stored: &Path,
        bits: usize,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<()> {
        let mut files = Vec::new();
        let mut inodes = Vec::new();
        for name in file_names(stored)? {
            let metadata = stored.join(&name).metadata()?;
            // Hard links count as one file, so that no bit is flipped back under another name.
            if !inodes.contains(&metadata.ino()) {
                inodes.push(metadata.ino());
                files.push((name, metadata.len()));
            }
        }
        let wanted = self.flips.len() + bits;
        while self.flips.len() < wanted
            && let Some((name, size)) = choose(&files, rng).cloned()
        {
            let file = File::options().read(true).write(true).open(mounted.join(&name))?;
            let Some(offset) = self.find_written_byte(&name, &file, size, rng)? else {
                files.retain(|(other, _)| *other != name);
                continue;
            };
            let stored = File::options().read(true).write(true).open(stored.join(&name))?;
            let mut around = Excerpt::around(&file, offset, size)?;
            let (index, bit) = ((offset - around.start) as usize, rng.random_range(0..8));
            around.bytes[index] ^= 1 << bit;
            file.write_all_at(&[around.bytes[index]], offset)?;
            let is_visible = around.is_in(&file);
            self.flips.push(Flip { file: name.clone(), offset, bit, around, stored });
            if !is_visible? {
                return Err(io::Error::other(format!(
                    "the flipped bit is not visible in {}",
                    name.display()
                )));
            }
        }
        Ok(())
    }

    /// Finds a random byte that is neither zero nor damaged. Logs are often filled with zeros in
    /// advance, and have their records at the start.
    fn find_written_byte(
        &self,
        name: &Path,
        file: &File,
        size: u64,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<u64>> {
        let is_damaged =
            |offset| self.flips.iter().any(|flip| flip.offset == offset && flip.file == name);
        let mut last = size.saturating_sub(1);
        for attempt in 0..ATTEMPTS_MAX {
            let place = rng.random_range(0..=last);
            let Excerpt { start, bytes } = Excerpt::around(file, place, size)?;
            let written = (start..).zip(bytes).filter(|&(at, byte)| byte != 0 && !is_damaged(at));
            if let Some((offset, _)) = written.choose(rng) {
                return Ok(Some(offset));
            }
            if attempt >= UNIFORM_ATTEMPTS {
                last = place;
            }
        }
        Ok(None)
    }

    /// Flips the bits back, except where the node has removed the file or written the place again.
    /// Returns the number of restored bits.
    pub(super) fn undo(&self) -> io::Result<usize> {
        let mut restored = 0;
        // The latest first, because its excerpt may contain earlier flips.
        for Flip { offset, bit, around, stored, .. } in self.flips.iter().rev() {
            if stored.metadata()?.nlink() > 0 && around.has_kept(*offset, stored)? {
                let damaged = around.bytes[(offset - around.start) as usize];
                stored.write_all_at(&[damaged ^ (1 << bit)], *offset)?;
                restored += 1;
            }
        }
        Ok(restored)
    }
}

impl Excerpt {
    /// Leaves out trailing zeros, where the node may append its next record.
    fn around(file: &File, offset: u64, size: u64) -> io::Result<Excerpt> {
        let (start, end) = range_around(offset, size);
        let mut bytes = vec![0; (end - start) as usize];
        file.read_exact_at(&mut bytes, start)?;
        bytes.truncate(bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1));
        Ok(Excerpt { start, bytes })
    }

    /// Whether the byte at this offset was not written again. A write beside it changes only one side.
    fn has_kept(&self, offset: u64, file: &File) -> io::Result<bool> {
        let index = (offset - self.start) as usize;
        for (start, side) in [(self.start, &self.bytes[..=index]), (offset, &self.bytes[index..])] {
            if side.len() >= SIDE_MIN && (Excerpt { start, bytes: side.to_vec() }).is_in(file)? {
                return Ok(true);
            }
        }
        self.is_in(file)
    }

    fn is_in(&self, file: &File) -> io::Result<bool> {
        let mut found = vec![0; self.bytes.len()];
        match file.read_exact_at(&mut found, self.start) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            read => read.map(|()| found == self.bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rand::SeedableRng;

    use super::*;

    fn flip(folder: &Path, bits: usize) -> BitRot {
        let mut rot = BitRot::default();
        rot.add(folder, folder, bits, &mut ChaCha8Rng::seed_from_u64(1)).unwrap();
        rot
    }

    #[test]
    fn records_are_hit_and_restored_in_a_log_that_grows_and_moves() {
        for zeros in [0, 1 << 20] {
            let folder = tempfile::tempdir().unwrap();
            let [log, moved] = ["log", "moved"].map(|name| folder.path().join(name));
            fs::write(&log, [vec![7; 100], vec![0; zeros]].concat()).unwrap();
            fs::write(folder.path().join("spare"), [0; 4096]).unwrap();
            let rot = flip(folder.path(), 30);
            let damaged = fs::read(&log).unwrap();
            assert_eq!(damaged[..100].iter().filter(|&&byte| byte != 7).count(), 30);
            File::options().write(true).open(&log).unwrap().write_all_at(&[7; 50], 100).unwrap();
            fs::rename(&log, &moved).unwrap();
            assert_eq!(rot.undo().unwrap(), 30);
            assert_eq!(fs::read(&moved).unwrap()[..150], [7; 150]);
        }
    }

    #[test]
    fn newer_data_is_not_overwritten() {
        for newer in ["", "term 2"] {
            let folder = tempfile::tempdir().unwrap();
            let vote = folder.path().join("vote");
            fs::write(&vote, "voted").unwrap();
            fs::hard_link(&vote, folder.path().join("link")).unwrap();
            let rot = flip(folder.path(), 64);
            assert_eq!(rot.files().count(), 5, "each byte is hit once");
            fs::write(&vote, newer).unwrap();
            assert_eq!(rot.undo().unwrap(), 0);
            assert_eq!(fs::read_to_string(&vote).unwrap(), newer);
        }
    }

    #[test]
    fn a_write_beside_a_flip_does_not_keep_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        std::fs::write(&path, [0x55; 300]).unwrap();
        let mut rot = BitRot::default();
        rot.add(folder.path(), folder.path(), 64, &mut rand::SeedableRng::seed_from_u64(1))
            .unwrap();
        File::options().write(true).open(&path).unwrap().write_all_at(&[0xaa; 34], 0).unwrap();
        rot.undo().unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), [&[0xaa; 34][..], &[0x55; 266]].concat());
    }
}
