//! Faults of whole nodes, such as kill or pause: act on each process and undo that, and check the process before and
//! after.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use platform::{NodeId, PlatformError, ProcessState};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// An action on a node.
pub(super) trait NodeAction: fmt::Debug + Clone + Copy + Send + Sync + 'static {
    /// The action as a verb: `kill`.
    const VERB: &'static str;
    /// The state of the node after the action: `gone`.
    const ACTED: &'static str;
    /// The result of undoing it: `started again as`.
    const UNDONE: &'static str;
    /// Whether a node runs again before [`NodeAction::undo`] returns.
    const ENDS_AT_ONCE: bool = false;

    /// Performs the action. Returns the state of the process afterwards.
    fn act(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError>;

    /// Whether this state confirms the action.
    fn has_acted(self, state: ProcessState) -> bool;

    /// Undoes the action. Returns the state of the process afterwards.
    fn undo(self, node: NodeId, context: &FaultContext<'_>) -> Result<ProcessState, PlatformError>;

    /// Whether the process ids before the fault and after the heal confirm that the action was
    /// undone.
    fn is_undone(self, before: i32, after: i32) -> bool;
}

/// A planned action on nodes.
#[derive(Debug)]
struct OnNodes<A> {
    action: A,
    selector: Selector,
}

/// One variant for each selector that makes sense for this cluster.
pub(super) fn on_nodes<A: NodeAction>(action: A, cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let of_selector = |selector| Arc::new(OnNodes { action, selector }) as Arc<dyn Fault>;
    Selector::variants(cluster).into_iter().map(of_selector).collect()
}

/// The variant for the node that the previous step has hit.
pub(super) fn on_same<A: NodeAction>(action: A) -> Arc<dyn Fault> {
    Arc::new(OnNodes { action, selector: Selector::Same })
}

impl<A: NodeAction> Fault for OnNodes<A> {
    fn variant(&self) -> String {
        self.selector.variant().to_owned()
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::holding(self.selector.node_count(nodes))
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let chosen = self.selector.select_and_hold(A::VERB, context, rng, record)?;
        let quorum_left = context.leaves_quorum(chosen.len());
        let left = context.nodes_left(chosen.len());
        record.parameters = json!({ "selector": self.selector, "nodes_left": left });
        let mut before = BTreeMap::new();
        let mut states = BTreeMap::new();
        let mut problems = Vec::new();
        let began = Instant::now();
        // All at once, so that no node sees another one go first.
        let results = each_at_once(&chosen, |node| {
            let pid = match context.platform.process().state(node) {
                ProcessState::Running { pid } => pid,
                ProcessState::Stopped { pid }
                    if self.selector == Selector::Same || !context.named.is_empty() =>
                {
                    pid
                }
                ProcessState::Stopped { .. } | ProcessState::Gone { .. } => return None,
            };
            Some((pid, self.action.act(node, context)))
        });
        record.parameters["within_ms"] = json!(began.elapsed().as_millis() as u64);
        for (node, result) in results {
            let Some((pid, result)) = result else {
                problems.push(format!("{node} was not running"));
                continue;
            };
            // A call that failed may have acted all the same, so the heal must undo it.
            before.insert(node, pid);
            match result {
                Ok(state) if self.action.has_acted(state) => {
                    states.insert(node.to_string(), json!({ "before": pid, "after": state }));
                }
                Ok(state) => problems.push(format!("{node} is {state:?}")),
                Err(error) => problems.push(format!("{node}: {error}")),
            }
        }
        let evidence: Value = json!(states);
        if before.is_empty() {
            return Err(Skipped::new(problems.join("; ")));
        }
        record.installed_time = Some(context.now());
        let seen = if problems.is_empty() {
            let pids: Vec<String> =
                before.iter().map(|(node, pid)| format!("{node} (pid {pid})")).collect();
            let summary = format!("{} seen to be {}", pids.join(", "), A::ACTED);
            Observation::Confirmed { evidence, summary }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        };
        let nodes = before.keys().copied().collect();
        let fault = ActiveOnNodes { action: self.action, before, nodes };
        Ok(Installed::new(fault, seen, quorum_left))
    }
}

/// Calls a function for all nodes at the same time. Leaves out a node for which it panicked.
pub(super) fn each_at_once<T: Send>(
    nodes: &[NodeId],
    what: impl Fn(NodeId) -> T + Sync,
) -> Vec<(NodeId, T)> {
    std::thread::scope(|scope| {
        let what = &what;
        let threads: Vec<_> =
            nodes.iter().map(|&node| (node, scope.spawn(move || what(node)))).collect();
        let join = |(node, thread): (NodeId, std::thread::ScopedJoinHandle<'_, T>)| {
            Some((node, thread.join().ok()?))
        };
        threads.into_iter().filter_map(join).collect()
    })
}

/// Nodes on which the action is in force.
struct ActiveOnNodes<A> {
    action: A,
    /// The process id that each node had.
    before: BTreeMap<NodeId, i32>,
    nodes: Vec<NodeId>,
}

impl<A: NodeAction> ActiveFault for ActiveOnNodes<A> {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let mut states = BTreeMap::new();
        let mut problems = Vec::new();
        let mut pids = Vec::new();
        let began = context.now();
        let undone = each_at_once(&self.nodes, |node| self.action.undo(node, context));
        for (node, result) in undone {
            let before = self.before[&node];
            match result {
                _ if context.holds.was_taken_over(context.index, node) => {
                    pids.push(format!("{node} (which another fault has ended)"));
                }
                Ok(ProcessState::Running { pid }) if self.action.is_undone(before, pid) => {
                    pids.push(format!("{node} (pid {pid})"));
                    states.insert(node.to_string(), json!({ "before": before, "after": pid }));
                }
                Ok(state) => problems.push(format!("{node} is {state:?}")),
                Err(error) => {
                    let reason = format!("cannot restart {node}: {error}");
                    record.heal_failure = Some(reason.clone());
                    problems.push(reason);
                }
            }
        }
        record.healed_time = Some(if A::ENDS_AT_ONCE { began } else { context.now() });
        let evidence = json!(states);
        if problems.is_empty() {
            Observation::Confirmed {
                evidence,
                summary: format!("{} {}", A::UNDONE, pids.join(", ")),
            }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        }
    }
}
