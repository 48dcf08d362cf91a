//! `corrupt`: links that flip bits.

use platform::LinkConditions;
use rand_chacha::ChaCha8Rng;

use super::on_links::{LinkFault, LinkProbes, format_percent, is_about, on_links, one_of};
use crate::fault::FaultKind;

/// Corrupted packets.
pub const CORRUPT: FaultKind = FaultKind {
    name: "corrupt",
    about: "Flips one bit in 5 to 40 % of the packets between nodes. The receiving kernel drops \
            them for their wrong checksum, and TCP repeats them.",
    help: "\
How: a switch in the harness carries the packets of the affected links and flips one random bit \
after the Ethernet header of some packets, chosen at random. It fills in the checksums before, \
and a checksum detects every single flipped bit. Needs --platform namespaces --fabric nftables.
Values: 5%, 20% or 40%.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links.
Evidence: about the expected share of probe packets does not arrive, and the nodes' kernels count \
segments with a wrong checksum.
Finds: the same defects as loss. This fault does not cause damage that checksums miss, which \
would break every store without checksums of its own.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(Corrupt, cluster),
};

#[derive(Debug, Clone, Copy)]
struct Corrupt;

impl LinkFault for Corrupt {
    const NAME: &'static str = "corrupt";

    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions {
        LinkConditions { corruption: one_of(&[0.05, 0.2, 0.4], rng), ..LinkConditions::NONE }
    }

    fn words(self, conditions: &LinkConditions) -> String {
        format_percent(conditions.corruption)
    }

    fn confirm(
        self,
        conditions: &LinkConditions,
        probes: &mut LinkProbes<'_>,
    ) -> Result<String, String> {
        let seen = probes.sample(200)?;
        let damaged = seen.sent - seen.arrived;
        let sentence = format!("{damaged} of {} probes were damaged and dropped", seen.sent);
        let acts = damaged > 0 && is_about(damaged, seen.sent, conditions.corruption);
        if acts { Ok(sentence) } else { Err(sentence) }
    }
}
