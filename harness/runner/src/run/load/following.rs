//! Clients that follow the leader, for systems whose other nodes take no operations.
//!
//! A worker moves between two operations, before the next one is recorded, so the history names the
//! node that was asked. Half of the workers move as soon as a newer leader is known. The others stay
//! with the old leader, because stale answers and lost writes come from there: until it refuses an operation
//! and no longer claims to lead. A worker without spares also leaves it after a timeout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use platform::NodeId;
use systems::{BoxFuture, Client, Completion, System};
use workloads::generator::Invocation;
use workloads::history::EventKind;
use workloads::workload::Workload;

use crate::run::nodes::cluster::Cluster;

/// The node of each worker.
pub struct LeaderFollowing {
    cluster: Arc<Cluster>,
    system: Arc<dyn System>,
    /// The workload of each worker.
    workloads: Vec<&'static Workload>,
    has_spares: Vec<bool>,
    first_leader: NodeId,
    /// The node of each worker's next operation.
    nodes: Mutex<Vec<NodeId>>,
    /// The node of each slot that was opened during the run.
    slots: Mutex<BTreeMap<usize, NodeId>>,
}

impl LeaderFollowing {
    /// All workers begin at the leader.
    pub(in crate::run) fn new(
        cluster: Arc<Cluster>,
        system: Arc<dyn System>,
        workloads: Vec<&'static Workload>,
        has_spares: Vec<bool>,
    ) -> LeaderFollowing {
        let first_leader =
            cluster.known_leaders().last().copied().unwrap_or(cluster.client_facing_nodes()[0]);
        let nodes = Mutex::new(vec![first_leader; workloads.len()]);
        LeaderFollowing {
            cluster,
            system,
            workloads,
            has_spares,
            first_leader,
            nodes,
            slots: Mutex::default(),
        }
    }

    /// The workers that move as soon as a newer leader is known.
    pub(crate) fn eager_workers(&self) -> impl Iterator<Item = usize> {
        (0..self.workloads.len()).filter(|worker| is_eager(*worker))
    }

    /// The node of each worker's next operation. Workers with extra clients need not wait for a completion to move.
    pub fn nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.nodes.lock();
        if let Some(newest) = self.cluster.known_leaders().pop() {
            self.eager_workers()
                .filter(|it| self.has_spares[*it])
                .for_each(|it| nodes[it] = newest);
        }
        nodes.clone()
    }

    /// The node that the client of a slot talks to.
    pub fn node(&self, slot: usize) -> NodeId {
        self.slots.lock().get(&slot).copied().unwrap_or(self.first_leader)
    }

    /// Lets a slot use the node of its worker, from the next time that it opens.
    pub(crate) fn assign(&self, slot: usize) {
        let node = self.nodes.lock()[slot % self.workloads.len()];
        self.slots.lock().insert(slot, node);
    }

    /// Chooses the next node of a worker, after an operation of this slot.
    pub fn record_completion(&self, slot: usize, outcome: EventKind) {
        let worker = slot % self.workloads.len();
        let leaders = self.cluster.known_leaders();
        let asked = self.node(slot);
        let node = &mut self.nodes.lock()[worker];
        // With spares a timeout holds nothing up, so it is no reason to leave a leader.
        let outcome = match outcome {
            EventKind::Info if self.has_spares[worker] => EventKind::Fail,
            outcome => outcome,
        };
        if asked == *node {
            *node = next_node(*node, is_eager(worker), outcome, &leaders);
        }
    }

    pub(in crate::run) fn client(self: &Arc<Self>, slot: usize) -> Box<dyn Client> {
        let node = self.node(slot);
        Box::new(Follower { following: self.clone(), slot, node, client: self.connect(slot, node) })
    }

    fn connect(&self, slot: usize, node: NodeId) -> Box<dyn Client> {
        let workload = self.workloads[slot % self.workloads.len()];
        self.system.workload_client(node, self.cluster.address(node), workload)
    }
}

fn is_eager(worker: usize) -> bool {
    worker % 2 == 1
}

/// `leaders` are the nodes that believe that they lead, the newest last.
fn next_node(node: NodeId, is_eager: bool, outcome: EventKind, leaders: &[NodeId]) -> NodeId {
    // A leader also refuses operations, such as a `cas` that finds another value.
    let is_served =
        outcome == EventKind::Ok || (outcome == EventKind::Fail && leaders.contains(&node));
    match leaders.last() {
        Some(&newest) if is_eager || !is_served => newest,
        _ => node,
    }
}

struct Follower {
    following: Arc<LeaderFollowing>,
    slot: usize,
    node: NodeId,
    client: Box<dyn Client>,
}

impl Client for Follower {
    fn open(&mut self) -> BoxFuture<'_, Result<(), String>> {
        let node = self.following.node(self.slot);
        if node != self.node {
            self.node = node;
            self.client = self.following.connect(self.slot, node);
        }
        self.client.open()
    }

    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        self.client.invoke(invocation, timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_workers_stay_with_an_old_leader_while_it_answers() {
        let [old, new] = [NodeId(1), NodeId(2)];
        let outcomes = [EventKind::Ok, EventKind::Fail, EventKind::Info];
        let next = |is_eager, leaders| outcomes.map(|kind| next_node(old, is_eager, kind, leaders));
        let both = [old, new];
        assert_eq!(next(false, &both), [old, old, new]);
        assert_eq!(next(false, &both[1..]), [old, new, new]);
        assert_eq!(next(true, &both), [new; 3]);
        assert_eq!(next(true, &[]), [old; 3]);
    }
}
