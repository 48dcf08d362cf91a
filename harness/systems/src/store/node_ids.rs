//! The ids by which the store knows the nodes of a run.
//!
//! A node begins with its own number as its id. Each time it is replaced under a new id, that grows
//! by [`GENERATION`]. A command line has the ids of the time at which its node joined.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};
use platform::NodeId;

/// Greater than the number of any node.
const GENERATION: u64 = 100_000;

/// The ids that differ from the numbers of their nodes.
type Changed = BTreeMap<NodeId, u64>;

/// The current ids, and those in each command line.
#[derive(Debug, Default)]
pub(crate) struct NodeIds(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    current: Changed,
    at_join: BTreeMap<NodeId, Changed>,
}

impl NodeIds {
    pub(super) fn current(&self, node: NodeId) -> u64 {
        self.lock().current.get(&node).copied().unwrap_or(node.0.into())
    }

    /// The id of `peer` in the command line of `node`.
    pub(super) fn known_to(&self, node: NodeId, peer: NodeId) -> u64 {
        let state = self.lock();
        state.at_join.get(&node).and_then(|ids| ids.get(&peer)).copied().unwrap_or(peer.0.into())
    }

    pub(super) fn renumber(&self, node: NodeId) {
        *self.lock().current.entry(node).or_insert(node.0.into()) += GENERATION;
    }

    /// Puts the current ids into the command line of a node.
    pub(super) fn adopt_current_ids(&self, node: NodeId) {
        let mut state = self.lock();
        let current = state.current.clone();
        state.at_join.insert(node, current);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

/// The node that has or had this id.
pub(super) fn node_of(id: u64) -> Option<NodeId> {
    u16::try_from(id % GENERATION).ok().map(NodeId)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_id_is_only_in_the_command_lines_of_nodes_that_join_afterwards() {
        let ids = NodeIds::default();
        let [one, two, three] = [1, 2, 3].map(NodeId);
        ids.adopt_current_ids(three);
        ids.renumber(two);
        ids.adopt_current_ids(two);
        assert_eq!([one, two, three].map(|node| ids.known_to(node, two)), [2, 100_002, 2]);
        assert_eq!((ids.current(one), node_of(ids.current(two))), (1, Some(two)));
        ids.adopt_current_ids(three);
        assert_eq!(ids.known_to(three, two), 100_002);
    }
}
