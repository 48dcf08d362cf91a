//! The text of a file: decompressed, in UTF-8, and without a byte-order mark.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::bufread::MultiGzDecoder;

use super::source::{EVENT_BYTES_MAX, ReadError};

/// A source of text.
pub(crate) type Source<'a> = Box<dyn BufRead + 'a>;

/// Decompresses gzip, and decodes UTF-16 that has a byte-order mark. Refuses binary data.
pub(super) fn unpack(mut source: Source<'_>) -> Result<Source<'_>, ReadError> {
    let failed = |source| ReadError::Io { line: 1, source };
    if source.fill_buf().map_err(failed)?.starts_with(b"\x1f\x8b") {
        source = Box::new(BufReader::new(MultiGzDecoder::new(source)));
    }
    let decoder = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source);
    let mut text = BufReader::new(decoder);
    let mut beginning = Vec::new();
    text.by_ref().take(16).read_to_end(&mut beginning).map_err(failed)?;
    if beginning.contains(&0) {
        return Err(ReadError::UnknownFormat {
            line: 1,
            got: "binary data".to_owned(),
            hint: "save the file as UTF-8, or as UTF-16 with a byte-order mark; unpack any archive \
                other than gzip; in a store of Jepsen, use history.edn",
        });
    }
    Ok(Box::new(io::Cursor::new(beginning).chain(text)))
}

/// Decodes a small file as a history would be. Its lines end with a newline alone.
pub fn decode_text(bytes: &[u8]) -> Result<String, ReadError> {
    const ENCODINGS: &str = "text in UTF-8, or in UTF-16 with a byte-order mark";
    let malformed = |before: &[u8], expected: &str, got: &str| ReadError::Malformed {
        line: 1 + before.iter().filter(|byte| **byte == b'\n').count() as u64,
        column: 1 + before.iter().rev().take_while(|byte| **byte != b'\n').count(),
        expected: expected.to_owned(),
        got: got.to_owned(),
    };
    let mut decoded = Vec::new();
    let read = unpack(Box::new(bytes)).and_then(|text| {
        let read = text.take(EVENT_BYTES_MAX as u64).read_to_end(&mut decoded);
        read.map_err(|source| ReadError::Io { line: 1, source })
    });
    match read {
        Ok(EVENT_BYTES_MAX..) => {
            let expected = format!("a text of at most {} MiB", EVENT_BYTES_MAX >> 20);
            Err(malformed(&[], &expected, "a longer one"))
        }
        Ok(_) => match str::from_utf8(&decoded) {
            Ok(text) => Ok(text.replace("\r\n", "\n").replace('\r', "\n")),
            Err(error) => {
                let before = &decoded[..error.valid_up_to()];
                Err(malformed(before, ENCODINGS, "another encoding, such as Windows-1252"))
            }
        },
        // The bytes are in memory, so only their decompression can fail.
        Err(ReadError::Io { source, .. }) => {
            Err(malformed(&decoded, ENCODINGS, &format!("a damaged gzip file ({source})")))
        }
        Err(_) => Err(malformed(&[], ENCODINGS, "binary data, or UTF-16 without that mark")),
    }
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
