//! `kill`: killed nodes, started again when the fault heals.

use std::sync::Arc;

use platform::{NodeId, PlatformError, ProcessState};

use super::on_nodes::{NodeAction, on_nodes, on_same};
use crate::context::FaultContext;
use crate::fault::{Fault, FaultKind};

/// SIGKILL to whole nodes.
pub const KILL: FaultKind = FaultKind {
    name: "kill",
    about: "Sends SIGKILL to one node, the leader, a minority, a majority or all nodes, and starts \
            them again when the fault heals. Finds writes that were acknowledged before they reached \
            a file.",
    help: "\
How: SIGKILL to the first process of the node's pid namespace, which also kills all processes \
that the node started (platform loopback: to its process group). When the fault heals, the node \
is started again on its old data.
Storms: in a simulated run, `kill storm, 1s` crashes nodes right after their votes; see \
docs/reference/faults.md#election-storms.
Evidence: the process is gone; after the fault the node runs under another process id.
Finds: data that was acknowledged before it was written to a file, state that does not survive a \
restart, and forgotten sessions and votes. Written data survives even without fsync, because the \
kernel keeps running; use power-loss to test fsync.
With --keep-quorum: at most a minority. Needs --storage rocksdb.",
    nodes_min: 1,
    forgets: true,
    requirements: &[],
    variants: |cluster| on_nodes(Kill, cluster),
};

pub(super) fn on_same_node() -> Arc<dyn Fault> {
    on_same(Kill)
}

#[derive(Debug, Clone, Copy)]
struct Kill;

impl NodeAction for Kill {
    const VERB: &'static str = "kill";
    const ACTED: &'static str = "gone";
    const UNDONE: &'static str = "started again as";

    fn act(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError> {
        context.platform.process().kill(node)
    }

    fn has_acted(self, state: ProcessState) -> bool {
        matches!(state, ProcessState::Gone { .. })
    }

    fn undo(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError> {
        context.control.restart(node)
    }

    fn is_undone(self, before: i32, after: i32) -> bool {
        before != after
    }
}
