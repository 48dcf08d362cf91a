//! Readers that decompress, hash and limit.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read};

use ring::digest::{Context, Digest, SHA256};
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};

use crate::refuse;

const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const UNSUPPORTED: [(&str, &[u8]); 3] =
    [("xz", b"\xfd7zXZ\0"), ("bzip2", b"BZh91AY"), ("zip", b"PK\x03\x04")];
const BUFFER_BYTES: usize = 256 << 10;
/// Maximum number of bytes in a tar archive between the data of two files. The crate `tar` keeps long names and other
/// attributes in memory.
const HEADER_BYTES_MAX: u64 = 1 << 20;

pub(crate) fn is_compressed(beginning: &[u8]) -> bool {
    let others = UNSUPPORTED.iter().map(|(_, magic)| *magic);
    [GZIP, ZSTD].into_iter().chain(others).any(|magic| beginning.starts_with(magic))
}

/// The content of a stream that may be compressed with gzip or zstd.
pub(crate) fn decompressed<'a>(stream: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
    let beginning = stream.fill_buf()?;
    if let Some((name, _)) = UNSUPPORTED.iter().find(|(_, magic)| beginning.starts_with(magic)) {
        return refuse(format!("it is compressed with {name}; only gzip and zstd are supported"));
    }
    Ok(if beginning.starts_with(GZIP) {
        Box::new(flate2::bufread::MultiGzDecoder::new(stream))
    } else if beginning.starts_with(ZSTD) {
        Box::new(ZstdFrames { between: Some(stream), frame: None })
    } else {
        Box::new(stream)
    })
}

/// Reads all frames of a zstd stream; the decoder ends after one.
struct ZstdFrames<R: BufRead> {
    between: Option<R>,
    frame: Option<StreamingDecoder<R, FrameDecoder>>,
}

impl<R: BufRead> Read for ZstdFrames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
        loop {
            if let Some(frame) = &mut self.frame {
                match frame.read(buffer)? {
                    0 if !buffer.is_empty() => {}
                    count => return Ok(count),
                }
                self.between = self.frame.take().map(StreamingDecoder::into_inner);
            }
            let Some(mut stream) = self.between.take() else { return Ok(0) };
            // A skippable frame (RFC 8878, 3.1.2) begins with 0x184d2a5?, in little endian.
            while stream.fill_buf()?.first().is_some_and(|byte| byte >> 4 == 5) {
                match FrameDecoder::new().init(&mut stream) {
                    Err(FrameDecoderError::ReadFrameHeaderError(
                        ReadFrameHeaderError::SkipFrame { length, .. },
                    )) => {
                        io::copy(&mut (&mut stream).take(length.into()), &mut io::sink())?;
                    }
                    _ => return refuse("a zstd frame is damaged"),
                }
            }
            if !stream.fill_buf()?.is_empty() {
                self.frame = Some(StreamingDecoder::new(stream).map_err(io::Error::other)?);
            }
        }
    }
}

fn digest_text(digest: Digest) -> String {
    digest.as_ref().iter().fold("sha256:".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

/// The digest of `bytes`, such as `sha256:9f86d0...`.
pub(crate) fn digest_of(bytes: &[u8]) -> String {
    digest_text(ring::digest::digest(&SHA256, bytes))
}

/// The stream of a tar archive. It computes the digest, and limits the size of headers.
pub(crate) struct TarStream<'a, R> {
    inner: R,
    hash: Context,
    /// The bytes that may be read until [`set_allowance`] is called again.
    allowance: &'a Cell<u64>,
}

/// Lets a [`TarStream`] give the data of a file with this size, and the next header.
pub(crate) fn set_allowance(allowance: &Cell<u64>, size: u64) {
    allowance.set(size.saturating_add(HEADER_BYTES_MAX));
}

impl<'a, R: Read> TarStream<'a, R> {
    pub(crate) fn new(inner: R, allowance: &'a Cell<u64>) -> TarStream<'a, R> {
        set_allowance(allowance, 0);
        TarStream { inner, hash: Context::new(&SHA256), allowance }
    }

    /// Reads the padding after the last entry, and returns the digest.
    pub(crate) fn finish(mut self) -> io::Result<String> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(digest_text(self.hash.finish()))
    }
}

impl<R: Read> Read for TarStream<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let Some(left) = self.allowance.get().checked_sub(count as u64) else {
            return refuse("it has more than 1 MiB between two files");
        };
        self.allowance.set(left);
        self.hash.update(&buffer[..count]);
        Ok(count)
    }
}
