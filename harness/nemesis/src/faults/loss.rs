//! `loss`: links that lose packets.

use platform::LinkConditions;
use rand_chacha::ChaCha8Rng;

use super::on_links::{LinkFault, LinkProbes, format_percent, is_about, on_links, one_of};
use crate::fault::FaultKind;

/// Lost packets.
pub const LOSS: FaultKind = FaultKind {
    name: "loss",
    about: "Loses 5 to 60 % of the packets between nodes. TCP repeats them more and more slowly, \
            so connections stall. Finds wrong timeouts and retries.",
    help: "\
How: a switch in the harness carries the packets of the affected links and drops some packets \
independently, chosen at random. Segments are split to the size of a packet before, as on a \
wire. Needs --platform namespaces --fabric nftables.
Values: 5%, 20%, 40% or 60%.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links.
Evidence: about the expected share of probe packets is lost; after the fault all arrive.
Finds: repeated requests that are applied twice, answers that are lost after the request took \
effect, and late heartbeats of nodes that still run.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(Loss, cluster),
};

/// Probes are sent until the first is lost, or until this many losses were expected. That misses 1 in 20,000 faults.
const EXPECTED_LOSSES: f64 = 10.0;

#[derive(Debug, Clone, Copy)]
struct Loss;

impl LinkFault for Loss {
    const NAME: &'static str = "loss";

    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions {
        LinkConditions { loss: one_of(&[0.05, 0.2, 0.4, 0.6], rng), ..LinkConditions::NONE }
    }

    fn words(self, conditions: &LinkConditions) -> String {
        format_percent(conditions.loss)
    }

    fn confirm(
        self,
        conditions: &LinkConditions,
        probes: &mut LinkProbes<'_>,
    ) -> Result<String, String> {
        let (mut sent, mut lost) = (0, 0);
        while lost == 0 && f64::from(sent) * conditions.loss < EXPECTED_LOSSES {
            let seen = probes.sample(200)?;
            sent += seen.sent.max(1);
            lost += seen.sent - seen.arrived;
        }
        let sentence = format!("{lost} of {sent} probes lost");
        let acts = lost > 0 && is_about(lost, sent, conditions.loss);
        if acts { Ok(sentence) } else { Err(sentence) }
    }
}
