//! Writes a backup under a temporary name, and renames it when it is complete.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use prost::Message;
use server_core::removal::{self, RemovalReason};

use super::contents::{Contents, Summary};
use super::error::{BackupError, io};
use super::record::{End, FORMAT, Kind, MAGIC, Record};

/// An unfinished backup. Dropping it removes the file.
#[derive(Debug)]
pub struct BackupWriter {
    file: File,
    temporary: PathBuf,
    path: PathBuf,
    checksum: u32,
    contents: Contents,
}

impl BackupWriter {
    /// Creates the temporary file beside `path`. Only its owner may read it.
    pub fn create(path: &Path) -> Result<BackupWriter, BackupError> {
        if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
            return Err(BackupError::Refused(format!("{} is not a regular file", path.display())));
        }
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(format!(".{:08x}.partial", crate::data_dir::new_incarnation() as u32));
        let temporary = PathBuf::from(temporary);
        let file = File::options().write(true).create_new(true).mode(0o600).open(&temporary);
        let mut writer = BackupWriter {
            file: file.map_err(io("create", &temporary))?,
            temporary,
            path: path.to_owned(),
            checksum: 0,
            contents: Contents::default(),
        };
        writer.write_summed(MAGIC)?;
        writer.write_summed(&FORMAT.to_le_bytes())?;
        Ok(writer)
    }

    /// Appends a record. Refuses one that a reader would refuse.
    pub fn append(&mut self, record: Kind) -> Result<(), BackupError> {
        let refused = |reason| BackupError::Refused(format!("the backup is invalid: {reason}"));
        self.contents.accept(&record).map_err(refused)?;
        let bytes = Record::from(record).encode_to_vec();
        self.write_summed(&(bytes.len() as u32).to_le_bytes())?;
        self.write_summed(&bytes)?;
        self.file.write_all(&self.checksum.to_le_bytes()).map_err(io("write", &self.temporary))
    }

    /// Ends the backup and gives it its name, durably.
    pub fn finish(mut self) -> Result<Summary, BackupError> {
        self.append(Kind::End(End {}))?;
        self.file.sync_all().map_err(io("sync", &self.temporary))?;
        removal::replace(&self.temporary, &self.path).map_err(io("create", &self.path))?;
        sync_parent(&self.path)?;
        Ok(std::mem::take(&mut self.contents).into_summary())
    }

    fn write_summed(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.file.write_all(bytes).map_err(io("write", &self.temporary))
    }
}

impl Drop for BackupWriter {
    fn drop(&mut self) {
        // After `finish` there is no such file.
        let _ = removal::remove(&self.temporary, RemovalReason::Unfinished);
    }
}

/// Makes the name of a file or a directory durable.
pub(super) fn sync_parent(path: &Path) -> Result<(), BackupError> {
    let parent = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    server_core::unsynced::sync(parent).map_err(io("sync", parent))
}
