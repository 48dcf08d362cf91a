//! An episode that leaves a minority broken for longer than the failover may take, so that no heal
//! can hide a majority that does not serve.

use std::time::Duration;

use nemesis::fault::{ClusterShape, fault_kind};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use report::metrics::Limit;

use super::episode::{Cluster, Episode, step};
use super::faults::{Choice, FaultPool};

/// How long the fault outlasts the failover limit. Operations that fail in this time prove the outage.
const PROOF: Duration = Duration::from_secs(3);
/// The kinds of fault that can break some nodes for any length of time, and leave the others intact.
const LASTING: [&str; 10] = [
    "partition",
    "pause",
    "kill",
    "power-loss",
    "crash-loop",
    "flapping",
    "slow",
    "stuck-disk",
    "disk-full",
    "disk-error",
];

/// The length of a fault that tests this limit.
pub(in crate::search) fn length(limit: &Limit) -> Duration {
    limit.failover_time().unwrap_or_default() + PROOF
}

/// Generates the episode. `None` if the cluster allows no fault to which the limit applies.
pub(super) fn generate_episode(
    limit: &Limit,
    menu: &mut FaultPool,
    cluster: &Cluster<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let is_meant = |kind: &str| limit.fault_kind().map_or(LASTING.contains(&kind), |it| it == kind);
    let Choice::Plain(kind) =
        menu.pick_fault(|it| matches!(it, Choice::Plain(kind) if is_meant(kind)), rng)?
    else {
        return None;
    };
    // The standby of a pair counts as a majority.
    let shape = ClusterShape { keep_quorum: cluster.shape.nodes > 2, ..cluster.shape };
    let variants = nemesis::faults::step_variants(fault_kind(kind).ok()?, shape);
    let variants = Vec::from_iter(variants.iter().map(|fault| fault.variant()));
    let aims = rng.random_ratio(2, 3);
    let aimed = Vec::from_iter(variants.iter().filter(|it| aims && it.contains("leader")));
    let variant = aimed.choose(rng).copied().or_else(|| variants.choose(rng))?;
    Some(Episode::from_step(step(Duration::ZERO, length(limit), kind, variant)))
}
