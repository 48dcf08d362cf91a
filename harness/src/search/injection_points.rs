//! The places in the nodes' code at which a fault can be triggered, each with a run that reaches it.
//! The output and `hunt.json` call them sites.
//!
//! An injection point is a function, or the pattern of a file operation, a log line or a role. The
//! rarer it is and the fewer faults it has had, the more likely it is drawn. A crash leaves the same
//! files at all calls between two changes of them, so only the rarest of such calls becomes a point.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use sealed::events::{self, Call, Event, Kind, Observed};
use sealed::functions;
use sealed::triggers::Trigger;
use serde::{Deserialize, Serialize};

use super::file_crashes::{BaseRun, FileCrashes, FileOperation};
use super::function_coverage::FunctionCoverage;
use super::merge::join_maps;
use super::trial::Trial;

/// Most injection points. A program may write other words into every log line.
const POINTS_MAX: usize = 20_000;
/// Time that a run needs after a triggered fault, for its heal and for a look at the damage.
const TIME_AFTER: Duration = Duration::from_millis(1_200);
/// A run with so many steps at events is not built upon.
pub(super) const STEPS_MAX: usize = 16;
/// The shares of the faults at operations on files, at functions, at log lines and at roles.
const SHARES: [f64; 4] = [0.45, 0.38, 0.13, 0.04];
/// Chance that a later run with as many steps replaces the run of a point, so that its context varies.
const REPLACED: f64 = 0.3;
/// Most calls around a function that add to its score. Many rare functions at once are a rare task,
/// and a single one is mostly a detail of a library.
const BURST_MAX: usize = 25;
/// File operations this close together, in nanoseconds, belong to one task, and so many of its first
/// ones count as its beginning. A fault there meets all the rest of it.
const TASK_SPAN: i64 = 20_000_000;
const TASK_BEGINNING: usize = 3;
/// The folder in which Python keeps compiled modules. They are no data of a node.
const COMPILED: &str = "__pycache__";
const MILLISECOND: u64 = 1_000_000;

/// An event in a run that can be repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Example {
    pub(super) trial: Trial,
    pub(super) seed: u64,
    pub(super) node: u16,
    /// Its time in nanoseconds, and the earliest time from which it is the first one of its point.
    pub(super) time: u64,
    pub(super) from: u64,
    /// Duration of the run in seconds.
    took: f64,
    /// A factor of its score, for the size of the task that it belongs to.
    weight: f64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct InjectionPoint {
    pub(super) kind: Kind,
    /// The name of the function, or the pattern.
    pub(super) name: String,
    /// Number of runs that reached it; functions are counted by [`FunctionCoverage`].
    runs: u32,
    tries: f64,
    pub(super) example: Example,
}

impl InjectionPoint {
    /// Its position in [`SHARES`].
    fn class(&self) -> usize {
        match self.kind {
            Kind::Call => 1,
            Kind::Log => 2,
            Kind::Role => 3,
            _ => 0,
        }
    }

    /// Points of one group compete, so that a large library does not get all faults.
    fn group(&self) -> &str {
        match self.kind {
            Kind::Call => functions::module(&self.name).split("::").next().unwrap_or_default(),
            kind if kind.is_of_file() => "files",
            kind => kind.word(),
        }
    }

    fn score(&self, coverage: &FunctionCoverage) -> f64 {
        let runs = if self.kind == Kind::Call {
            coverage.count(functions::id(&self.name))
        } else {
            self.runs
        };
        let tries = 1.0 + self.tries;
        let cost =
            self.example.took.max(1.0) * (1.0 + self.example.trial.spec.steps.len() as f64).sqrt();
        self.example.weight / (f64::from(runs.max(1)).sqrt() * tries * tries * cost)
    }
}

/// A run whose events are learned.
pub(super) struct Source<'a> {
    pub(super) trial: &'a Trial,
    pub(super) seed: u64,
    pub(super) took: f64,
    /// The time from which it differs from the run that it repeats, and was watched.
    pub(super) from: u64,
}

/// An event or a call at an injection point.
struct Occurrence {
    kind: Kind,
    /// The name of the function, or the pattern.
    name: String,
    node: u16,
    time: i64,
    /// See [`Example::weight`].
    weight: f64,
}

/// All injection points by their kind and name, and runs that pass the file operations among them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct InjectionPoints {
    #[serde(rename = "sites")]
    by_key: BTreeMap<String, InjectionPoint>,
    #[serde(rename = "routes")]
    pub(super) file_crashes: FileCrashes,
}

fn key(kind: Kind, name: &str) -> String {
    format!("{} {name}", kind.word())
}

/// A time after `earlier` and not after `time`, in whole milliseconds if there is one.
fn between(earlier: Option<u64>, time: u64) -> u64 {
    let next = earlier.map_or(0, |earlier| (earlier + 1).min(time));
    Some(next.next_multiple_of(MILLISECOND)).filter(|whole| *whole <= time).unwrap_or(next)
}

/// The number of different file operations in the task that begins with this event; 1 if it is not
/// at the beginning of one.
fn task_after(event: &Event, all: &[Event]) -> usize {
    let count = |from: i64, to: i64| {
        let near = &all[all.partition_point(|other| other.time < from)
            ..all.partition_point(|other| other.time < to)];
        let own = near.iter().filter(|other| other.node == event.node && other.kind.is_of_file());
        let patterns: BTreeSet<_> =
            own.map(|other| (other.kind, events::pattern(&other.name))).collect();
        patterns.len()
    };
    let is_beginning = count(event.time - TASK_SPAN, event.time) <= TASK_BEGINNING;
    if is_beginning { count(event.time, event.time + TASK_SPAN).clamp(1, BURST_MAX) } else { 1 }
}

impl InjectionPoints {
    /// Learns the injection points of a run. Returns the number of new patterns of file operations.
    pub(super) fn add(
        &mut self,
        source: &Source<'_>,
        observed: &Observed,
        coverage: &FunctionCoverage,
        rng: &mut ChaCha8Rng,
    ) -> usize {
        let end = source.trial.spec.time_limit.saturating_sub(TIME_AFTER).as_nanos() as i64;
        let times = source.from.cast_signed()..end;
        let mut new = 0;
        let mut patterns: BTreeMap<(Kind, String), Vec<&Event>> = BTreeMap::new();
        let is_point = |event: &&Event| {
            let is_of_interest = event.kind != Kind::Call && !event.kind.is_of_socket();
            is_of_interest && times.contains(&event.time) && !event.name.contains(COMPILED)
        };
        for event in observed.events.iter().filter(is_point) {
            let name = if event.kind == Kind::Role {
                event.name.clone()
            } else {
                events::pattern(&event.name)
            };
            patterns.entry((event.kind, name)).or_default().push(event);
        }
        let operations = patterns.iter().filter(|((kind, _), _)| kind.is_of_file()).map(
            |((kind, name), all)| FileOperation {
                key: key(*kind, name),
                kind: *kind,
                name: name.clone(),
                first: all[0].time.cast_unsigned(),
                last: all[all.len() - 1].time.cast_unsigned(),
            },
        );
        let Source { trial, seed, took, .. } = *source;
        self.file_crashes.add(BaseRun {
            trial: trial.clone(),
            seed,
            took,
            operations: operations.collect(),
        });
        for ((kind, name), all) in patterns {
            let event = all.choose(rng).expect("a pattern has an event");
            let weight =
                if kind.is_of_file() { task_after(event, &observed.events) as f64 } else { 1.0 };
            let trigger = Trigger::after_named(kind, &name);
            let is_earlier = |other: &&Event| {
                (other.kind, other.node) == (kind, event.node)
                    && other.time < event.time
                    && trigger.fits(&other.name)
            };
            let earlier = || {
                observed
                    .events
                    .iter()
                    .rfind(is_earlier)
                    .and_then(|other| other.time.try_into().ok())
            };
            let occurrence =
                Occurrence { kind, name: name.clone(), node: event.node, time: event.time, weight };
            let is_new = self.note(source, occurrence, earlier, rng);
            new += usize::from(is_new && kind.is_of_file());
        }
        let mut groups: BTreeMap<(u16, u64), Vec<(&Call, &str)>> = BTreeMap::new();
        for call in observed.calls.iter().filter(|call| times.contains(&call.time)) {
            groups
                .entry((call.node, call.changes))
                .or_default()
                .extend(coverage.name(call.function).map(|name| (call, name)));
        }
        for group in groups.into_values() {
            let rank = |(call, name): &(&Call, &str)| {
                (
                    coverage.count(call.function),
                    !self.by_key.contains_key(&key(Kind::Call, name)),
                    name.contains(['{', '<']),
                )
            };
            let Some((call, name)) = group.iter().copied().min_by_key(rank) else { continue };
            let is_rare = |(other, _): &&(&Call, &str)| {
                coverage.count(other.function) <= 2 * coverage.count(call.function)
            };
            let burst = group.iter().filter(is_rare).count().min(BURST_MAX);
            let is_earlier = |other: &&Call| {
                (other.function, other.node) == (call.function, call.node) && other.time < call.time
            };
            // Only first calls are seen, so an earlier process may have called it until its end.
            let earlier = || match observed.calls.iter().any(|other| is_earlier(&other)) {
                true => Some(call.time.cast_unsigned().saturating_sub(MILLISECOND)),
                false => source.from.checked_sub(1),
            };
            let occurrence = Occurrence {
                kind: Kind::Call,
                name: name.to_owned(),
                node: call.node,
                time: call.time,
                weight: (burst as f64).sqrt(),
            };
            self.note(source, occurrence, earlier, rng);
        }
        new
    }

    /// Counts a point. `earlier` gives the last time before the event at which its trigger may fire.
    /// Returns whether it is new.
    fn note(
        &mut self,
        source: &Source<'_>,
        Occurrence { kind, name, node, time, weight }: Occurrence,
        earlier: impl FnOnce() -> Option<u64>,
        rng: &mut ChaCha8Rng,
    ) -> bool {
        let Source { trial, seed, took, .. } = *source;
        let time = time.cast_unsigned();
        let example = || Example {
            trial: trial.clone(),
            seed,
            node,
            time,
            from: between(earlier(), time),
            took,
            weight,
        };
        let has_capacity = self.by_key.len() < POINTS_MAX;
        match self.by_key.get_mut(&key(kind, &name)) {
            Some(point) => {
                point.runs += 1;
                let steps = [trial, &point.example.trial].map(|trial| trial.spec.steps.len());
                if steps[0] < steps[1] || steps[0] == steps[1] && rng.random_bool(REPLACED) {
                    point.example = example();
                }
                false
            }
            None if has_capacity => {
                self.by_key.insert(
                    key(kind, &name),
                    InjectionPoint { kind, name, runs: 1, tries: 0.0, example: example() },
                );
                true
            }
            None => false,
        }
    }

    /// Draws one of the points that fit, and counts a fault there. Returns it with its key.
    pub(super) fn draw(
        &mut self,
        coverage: &FunctionCoverage,
        fits: impl Fn(&Example) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<(String, InjectionPoint)> {
        let open = self.by_key.iter().filter(|(_, point)| fits(&point.example));
        let open: Vec<_> = open.map(|(key, point)| (key, point, point.score(coverage))).collect();
        let mut groups: BTreeMap<(usize, &str), f64> = BTreeMap::new();
        for (_, point, score) in &open {
            *groups.entry((point.class(), point.group())).or_default() += score;
        }
        let mut classes = [0.0; SHARES.len()];
        groups.iter().for_each(|((class, _), sum)| classes[*class] += sum.sqrt());
        let weight = |(_, point, score): &(&String, &InjectionPoint, f64)| {
            let class = point.class();
            SHARES[class] * score / groups[&(class, point.group())].sqrt() / classes[class]
        };
        let mut left = rng.random::<f64>() * open.iter().map(weight).sum::<f64>();
        let (key, ..) = open.iter().find(|point| {
            left -= weight(point);
            left <= 0.0
        })?;
        let key = (*key).clone();
        let point = self.by_key.get_mut(&key)?;
        point.tries += 1.0;
        Some((key, point.clone()))
    }

    pub(super) fn join(&mut self, mut other: InjectionPoints) {
        let mut free = POINTS_MAX.saturating_sub(self.by_key.len());
        other.by_key.retain(|key, _| {
            self.by_key.contains_key(key) || free.checked_sub(1).map(|less| free = less).is_some()
        });
        join_maps(&mut self.by_key, other.by_key, |own, other| {
            own.runs = own.runs.max(other.runs);
            own.tries = own.tries.max(other.tries);
            if other.example.trial.spec.steps.len() < own.example.trial.spec.steps.len() {
                own.example = other.example;
            }
        });
        self.file_crashes.join(other.file_crashes);
    }

    /// Builds no further runs on those with this seed. Other runs will bring their points back.
    pub(super) fn forget(&mut self, seed: u64) {
        self.by_key.retain(|_, point| point.example.seed != seed);
        self.file_crashes.forget(seed);
    }

    /// Adds to the number of faults at a point.
    pub(super) fn count(&mut self, key: &str, tries: f64) {
        self.by_key.entry(key.to_owned()).and_modify(|point| point.tries += tries);
    }

    /// Such as `120 of 3,400 struck`; none without points.
    pub(super) fn totals(&self) -> Option<String> {
        let is_tried = |(key, point): &(&String, &InjectionPoint)| {
            point.tries > 0.5 || self.file_crashes.has_crashed(key)
        };
        let tried = self.by_key.iter().filter(is_tried).count();
        let [tried, all] =
            [tried, self.by_key.len()].map(|count| report::words::count(count as u64));
        (!self.by_key.is_empty()).then(|| format!("{tried} of {all} struck"))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::search::function_coverage::tests::{calling, knowing};

    const SECOND: i64 = 1_000_000_000;

    fn learn(
        points: &mut InjectionPoints,
        coverage: &mut FunctionCoverage,
        observed: &Observed,
    ) -> usize {
        let trial = Trial::new(crate::run::RunSpec::default().duration(Duration::from_secs(9)));
        coverage.add(observed);
        let source = Source { trial: &trial, seed: 7, took: 1.0, from: 0 };
        points.add(&source, observed, coverage, &mut ChaCha8Rng::seed_from_u64(1))
    }

    #[test]
    fn of_the_calls_between_two_changes_of_files_the_rarest_is_an_injection_point() {
        let mut coverage = knowing(&["start", "usual", "rare", "next", "late"]);
        let mut points = InjectionPoints::default();
        coverage.add(&calling(&[("usual", 1, 1)]));
        let calls = [
            ("start", -1, 0),
            ("usual", 1, 1),
            ("rare", 2, 1),
            ("next", 3, 2),
            ("late", 8 * SECOND, 3),
        ];
        learn(&mut points, &mut coverage, &calling(&calls));
        assert_eq!(points.by_key.keys().collect::<Vec<_>>(), ["call next", "call rare"]);
    }

    #[test]
    fn rare_points_are_drawn_first_and_their_trigger_skips_earlier_events() {
        let event = |time, kind, name: &str| Event {
            time,
            node: 1,
            kind,
            name: name.to_owned(),
            stack: Vec::new(),
            is_struck: false,
        };
        let mut coverage = FunctionCoverage::default();
        let mut points = InjectionPoints::default();
        let mut observed = Observed::default();
        observed.events = vec![event(SECOND, Kind::Sync, "wal/1")];
        assert_eq!(
            (0..100).map(|_| learn(&mut points, &mut coverage, &observed)).sum::<usize>(),
            1
        );
        observed.events.push(event(2 * SECOND, Kind::Sync, "wal/1.tmp"));
        observed.events.insert(0, event(5, Kind::Sync, "old-wal/2.tmp"));
        learn(&mut points, &mut coverage, &observed);
        assert_eq!(points.by_key["sync wal/*.tmp"].example.from, 0);
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        let drawn = (0..30).map(|_| points.draw(&coverage, |_| true, &mut rng).unwrap());
        let drawn: Vec<String> = drawn.map(|(key, _)| key).collect();
        let usual = |drawn: &[String]| drawn.iter().filter(|key| *key == "sync wal/*").count();
        assert!(usual(&drawn[..3]) == 0 && usual(&drawn) > 0, "{drawn:?}");
        assert!(points.draw(&coverage, |_| false, &mut rng).is_none());
        points.forget(7);
        assert!(points.draw(&coverage, |_| true, &mut rng).is_none());
        assert!(points.file_crashes.draw(|_| true, &mut rng).is_none());

        observed.events =
            vec![event(5, Kind::Log, "not saved 1"), event(SECOND, Kind::Log, "saved 2")];
        learn(&mut points, &mut coverage, &observed);
        assert_eq!(points.by_key["log saved *"].example.from, MILLISECOND);
    }
}
