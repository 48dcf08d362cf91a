//! The nodes that faults hold. No other fault may touch a node while it is held.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{Mutex, MutexGuard};
use platform::NodeId;

/// The held nodes, by the index of their fault in the plan.
#[derive(Debug, Default)]
pub(crate) struct Holds(Mutex<BTreeMap<usize, Vec<NodeId>>>);

impl Holds {
    pub(crate) fn by_others(&self, fault: usize) -> BTreeSet<NodeId> {
        others(&self.lock(), fault)
    }

    /// The other faults that hold nodes.
    pub(crate) fn other_holders(&self, fault: usize) -> Vec<usize> {
        self.lock().keys().copied().filter(|holder| *holder != fault).collect()
    }

    /// Lets a fault choose its nodes, given those that others hold. No other fault chooses meanwhile.
    pub(crate) fn take(
        &self,
        fault: usize,
        choose: impl FnOnce(&BTreeSet<NodeId>) -> Result<Vec<NodeId>, String>,
    ) -> Result<Vec<NodeId>, String> {
        let mut holds = self.lock();
        let chosen = choose(&others(&holds, fault))?;
        holds.insert(fault, chosen.clone());
        Ok(chosen)
    }

    pub(crate) fn set(&self, fault: usize, nodes: &[NodeId]) {
        self.lock().insert(fault, nodes.to_vec());
    }

    pub(crate) fn release(&self, fault: usize) {
        self.lock().remove(&fault);
    }

    /// Acts on each of these nodes that is free. No fault takes one meanwhile.
    pub(crate) fn for_each_free(&self, nodes: &[NodeId], act: impl FnMut(NodeId)) {
        let holds = self.lock();
        let is_free = |node: &NodeId| !holds.values().flatten().any(|held| held == node);
        nodes.iter().copied().filter(is_free).for_each(act);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, Vec<NodeId>>> {
        self.0.lock()
    }
}

fn others(holds: &BTreeMap<usize, Vec<NodeId>>, fault: usize) -> BTreeSet<NodeId> {
    let others = holds.iter().filter(|(holder, _)| **holder != fault);
    others.flat_map(|(_, nodes)| nodes).copied().collect()
}
