//! The calibration episodes with which a search begins. Each has one plain fault, so that this fault is the clear cause
//! of the injection points that follow it.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use super::catch_up;
use super::episode::{Cluster, Episode, MOMENT, step};
use super::faults::COMMAND;

/// Episodes for a leader change, a lagging node, a restart and the admin commands, as far as the cluster allows them.
pub(super) fn episodes(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Vec<Episode> {
    let long = cluster.past_failover(Duration::from_millis(2_500));
    let plain = |kind: &str, start_of_variant: &str, length: Duration| {
        let faults = cluster
            .variants(kind)
            .into_iter()
            .filter(|fault| fault.length_min().is_none() && cluster.has(kind));
        let variant =
            faults.map(|fault| fault.variant()).find(|own| own.starts_with(start_of_variant))?;
        Some(Episode::from_step(step(Duration::ZERO, length, kind, &variant)))
    };
    let usual = [
        plain("partition", "leader, both", long),
        plain("kill", "one", MOMENT),
        plain("kill", "one", long),
        plain("transfer", "anybody", MOMENT),
        plain("snapshot", "any", MOMENT),
        catch_up::generate_episode(cluster, true, rng).filter(|_| cluster.has("snapshot")),
        plain("membership", "shrink", long),
    ];
    let commands = cluster
        .commands
        .iter()
        .map(|name| Episode::from_step(step(Duration::ZERO, MOMENT, COMMAND, name)));
    usual.into_iter().flatten().chain(commands).collect()
}
