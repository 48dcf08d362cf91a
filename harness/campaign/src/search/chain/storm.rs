//! An episode that keeps a cluster between leaders: many short faults, and no recovery between them.
//!
//! ```text
//! slow links    ██████████████████████████████████████
//! the leader    ████    ███    █████   ███    ████
//! a new leader       ██       █      ███      █
//! ```
//!
//! A storm deposes leaders as above, or has contested elections, or splits five nodes in ever new ways.
//! tools/exam/README.md shows what each of these techniques adds. A storm has one or two
//! series of faults, and a series repeats one kind of fault, because many bugs need the same accident
//! twice. All times are in failovers.
//!
//! A storm consists of ordinary steps, even for its slow links, so scenarios, experiments and
//! `shrink` need no code for storms. A storm is not observed, because no injection point could be
//! traced to one of its many faults.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use runner::scenario::Step;
use tracer::events::Kind;
use tracer::triggers::{Effect, Scope, Trigger, Whose};

use super::episode::{Cluster, Episode, for_power_loss, step};
use crate::search::plan::Technique;

const LENGTH: f64 = 12.0;
const LATENCIES: [f64; 4] = [0.02, 0.05, 0.1, 0.16];
/// The length, in failovers, of a crash after which the node restarts at once.
const AT_ONCE: Range<f64> = 0.004..0.02;
/// The length, in failovers, of a fault during which the other nodes probably elect a leader.
const AWAY: Range<f64> = 0.8..2.2;
const EVENTS: [Kind; 4] = [Kind::Message, Kind::Message, Kind::Sync, Kind::Answer];
const BRIDGE: &str = "bridge, both";
const SPLITS: [&str; 3] = ["halves, both", BRIDGE, "leader-minority, both"];
const CRASHES: [Effect; 2] = [Effect::Kill, Effect::PowerLoss];
const OUTAGES: [Effect; 5] =
    [Effect::Cut, Effect::Cut, Effect::Kill, Effect::PowerLoss, Effect::Pause];

/// One kind of fault that is repeated throughout an election storm.
struct Series {
    fault: Repeated,
    length: Range<f64>,
    /// The time from the start of one fault to the start of the next, in failovers.
    period: Range<f64>,
}

enum Repeated {
    AtEvent(Effect, Trigger),
    /// A partition with one of these shapes each time.
    Partition(Vec<String>),
}

/// Picks the techniques for all election storms of one run.
pub(super) fn techniques(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> BTreeSet<Technique> {
    use Technique::*;
    let chances: &[(Technique, f64)] = if rng.random_ratio(1, 3) && has_bridge(cluster) {
        // Slow links give a second candidate time to ask for its votes.
        &[(Contests, 1.0), (Restarts, 0.5), (Latency, 0.9)]
    } else if cluster.shape.nodes > 3 && cluster.has("partition") && rng.random() {
        // Crashes would clear what the candidates of a minority have gathered.
        &[(Splits, 1.0), (Latency, 0.9)]
    } else {
        &[(Leaders, 1.0), (NewLeaders, 0.5), (Latency, 0.8)]
    };
    chances.iter().filter(|(_, chance)| rng.random_bool(*chance)).map(|(it, _)| *it).collect()
}

/// Generates an election storm. `None` if the cluster allows none of the faults of these techniques.
pub(super) fn generate_episode(
    cluster: &Cluster<'_>,
    techniques: &BTreeSet<Technique>,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let mut episode = Episode { is_storm: true, ..Episode::default() };
    let has_contests = techniques.contains(&Technique::Contests);
    for step in has_contests.then(|| contests(cluster, rng)).flatten().unwrap_or_default() {
        episode.add(step, Duration::ZERO);
    }
    for technique in techniques {
        let series = match technique {
            Technique::Leaders => of_leader(cluster, rng),
            Technique::NewLeaders => of_new_leader(cluster, rng),
            Technique::Restarts => restarts(cluster, rng),
            Technique::Splits => Some(splits(cluster, rng)),
            _ => None,
        };
        let Some(series) = series else { continue };
        let mut at = 0.1 + rng.random_range(0.0..series.period.start);
        while at < LENGTH {
            if let Some(step) = series.step(time(at, cluster), cluster, rng) {
                episode.add(step, Duration::ZERO);
            }
            at += rng.random_range(series.period.clone());
        }
    }
    episode.steps.first()?;
    if techniques.contains(&Technique::Latency) {
        let latency = *if has_contests { LATENCIES.last() } else { LATENCIES.choose(rng) }?;
        let variant = format!("all, {}ms", time(latency, cluster).as_millis());
        episode.add(step(Duration::ZERO, episode.length, "delay", &variant), Duration::ZERO);
    }
    Some(episode)
}

fn has_bridge(cluster: &Cluster<'_>) -> bool {
    cluster.has("partition") && shapes(cluster).iter().any(|shape| shape == BRIDGE)
}

fn time(failovers: f64, cluster: &Cluster<'_>) -> Duration {
    Duration::from_millis(cluster.failover.mul_f64(failovers).as_millis().max(1) as u64)
}

fn effect(among: &[Effect], cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Effect> {
    let usable = among.iter().filter(|it| cluster.has(nemesis::faults::kind_of(**it).name));
    Vec::from_iter(usable.copied()).choose(rng).copied()
}

fn event(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Trigger {
    let kind = EVENTS.choose(rng).copied().filter(|kind| cluster.has_events(*kind));
    Trigger::after(kind.unwrap_or(Kind::Message))
}

/// A series of faults that depose the leader. A crash deposes it even if it restarts at once.
fn deposing(trigger: Trigger, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Series> {
    let effect = effect(&OUTAGES, cluster, rng)?;
    let length = if CRASHES.contains(&effect) && rng.random() { AT_ONCE } else { AWAY };
    Some(Series { fault: Repeated::AtEvent(effect, trigger), length, period: 1.2..3.2 })
}

fn of_leader(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Series> {
    let mut trigger = event(cluster, rng);
    trigger.whose = Some(Whose::Leader);
    deposing(trigger, cluster, rng)
}

fn of_new_leader(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Series> {
    deposing(Trigger::after_named(Kind::Role, "leader"), cluster, rng)
}

/// A series of instant restarts, so that a node may forget a promise while messages that rely on it are in flight.
fn restarts(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Series> {
    let fault = Repeated::AtEvent(effect(&CRASHES, cluster, rng)?, event(cluster, rng));
    Some(Series { fault, length: AT_ONCE, period: 0.3..1.2 })
}

fn shapes(cluster: &Cluster<'_>) -> Vec<String> {
    cluster.variants("partition").iter().map(|fault| fault.variant()).collect()
}

/// A series of back-to-back partitions. Both sides have several nodes, so that both hold elections.
fn splits(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Series {
    let mut shapes = shapes(cluster);
    shapes.retain(|shape| SPLITS.contains(&shape.as_str()));
    let length = rng.random_range(1.5..3.5);
    Series {
        fault: Repeated::Partition(shapes),
        length: length * 0.9..length,
        period: length + 0.02..length + 0.1,
    }
}

/// Contested elections: all nodes restart in one term, and two sides that cannot see each other ask the same voter. If
/// both win, they lead for long enough to be seen. Between two contests, the cluster agrees on its term again.
fn contests(cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Vec<Step>> {
    const PERIOD: usize = 4;
    let mut trigger = Trigger::after(Kind::Message);
    trigger.scope = Scope::All;
    let restart = Series {
        fault: Repeated::AtEvent(effect(&CRASHES, cluster, rng)?, trigger),
        length: AT_ONCE,
        period: 0.0..0.0,
    };
    let mut steps = Vec::new();
    for start in (0..LENGTH as usize).step_by(PERIOD) {
        let at = time(start as f64 + 0.1, cluster);
        steps.extend([
            step(at, time(2.5, cluster), "partition", BRIDGE),
            restart.step(at, cluster, rng)?,
        ]);
    }
    Some(steps)
}

impl Series {
    fn step(&self, at: Duration, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Option<Step> {
        let length = time(rng.random_range(self.length.clone()), cluster);
        let (effect, mut trigger) = match &self.fault {
            Repeated::Partition(shapes) => {
                return Some(step(at, length, "partition", shapes.choose(rng)?));
            }
            Repeated::AtEvent(effect, trigger) => (*effect, trigger.clone()),
        };
        if trigger.kind != Kind::Role {
            trigger.number = rng.random_range(1..=cluster.shape.nodes).into();
        }
        if effect == Effect::PowerLoss {
            for_power_loss(&mut trigger, rng);
        }
        cluster.step_at_event(effect, &trigger, at, length)
    }
}
