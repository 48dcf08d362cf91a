//! Faults whose step names nodes or an amount, which other faults choose at random.

use std::collections::BTreeSet;
use std::sync::Arc;

use platform::{Link, NodeId};
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::cut::{install_cut, link_names};
use super::grudge::Direction;
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{ClusterShape, Fault, Naming};
use crate::footprint::{Footprint, Needs};
use crate::record::FaultRecord;
use crate::spec::FaultSpec;

const NO_QUORUM: &str = "the fault leaves no majority, which --keep-quorum forbids";

/// The fault on these nodes. The error describes what is wrong with the step.
pub(crate) fn on_nodes(
    spec: &FaultSpec,
    groups: &[Vec<NodeId>],
    cluster: ClusterShape,
) -> Result<Arc<dyn Fault>, String> {
    let name = spec.kind.name;
    let nodes = groups.concat();
    if let Some(node) = nodes.iter().find(|node| !(1..=cluster.nodes).contains(&node.0)) {
        return Err(format!("the cluster has no node {node}"));
    }
    let role = match spec.kind.naming() {
        Naming::None => {
            return Err(format!("{name} cannot name nodes: {}", spec.no_such_variant(cluster)));
        }
        Naming::Groups => return Ok(Arc::new(Partition::new(spec, groups, cluster)?)),
        Naming::OneNode if nodes.len() > 1 => return Err(format!("{name} takes one node")),
        Naming::Nodes if cluster.keep_quorum && 2 * nodes.len() >= cluster.nodes.into() => {
            return Err(NO_QUORUM.to_owned());
        }
        Naming::OneNode | Naming::Nodes => "one",
        Naming::Links => "all",
    };
    // A staged variant chooses its nodes itself.
    let listed = spec.listed_variant(role, cluster).filter(|fault| fault.length_min().is_none());
    let listed = listed.ok_or_else(|| spec.no_such_variant(cluster))?;
    Ok(Arc::new(Exact { spec: spec.clone(), nodes, listed }))
}

/// The fault on a random node that does not lead when the fault begins.
pub(crate) fn on_follower(
    spec: &FaultSpec,
    cluster: ClusterShape,
) -> Result<Arc<dyn Fault>, String> {
    if cluster.nodes < 2 {
        return Err("a single node has no follower".to_owned());
    }
    let on_node = |node| on_nodes(spec, &[vec![NodeId(node)]], cluster);
    Ok(Arc::new(OnFollower((1..=cluster.nodes).map(on_node).collect::<Result<_, _>>()?)))
}

/// Holds one fault for each node, beginning with n1, of which a follower's is injected.
#[derive(Debug)]
struct OnFollower(Vec<Arc<dyn Fault>>);

impl Fault for OnFollower {
    fn variant(&self) -> String {
        self.0[0].variant()
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        self.0[0].footprint(nodes)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let (leader, held) = (context.known_leader(), context.held_nodes());
        let free =
            context.nodes.iter().filter(|node| Some(**node) != leader && !held.contains(node));
        let fault = free.choose(rng).and_then(|node| self.0.get(usize::from(node.0) - 1));
        fault
            .ok_or_else(|| Skipped::new("every follower is already affected by another fault"))?
            .install(context, rng, record)
    }
}

/// A listed variant that takes its amount from `spec`.
pub(crate) fn wrap(spec: &FaultSpec, listed: Arc<dyn Fault>) -> Arc<dyn Fault> {
    Arc::new(Exact { spec: spec.clone(), nodes: Vec::new(), listed })
}

#[derive(Debug)]
struct Exact {
    spec: FaultSpec,
    nodes: Vec<NodeId>,
    listed: Arc<dyn Fault>,
}

impl Fault for Exact {
    fn variant(&self) -> String {
        self.spec.variant().unwrap_or_default()
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        self.listed.footprint(nodes)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let mut named = self.nodes.clone();
        named.sort_unstable();
        let context = FaultContext { named: &named, amount: self.spec.amount, ..*context };
        self.listed.install(&context, rng, record)
    }
}

/// A partition between named groups. A single group is cut off from all other nodes; beside several
/// groups, the other nodes keep their links.
#[derive(Debug)]
struct Partition {
    variant: String,
    groups: Vec<Vec<NodeId>>,
    /// The direction of the cut, as the first group sees it.
    direction: Direction,
    leaves_quorum: bool,
}

impl Partition {
    fn new(
        spec: &FaultSpec,
        groups: &[Vec<NodeId>],
        cluster: ClusterShape,
    ) -> Result<Partition, String> {
        let direction = match spec.parameters.join(", ").as_str() {
            "" | "both" => Direction::Both,
            "incoming" if groups.len() <= 2 => Direction::Incoming,
            "outgoing" if groups.len() <= 2 => Direction::Outgoing,
            other => {
                return Err(format!(
                    "{other:?} is not a valid direction for this partition\n\
                     hint: use both, or with two sides incoming or outgoing"
                ));
            }
        };
        let all = usize::from(cluster.nodes);
        let others = all - groups.concat().len();
        let largest = groups.iter().map(Vec::len).max().unwrap_or(0);
        let connected = if groups.len() == 1 { largest.max(others) } else { largest + others };
        if connected == all {
            return Err(
                "the partition cuts nothing, because all nodes are in one group\nhint: partition \
                 n1 n2 | n3"
                    .to_owned(),
            );
        }
        let leaves_quorum = 2 * connected > all;
        if cluster.keep_quorum && !leaves_quorum {
            return Err(NO_QUORUM.to_owned());
        }
        let variant = spec.variant().unwrap_or_default();
        Ok(Partition { variant, groups: groups.to_vec(), direction, leaves_quorum })
    }

    fn links(&self, nodes: &[NodeId]) -> BTreeSet<Link> {
        let side = |node: NodeId| {
            let named = self.groups.iter().position(|group| group.contains(&node));
            named.or((self.groups.len() == 1).then_some(1))
        };
        let is_cut = |&(from, to): &Link| {
            side(from).zip(side(to)).is_some_and(|(from, to)| match self.direction {
                Direction::Both => from != to,
                Direction::Incoming => from > to,
                Direction::Outgoing => from < to,
            })
        };
        super::cut::all_links(nodes).filter(is_cut).collect()
    }
}

impl Fault for Partition {
    fn variant(&self) -> String {
        self.variant.clone()
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::on_links(Needs::Nothing)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        _: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let links = self.links(context.nodes);
        if links.is_empty() {
            return Err(Skipped::new("no other node is eligible for this fault"));
        }
        record.targets =
            self.groups.iter().min_by_key(|group| group.len()).cloned().unwrap_or_default();
        record.parameters = json!({ "direction": self.direction, "links": link_names(&links) });
        install_cut(links, self.leaves_quorum, context, record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::PARTITION;
    use crate::spec::Target;

    #[test]
    fn a_partition_cuts_the_links_between_its_groups() {
        let cut = |variant| {
            let spec = FaultSpec::parse(&PARTITION, Some(variant)).unwrap();
            let Target::Nodes(groups) = &spec.target else { panic!("{spec:?}") };
            let partition =
                Partition::new(&spec, groups, ClusterShape { nodes: 3, keep_quorum: false });
            link_names(&partition.unwrap().links(&[1, 2, 3].map(NodeId))).join(" ")
        };
        assert_eq!(cut("n1 n2 | n3"), "n1->n3 n2->n3 n3->n1 n3->n2");
        assert_eq!(cut("n3"), cut("n1 n2 | n3"));
        assert_eq!(cut("n1 | n2"), "n1->n2 n2->n1");
        assert_eq!(cut("n1, incoming"), "n2->n1 n3->n1");
    }
}
