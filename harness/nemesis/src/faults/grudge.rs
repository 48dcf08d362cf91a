//! Grudges, Jepsen's word for a partition: for each node, the nodes that it must not hear. Pure;
//! the same seed gives the same grudge.
//!
//! ```text
//! shape, direction, nodes, leader ── grudge() ──> directed links to cut, and words for them
//! halves, both:      n1 n4 | n2 n3 n5
//! bridge, both:      n1 n4 | n2 | n3 n5       (n2 sees both sides)
//! majorities-ring:   every node sees a majority, no two the same
//! shattered, both:   n4 | n1 | n5 | n2 | n3
//! ```
//!
//! Invariants: a link never leads from a node to itself; the links of `Both` are those of
//! `Incoming` and of `Outgoing` together, and are symmetric.

use std::collections::BTreeSet;
use std::fmt;

use platform::{Link, NodeId};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};
use serde::Serialize;

/// Shape of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum PartitionShape {
    /// A random node apart from the rest.
    One,
    /// Two random sides, as equal as possible.
    Halves,
    /// A random minority, of random size, apart from the majority.
    Majority,
    /// Every node sees a majority, and no two see the same one.
    MajoritiesRing,
    /// Two sides, and one node that sees both.
    Bridge,
    /// The leader apart from the rest.
    Leader,
    /// The leader and other nodes, as many as leave a majority, apart from the rest. Plans with an
    /// interval lack it, so that their seeds keep their faults.
    LeaderMinority,
    /// Every node alone: no quorum anywhere.
    Shattered,
    /// The node that the previous step has hit, apart from the rest. Only scenario steps use this shape.
    Same,
}

/// Direction in which packets are dropped, as seen from the smaller (first) side.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Direction {
    /// Both ways.
    Both,
    /// The side cannot hear, but is heard.
    Incoming,
    /// The side is not heard, but hears.
    Outgoing,
}

/// The links that a partition cuts, with a description.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Grudge {
    /// Directed pairs whose packets are dropped.
    pub(super) links: BTreeSet<Link>,
    /// A description such as `halves: n1 n4 | n2 n3 n5` or `one, incoming: n3 | n1 n2`.
    pub(super) description: String,
    /// The side that is cut off; for a ring, every node.
    pub(super) targets: Vec<NodeId>,
}

/// The reason why these nodes allow no grudge of the requested shape.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum GrudgeError {
    /// Too few nodes for the shape.
    #[error("a {shape} partition ({direction}) needs {needed} nodes, there are {found}")]
    TooFewNodes {
        /// The requested shape.
        shape: PartitionShape,
        /// The requested direction.
        direction: Direction,
        /// Number of nodes that the shape needs.
        needed: usize,
        /// Number of nodes in the cluster.
        found: usize,
    },
    /// The shape needs a leader, and none is known.
    #[error("no node is known to be the leader")]
    NoLeader,
}

impl PartitionShape {
    /// All shapes that are drawn.
    pub(super) const ALL: [PartitionShape; 7] = [
        PartitionShape::One,
        PartitionShape::Halves,
        PartitionShape::Majority,
        PartitionShape::MajoritiesRing,
        PartitionShape::Bridge,
        PartitionShape::Leader,
        PartitionShape::Shattered,
    ];

    /// Smallest number of nodes that allows this shape.
    pub(super) fn nodes_min(self, direction: Direction) -> usize {
        match (self, direction) {
            (
                PartitionShape::One
                | PartitionShape::Halves
                | PartitionShape::Leader
                | PartitionShape::Same
                | PartitionShape::Shattered,
                _,
            ) => 2,
            (PartitionShape::Majority | PartitionShape::Bridge, _) => 3,
            (PartitionShape::LeaderMinority, _) => 5,
            // Two of three nodes that see each other see the same majority.
            (PartitionShape::MajoritiesRing, Direction::Both) => 4,
            (PartitionShape::MajoritiesRing, Direction::Incoming | Direction::Outgoing) => 3,
        }
    }
}

impl fmt::Display for PartitionShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PartitionShape::One => "one",
            PartitionShape::Halves => "halves",
            PartitionShape::Majority => "majority",
            PartitionShape::MajoritiesRing => "majorities-ring",
            PartitionShape::Bridge => "bridge",
            PartitionShape::Leader => "leader",
            PartitionShape::LeaderMinority => "leader-minority",
            PartitionShape::Shattered => "shattered",
            PartitionShape::Same => "same",
        })
    }
}

impl fmt::Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Direction::Both => "both",
            Direction::Incoming => "incoming",
            Direction::Outgoing => "outgoing",
        })
    }
}

/// Draws a grudge. The order of `nodes` does not matter. `named` is the node of the shapes `Leader`,
/// `LeaderMinority` and `Same`.
pub(super) fn random_grudge(
    shape: PartitionShape,
    direction: Direction,
    nodes: &[NodeId],
    named: Option<NodeId>,
    rng: &mut impl Rng,
) -> Result<Grudge, GrudgeError> {
    let mut nodes: Vec<NodeId> =
        nodes.iter().copied().collect::<BTreeSet<_>>().into_iter().collect();
    let (needed, found) = (shape.nodes_min(direction), nodes.len());
    if found < needed {
        return Err(GrudgeError::TooFewNodes { shape, direction, needed, found });
    }
    let split = |side: &[NodeId], middle: Option<NodeId>| {
        let is_other = |node: &&NodeId| !side.contains(node) && Some(**node) != middle;
        let others: Vec<NodeId> = nodes.iter().filter(is_other).copied().collect();
        sides(shape, direction, side, middle, &others)
    };
    Ok(match shape {
        PartitionShape::One => {
            let one = *nodes.choose(rng).expect("there are two");
            split(&[one], None)
        }
        PartitionShape::Leader | PartitionShape::Same => {
            let named = named.filter(|named| nodes.contains(named));
            split(&[named.ok_or(GrudgeError::NoLeader)?], None)
        }
        PartitionShape::LeaderMinority => {
            let leader =
                named.filter(|named| nodes.contains(named)).ok_or(GrudgeError::NoLeader)?;
            let followers = Vec::from_iter(nodes.iter().copied().filter(|node| *node != leader));
            let mut side = draw(&followers, (found - 1) / 2 - 1, rng);
            side.push(leader);
            split(&side, None)
        }
        PartitionShape::Majority => {
            let minority = rng.random_range(1..=(found - 1) / 2);
            split(&draw(&nodes, minority, rng), None)
        }
        PartitionShape::Halves => split(&draw(&nodes, found / 2, rng), None),
        PartitionShape::Bridge => {
            let half = found / 2;
            let drawn = draw(&nodes, half + 1, rng);
            split(&drawn[..half], Some(drawn[half]))
        }
        PartitionShape::MajoritiesRing => {
            nodes.shuffle(rng);
            ring(direction, &nodes)
        }
        PartitionShape::Shattered => {
            nodes.shuffle(rng);
            shattered(direction, &nodes)
        }
    })
}

/// Draws a grudge for the nodes of one service, whose smaller side is also cut off from the other services. If the
/// nodes are too few for the shape, one of them is cut off.
pub(super) fn grudge_beside(
    shape: PartitionShape,
    direction: Direction,
    [nodes, others]: [&[NodeId]; 2],
    named: Option<NodeId>,
    rng: &mut impl Rng,
) -> Result<Grudge, GrudgeError> {
    let mut grudge = match nodes.first() {
        Some(_) if !others.is_empty() && nodes.len() < shape.nodes_min(direction) => {
            let one = Vec::from_iter(nodes.choose(rng).copied());
            let rest = Vec::from_iter(
                nodes.iter().chain(others).copied().filter(|node| !one.contains(node)),
            );
            return Ok(sides(PartitionShape::One, direction, &one, None, &rest));
        }
        _ => random_grudge(shape, direction, nodes, named, rng)?,
    };
    let has_two_sides = !matches!(
        shape,
        PartitionShape::MajoritiesRing | PartitionShape::Shattered | PartitionShape::Bridge
    );
    if has_two_sides && !others.is_empty() {
        grudge.links.extend(sides(shape, direction, &grudge.targets, None, others).links);
        grudge.description += &format!(" {}", list(others));
    }
    Ok(grudge)
}

/// Draws `count` random nodes, in random order.
fn draw(nodes: &[NodeId], count: usize, rng: &mut impl Rng) -> Vec<NodeId> {
    let mut nodes = nodes.to_vec();
    nodes.shuffle(rng);
    nodes.truncate(count);
    nodes
}

fn sides(
    shape: PartitionShape,
    direction: Direction,
    side: &[NodeId],
    middle: Option<NodeId>,
    others: &[NodeId],
) -> Grudge {
    let mut links = BTreeSet::new();
    for &inner in side {
        for &outer in others {
            add(&mut links, direction, inner, outer);
        }
    }
    let mut targets = side.to_vec();
    targets.sort_unstable();
    let mut groups = vec![list(&targets)];
    groups.extend(middle.map(|node| node.to_string()));
    groups.push(list(others));
    let description = format!("{}: {}", title(shape, direction), groups.join(" | "));
    Grudge { links, description, targets }
}

/// Each node sees as many neighbours to its left as to its right, just enough for a majority with
/// itself. Jepsen does the same for up to five nodes and adds random links for more, which gives
/// majorities, but may give the same one twice. With a one-way cut, a node still hears everything
/// except the further half on one side.
fn ring(direction: Direction, ring: &[NodeId]) -> Grudge {
    let count = ring.len();
    let majority = count / 2 + 1;
    let reach = (majority - 1).div_ceil(2);
    let mut links = BTreeSet::new();
    for (position, &node) in ring.iter().enumerate() {
        // Each pair out of reach comes up once from either end at the same distance. Opposite nodes
        // come up at the same distance from both.
        for distance in 1..=count / 2 {
            let is_cut = match direction {
                Direction::Both => distance > reach,
                // With three nodes no node is out of reach. As in Jepsen, each then does not hear
                // the next.
                Direction::Incoming | Direction::Outgoing => distance > reach.min(count / 2 - 1),
            };
            let opposite = 2 * distance == count;
            let ahead = ring[(position + distance) % count];
            // Opposite pairs are cut once only, or else they would be cut both ways.
            if is_cut && !(opposite && position >= distance) {
                add(&mut links, direction, node, ahead);
            }
        }
    }
    let mut targets = ring.to_vec();
    targets.sort_unstable();
    let title = title(PartitionShape::MajoritiesRing, direction);
    Grudge { links, description: format!("{title}: {}", list(ring)), targets }
}

/// Cuts every pair. With a one-way cut, each node hears only the nodes before it in a random order,
/// or only those after it.
fn shattered(direction: Direction, order: &[NodeId]) -> Grudge {
    let mut links = BTreeSet::new();
    for (position, &node) in order.iter().enumerate() {
        for &later in &order[position + 1..] {
            add(&mut links, direction, node, later);
        }
    }
    let mut targets = order.to_vec();
    targets.sort_unstable();
    let title = title(PartitionShape::Shattered, direction);
    Grudge { links, description: format!("{title}: {}", list(order)), targets }
}

fn add(links: &mut BTreeSet<Link>, direction: Direction, inner: NodeId, outer: NodeId) {
    match direction {
        Direction::Both => links.extend([(inner, outer), (outer, inner)]),
        Direction::Incoming => links.extend([(outer, inner)]),
        Direction::Outgoing => links.extend([(inner, outer)]),
    }
}

fn title(shape: PartitionShape, direction: Direction) -> String {
    match direction {
        Direction::Both => shape.to_string(),
        Direction::Incoming | Direction::Outgoing => format!("{shape}, {direction}"),
    }
}

fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests;
