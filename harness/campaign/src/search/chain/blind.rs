//! Generates unguided episodes: random faults that need no knowledge of the system's code.

use std::sync::Arc;
use std::time::Duration;

use nemesis::fault::Fault;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use runner::scenario::Step;
use tracer::events::Kind;
use tracer::triggers::{Effect, Scope, Trigger};

use super::catch_up;
use super::episode::{Cluster, Episode, MOMENT, for_power_loss, random_millis, step};
use super::faults::{COMMAND, Choice, FaultPool, OUTAGES, SNAPSHOT};
use crate::search::measured::FAILOVER_MIN;

/// Maximum number of faults in an episode.
const FAULTS_MAX: usize = 3;
const CRASHES: [&str; 2] = ["kill", "power-loss"];
/// Admin commands that are retried until they succeed, so that no other fault can prevent them.
const REPEATED: [&str; 3] = ["transfer", SNAPSHOT, COMMAND];
/// The kinds of event that every system has. Below: a fault waits for at most this many of them.
const EVENTS: [Kind; 4] = [Kind::Sync, Kind::Sync, Kind::Message, Kind::Answer];
const EVENTS_MAX: u64 = 3;
/// A short event-triggered crash is repeated this many times, because chance decides which writes it tears.
const VOLLEY: u32 = 4;

/// A randomly chosen fault: its kind and its variant.
struct Drawn {
    kind: &'static str,
    fault: Arc<dyn Fault>,
}

/// Generates one to three overlapping faults; `None` if the menu is empty. With `may_wait`, some wait for events.
pub(super) fn generate_episode(
    menu: &mut FaultPool,
    cluster: &Cluster<'_>,
    may_wait: bool,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let first = menu.pick_fault(|_| true, rng)?;
    if first == Choice::CatchUp {
        return catch_up::generate_episode(cluster, false, rng);
    }
    let least = if first.is_weak() { 2 } else { 1 };
    let count = if cluster.shape.keep_quorum || !first.is_single() {
        1
    } else {
        rng.random_range(least..=FAULTS_MAX)
    };
    let mut choices = vec![first];
    for _ in 1..count {
        // A weak fault alone only slows a cluster down.
        let needs_strong = choices.iter().all(Choice::is_weak);
        let fits = |choice: &Choice| {
            choice.is_single() && !choices.contains(choice) && !(needs_strong && choice.is_weak())
        };
        choices.extend(menu.pick_fault(fits, rng));
    }
    let mut faults =
        Vec::from_iter(choices.iter().filter_map(|choice| variant(choice, cluster, rng)));
    faults.shuffle(rng);
    faults.sort_by_key(|drawn| {
        REPEATED.contains(&drawn.kind)
            || !drawn.fault.footprint(cluster.shape.nodes.into()).needs_calm()
    });

    let mut episode = Episode::default();
    for (position, drawn) in faults.iter().enumerate() {
        let Some(at) = start(drawn, &faults[..position], &episode, cluster, rng) else { continue };
        let length = length(drawn, cluster, rng);
        let timed = step(at, length, drawn.kind, &drawn.fault.variant());
        let waiting = (may_wait && (is_lone_crash(drawn.kind, cluster) || rng.random_ratio(1, 3)))
            .then(|| at_next_event(&timed, cluster, rng));
        let Some(waiting) = waiting.flatten() else {
            episode.add(timed, at);
            continue;
        };
        for number in 0..if length < MOMENT * 2 { VOLLEY } else { 1 } {
            let at = at + (length + MOMENT) * number;
            episode.add(Step { at, ..waiting.clone() }, at);
        }
    }
    (!episode.steps.is_empty()).then_some(episode)
}

/// Whether this fault crashes a single-node cluster. Nothing happens while it is down, so only the timing matters.
fn is_lone_crash(kind: &str, cluster: &Cluster<'_>) -> bool {
    cluster.shape.nodes == 1 && CRASHES.contains(&kind)
}

/// An episode with a single fault, which no other fault can prevent. Prefers a strong fault from the menu.
pub(super) fn single_fault_episode(
    menu: &mut FaultPool,
    cluster: &Cluster<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let strong = menu.pick_fault(|choice| choice.is_single() && !choice.is_weak(), rng);
    let drawn =
        variant(&strong.or_else(|| menu.pick_fault(Choice::is_single, rng))?, cluster, rng)?;
    Some(Episode::from_step(step(
        Duration::ZERO,
        length(&drawn, cluster, rng),
        drawn.kind,
        &drawn.fault.variant(),
    )))
}

/// Picks a variant of `choice`. A fault that can target the leader does so half of the time.
fn variant(choice: &Choice, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Drawn> {
    let kind = match choice {
        Choice::Plain(kind) | Choice::Staged(kind) => *kind,
        Choice::Command(name) => {
            return Some(Drawn {
                kind: COMMAND,
                fault: nemesis::faults::named_command(&nemesis::faults::COMMAND, name)?,
            });
        }
        Choice::CatchUp => return None,
    };
    let mut variants = cluster.variants(kind);
    variants.retain(|fault| fault.length_min().is_none() == choice.is_single());
    let aims: bool = rng.random();
    let aimed =
        Vec::from_iter(variants.iter().filter(|fault| aims && fault.variant().contains("leader")));
    let fault = aimed.choose(rng).copied().or_else(|| variants.choose(rng))?;
    Some(Drawn { kind, fault: fault.clone() })
}

/// Picks a start time during the earlier faults, or right after them if they would prevent this fault. `None` if this
/// fault needs a cluster that has recovered from them.
fn start(
    drawn: &Drawn,
    earlier: &[Drawn],
    episode: &Episode,
    cluster: &Cluster<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Duration> {
    let nodes = usize::from(cluster.shape.nodes);
    let own = drawn.fault.footprint(nodes);
    // A node can crash while its disk is in trouble.
    let obstacles = earlier
        .iter()
        .filter(|other| !(CRASHES.contains(&drawn.kind) && other.kind.contains("disk")));
    let others = Vec::from_iter(obstacles.map(|other| other.fault.footprint(nodes)));
    if earlier.is_empty() {
        return Some(Duration::ZERO);
    }
    if !REPEATED.contains(&drawn.kind) && own.is_prevented_by(&others, nodes) {
        return (!own.needs_calm()).then_some(episode.length + MOMENT);
    }
    let head_start =
        if others.iter().any(|other| other.needs_calm()) { MOMENT } else { Duration::ZERO };
    let span = (episode.length + MOMENT).saturating_sub(head_start);
    let span = if rng.random() { span.min(MOMENT * 2) } else { span };
    Some(head_start + random_millis(rng, 0..=span.as_millis() as u64))
}

/// Picks the length of a fault. An outage ends before, around or after a failover. Crashes and commands are often very
/// short. A fault that does not target the leader seldom causes a failover, so it usually ends before one.
fn length(Drawn { kind, fault }: &Drawn, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Duration {
    let awaits_failover = fault.variant().contains("leader") || rng.random_ratio(1, 4);
    let failover = if awaits_failover { cluster.failover } else { FAILOVER_MIN }.as_millis() as u64;
    if let Some(stages) = fault.length_min() {
        cluster.past_failover(stages + random_millis(rng, 0..=3_000))
    } else if is_lone_crash(kind, cluster)
        || (CRASHES.contains(kind) || REPEATED.contains(kind)) && rng.random()
    {
        random_millis(rng, 150..=400)
    } else if !OUTAGES.contains(kind)
        && !["stuck-disk", "partial", "half-open", "hold"].contains(kind)
    {
        random_millis(rng, 1_200..=3_200)
    } else if rng.random_ratio(1, 3) {
        random_millis(rng, failover / 2..=failover * 5 / 4)
    } else {
        random_millis(rng, failover + 500..=failover + 3_500)
    }
}

/// A crash or a pause like `timed`, but triggered by one of the next syncs or messages.
fn at_next_event(timed: &Step, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Step> {
    let is_alone = cluster.shape.nodes == 1;
    let kind = *EVENTS.choose(rng)?;
    let mut trigger = Trigger::after(if cluster.has_events(kind) { kind } else { Kind::Answer });
    trigger.number = rng.random_range(1..=EVENTS_MAX);
    let effect = match timed.kind() {
        "kill" => Effect::Kill,
        "power-loss" => Effect::PowerLoss,
        "pause" => Effect::Pause,
        _ => return None,
    };
    trigger.scope = match effect {
        Effect::Pause => Scope::Thread,
        _ if is_alone => Scope::One,
        _ => *[Scope::One, Scope::One, Scope::Peer, Scope::All].choose(rng)?,
    };
    trigger.is_after =
        trigger.kind != Kind::Sync || effect == Effect::Pause || rng.random_bool(0.5);
    if effect == Effect::PowerLoss {
        for_power_loss(&mut trigger, rng);
    }
    cluster.step_at_event(effect, &trigger, timed.at, timed.length)
}

/// An episode with one leader fault that outlasts the system's timeouts. `None` if the cluster allows no such fault.
pub(super) fn leader_outage_episode(
    length: Duration,
    cluster: &Cluster<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let silent = Vec::from_iter(
        ["partition", "partition", "pause"].into_iter().filter(|kind| cluster.has(kind)),
    );
    let kind = silent
        .choose(rng)
        .copied()
        .or_else(|| CRASHES.into_iter().find(|kind| cluster.has(kind)))?;
    Some(Episode::from_step(step(
        Duration::ZERO,
        length,
        kind,
        if kind == "partition" { "leader, both" } else { "leader" },
    )))
}
