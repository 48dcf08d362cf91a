//! `power-loss`: nodes that are killed at once and lose everything that was not synced to disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use platform::disk::{LossReport, Unsynced};
use platform::{NodeId, PlatformError, ProcessState};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use workloads::plural::format_count;

use super::cut::links_of;
use super::on_disks::choose;
use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault, FaultKind, Requirement};
use crate::footprint::Footprint;
use crate::network::NetworkClaim;
use crate::record::FaultRecord;

/// A power loss of whole nodes.
pub const POWER_LOSS: FaultKind = FaultKind {
    name: "power-loss",
    about: "Cuts the power of one node, the leader, a minority, a majority or all nodes: they are \
            killed, and everything that was not synced to disk is lost or torn. Finds writes that \
            were acknowledged before they were durable.",
    help: "\
How: the data directory is on a file system of the harness (FUSE), which passes all operations on \
and records how to undo those that are not durable. The nodes are killed together, and their peers \
hear nothing of it. Then all of these operations are undone, and a new file system is mounted, as \
after a boot. In the variants `torn` a random part survives instead. --disk-model decides what is \
durable without a sync, and which parts may survive. When the fault heals, the nodes are started \
again.
Evidence: the process is gone, and a file that the harness wrote just before, without fsync, has \
its old content again when it is read through the mounted file system. The record and the report \
name the files and bytes that were lost.
Finds: a missing fsync (`--fsync off`, `--bug missing-fsync`) of a file or, after new files and \
renames, of a directory; and torn records that are read as complete ones.
With --keep-quorum: at most a minority. Needs --storage rocksdb, and FUSE (see `doctor`) or \
--world simulated, where it can also begin at an event (--step, `crash-points`).",
    nodes_min: 1,
    forgets: true,
    requirements: &[Requirement::Disk],
    variants,
};

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    of_selectors(&Selector::variants(cluster))
}

pub(super) fn on_same_node() -> Vec<Arc<dyn Fault>> {
    of_selectors(&[Selector::Same])
}

fn of_selectors(selectors: &[Selector]) -> Vec<Arc<dyn Fault>> {
    let lost = selectors.iter().map(|&selector| PlannedPowerLoss { selector, is_torn: false });
    let torn = selectors.iter().map(|&selector| PlannedPowerLoss { selector, is_torn: true });
    lost.chain(torn).map(|fault| Arc::new(fault) as Arc<dyn Fault>).collect()
}

/// A planned power loss.
#[derive(Debug)]
struct PlannedPowerLoss {
    selector: Selector,
    /// Whether a part of the unsynced data survives.
    is_torn: bool,
}

impl Fault for PlannedPowerLoss {
    fn variant(&self) -> String {
        let torn = if self.is_torn { ", torn" } else { "" };
        format!("{}{torn}", self.selector.variant())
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
        let what = if self.is_torn { "power loss, torn, of" } else { "power loss of" };
        let disks = choose(self.selector, what, context, rng, record)?;
        let chosen: Vec<NodeId> = disks.keys().copied().collect();
        record.parameters = json!({ "selector": self.selector, "torn": self.is_torn });
        let process = context.platform.process();
        let before: BTreeMap<NodeId, ProcessState> =
            chosen.iter().map(|&node| (node, process.state(node))).collect();
        let (claim, silence) = silence(&chosen, context);
        let killed: Vec<(NodeId, Result<ProcessState, PlatformError>)> =
            std::thread::scope(|scope| {
                let kills: Vec<_> = chosen
                    .iter()
                    .map(|&node| (node, scope.spawn(move || process.power_off(node))))
                    .collect();
                let join = |(node, kill): (NodeId, std::thread::ScopedJoinHandle<'_, _>)| {
                    (node, kill.join().expect("a kill does not panic"))
                };
                kills.into_iter().map(join).collect()
            });
        record.installed_time = Some(context.now());
        let mut active = PoweredOff { before, broken: BTreeMap::new(), nodes: chosen, claim };
        let mut evidence = BTreeMap::new();
        let mut lost = 0;
        let mut reports = Vec::new();
        for (node, killed) in killed {
            let unsynced = if self.is_torn { Unsynced::Torn(rng.random()) } else { Unsynced::Lost };
            let loss = killed.and_then(|state| Ok((state, disks[&node].lose_power(unsynced)?)));
            match loss {
                Ok((state @ ProcessState::Gone { .. }, loss)) => {
                    lost += loss.writes_lost + loss.names_lost;
                    let before = active.before[&node];
                    let report = disks[&node].last_loss();
                    let seen =
                        json!({ "before": before, "after": state, "lost": loss, "disk": report });
                    reports.extend(report);
                    evidence.insert(node.to_string(), seen);
                }
                Ok((state, _)) => drop(active.broken.insert(node, format!("{node} is {state:?}"))),
                Err(error) => drop(active.broken.insert(node, format!("{node}: {error}"))),
            }
        }
        let evidence: Value = json!(evidence);
        let seen = if active.broken.is_empty() {
            let names: Vec<String> = active.nodes.iter().map(NodeId::to_string).collect();
            let summary = format!(
                "{} seen to be gone, {}{silence}",
                names.join(", "),
                describe_losses(lost, &reports)
            );
            Observation::Confirmed { evidence, summary }
        } else {
            Observation::Unconfirmed { reason: active.problems(), evidence }
        };
        let quorum_left = context.leaves_quorum(active.nodes.len());
        Ok(Installed::new(active, seen, quorum_left))
    }
}

/// Cuts the links of nodes that are about to be killed, unless the platform silences them itself.
/// Also returns a remark if that has failed.
fn silence(nodes: &[NodeId], context: &FaultContext<'_>) -> (NetworkClaim, String) {
    let claim = context.network.claim();
    if context.platform.process().powers_off_silently() {
        return (claim, String::new());
    }
    let links = nodes.iter().flat_map(|&node| links_of(node, context.nodes)).collect();
    let failure = claim.cut(&links).err();
    let remark = failure.map(|error| format!("; their peers saw the connections close: {error}"));
    (claim, remark.unwrap_or_default())
}

/// The losses of some disks in words, with the file that lost most.
pub(crate) fn describe_losses(changes: u64, reports: &[LossReport]) -> String {
    let files = || reports.iter().flat_map(|report| &report.files);
    let mut text = format!("{} lost", format_count(changes, "unsynchronised change"));
    if let Some(file) = files().max_by_key(|file| file.unsynced.bytes)
        && file.unsynced.bytes > 0
    {
        text +=
            &format!(", such as {} of {}", format_count(file.unsynced.bytes, "byte"), file.path);
    }
    if let Some(file) = files().find(|file| file.dropped.bytes > 0) {
        let bytes = format_count(file.dropped.bytes, "byte");
        text += &format!(", and {bytes} of {} that a failed fsync had dropped", file.path);
    }
    text
}

/// Nodes without power.
struct PoweredOff {
    before: BTreeMap<NodeId, ProcessState>,
    /// Nodes whose disk is in a state that no power loss leaves, with the reason.
    broken: BTreeMap<NodeId, String>,
    nodes: Vec<NodeId>,
    /// The cut that keeps their kernels from closing connections.
    claim: NetworkClaim,
}

impl PoweredOff {
    fn problems(&self) -> String {
        self.broken.values().cloned().collect::<Vec<_>>().join("; ")
    }
}

impl ActiveFault for PoweredOff {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let mut states = BTreeMap::new();
        let mut problems = Vec::new();
        if let Err(error) = self.claim.release() {
            let reason = format!("cannot connect the nodes again: {error}");
            record.heal_failure = Some(reason.clone());
            problems.push(reason);
        }
        for (&node, before) in &self.before {
            // On such a disk the node might misbehave in a way that no power loss causes.
            if let Some(reason) = self.broken.get(&node) {
                record.heal_failure = Some(format!("cannot restart {node}: {reason}"));
                continue;
            }
            match context.control.restart(node) {
                Ok(state @ ProcessState::Running { .. }) if state != *before => {
                    states.insert(node.to_string(), json!({ "before": before, "after": state }));
                }
                Ok(state) => problems.push(format!("{node} is {state:?}")),
                Err(error) => {
                    let reason = format!("cannot restart {node}: {error}");
                    record.heal_failure = Some(reason.clone());
                    problems.push(reason);
                }
            }
        }
        record.healed_time = Some(context.now());
        let names: Vec<String> = states.keys().cloned().collect();
        let evidence = json!(states);
        if problems.is_empty() {
            Observation::Confirmed {
                evidence,
                summary: format!("{} started again", names.join(", ")),
            }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        }
    }
}
