//! Reads a backup, one record at a time.

use std::fs::File;
use std::io::{BufReader, ErrorKind, Read};
use std::path::Path;

use bytes::Bytes;
use prost::Message;

use super::contents::{Contents, Summary};
use super::error::{BackupError, damaged, io};
use super::record::{FORMAT, Kind, MAGIC, Record};

/// Maximum size of a record, which bounds the memory that a damaged length can cost. A record has about 1 MiB, or one
/// value of at most 32 MiB.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// Checks each record and passes it to `visit`. The backup is whole only if this succeeds.
pub(super) fn read_backup(
    path: &Path,
    mut visit: impl FnMut(Kind) -> Result<(), BackupError>,
) -> Result<Summary, BackupError> {
    let file = BufReader::new(File::open(path).map_err(io("open", path))?);
    let mut frames = Frames { path, file, offset: 0, checksum: 0 };
    frames.read_format()?;
    let mut contents = Contents::default();
    loop {
        let offset = frames.offset;
        let invalid = |reason: String| damaged(path, format!("at byte {offset}, {reason}"));
        let record = Record::decode(frames.read_frame()?);
        let record = record.map_err(|error| invalid(error.to_string()))?;
        let kind = record.kind.ok_or_else(|| invalid("the record is empty".to_owned()))?;
        contents.accept(&kind).map_err(invalid)?;
        if let Kind::End(_) = kind {
            frames.read_end()?;
            return Ok(contents.into_summary());
        }
        visit(kind)?;
    }
}

struct Frames<'a> {
    path: &'a Path,
    file: BufReader<File>,
    offset: u64,
    checksum: u32,
}

impl Frames<'_> {
    fn read_format(&mut self) -> Result<(), BackupError> {
        let mut magic = [0; MAGIC.len()];
        self.read_summed(&mut magic)?;
        if magic != *MAGIC {
            return Err(damaged(self.path, "it does not begin like a backup"));
        }
        let mut format = [0; 4];
        self.read_summed(&mut format)?;
        let format = u32::from_le_bytes(format);
        if format != FORMAT {
            // The checksum of the first frame tells another format from a damaged number.
            self.read_frame()?;
            return Err(BackupError::Refused(format!(
                "{} has format {format}, and this build reads format {FORMAT}\n\
                 hint: use the version of the server that wrote it",
                self.path.display()
            )));
        }
        Ok(())
    }

    fn read_frame(&mut self) -> Result<Bytes, BackupError> {
        let offset = self.offset;
        let mut length = [0; 4];
        self.read_summed(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > RECORD_BYTES_MAX {
            return Err(damaged(self.path, format!("the record at byte {offset} is too long")));
        }
        let mut record = vec![0; length];
        self.read_summed(&mut record)?;
        let mut checksum = [0; 4];
        self.read(&mut checksum)?;
        if u32::from_le_bytes(checksum) != self.checksum {
            let reason = format!("the record at byte {offset} has a wrong checksum");
            return Err(damaged(self.path, reason));
        }
        Ok(record.into())
    }

    fn read_end(&mut self) -> Result<(), BackupError> {
        match self.file.read(&mut [0]).map_err(io("read", self.path))? {
            0 => Ok(()),
            _ => Err(damaged(self.path, format!("it goes on after its end at {}", self.offset))),
        }
    }

    fn read_summed(&mut self, buffer: &mut [u8]) -> Result<(), BackupError> {
        self.read(buffer)?;
        self.checksum = crc32c::crc32c_append(self.checksum, buffer);
        Ok(())
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<(), BackupError> {
        self.file.read_exact(buffer).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => damaged(self.path, "it is truncated"),
            _ => io("read", self.path)(error),
        })?;
        self.offset += buffer.len() as u64;
        Ok(())
    }
}
