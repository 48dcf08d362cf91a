//! `partition`: packets dropped between nodes while the fault lasts.

use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::cut::{choose_grudge, install_cut, link_names};
use super::grudge::{Direction, PartitionShape};
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{ClusterShape, Fault, FaultKind};
use crate::footprint::{Footprint, Needs};
use crate::record::FaultRecord;

/// Packets dropped between nodes.
pub const PARTITION: FaultKind = FaultKind {
    name: "partition",
    about: "Drops packets between nodes, both ways or one way: one node, halves, a minority, rings \
            of majorities, a bridge, the leader alone, or every node alone. Clients keep their \
            connections, so the minority side is asked too.",
    help: "\
How: the bridge between the nodes drops packets by their sender and receiver, multicast and \
broadcast too; nftables replaces all pairs in one transaction (--fabric iptables: rules in the \
nodes' namespaces; platform loopback: proxies that stall). Connections are not reset.
Evidence: probes over every link, cut or not, after the injection and after the heal. The record \
has the number of dropped packets.
Shapes: one, halves, majority, majorities-ring, bridge, leader, leader-minority, shattered; each both ways, or one \
way as seen from the smaller side (incoming: it receives nothing; outgoing: its packets do not \
arrive).
Finds: two leaders at the same time, reads from the minority, writes that the minority \
acknowledged, and clusters that cannot elect a leader.
With --keep-quorum: only variants that keep a majority connected.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants,
};

/// A planned partition.
#[derive(Debug)]
struct Partition {
    shape: PartitionShape,
    direction: Direction,
}

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    of_shapes(&PartitionShape::ALL, cluster)
}

/// The variants with the leader in a minority, which only scenario steps and plans with adaptive timing use.
pub(crate) fn with_leader_in_minority(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    of_shapes(&[PartitionShape::LeaderMinority], cluster)
}

pub(super) fn on_same_node(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    of_shapes(&[PartitionShape::Same], cluster)
}

fn of_shapes(shapes: &[PartitionShape], cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let ClusterShape { nodes, keep_quorum } = cluster;
    shapes
        .iter()
        .filter(|&&shape| !keep_quorum || leaves_quorum(shape, usize::from(nodes)))
        .flat_map(|&shape| {
            // The two-way cut is listed twice, because it is the most frequent one in real
            // networks.
            [Direction::Both, Direction::Both, Direction::Incoming, Direction::Outgoing]
                .into_iter()
                .filter(move |&direction| shape.nodes_min(direction) <= usize::from(nodes))
                .map(move |direction| Arc::new(Partition { shape, direction }) as Arc<dyn Fault>)
        })
        .collect()
}

/// Whether a majority of the nodes stays connected.
pub(super) fn leaves_quorum(shape: PartitionShape, nodes: usize) -> bool {
    match shape {
        PartitionShape::One | PartitionShape::Leader | PartitionShape::Same => nodes > 2,
        PartitionShape::Majority | PartitionShape::LeaderMinority | PartitionShape::Bridge => true,
        // In a one-way ring of three nodes, no two nodes hear each other.
        PartitionShape::MajoritiesRing => nodes > 3,
        PartitionShape::Halves => nodes % 2 == 1,
        PartitionShape::Shattered => false,
    }
}

impl Fault for Partition {
    fn variant(&self) -> String {
        format!("{}, {}", self.shape, self.direction)
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::on_links(Needs::Nothing)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let Partition { shape, direction } = *self;
        let grudge = choose_grudge("partition", shape, direction, context, rng, record)?;
        record.parameters = json!({
            "shape": shape,
            "direction": direction,
            "links": link_names(&grudge.links),
        });
        let quorum_left = leaves_quorum(shape, context.nodes.len());
        install_cut(grudge.links, quorum_left, context, record)
    }
}
