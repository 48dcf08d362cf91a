//! The places in the nodes' code at which a fault can strike, each with a run that reaches it.
//!
//! A site is a function, or the pattern of a file operation, a log line or a role. The rarer it is
//! and the less often it was struck, the more likely it is drawn. A crash leaves the same files at all
//! calls between two changes of them, so only the rarest of such calls becomes a site.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use sealed::events::{self, Call, Event, Kind, Observed};
use sealed::functions;
use sealed::triggers::Trigger;
use serde::{Deserialize, Serialize};

use super::merge::join_maps;
use super::reach::Reach;
use super::routes::{Route, Routes, Stop};
use super::trial::Trial;

/// Most sites. A program may write other words into every log line.
const SITES_MAX: usize = 20_000;
/// Time that a run needs after a strike, for its heal and for a look at the damage.
const TIME_AFTER: Duration = Duration::from_millis(1_200);
/// A run with so many steps at events is not built upon.
pub(super) const STEPS_MAX: usize = 16;
/// The shares of the strikes at operations on files, at functions, at log lines and at roles.
const SHARES: [f64; 4] = [0.45, 0.38, 0.13, 0.04];
/// Chance that a later run with as many steps replaces the run of a site, so that its context varies.
const REPLACED: f64 = 0.3;
/// Most calls around a function that add to its promise. Many rare functions at once are a rare task,
/// and a single one is mostly a detail of a library.
const BURST_MAX: usize = 25;
/// File operations this close together, in nanoseconds, belong to one task, and so many of its first
/// ones count as its beginning. A fault there meets all the rest of it.
const TASK: (i64, usize) = (20_000_000, 3);
/// The folder in which Python keeps compiled modules. They are no data of a node.
const COMPILED: &str = "__pycache__";
const MILLISECOND: u64 = 1_000_000;

/// An event in a run that can be repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Example {
    pub(super) trial: Trial,
    pub(super) seed: u64,
    pub(super) node: u16,
    /// Its time in nanoseconds, and the earliest time from which it is the first one of its site.
    pub(super) time: u64,
    pub(super) from: u64,
    /// Duration of the run in seconds.
    took: f64,
    /// A factor of its promise, for the size of the task that it belongs to.
    weight: f64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Site {
    pub(super) kind: Kind,
    /// The name of the function, or the pattern.
    pub(super) name: String,
    /// Number of runs that reached it; functions are counted by [`Reach`].
    runs: u32,
    tries: f64,
    pub(super) example: Example,
}

impl Site {
    /// Its position in [`SHARES`].
    fn class(&self) -> usize {
        match self.kind {
            Kind::Call => 1,
            Kind::Log => 2,
            Kind::Role => 3,
            _ => 0,
        }
    }

    /// Sites of one group compete, so that a large library does not get all strikes.
    fn group(&self) -> &str {
        match self.kind {
            Kind::Call => functions::module(&self.name).split("::").next().unwrap_or_default(),
            kind if kind.is_of_file() => "files",
            kind => kind.word(),
        }
    }

    fn promise(&self, reach: &Reach) -> f64 {
        let runs = if self.kind == Kind::Call {
            reach.count(functions::id(&self.name))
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

/// All sites by their kind and name, and runs that pass the file operations among them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sites {
    sites: BTreeMap<String, Site>,
    pub(super) routes: Routes,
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
        BTreeSet::from_iter(own.map(|other| (other.kind, events::pattern(&other.name)))).len()
    };
    let is_beginning = count(event.time - TASK.0, event.time) <= TASK.1;
    if is_beginning { count(event.time, event.time + TASK.0).clamp(1, BURST_MAX) } else { 1 }
}

impl Sites {
    /// Learns the sites of a run. Returns the number of new patterns of file operations.
    pub(super) fn add(
        &mut self,
        source: &Source<'_>,
        observed: &Observed,
        reach: &Reach,
        rng: &mut ChaCha8Rng,
    ) -> usize {
        let end = source.trial.spec.time_limit.saturating_sub(TIME_AFTER).as_nanos() as i64;
        let times = source.from.cast_signed()..end;
        let mut new = 0;
        let mut patterns: BTreeMap<(Kind, String), Vec<&Event>> = BTreeMap::new();
        let is_site = |event: &&Event| {
            let is_of_interest = event.kind != Kind::Call && !event.kind.is_of_socket();
            is_of_interest && times.contains(&event.time) && !event.name.contains(COMPILED)
        };
        for event in observed.events.iter().filter(is_site) {
            let name = if event.kind == Kind::Role {
                event.name.clone()
            } else {
                events::pattern(&event.name)
            };
            patterns.entry((event.kind, name)).or_default().push(event);
        }
        let stops = patterns.iter().filter(|((kind, _), _)| kind.is_of_file()).map(
            |((kind, name), all)| Stop {
                key: key(*kind, name),
                kind: *kind,
                name: name.clone(),
                first: all[0].time.cast_unsigned(),
                last: all[all.len() - 1].time.cast_unsigned(),
            },
        );
        let Source { trial, seed, took, .. } = *source;
        self.routes.add(Route { trial: trial.clone(), seed, took, stops: stops.collect() });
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
            let is_new = self.note(
                source,
                (kind, name.clone()),
                (event.node, event.time, weight),
                earlier,
                rng,
            );
            new += usize::from(is_new && kind.is_of_file());
        }
        let mut groups: BTreeMap<(u16, u64), Vec<(&Call, &str)>> = BTreeMap::new();
        for call in observed.calls.iter().filter(|call| times.contains(&call.time)) {
            groups
                .entry((call.node, call.changes))
                .or_default()
                .extend(reach.name(call.function).map(|name| (call, name)));
        }
        for group in groups.into_values() {
            let rank = |(call, name): &(&Call, &str)| {
                (
                    reach.count(call.function),
                    !self.sites.contains_key(&key(Kind::Call, name)),
                    name.contains(['{', '<']),
                )
            };
            let Some((call, name)) = group.iter().copied().min_by_key(rank) else { continue };
            let is_rare = |(other, _): &&(&Call, &str)| {
                reach.count(other.function) <= 2 * reach.count(call.function)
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
            self.note(
                source,
                (Kind::Call, name.to_owned()),
                (call.node, call.time, (burst as f64).sqrt()),
                earlier,
                rng,
            );
        }
        new
    }

    /// Counts a site. `earlier` gives the last time before the event at which its trigger may fire.
    /// Returns whether it is new.
    fn note(
        &mut self,
        source: &Source<'_>,
        (kind, name): (Kind, String),
        (node, time, weight): (u16, i64, f64),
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
        let has_room = self.sites.len() < SITES_MAX;
        match self.sites.get_mut(&key(kind, &name)) {
            Some(site) => {
                site.runs += 1;
                let steps = [trial, &site.example.trial].map(|trial| trial.spec.steps.len());
                if steps[0] < steps[1] || steps[0] == steps[1] && rng.random_bool(REPLACED) {
                    site.example = example();
                }
                false
            }
            None if has_room => {
                self.sites.insert(
                    key(kind, &name),
                    Site { kind, name, runs: 1, tries: 0.0, example: example() },
                );
                true
            }
            None => false,
        }
    }

    /// Draws one of the sites that fit, and counts a strike there. Returns it with its key.
    pub(super) fn draw(
        &mut self,
        reach: &Reach,
        fits: impl Fn(&Example) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<(String, Site)> {
        let open = self.sites.iter().filter(|(_, site)| fits(&site.example));
        let open = Vec::from_iter(open.map(|(key, site)| (key, site, site.promise(reach))));
        let mut groups: BTreeMap<(usize, &str), f64> = BTreeMap::new();
        for (_, site, promise) in &open {
            *groups.entry((site.class(), site.group())).or_default() += promise;
        }
        let mut classes = [0.0; SHARES.len()];
        groups.iter().for_each(|((class, _), sum)| classes[*class] += sum.sqrt());
        let weight = |(_, site, promise): &(&String, &Site, f64)| {
            let class = site.class();
            SHARES[class] * promise / groups[&(class, site.group())].sqrt() / classes[class]
        };
        let mut left = rng.random::<f64>() * open.iter().map(weight).sum::<f64>();
        let (key, ..) = open.iter().find(|site| {
            left -= weight(site);
            left <= 0.0
        })?;
        let key = (*key).clone();
        let site = self.sites.get_mut(&key)?;
        site.tries += 1.0;
        Some((key, site.clone()))
    }

    pub(super) fn join(&mut self, mut other: Sites) {
        let mut room = SITES_MAX.saturating_sub(self.sites.len());
        other.sites.retain(|key, _| {
            self.sites.contains_key(key) || room.checked_sub(1).map(|less| room = less).is_some()
        });
        join_maps(&mut self.sites, other.sites, |own, other| {
            own.runs = own.runs.max(other.runs);
            own.tries = own.tries.max(other.tries);
            if other.example.trial.spec.steps.len() < own.example.trial.spec.steps.len() {
                own.example = other.example;
            }
        });
        self.routes.join(other.routes);
    }

    /// Builds no further runs on those with this seed. Other runs will bring their sites back.
    pub(super) fn forget(&mut self, seed: u64) {
        self.sites.retain(|_, site| site.example.seed != seed);
        self.routes.forget(seed);
    }

    /// Adds to the number of strikes at a site.
    pub(super) fn count(&mut self, key: &str, tries: f64) {
        self.sites.entry(key.to_owned()).and_modify(|site| site.tries += tries);
    }

    /// Such as `120 of 3,400 struck`; none without sites.
    pub(super) fn totals(&self) -> Option<String> {
        let is_struck =
            |(key, site): &(&String, &Site)| site.tries > 0.5 || self.routes.has_crashed(key);
        let struck = self.sites.iter().filter(is_struck).count();
        let [struck, all] =
            [struck, self.sites.len()].map(|count| report::words::count(count as u64));
        (!self.sites.is_empty()).then(|| format!("{struck} of {all} struck"))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::search::reach::tests::{calling, knowing};

    const SECOND: i64 = 1_000_000_000;

    fn learn(sites: &mut Sites, reach: &mut Reach, observed: &Observed) -> usize {
        let trial = Trial::new(crate::run::RunSpec::default().duration(Duration::from_secs(9)));
        reach.add(observed);
        let source = Source { trial: &trial, seed: 7, took: 1.0, from: 0 };
        sites.add(&source, observed, reach, &mut ChaCha8Rng::seed_from_u64(1))
    }

    #[test]
    fn of_the_calls_between_two_changes_of_files_the_rarest_is_a_site() {
        let mut reach = knowing(&["start", "usual", "rare", "next", "late"]);
        let mut sites = Sites::default();
        reach.add(&calling(&[("usual", 1, 1)]));
        let calls = [
            ("start", -1, 0),
            ("usual", 1, 1),
            ("rare", 2, 1),
            ("next", 3, 2),
            ("late", 8 * SECOND, 3),
        ];
        learn(&mut sites, &mut reach, &calling(&calls));
        assert_eq!(Vec::from_iter(sites.sites.keys()), ["call next", "call rare"]);
    }

    #[test]
    fn rare_sites_are_drawn_first_and_their_trigger_skips_earlier_events() {
        let event = |time, kind, name: &str| Event {
            time,
            node: 1,
            kind,
            name: name.to_owned(),
            stack: Vec::new(),
            is_struck: false,
        };
        let mut reach = Reach::default();
        let mut sites = Sites::default();
        let mut observed = Observed::default();
        observed.events = vec![event(SECOND, Kind::Sync, "wal/1")];
        assert_eq!((0..100).map(|_| learn(&mut sites, &mut reach, &observed)).sum::<usize>(), 1);
        observed.events.push(event(2 * SECOND, Kind::Sync, "wal/1.tmp"));
        observed.events.insert(0, event(5, Kind::Sync, "old-wal/2.tmp"));
        learn(&mut sites, &mut reach, &observed);
        assert_eq!(sites.sites["sync wal/*.tmp"].example.from, 0);
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        let drawn =
            Vec::from_iter((0..30).map(|_| sites.draw(&reach, |_| true, &mut rng).unwrap().0));
        let usual = |drawn: &[String]| drawn.iter().filter(|key| *key == "sync wal/*").count();
        assert!(usual(&drawn[..3]) == 0 && usual(&drawn) > 0, "{drawn:?}");
        assert!(sites.draw(&reach, |_| false, &mut rng).is_none());
        sites.forget(7);
        assert!(sites.draw(&reach, |_| true, &mut rng).is_none());
        assert!(sites.routes.draw(|_| true, &mut rng).is_none());

        observed.events =
            vec![event(5, Kind::Log, "not saved 1"), event(SECOND, Kind::Log, "saved 2")];
        learn(&mut sites, &mut reach, &observed);
        assert_eq!(sites.sites["log saved *"].example.from, MILLISECOND);
    }
}
