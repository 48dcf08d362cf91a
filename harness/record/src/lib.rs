//! Names and records that appear in the files of a run, output for people, and their request to stop.
//!
//! The crates that make runs and those that read them share these types. A program that only reads
//! runs therefore needs none of the crates that make them.

pub mod commands;
mod fault;
pub mod hosts;
mod node_id;
pub mod output;
pub mod program;
mod read_mode;
pub mod refusal;
pub mod stop;

pub use fault::{
    EVENT, FaultOutcome, FaultRecord, HEAL_BEGAN, OPTIONAL, QUORUM_LEFT_IN_GROUP, UNDECLARED_EXIT,
    replace_or_push,
};
pub use node_id::NodeId;
pub use read_mode::ReadMode;

/// Whether a container writes assertions to this path. Some versions of the Go SDK write nothing if ftruncate(2) fails,
/// as it does on a pipe. So real and simulated runs both let that call succeed.
pub fn is_assertion_pipe(path: &std::path::Path) -> bool {
    path.extension() == Some("sdk".as_ref())
        && path.parent().is_some_and(|folder| folder.ends_with("dev/.breakwater/channels"))
}

/// The exit status of a node whose start `script` and whose `servers` have ended after SIGTERM: the first that is neither
/// 0 nor death by that signal, or else that of the script.
pub fn status_of_stop(script: i32, mut servers: impl Iterator<Item = i32>) -> i32 {
    servers.find(|status| ![0, 128 + libc::SIGTERM].contains(status)).unwrap_or(script)
}
