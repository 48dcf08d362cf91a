//! The file `command-version`: the newest commands that this node admits to the logs of its groups.
//!
//! An older program cannot read a log with newer commands. So a directory keeps the
//! [`COMMAND_VERSION`] of the program that it came from, until an operator finishes the upgrade.

use std::fs;

use serde::{Deserialize, Serialize};
use server_core::command::COMMAND_VERSION;

use super::{DataDir, DataDirError, SHARDS_FILE, checked, read_json, write_file, write_if_changed};

const FILE: &str = "command-version";
const COPY: &str = "command-version.copy";

/// From this version on, the log and all states of a directory have an identity.
const IDENTITY_VERSION: u32 = 3;

#[derive(Serialize, Deserialize)]
struct Allowed {
    version: u32,
}

impl DataDir {
    /// The allowed command version. The first call records it, and must come before the log is opened. A damaged file
    /// is rewritten from its copy, or else with the lowest version, because too high a guess would prevent a downgrade.
    pub fn command_version(&self) -> Result<u32, DataDirError> {
        if let Err(DataDirError::Damaged { path, source }) = self.read_version(FILE) {
            tracing::warn!("{} is written again: {source}", path.display());
        }
        let version = self.find_version()?;
        for name in [FILE, COPY] {
            write_if_changed(&self.path, name, &checked::encode_json(&Allowed { version }))?;
        }
        Ok(version.min(COMMAND_VERSION))
    }

    /// Is a log or a state without an identity foreign to this directory?
    pub fn requires_identity(&self) -> bool {
        self.find_version().is_ok_and(|version| version >= IDENTITY_VERSION)
    }

    fn find_version(&self) -> Result<u32, DataDirError> {
        let copy = self.read_version(COPY).ok().flatten();
        match self.read_version(FILE) {
            Ok(Some(version)) => Ok(version),
            Ok(None) => Ok(self.version_of_last_program().min(copy.unwrap_or(COMMAND_VERSION))),
            Err(DataDirError::Damaged { .. }) => Ok(copy.unwrap_or(0)),
            Err(error) => Err(error),
        }
    }

    /// Does `log/` have a file with this extension?
    pub(super) fn has_log_file(&self, extension: &str) -> bool {
        let mut files = fs::read_dir(self.log_path()).into_iter().flatten().flatten();
        files.any(|file| file.path().extension().is_some_and(|found| found == extension))
    }

    /// Fails if the file or its copy is damaged.
    pub(crate) fn check_command_version(&self) -> Result<(), DataDirError> {
        self.read_version(FILE).and(self.read_version(COPY)).map(drop)
    }

    fn read_version(&self, name: &str) -> Result<Option<u32>, DataDirError> {
        Ok(read_json(&self.path.join(name))?.map(|Allowed { version }| version))
    }

    /// Records the allowed command version durably.
    pub fn allow_command_version(&self, version: u32) -> Result<(), DataDirError> {
        let content = checked::encode_json(&Allowed { version });
        [FILE, COPY].iter().try_for_each(|name| write_file(&self.path, name, &content))
    }

    /// Infers the command version of a release that did not record it, from the other files that it wrote. A new
    /// directory gets the current version, because there is nothing to downgrade to.
    fn version_of_last_program(&self) -> u32 {
        if self.path.join("promises").exists() {
            2
        } else if self.has_log_file("newest") {
            1
        } else if self.path.join(SHARDS_FILE).exists() || self.has_log_file("segment") {
            0
        } else {
            COMMAND_VERSION
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use server_core::types::NodeId;

    #[test]
    fn a_directory_keeps_the_version_of_the_program_that_it_came_from() {
        let files = [SHARDS_FILE, "log/1-0.segment.1.newest", "promises"];
        for (count, expected) in [COMMAND_VERSION, 0, 1, 2].into_iter().enumerate() {
            let directory = tempfile::tempdir().unwrap();
            let data = DataDir::open(directory.path(), "test", NodeId(1)).unwrap();
            let create = |name: &&str| fs::write(directory.path().join(name), "").unwrap();
            files[..count].iter().for_each(create);
            assert_eq!(data.command_version().unwrap(), expected);
            files.iter().for_each(create);
            assert_eq!(data.command_version().unwrap(), expected);
        }
    }
}
