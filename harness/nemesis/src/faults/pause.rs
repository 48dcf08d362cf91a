//! `pause`: stopped nodes, which continue when the fault heals.

use std::sync::Arc;

use platform::{NodeId, PlatformError, ProcessState};

use super::on_nodes::{NodeAction, on_nodes, on_same};
use crate::context::FaultContext;
use crate::fault::{Fault, FaultKind};

/// SIGSTOP to whole nodes.
pub const PAUSE: FaultKind = FaultKind {
    name: "pause",
    about: "Stops nodes with SIGSTOP and continues them with SIGCONT when the fault heals. Finds \
            leaders that still trust their leadership after a pause, in reads and leases.",
    help: "\
How: SIGSTOP to every process of the node, from inside its pid namespace (platform loopback: to \
its process group); SIGCONT when the fault heals. The node's connections stay open, and the \
kernel still acknowledges packets.
Evidence: every process of the node is in state T; after the fault the same process runs.
Finds: defects under long garbage collections and migrations of virtual machines: leaders that do \
not notice that they were replaced, leases that expire unnoticed, and peers and clients that wait \
without a limit.
With --keep-quorum: at most a minority.",
    nodes_min: 1,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_nodes(Pause, cluster),
};

pub(super) fn on_same_node() -> Arc<dyn Fault> {
    on_same(Pause)
}

/// Stops a node, and continues it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pause;

impl NodeAction for Pause {
    const VERB: &'static str = "pause";
    const ACTED: &'static str = "stopped";
    const UNDONE: &'static str = "resumed as";
    const ENDS_AT_ONCE: bool = true;

    fn act(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError> {
        context.platform.process().pause(node)
    }

    fn has_acted(self, state: ProcessState) -> bool {
        matches!(state, ProcessState::Stopped { .. })
    }

    fn undo(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError> {
        context.platform.process().resume(node)
    }

    fn is_undone(self, before: i32, after: i32) -> bool {
        before == after
    }
}
