//! The bytes that a truncation or a new hole takes from a file. Preallocated logs are mostly holes,
//! so these are neither read nor stored.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};

use crate::dropped::split_at_multiples;
use crate::model::PAGE;

/// Maximum number of bytes that are read at once.
const CHUNK: u64 = 64 * PAGE;
const ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];

/// The former content of a range of a file.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    range: Range<u64>,
    /// The non-zero parts of the range. All other bytes were zeros.
    parts: Vec<Part>,
}

/// Adjacent pages, none of which has only zeros.
#[derive(Debug)]
struct Part {
    offset: u64,
    bytes: Vec<u8>,
}

impl Removed {
    /// Reads a range within a file, and moves the position of `file`.
    pub(crate) fn read(file: &File, range: Range<u64>) -> io::Result<Removed> {
        Ok(Removed { parts: parts(file, range.clone())?, range })
    }

    /// Number of bytes, with those of holes.
    pub(crate) fn length(&self) -> u64 {
        self.range.end.saturating_sub(self.range.start)
    }

    /// Puts the bytes back. The caller restores the size of the file.
    pub(crate) fn restore(&self, file: &File) -> io::Result<()> {
        let end = self.range.end.min(file.metadata()?.len());
        for mut newer in parts(file, self.range.start..end)? {
            newer.bytes.fill(0);
            file.write_all_at(&newer.bytes, newer.offset)?;
        }
        self.parts.iter().try_for_each(|part| file.write_all_at(&part.bytes, part.offset))
    }
}

/// Reads a range within a file. Pages of zeros are left out like holes, because the page cache
/// decides which of the two a preallocated page is, and a run must not depend on it.
fn parts(file: &File, range: Range<u64>) -> io::Result<Vec<Part>> {
    let mut parts: Vec<Part> = Vec::new();
    let mut chunk = Vec::new();
    let mut at = range.start;
    while at < range.end {
        let start = match lseek(file, at.cast_signed(), Whence::SeekData) {
            Ok(data) => at.max(data.cast_unsigned() / PAGE * PAGE).min(range.end),
            Err(Errno::ENXIO) => break,
            // The file system does not tell where its holes are.
            Err(Errno::EINVAL) => at,
            Err(error) => return Err(error.into()),
        };
        at = range.end.min(start / PAGE * PAGE + CHUNK);
        chunk.resize((at - start) as usize, 0);
        file.read_exact_at(&mut chunk, start)?;
        for page in split_at_multiples(start..at, PAGE) {
            let bytes = &chunk[(page.start - start) as usize..(page.end - start) as usize];
            match parts.last_mut() {
                _ if bytes == &ZEROS[..bytes.len()] => {}
                Some(last) if last.offset + last.bytes.len() as u64 == page.start => {
                    last.bytes.extend_from_slice(bytes);
                }
                _ => parts.push(Part { offset: page.start, bytes: bytes.to_vec() }),
            }
        }
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_are_neither_read_nor_stored() {
        let file = tempfile::tempfile().unwrap();
        let size = 1 << 40;
        file.set_len(size).unwrap();
        file.write_all_at(&[0; 3 * PAGE as usize], 0).unwrap();
        file.write_all_at(b"ab", size / 2 - 1).unwrap();
        let removed = Removed::read(&file, 1..size).unwrap();
        assert_eq!(removed.length(), size - 1);
        let [part] = &removed.parts[..] else { panic!("{} parts", removed.parts.len()) };
        assert_eq!([part.offset, part.bytes.len() as u64], [size / 2 - PAGE, 2 * PAGE]);
    }

    #[test]
    fn a_hole_is_restored_over_newer_bytes() {
        let file = tempfile::tempfile().unwrap();
        file.set_len(5).unwrap();
        let removed = Removed::read(&file, 1..4).unwrap();
        file.write_all_at(b"abcde", 0).unwrap();
        removed.restore(&file).unwrap();
        let mut bytes = [1; 5];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert_eq!(&bytes, b"a\0\0\0e");
    }
}
