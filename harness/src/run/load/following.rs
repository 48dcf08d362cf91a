//! Clients that follow the leader, for systems whose other nodes take no operations.
//!
//! A worker moves between two operations, before the next one is recorded, so the history names the
//! node that was asked. Half of the workers move as soon as a newer leader is known. The others stay
//! until an operation does not succeed, because stale answers and lost writes come from an old leader.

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
pub(crate) struct Following {
    cluster: Arc<Cluster>,
    system: Arc<dyn System>,
    /// The workload of each worker.
    workloads: Vec<&'static Workload>,
    nodes: Mutex<Vec<NodeId>>,
}

impl Following {
    /// All workers begin at the leader.
    pub(in crate::run) fn new(
        cluster: Arc<Cluster>,
        system: Arc<dyn System>,
        workloads: Vec<&'static Workload>,
    ) -> Following {
        let leader = cluster.known_leaders().last().copied().unwrap_or(cluster.served()[0]);
        Following { cluster, system, nodes: Mutex::new(vec![leader; workloads.len()]), workloads }
    }

    /// The node of a worker's next operation.
    pub(crate) fn node(&self, worker: usize) -> NodeId {
        self.nodes.lock()[worker]
    }

    /// Chooses the next node of a worker whose operation has completed.
    pub(crate) fn completed(&self, worker: usize, outcome: EventKind) {
        let leaders = self.cluster.known_leaders();
        let node = &mut self.nodes.lock()[worker];
        *node = next_node(*node, worker % 2 == 1, outcome, &leaders);
    }

    pub(in crate::run) fn client(self: &Arc<Self>, worker: usize) -> Box<dyn Client> {
        let node = self.node(worker);
        Box::new(Follower {
            following: self.clone(),
            worker,
            node,
            client: self.connect(worker, node),
        })
    }

    fn connect(&self, worker: usize, node: NodeId) -> Box<dyn Client> {
        self.system.workload_client(node, self.cluster.address(node), self.workloads[worker])
    }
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
    following: Arc<Following>,
    worker: usize,
    node: NodeId,
    client: Box<dyn Client>,
}

impl Client for Follower {
    fn open(&mut self) -> BoxFuture<'_, Result<(), String>> {
        let node = self.following.node(self.worker);
        if node != self.node {
            self.node = node;
            self.client = self.following.connect(self.worker, node);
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
