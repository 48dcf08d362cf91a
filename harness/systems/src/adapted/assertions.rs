//! The files to which the Antithesis SDKs in nodes and client programs write their assertions.
//!
//! The SDKs truncate their file at the start, so each start of a process gets a new file. A node in a
//! container gets pipes instead; see `channels`.

use std::fmt::Display;

use std::io;

use std::path::{Path, PathBuf};

use crate::{Adapter, SystemOptions};

/// The folder with these files, in the folder of a run.
pub const FOLDER: &str = "assertions";
/// The variable that names the file of an SDK.
pub(crate) const FILE_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
pub(super) const FOLDER_VARIABLE: &str = "ANTITHESIS_OUTPUT_DIR";
/// The same file for our libvoidstar.so. Entry points may set the SDKs' variable themselves.
pub(super) const LIBRARY_VARIABLE: &str = "BREAKWATER_ASSERTIONS";
/// The Python SDK prints a line with this beginning and an empty one to stdout when it is imported.
pub(crate) const PYTHON_BANNER: &str = "Assertion output will be sent to: ";

/// The folder of a run's assertions; none if the run or its adapter file has none.
pub(crate) fn folder(adapter: &Adapter, options: &SystemOptions) -> Option<PathBuf> {
    let run = options.folder.as_ref().filter(|_| adapter.node.assertions.unwrap_or(true))?;
    Some(run.join(FOLDER))
}

/// The environment for a start of this node or client. Its scripts append to `sdk.jsonl` in a folder
/// that all its starts share.
pub(crate) fn environment(
    folder: &Path,
    program: &str,
    start: impl Display,
) -> io::Result<Vec<(String, String)>> {
    let shared = folder.join(program);
    std::fs::create_dir_all(&shared)?;
    let file = folder.join(format!("{program}-{start}.jsonl"));
    Ok(vec![
        (FILE_VARIABLE.to_owned(), file.display().to_string()),
        (FOLDER_VARIABLE.to_owned(), shared.display().to_string()),
    ])
}

/// Lets the container of a client report through our libvoidstar.so, if it has a file for assertions.
pub(crate) fn add_library(container: &mut images::Container) {
    let file = container.environment.iter().rfind(|(name, _)| name == FILE_VARIABLE);
    if let Some((_, file)) = file.cloned() {
        container.environment.push((LIBRARY_VARIABLE.to_owned(), file));
        container.has_sdk_library = true;
    }
}
