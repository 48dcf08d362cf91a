//! `swizzle`: nodes that are cut off one by one, and reconnected in another order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use platform::{Link, NodeId};
use rand::seq::SliceRandom;
use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::cut::links_of;
use super::moving_cut::{Step, install_moving_cut};
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{ClusterShape, Fault, FaultKind};
use crate::footprint::{Footprint, Needs};
use crate::record::FaultRecord;

/// Time between two steps.
const STEP_MS: std::ops::Range<u64> = 150..600;

/// FoundationDB's swizzle-clog.
pub(crate) const SWIZZLE: FaultKind = FaultKind {
    name: "swizzle",
    about: "Cuts off a random set of nodes one by one, and reconnects them in another order \
            (FoundationDB's swizzle-clog). Finds recoveries that depend on the order in which \
            nodes come back.",
    help: "\
How: every 0.15 to 0.6 s one more node of a random set loses all its links to other nodes. When \
the whole set is cut off, the nodes are reconnected one by one, in another random order. If the \
fault heals before that, the rest is reconnected at once.
Evidence: probes over every link at the first step and after the heal. The record has the number \
of steps and of dropped packets.
Variants: minority; and any: from two nodes to all of them.
Finds: nodes that follow a leader which the other nodes have replaced, old entries on the nodes \
that were reconnected first, and clusters that elect a leader only if the right node returns \
first. FoundationDB's authors found that this fault finds rare bugs better than any other.
With --keep-quorum: only a minority.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants,
};

/// Number of nodes that are cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SetSize {
    Minority,
    Any,
}

#[derive(Debug)]
struct Swizzle(SetSize);

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let any = (!cluster.keep_quorum).then_some(SetSize::Any);
    let minority = (cluster.nodes > 2).then_some(SetSize::Minority);
    // Two nodes have no minority, and such a cluster cannot keep its quorum anyway.
    let fallback = (any.is_none() && minority.is_none()).then_some(SetSize::Any);
    let all = any.into_iter().chain(minority).chain(fallback);
    all.map(|how_many| Arc::new(Swizzle(how_many)) as Arc<dyn Fault>).collect()
}

impl Fault for Swizzle {
    fn variant(&self) -> String {
        match self.0 {
            SetSize::Minority => "minority".to_owned(),
            SetSize::Any => "any".to_owned(),
        }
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
        let nodes = context.nodes;
        let minority = ((nodes.len().max(1) - 1) / 2).max(1);
        let count = match self.0 {
            SetSize::Minority => rng.random_range(1..=minority),
            SetSize::Any => rng.random_range(2.min(nodes.len())..=nodes.len()),
        };
        let mut leaving = nodes.to_vec();
        leaving.shuffle(rng);
        leaving.truncate(count);
        let mut returning = leaving.clone();
        returning.shuffle(rng);
        let names =
            |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
        let (leave, come_back) = (names(&leaving), names(&returning));
        record.description =
            format!("swizzle: {leave} cut off in this order, {come_back} reconnected");
        record.targets.clone_from(&leaving);
        record.targets.sort_unstable();
        record.parameters = json!({ "leaving": leaving, "returning": returning });
        let steps = steps(&leaving, &returning, nodes, rng);
        let touched = steps.iter().flat_map(|step| step.links.iter().copied()).collect();
        let quorum_left = context.leaves_quorum(leaving.len());
        install_moving_cut(steps.into_iter(), touched, quorum_left, context, record)
    }
}

fn steps(
    leaving: &[NodeId],
    returning: &[NodeId],
    nodes: &[NodeId],
    rng: &mut impl Rng,
) -> Vec<Step> {
    let mut away = BTreeSet::new();
    let mut steps = Vec::new();
    let mut step = |away: &BTreeSet<NodeId>| {
        let links: BTreeSet<Link> = away.iter().flat_map(|&node| links_of(node, nodes)).collect();
        steps.push(Step { links, lasts: Duration::from_millis(rng.random_range(STEP_MS)) });
    };
    for &node in leaving {
        away.insert(node);
        step(&away);
    }
    for node in returning {
        away.remove(node);
        step(&away);
    }
    steps
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn nodes_leave_one_by_one_and_all_come_back() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let steps = steps(&nodes[..3], &[nodes[1], nodes[0], nodes[2]], &nodes, &mut rng);
        let links: Vec<usize> = steps.iter().map(|step| step.links.len()).collect();
        // Five nodes have twenty links: one node is cut off, then two, then three, and then they
        // return.
        assert_eq!(links, vec![8, 14, 18, 14, 8, 0]);
        assert!(steps[3].links.contains(&(nodes[0], nodes[1])), "the first to leave is still away");
        assert!(steps[4].links.contains(&(nodes[2], nodes[3])));
    }
}
