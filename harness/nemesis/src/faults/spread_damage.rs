//! The variant of `corrupt-file` that damages the states of a majority, in different files.
//!
//! ```text
//! lagging   ──────────────x              ┌────────   has the old data
//! damaged   ── snapshot ─── writes ──x ! ┌────────   their logs have the new writes
//! damaged   ── snapshot ─── writes ──x ! ┌────────
//! ```
//!
//! One intact copy of everything remains, so the cluster must serve again with the damage in place
//! (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use platform::NodeId;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::corrupt_file::has_ended;
use super::lost_copy::{LAG, LENGTH_MIN, fallback_variant, join_node_names, kill, start, take_all};
use super::on_nodes::each_at_once;
use super::roster::Memberships;
use super::selector::Selector;
use super::state_files::{Flips, state_files, take_snapshots};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// Time for a node to delete the files that a new snapshot has replaced.
const CLEAN_UP_TIME: Duration = Duration::from_millis(100);
/// Time in which the cluster must serve again, from the start of the heal.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(15);
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// Maximum number of restarts of a node that exits when it meets the damage, as a supervisor would restart it.
const RESTARTS_MAX: usize = 3;

/// The files of each node's state.
type Listings = BTreeMap<NodeId, Vec<PathBuf>>;

#[derive(Debug)]
pub(super) struct SpreadDamage;

impl Fault for SpreadDamage {
    fn variant(&self) -> String {
        "spread".to_owned()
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
        let Some(roster) = full_roster(context) else {
            return fallback_variant(rng).install(context, rng, record);
        };
        let nodes = take_all(context, rng)?;
        let (lagging, rest) = nodes.split_at(Selector::Minority.node_count(nodes.len()));
        context.begin_damage(&nodes)?;
        let before = level(context, lagging, rest, &roster)?;
        record.targets = context.nodes.to_vec();
        record.installed_time = Some(context.now());

        let mut problems = kill(lagging, context);
        std::thread::sleep(LAG);
        problems.extend(kill(rest, context));
        let mut patterns = context.control.state_files().to_vec();
        patterns.shuffle(rng);
        let mut flips = Flips::default();
        for node in expendable(context, rest, &before) {
            problems.extend(flips.flip_file_bit(context, node, &patterns, rng).err());
            patterns.rotate_left(1);
        }
        problems.extend(start(&nodes, context));
        let damaged = flips.nodes();
        record.description = format!(
            "damage the state of {} while {} lags",
            join_node_names(&damaged),
            join_node_names(lagging)
        );
        record.parameters = json!({ "damaged": damaged, "lagging": lagging });
        let seen = flips.observe_reactions(context, &problems);
        Ok(Installed::new(Damaged { nodes, flips }, seen, false))
    }
}

/// The members, if the system names the files of its state and every node votes in every group.
pub(super) fn full_roster(context: &FaultContext<'_>) -> Option<Memberships> {
    if context.control.state_files().is_empty() {
        return None;
    }
    Memberships::read(context.control.as_ref()).ok().filter(|roster| roster.all_vote(context.nodes))
}

/// Lets the nodes `rest` compact their logs. Returns their files at a point that the `lagging` nodes have reached too.
fn level(
    context: &FaultContext<'_>,
    lagging: &[NodeId],
    rest: &[NodeId],
    roster: &Memberships,
) -> Result<Listings, String> {
    let taken = each_at_once(rest, |node| take_snapshots(context, node, roster));
    taken.into_iter().try_for_each(|(_, result)| result)?;
    std::thread::sleep(CLEAN_UP_TIME);
    let listings = rest.iter().map(|&node| Ok((node, state_files(context, node)?)));
    let listings = listings.collect::<Result<_, String>>()?;
    match lagging.iter().find(|&&node| !context.control.has_caught_up(node)) {
        Some(node) => Err(format!("{node} lags already")),
        None => Ok(listings),
    }
}

/// The nodes whose state holds no last copy of any write. A node whose files have changed may have compacted writes
/// that the lagging nodes lack. If all have changed, one is chosen, because the others have its data.
fn expendable(context: &FaultContext<'_>, rest: &[NodeId], before: &Listings) -> Vec<NodeId> {
    let is_unchanged =
        |node: &NodeId| state_files(context, *node).ok().as_ref() == before.get(node);
    let unchanged: Vec<NodeId> = rest.iter().copied().filter(is_unchanged).collect();
    if unchanged.is_empty() { rest[..1].to_vec() } else { unchanged }
}

/// A cluster that runs with damaged states.
struct Damaged {
    nodes: Vec<NodeId>,
    flips: Flips,
}

impl Damaged {
    /// Waits until there is a leader and all nodes have caught up.
    fn is_repaired_in_time(&self, context: &FaultContext<'_>) -> bool {
        let deadline = Instant::now() + REPAIR_TIMEOUT;
        let mut restarts = self.flips.nodes().repeat(RESTARTS_MAX);
        let mut behind = self.nodes.clone();
        while !behind.is_empty() && Instant::now() < deadline {
            if let Some(index) = restarts.iter().position(|&node| has_ended(node, context)) {
                // A start that fails shows as a node that does not catch up.
                start(&[restarts.remove(index)], context);
            }
            behind.retain(|&node| !context.control.has_caught_up(node));
            std::thread::sleep(LOOK_AGAIN);
        }
        behind.is_empty()
    }
}

impl ActiveFault for Damaged {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(
        mut self: Box<Self>,
        context: &FaultContext<'_>,
        record: &mut FaultRecord,
    ) -> Observation {
        let is_repaired = self.is_repaired_in_time(context);
        let evidence = json!({ "served_with_damage": is_repaired });
        let summary = if is_repaired {
            // Damage that no node has met yet would add to that of a later fault.
            let problems = self.flips.put_right(context);
            if !problems.is_empty() {
                let reason = problems.join("; ");
                record.heal_failure = Some(reason.clone());
                return Observation::Unconfirmed { reason, evidence };
            }
            "all nodes caught up although their files were still damaged".to_owned()
        } else {
            // The check of the recovery decides.
            for node in self.flips.nodes() {
                context.control.excuse_errors(node, false);
                context.control.outlived_disk_errors(node);
                if has_ended(node, context) {
                    context.control.excuse_end(node);
                }
            }
            format!("not all nodes caught up within {REPAIR_TIMEOUT:?}; the damage stays")
        };
        record.healed_time = Some(context.now());
        Observation::Confirmed { evidence, summary }
    }
}
