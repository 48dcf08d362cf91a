//! The file `command-version`: the newest commands that this node admits to the logs of its groups.
//!
//! An older program cannot read a log with newer commands. So a directory keeps the
//! [`COMMAND_VERSION`] of the program that it came from, until an operator finishes the upgrade.

use std::fs;

use serde::{Deserialize, Serialize};

use super::{DataDir, DataDirError, SHARDS_FILE, checked, read_if_there, write_file};
use crate::command::COMMAND_VERSION;

const FILE: &str = "command-version";

#[derive(Serialize, Deserialize)]
struct Allowed {
    version: u32,
}

impl DataDir {
    /// The allowed command version. The first call records it, and must come before the log is
    /// opened. A damaged file is written again.
    pub(crate) fn command_version(&self) -> Result<u32, DataDirError> {
        let path = self.path.join(FILE);
        match read_if_there(&path)?.map(|bytes| checked::decode_json(&bytes)) {
            Some(Ok(Allowed { version })) => return Ok(version.min(COMMAND_VERSION)),
            Some(Err(error)) => tracing::warn!("{} is written again: {error}", path.display()),
            None => {}
        }
        let version = self.version_of_last_program();
        self.allow_command_version(version)?;
        Ok(version)
    }

    /// Records the allowed command version durably.
    pub(crate) fn allow_command_version(&self, version: u32) -> Result<(), DataDirError> {
        write_file(&self.path, FILE, &checked::encode_json(&Allowed { version }))
    }

    /// The releases that do not write the file differ in the other files that they write. A new
    /// directory has no version to go back to.
    fn version_of_last_program(&self) -> u32 {
        let mut log_files = fs::read_dir(self.log()).into_iter().flatten().flatten();
        if self.path.join("promises").exists() {
            2
        } else if log_files.any(|file| file.path().extension().is_some_and(|end| end == "newest")) {
            1
        } else if self.path.join(SHARDS_FILE).exists() {
            0
        } else {
            COMMAND_VERSION
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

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
