//! `half-open`: TCP connections that are dead although neither end was told.

use platform::{Connections, LinkConditions};
use rand_chacha::ChaCha8Rng;
use workloads::plural::format_count;

use super::on_links::{LinkFault, LinkProbes, on_links};
use crate::fault::FaultKind;
use crate::footprint::Needs;

/// Half-open connections.
pub const HALF_OPEN: FaultKind = FaultKind {
    name: "half-open",
    about: "Silently drops the packets of every TCP connection that exists when the fault begins, \
            like a firewall that lost its state; new connections work. Finds connections without \
            timeouts.",
    help: "\
How: a switch in the harness carries the packets of the affected links. It drops the packets of \
TCP connections that were opened before the fault began, without a reset to either end. Other \
packets pass. When the fault heals, the remaining old connections continue. Needs --platform \
namespaces --fabric nftables.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links. If only one direction is affected, one end receives \
everything and the other nothing.
Evidence: segments of old connections were dropped, while probe packets arrive.
Finds: connections without keep-alive or timeout, pools that keep handing out a dead connection, \
and leaders that treat a peer as slow for ever although a new connection would work.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(HalfOpen, cluster),
};

#[derive(Debug, Clone, Copy)]
struct HalfOpen;

impl LinkFault for HalfOpen {
    const NAME: &'static str = "half-open";
    const NEEDS: Needs = Needs::Traffic;

    fn draw(self, _: &mut ChaCha8Rng) -> LinkConditions {
        LinkConditions { connections: Connections::New, ..LinkConditions::NONE }
    }

    fn words(self, _: &LinkConditions) -> String {
        "old connections".to_owned()
    }

    fn confirm(self, _: &LinkConditions, probes: &mut LinkProbes<'_>) -> Result<String, String> {
        let seen = probes.sample(50)?;
        let dropped = probes.await_counts(|counts| counts.carried.forgotten > 0).carried.forgotten;
        let sentence = format!(
            "{} of old connections dropped, {} of {} probes arrived",
            format_count(dropped, "segment"),
            seen.arrived,
            seen.sent
        );
        if dropped > 0 && seen.arrived > 0 { Ok(sentence) } else { Err(sentence) }
    }
}
