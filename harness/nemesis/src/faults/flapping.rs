//! `flapping`: links that are cut and restored repeatedly.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::cut::choose_grudge;
use super::grudge::{Direction, PartitionShape};
use super::moving_cut::{Step, install_moving_cut};
use super::partition::leaves_quorum;
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{ClusterShape, Fault, FaultKind};
use crate::footprint::{Footprint, Needs};
use crate::record::FaultRecord;

/// Length of a cut, and of the pause after it: around the time of an election.
const PHASE_MS: std::ops::Range<u64> = 100..1_200;

/// A partition that comes and goes.
pub(crate) const FLAPPING: FaultKind = FaultKind {
    name: "flapping",
    about: "Cuts and restores the same links every tenth of a second to a second, like a loose \
            cable. Finds defects that show only at the moment when links come back.",
    help: "\
How: the same links are cut and restored again and again, each time for 0.1 to 1.2 s, chosen by \
the seed.
Evidence: probes over every link after the first cut and after the heal. The record has the \
number of steps and of dropped packets.
Variants: one node, the leader, or halves; both ways, or only towards or from the smaller side.
Finds: leaders that lose their role right after the election, late messages of an old term, retry \
delays that grow without a limit, and leaders that are deposed by a node that has just come back.
With --keep-quorum: only variants that keep a majority connected.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants,
};

#[derive(Debug)]
struct Flapping {
    shape: PartitionShape,
    direction: Direction,
}

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let mut shapes = Vec::new();
    if !cluster.keep_quorum || cluster.nodes > 2 {
        shapes.extend([PartitionShape::One, PartitionShape::Leader]);
    }
    if !cluster.keep_quorum || cluster.nodes % 2 == 1 {
        shapes.push(PartitionShape::Halves);
    }
    shapes
        .into_iter()
        .flat_map(|shape| {
            [Direction::Both, Direction::Incoming, Direction::Outgoing]
                .map(|direction| Arc::new(Flapping { shape, direction }) as Arc<dyn Fault>)
        })
        .collect()
}

impl Fault for Flapping {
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
        let Flapping { shape, direction } = *self;
        let grudge = choose_grudge("flapping", shape, direction, context, rng, record)?;
        record.parameters = json!({ "shape": shape, "direction": direction });
        let mut phases = ChaCha8Rng::from_rng(rng);
        let links = grudge.links.clone();
        let steps = [grudge.links, BTreeSet::new()].into_iter().cycle().map(move |links| {
            let lasts = Duration::from_millis(phases.random_range(PHASE_MS));
            Step { links, lasts }
        });
        let quorum_left = leaves_quorum(shape, context.nodes.len());
        install_moving_cut(steps, links, quorum_left, context, record)
    }
}
