//! An election storm: one long episode that keeps a cluster between leaders.
//!
//! ```text
//! delay        ██████████████████████  slow links, so that candidates and old leaders overlap
//! hold storm   ██████████████████████  each directed link gets a new fate in each election
//! kill storm   ██████████████████████  in half of the runs, nodes crash right after a promise
//! ```
//!
//! The tracer makes the single decisions, because they depend on the traffic. A storm is not observed, because no
//! injection point could be traced to one of its many faults.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tracer::events::Kind;

use super::episode::{Cluster, Episode, step};

/// The mean latencies of the links, in failovers.
const LATENCIES: [f64; 2] = [0.05, 0.15];

/// Generates a storm of this length. `None` if the cluster allows no holds.
pub(super) fn generate_episode(
    cluster: &Cluster<'_>,
    length: Duration,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let holds = step(Duration::ZERO, length, "hold", "storm, 1s");
    if !cluster.allows(&holds) || cluster.shape.keep_quorum {
        return None;
    }
    let mut episode = Episode::default();
    let mut add = |kind, variant: &str| {
        episode.add(step(Duration::ZERO, length, kind, variant), Duration::ZERO);
    };
    let failover = cluster.failover;
    let latency_max = failover.mul_f64(2.0 * LATENCIES.choose(rng)?);
    add("delay", &format!("all, 0ms..{}ms", latency_max.as_millis().max(1)));
    let storm = format!("storm, {}ms", failover.as_millis());
    add("hold", &storm);
    // Without syncs there are no promises.
    if let Some(kind) =
        cluster.crash_of_all(rng).filter(|_| cluster.has_events(Kind::Sync) && rng.random())
    {
        add(kind, &storm);
    }
    Some(episode)
}
