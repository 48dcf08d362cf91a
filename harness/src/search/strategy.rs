//! Chooses the runs: first a short one of each workload, then variations of runs that behaved in a
//! new way, mixed with runs that can reach new combinations. Most sealed runs repeat an earlier one,
//! with faults at a few of its injection points. Workloads with findings get more runs, which avoid
//! the choices that lead to the known findings. A sweep of all faults runs beside them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use record::{EVENT, FaultRecord};
use sealed::events::Observed;
use serde::{Deserialize, Serialize};
use systems::setup::SetupSpec;

use super::costs::Costs;
use super::coverage::{Coverage, Gap};
use super::finding::Finding;
use super::findings::{Findings, Repetition};
use super::function_coverage::FunctionCoverage;
use super::injection_points::{InjectionPoints, Source};
use super::merge::join_maps;
use super::space::Space;
use super::steering::Steering;
use super::sweep::{SweepRun, sweep};
use super::trial::{Course, INTERVAL_MIN, Ranges, Trial};
use super::triggered_faults::{self, Drawn};
use crate::campaign::jobs::Job;
use crate::campaign::seeds::{SEEDS, complete_seed, staged_seed};
use crate::run::prepare::subject::Subject;
use crate::run::sealed_world::Observation;
use crate::run::{RunSpec, World};
use crate::scenario::Step;

/// Share of the sealed runs that repeat an earlier one with triggered faults.
const TRIGGERED_SHARE: f64 = 0.65;
/// They begin after so many runs have shown which injection points are rare.
const RUNS_BEFORE_TRIGGERS: u32 = 6;
/// A triggered fault that missed its event counts as so much less than one that began, and one in a
/// run with a violation as so much more, because a repetition would find the same.
const MISSED: f64 = 0.7;
const VIOLATED: f64 = 1.0;
/// One of so many sealed runs has its functions watched from the start of its cluster.
const WATCHED_FROM_START: u32 = 32;
/// Number of random trials of which the best is made.
const CANDIDATES: usize = 3;
/// The same for a run that avoids accepted findings.
const STEERED_CANDIDATES: usize = 8;
/// A run with triggered faults that should avoid them is not made if its risk is greater.
const TRIGGERED_RISK_MAX: f64 = 0.12;
/// A trial whose combinations are all known counts like one with so many percent of new ones.
const WORTH_OF_KNOWN: usize = 50;
/// Kinds of fault take turns until each was in so many trials, so that a short search has them all.
const TURNS: u64 = 2;
/// If both worlds are used by one run at a time, one of so many runs is real.
const REAL_EVERY: u64 = 10;
/// Share of the runs that have the workload of a finding: defects are often close to each other.
const NEAR_FINDINGS: f64 = 0.4;
/// Share of the runs that avoid known findings. The others can show a defect with the same conditions.
const AVOIDING: f64 = 0.7;
/// A newly reached assertion counts like so many other behaviours: the user has named it.
const ASSERTION_WEIGHT: usize = 25;
/// So many new functions count like one.
const FUNCTIONS_IN_BEHAVIOUR: usize = 10;
/// Most that the novelty of one run counts. The first runs would otherwise get all variations.
const WORTH_MAX: usize = 50;
/// The beginning of the behaviours that are assertions.
pub(super) const REACHED: &str = "assertion ";
/// The sealed world is given up after so many failed runs in a row, or if the first one fails.
const SEALED_FAILURES_MAX: u32 = 3;
/// Most runs to vary that a merged search keeps.
const MERGED_PARENTS_MAX: usize = 1_000;
/// Shorter runs have no time for the longest interval between faults that is drawn.
const SHORT_RUN: Duration = Duration::from_secs(14);

/// The options that all runs have. They replace drawn ones.
#[derive(Default)]
pub(super) struct Common {
    /// The system; none for the default one.
    pub(super) subject: Option<Subject>,
    pub(super) bug: Option<String>,
    pub(super) time_limit: Option<Duration>,
}

impl Common {
    /// The whole run of a trial, without its seed.
    pub(super) fn run(&self, trial: &Trial) -> RunSpec {
        let mut spec =
            self.subject.iter().fold(trial.spec.clone(), |spec, subject| subject.applied_to(spec));
        spec.bug.clone_from(&self.bug);
        match self.time_limit {
            Some(limit) if limit < SHORT_RUN => spec.time_limit(limit, INTERVAL_MIN),
            Some(limit) => spec.duration(limit),
            None => spec,
        }
    }
}

/// The inputs of a search.
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) space: Space,
    /// The world of all runs; none for both.
    pub(super) world: Option<World>,
    /// Number of concurrent runs.
    pub(super) jobs: usize,
    pub(super) common: Common,
    /// Whether earlier runs decide on later ones.
    pub(super) is_guided: bool,
}

impl Plan {
    /// Whether simulated clusters are searched beside the runs.
    pub(super) fn simulates(&self) -> bool {
        cfg!(feature = "simulation")
            && self.space.description.hunt().simulation
            && self.world != Some(World::Sealed)
    }

    /// Number of runs at a time for so many cores.
    pub(super) fn jobs_on(&self, cores: usize) -> usize {
        match self.world {
            // Its runs would meet in one cluster.
            _ if self.space.description.external.is_some() => 1,
            Some(_) => cores,
            // A real run of the store needs less than half of a core, and the sweep takes two places.
            None if self.simulates() => 2 * cores + 1,
            None => 2 * cores,
        }
    }

    /// Number of real runs at a time. A sealed run keeps a core busy, and a real one mostly waits, so
    /// each world gets half of the places. The simulation takes the core of one sealed run.
    fn real_places(&self) -> usize {
        let places = self.jobs;
        match self.world {
            Some(World::Real) => places,
            Some(World::Sealed) => 0,
            None if self.simulates() => (places.div_ceil(2) + 1).min(places - 1),
            None => places / 2,
        }
    }

    /// Of every three places for real runs, two belong to the sweep until it ends.
    fn sweep_places(&self) -> usize {
        self.real_places() / 3 * 2
    }
}

/// A run that behaved in a new way.
#[derive(Debug, Serialize, Deserialize)]
struct Parent {
    trial: Trial,
    /// Its share of the variations. It shrinks with each, so that the first runs do not get all.
    weight: f64,
}

/// The knowledge from all runs so far.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Corpus {
    pub(super) coverage: Coverage,
    parents: Vec<Parent>,
    pub(super) behaviours: BTreeSet<String>,
    /// Number of trials that were drawn.
    trials: u64,
    /// Number of trials with each kind of fault.
    #[serde(default)]
    trials_with: BTreeMap<String, u64>,
    /// Number of trials that belonged to the sweep.
    #[serde(default)]
    swept: usize,
    /// Number of trials that repeated earlier ones.
    #[serde(default)]
    repeated: usize,
    #[serde(default)]
    costs: Costs,
    #[serde(default, rename = "reach")]
    pub(super) function_coverage: FunctionCoverage,
    #[serde(default, rename = "sites")]
    pub(super) injection_points: InjectionPoints,
}

/// A run that was started.
#[derive(Debug, Clone, Default)]
pub(super) struct Started {
    pub(super) trial: Trial,
    /// For a run with new triggered faults: the time up to which it repeats another run.
    pub(super) repeats_until: Option<u64>,
    /// Those faults.
    pub(super) triggered: Vec<TriggeredFault>,
    pub(super) aim: Aim,
}

/// A fault that waits for an event.
#[derive(Debug, Clone)]
pub(super) struct TriggeredFault {
    /// The key of its injection point.
    key: String,
    trigger: String,
}

/// The source of a run's new triggered faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Aim {
    #[default]
    Nothing,
    InjectionPoints,
    /// Its functions are not watched, because that would double the cost of its many restarts.
    FileCrashes,
}

impl Started {
    /// Adds a fault at the injection point with this key.
    pub(super) fn add(&mut self, key: String, step: &Step) {
        self.trial.spec.steps.push(step.clone());
        self.triggered.extend(step.variant.clone().map(|trigger| TriggeredFault { key, trigger }));
    }
}

/// The search for runs with new behaviour.
pub(super) struct Search {
    pub(super) plan: Plan,
    workloads: Vec<&'static str>,
    /// Runs that have not ended, by the names of their jobs.
    started: BTreeMap<String, Started>,
    /// The file with the functions that sealed runs need not watch.
    pub(super) skipped: Option<PathBuf>,
    sweep: Vec<SweepRun>,
    /// The names of the sweep's runs that have not ended.
    sweeping: BTreeSet<String>,
    /// Number of sealed runs in a row that may still fail.
    sealed_attempts: u32,
    pub(super) steering: Steering,
}

impl Search {
    pub(super) fn new(plan: Plan) -> Search {
        let workloads = plan.space.workloads.clone();
        let sweep = sweep(plan.seed, &workloads, &plan.space.faults(World::Real));
        Search {
            plan,
            workloads,
            started: BTreeMap::new(),
            skipped: None,
            sweep,
            sweeping: BTreeSet::new(),
            sealed_attempts: 1,
            steering: Steering::default(),
        }
    }

    /// The next run that confirms a finding, if one is due.
    pub(super) fn next_repetition(
        &mut self,
        corpus: &Corpus,
        findings: &mut Findings,
    ) -> Option<Job> {
        let Repetition { trial, seed, name } = findings.start_repetition()?;
        let job = self.job(corpus, trial, seed, &format!("-again-{name}"));
        self.started
            .insert(job.name.clone(), Started { trial: trial.clone(), ..Started::default() });
        Some(Job { is_repetition: true, ..job })
    }

    /// The run of a finding of an earlier search, unless it was simulated or is not possible now.
    pub(super) fn retry(&mut self, corpus: &mut Corpus, finding: &Finding) -> Option<Job> {
        let fits = |trial: &&Trial| self.plan.world.is_none_or(|world| trial.is_in(world));
        let trial = finding.trial().filter(fits).filter(|trial| {
            let space = &self.plan.space;
            space.allows(trial) && (trial.spec.steps.is_empty() || space.allows_time_limit(trial))
        })?;
        corpus.trials += 1;
        corpus.repeated += 1;
        Some(self.start(
            corpus,
            Started { trial: trial.clone(), ..Started::default() },
            finding.seed,
        ))
    }

    /// The next run.
    pub(super) fn next(&mut self, corpus: &mut Corpus, findings: &Findings) -> Job {
        let untried =
            self.workloads.get(corpus.trials as usize - corpus.swept - corpus.repeated).copied();
        corpus.trials += 1;
        // A stream for each trial, so that a continued search does not repeat its first runs.
        let mut rng = ChaCha8Rng::seed_from_u64(self.plan.seed);
        rng.set_stream(corpus.trials);
        let world = self.world(corpus.trials);
        let steers = self.steering.avoiding().is_some_and(|chance| rng.random_bool(chance));
        let may_trigger = self.plan.is_guided
            && world == World::Sealed
            && corpus.function_coverage.runs >= RUNS_BEFORE_TRIGGERS;
        if may_trigger
            && rng.random_bool(TRIGGERED_SHARE)
            && let Some(Drawn { started, seed }) = triggered_faults::draw(
                &mut corpus.injection_points,
                &corpus.function_coverage,
                &self.plan.space,
                &mut rng,
            )
            && (!steers || self.steering.risk(&started.trial) <= TRIGGERED_RISK_MAX)
        {
            corpus.repeated += 1;
            return self.start(corpus, started, seed);
        }
        let sweeps = world == World::Real && self.sweeping.len() < self.plan.sweep_places();
        let swept = self.sweep.get(corpus.swept).filter(|_| sweeps);
        let mut trial = match swept {
            Some(SweepRun { workload, faults, course }) => {
                let space = &self.plan.space;
                let course = *course;
                let ranges = Ranges { space, world, workload, faults, due: &[], course };
                Trial::draw(&mut rng, &ranges)
            }
            None => {
                let draws = if steers { STEERED_CANDIDATES } else { 1 };
                let drawn =
                    (0..draws).map(|_| self.draw(corpus, findings, world, untried, &mut rng));
                let risk = |trial: &Trial| self.steering.risk(trial);
                drawn
                    .min_by(|one, other| risk(one).total_cmp(&risk(other)))
                    .expect("there are candidates")
            }
        };
        trial.fit(&self.plan.space);
        let drawn = rng.random_range(0..SEEDS);
        let seed = loop {
            let run = self.plan.common.run(&trial);
            let staged = trial.is_staged().then(|| staged_seed(&run, drawn)).flatten();
            match staged.or_else(|| complete_seed(&run, drawn)) {
                Some(seed) => break seed,
                // The run would end `unknown` by its own plan.
                None if !trial.spec.setup.fixed.is_empty() => {
                    trial.spec.setup = SetupSpec::default()
                }
                None => trial.change_faults(|kinds| drop(kinds.pop())),
            }
        };
        for kind in trial.faults() {
            *corpus.trials_with.entry(kind.to_owned()).or_default() += 1;
        }
        let is_swept = swept.is_some();
        let job = self.start(corpus, Started { trial, ..Started::default() }, seed);
        if is_swept {
            corpus.swept += 1;
            self.sweeping.insert(job.name.clone());
        }
        job
    }

    /// The job of a new run. A sealed one is observed.
    fn start(&mut self, corpus: &Corpus, started: Started, seed: u64) -> Job {
        let mut job = self.job(corpus, &started.trial, seed, "");
        let watches_start = corpus.function_coverage.runs.is_multiple_of(WATCHED_FROM_START);
        let observation = Observation {
            functions_from: match started.aim {
                Aim::Nothing => (!watches_start).then_some(0),
                Aim::InjectionPoints => started.repeats_until,
                Aim::FileCrashes => Some(u64::MAX),
            },
            skipped: self.skipped.clone(),
            has_details: false,
        };
        job.spec.observe = job.spec.is_sealed().then_some(observation);
        self.started.insert(job.name.clone(), started);
        job
    }

    /// Draws a trial that is not of the sweep: a short one of the untried workload, if there is one.
    fn draw(
        &self,
        corpus: &mut Corpus,
        findings: &Findings,
        world: World,
        untried: Option<&str>,
        rng: &mut ChaCha8Rng,
    ) -> Trial {
        let space = &self.plan.space;
        let mut faults = space.faults(world);
        faults.retain(|kind| corpus.coverage.is_usable(kind));
        let near = findings.counting().filter_map(|finding| Some((finding, finding.trial()?)));
        let near = near.filter(|(_, trial)| space.allows(trial)).choose(rng);
        let near = near.filter(|_| untried.is_none() && rng.random_bool(NEAR_FINDINGS));
        let given = untried.or(near.map(|(_, trial)| trial.spec.workload.as_str()));
        let workload =
            given.unwrap_or_else(|| self.workloads.choose(rng).expect("a system has workloads"));
        let course = match untried {
            Some(_) => Course::Short,
            None => Course::draw(rng),
        };
        let due = corpus.due(&faults);
        let ranges = Ranges { space, world, workload, faults: &faults, due: &due, course };
        let varies = self.plan.is_guided
            && given.is_none()
            && course != Course::Staged
            && rng.random_bool(0.5);
        let parent = varies.then(|| corpus.parent(&ranges, rng)).flatten();
        let avoids = rng.random_bool(AVOIDING);
        let candidate = |_| {
            let drawn = Trial::draw(rng, &ranges);
            parent.iter().fold(drawn, |drawn, parent| parent.clone().mixed_with(drawn, rng))
        };
        let merit = |trial: &Trial| {
            let known = if avoids { findings.expected_in(trial) } else { 0 };
            let worth = (corpus.coverage.percent_new(trial) + WORTH_OF_KNOWN) as f64
                / corpus.costs.factor(trial);
            (Reverse(known), worth as u64)
        };
        let mut trial =
            (0..CANDIDATES).map(candidate).max_by_key(merit).expect("there are candidates");
        if let Some((finding, real)) = near
            && finding.needs_sealed_run()
            && world == World::Sealed
        {
            trial = real.moved_to(&trial, &faults);
        }
        trial
    }

    fn job(&self, corpus: &Corpus, trial: &Trial, seed: u64, suffix: &str) -> Job {
        let slot = format!("{:04}-{}-{seed}{suffix}", corpus.trials, trial.spec.workload);
        // Its name is its slot, because a run with triggered faults has the seed of an earlier one.
        let job = Job::new(&slot, self.plan.common.run(trial), seed, slot.clone());
        Job { is_short: job.spec.is_sealed(), ..job }
    }

    fn world(&self, number: u64) -> World {
        let real = self.started.values().filter(|started| started.trial.is_in(World::Real)).count();
        let is_real = match self.plan.jobs {
            1 => number.is_multiple_of(REAL_EVERY),
            _ => number > 1 && real < self.plan.real_places(),
        };
        self.plan.world.unwrap_or(if is_real { World::Real } else { World::Sealed })
    }

    /// Counts a sealed run. Returns whether its failure ends the use of that world.
    pub(super) fn gives_up_sealed_world(&mut self, trial: &Trial, has_failed: bool) -> bool {
        if !trial.is_in(World::Sealed) || self.plan.world.is_some() {
            return false;
        }
        self.sealed_attempts =
            if has_failed { self.sealed_attempts - 1 } else { SEALED_FAILURES_MAX };
        if self.sealed_attempts == 0 {
            self.plan.world = Some(World::Real);
        }
        self.sealed_attempts == 0
    }

    /// Notes the end of the job with this name.
    pub(super) fn ended(&mut self, name: &str) -> Option<Started> {
        self.sweeping.remove(name);
        self.started.remove(name)
    }

    /// The combinations that no run has reached.
    pub(super) fn gaps(&self, corpus: &Corpus) -> Vec<Gap<'static>> {
        corpus.coverage.gaps(&self.plan.space.faults(World::Real), &self.workloads)
    }
}

impl Corpus {
    /// Adds the knowledge of another shard.
    pub(super) fn join(&mut self, other: Corpus) {
        self.coverage.join(other.coverage);
        self.behaviours.extend(other.behaviours);
        if other.trials > self.trials {
            self.trials = other.trials;
            self.swept = other.swept;
            self.repeated = other.repeated;
        }
        join_maps(&mut self.trials_with, other.trials_with, |own, other| *own = other.max(*own));
        self.costs.join(other.costs);
        self.function_coverage.join(other.function_coverage);
        self.injection_points.join(other.injection_points);
        for parent in other.parents {
            match self.parents.iter_mut().find(|known| known.trial == parent.trial) {
                Some(known) => known.weight = known.weight.min(parent.weight),
                None => self.parents.push(parent),
            }
        }
        self.parents.sort_by(|one, other| other.weight.total_cmp(&one.weight));
        self.parents.truncate(MERGED_PARENTS_MAX);
    }

    /// Learns the functions and the injection points of a sealed run that took so many seconds. One
    /// with a violation gives no points, because runs that build on it would repeat the violation.
    /// Returns the worth of what was new, in behaviours.
    pub(super) fn observe(
        &mut self,
        started: &Started,
        seed: u64,
        took: f64,
        observed: &Observed,
        has_violation: bool,
    ) -> usize {
        let mut new = 0;
        if started.aim != Aim::FileCrashes {
            new += self.function_coverage.add(observed).div_ceil(FUNCTIONS_IN_BEHAVIOUR);
        }
        if has_violation {
            for fault in &started.triggered {
                self.count_tries(started.aim, &fault.key, VIOLATED);
            }
        } else {
            let from = started.repeats_until.unwrap_or(0);
            let source = Source { trial: &started.trial, seed, took, from };
            let mut rng = ChaCha8Rng::seed_from_u64(self.function_coverage.runs.into());
            new += self.injection_points.add(&source, observed, &self.function_coverage, &mut rng);
        }
        new
    }

    /// Notes the triggered faults of a run whose events did not come.
    pub(super) fn note_misses(&mut self, started: &Started, faults: &[FaultRecord]) {
        for TriggeredFault { key, trigger } in &started.triggered {
            if !faults
                .iter()
                .any(|fault| fault.parameters[EVENT] == *trigger && fault.installed_time.is_some())
            {
                self.count_tries(started.aim, key, -MISSED);
            }
        }
    }

    fn count_tries(&mut self, aim: Aim, key: &str, tries: f64) {
        if aim == Aim::FileCrashes {
            self.injection_points.file_crashes.count(key, tries)
        } else {
            self.injection_points.count(key, tries)
        }
    }

    /// Learns from a run that took so many seconds, and had `further` novelty besides its behaviour.
    /// Returns the sum of both.
    pub(super) fn learn(
        &mut self,
        trial: Trial,
        behaviour: BTreeSet<String>,
        further: usize,
        took: f64,
    ) -> usize {
        let new: Vec<String> = behaviour.difference(&self.behaviours).cloned().collect();
        let novelty = new.len() + further;
        let worth = |text: &String| if text.starts_with(REACHED) { ASSERTION_WEIGHT } else { 1 };
        let worth = (new.iter().map(worth).sum::<usize>() + further).min(WORTH_MAX);
        self.behaviours.extend(new);
        self.costs.add(&trial, took);
        // A run with triggered faults is built upon at its injection points.
        if novelty > 0 && trial.spec.steps.is_empty() {
            self.parents.push(Parent { trial, weight: (worth as f64 / took.max(1.0)).sqrt() });
        }
        novelty
    }

    /// Those of the kinds that the fewest trials had, until each has had its turns.
    fn due(&self, kinds: &[&'static str]) -> Vec<&'static str> {
        let trials = |kind: &str| self.trials_with.get(kind).copied().unwrap_or(0);
        let fewest = kinds.iter().map(|kind| trials(kind)).min().filter(|&fewest| fewest < TURNS);
        kinds.iter().copied().filter(|kind| Some(trials(kind)) == fewest).collect()
    }

    /// Draws an earlier run that fits the world and the faults of these ranges.
    fn parent(&mut self, ranges: &Ranges<'_>, rng: &mut ChaCha8Rng) -> Option<Trial> {
        let fits = |Parent { trial, .. }: &Parent| {
            trial.is_in(ranges.world)
                && trial.faults().iter().all(|kind| ranges.faults.contains(kind))
                && ranges.space.allows(trial)
        };
        let all: f64 =
            self.parents.iter().filter(|parent| fits(parent)).map(|parent| parent.weight).sum();
        let mut left = rng.random::<f64>() * all;
        let parent = self.parents.iter_mut().filter(|parent| fits(parent)).find(|parent| {
            left -= parent.weight;
            left <= 0.0
        })?;
        parent.weight /= 2.0;
        Some(parent.trial.clone())
    }
}

#[cfg(test)]
mod tests;
