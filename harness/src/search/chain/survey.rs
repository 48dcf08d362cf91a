//! The first episodes of a search. Each has one plain fault, so that it is the clear cause of the
//! sites that follow it.

use std::time::Duration;

use super::episode::{Cluster, Episode, step};

const SHORT: Duration = Duration::from_millis(200);
const LONG: Duration = Duration::from_millis(2_000);
/// Most variants of one kind.
const VARIANTS_MAX: usize = 4;

struct Surveyed {
    kind: &'static str,
    /// The start of its variant; empty for several.
    variant: &'static str,
    length: Duration,
}

/// A node that has fallen behind, a start, a change of the leader, and the commands of operators.
const SURVEYED: [Surveyed; 7] = [
    Surveyed { kind: "kill", variant: "one", length: LONG },
    Surveyed { kind: "transfer", variant: "anybody", length: SHORT },
    Surveyed { kind: "kill", variant: "one", length: SHORT },
    Surveyed { kind: "partition", variant: "leader, both", length: LONG },
    Surveyed { kind: "snapshot", variant: "any", length: SHORT },
    Surveyed { kind: "command", variant: "", length: Duration::from_secs(1) },
    Surveyed { kind: "membership", variant: "shrink", length: LONG },
];

/// Those that this cluster can have.
pub(super) fn episodes(cluster: &Cluster<'_>) -> Vec<Episode> {
    let mut episodes = Vec::new();
    for Surveyed { kind, variant, length } in SURVEYED.iter().filter(|one| cluster.has(one.kind)) {
        let faults =
            cluster.variants(kind).into_iter().filter(|fault| fault.length_min().is_none());
        let variants = faults.map(|fault| fault.variant()).filter(|own| own.starts_with(variant));
        for variant in variants.take(if variant.is_empty() { VARIANTS_MAX } else { 1 }) {
            let mut episode = Episode::default();
            episode.add(step(Duration::ZERO, *length, kind, &variant), Duration::ZERO);
            episodes.push(episode);
        }
    }
    episodes
}
