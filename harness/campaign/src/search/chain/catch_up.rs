//! An episode in which a node falls so far behind that it needs a snapshot.
//!
//! ```text
//! one node     ████████████████ away     █ perhaps a crash at one of its next syncs
//! the others           ███████ snapshots or maintenance
//! ```

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tracer::events::Kind;
use tracer::triggers::{Effect, Trigger, Whose};

use super::episode::{Cluster, Episode, MOMENT, step};
use super::faults::{COMMAND, SNAPSHOT};

/// The time allowed for the other nodes to take snapshots. Installing a snapshot takes about as long.
const COMPACTION: Duration = Duration::from_millis(1_500);
/// Installing a snapshot takes about this many syncs.
const SYNCS: u64 = 5;

/// The faults that can make a node fall behind. Partition is listed twice: only then does the node keep its clients.
fn outages(cluster: &Cluster<'_>) -> Vec<&'static str> {
    ["partition", "partition", "pause", "kill"]
        .into_iter()
        .filter(|kind| cluster.has(kind))
        .collect()
}

pub(super) fn is_possible(cluster: &Cluster<'_>) -> bool {
    cluster.shape.nodes >= 3 && !outages(cluster).is_empty()
}

/// Generates the episode. With `is_plain` it has the mildest outage and no crash, so that any targeted fault can be
/// added.
pub(super) fn generate_episode(
    cluster: &Cluster<'_>,
    is_plain: bool,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let kinds = outages(cluster);
    let kind = *if is_plain { kinds.first() } else { kinds.choose(rng) }
        .filter(|_| is_possible(cluster))?;
    // The node may be the leader.
    let behind = cluster.past_failover(Duration::from_secs(2));
    let length = behind + COMPACTION + MOMENT;
    let mut episode = Episode::from_step(step(
        Duration::ZERO,
        length,
        kind,
        if kind == "partition" { "one, both" } else { "one" },
    ));
    episode.is_catch_up = true;
    // The load goes on while the node catches up, also in the last episode of a run.
    // After a partition, TCP first backs off for some seconds.
    episode.length += COMPACTION * if kind == "partition" { 4 } else { 1 };
    let mut trigger = Trigger::after(Kind::Sync);
    trigger.whose = Some(Whose::Same);
    trigger.number = rng.random_range(1..=SYNCS);
    let effect = *[Effect::Kill, Effect::PowerLoss].choose(rng)?;
    if let Some(crash) = cluster
        .step_at_event(effect, &trigger, length, MOMENT)
        .filter(|_| !is_plain && cluster.has_events(Kind::Sync) && rng.random_ratio(2, 3))
    {
        episode.add(crash, length);
    }
    if cluster.has(SNAPSHOT) {
        episode.add(step(behind, COMPACTION, SNAPSHOT, "leader"), behind);
    } else if let Some(name) = cluster.commands.choose(rng).filter(|_| rng.random()) {
        episode.add(step(behind, COMPACTION, COMMAND, name), behind);
    }
    Some(episode)
}
