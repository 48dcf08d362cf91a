//! The resources that the nodes of a run use, measured from outside. The harness takes the samples of a real run, and
//! the tracer takes those of a simulated run, where no program notices them.
//!
//! The file is stable, but this crate is no part of the stable API.

#[cfg(target_os = "linux")]
mod data;
#[cfg(target_os = "linux")]
pub mod limits;
#[cfg(target_os = "linux")]
mod processes;
#[cfg(target_os = "linux")]
mod redirects;
#[cfg(target_os = "linux")]
mod seen_part;

use std::collections::BTreeMap;

use record::NodeId;
use serde::{Deserialize, Serialize};

#[cfg(target_os = "linux")]
pub use self::{
    data::DataMeter,
    processes::{CpuMeter, held_by},
    redirects::{EarlierOutput, Redirects},
};

/// The file of a run that has a [`Sample`] in each line.
pub const FILE: &str = "resources.jsonl";

/// All nodes at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// Nanoseconds since the load began.
    pub time: u64,
    /// The nodes that have been started.
    pub nodes: BTreeMap<NodeId, Used>,
}

/// One node with all its processes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Used {
    /// Nanoseconds on a core since its first start.
    pub cpu: u64,
    /// Whether a process ignores SIGCHLD, so that `cpu` may lack its short-lived children.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lack_children: bool,
    /// Bytes of anonymous, shared and swapped memory.
    pub memory: u64,
    /// Open descriptors.
    pub files: u64,
    /// Threads.
    pub threads: u64,
    /// Bytes in its data directory.
    pub data: u64,
    /// None in a real run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub io: Option<Io>,
}

/// The counts of a simulated node since its first start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Io {
    /// Syncs of any kind, and synchronous writes.
    pub syncs: u64,
    /// Bytes that it wrote to files other than its stdout and stderr.
    pub written: u64,
    /// Segments and datagrams to other nodes and to clients.
    pub messages: u64,
    /// The bytes in those messages.
    pub sent: u64,
}

/// The time of the sample after a sample at `time`: the next whole second. After 1,000 s the pauses
/// grow, so that a run of a month has fewer than 10,000 samples.
pub fn next_sample(time: u64) -> u64 {
    const SECOND: u64 = 1_000_000_000;
    let seconds = time / SECOND;
    (seconds + 1 + seconds / 1_000) * SECOND
}
