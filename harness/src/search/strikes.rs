//! Draws a run that repeats an earlier one, with faults at some of its events. Pure.
//!
//! Only the first strike surely meets its event. The others cost little and mostly meet theirs too,
//! because the timed faults and the load stay the same.

use std::time::Duration;

use nemesis::faults::kind_of;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use sealed::events::Kind;
use sealed::triggers::{Effect, Scope, Trigger};

use super::reach::Reach;
use super::routes::Route;
use super::sites::{Example, STEPS_MAX, Site, Sites};
use super::space::Space;
use super::strategy::{Aim, Started};
use super::trial::Trial;
use crate::run::World;
use crate::run::spec::Ending;
use crate::scenario::Step;

/// A fault with its lengths in milliseconds. One that stands twice is drawn twice as often.
type Choice = (Effect, Scope, &'static [u64]);

/// Faults that test the files of a node. They are too short for a snapshot to repair those.
const CRASHES: [Choice; 7] = [
    (Effect::Kill, Scope::One, &[100]),
    (Effect::Kill, Scope::One, &[100]),
    (Effect::Kill, Scope::One, &[100]),
    (Effect::PowerLoss, Scope::One, &[100]),
    (Effect::PowerLoss, Scope::One, &[100]),
    (Effect::PowerLoss, Scope::One, &[100]),
    (Effect::PowerLoss, Scope::All, &[100]),
];
/// Faults under which a node and the others go on differently.
const DISRUPTIONS: [Choice; 12] = [
    (Effect::PowerLoss, Scope::Peer, &[300, 1_500]),
    (Effect::Kill, Scope::One, &[1_500, 3_000]),
    (Effect::Kill, Scope::Peer, &[300, 1_500]),
    (Effect::Kill, Scope::Peer, &[300, 1_500]),
    (Effect::Kill, Scope::Others, &[300]),
    (Effect::PowerLoss, Scope::Majority, &[100, 1_500]),
    (Effect::PowerLoss, Scope::All, &[100]),
    (Effect::Pause, Scope::Thread, &[100, 600]),
    (Effect::Pause, Scope::Thread, &[1_500, 3_000]),
    (Effect::Pause, Scope::One, &[1_500, 3_000]),
    (Effect::Cut, Scope::One, &[1_500, 3_000]),
    (Effect::Cut, Scope::One, &[600, 3_000]),
];
/// Shares of the runs with a crash at many file operations: while some have had none, and later.
const ROUTE_SHARES: (f64, f64) = (0.5, 0.2);
/// Share of the crashes among the strikes at other sites than file operations.
const CRASH_SHARE: f64 = 0.4;
/// Share of the strikes at such sites that wait for one of the node's next events instead, with the
/// kinds of those and their greatest number.
const DEFERRED: (f64, [Kind; 4], u64) =
    (0.35, [Kind::Sync, Kind::Sync, Kind::Message, Kind::Answer], 3);
/// Share of the runs that keep their ending. It hides damage in memory, such as a node that is stuck.
const ENDING_KEPT: f64 = 0.25;
/// Time at the end of a run that is left to the fault of `--ending`.
const RESERVED: Duration = Duration::from_millis(800);
/// Numbers of new strikes at sites in a run.
const COUNTS: [usize; 4] = [1, 3, 4, 5];
/// Least time between the events of two of them, in nanoseconds.
const SPACING: u64 = 900_000_000;
/// Least time between the heal of one and the next.
const GAP: Duration = Duration::from_millis(300);

/// Draws the run, and returns it with its seed. None without a site that fits.
pub(super) fn draw(
    sites: &mut Sites,
    reach: &Reach,
    space: &Space,
    rng: &mut ChaCha8Rng,
) -> Option<(Started, u64)> {
    let fits = |trial: &Trial| trial.spec.steps.len() < STEPS_MAX && space.allows_time_limit(trial);
    let route = sites.routes.draw(fits, rng);
    let route = route.filter(|(_, has_new)| {
        rng.random_bool(if *has_new { ROUTE_SHARES.0 } else { ROUTE_SHARES.1 })
    });
    let (mut started, seed) = match route {
        Some((route, _)) => along(route, sites, space, rng),
        None => at_sites(sites, reach, space, fits, rng)?,
    };
    if !rng.random_bool(ENDING_KEPT) {
        started.trial.spec.ending = Ending::None;
    }
    (started.repeats_until.is_some() && space.allows(&started.trial)).then_some((started, seed))
}

/// A run with a crash at each stop of a route, at some time between its first and its last event.
fn along(route: Route, sites: &mut Sites, space: &Space, rng: &mut ChaCha8Rng) -> (Started, u64) {
    let mut started = Started { trial: route.trial, aim: Aim::Route, ..Started::default() };
    for stop in route.stops {
        sites.routes.count(&stop.key, 1.0);
        let at = whole(Duration::from_nanos(
            rng.random_range(stop.first..=stop.first.midpoint(stop.last)),
        ));
        let mut trigger = Trigger::after_named(stop.kind, &stop.name);
        trigger.is_after = stop.kind != Kind::Sync || rng.random_bool(0.5);
        let Some(step) = step(&started.trial, &trigger, (at, at), &CRASHES, space, rng) else {
            continue;
        };
        let from = at.as_nanos() as u64;
        started.repeats_until =
            Some(started.repeats_until.map_or(from, |earlier| earlier.min(from)));
        started.add(stop.key, &step);
    }
    (started, route.seed)
}

/// A run with strikes at a rare site, and at some others of the same run.
fn at_sites(
    sites: &mut Sites,
    reach: &Reach,
    space: &Space,
    fits: impl Fn(&Trial) -> bool,
    rng: &mut ChaCha8Rng,
) -> Option<(Started, u64)> {
    let mut chosen = vec![sites.draw(reach, |example| fits(&example.trial), rng)?];
    let Example { trial, seed, time: first, .. } = chosen[0].1.example.clone();
    // Half of the runs keep the site that was drawn first as their exact one.
    let earliest = if rng.random_bool(0.5) { first } else { 0 };
    for _ in 1..*COUNTS.choose(rng)? {
        let is_apart =
            |time: u64| chosen.iter().all(|(_, site)| site.example.time.abs_diff(time) >= SPACING);
        let fits = |other: &Example| {
            other.seed == seed
                && other.time >= earliest
                && is_apart(other.time)
                && other.trial == trial
        };
        let further = sites.draw(reach, fits, rng);
        chosen.extend(further);
    }
    chosen.sort_by_key(|(_, site)| site.example.time);
    let mut started = Started { trial, aim: Aim::Sites, ..Started::default() };
    let mut free = None;
    for (key, site) in chosen {
        let (trigger, at) = trigger_at(&site, free, rng)?;
        let expected = at.max(Duration::from_nanos(site.example.time));
        // Routes have the crashes at file operations.
        let crashes = !site.kind.is_of_file() && rng.random_bool(CRASH_SHARE);
        let choices = if crashes { &CRASHES[..] } else { &DISRUPTIONS };
        let Some(step) = step(&started.trial, &trigger, (at, expected), choices, space, rng) else {
            continue;
        };
        free = Some(expected + step.length + GAP);
        started.repeats_until.get_or_insert(site.example.time + 1);
        started.add(key, &step);
    }
    Some((started, seed))
}

/// A trigger at a site, with the time from which it waits. That is `free` or later if another strike
/// comes before it.
fn trigger_at(
    site: &Site,
    free: Option<Duration>,
    rng: &mut ChaCha8Rng,
) -> Option<(Trigger, Duration)> {
    let example = &site.example;
    let mut trigger = Trigger::after_named(site.kind, &site.name);
    let mut at = example.from;
    if free.is_none() && !site.kind.is_of_file() && rng.random_bool(DEFERRED.0) {
        trigger = Trigger::after(*DEFERRED.1.choose(rng)?);
        trigger.number = rng.random_range(1..=DEFERRED.2);
        at = example.time;
    }
    trigger.node = free.is_none().then_some(example.node);
    trigger.is_after = match trigger.kind {
        Kind::Call => false,
        Kind::Sync => rng.random_bool(0.5),
        _ => true,
    };
    Some((trigger, Duration::from_nanos(at).max(free.map(whole).unwrap_or_default())))
}

fn whole(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

/// A step with one of these faults, which waits from `at` on for an event at the `expected` time.
/// None if no fault fits to the system, or into the run.
fn step(
    trial: &Trial,
    trigger: &Trigger,
    (at, expected): (Duration, Duration),
    choices: &[Choice],
    space: &Space,
    rng: &mut ChaCha8Rng,
) -> Option<Step> {
    let kinds = space.faults(World::Sealed);
    let nodes = space.nodes(&trial.spec);
    let is_torn = rng.random_bool(0.5);
    let has_disks = trial.spec.disk_model.is_some();
    let possible = choices.iter().filter_map(|&(effect, scope, lengths)| {
        let mut trigger = trigger.clone();
        trigger.scope = scope;
        trigger.is_torn = is_torn && effect == Effect::PowerLoss;
        let kind = kind_of(effect);
        let variant = trigger.to_string();
        let fits = kinds.contains(&kind.name)
            && kind.nodes_min <= nodes
            && (has_disks || effect != Effect::PowerLoss);
        (fits && nemesis::faults::trigger(kind, &variant, nodes).is_ok())
            .then_some((kind.name, variant, lengths))
    });
    let possible = Vec::from_iter(possible);
    let (fault, variant, lengths) = possible.choose(rng)?;
    let left = trial.spec.time_limit.saturating_sub(expected + RESERVED);
    let length = Duration::from_millis(*lengths.choose(rng)?).min(whole(left));
    let variant = Some(variant.clone());
    (!length.is_zero()).then(|| Step {
        at,
        length,
        fault: (*fault).to_owned(),
        variant,
        seed: None,
    })
}
