//! The text of a file: unpacked, in UTF-8, and without a byte-order mark.
//!
//! ```text
//! gzip ──> UTF-16 or UTF-8, with or without a mark ──> lines that end with a newline
//! ```

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::bufread::MultiGzDecoder;

use super::source::{EVENT_BYTES_MAX, ReadError};

/// A source of text.
pub(super) type Source<'a> = Box<dyn BufRead + 'a>;

/// Number of bytes that tell how a text is stored.
const BEGINNING: usize = 16;

/// Beginnings of files that are not text, their descriptions, and hints.
const BINARY: &[(&[u8], &str, &str)] = &[
    (
        b"JEPSEN",
        "a binary store of Jepsen",
        "history.edn, history.txt or jepsen.log in the same folder has the same history",
    ),
    (b"\x28\xb5\x2f\xfd", "a file compressed with zstd", "pipe `zstd -dc FILE` into `check -`"),
    (b"\xfd7zXZ\0", "a file compressed with xz", "pipe `xz -dc FILE` into `check -`"),
    (b"BZh", "a file compressed with bzip2", "pipe `bzip2 -dc FILE` into `check -`"),
    (b"\x04\x22\x4d\x18", "a file compressed with lz4", "pipe `lz4 -dc FILE` into `check -`"),
    (b"\xff\xfe\0\0", "text in UTF-32", "pipe `iconv -f UTF-32 -t UTF-8 FILE` into `check -`"),
    (b"\0\0\xfe\xff", "text in UTF-32", "pipe `iconv -f UTF-32 -t UTF-8 FILE` into `check -`"),
    (b"\x89PNG", "an image", "docs/reference/histories.md shows the formats; all of them are text"),
    (
        b"%PDF",
        "a PDF document",
        "docs/reference/histories.md shows the formats; all of them are text",
    ),
    (b"PK\x03\x04", "a zip archive", "pipe `unzip -p FILE` into `check -`"),
];

/// Unpacks a source, if it is packed.
pub(super) fn unpack(source: Source<'_>) -> Result<Source<'_>, ReadError> {
    let (beginning, source) = peek(source)?;
    if !beginning.starts_with(&[0x1f, 0x8b]) {
        return decode(&beginning, source);
    }
    let (beginning, source) = peek(Box::new(BufReader::new(MultiGzDecoder::new(source))))?;
    decode(&beginning, source)
}

/// Decodes a small file as a history would be. Its lines end with a newline alone.
pub fn decode_text(bytes: &[u8]) -> Result<String, ReadError> {
    let mut text = String::new();
    let read = unpack(Box::new(bytes))?.take(EVENT_BYTES_MAX as u64).read_to_string(&mut text);
    match read.map_err(|source| ReadError::Io { line: 1, source })? {
        EVENT_BYTES_MAX.. => Err(ReadError::Malformed {
            line: 1,
            column: 1,
            expected: format!("a text of at most {} MiB", EVENT_BYTES_MAX >> 20),
            got: "a longer one".to_owned(),
        }),
        _ => Ok(text.replace("\r\n", "\n").replace('\r', "\n")),
    }
}

/// The first bytes of a source, and the source as it was.
fn peek(mut source: Source<'_>) -> Result<(Vec<u8>, Source<'_>), ReadError> {
    let mut beginning = Vec::with_capacity(BEGINNING);
    let read = source.by_ref().take(BEGINNING as u64).read_to_end(&mut beginning);
    read.map_err(|source| ReadError::Io { line: 1, source })?;
    let again = Cursor::new(beginning.clone()).chain(source);
    Ok((beginning, Box::new(again)))
}

fn decode<'a>(beginning: &[u8], mut source: Source<'a>) -> Result<Source<'a>, ReadError> {
    if let Some((_, got, hint)) = BINARY.iter().find(|(magic, ..)| beginning.starts_with(magic)) {
        return Err(ReadError::UnknownFormat { line: 1, got: (*got).to_owned(), hint });
    }
    match beginning {
        [0xef, 0xbb, 0xbf, ..] => {
            source.consume(3);
            Ok(source)
        }
        [0xff, 0xfe, ..] => {
            source.consume(2);
            Ok(utf_16(UTF_16LE, source))
        }
        [0xfe, 0xff, ..] => {
            source.consume(2);
            Ok(utf_16(UTF_16BE, source))
        }
        // Without a mark, the first characters tell, because they are always in ASCII.
        [first, 0, second, 0, ..] if *first != 0 && *second != 0 => Ok(utf_16(UTF_16LE, source)),
        [0, first, 0, second, ..] if *first != 0 && *second != 0 => Ok(utf_16(UTF_16BE, source)),
        _ if beginning.contains(&0) => Err(ReadError::UnknownFormat {
            line: 1,
            got: "binary data".to_owned(),
            hint: "docs/reference/histories.md shows the formats; all of them are text",
        }),
        _ => Ok(source),
    }
}

fn utf_16<'a>(encoding: &'static Encoding, source: Source<'a>) -> Source<'a> {
    let decoder = DecodeReaderBytesBuilder::new().encoding(Some(encoding)).build(source);
    Box::new(BufReader::new(decoder))
}

/// Turns carriage returns into newlines, for a text that has no others.
pub(super) fn with_newlines(source: Source<'_>) -> Source<'_> {
    Box::new(BufReader::new(Newlines(source)))
}

struct Newlines<'a>(Source<'a>);

impl Read for Newlines<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        buffer[..length].iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        Ok(length)
    }
}
