//! The variants of `corrupt-file` that damage a node's newest data while the other good copies are
//! away.
//!
//! ```text
//! lagging   ──x                ┌──────────────────
//! damaged   ───── writes ──x ! ┌──────────────────
//! good      ───── writes ──x                 ┌────
//!             install                        heal
//! ```
//!
//! The lagging nodes are a minority, and form a majority with the damaged node. Only one node is
//! damaged, so every acknowledged write still has an intact copy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::disk::{DataLoss, Disk, LossKind};
use platform::{NodeId, PlatformError};
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::corrupt_file::{
    NOTICE_PATIENCE, NodesRefusingToStart, SERVES, describe_reaction, has_ended,
};
use super::on_nodes::each_at_once;
use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// The names of the variants.
const KINDS: [(&str, LossKind); 4] = [
    ("flip-newest", LossKind::Flip),
    ("zero-newest", LossKind::Zeros),
    ("remove-file", LossKind::File),
    ("remove-folder", LossKind::Folder),
];
/// Time in which writes are acknowledged without the lagging nodes.
pub(super) const LAG: Duration = Duration::from_millis(400);
/// Time for the lag, the restarts, an election and some operations.
pub(super) const LENGTH_MIN: Duration = Duration::from_millis(2_800);
/// Time for the damaged node to serve or end before the fault counts as installed.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum time without the good copies after the damaged node's start, even on a machine so slow that the heal is
/// overdue.
const ELECTION_TIME: Duration = Duration::from_millis(1_500);

/// The variants for this cluster. There are none if a quorum must be kept, because all nodes are down for a moment.
pub(super) fn variants(cluster: ClusterShape) -> impl Iterator<Item = Arc<dyn Fault>> {
    let kinds = KINDS.into_iter().filter(move |_| !cluster.keep_quorum);
    kinds.map(|(name, kind)| Arc::new(LostCopy { name, kind }) as Arc<dyn Fault>)
}

/// The variant to use in place of another multi-step variant that the system or the cluster does not allow.
pub(super) fn fallback_variant(rng: &mut ChaCha8Rng) -> impl Fault + use<> {
    let (name, kind) = KINDS[rng.random_range(0..KINDS.len())];
    LostCopy { name, kind }
}

#[derive(Debug)]
struct LostCopy {
    name: &'static str,
    kind: LossKind,
}

impl Fault for LostCopy {
    fn variant(&self) -> String {
        format!("others-away, {}", self.name)
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::damaging(nodes)
    }

    fn length_min(&self) -> Option<Duration> {
        Some(LENGTH_MIN)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let mut nodes = take_all(context, rng)?;
        let (lagging, rest) =
            nodes.split_at_mut(Selector::Minority.node_count(context.nodes.len()));
        rest.shuffle(rng);
        let damaged = rest[0];
        let disk = context.control.disk(damaged)?;
        context.begin_damage(&[damaged])?;
        let good = rest[1..].to_vec();
        record.description = format!(
            "damage {damaged} ({}) while {} lags and {} is away",
            self.name,
            join_node_names(lagging),
            join_node_names(&good)
        );
        record.targets = context.nodes.to_vec();
        record.parameters = json!({ "damaged": damaged, "lagging": lagging, "away": good });
        record.installed_time = Some(context.now());

        let mut problems = kill(lagging, context);
        let baseline = disk.baseline();
        std::thread::sleep(LAG);
        problems.extend(kill(rest, context));
        let loss = baseline.and_then(|baseline| disk.lose_data(self.kind, &baseline, rng));
        let loss = loss.map_err(|error| problems.push(format!("{damaged}: {error}"))).ok();
        context.control.excuse_damage(damaged);
        problems.extend(start(&[lagging, &[damaged][..]].concat(), context));
        let reaction = describe_reaction(damaged, context, Instant::now() + START_TIMEOUT);

        let evidence = json!({ damaged.to_string(): { "damage": loss, "reaction": reaction } });
        let seen = match &loss {
            Some(DataLoss { path, bytes, .. }) if problems.is_empty() => {
                let done = bytes.as_ref().map_or("removed".to_owned(), |bytes| {
                    format!("damaged in bytes {} to {}", bytes.start, bytes.end - 1)
                });
                let summary = format!("{damaged}: {} {done}, {reaction}", path.display());
                Observation::Confirmed { evidence, summary }
            }
            _ => Observation::Unconfirmed { reason: problems.join("; "), evidence },
        };
        let has_served = reaction == SERVES;
        let nodes = context.nodes.to_vec();
        let until = Instant::now() + ELECTION_TIME;
        let away = WithoutGoodCopies { nodes, good, damaged, disk, loss, has_served, until };
        Ok(Installed::new(away, seen, false))
    }
}

/// A damaged node that runs without the nodes that have the good copies.
struct WithoutGoodCopies {
    nodes: Vec<NodeId>,
    good: Vec<NodeId>,
    damaged: NodeId,
    disk: Arc<Disk>,
    loss: Option<DataLoss>,
    /// Whether the damaged node has answered clients since the damage.
    has_served: bool,
    /// The earliest time at which the good copies return.
    until: Instant,
}

impl WithoutGoodCopies {
    /// Restarts a node that does not serve, on its old data if that can be put back.
    fn put_back(&self, context: &FaultContext<'_>) -> Result<bool, PlatformError> {
        context.platform.process().kill(self.damaged)?;
        let is_put_back = match &self.loss {
            // A node that has served may have stored a vote in the substitute.
            Some(loss) if self.has_served => self.disk.undo_loss(loss)?,
            Some(loss) => self.disk.undo_loss_and_substitute(loss)?,
            None => false,
        };
        context.control.restart(self.damaged)?;
        Ok(is_put_back)
    }
}

impl ActiveFault for WithoutGoodCopies {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        std::thread::sleep(self.until.saturating_duration_since(Instant::now()));
        let node = self.damaged;
        let before = describe_reaction(node, context, Instant::now() + START_TIMEOUT);
        let repaired = if before == SERVES { Ok(false) } else { self.put_back(context) };
        let mut problems = start(&self.good, context);
        let repaired =
            repaired.map_err(|error| problems.push(format!("cannot start {node}: {error}")));
        if !problems.is_empty() {
            let reason = problems.join("; ");
            record.heal_failure = Some(reason.clone());
            return Observation::Unconfirmed { reason, evidence: json!({}) };
        }
        describe_reaction(node, context, Instant::now() + NOTICE_PATIENCE);
        context.control.excuse_errors(node, false);
        if has_ended(node, context) {
            return Box::new(NodesRefusingToStart(vec![node])).heal(context, record);
        }
        record.healed_time = Some(context.now());
        let is_repaired = repaired == Ok(true);
        let seen = json!({ "reaction": before, "repaired": is_repaired });
        let done = if is_repaired { "its data was restored" } else { "the damage stays" };
        Observation::Confirmed {
            evidence: json!(BTreeMap::from([(node.to_string(), seen)])),
            summary: format!("{done}; {} started again", join_node_names(&self.good)),
        }
    }
}

/// Holds all nodes, which must run. Returns them in random order, but the leader last: if it stays,
/// the writes need no election.
pub(super) fn take_all(
    context: &FaultContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Result<Vec<NodeId>, Skipped> {
    let leader = context.control.leader();
    let mut nodes = context.holds.choose_and_hold(context.index, |held| match held.first() {
        Some(node) => Err(format!("{node} is already affected by another fault")),
        None => Ok(context.nodes.to_vec()),
    })?;
    if let Some(node) = nodes.iter().find(|&&node| has_ended(node, context)) {
        return Err(Skipped::new(format!("{node} is not running")));
    }
    nodes.shuffle(rng);
    nodes.sort_by_key(|&node| Some(node) == leader);
    Ok(nodes)
}

/// Kills nodes at the same time. Returns the errors.
pub(super) fn kill(nodes: &[NodeId], context: &FaultContext<'_>) -> Vec<String> {
    errors("kill", each_at_once(nodes, |node| context.platform.process().kill(node)))
}

/// Starts nodes at the same time. Returns the errors.
pub(super) fn start(nodes: &[NodeId], context: &FaultContext<'_>) -> Vec<String> {
    errors("start", each_at_once(nodes, |node| context.control.restart(node)))
}

fn errors<T>(verb: &str, results: Vec<(NodeId, Result<T, PlatformError>)>) -> Vec<String> {
    let describe = |(node, result): (NodeId, Result<T, PlatformError>)| {
        Some(format!("{verb} {node}: {}", result.err()?))
    };
    results.into_iter().filter_map(describe).collect()
}

pub(super) fn join_node_names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join("+")
}
