//! Tells which part of a file is new, although its writer may also empty the file, and a power loss may shorten it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// How much of a file's start is kept, to find where a rewritten file begins to differ.
const HEAD_MAX: u64 = 64 << 10;
/// How much of its end is kept, to notice that the file was rewritten.
const TAIL_MAX: u64 = 256;

/// What a file had when it was last seen. The default is an empty file.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeenPart {
    length: u64,
    head: Vec<u8>,
    tail: Vec<u8>,
}

impl SeenPart {
    /// The first `length` bytes of `file`.
    pub(crate) fn of(file: &File, length: u64) -> io::Result<SeenPart> {
        let head = read(file, 0, length.min(HEAD_MAX))?;
        Ok(SeenPart { length, head, tail: tail(file, length)? })
    }

    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// The position in `file` at which its new content begins.
    pub(crate) fn end_in(&self, file: &File) -> io::Result<u64> {
        if tail(file, self.length)? == self.tail {
            return Ok(self.length);
        }
        let head = read(file, 0, self.head.len() as u64)?;
        Ok(match head.iter().zip(&self.head).position(|(now, before)| now != before) {
            Some(first) => {
                head[..first].iter().rposition(|it| *it == b'\n').map_or(0, |it| it as u64 + 1)
            }
            None => self.length.min(file.metadata()?.len()),
        })
    }
}

fn tail(file: &File, end: u64) -> io::Result<Vec<u8>> {
    read(file, end.saturating_sub(TAIL_MAX), end.min(TAIL_MAX))
}

/// Returns fewer bytes if the file ends first.
fn read(file: &File, position: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length as usize];
    let length = file.read_at(&mut bytes, position)?;
    bytes.truncate(length);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_content_begins_with_the_first_line_that_has_changed() {
        let before = "start\nwrite 1\nwrite 2\n";
        for (now, new) in [
            (before, ""),
            ("start\nwrite 1\nwrite 2\nwrite 3\n", "write 3\n"),
            ("start\nwrite 1\n", ""),
            ("start\nwrong\n", "wrong\n"),
            (
                "another start\nand a panic that is longer\n",
                "another start\nand a panic that is longer\n",
            ),
        ] {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(before.as_bytes(), 0).unwrap();
            let seen = SeenPart::of(&file, before.len() as u64).unwrap();
            file.set_len(0).unwrap();
            file.write_all_at(now.as_bytes(), 0).unwrap();
            assert_eq!(&now[seen.end_in(&file).unwrap() as usize..], new);
        }
    }
}
