//! The resources that the processes of one node use.

use std::path::Path;

use parking_lot::Mutex;
use resources::{CpuMeter, Used};

use super::tree::Tree;

const PROC: &str = "/proc";

/// Measures the resources of one node. It has a lock of its own, because a node's slot may be locked for seconds.
#[derive(Debug, Default)]
pub(super) struct Meter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The pid of the node's stub. `None` while the node is down.
    stub: Option<i32>,
    cpu: CpuMeter,
}

impl Meter {
    pub(super) fn start(&self, stub: i32) {
        let mut state = self.0.lock();
        state.stub = Some(stub);
        state.cpu.restart();
    }

    /// Reads the CPU time for the last time, before the node is killed or its stub is reaped.
    pub(super) fn stop(&self) {
        let mut state = self.0.lock();
        if let Some(stub) = state.stub.take()
            && let Ok(tree) = Tree::read()
        {
            state.cpu.update(Path::new(PROC), &tree.with_descendants(stub));
        }
    }

    pub(super) fn sample(&self, tree: &Tree) -> Used {
        let mut state = self.0.lock();
        let pids = state.stub.map(|stub| tree.with_descendants(stub)).unwrap_or_default();
        let cpu = state.cpu.update(Path::new(PROC), &pids);
        // Reading the memory can wait for a stuck disk.
        drop(state);
        // The stub reaps processes of the node, but its memory is that of the harness.
        Used { cpu, ..resources::held_by(Path::new(PROC), pids.get(1..).unwrap_or_default()) }
    }
}
