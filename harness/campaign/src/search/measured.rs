//! The times and costs of a system, as its runs have shown them. They set the lengths of faults and
//! runs, the load, and the number of concurrent runs. Pure.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use nemesis::record::FaultRecord;
use report::operations::pair_events;
use report::recorded_run::RecordedRun;
use report::results::RoleSample;
use report::words;
use runner::run::{RunSpec, World};
use serde::{Deserialize, Serialize};
use workloads::history::{Event, EventKind};

use crate::executor::pool::ChildRun;

/// Number of latest samples that are kept. Older ones are dropped, because the machine and the binaries may change.
const SAMPLES_MAX: usize = 15;
/// The failover time that is assumed until one was measured, and the minimum that is ever assumed.
pub(super) const FAILOVER_MIN: Duration = Duration::from_secs(1);
/// A failover that seems shorter than this had begun before its fault.
const TIMED_FAILOVER_MIN: Duration = Duration::from_millis(100);
/// A system that has no new leader this long after losing its leader is taken to have no automatic failover.
const FAILOVER_MAX: Duration = Duration::from_secs(30);
/// A run lasts for at least this many failover times, and a real run for this many cluster start times. The recovery
/// limit is at least as long.
pub(super) const SLOW_FACTOR: u32 = 3;
const UNTIMED_ELECTION: Duration = Duration::from_secs(90);
/// A system is costly if a fault-free run of two seconds takes this much CPU time. A healthy run of most systems takes
/// less than half of that.
const COSTLY_RUN: Duration = Duration::from_millis(2_500);
/// The faults that take a leader away without a warning.
const SILENT_OUTAGES: [&str; 3] = ["partition", "pause", "power-loss"];

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Samples(VecDeque<f64>);

impl Samples {
    fn add(&mut self, sample: f64) {
        self.0.extend(Some(sample).filter(|sample| sample.is_finite()));
        self.0.drain(..self.0.len().saturating_sub(SAMPLES_MAX));
    }

    fn or<'a>(&'a self, other: &'a Samples) -> &'a Samples {
        if self.0.is_empty() { other } else { self }
    }

    fn median(&self) -> Option<f64> {
        self.quantile(1, 2)
    }

    /// The sample that is greater than `part` of `parts` of all samples.
    fn quantile(&self, part: usize, parts: usize) -> Option<f64> {
        let mut sorted = Vec::from_iter(self.0.iter().copied());
        sorted.sort_by(f64::total_cmp);
        sorted.get(sorted.len() * part / parts).copied()
    }

    /// The median of samples in seconds, in whole milliseconds.
    fn time(&self) -> Option<Duration> {
        Some(Duration::from_millis((self.median()? * 1e3) as u64))
    }
}

/// The timeouts of a system in one run; see `timeouts.rs`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Timeouts {
    /// The default, or the only ones that the search may use.
    #[default]
    Usual,
    Short,
}

/// The times that depend on the timeouts of a system.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Elections {
    /// Seconds from the loss of the leader until another node led.
    failovers: Samples,
    /// Like `failovers`, but after a kill, which the other nodes may notice at once.
    failovers_after_kills: Samples,
    /// The longest time for which the leader was away without a successor.
    longest_vacancy: Duration,
    /// The longest time from the end of all faults until a node led again.
    longest_election: Duration,
}

impl Elections {
    fn best_samples(&self) -> &Samples {
        self.failovers.or(&self.failovers_after_kills)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Measured {
    /// Seconds until a real cluster served.
    starts: Samples,
    /// Seconds of virtual time until a simulated cluster served.
    #[serde(rename = "sealed_starts")]
    simulated_starts: Samples,
    /// The elections of the runs with the default timeouts.
    #[serde(flatten)]
    usual: Elections,
    /// The elections of the runs with short timeouts.
    short: Elections,
    /// The timeouts of the run that is being drawn or measured.
    #[serde(skip)]
    timeouts: Timeouts,
    has_one_leader: bool,
    /// Seconds that a successful operation took before the first fault of a run.
    latencies: Samples,
    /// Operations per second before the first fault, in the runs whose clients were mostly busy.
    capacities: Samples,
    #[serde(rename = "sealed_capacities")]
    simulated_capacities: Samples,
    /// The cores that a real run used.
    cores: Samples,
    /// The CPU time of the first preflight run, which is mostly that of starting programs.
    pub(super) preflight_cpu: Option<Duration>,
}

fn has_leader(sample: &RoleSample) -> bool {
    sample.nodes.values().any(|role| role.is_leader())
}

/// The responses per second, if the clients spent most of their time waiting for responses. One slow response per
/// client does not count, because it may only be the first connection.
fn saturated_rate(events: &[Event]) -> Option<f64> {
    let operations = pair_events(events);
    let end = events.last()?.time;
    let length = end.checked_sub(events.first()?.time)?;
    let clients = BTreeSet::from_iter(operations.iter().map(|it| it.process)).len() as u64;
    let waits =
        operations.iter().map(|it| it.end().unwrap_or(end).saturating_sub(it.invocation.time));
    let answered = operations.iter().filter(|it| it.outcome() != EventKind::Info).count() as u64;
    (answered > clients && waits.sum::<u64>() * 4 > clients * length * 3)
        .then(|| answered as f64 * 1e9 / length as f64)
}

impl Measured {
    /// Lets all failover times, and the limits that follow from them, be those of runs with these `timeouts`.
    pub(super) fn select(&mut self, timeouts: Timeouts) {
        self.timeouts = timeouts;
    }

    fn elections(&self) -> &Elections {
        match self.timeouts {
            Timeouts::Usual => &self.usual,
            Timeouts::Short => &self.short,
        }
    }

    fn elections_mut(&mut self) -> &mut Elections {
        match self.timeouts {
            Timeouts::Usual => &mut self.usual,
            Timeouts::Short => &mut self.short,
        }
    }

    pub(super) fn add_start(&mut self, run: &ChildRun, spec: &RunSpec) {
        if spec.is_simulated() {
            if let Some(serving) = run.results().and_then(|results| results.facts.began_at) {
                self.simulated_starts.add(serving.saturating_sub(tracer::WALL_START) as f64 / 1e9);
            }
        } else if let Some(start) = run.start_of_cluster() {
            self.starts.add(start.as_secs_f64());
            // A crowded machine makes a run longer, which must not look like room for more runs.
            self.cores.add(run.cpu.div_duration_f64(run.took.min(start + spec.time_limit)));
        }
    }

    pub(super) fn add_history(&mut self, run: &RecordedRun) {
        self.add_failovers(&run.faults, &run.facts.roles);
        self.add_elections(&run.faults, &run.facts.roles);
        let first_fault = run.faults.iter().filter_map(|fault| fault.installed_time).min();
        let calm =
            run.events.partition_point(|event| first_fault.is_none_or(|time| event.time < time));
        let succeeded = pair_events(&run.events[..calm])
            .into_iter()
            .filter(|operation| operation.outcome() == EventKind::Ok);
        let latencies = succeeded.filter_map(|operation| {
            Some(operation.end()?.saturating_sub(operation.invocation.time) as f64 / 1e9)
        });
        if let Some(latency) = Samples(latencies.collect()).median() {
            self.latencies.add(latency);
        }
        let is_simulated = run.info.world == "sealed";
        let samples =
            if is_simulated { &mut self.simulated_capacities } else { &mut self.capacities };
        saturated_rate(&run.events[..calm]).into_iter().for_each(|rate| samples.add(rate));
    }

    /// The operations per second that the system can serve; none if no run has come close to that.
    pub(super) fn capacity(&self, world: World) -> Option<f64> {
        if world == World::Sealed { &self.simulated_capacities } else { &self.capacities }.median()
    }

    /// Adds the failover times of a run. Only a fault that hit the leader and no other node gives a sample.
    fn add_failovers(&mut self, faults: &[FaultRecord], roles: &[RoleSample]) {
        let sole_leader = |sample: &RoleSample| {
            let mut leaders = sample.nodes.iter().filter(|(_, role)| role.is_leader());
            leaders
                .next()
                .filter(|_| leaders.next().is_none() && sample.nodes.len() > 1)
                .map(|(node, _)| *node)
        };
        self.has_one_leader |= roles.first().and_then(sole_leader).is_some();

        let span = FaultRecord::until_healed;
        for fault in faults
            .iter()
            .filter(|fault| fault.kind == "kill" || SILENT_OUTAGES.contains(&fault.kind.as_str()))
        {
            let Some(own) = span(fault) else { continue };
            let leader =
                roles.iter().rfind(|sample| sample.time < fault.planned_time).and_then(sole_leader);
            let overlapping = faults
                .iter()
                .filter_map(span)
                .filter(|other| other.start < own.end && own.start < other.end);
            if leader.is_none_or(|leader| fault.targets != [leader]) || overlapping.count() > 1 {
                continue;
            }
            let elections = self.elections_mut();
            let samples = if fault.kind == "kill" {
                &mut elections.failovers_after_kills
            } else {
                &mut elections.failovers
            };
            // The old leader may still believe that it leads.
            let has_successor = |sample: &&RoleSample| {
                sample.nodes.iter().any(|(node, role)| role.is_leader() && Some(*node) != leader)
            };
            // A failover may outlast its fault.
            let later = faults.iter().filter_map(|other| other.installed_time);
            let next_fault = later.filter(|time| *time >= own.end).min().unwrap_or(u64::MAX);
            let during = roles.iter().filter(|sample| own.contains(&sample.time));
            let mut after =
                roles.iter().filter(|sample| (own.end..next_fault).contains(&sample.time));
            match during.chain(after.find(|sample| has_leader(sample))).find(has_successor) {
                Some(sample) => samples.add((sample.time - own.start) as f64 / 1e9),
                None => {
                    elections.longest_vacancy = elections
                        .longest_vacancy
                        .max(Duration::from_nanos(own.end.saturating_sub(own.start)))
                }
            }
        }
    }

    fn add_elections(&mut self, faults: &[FaultRecord], roles: &[RoleSample]) {
        let mut lost_at = None;
        for sample in roles {
            if !has_leader(sample) {
                lost_at.get_or_insert(sample.time);
            } else if let Some(lost_at) = lost_at.take() {
                self.add_election(faults, lost_at..sample.time);
            }
        }
    }

    fn add_election(&mut self, faults: &[FaultRecord], vacancy: Range<u64>) {
        let has_begun =
            |fault: &&FaultRecord| fault.installed_time.is_some_and(|time| time < vacancy.end);
        let heals = faults.iter().filter(has_begun).map(|it| it.healed_time.unwrap_or(u64::MAX));
        let took = vacancy.end.saturating_sub(heals.fold(vacancy.start, u64::max));
        let longest = &mut self.elections_mut().longest_election;
        *longest = (*longest).max(Duration::from_nanos(took));
    }

    /// The time allowed for an election until a failover has been measured; `None` afterwards. An election that
    /// outlasts the recovery `limit` may only show that the system is slow.
    pub(super) fn election_limit(&self, limit: Duration) -> Option<Duration> {
        (!self.has_timed_failover()).then(|| limit.max(UNTIMED_ELECTION))
    }

    fn has_timed_failover(&self) -> bool {
        self.timed_failover().is_some()
    }

    /// The shortest recovery limit that is fair to this system. Until a failover is measured, the longest election is
    /// used.
    pub(super) fn recovery_limit(&self) -> Duration {
        let election = if self.has_timed_failover() {
            Duration::ZERO
        } else {
            self.elections().longest_election
        };
        let slowest = self.start().max(self.failover()).max(election);
        Duration::from_secs((slowest * SLOW_FACTOR).as_secs())
    }

    pub(super) fn start(&self) -> Duration {
        self.starts.or(&self.simulated_starts).time().unwrap_or_default()
    }

    /// Whether a longer outage of the leader may still show a first failover.
    pub(super) fn lacks_failover(&self) -> bool {
        self.has_one_leader
            && self.elections().failovers.0.is_empty()
            && self.elections().longest_vacancy < FAILOVER_MAX
    }

    /// The failover time. Until one is measured, it is assumed to equal the start time, which includes an election too.
    pub(super) fn failover(&self) -> Duration {
        let assumed = self
            .lacks_failover()
            .then(|| self.start().max(self.elections().longest_vacancy).min(FAILOVER_MAX));
        let time = self
            .elections()
            .best_samples()
            .time()
            .or(assumed)
            .unwrap_or_default()
            .max(FAILOVER_MIN);
        Duration::from_millis(time.as_millis() as u64)
    }

    /// The time of a quick failover, which may be below a second; `None` until one was measured. Split votes and the
    /// sampling of roles make most failovers look longer.
    pub(super) fn timed_failover(&self) -> Option<Duration> {
        let seconds = self.elections().best_samples().quantile(1, 4)?;
        Some(Duration::from_millis((seconds * 1e3) as u64).max(TIMED_FAILOVER_MIN))
    }

    /// The operations per second that the system serves to one client.
    pub(super) fn rate_of_client(&self) -> Option<f64> {
        self.latencies.median().map(f64::recip)
    }

    /// Whether the programs of the system or of its clients take long to start.
    pub(super) fn is_costly(&self) -> bool {
        self.preflight_cpu.is_some_and(|cpu| cpu >= COSTLY_RUN)
    }

    /// The number of real runs that fit on `cores` cores. The number grows as more runs are measured, because the first
    /// run of a search is lighter than later ones.
    pub(super) fn real_runs_on(&self, cores: f64) -> usize {
        let fitting = self.cores.median().map_or(0, |used| (cores / used) as usize);
        if self.cores.0.len() < SAMPLES_MAX { fitting.min(2 * self.cores.0.len()) } else { fitting }
    }

    /// The measurements as text, such as `start 1.20 s, failover 21.3 s, operation 4.10 ms (medians of the latest
    /// runs)`.
    pub(super) fn describe(&self) -> Option<String> {
        let part = |name: &str, samples: &Samples| {
            Some(format!("{name} {}", words::duration((samples.median()? * 1e9) as u64)))
        };
        let parts = [
            part("start", self.starts.or(&self.simulated_starts)),
            part("failover", self.usual.best_samples()),
            part("failover with short timeouts", self.short.best_samples()),
            part("operation", &self.latencies),
        ];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        (!parts.is_empty()).then(|| format!("{} (medians of the latest runs)", parts.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn pause(node: &str, until: u64) -> FaultRecord {
        from_value(json!({
            "index": 0, "kind": "pause", "description": "", "targets": [node], "parameters": {},
            "planned_time": SECOND, "installed_time": SECOND, "healed_time": until * SECOND,
            "outcome": "installed", "evidence": {},
        }))
        .unwrap()
    }

    fn failover(faults: &[FaultRecord], successor: &str) -> u64 {
        let roles: Vec<RoleSample> = from_value(json!([
            { "time": 0, "nodes": { "n1": { "role": "primary", "term": 1 }, "n2": { "role": "standby", "term": 1 } } },
            { "time": 22 * SECOND, "nodes": { "n2": { "role": successor, "term": 2 } } },
        ])).unwrap();
        let mut measured = Measured::default();
        measured.add_failovers(faults, &roles);
        measured.failover().as_secs()
    }

    #[test]
    fn a_failover_is_timed_from_a_fault_of_the_leader_alone() {
        assert_eq!(failover(&[pause("n1", 40)], "primary"), 21);
        assert_eq!(failover(&[pause("n2", 40)], "primary"), 1);
        assert_eq!(failover(&[pause("n1", 40), pause("n2", 20)], "primary"), 1);
    }

    /// The measurements of a run whose cluster has no leader from second 2 to second 41.
    fn slow_election(faults: &[FaultRecord]) -> Measured {
        let roles: Vec<RoleSample> = from_value(json!([
            { "time": 0, "nodes": { "n1": { "role": "leader", "term": 1 }, "n2": { "role": "follower", "term": 1 } } },
            { "time": 2 * SECOND, "nodes": { "n1": { "role": "follower", "term": 1 } } },
            { "time": 41 * SECOND, "nodes": { "n2": { "role": "leader", "term": 2 } } },
        ])).unwrap();
        let mut measured = Measured::default();
        measured.add_failovers(faults, &roles);
        measured.add_elections(faults, &roles);
        measured
    }

    #[test]
    fn a_failover_that_outlasts_its_fault_sets_the_recovery_limit() {
        let of_leader = slow_election(&[pause("n1", 3)]);
        assert_eq!(of_leader.failover().as_secs(), 40);
        assert_eq!(of_leader.recovery_limit().as_secs(), 120);
        let of_all = slow_election(&[pause("n1", 3), pause("n2", 5)]);
        assert_eq!(of_all.recovery_limit().as_secs(), 3 * 36);
    }

    #[test]
    fn a_failover_with_short_timeouts_limits_no_other_run() {
        let mut measured = Measured::default();
        measured.select(Timeouts::Short);
        measured.elections_mut().failovers.add(0.2);
        assert_eq!(measured.election_limit(Duration::ZERO), None);
        measured.select(Timeouts::Usual);
        assert_eq!(measured.election_limit(Duration::ZERO), Some(UNTIMED_ELECTION));
        let stored: Measured = from_value(json!({ "failovers": [3.0] })).unwrap();
        assert_eq!(stored.failover().as_secs(), 3);
    }

    #[test]
    fn outages_grow_until_the_system_turns_out_to_have_no_failover() {
        assert_eq!(failover(&[pause("n1", 9)], "standby"), 8);
        assert_eq!(failover(&[pause("n1", 40)], "standby"), 1);
    }
}
