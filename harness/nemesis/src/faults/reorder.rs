//! `reorder`: links on which packets overtake each other.

use platform::LinkConditions;
use rand_chacha::ChaCha8Rng;

use super::on_links::{LinkFault, LinkProbes, format_percent, on_links, one_of};
use crate::fault::FaultKind;

/// Reordered packets.
pub const REORDER: FaultKind = FaultKind {
    name: "reorder",
    about: "Holds 5 to 50 % of the packets between nodes back for 20 ms, so that later ones \
            overtake them. TCP restores the order, but treats the packets as lost at first.",
    help: "\
How: a switch in the harness carries the packets of the affected links and holds some packets \
back for 20 ms, chosen at random. Needs --platform namespaces --fabric nftables.
Values: 5%, 20% or 50%.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links.
Evidence: probe packets arrive after others that were sent later. The switch counts the packets \
that it held back.
Finds: code that expects messages on several connections, or over UDP, to arrive in the order in \
which they were sent. A single TCP connection only stalls.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(Reorder, cluster),
};

#[derive(Debug, Clone, Copy)]
struct Reorder;

impl LinkFault for Reorder {
    const NAME: &'static str = "reorder";

    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions {
        LinkConditions { reordering: one_of(&[0.05, 0.2, 0.5], rng), ..LinkConditions::NONE }
    }

    fn words(self, conditions: &LinkConditions) -> String {
        format_percent(conditions.reordering)
    }

    fn confirm(self, _: &LinkConditions, probes: &mut LinkProbes<'_>) -> Result<String, String> {
        let seen = probes.sample(200)?;
        let sentence = format!("{} of {} probes were overtaken", seen.overtaken, seen.arrived);
        if seen.overtaken > 0 { Ok(sentence) } else { Err(sentence) }
    }
}
