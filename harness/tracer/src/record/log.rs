//! The log of a world: one record of fixed size for each system call that was traced.
//!
//! A record has hashes of the arguments and of the data instead of the bytes, so that the log of a
//! long run stays small, and two logs can still be compared call by call. A call that names a file
//! has the path in front of it, which is shown but not compared.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;

/// Size of a record in the file.
pub(crate) const RECORD: usize = 32;
/// First bytes of a log, with the version of its format.
pub(crate) const MAGIC: &[u8; 32] = b"breakwater system calls format 2";
/// First bytes of a log in format 1, which has no paths.
pub(crate) const OLD_MAGIC: &[u8; 32] = b"breakwater system calls format 1";
/// The multiplier of the hash.
const FACTOR: u64 = 0x9fb2_1c65_1e98_df25;
/// Bytes of a file that are hashed at once; a multiple of 8.
const BLOCK: usize = 1 << 16;

/// One traced system call, or an event of the world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Record {
    /// Virtual time in nanoseconds.
    pub(crate) time: u64,
    /// Result of the call.
    pub(crate) result: i64,
    /// Hash of the arguments.
    pub(crate) arguments: u32,
    /// Hash of the data that the call read or wrote, as far as it was looked at.
    pub(crate) data: u32,
    /// Number of the call; [`EVENT`] for an event of the world.
    pub(crate) call: u16,
    /// The node, 0 for the first program.
    pub(crate) node: u16,
    /// Number of the thread in the order of their creation.
    pub(crate) thread: u32,
}

/// Pseudo system call number that marks a simulation event, such as a fault.
pub(crate) const EVENT: u16 = u16::MAX;

/// Pseudo system call number that marks a path. `result` is its length, and its bytes follow, padded to whole records.
pub(crate) const PATH: u16 = u16::MAX - 2;

impl Record {
    pub(crate) fn to_bytes(self) -> [u8; RECORD] {
        let mut bytes = [0; RECORD];
        bytes[..8].copy_from_slice(&self.time.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.result.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.arguments.to_le_bytes());
        bytes[20..24].copy_from_slice(&self.data.to_le_bytes());
        bytes[24..26].copy_from_slice(&self.call.to_le_bytes());
        bytes[26..28].copy_from_slice(&self.node.to_le_bytes());
        bytes[28..].copy_from_slice(&self.thread.to_le_bytes());
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; RECORD]) -> Record {
        let word = |at: usize| std::array::from_fn(|i| bytes[at + i]);
        let half = |at: usize| u32::from_le_bytes(std::array::from_fn(|i| bytes[at + i]));
        Record {
            time: u64::from_le_bytes(word(0)),
            result: i64::from_le_bytes(word(8)),
            arguments: half(16),
            data: half(20),
            call: u16::from_le_bytes([bytes[24], bytes[25]]),
            node: u16::from_le_bytes([bytes[26], bytes[27]]),
            thread: half(28),
        }
    }
}

/// Writes the log of system calls, and keeps its record count and hash.
pub(crate) struct Log {
    file: BufWriter<File>,
    /// Number of records.
    pub(crate) records: u64,
    /// Hash of all records.
    pub(crate) hash: u64,
}

impl Log {
    pub(crate) fn create(path: &Path) -> io::Result<Log> {
        let mut file = BufWriter::with_capacity(1 << 20, File::create(path)?);
        file.write_all(MAGIC)?;
        Ok(Log { file, records: 0, hash: 0 })
    }

    pub(crate) fn write(&mut self, record: Record) -> io::Result<()> {
        let bytes = record.to_bytes();
        self.records += 1;
        self.hash = hash(self.hash, &bytes);
        self.file.write_all(&bytes)
    }

    /// Names the file of the next record.
    pub(crate) fn write_path(&mut self, path: &Path) -> io::Result<()> {
        let path = path.as_os_str().as_encoded_bytes();
        let record = Record { call: PATH, result: path.len() as i64, ..Record::default() };
        self.file.write_all(&record.to_bytes())?;
        self.file.write_all(path)?;
        self.file.write_all(&[0; RECORD][..path.len().next_multiple_of(RECORD) - path.len()])
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Mixes bytes into a hash. Fast, and good enough to notice a difference.
pub(crate) fn hash(seed: u64, bytes: &[u8]) -> u64 {
    mix_last(seed ^ (bytes.len() as u64).wrapping_mul(FACTOR), bytes)
}

/// The [`hash`] of a file with the seed 0. Programs are large, so it is read in blocks.
pub(crate) fn hash_file(path: &Path) -> io::Result<u64> {
    let file = File::open(path)?;
    let mut hash = file.metadata()?.len().wrapping_mul(FACTOR);
    let mut block = Vec::with_capacity(BLOCK);
    while (&file).take(BLOCK as u64).read_to_end(&mut block)? == BLOCK {
        hash = mix(hash, block.as_chunks().0);
        block.clear();
    }
    Ok(mix_last(hash, &block))
}

fn mix(hash: u64, words: &[[u8; 8]]) -> u64 {
    words.iter().fold(hash, |hash, word| {
        let hash = (hash ^ u64::from_le_bytes(*word)).wrapping_mul(FACTOR);
        hash ^ hash >> 32
    })
}

/// Mixes in the last bytes, padded with zeros to a whole word.
fn mix_last(hash: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    mix(mix(hash, words), &[last])
}

/// The lower half of a hash.
pub(crate) fn short_hash(hash: u64) -> u32 {
    (hash ^ hash >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_hash_of_its_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("program");
        for length in [0, 7, BLOCK, BLOCK + 1, 3 * BLOCK - 8] {
            let bytes: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            std::fs::write(&path, &bytes).unwrap();
            assert_eq!(hash_file(&path).unwrap(), hash(0, &bytes), "{length} bytes");
        }
    }
}
