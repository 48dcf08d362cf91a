//! Selects the nodes that a fault affects.

use std::collections::BTreeSet;
use std::fmt;

use platform::NodeId;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::{DISK_ERROR, DISK_FULL, KILL, PAUSE, POWER_LOSS, SLOW_DISK, STUCK_DISK};
use crate::context::FaultContext;
use crate::fault::{ClusterShape, FaultKind, Requirement};
use crate::record::FaultRecord;

/// Set of nodes, drawn when the fault is installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Selector {
    /// A random node.
    One,
    /// The leader.
    Leader,
    /// As many random nodes as the cluster tolerates to lose.
    Minority,
    /// One node more than the cluster tolerates to lose.
    Majority,
    /// Every node.
    All,
    /// The node that the previous step has hit. Only scenario steps use this selector.
    Same,
}

impl Selector {
    /// The selectors that make sense for this cluster; the leader is listed twice.
    pub(super) fn variants(cluster: ClusterShape) -> Vec<Selector> {
        let mut selectors = vec![Selector::One, Selector::Leader, Selector::Leader];
        if cluster.nodes >= 3 {
            selectors.push(Selector::Minority);
        }
        if !cluster.keep_quorum {
            selectors.extend([Selector::Majority, Selector::All]);
        }
        selectors
    }

    /// The most similar selector of a single node.
    pub(super) fn to_single_node(self) -> Selector {
        if self == Selector::Leader { self } else { Selector::One }
    }

    /// Number of nodes that it selects in a cluster of this size without other faults.
    pub(super) fn node_count(self, nodes: usize) -> usize {
        let minority = (nodes - 1) / 2;
        match self {
            Selector::One | Selector::Leader | Selector::Same => 1,
            Selector::Minority => minority.max(1),
            Selector::Majority => minority + 1,
            Selector::All => nodes,
        }
    }

    /// Draws nodes that no other fault holds, in ascending order. Other faults may still take them.
    ///
    /// # Errors
    /// Fails if another fault holds every node.
    pub(super) fn select(
        self,
        context: &FaultContext<'_>,
        leader: Option<NodeId>,
        rng: &mut ChaCha8Rng,
    ) -> Result<Vec<NodeId>, String> {
        match context.named {
            [] => self.draw(context.nodes, &context.held_nodes(), leader, rng),
            named => unless_held(named, &context.held_nodes()),
        }
    }

    /// Draws nodes and holds them, and writes the description and the targets into the record.
    ///
    /// # Errors
    /// Fails if another fault holds every node. The record has the description all the same.
    pub(super) fn select_and_hold(
        self,
        what: &str,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Vec<NodeId>, String> {
        if context.named.is_empty() {
            record.description = format!("{what} {self}");
        }
        let leader = self.leader_if_needed(context);
        let known_leader =
            leader.filter(|_| context.aim.is_none() || context.known_leader().is_some());
        let same = (self == Selector::Same).then(|| context.same_node()).transpose()?;
        let named = if same.is_some() { same.as_slice() } else { context.named };
        // A fault that can choose among free nodes leaves the nodes of other faults alone.
        let has_choice = named.is_empty()
            && self != Selector::Leader
            && self.node_count(context.nodes.len()) <= context.nodes_left(0);
        let yields = |holder| !has_choice && self.takes_over_from(holder, context);
        let chosen = context.holds.take_over(context.index, yields, |held| {
            let mut nodes = match named {
                [] => self.draw(context.nodes, held, leader, rng)?,
                named => named.to_vec(),
            };
            record.description = self.describe(what, &nodes, context.nodes, known_leader);
            let sharers = disk_sharers(&nodes, context);
            if !sharers.is_empty() {
                let names = Vec::from_iter(sharers.iter().map(NodeId::to_string));
                record.description += &format!(", with {} on the same volume", names.join(", "));
                nodes.extend(sharers);
                nodes.sort_unstable();
            }
            unless_held(&nodes, held)
        })?;

        record.targets.clone_from(&chosen);
        Ok(chosen)
    }

    /// Whether the fault may hit nodes that the fault `holder` holds: a crash may end a pause, and may hit a node with
    /// a disk fault.
    fn takes_over_from(self, holder: usize, context: &FaultContext<'_>) -> bool {
        let is_of = |index: usize, kinds: &[&FaultKind]| {
            context.plan.get(index).is_some_and(|planned| kinds.contains(&planned.kind))
        };
        let is_crash = is_of(context.index, &[&KILL, &POWER_LOSS]);
        if is_crash && is_of(holder, &[&STUCK_DISK, &SLOW_DISK, &DISK_FULL, &DISK_ERROR]) {
            return true;
        }
        match self {
            _ if !context.named.is_empty() => {
                is_crash && (context.holds.is_stall(holder) || is_of(holder, &[&PAUSE]))
            }
            Selector::Same => {
                context.holds.is_stall(holder) || is_crash && is_of(holder, &[&PAUSE])
            }
            Selector::All => is_crash && context.holds.is_stall(holder),
            Selector::One | Selector::Leader | Selector::Minority | Selector::Majority => false,
        }
    }

    /// Asks for the leader, if this selector needs it.
    pub(super) fn leader_if_needed(self, context: &FaultContext<'_>) -> Option<NodeId> {
        if self == Selector::Leader { context.leader() } else { None }
    }

    fn draw(
        self,
        nodes: &[NodeId],
        held: &BTreeSet<NodeId>,
        leader: Option<NodeId>,
        rng: &mut ChaCha8Rng,
    ) -> Result<Vec<NodeId>, String> {
        let mut free: Vec<NodeId> =
            nodes.iter().copied().filter(|node| !held.contains(node)).collect();
        if free.is_empty() {
            return Err("every node is already affected by another fault".to_owned());
        }
        if self == Selector::Leader {
            // Without a leader a random node will do: the fault is about the moment, not the role.
            let leader = leader.filter(|leader| free.contains(leader));
            return Ok(Vec::from_iter(leader.or_else(|| free.choose(rng).copied())));
        }
        free.shuffle(rng);
        free.truncate(self.node_count(nodes.len()));
        free.sort_unstable();
        Ok(free)
    }

    /// Describes an action on nodes: `kill n3`, or `kill a minority: n1, n4`. Nodes that are not
    /// what the selector asks for, as when other faults hold some, get only their names.
    pub(super) fn describe(
        self,
        what: &str,
        chosen: &[NodeId],
        nodes: &[NodeId],
        leader: Option<NodeId>,
    ) -> String {
        let names: Vec<String> = chosen.iter().map(NodeId::to_string).collect();
        let names = names.join(", ");
        let has_title = match self {
            Selector::One | Selector::Same => false,
            Selector::Leader => chosen == leader.as_slice(),
            Selector::Minority => 2 * chosen.len() < nodes.len(),
            Selector::Majority => 2 * chosen.len() > nodes.len(),
            Selector::All => chosen.len() == nodes.len(),
        };
        if has_title { format!("{what} {self}: {names}") } else { format!("{what} {names}") }
    }

    /// Name of the selector in scenarios.
    pub(super) fn variant(self) -> &'static str {
        match self {
            Selector::One => "one",
            Selector::Leader => "leader",
            Selector::Minority => "minority",
            Selector::Majority => "majority",
            Selector::All => "all",
            Selector::Same => "same",
        }
    }
}

/// The further nodes that a disk fault of these nodes hits.
fn disk_sharers(nodes: &[NodeId], context: &FaultContext<'_>) -> BTreeSet<NodeId> {
    let planned = context.plan.get(context.index);
    let is_of_disks =
        planned.is_some_and(|planned| planned.kind.requirements.contains(&Requirement::Disk));
    let sharers =
        nodes.iter().filter(|_| is_of_disks).flat_map(|node| context.control.disk_sharers(*node));
    sharers.filter(|node| !nodes.contains(node)).collect()
}

fn unless_held(nodes: &[NodeId], held: &BTreeSet<NodeId>) -> Result<Vec<NodeId>, String> {
    match nodes.iter().find(|node| held.contains(node)) {
        Some(node) => Err(format!("{node} is already affected by another fault")),
        None => Ok(nodes.to_vec()),
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Selector::One => "one node",
            Selector::Leader => "the leader",
            Selector::Minority => "a minority",
            Selector::Majority => "a majority",
            Selector::All => "all nodes",
            Selector::Same => "the same node",
        })
    }
}
