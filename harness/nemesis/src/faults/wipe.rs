//! `wipe`: nodes that lose their data, and return as new members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::{NodeId, PlatformError, ProcessState};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::roster::{Changes, Memberships, check_members_can_change};
use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// SIGKILL, and the data directory deleted.
pub const WIPE: FaultKind = FaultKind {
    name: "wipe",
    about: "Kills nodes and deletes their data; an operator then removes them and adds them again \
            as new members. Finds nodes that vote without remembering their votes.",
    help: "\
How: SIGKILL, and the data directory is emptied. `stays-away`: the node is not started until the \
fault heals. `comes-as-before`: the node is started at once without data, as the voter that it \
was, which a system must refuse; it runs for 2.5 s at least, so that it meets the others. When \
the fault heals, the node is stopped, its data is deleted once more, and it is removed from the \
members, started and added again. The fault ends when the node votes.
Evidence: the number of deleted bytes, and the leader's list of members before and after.
Always keeps a good copy: at most a minority of the nodes is wiped at a time, and only if a \
majority is left that no other fault holds.
Finds: nodes that vote again without remembering their votes, incomplete snapshots, and new \
members that count too early. With little data a new member receives the log; with \
--snapshot-entries 200 it receives a snapshot.
Needs the admin commands in [operators], and a platform on which all nodes know a node by the \
same address (not loopback). Needs --storage rocksdb.",
    nodes_min: 3,
    forgets: true,
    requirements: &[],
    variants: |_| {
        let selectors = [Selector::One, Selector::Leader, Selector::Minority];
        let of_selector = |selector| {
            [false, true].map(|as_before| Arc::new(Wipe { selector, as_before }) as Arc<dyn Fault>)
        };
        selectors.into_iter().flat_map(of_selector).collect()
    },
};

/// Time limit of one attempt to bring all wiped nodes back.
const RETURN_PATIENCE: Duration = Duration::from_secs(10);
/// Time for a node that restarts with its old identity to start and to meet the others. If it is stopped earlier, the
/// fault tests nothing more than `stays-away`.
const MEETING_TIME: Duration = Duration::from_millis(2_500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Wipe {
    selector: Selector,
    /// Whether the nodes start again at once, as if their data were still there.
    as_before: bool,
}

impl Fault for Wipe {
    fn variant(&self) -> String {
        let then = if self.as_before { "comes-as-before" } else { "stays-away" };
        format!("{}, {then}", self.selector.variant())
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::of_operator(self.selector.node_count(nodes))
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let replacement = Wipe { selector: self.selector.to_single_node(), as_before: false };
        if context.control.only_replaces_members() && *self != replacement {
            return replacement.install(context, rng, record);
        }
        let nodes = self.selector.select_and_hold("wipe", context, rng, record)?;
        check_members_can_change(context)?;
        record.parameters = json!({
            "selector": self.selector,
            "as_before": self.as_before,
            "nodes_left": context.nodes_left(nodes.len()),
        });
        context.check_quorum(nodes.len())?;
        let before = Memberships::before_taking(context, &nodes)?;
        let mut lost = BTreeMap::new();
        let mut problems = Vec::new();
        record.installed_time = Some(context.now());
        for &node in &nodes {
            match kill_and_wipe(context, node) {
                Ok(bytes) => drop(lost.insert(node, bytes)),
                Err(error) => problems.push(format!("wipe {node}: {error}")),
            }
        }
        if self.as_before {
            for &node in &nodes {
                match context.control.restart(node) {
                    Ok(ProcessState::Running { .. } | ProcessState::Gone { .. }) => {}
                    Ok(state) => problems.push(format!("{node} is {state:?}")),
                    Err(error) => problems.push(format!("cannot start {node}: {error}")),
                }
            }
        }
        let evidence = json!({ "bytes_lost": lost, "members_before": before });
        let seen = if problems.is_empty() {
            let lost = lost.iter().map(|(node, bytes)| format!("{node} lost {bytes} bytes"));
            Observation::Confirmed { evidence, summary: lost.collect::<Vec<_>>().join(", ") }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        };
        let runs_until = self.as_before.then(|| Instant::now() + MEETING_TIME);
        Ok(Installed::new(Wiped { runs_until, ..Wiped::new(nodes, before) }, seen, true))
    }
}

/// Kills a node and deletes its data. Returns the number of deleted bytes.
pub(super) fn kill_and_wipe(
    context: &FaultContext<'_>,
    node: NodeId,
) -> Result<u64, PlatformError> {
    context.platform.process().kill(node)?;
    context.control.wipe(node)
}

/// Nodes without their data.
pub(super) struct Wiped {
    nodes: Vec<NodeId>,
    /// Nodes that still have to be removed, emptied and started as new members.
    waiting: Vec<NodeId>,
    before: Memberships,
    /// The earliest time at which nodes that restarted with their old identity are stopped.
    runs_until: Option<Instant>,
}

impl Wiped {
    pub(super) fn new(nodes: Vec<NodeId>, before: Memberships) -> Wiped {
        Wiped { waiting: nodes.clone(), nodes, before, runs_until: None }
    }

    fn bring_back(&mut self, context: &FaultContext<'_>) -> Result<Value, String> {
        if let Some(time) = self.runs_until.take() {
            std::thread::sleep(time.saturating_duration_since(Instant::now()));
        }
        let mut changes = Changes::for_repair(context, RETURN_PATIENCE);
        while let Some(&node) = self.waiting.last() {
            let failed = |error: PlatformError| format!("cannot restart {node}: {error}");
            // Anything that the node wrote since then comes from a member without its votes.
            kill_and_wipe(context, node).map_err(failed)?;
            changes.remove(node, &self.before)?;
            if context.control.adds_before_start() {
                changes.add(node, &self.before)?;
                context.control.restart_joining(node).map_err(failed)?;
                // The node ends if it cannot reach the others, so the next attempt begins anew.
                changes.restore(node, &self.before)?;
            } else {
                context.control.restart_joining(node).map_err(failed)?;
            }
            self.waiting.pop();
        }
        for &node in &self.nodes {
            changes.restore(node, &self.before)?;
        }
        let after = Memberships::read(context.control.as_ref())?;
        Ok(json!({ "members_before": self.before, "members_after": after }))
    }
}

impl ActiveFault for Wiped {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(
        mut self: Box<Self>,
        context: &FaultContext<'_>,
        record: &mut FaultRecord,
    ) -> Observation {
        match self.bring_back(context) {
            Ok(evidence) => {
                record.healed_time = Some(context.now());
                let names: Vec<String> = self.nodes.iter().map(NodeId::to_string).collect();
                let summary = format!("{} removed, added, and voting again", names.join(", "));
                Observation::Confirmed { evidence, summary }
            }
            Err(reason) => Observation::Deferred { reason, fault: self },
        }
    }
}
