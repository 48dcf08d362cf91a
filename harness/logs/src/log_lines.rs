//! Reads logs line by line. The memory does not depend on the size of a log or of its lines.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

use crate::log_colours::without_colours;

/// Number of bytes that are kept of each end of a long line. Its start has the level, and a program
/// that crashes in the middle of a line writes its message to the end.
const KEPT: usize = 128 << 10;
/// Like `KEPT`, for readers that compare whole lines.
const KEPT_OF_LONG: usize = 16 << 20;
/// Stands for the middle of a long line.
const GAP: &str = "…";
/// Number of bytes that are read at once.
const BLOCK: usize = 64 << 10;

/// A line of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// Position of its first byte in the file.
    pub offset: u64,
    /// Its text without the line break and without colour codes. A line of more than 256 KiB lacks
    /// its middle, unless it comes from [`long_since`].
    pub text: String,
    /// Whether the text lacks its middle.
    pub is_shortened: bool,
}

/// The lines that a log has now; none if it cannot be opened. They end at an error.
pub fn all(log: &Path) -> impl Iterator<Item = Line> + use<> {
    Lines::open(log, None).into_iter().flatten()
}

/// Like [`all`], but only the last `count` lines. The file is searched from its end.
pub fn last(log: &Path, count: usize) -> impl Iterator<Item = Line> + use<> {
    Lines::open(log, Some(count)).into_iter().flatten()
}

/// The lines that begin in the part `offsets` of a log, but at most its last `count`.
pub fn last_within(
    log: &Path,
    offsets: Range<u64>,
    count: usize,
) -> impl Iterator<Item = Line> + use<> {
    let lines = Lines::open_at(log, |file, length| {
        Ok(start_of_last(file, length.min(offsets.end), count)?.max(offsets.start).min(length))
    });
    lines.into_iter().flatten().take_while(move |line| line.offset < offsets.end)
}

/// Like [`all`], but from the line that begins at `offset` on.
pub fn read_from_offset(log: &Path, offset: u64) -> impl Iterator<Item = Line> + use<> {
    Lines::open_at(log, |_, length| Ok(offset.min(length))).into_iter().flatten()
}

/// Like [`read_from_offset`], but lines of up to 32 MiB are whole.
pub fn long_since(log: &Path, offset: u64) -> impl Iterator<Item = Line> + use<> {
    let lines = Lines::open_at(log, |_, length| Ok(offset.min(length)));
    lines.map(|lines| Lines { kept: KEPT_OF_LONG, ..lines }).into_iter().flatten()
}

struct Lines {
    reader: BufReader<io::Take<File>>,
    offset: u64,
    /// Number of bytes that are kept of each end of a long line.
    kept: usize,
}

impl Lines {
    fn open(log: &Path, last: Option<usize>) -> io::Result<Lines> {
        Lines::open_at(log, |file, length| {
            last.map_or(Ok(0), |count| start_of_last(file, length, count))
        })
    }

    /// `start` gets the file and its length, and returns the offset of the first line.
    fn open_at(
        log: &Path,
        start: impl FnOnce(&mut File, u64) -> io::Result<u64>,
    ) -> io::Result<Lines> {
        let mut file = File::open(log)?;
        // A node may write faster than its log is read.
        let length = file.metadata()?.len();
        let offset = start(&mut file, length)?;
        file.seek(SeekFrom::Start(offset))?;
        let reader = BufReader::with_capacity(BLOCK, file.take(length - offset));
        Ok(Lines { reader, offset, kept: KEPT })
    }

    /// Appends at most `kept` bytes of the current line. Returns whether it goes on.
    fn read_part(&mut self, bytes: &mut Vec<u8>) -> io::Result<bool> {
        let length = self.reader.by_ref().take(self.kept as u64).read_until(b'\n', bytes)?;
        self.offset += length as u64;
        Ok(length == self.kept && !bytes.ends_with(b"\n"))
    }

    fn read_line(&mut self) -> io::Result<Option<Line>> {
        let offset = self.offset;
        let mut bytes = Vec::new();
        let mut goes_on = true;
        while goes_on {
            goes_on = self.read_part(&mut bytes)?;
            if bytes.len() > 2 * self.kept {
                bytes.drain(self.kept..bytes.len() - self.kept);
            }
        }
        if bytes.is_empty() {
            return Ok(None);
        }
        let is_shortened = self.offset - offset > bytes.len() as u64;
        if is_shortened {
            bytes.splice(self.kept..self.kept, GAP.bytes());
        }
        let text = bytes.strip_suffix(b"\r\n").or(bytes.strip_suffix(b"\n")).unwrap_or(&bytes);
        Ok(Some(Line {
            offset,
            text: without_colours(&String::from_utf8_lossy(text)).into_owned(),
            is_shortened,
        }))
    }
}

impl Iterator for Lines {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        self.read_line().ok().flatten()
    }
}

/// The offset at which the last `count` lines of a file with this length begin.
fn start_of_last(file: &mut (impl Read + Seek), length: u64, count: usize) -> io::Result<u64> {
    if count == 0 {
        return Ok(length);
    }
    let mut missing = count;
    let mut buffer = vec![0; BLOCK];
    // A line break in the last byte begins no line.
    let mut end = length.saturating_sub(1);
    while end > 0 {
        let start = end.saturating_sub(BLOCK as u64);
        let block = &mut buffer[..(end - start) as usize];
        file.seek(SeekFrom::Start(start))?;
        file.read_exact(block)?;
        // `contains` is much faster than the loop.
        if block.contains(&b'\n') {
            for position in (0..block.len()).rev().filter(|&position| block[position] == b'\n') {
                missing -= 1;
                if missing == 0 {
                    return Ok(start + position as u64 + 1);
                }
            }
        }
        end = start;
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(bytes: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, bytes).unwrap();
        log
    }

    fn line(offset: usize, text: &str) -> Line {
        Line { offset: offset as u64, text: text.to_owned(), is_shortened: false }
    }

    #[test]
    fn offsets_count_the_bytes_of_the_file() {
        let log = log(b"a\xff\r\n\n\xc3\xa9\nend");
        let lines: Vec<Line> = all(log.path()).collect();
        assert_eq!(lines, [line(0, "a\u{fffd}"), line(4, ""), line(5, "é"), line(8, "end")]);
        assert_eq!(all(&log.path().join("missing")).count(), 0);
    }

    #[test]
    fn a_long_line_keeps_both_ends() {
        for length in [KEPT - 1, KEPT, 2 * KEPT - 1, 2 * KEPT, 3 * KEPT - 1, 3 * KEPT, 40 * KEPT] {
            let long = format!("start{}end", "x".repeat(length - 8));
            let lines: Vec<Line> = all(log(format!("{long}\nnext")).path()).collect();
            let text = &lines[0].text;
            assert!(text.starts_with("start") && text.ends_with("end"), "{length}");
            assert!(text.len() <= 2 * KEPT + GAP.len(), "{length}");
            assert_eq!(*text == long, length < 2 * KEPT, "{length}");
            assert_eq!(text.contains(GAP), *text != long, "{length}");
            assert_eq!(lines[0].is_shortened, *text != long, "{length}");
            assert_eq!(lines[1..], [line(length + 1, "next")]);
            assert_eq!(all(log(long).path()).count(), 1, "{length}");
        }
    }

    #[test]
    fn the_last_lines_are_the_end_of_all() {
        let long = "x".repeat(BLOCK - 1);
        let blocks = format!("a\n{long}\n{long}x\n{long}\n");
        for text in ["", "\n", "a", "a\n", "\n\na\n\n", "a\r\nb\nc", &blocks] {
            let log = log(text);
            let lines: Vec<Line> = all(log.path()).collect();
            assert!(lines.iter().map(|line| &line.text).eq(text.lines()));
            for count in 0..6 {
                let found: Vec<Line> = last(log.path(), count).collect();
                assert_eq!(found, lines[lines.len().saturating_sub(count)..]);
            }
        }
    }

    #[test]
    fn the_search_for_the_last_lines_does_not_read_the_start() {
        let length = 8 * BLOCK as u64;
        let mut file = io::Cursor::new("a\n".repeat(4 * BLOCK));
        assert_eq!(start_of_last(&mut file, length, 2).unwrap(), length - 4);
        assert_eq!(file.position(), length - 1);
    }

    #[test]
    fn a_log_that_grows_has_an_end() {
        let log = log("a\n");
        let lines = all(log.path());
        std::fs::write(&log, "a\nb\n").unwrap();
        assert_eq!(lines.count(), 1);
    }
}
