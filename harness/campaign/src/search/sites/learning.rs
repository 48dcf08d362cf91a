//! Learns the injection points of a run, and what led to each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use platform::NodeId;
use report::results::RoleSample;
use runner::run::combined;
use runner::run::prepare::resolved::ENDING_LEAD;
use runner::scenario::{BegunStep, Step};
use tracer::events::{self, Call, Event, Kind, Observed};

use super::cause::{COMMANDS, SHORT};
use super::{Cause, SITES_MAX, Site, Sites, Timing, key};
use crate::outcome::GeneratedCase;
use crate::search::behaviour::WOULD_ACT;
use crate::search::function_coverage::FunctionCoverage;

/// Maximum number of faults in a cause.
const STEPS_MAX: usize = 3;
/// Minimum and maximum length of an outage that is stored as the cause of a point reached after its heal. A short
/// outage may have been enough only under a high load. The maximum counts from the failover.
const FAULT_MIN: Duration = Duration::from_secs(2);
const FAULT_MAX: Duration = Duration::from_secs(3);
/// Faults that are at most this far apart belong to one cause.
const CLOSE: Duration = Duration::from_millis(500);
/// How much later than before an injection point may be reached. Below: the longest wait for a regular point.
const SLACK: Duration = Duration::from_millis(300);
const PERIOD_MAX: Duration = Duration::from_secs(3);
/// An injection point needs no fault if it was reached in this many quarters of a run, on some node with no active
/// fault.
const QUARTERS_MIN: usize = 4;
/// To count as regular, an injection point must be reached at least once this long after the last heal.
const CALM: Duration = Duration::from_secs(1);
/// A regular injection point is attributed to an admin command if it is reached this soon after the command's start.
const AT_ONCE: Duration = Duration::from_millis(50);
/// Of the lines that a node logs within this time, in nanoseconds, only the first few become injection points. The
/// others are the rest of a message, or a list of settings.
const LINES_SPAN: i64 = 1_000_000;
const LINES_MAX: usize = 2;
/// Maximum number of nearby calls that add to a function's weight. Many rare functions at once indicate a rare task,
/// while a single one is mostly a detail of a library.
const BURST_MAX: usize = 25;

/// Folders that hold no node data: Python's compiled modules, and the assertions.
const NO_DATA: [&str; 2] = ["__pycache__", "/mnt/run/assertions/"];

/// A run from whose events the search learns injection points.
pub(crate) struct Source<'a> {
    pub(in crate::search) trial: &'a GeneratedCase,
    /// The run's options that change the system, by their long names.
    pub(in crate::search) options: BTreeMap<String, String>,
    pub(in crate::search) begun: &'a [BegunStep],
    pub(in crate::search) roles: &'a [RoleSample],
    pub(in crate::search) observed: &'a Observed,
    /// The time at which the run's load ended, including all postponements.
    pub(in crate::search) length: Duration,
    pub(in crate::search) failover: Duration,
}

/// One event or call at an injection point.
struct Occurrence {
    node: u16,
    time: Duration,
    weight: f64,
}

/// The occurrences of each injection point in a run, by the point's kind and name.
type Occurrences = BTreeMap<(Kind, String), Vec<Occurrence>>;

impl Sites {
    /// Learns the injection points of a run. Returns the number of new patterns of file operations.
    pub(in crate::search) fn add(
        &mut self,
        source: &Source<'_>,
        coverage: &FunctionCoverage,
    ) -> usize {
        let mut occurrences = source.events();
        occurrences.append(&mut source.calls(self, coverage));
        let mut new = 0;
        for ((kind, name), all) in occurrences {
            let key = key(kind, &name);
            let Some(seen) = source.site(kind, name, &all) else { continue };
            if let Some(site) = self.0.get_mut(&key) {
                site.merge(seen, u32::saturating_add);
            } else if self.0.len() < SITES_MAX {
                self.0.insert(key, seen);
                new += usize::from(kind.is_of_file());
            }
        }
        new
    }
}

impl Source<'_> {
    /// The time of an event, if it came while the run had its load, and before the fault of `--ending`.
    fn time(&self, nanoseconds: i64) -> Option<Duration> {
        let time = Duration::from_nanos(nanoseconds.try_into().ok()?);
        (time + ENDING_LEAD < self.length).then_some(time)
    }

    fn events(&self) -> Occurrences {
        let mut occurrences = Occurrences::new();
        let is_site = |event: &&Event| {
            let is_no_data = NO_DATA.iter().any(|folder| event.name.contains(folder));
            event.kind != Kind::Call && !event.kind.is_of_socket() && !is_no_data
        };
        let mut recent_lines: BTreeMap<u16, Vec<i64>> = BTreeMap::new();
        for event in self.observed.events.iter().filter(is_site) {
            let Some(time) = self.time(event.time) else { continue };
            if event.name.contains(WOULD_ACT) {
                continue;
            }
            let lines = recent_lines.entry(event.node).or_default();
            lines.retain(|time| event.kind == Kind::Log && event.time - time < LINES_SPAN);
            lines.extend((event.kind == Kind::Log).then_some(event.time));
            if lines.len() > LINES_MAX {
                continue;
            }
            let name = match event.kind {
                Kind::Role => event.name.clone(),
                _ => events::pattern(&event.name),
            };
            if event.kind.is_of_file() && has_random_word(&name) {
                continue;
            }
            let all = occurrences.entry((event.kind, name)).or_default();
            // A rename mostly makes a task take effect.
            let weight = if event.kind == Kind::Rename { 2.0 } else { 1.0 };
            all.push(Occurrence { node: event.node, time, weight });
        }
        occurrences
    }

    /// The injection points at function calls. Of the calls between two changes of a node's files, only the rarest
    /// counts.
    fn calls(&self, known: &Sites, coverage: &FunctionCoverage) -> Occurrences {
        let mut groups: BTreeMap<(u16, u64), Vec<(&Call, &str)>> = BTreeMap::new();
        for call in self.observed.calls.iter().filter(|call| self.time(call.time).is_some()) {
            let named = coverage.name(call.function).map(|name| (call, name));
            groups.entry((call.node, call.changes)).or_default().extend(named);
        }
        let mut occurrences = Occurrences::new();
        for group in groups.into_values() {
            let rank = |(call, name): &(&Call, &str)| {
                let is_new = known.get(&key(Kind::Call, name)).is_none();
                (coverage.calling_run_count(call.function), is_new, name.contains(['{', '<']))
            };
            let Some((call, name)) = group.iter().copied().min_by_key(rank) else { continue };
            let is_rare = |(other, _): &&(&Call, &str)| {
                coverage.calling_run_count(other.function)
                    <= 2 * coverage.calling_run_count(call.function)
            };
            let weight = (group.iter().filter(is_rare).count().min(BURST_MAX) as f64).sqrt();
            let same = self.observed.calls.iter().filter(|other| other.function == call.function);
            let all = same.filter_map(|other| {
                Some(Occurrence { node: other.node, time: self.time(other.time)?, weight })
            });
            occurrences.entry((Kind::Call, name.to_owned())).or_insert_with(|| all.collect());
        }
        occurrences
    }

    fn site(&self, kind: Kind, name: String, all: &[Occurrence]) -> Option<Site> {
        let nodes: BTreeSet<u16> = all.iter().map(|occurrence| occurrence.node).collect();
        let is_on_leader = |occurrence: &Occurrence| {
            let time = occurrence.time.as_nanos() as u64;
            let sample = self.roles.iter().rfind(|sample| sample.time <= time);
            let role = sample.and_then(|sample| sample.nodes.get(&NodeId(occurrence.node)));
            role.is_some_and(|role| role.is_leader())
        };
        Some(Site {
            kind,
            name,
            causes: self.causes(kind, all, nodes.len()),
            is_on_leader: all.iter().any(is_on_leader),
            is_on_all: nodes.len() == usize::from(self.trial.spec.nodes),

            weight: all.first()?.weight,
            tries: BTreeMap::new(),
            opened: BTreeSet::new(),
        })
    }

    /// The cause for a point that is reached without a fault, all through the run and more often than faults occur.
    fn regular(&self, all: &[Occurrence], nodes: usize) -> Option<Cause> {
        let limit = self.length;
        let quarter = |occurrence: &Occurrence| (occurrence.time * 4).div_duration_f64(limit) as u8;
        let quarters: BTreeSet<u8> = all.iter().map(quarter).collect();
        let period = limit.mul_f64(nodes as f64 / all.len() as f64);
        let is_regular = quarters.len() >= QUARTERS_MIN
            && period <= PERIOD_MAX
            && all.len() > self.begun.len() * nodes
            && all.iter().any(|occurrence| self.is_calm(occurrence.time));
        is_regular.then(|| Cause {
            delay: whole(period + SLACK),
            timing: Timing::Regular,
            ..Cause::default()
        })
    }

    /// The cause for a function that the first operations call. Only its first call is known, but later operations
    /// probably call it too.
    fn of_every_operation(&self, kind: Kind, all: &[Occurrence]) -> Option<Cause> {
        let is_at_once = |call: &Occurrence| call.time < SLACK && self.is_calm(call.time);
        (kind == Kind::Call && all.iter().any(is_at_once)).then(|| Cause {
            delay: SLACK,
            timing: Timing::Regular,
            ..Cause::default()
        })
    }

    /// Whether no fault was active at this time, or shortly before.
    fn is_calm(&self, time: Duration) -> bool {
        self.begun
            .iter()
            .all(|begun| time < begun.time || begun.time + begun.step.length + CALM < time)
    }

    /// The causes of these occurrences of an injection point, by their keys. Each has the time of its first occurrence.
    fn causes(&self, kind: Kind, all: &[Occurrence], nodes: usize) -> BTreeMap<String, Cause> {
        let found: Vec<Cause> =
            match self.regular(all, nodes).or_else(|| self.of_every_operation(kind, all)) {
                Some(regular) => std::iter::once(regular).chain(self.commands(all)).collect(),
                None => all.iter().map(|occurrence| self.cause_at(occurrence.time)).collect(),
            };
        let mut causes = BTreeMap::new();
        for cause in found {
            causes.entry(cause.key()).or_insert_with(|| Cause {
                options: self.options.clone(),
                workloads: combined::workload_names(&self.trial.spec.workload)
                    .map(str::to_owned)
                    .collect(),
                hits: 1,
                ..cause
            });
        }
        causes
    }

    /// The cause that consists of the last group of faults before this time.
    fn cause_at(&self, time: Duration) -> Cause {
        let mut before: Vec<&BegunStep> =
            self.begun.iter().filter(|begun| begun.time <= time).collect();
        if before.is_empty() {
            return Cause { delay: whole(time + SLACK), timing: Timing::Early, ..Cause::default() };
        }
        before.sort_by_key(|begun| std::cmp::Reverse(begun.time));
        let mut faults: Vec<&BegunStep> = Vec::new();
        for begun in before {
            let is_close =
                |later: &&BegunStep| begun.time + begun.step.length + CLOSE >= later.time;
            if faults.len() < STEPS_MAX && faults.last().is_none_or(is_close) {
                faults.push(begun);
            }
        }
        faults.reverse();
        cause(&faults, time, self.failover)
    }

    /// The admin commands right after which a regular injection point was reached.
    fn commands(&self, all: &[Occurrence]) -> impl Iterator<Item = Cause> {
        let commands = self.begun.iter().filter(|begun| COMMANDS.contains(&begun.step.kind()));
        commands.filter_map(|begun| {
            let span = begun.time..begun.time + AT_ONCE;
            let during = all.iter().find(|occurrence| span.contains(&occurrence.time))?;
            Some(cause(&[begun], during.time, self.failover))
        })
    }
}

/// Builds the cause of an event at `time`. Its steps get the fixed times at which `faults` began, because their trigger
/// events may not come again.
fn cause(faults: &[&BegunStep], time: Duration, failover: Duration) -> Cause {
    let Some(first) = faults.first() else {
        return Cause { delay: Duration::from_secs(1), ..Cause::default() };
    };
    if let [only] = faults
        && only.step.length > SHORT
        && time >= only.time + only.step.length
    {
        let length = only.step.length.clamp(FAULT_MIN, failover + FAULT_MAX);
        let steps = vec![Step { at: Duration::ZERO, length, ..only.timed() }];
        let delay = whole(time - only.time - only.step.length + length + SLACK);
        // It is not known whether a shorter fault is enough.
        let misses = u32::from(length < only.step.length);
        return Cause { steps, delay, misses, ..Cause::default() };
    }
    let timed = |begun: &&BegunStep| Step { at: whole(begun.time - first.time), ..begun.timed() };
    let delay = whole(time - first.time + SLACK);
    Cause { steps: faults.iter().map(timed).collect(), delay, ..Cause::default() }
}

fn whole(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

/// Whether a path has a random word like `HLFoMv`, which no other run will have. Most random words have a digit, and
/// then their pattern gives the injection point a stable name.
fn has_random_word(path: &str) -> bool {
    path.split(|sign: char| !sign.is_ascii_alphabetic()).any(|word| {
        let capitals = word.chars().filter(char::is_ascii_uppercase).count();
        word.len() >= 6 && capitals < word.len() && capitals * 3 >= word.len()
    })
}
