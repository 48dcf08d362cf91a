//! Reads files bypassing the page cache, which hides damage on the disk while it holds their pages.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// Direct reads need memory, offsets and lengths that are multiples of the disk's sector size.
const ALIGNMENT: usize = 4_096;
#[cfg(target_os = "linux")]
const DIRECT: i32 = libc::O_DIRECT;
#[cfg(not(target_os = "linux"))]
const DIRECT: i32 = 0;

/// The state of files on the disk, from the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    #[default]
    Intact,
    /// The files could not be read, which a restart does not repair.
    Unread,
    /// The files are damaged; a restart repairs them from a peer.
    Damaged,
}

/// A file that is open for reading. A file system without direct reads gives it ordinary reads.
#[derive(Debug)]
pub(crate) struct UncachedFile {
    file: File,
    pub(crate) is_direct: bool,
}

impl UncachedFile {
    pub(crate) fn open(path: &Path) -> io::Result<UncachedFile> {
        match File::options().read(true).custom_flags(DIRECT).open(path) {
            Err(error) if error.kind() == ErrorKind::InvalidInput => {
                Ok(UncachedFile { file: File::open(path)?, is_direct: false })
            }
            opened => Ok(UncachedFile { file: opened?, is_direct: true }),
        }
    }

    pub(crate) fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Like [`FileExt::read_at`].
    pub(crate) fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        if !self.is_direct {
            return self.file.read_at(buffer, offset);
        }
        let skipped = (offset % ALIGNMENT as u64) as usize;
        let length = (skipped + buffer.len()).next_multiple_of(ALIGNMENT);
        let mut memory = vec![0_u8; length + ALIGNMENT];
        let start = memory.as_ptr().align_offset(ALIGNMENT);
        let aligned = &mut memory[start..start + length];
        let read = self.file.read_at(aligned, offset - skipped as u64)?;
        let count = read.saturating_sub(skipped).min(buffer.len());
        buffer[..count].copy_from_slice(&aligned[skipped..skipped + count]);
        Ok(count)
    }
}

/// The content of a file on the disk.
#[cfg(feature = "rocksdb")]
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let file = UncachedFile::open(path)?;
    let mut bytes = vec![0; file.size()? as usize];
    let mut filled = 0;
    while filled < bytes.len() {
        match file.read_at(&mut bytes[filled..], filled as u64)? {
            0 => bytes.truncate(filled),
            count => filled += count,
        }
    }
    Ok(bytes)
}

/// Drops the cached pages of all files below a directory, so that ordinary reads see their damage.
#[cfg(feature = "rocksdb")]
pub fn drop_cache(directory: &Path) {
    #[cfg(target_os = "linux")]
    for entry in walkdir::WalkDir::new(directory).into_iter().flatten() {
        if entry.file_type().is_file()
            && let Ok(file) = File::open(entry.path())
        {
            let descriptor = std::os::fd::AsRawFd::as_raw_fd(&file);
            // SAFETY: the descriptor is open, and the call uses no memory of this process.
            unsafe { libc::posix_fadvise(descriptor, 0, 0, libc::POSIX_FADV_DONTNEED) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_range_of_a_file_can_be_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let content = Vec::from_iter((0..10_000_u32).map(|place| (place % 251) as u8));
        file.as_file().write_all_at(&content, 0).unwrap();
        let uncached = UncachedFile::open(file.path()).unwrap();
        for (offset, length, count) in
            [(0, 1, 1), (4_095, 4_098, 4_098), (9_990, 50, 10), (10_000, 5, 0)]
        {
            let mut buffer = vec![0; length];
            assert_eq!(uncached.read_at(&mut buffer, offset as u64).unwrap(), count);
            assert_eq!(buffer[..count], content[offset..offset + count]);
        }
    }
}
