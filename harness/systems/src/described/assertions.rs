//! The files to which the Antithesis SDKs in nodes and client programs write their assertions.
//!
//! The SDKs truncate their file at the start, so each start of a process gets a new one.

use std::io;
use std::path::{Path, PathBuf};

use crate::{Adapter, SystemOptions};

/// The folder with these files, in the folder of a run.
pub const FOLDER: &str = "assertions";

/// The folder of a run's assertions; none if the run or its description has none.
pub(crate) fn folder(adapter: &Adapter, options: &SystemOptions) -> Option<PathBuf> {
    let run = options.folder.as_ref().filter(|_| adapter.node.assertions.unwrap_or(true))?;
    Some(run.join(FOLDER))
}

/// The environment of a process whose assertions go to a file of this name.
pub(crate) fn environment(folder: &Path, name: &str) -> io::Result<Vec<(String, String)>> {
    std::fs::create_dir_all(folder)?;
    let file = folder.join(format!("{name}.jsonl"));
    Ok(vec![("ANTITHESIS_SDK_LOCAL_OUTPUT".to_owned(), file.display().to_string())])
}
