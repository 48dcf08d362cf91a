//! Selects the links that a fault affects.

use std::collections::BTreeSet;

use platform::{Link, NodeId};
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::cut::{all_links, links_of};
use crate::context::FaultContext;
use crate::fault::ClusterShape;

/// Set of links, drawn when the fault is installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum LinkSelector {
    /// All links of a random node.
    OneNode,
    /// All links of the leader.
    Leader,
    /// All links towards the leader.
    ToLeader,
    /// The link between two random nodes, both ways.
    OneLink,
    /// The link from one random node to another.
    OneWay,
    /// All links between nodes.
    All,
}

/// The links that were drawn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) links: BTreeSet<Link>,
    pub(super) targets: Vec<NodeId>,
    /// The selection in words: `between n3 and all others`.
    pub(super) words: String,
}

impl LinkSelector {
    /// The selectors that make sense for this cluster; the leader and all links are listed twice.
    pub(super) fn variants(cluster: ClusterShape) -> Vec<LinkSelector> {
        let mut selectors = vec![
            LinkSelector::Leader,
            LinkSelector::Leader,
            LinkSelector::ToLeader,
            LinkSelector::OneWay,
            LinkSelector::All,
            LinkSelector::All,
        ];
        // With two nodes there is only one link, which is also the leader's.
        if cluster.nodes > 2 {
            selectors.extend([LinkSelector::OneNode, LinkSelector::OneLink]);
        }
        selectors
    }

    /// Draws links. Needs at least two nodes.
    pub(super) fn select(self, context: &FaultContext<'_>, rng: &mut ChaCha8Rng) -> Selection {
        if !context.named.is_empty() {
            let names = Vec::from_iter(context.named.iter().map(NodeId::to_string)).join(", ");
            let links =
                context.named.iter().flat_map(|&node| links_of(node, context.nodes)).collect();
            return Selection {
                links,
                targets: context.named.to_vec(),
                words: format!("on all links of {names}"),
            };
        }
        let leader = match self {
            LinkSelector::Leader | LinkSelector::ToLeader => context.leader(),
            _ => None,
        };
        self.among(context.nodes, leader, rng)
    }

    fn among(self, nodes: &[NodeId], leader: Option<NodeId>, rng: &mut ChaCha8Rng) -> Selection {
        let [a, b] =
            nodes.sample_array(rng).expect("link faults are planned for two nodes or more");
        // Without a leader a random node will do: the fault is about the moment, not the role.
        let one = leader.filter(|leader| nodes.contains(leader)).unwrap_or(a);
        let name = if leader == Some(one) { format!("the leader {one}") } else { one.to_string() };
        let around = |node: NodeId| links_of(node, nodes).collect();
        let (links, mut targets, words): (BTreeSet<Link>, _, _) = match self {
            LinkSelector::OneNode => (around(a), vec![a], format!("between {a} and all others")),
            LinkSelector::Leader => {
                (around(one), vec![one], format!("between {name} and all others"))
            }
            LinkSelector::ToLeader => {
                let links = all_links(nodes).filter(|&(_, to)| to == one).collect();
                (links, vec![one], format!("towards {name}"))
            }
            LinkSelector::OneLink => {
                ([(a, b), (b, a)].into(), vec![a, b], format!("between {a} and {b}"))
            }
            LinkSelector::OneWay => ([(a, b)].into(), vec![a, b], format!("from {a} to {b}")),
            LinkSelector::All => {
                (all_links(nodes).collect(), nodes.to_vec(), "between all nodes".to_owned())
            }
        };
        targets.sort_unstable();
        Selection { links, targets, words }
    }

    /// Name of the selector in scenarios.
    pub(super) fn variant(self) -> &'static str {
        match self {
            LinkSelector::OneNode => "one node",
            LinkSelector::Leader => "leader",
            LinkSelector::ToLeader => "to leader",
            LinkSelector::OneLink => "one link",
            LinkSelector::OneWay => "one way",
            LinkSelector::All => "all",
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn a_node_is_called_the_leader_only_if_it_leads() {
        let nodes = [NodeId(1), NodeId(2)];
        for selector in [LinkSelector::Leader, LinkSelector::ToLeader] {
            let words =
                |leader| selector.among(&nodes, leader, &mut ChaCha8Rng::seed_from_u64(1)).words;
            assert!(words(Some(NodeId(2))).contains("the leader n2"));
            assert!(!words(None).contains("leader"));
        }
    }

    #[test]
    fn selections_hold_the_links_that_they_name() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let leader = NodeId(4);
        for seed in 0..50 {
            let among = |selector: LinkSelector| {
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                selector.among(&nodes, Some(leader), &mut rng)
            };
            assert_eq!(among(LinkSelector::OneNode).links.len(), 8);
            assert_eq!(among(LinkSelector::Leader).links, links_of(leader, &nodes).collect());
            assert!(among(LinkSelector::ToLeader).links.iter().all(|&(_, to)| to == leader));
            assert_eq!(among(LinkSelector::OneLink).links.len(), 2);
            assert_eq!(among(LinkSelector::OneWay).links.len(), 1);
            assert_eq!(among(LinkSelector::All).links.len(), 20);
            assert!(among(LinkSelector::OneWay).links.iter().all(|(from, to)| from != to));
        }
    }
}
