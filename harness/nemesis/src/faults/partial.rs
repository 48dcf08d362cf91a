//! `partial`: partitions that leave some node connected to every node it needs, and yet can prevent
//! the election of a leader. These are the scenarios of OmniPaxos (Ng, Haridi and Carbone, EuroSys
//! 2023, section 2).
//!
//! ```text
//! quorum-loss            constrained-election      chained
//! n1   n2   n3           L    n2   n3              n1 ─ n2 ─ n3 ─ n4 ─ n5
//!   \  |  /                   |  /                 the leader at one end
//!    hub ── leader            hub (behind L)
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use platform::{Link, NodeId, PlatformError};
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde_json::json;

use super::cut::{all_links, install_cut, link_names, links_of};
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{ClusterShape, Fault, FaultKind};
use crate::footprint::{Footprint, Needs};
use crate::network::NetworkClaim;
use crate::record::FaultRecord;

/// Time for which the leader does not reach the hub before the constrained election, so that the
/// hub's log falls behind.
const FALLS_BEHIND: Duration = Duration::from_millis(700);

/// Partitions in which some nodes reach each other through a third node only.
pub(crate) const PARTIAL: FaultKind = FaultKind {
    name: "partial",
    about: "Partial partitions in which some nodes reach each other only through a third one: a \
            hub, a hub with an old log, or a chain. Finds endless elections, and leaders whose \
            followers cannot reach them.",
    help: "\
How: as partition, with links cut both ways. Nodes do not forward packets for others, so a hub \
does not connect the nodes that it reaches.
quorum-loss: a hub that is not the leader reaches all nodes, and the others reach only the hub. \
The leader has lost its quorum, and only the hub can have one.
constrained-election: first the leader does not reach the hub, so that the hub's log falls \
behind. Then the leader is cut off, and the others reach only the hub, which needs their votes \
and lacks their entries.
chained: the nodes form a chain with the leader at its end, and each reaches its neighbours. With \
three nodes the middle one has a quorum; with more nodes there is none.
Evidence: probes over every link, cut or not, after the injection and after the heal.
Finds: votes of a minority that count, leaders that do not step down, terms that rise for ever, \
and clusters without a leader after the links are back. Raft stays safe in all of these.
With --keep-quorum: only variants with a hub, and the chain of three.",
    nodes_min: 3,
    forgets: false,
    requirements: &[],
    variants,
};

/// Shape of the partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Shape {
    QuorumLoss,
    ConstrainedElection,
    Chained,
}

impl fmt::Display for Shape {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Shape::QuorumLoss => "quorum-loss",
            Shape::ConstrainedElection => "constrained-election",
            Shape::Chained => "chained",
        })
    }
}

#[derive(Debug)]
struct Partial(Shape);

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    [Shape::QuorumLoss, Shape::ConstrainedElection, Shape::Chained]
        .into_iter()
        .filter(|&shape| !cluster.keep_quorum || leaves_quorum(shape, usize::from(cluster.nodes)))
        .map(|shape| Arc::new(Partial(shape)) as Arc<dyn Fault>)
        .collect()
}

/// Whether some node reaches a majority.
fn leaves_quorum(shape: Shape, nodes: usize) -> bool {
    match shape {
        Shape::QuorumLoss => true,
        // The hub reaches all nodes but the leader, and needs the votes of all of them.
        Shape::ConstrainedElection => true,
        // With three nodes, the one in the middle reaches both others.
        Shape::Chained => nodes == 3,
    }
}

/// A random partition: the links to cut, its description, and the link that is cut some time before the others.
#[derive(Debug, PartialEq, Eq)]
struct DrawnPartition {
    links: BTreeSet<Link>,
    first: BTreeSet<Link>,
    targets: Vec<NodeId>,
    words: String,
}

/// Draws a partition. Needs three nodes, one of which leads.
fn draw(shape: Shape, leader: NodeId, nodes: &[NodeId], rng: &mut ChaCha8Rng) -> DrawnPartition {
    let mut others: Vec<NodeId> = nodes.iter().copied().filter(|&node| node != leader).collect();
    let hub = *others.choose(rng).expect("at least three nodes");
    let both = |(a, b): Link| [(a, b), (b, a)];
    let (links, first, targets, words) = match shape {
        Shape::QuorumLoss => {
            let links = all_links(nodes).filter(|&(a, b)| a != hub && b != hub).collect();
            (links, BTreeSet::new(), vec![hub], format!("hub {hub}, leader {leader}"))
        }
        Shape::ConstrainedElection => {
            let mut links: BTreeSet<Link> =
                all_links(nodes).filter(|&(a, b)| a != hub && b != hub).collect();
            links.extend(links_of(leader, nodes));
            let first = both((leader, hub)).into();
            (links, first, vec![leader, hub], format!("hub {hub}, leader {leader} cut off"))
        }
        Shape::Chained => {
            others.shuffle(rng);
            let chain: Vec<NodeId> = [leader].into_iter().chain(others).collect();
            let neighbours: BTreeSet<Link> =
                chain.windows(2).flat_map(|pair| both((pair[0], pair[1]))).collect();
            let links = all_links(nodes).filter(|link| !neighbours.contains(link)).collect();
            let words: Vec<String> = chain.iter().map(NodeId::to_string).collect();
            (links, BTreeSet::new(), chain, words.join(" - "))
        }
    };
    DrawnPartition { links, first, targets, words }
}

impl Fault for Partial {
    fn variant(&self) -> String {
        self.0.to_string()
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::on_links(Needs::Leader)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let shape = self.0;
        record.description = format!("partial: {shape}");
        let Some(leader) = context.leader() else {
            return Err(Skipped::new("no node is known to be the leader"));
        };
        let drawn = draw(shape, leader, context.nodes, rng);
        record.description = format!("partial: {shape}: {}", drawn.words);
        record.parameters = json!({ "shape": shape, "links": link_names(&drawn.links) });
        record.targets = drawn.targets;
        // Held until the other links are cut too, or else the hub would catch up in between.
        let _behind = fall_behind(&drawn.first, context)?;
        let quorum_left = leaves_quorum(shape, context.nodes.len());
        install_cut(drawn.links, quorum_left, context, record)
    }
}

/// Cuts these links, if there are any, and waits for the hub to fall behind.
fn fall_behind(
    links: &BTreeSet<Link>,
    context: &FaultContext<'_>,
) -> Result<Option<NetworkClaim>, PlatformError> {
    if links.is_empty() {
        return Ok(None);
    }
    let claim = context.network.claim();
    claim.cut(links)?;
    std::thread::sleep(FALLS_BEHIND);
    Ok(Some(claim))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Number of nodes that a node reaches both ways, including itself.
    fn reaches(drawn: &DrawnPartition, node: NodeId, nodes: &[NodeId]) -> usize {
        nodes.iter().filter(|&&other| !drawn.links.contains(&(node, other))).count()
    }

    fn for_all(shape: Shape, check: impl Fn(&DrawnPartition, &[NodeId], Vec<usize>)) {
        for count in 3..=7 {
            let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
            for seed in 0..30 {
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                let drawn = draw(shape, NodeId(2), &nodes, &mut rng);
                for &(a, b) in &drawn.links {
                    assert!(a != b && drawn.links.contains(&(b, a)), "both ways");
                }
                let reached = nodes.iter().map(|&node| reaches(&drawn, node, &nodes)).collect();
                check(&drawn, &nodes, reached);
            }
        }
    }

    #[test]
    fn with_quorum_loss_only_a_hub_that_does_not_lead_reaches_everybody() {
        for_all(Shape::QuorumLoss, |drawn, nodes, mut reached| {
            assert_ne!(drawn.targets, vec![NodeId(2)]);
            reached.sort_unstable();
            assert_eq!(reached.pop(), Some(nodes.len()));
            assert!(reached.iter().all(|&count| count == 2));
        });
    }

    #[test]
    fn before_a_constrained_election_the_leader_does_not_reach_the_hub() {
        for_all(Shape::ConstrainedElection, |drawn, nodes, mut reached| {
            assert_eq!(drawn.first.len(), 2);
            assert_eq!(reaches(drawn, NodeId(2), nodes), 1, "the leader is alone");
            reached.sort_unstable();
            assert_eq!(reached.pop(), Some(nodes.len() - 1), "the hub reaches the rest");
        });
    }

    #[test]
    fn in_a_chain_the_leader_stands_at_the_end() {
        for_all(Shape::Chained, |drawn, nodes, reached| {
            assert_eq!(reaches(drawn, NodeId(2), nodes), 2);
            assert_eq!(reached.iter().filter(|&&count| count == 2).count(), 2, "two ends");
            assert_eq!(reached.iter().filter(|&&count| count == 3).count(), nodes.len() - 2);
        });
    }
}
