//! Episodes that need no knowledge of the system.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use sealed::events::Kind;
use sealed::triggers::{Effect, Scope, Trigger};

use super::episode::{Cluster, Episode, for_power_loss, millis, step};
use crate::scenario::Step;
use crate::search::trial::STRONG;

/// Numbers of faults in an episode.
const COUNTS: [usize; 5] = [1, 2, 2, 2, 3];
/// Share of the faults that hit the leader, of the kinds that can aim at it.
const LEADER_SHARE: f64 = 0.6;
/// Kinds that do their work in a moment, and the share of their faults that are short for that reason.
const SUDDEN: [&str; 4] = ["kill", "power-loss", "transfer", "snapshot"];
const SHORT_SHARE: f64 = 0.6;
/// Share of the crashes and pauses of a sealed run that wait for one of the next events.
const AT_EVENT_SHARE: f64 = 0.35;
/// The kinds of those events, which every system has, and their greatest number.
const EVENTS: [Kind; 4] = [Kind::Sync, Kind::Sync, Kind::Message, Kind::Answer];
const EVENTS_MAX: u64 = 3;
/// A short crash at an event comes so many times, because chance decides what it tears.
const VOLLEY: u32 = 4;
const VOLLEY_GAP: Duration = Duration::from_millis(300);
/// The faults of a long outage. One that stands twice is drawn twice as often.
const OUTAGES: [Outage; 7] = [
    Outage { kind: "partition", variant: "leader, both" },
    Outage { kind: "partition", variant: "leader, both" },
    Outage { kind: "partition", variant: "leader, both" },
    Outage { kind: "partition", variant: "one, both" },
    Outage { kind: "pause", variant: "leader" },
    Outage { kind: "kill", variant: "leader" },
    Outage { kind: "kill", variant: "one" },
];

struct Outage {
    kind: &'static str,
    variant: &'static str,
}

/// One to three overlapping faults of these kinds; none if the cluster can have none of them. A kind
/// that stands twice is drawn twice as often.
/// With `may_wait` some begin at events.
pub(super) fn draw(
    palette: &[&'static str],
    required: Option<&'static str>,
    cluster: &Cluster<'_>,
    may_wait: bool,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let count = if cluster.shape.keep_quorum { 1 } else { *COUNTS.choose(rng)? };
    let mut drawn: Vec<&str> = palette.iter().copied().filter(|kind| cluster.has(kind)).collect();
    drawn.shuffle(rng);
    // Most faults only slow a cluster down, so one of the others comes along.
    let strong = drawn.iter().find(|kind| STRONG.contains(kind));
    let mut kinds: Vec<&str> = Vec::new();
    for kind in required.iter().filter(|kind| cluster.has(kind)).chain(strong).chain(&drawn) {
        if kinds.len() < count && !kinds.contains(kind) {
            kinds.push(kind);
        }
    }
    kinds.shuffle(rng);
    let mut episode = Episode::default();
    for kind in kinds {
        let variants = cluster.variants(kind);
        let aims = rng.random_bool(LEADER_SHARE);
        let aimed: Vec<_> =
            variants.iter().filter(|fault| aims && fault.variant().contains("leader")).collect();
        let fault = aimed.choose(rng).copied().or_else(|| variants.choose(rng))?;
        if let Some(length) = fault.length_min() {
            // A staged variant is an episode in itself.
            let mut staged = Episode::default();
            staged.add(step(Duration::ZERO, length, kind, &fault.variant()), Duration::ZERO);
            return Some(staged);
        }
        let is_short = SUDDEN.contains(&kind) && rng.random_bool(SHORT_SHARE);
        let length = millis(rng, if is_short { 150..=400 } else { 1_200..=3_200 });
        // It begins at the latest a moment after the others have ended.
        let latest = episode.length.as_millis() as u64 + 200;
        let latest = if rng.random_bool(0.5) { latest.min(600) } else { latest };
        let at = if episode.steps.is_empty() { Duration::ZERO } else { millis(rng, 0..=latest) };
        let timed = step(at, length, kind, &fault.variant());
        let waiting = (may_wait && rng.random_bool(AT_EVENT_SHARE))
            .then(|| at_next_event(&timed, cluster, rng));
        let Some(waiting) = waiting.flatten() else {
            episode.add(timed, at);
            continue;
        };
        for number in 0..if is_short { VOLLEY } else { 1 } {
            let at = at + (length + VOLLEY_GAP) * number;
            episode.add(Step { at, ..waiting.clone() }, at);
        }
    }
    (!episode.steps.is_empty()).then_some(episode)
}

/// A crash or a pause like this one, which begins at one of the next syncs or messages.
fn at_next_event(timed: &Step, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Step> {
    let mut trigger = Trigger::after(*EVENTS.choose(rng)?);
    trigger.number = rng.random_range(1..=EVENTS_MAX);
    let effect = match timed.fault.as_str() {
        "kill" => Effect::Kill,
        "power-loss" => Effect::PowerLoss,
        "pause" => Effect::Pause,
        _ => return None,
    };
    trigger.scope = match effect {
        Effect::Pause => Scope::Thread,
        _ => *[Scope::One, Scope::One, Scope::Peer, Scope::All].choose(rng)?,
    };
    trigger.is_after =
        trigger.kind != Kind::Sync || effect == Effect::Pause || rng.random_bool(0.5);
    if effect == Effect::PowerLoss {
        for_power_loss(&mut trigger, rng);
    }
    cluster.step_at_event(effect, &trigger, timed.at, timed.length)
}

/// One fault that outlasts the timeouts of a system; none if the cluster can have no such fault.
pub(super) fn outage(
    length: Duration,
    cluster: &Cluster<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let is_possible = |Outage { kind, variant }: &&Outage| {
        cluster.has(kind) && cluster.variants(kind).iter().any(|fault| fault.variant() == *variant)
    };
    let possible: Vec<&Outage> = OUTAGES.iter().filter(is_possible).collect();
    let Outage { kind, variant } = possible.choose(rng)?;
    let mut episode = Episode::default();
    episode.add(step(Duration::ZERO, length, kind, variant), Duration::ZERO);
    Some(episode)
}
