//! The nodes that faults hold. No other fault may touch a node while it is held, but some may
//! take one over from a pause.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{Mutex, MutexGuard};
use platform::NodeId;

#[derive(Debug, Default)]
pub(crate) struct Holds {
    /// The held nodes, by the index of their fault in the plan.
    nodes: Mutex<BTreeMap<usize, Vec<NodeId>>>,
    /// The faults that are event-triggered pauses.
    stalls: Mutex<BTreeSet<usize>>,
    /// For each fault, those of its nodes that another one has taken over.
    taken_over: Mutex<BTreeMap<usize, BTreeSet<NodeId>>>,
}

impl Holds {
    pub(crate) fn by_others(&self, fault: usize) -> BTreeSet<NodeId> {
        others(&self.lock(), fault)
    }

    /// The other faults that hold nodes.
    pub(crate) fn other_holders(&self, fault: usize) -> Vec<usize> {
        self.lock().keys().copied().filter(|holder| *holder != fault).collect()
    }

    /// Lets a fault choose its nodes, given those that others hold. No other fault chooses meanwhile.
    pub(crate) fn choose_and_hold(
        &self,
        fault: usize,
        choose: impl FnOnce(&BTreeSet<NodeId>) -> Result<Vec<NodeId>, String>,
    ) -> Result<Vec<NodeId>, String> {
        self.take_over(fault, |_| false, choose)
    }

    /// Like `take`, but the nodes of the faults that `yields` accepts count as free.
    pub(crate) fn take_over(
        &self,
        fault: usize,
        yields: impl Fn(usize) -> bool,
        choose: impl FnOnce(&BTreeSet<NodeId>) -> Result<Vec<NodeId>, String>,
    ) -> Result<Vec<NodeId>, String> {
        let mut holds = self.lock();
        let (yielding, firm): (BTreeMap<_, _>, BTreeMap<_, _>) =
            holds.clone().into_iter().partition(|(holder, _)| yields(*holder));
        let chosen = choose(&others(&firm, fault))?;
        for holder in yielding.into_keys() {
            self.taken_over.lock().entry(holder).or_default().extend(&chosen);
        }
        holds.insert(fault, chosen.clone());
        Ok(chosen)
    }

    pub(crate) fn was_taken_over(&self, fault: usize, node: NodeId) -> bool {
        self.taken_over.lock().get(&fault).is_some_and(|nodes| nodes.contains(&node))
    }

    /// Records that a fault is an event-triggered pause.
    pub(crate) fn note_stall(&self, fault: usize) {
        self.stalls.lock().insert(fault);
    }

    pub(crate) fn is_stall(&self, fault: usize) -> bool {
        self.stalls.lock().contains(&fault)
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
        self.nodes.lock()
    }
}

fn others(holds: &BTreeMap<usize, Vec<NodeId>>, fault: usize) -> BTreeSet<NodeId> {
    let others = holds.iter().filter(|(holder, _)| **holder != fault);
    others.flat_map(|(_, nodes)| nodes).copied().collect()
}
