//! Files with a checksum.
//!
//! A header holds the length and checksum of the valid text. Anything beyond that length is a torn
//! append, on which nobody has relied. Any other difference is damage.

use std::fs::{self, File};
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::mistake::Mistake::*;

/// The header is overwritten in place, so it has a sector to itself.
const HEADER_BYTES: usize = 512;

pub struct CheckedFile {
    file: File,
    length: usize,
    checksum: u64,
}

impl CheckedFile {
    /// Creates or replaces a file in one atomic step.
    pub fn write(folder: &Path, name: &str, text: &str) -> Result<Self> {
        let temporary = folder.join(format!("{name}.tmp"));
        // After a crash, a leftover may be a second name of the real file.
        let file = File::create_new(&temporary).or_else(|error| match error.kind() {
            ErrorKind::AlreadyExists => {
                fs::remove_file(&temporary).and_then(|()| File::create_new(&temporary))
            }
            _ => Err(error),
        })?;
        let checksum = hash(hash(0, name), text);
        let content = format!("{:\0<HEADER_BYTES$}{text}", header(text.len(), checksum));
        file.write_all_at(content.as_bytes(), 0)?;
        if !(name == "snapshot" && SnapshotNotSynced.is_made()) {
            file.sync_all()?;
        }
        fs::rename(temporary, folder.join(name))?;
        File::open(folder)?.sync_all()?;
        Ok(Self { file, length: text.len(), checksum })
    }

    pub fn append(&mut self, text: &str) -> Result<()> {
        self.file.write_all_at(text.as_bytes(), (HEADER_BYTES + self.length) as u64)?;
        self.file.sync_data()?;
        self.length += text.len();
        self.checksum = hash(self.checksum, text);
        self.file.write_all_at(header(self.length, self.checksum).as_bytes(), 0)?;
        if AppendNotSynced.is_made() { Ok(()) } else { self.file.sync_data() }
    }

    pub fn read(folder: &Path, name: &str) -> Result<String> {
        let bytes = fs::read(folder.join(name))
            .map_err(|error| Error::other(format!("cannot read `{name}`: {error}")))?;
        let verify = || {
            let length = usize::from_str_radix(str::from_utf8(bytes.get(..16)?).ok()?, 16).ok()?;
            let text = str::from_utf8(bytes.get(HEADER_BYTES..)?.get(..length)?).ok()?;
            let expected = header(length, hash(hash(0, name), text));
            bytes.starts_with(expected.as_bytes()).then(|| text.to_owned())
        };
        verify().ok_or_else(|| Error::other(format!("`{name}` is damaged")))
    }
}

fn header(length: usize, checksum: u64) -> String {
    format!("{length:016x} {checksum:016x}\n")
}

fn hash(start: u64, text: &str) -> u64 {
    text.bytes().fold(start, |sum, byte| (sum ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}
