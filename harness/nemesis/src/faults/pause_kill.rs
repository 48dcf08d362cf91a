//! `pause-kill`: stopped nodes that are killed before they continue.

use platform::{NodeId, PlatformError, ProcessState};

use super::on_nodes::{NodeAction, on_nodes};
use super::pause::Pause;
use crate::context::FaultContext;
use crate::fault::FaultKind;

/// SIGSTOP, followed by SIGKILL instead of SIGCONT.
pub(crate) const PAUSE_KILL: FaultKind = FaultKind {
    name: "pause-kill",
    about: "Stops nodes with SIGSTOP, kills them while they are stopped, and starts them again. \
            Finds nodes that come back with the beliefs of an old term.",
    help: "\
How: SIGSTOP to every process of the node. When the fault heals, another node has been the leader \
for long; then SIGKILL to the stopped node, and a start on its old data.
Evidence: every process of the node is in state T; later it is gone, and the node runs under \
another process id.
Finds: differences between the node's memory and its disk at an arbitrary moment; and state of an \
old term that a node trusts when it starts: entries that no other node has, a vote, or a commit \
index.
With --keep-quorum: at most a minority. Needs --storage rocksdb.",
    nodes_min: 1,
    forgets: true,
    requirements: &[],
    variants: |cluster| on_nodes(PauseKill, cluster),
};

#[derive(Debug, Clone, Copy)]
struct PauseKill;

impl NodeAction for PauseKill {
    const VERB: &'static str = "pause-kill";
    const ACTED: &'static str = Pause::ACTED;
    const UNDONE: &'static str = "killed while stopped, and started again as";

    fn act(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError> {
        Pause.act(node, context)
    }

    fn has_acted(self, state: ProcessState) -> bool {
        Pause.has_acted(state)
    }

    fn undo(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError> {
        match context.platform.process().kill(node)? {
            ProcessState::Gone { .. } => context.control.restart(node),
            state => Ok(state),
        }
    }

    fn is_undone(self, before: i32, after: i32) -> bool {
        before != after
    }
}
