//! The variants of `corrupt-file` that flip bits in the files of nodes that keep running.
//!
//! A node never starts on this damage: the bits are restored while it is down. So the newest records
//! of a log may be hit too, which a start would take for a torn write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use platform::disk::{BitRot, Disk};
use platform::{NodeId, PlatformError};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::corrupt_file::{
    CORRUPT_FILE, NOTICE_PATIENCE, NodesRefusingToStart, describe_reaction, has_ended,
};
use super::on_disks::choose;
use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault, FaultKind};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// The variants that a step can name: those of random plans, and later additions. Plans with
/// an interval leave the latter out, so that the seed of a stored run or scenario keeps its faults.
pub fn step_variants(kind: &FaultKind, cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let mut variants = (kind.variants)(cluster);
    if *kind == super::PARTITION {
        variants.extend(super::with_leader_in_minority(cluster));
    }
    if *kind == CORRUPT_FILE {
        for selector in [Selector::One, Selector::Leader, Selector::Minority] {
            variants.push(Arc::new(RunningDamage { selector, name: "flip-running", bits: 1 }));
            variants.push(Arc::new(RunningDamage { selector, name: "scatter-running", bits: 64 }));
        }
    }
    variants
}

#[derive(Debug)]
struct RunningDamage {
    selector: Selector,
    name: &'static str,
    /// Number of bits to flip on each node.
    bits: usize,
}

impl Fault for RunningDamage {
    fn variant(&self) -> String {
        format!("{}, {}", self.selector.variant(), self.name)
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::damaging(self.selector.node_count(nodes))
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let disks = choose(self.selector, "damage the live files of", context, rng, record)?;
        let nodes: Vec<NodeId> = disks.keys().copied().collect();
        if let Some(node) = nodes.iter().find(|&&node| has_ended(node, context)) {
            return Err(Skipped::new(format!("{node} is not running")));
        }
        context.begin_damage(&nodes)?;
        record.parameters = json!({ "selector": self.selector });
        record.installed_time = Some(context.now());
        let mut evidence = BTreeMap::new();
        let (mut victims, mut sentences, mut problems) = (Vec::new(), Vec::new(), Vec::new());
        for (node, disk) in disks {
            context.control.excuse_damage(node);
            let mut victim = Victim { node, disk, rot: BitRot::default() };
            let flipped = victim.flip(self.bits, context, rng);
            match (flipped, describe(&victim.rot)) {
                (Err(error), _) => problems.push(format!("{node}: {error}")),
                (Ok(()), None) => problems.push(format!("{node} has no data to damage")),
                (Ok(()), Some(damage)) => sentences.push(format!("{node}: {damage} while it ran")),
            }
            evidence.insert(node.to_string(), json!({ "flips": victim.rot }));
            victims.push(victim);
        }
        let evidence = json!(evidence);
        let seen = if problems.is_empty() {
            Observation::Confirmed { evidence, summary: sentences.join("; ") }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        };
        let quorum_left = context.leaves_quorum(nodes.len());
        Ok(Installed::new(Damaged { nodes, victims }, seen, quorum_left))
    }
}

/// For example `64 bits flipped in 9 files`; none if no bit was flipped.
fn describe(rot: &BitRot) -> Option<String> {
    let files: BTreeSet<_> = rot.files().collect();
    let first = files.first()?.display();
    Some(match (rot.files().count(), files.len()) {
        (1, _) => format!("a bit flipped in {first}"),
        (bits, 1) => format!("{bits} bits flipped in {first}"),
        (bits, files) => format!("{bits} bits flipped in {files} files"),
    })
}

struct Victim {
    node: NodeId,
    disk: Arc<Disk>,
    rot: BitRot,
}

impl Victim {
    /// Flips the bits while the node is paused, because a flip could otherwise undo a write to the same byte.
    fn flip(
        &mut self,
        bits: usize,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), PlatformError> {
        let process = context.platform.process();
        let flipped =
            process.pause(self.node).and_then(|_| self.disk.add_rot(&mut self.rot, bits, rng));
        match process.resume(self.node) {
            // The node may notice the damage and exit before it is seen running.
            Err(error) if !has_ended(self.node, context) => Err(error),
            _ => flipped,
        }
    }

    /// Restarts the node on its restored files. Returns the number of restored bits.
    fn restore(&self, context: &FaultContext<'_>) -> Result<usize, PlatformError> {
        context.platform.process().kill(self.node)?;
        let restored = self.disk.undo_rot(&self.rot)?;
        context.control.restart(self.node)?;
        Ok(restored)
    }
}

/// Nodes that run on damaged files, or have exited since.
struct Damaged {
    nodes: Vec<NodeId>,
    victims: Vec<Victim>,
}

impl ActiveFault for Damaged {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let mut evidence = BTreeMap::new();
        let mut sentences = Vec::new();
        for victim in &self.victims {
            let node = victim.node;
            let reaction = describe_reaction(node, context, Instant::now());
            match victim.restore(context) {
                Ok(restored) => {
                    let flipped = victim.rot.files().count();
                    sentences.push(format!(
                        "{node}: {reaction}; bits restored: {restored} of {flipped}"
                    ));
                    let seen = json!({ "reaction": reaction, "restored": restored });
                    evidence.insert(node.to_string(), seen);
                }
                Err(error) => record.heal_failure = Some(format!("cannot restart {node}: {error}")),
            }
        }
        // A node may have copied the damage to another file, and notice it only at this start.
        let deadline = Instant::now() + NOTICE_PATIENCE;
        let mut refusing = self.nodes.clone();
        refusing.retain(|&node| {
            describe_reaction(node, context, deadline);
            context.control.excuse_errors(node, false);
            has_ended(node, context)
        });
        if !refusing.is_empty() && record.heal_failure.is_none() {
            return Box::new(NodesRefusingToStart(refusing)).heal(context, record);
        }
        record.healed_time = Some(context.now());
        let evidence = json!(evidence);
        match &record.heal_failure {
            None => Observation::Confirmed { evidence, summary: sentences.join("; ") },
            Some(reason) => Observation::Unconfirmed { reason: reason.clone(), evidence },
        }
    }
}
