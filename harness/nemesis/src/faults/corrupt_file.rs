//! `corrupt-file`: damage to the files of nodes that are down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::disk::{Damage, DamageKind, Disk};
use platform::{NodeId, ProcessState};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::last_copy::LastCopy;
use super::lost_copy;
use super::on_disks::choose;
use super::selector::Selector;
use super::spread_damage::SpreadDamage;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault, FaultKind, Requirement};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// Damaged or missing files.
pub(crate) const CORRUPT_FILE: FaultKind = FaultKind {
    name: "corrupt-file",
    about: "Kills a minority of the nodes, flips a bit in one file of each or cuts off its end, \
            and starts them again; or takes a node's newest bytes, a file or a folder while the \
            other good copies are away; or flips bits while a node runs. Finds damage that goes unnoticed.",
    help: "\
How: the nodes are killed, and one random file in each data directory is damaged on the disk: one \
bit is flipped, or the end is cut off at a random place. Half of the time each file is equally \
likely, and otherwise each byte; parts with only zeros are avoided. Files that changed within the \
last two seconds are spared, because lost records at the end of a log look like a torn write. \
Then the nodes are started. A node may refuse the file in any way but SIGSEGV or SIGBUS while \
the fault lasts. When the fault heals, the node is killed if it runs, the same bit or end is \
restored unless the node has written or removed the file since, and the node is started again. A \
node that refuses to start both times stays down; the cluster then does not recover.
`flip-running` flips one bit, and `scatter-running` 64 bits, in the files of a node that keeps \
running. The node may exit or log errors. When the fault heals, the node restarts with the bits \
restored. Name these variants in a step, such as --step '5s for 5s: corrupt-file leader, \
flip-running'. `hunt` uses them too, but --faults does not.
`others-away`: a minority is killed, so that it lags. After 0.4 s of writes the rest is killed, \
and one of those is damaged. It starts with the lagging nodes; the nodes with the good copies \
start when the fault heals. `flip-newest` and `zero-newest` hit the last bytes that the node \
wrote, which are found by comparing its files with their content before the writes. `remove-file` \
and `remove-folder` mostly take a file with such bytes or a folder around it, and otherwise any. \
The data is put back only if the node does not serve.
`spread`: a majority takes a snapshot, and the others are killed. After 0.4 s of writes the \
majority is killed, and a bit flips in another file of the state on each of those. All start \
again. The lagging nodes have the old data and the logs of the others have the new writes, so the \
cluster must serve with the damage in place. A node that has taken another snapshot meanwhile is \
spared.
`last-copy`: all members but one are removed, and that one restarts with a flipped bit in its \
state. When the fault heals, the bit is restored and the members are added again; nothing may be \
lost.
Systems other than the store get `others-away` for these two. All these variants are chosen only \
for a slot of 2.8 s without other faults, and not with --keep-quorum.
Evidence: the file on the disk differs, or is gone. The record also has whether the node started \
on it. Damage in a place that is never read rightly stays unnoticed.
Finds: records and blocks without checksums, or with checksums that are not checked; and logs \
that are silently truncated at the damage, which loses votes and entries.
Except for `spread` and `last-copy` it damages at most a minority, and always only after the \
nodes that were damaged before have caught up, so that good copies remain. Needs --storage \
rocksdb and FUSE (see `doctor`).",
    nodes_min: 3,
    forgets: true,
    requirements: &[Requirement::Disk],
    variants,
};

/// Time for a node to read its files, after which it serves or has ended.
pub(super) const NOTICE_PATIENCE: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// The reaction of a node that answers clients.
pub(super) const SERVES: &str = "the node serves";

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    // Intact copies must remain, so a quorum is kept even without --keep-quorum.
    let selectors = Selector::variants(ClusterShape { keep_quorum: true, ..cluster });
    let of_kind = |kind| selectors.iter().map(move |&selector| CorruptFile { selector, kind });
    let all = of_kind(DamageKind::Flip).chain(of_kind(DamageKind::Cut));
    let plain = all.map(|fault| Arc::new(fault) as Arc<dyn Fault>);
    let of_states: [Arc<dyn Fault>; 3] =
        [Arc::new(SpreadDamage), Arc::new(SpreadDamage), Arc::new(LastCopy)];
    let of_states = of_states.into_iter().filter(|_| !cluster.keep_quorum);
    plain.chain(lost_copy::variants(cluster)).chain(of_states).collect()
}

/// A planned damage.
#[derive(Debug)]
struct CorruptFile {
    selector: Selector,
    kind: DamageKind,
}

impl Fault for CorruptFile {
    fn variant(&self) -> String {
        let kind = match self.kind {
            DamageKind::Flip => "flip",
            DamageKind::Cut => "cut",
        };
        format!("{}, {kind}", self.selector.variant())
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
        let what = match self.kind {
            DamageKind::Flip => "flip a bit of",
            DamageKind::Cut => "cut a file of",
        };
        let disks = choose(self.selector, what, context, rng, record)?;
        let nodes: Vec<NodeId> = disks.keys().copied().collect();
        context.begin_damage(&nodes)?;
        record.parameters = json!({ "selector": self.selector });
        let mut active = Corrupt { nodes, damaged: BTreeMap::new() };
        let mut evidence = BTreeMap::new();
        let mut problems = Vec::new();
        record.installed_time = Some(context.now());
        for (node, disk) in disks {
            let process = context.platform.process();
            let damaged = process.kill(node).and_then(|_| disk.damage(self.kind, rng));
            context.control.excuse_damage(node);
            let restarted = context.control.restart(node);
            let damage = match (damaged, restarted) {
                (Err(error), _) | (_, Err(error)) => {
                    problems.push(format!("{node}: {error}"));
                    None
                }
                (Ok(None), _) => {
                    problems.push(format!("{node} has no file that is old enough to damage"));
                    None
                }
                (Ok(damage), Ok(_)) => damage,
            };
            active.damaged.insert(node, (disk, damage));
        }
        let mut sentences = Vec::new();
        let deadline = Instant::now() + NOTICE_PATIENCE;
        for (node, damage) in active.damages() {
            let reaction = describe_reaction(node, context, deadline);
            let Damage { file, offset, .. } = damage;
            let file = file.display();
            sentences.push(format!("{node}: {file} damaged at byte {offset}, {reaction}"));
            let seen = json!({ "damage": damage, "reaction": reaction });
            evidence.insert(node.to_string(), seen);
        }
        let evidence = json!(evidence);
        let seen = if problems.is_empty() {
            Observation::Confirmed { evidence, summary: sentences.join("; ") }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        };
        let quorum_left = context.leaves_quorum(active.nodes.len());
        Ok(Installed::new(active, seen, quorum_left))
    }
}

/// Describes the reaction of a node to its damaged file, until `deadline`.
pub(super) fn describe_reaction(
    node: NodeId,
    context: &FaultContext<'_>,
    deadline: Instant,
) -> String {
    let process = context.platform.process();
    loop {
        if let ProcessState::Gone { status } = process.state(node) {
            let status = status.map_or("no status".to_owned(), |code| format!("status {code}"));
            return format!("the node ended with {status}");
        }
        if Instant::now() >= deadline {
            return "the node runs".to_owned();
        }
        if context.control.serves(node) {
            return SERVES.to_owned();
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}

pub(super) fn has_ended(node: NodeId, context: &FaultContext<'_>) -> bool {
    matches!(context.platform.process().state(node), ProcessState::Gone { .. })
}

/// Nodes that refuse to start also after the repair, which is no violation: etcd, for example, has
/// renamed the damaged file by then. They stay down.
pub(super) struct NodesRefusingToStart(pub(super) Vec<NodeId>);

impl ActiveFault for NodesRefusingToStart {
    fn holds(&self) -> &[NodeId] {
        &self.0
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, _: &mut FaultRecord) -> Observation {
        self.0.iter().for_each(|&node| context.control.excuse_end(node));
        let names: Vec<String> = self.0.iter().map(NodeId::to_string).collect();
        let reason = format!("{} refused to start even after the repair", names.join(", "));
        Observation::Deferred { reason, fault: self }
    }
}

/// Nodes with damaged files.
struct Corrupt {
    nodes: Vec<NodeId>,
    damaged: BTreeMap<NodeId, (Arc<Disk>, Option<Damage>)>,
}

impl Corrupt {
    fn damages(&self) -> impl Iterator<Item = (NodeId, &Damage)> {
        self.damaged.iter().filter_map(|(&node, (_, damage))| Some((node, damage.as_ref()?)))
    }
}

impl ActiveFault for Corrupt {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let mut evidence = BTreeMap::new();
        let (mut sentences, mut refusing) = (Vec::new(), Vec::new());
        for (&node, (disk, damage)) in &self.damaged {
            let process = context.platform.process();
            if has_ended(node, context) {
                refusing.push(node);
            }
            let reaction = describe_reaction(node, context, Instant::now());
            let repaired = process.kill(node).and_then(|_| match damage {
                Some(damage) => disk.repair(damage),
                None => Ok(false),
            });
            context.control.excuse_errors(node, false);
            let back = repaired.and_then(|is| Ok((is, context.control.restart(node)?)));
            match back {
                Ok((is_repaired, state)) => {
                    let done = if is_repaired { "was restored" } else { "no longer exists" };
                    let done = match damage {
                        Some(_) => format!("the damaged data {done}"),
                        None => "nothing was damaged".to_owned(),
                    };
                    sentences.push(format!("{node}: {reaction}; {done}"));
                    let seen =
                        json!({ "reaction": reaction, "repaired": is_repaired, "after": state });
                    evidence.insert(node.to_string(), seen);
                }
                Err(error) => {
                    record.heal_failure = Some(format!("cannot restart {node}: {error}"));
                }
            }
        }
        let deadline = Instant::now() + NOTICE_PATIENCE;
        refusing.retain(|&node| {
            describe_reaction(node, context, deadline);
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
