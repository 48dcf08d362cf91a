//! The test commands of a run, and the files with their output.

use serde::{Deserialize, Serialize};

use crate::NodeId;

/// The folder in a run with `NUMBER.stdout` and `NUMBER.stderr`. An empty output has no file.
pub const FOLDER: &str = "commands";
/// The file in a run with a [`CommandRecord`] on each line.
pub const FILE: &str = "commands.jsonl";

/// One execution of a test command, written when it ends.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CommandRecord {
    /// Counts the starts of commands in its run, from 1.
    pub number: u64,
    /// `TEMPLATE/FILE`.
    pub name: String,
    /// The node in whose container the command ran.
    pub node: NodeId,
    /// The start of the command, in nanoseconds since 1970.
    pub began_at: u64,
    /// The exit status. `None` if the command was killed or could not start.
    pub status: Option<i32>,
}

/// The function of the operation that waits until an assertion is evaluated.
pub const ASSERT: &str = "assert";
/// The function of a test command that is the only driver of its run.
pub const SINGLETON: &str = "singleton_driver";
