//! The journal of a run's nodes, `node-events.jsonl`: starts, exits, pauses and disk faults, one on each line.
//!
//! The cluster appends an event as soon as it knows of it, so a run that was killed has the same journal, only
//! shorter. An event is an observation; `run::logs::node_failures` decides which exits are failures.

use record::NodeId;
use serde::{Deserialize, Serialize};
use stacks::Stack;

pub const FILE: &str = "node-events.jsonl";

/// One thing that happened to a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeEvent {
    pub node: NodeId,
    /// Nanoseconds since the run began; `None` while the cluster first starts. A real run notices an exit up to
    /// 50 ms late, but before the next fault begins.
    pub time: Option<u64>,
    /// The length of the node's log in bytes, which tells the lines before the event from those after it.
    pub log_length: u64,
    #[serde(flatten)]
    pub change: Change,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Change {
    Started,
    Exited(Exit),
    /// Another process of the node has died of a crash signal, or a server behind its start script has exited with an error.
    ChildDied {
        program: String,
        exit: Exit,
    },
    Paused,
    Resumed,
    /// The harness has ended the current process, or a fault allows the process to end.
    ExitAllowed,
    /// The harness has asked the node to stop, and has killed it because it still ran after this time.
    HungAtStop {
        seconds: u64,
    },
    /// The node's data was deleted.
    Wiped,
    /// The next start is that of a new member of the old cluster.
    Joining,
    DiskFaultBegan,
    /// The disk fault makes system calls fail with this error.
    DiskFails {
        errno: i32,
    },
    /// The disk fault damages or removes a file of the node.
    FileDamaged,
    DiskFaultEnded,
    /// The process runs on after its disk has failed. It may still give up: RocksDB, for example, keeps the error
    /// of a flush and returns it for the next write.
    OutlivedDiskFault,
    /// The first fault of the run began. Recorded for one node, and only if a service has a restart policy.
    FirstFault,
    /// A fault that waited for an event has struck, at some time before. Recorded like `FirstFault`.
    TriggeredFault,
    /// The first fault began that may damage the files of any node. Damage travels, for example in a snapshot.
    DamagePossible,
    /// The node wrote this part of its log while the cluster served and no fault had begun.
    QuietPart {
        from: u64,
        to: u64,
    },
    /// The run is over, and the harness stops the node.
    Stopping,
}

/// The end of a process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Exit {
    /// The exit code, or 128 + signal.
    pub status: i32,
    /// What the adapter file says about this status.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declared: Vec<DeclaredExit>,
    /// The stack of the thread that got a crash signal, if the process was traced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<Stack>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DeclaredExit {
    /// A node may exit like this at any time.
    Expected,
    /// A node exits like this when it gives up on a failed disk.
    AfterDiskFault,
    /// A node exits like this when it is asked to stop.
    Shutdown,
    /// The node's service has finished its job, or its restart policy starts it again.
    ByPolicy,
}

impl Exit {
    pub fn is_declared(&self, declared: DeclaredExit) -> bool {
        self.declared.contains(&declared)
    }

    /// The signal, such as `SIGSEGV`, or else the exit code, such as `status 3`.
    pub fn name(&self) -> String {
        let signal = nix::sys::signal::Signal::try_from(self.status - 128);
        signal.map_or_else(|_| format!("status {}", self.status), |signal| signal.to_string())
    }

    /// Whether the status stands for a signal. `exit(-1)` gives 255.
    pub fn is_by_signal(&self) -> bool {
        nix::sys::signal::Signal::try_from(self.status - 128).is_ok()
    }

    pub fn is_by_sigkill(&self) -> bool {
        self.status == 128 + nix::libc::SIGKILL
    }
}

/// The events of `node` in a `journal`.
pub fn of_node(journal: &[NodeEvent], node: NodeId) -> impl Iterator<Item = &NodeEvent> + Clone {
    journal.iter().filter(move |event| event.node == node)
}
