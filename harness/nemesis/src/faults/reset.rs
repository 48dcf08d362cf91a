//! `reset`: TCP connections that are reset.

use platform::LinkConditions;
use rand_chacha::ChaCha8Rng;
use workloads::plural::format_count;

use super::on_links::{LinkFault, LinkProbes, format_percent, on_links, one_of};
use crate::fault::FaultKind;
use crate::footprint::Needs;

/// TCP resets.
pub const RESET: FaultKind = FaultKind {
    name: "reset",
    about: "Resets TCP connections between nodes again and again: 1 to 20 % of the segments are \
            answered by a reset to both ends. Finds requests in flight that are repeated or \
            forgotten.",
    help: "\
How: a switch in the harness carries the packets of the affected links. For segments that are \
chosen at random, it sends a reset to both ends of the connection instead, like a rejecting \
firewall. New connections work until one of their segments is chosen. Needs --platform namespaces \
--fabric nftables.
Values: 1%, 5% or 20%.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links.
Evidence: the switch counts the resets, and the nodes' kernels count the lost connections.
Finds: retries that apply a request twice, streams that lose messages in flight, messages that \
overtake older ones on a new connection, and connections that are never opened again.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(Reset, cluster),
};

#[derive(Debug, Clone, Copy)]
struct Reset;

impl LinkFault for Reset {
    const NAME: &'static str = "reset";
    const NEEDS: Needs = Needs::Traffic;

    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions {
        LinkConditions { resets: one_of(&[0.01, 0.05, 0.2], rng), ..LinkConditions::NONE }
    }

    fn words(self, conditions: &LinkConditions) -> String {
        format!("{} of segments", format_percent(conditions.resets))
    }

    fn confirm(self, _: &LinkConditions, probes: &mut LinkProbes<'_>) -> Result<String, String> {
        // Nodes lose connections for other reasons too, such as an earlier fault.
        let counts =
            probes.await_counts(|counts| counts.carried.reset > 0 && counts.connections_reset > 0);
        let (answered, lost) = (counts.carried.reset, counts.connections_reset);
        let (segments, connections) =
            (format_count(answered, "segment"), format_count(lost, "connection"));
        let sentence = format!("{segments} answered by resets, {connections} lost");
        if answered > 0 && lost > 0 { Ok(sentence) } else { Err(sentence) }
    }
}
