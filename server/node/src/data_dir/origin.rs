//! The empty files `new-cluster` and `second-cluster`, which store an [`Age`]; see `origin.rs`.

use std::path::PathBuf;

use server_core::removal::{self, RemovalReason};

use super::{DataDir, DataDirError, io, sync_directory, write_file};
use crate::origin::Age;

const NEW: &str = "new-cluster";
const SECOND: &str = "second-cluster";

/// Stores the age of a node's cluster, also after the [`DataDir`] is dropped.
#[derive(Debug)]
pub(crate) struct OriginFile {
    directory: PathBuf,
}

impl DataDir {
    #[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "nothing is on disk"))]
    pub(crate) fn origin_file(&self) -> OriginFile {
        OriginFile { directory: self.path.clone() }
    }
}

impl OriginFile {
    #[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "nothing is on disk"))]
    pub(crate) fn read(&self) -> Result<Age, DataDirError> {
        for (name, age) in [(SECOND, Age::Second), (NEW, Age::New)] {
            let path = self.directory.join(name);
            if path.try_exists().map_err(io("read", &path))? {
                return Ok(age);
            }
        }
        Ok(Age::Established)
    }

    /// Stores [`Age::New`], or the age that follows it.
    pub(crate) fn write(&self, age: Age) -> Result<(), DataDirError> {
        let new = self.directory.join(NEW);
        match age {
            Age::New => return write_file(&self.directory, NEW, &[]),
            Age::Second => {
                removal::rename(&new, &self.second_path()).map_err(io("rename", &new))?
            }
            Age::Established => {
                removal::remove(&new, RemovalReason::Replaced).map_err(io("remove", &new))?;
            }
        }
        sync_directory(&self.directory)
    }

    /// The file that keeps the node from starting.
    pub(crate) fn second_path(&self) -> PathBuf {
        self.directory.join(SECOND)
    }
}
