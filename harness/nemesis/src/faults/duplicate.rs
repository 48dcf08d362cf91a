//! `duplicate`: links that deliver packets twice.

use platform::LinkConditions;
use rand_chacha::ChaCha8Rng;

use super::on_links::{LinkFault, LinkProbes, format_percent, is_about, on_links, one_of};
use crate::fault::FaultKind;

/// Duplicated packets.
pub const DUPLICATE: FaultKind = FaultKind {
    name: "duplicate",
    about: "Sends 10 to 90 % of the packets between nodes twice. TCP hides that; protocols over \
            UDP must handle it themselves.",
    help: "\
How: a switch in the harness carries the packets of the affected links and sends some packets \
twice, chosen at random. Needs --platform namespaces --fabric nftables.
Values: 10%, 50% or 90%.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links.
Evidence: about the expected share of probe packets arrives twice; after the fault none does.
Finds: protocols over UDP that count a vote or apply a message twice. Over TCP, duplicates only \
cost bandwidth and acknowledgements. A store that uses TCP and shows an anomaly has another \
defect too.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(Duplicate, cluster),
};

#[derive(Debug, Clone, Copy)]
struct Duplicate;

impl LinkFault for Duplicate {
    const NAME: &'static str = "duplicate";

    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions {
        LinkConditions { duplication: one_of(&[0.1, 0.5, 0.9], rng), ..LinkConditions::NONE }
    }

    fn words(self, conditions: &LinkConditions) -> String {
        format_percent(conditions.duplication)
    }

    fn confirm(
        self,
        conditions: &LinkConditions,
        probes: &mut LinkProbes<'_>,
    ) -> Result<String, String> {
        let seen = probes.sample(200)?;
        let sentence = format!("{} of {} probes arrived twice", seen.duplicates, seen.arrived);
        let acts =
            seen.duplicates > 0 && is_about(seen.duplicates, seen.arrived, conditions.duplication);
        if acts { Ok(sentence) } else { Err(sentence) }
    }
}
