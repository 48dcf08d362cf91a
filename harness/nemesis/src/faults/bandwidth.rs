//! `bandwidth`: links with little capacity.

use std::time::Duration;

use platform::{LinkConditions, PacketTrain};
use rand_chacha::ChaCha8Rng;

use super::on_links::{LinkFault, LinkProbes, on_links, one_of};
use crate::fault::FaultKind;

/// A burst of probes that takes measurable time at every rate that is drawn.
const BURST: PacketTrain = PacketTrain {
    packets: 40,
    size: 1_000,
    spacing: Duration::ZERO,
    patience: Duration::from_millis(600),
};

/// Factor by which probes may beat the configured rate; an unlimited link is a hundred times as
/// fast.
const TOLERANCE: u64 = 4;

/// Limited bandwidth.
pub const BANDWIDTH: FaultKind = FaultKind {
    name: "bandwidth",
    about: "Limits each link between nodes to 0.25 to 4 Mbit/s, with a short queue. Finds \
            followers that never catch up, and queues without a limit.",
    help: "\
How: a switch in the harness carries the packets of the affected links at a random rate, each \
direction of a link separately. At most 200 ms of packets wait in a queue; the switch drops the \
rest. Needs --platform namespaces --fabric nftables.
Values: 256 kbit/s, 1 Mbit/s or 4 Mbit/s.
Links: all links of the leader, the links towards the leader, all links of one node, one link, \
one direction of one link, or all links.
Evidence: a burst of probe packets arrives no faster than that rate.
Finds: followers that never catch up, snapshots that are sent again from their beginning, \
heartbeats that wait behind data, and growing queues in memory. With --snapshot-entries 50, slow \
followers receive snapshots.
With --keep-quorum: all variants.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |cluster| on_links(Bandwidth, cluster),
};

#[derive(Debug, Clone, Copy)]
struct Bandwidth;

impl LinkFault for Bandwidth {
    const NAME: &'static str = "bandwidth";

    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions {
        let rate = one_of(&[256_000, 1_000_000, 4_000_000], rng);
        LinkConditions { rate: Some(rate), ..LinkConditions::NONE }
    }

    fn words(self, conditions: &LinkConditions) -> String {
        rate(conditions.rate.unwrap_or(0))
    }

    fn confirm(
        self,
        conditions: &LinkConditions,
        probes: &mut LinkProbes<'_>,
    ) -> Result<String, String> {
        let asked = conditions.rate.unwrap_or(0);
        let mut fastest = 0;
        for link in probes.measure(BURST)? {
            let (from, to) = (link.from, link.to);
            let Some(seen) = link.rate.filter(|_| link.arrived > 2) else {
                return Err(format!("{} probes from {from} arrived at {to}", link.arrived));
            };
            // A busy machine fetches packets late and all at once, which looks fast.
            if seen > asked * TOLERANCE {
                return Err(format!("probes from {from} to {to} came at {}", rate(seen)));
            }
            fastest = fastest.max(seen);
        }
        Ok(format!("probes came at {} at most", rate(fastest)))
    }
}

/// Formats a rate: `256 kbit/s`.
fn rate(bits_per_second: u64) -> String {
    format!("{} kbit/s", bits_per_second / 1000)
}
