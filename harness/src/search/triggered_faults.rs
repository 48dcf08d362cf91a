//! Draws a run that repeats an earlier one, with faults at some of its events. Pure.
//!
//! Only the first triggered fault surely meets its event. The others cost little and mostly meet
//! theirs too, because the timed faults and the load stay the same.

use std::time::Duration;

use nemesis::faults::kind_of;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use sealed::events::Kind;
use sealed::triggers::{Effect, Scope, Trigger};

use super::file_crashes::BaseRun;
use super::function_coverage::FunctionCoverage;
use super::injection_points::{Example, InjectionPoint, InjectionPoints, STEPS_MAX};
use super::space::Space;
use super::strategy::{Aim, Started};
use super::trial::Trial;
use crate::run::World;
use crate::run::spec::Ending;
use crate::scenario::Step;

/// A fault that can be drawn. One that stands twice in a list is drawn twice as often.
struct Choice {
    effect: Effect,
    scope: Scope,
    /// In milliseconds.
    lengths: &'static [u64],
}

impl Choice {
    const fn new(effect: Effect, scope: Scope, lengths: &'static [u64]) -> Choice {
        Choice { effect, scope, lengths }
    }
}

/// Faults that test the files of a node. They are too short for a snapshot to repair those.
const CRASHES: [Choice; 7] = [
    Choice::new(Effect::Kill, Scope::One, &[100]),
    Choice::new(Effect::Kill, Scope::One, &[100]),
    Choice::new(Effect::Kill, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::All, &[100]),
];
/// Faults under which a node and the others go on differently.
const DISRUPTIONS: [Choice; 12] = [
    Choice::new(Effect::PowerLoss, Scope::Peer, &[300, 1_500]),
    Choice::new(Effect::Kill, Scope::One, &[1_500, 3_000]),
    Choice::new(Effect::Kill, Scope::Peer, &[300, 1_500]),
    Choice::new(Effect::Kill, Scope::Peer, &[300, 1_500]),
    Choice::new(Effect::Kill, Scope::Others, &[300]),
    Choice::new(Effect::PowerLoss, Scope::Majority, &[100, 1_500]),
    Choice::new(Effect::PowerLoss, Scope::All, &[100]),
    Choice::new(Effect::Pause, Scope::Thread, &[100, 600]),
    Choice::new(Effect::Pause, Scope::Thread, &[1_500, 3_000]),
    Choice::new(Effect::Pause, Scope::One, &[1_500, 3_000]),
    Choice::new(Effect::Cut, Scope::One, &[1_500, 3_000]),
    Choice::new(Effect::Cut, Scope::One, &[600, 3_000]),
];
/// Shares of the runs with a crash at many file operations: while some have had none, and later.
const EARLY_FILE_CRASH_SHARE: f64 = 0.5;
const LATE_FILE_CRASH_SHARE: f64 = 0.2;
/// Share of the crashes among the faults at other injection points than file operations.
const CRASH_SHARE: f64 = 0.4;
/// Share of the faults at such points that wait for one of the node's next events instead.
const DEFERRED_SHARE: f64 = 0.35;
/// The kinds of those events, and their greatest number.
const DEFERRED_KINDS: [Kind; 4] = [Kind::Sync, Kind::Sync, Kind::Message, Kind::Answer];
const DEFERRED_EVENTS_MAX: u64 = 3;
/// Share of the runs that keep their ending. It hides damage in memory, such as a node that is stuck.
const ENDING_KEPT: f64 = 0.25;
/// Time at the end of a run that is left to the fault of `--ending`.
const RESERVED: Duration = Duration::from_millis(800);
/// Numbers of new faults at injection points in a run.
const COUNTS: [usize; 4] = [1, 3, 4, 5];
/// Least time between the events of two of them, in nanoseconds.
const SPACING: u64 = 900_000_000;
/// Least time between the heal of one and the next.
const GAP: Duration = Duration::from_millis(300);

/// A run with new triggered faults.
pub(super) struct Drawn {
    pub(super) started: Started,
    /// The seed of the run that it repeats.
    pub(super) seed: u64,
}

/// Draws the run. None without an injection point that fits.
pub(super) fn draw(
    points: &mut InjectionPoints,
    coverage: &FunctionCoverage,
    space: &Space,
    rng: &mut ChaCha8Rng,
) -> Option<Drawn> {
    let fits = |trial: &Trial| trial.spec.steps.len() < STEPS_MAX && space.allows_time_limit(trial);
    let base = points.file_crashes.draw(fits, rng);
    let base = base.filter(|base| {
        let has_untried = points.file_crashes.has_untried(base);
        rng.random_bool(if has_untried { EARLY_FILE_CRASH_SHARE } else { LATE_FILE_CRASH_SHARE })
    });
    let Drawn { mut started, seed } = match base {
        Some(base) => at_file_operations(base, points, space, rng),
        None => at_points(points, coverage, space, fits, rng)?,
    };
    if !rng.random_bool(ENDING_KEPT) {
        started.trial.spec.ending = Ending::None;
    }
    (started.repeats_until.is_some() && space.allows(&started.trial))
        .then_some(Drawn { started, seed })
}

/// A run with a crash at each operation of `base`, at some time between its first and its last event.
fn at_file_operations(
    base: BaseRun,
    points: &mut InjectionPoints,
    space: &Space,
    rng: &mut ChaCha8Rng,
) -> Drawn {
    let mut started = Started { trial: base.trial, aim: Aim::FileCrashes, ..Started::default() };
    for operation in base.operations {
        points.file_crashes.count(&operation.key, 1.0);
        let at = whole(Duration::from_nanos(
            rng.random_range(operation.first..=operation.first.midpoint(operation.last)),
        ));
        let mut trigger = Trigger::after_named(operation.kind, &operation.name);
        trigger.is_after = operation.kind != Kind::Sync || rng.random_bool(0.5);
        let Some(step) = step(&started.trial, &trigger, at, at, &CRASHES, space, rng) else {
            continue;
        };
        let from = at.as_nanos() as u64;
        started.repeats_until =
            Some(started.repeats_until.map_or(from, |earlier| earlier.min(from)));
        started.add(operation.key, &step);
    }
    Drawn { started, seed: base.seed }
}

/// A run with faults at a rare injection point, and at some others of the same run.
fn at_points(
    points: &mut InjectionPoints,
    coverage: &FunctionCoverage,
    space: &Space,
    fits: impl Fn(&Trial) -> bool,
    rng: &mut ChaCha8Rng,
) -> Option<Drawn> {
    let (key, point) = points.draw(coverage, |example| fits(&example.trial), rng)?;
    let Example { trial, seed, time: first, .. } = point.example.clone();
    let mut chosen = vec![(key, point)];
    // Half of the runs keep the point that was drawn first as their exact one.
    let earliest = if rng.random_bool(0.5) { first } else { 0 };
    for _ in 1..*COUNTS.choose(rng)? {
        let is_apart = |time: u64| {
            chosen.iter().all(|(_, point)| point.example.time.abs_diff(time) >= SPACING)
        };
        let fits = |other: &Example| {
            other.seed == seed
                && other.time >= earliest
                && is_apart(other.time)
                && other.trial == trial
        };
        let further = points.draw(coverage, fits, rng);
        chosen.extend(further);
    }
    chosen.sort_by_key(|(_, point)| point.example.time);
    let mut started = Started { trial, aim: Aim::InjectionPoints, ..Started::default() };
    let mut free = None;
    for (key, point) in chosen {
        let (trigger, at) = trigger_at(&point, free, rng)?;
        let expected = at.max(Duration::from_nanos(point.example.time));
        // Crashes at file operations are left to `at_file_operations`.
        let crashes = !point.kind.is_of_file() && rng.random_bool(CRASH_SHARE);
        let choices = if crashes { &CRASHES[..] } else { &DISRUPTIONS };
        let Some(step) = step(&started.trial, &trigger, at, expected, choices, space, rng) else {
            continue;
        };
        free = Some(expected + step.length + GAP);
        started.repeats_until.get_or_insert(point.example.time + 1);
        started.add(key, &step);
    }
    Some(Drawn { started, seed })
}

/// A trigger at a point, with the time from which it waits. That is `free` or later if another
/// triggered fault comes before it.
fn trigger_at(
    point: &InjectionPoint,
    free: Option<Duration>,
    rng: &mut ChaCha8Rng,
) -> Option<(Trigger, Duration)> {
    let example = &point.example;
    let mut trigger = Trigger::after_named(point.kind, &point.name);
    let mut at = example.from;
    if free.is_none() && !point.kind.is_of_file() && rng.random_bool(DEFERRED_SHARE) {
        trigger = Trigger::after(*DEFERRED_KINDS.choose(rng)?);
        trigger.number = rng.random_range(1..=DEFERRED_EVENTS_MAX);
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
    at: Duration,
    expected: Duration,
    choices: &[Choice],
    space: &Space,
    rng: &mut ChaCha8Rng,
) -> Option<Step> {
    let kinds = space.faults(World::Sealed);
    let nodes = space.nodes(&trial.spec);
    let is_torn = rng.random_bool(0.5);
    let has_disks = trial.spec.disk_model.is_some();
    let possible = choices.iter().filter_map(|&Choice { effect, scope, lengths }| {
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
    let possible: Vec<_> = possible.collect();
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
