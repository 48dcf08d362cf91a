//! Chooses the next run: its world, and then one of the sweep, or one that is drawn (`draw`) away
//! from the findings that are known.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use rand::RngExt;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use systems::setup::SetupSpec;

use super::chain::{Chain, with_one_fault};
use super::corpus::Corpus;
use super::draw::Draw;
use super::finding::Finding;
use super::findings::{Findings, Repetition};
use super::plan::Plan;
use super::steering::Steering;
use super::sweep::{SweepRun, sweep};
use super::trial::{Course, Ranges, Trial};
use crate::campaign::jobs::Job;
use crate::campaign::seeds::{SEEDS, complete_seed, staged_seed};
use crate::run::World;
use crate::run::sealed_world::Observation;

/// The functions of the first sealed runs are watched, and then those of one in so many. That costs
/// half as much again as the run, and few functions are new after the first runs.
const WATCHED_FIRST: u32 = 3;
const WATCHED_EVERY: u64 = 8;
/// One of so many of those is watched from the start of its cluster.
const WATCHED_FROM_START: u32 = 32;
/// Number of runs that are drawn to avoid known findings. The one with the least risk is made.
const STEERED_CANDIDATES: usize = 8;
/// Share of those with a single fault, while known findings take most runs all the same.
const ONE_FAULT_SHARE: f64 = 0.7;
/// If both worlds are used by one run at a time, one of so many runs is real.
const REAL_EVERY: u64 = 10;
/// Share of the sealed runs that take the choices of a real finding that does not repeat.
const MOVED_SHARE: f64 = 0.4;
/// The sealed world is given up after so many failed runs in a row, or if the first one fails.
const SEALED_FAILURES_MAX: u32 = 3;

/// A run that was started.
#[derive(Debug, Clone, Default)]
pub(super) struct Started {
    pub(super) trial: Trial,
    pub(super) chain: Chain,
    pub(super) watches_functions: bool,
    /// Number of earlier attempts at this run whose cluster did not start.
    pub(super) failed_starts: u32,
}

/// The source of the runs of a search.
pub(super) struct Search {
    pub(super) plan: Plan,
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
        let sweep = sweep(plan.seed, &plan.space.workloads, &plan.space.faults(World::Real));
        Search {
            plan,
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
        Some(self.start(
            corpus,
            Started { trial: trial.clone(), ..Started::default() },
            finding.seed,
        ))
    }

    /// A further attempt at a run whose cluster did not start.
    pub(super) fn start_again(&mut self, corpus: &Corpus, earlier: &Started, seed: u64) -> Job {
        let started = Started {
            trial: earlier.trial.clone(),
            failed_starts: earlier.failed_starts + 1,
            ..Started::default()
        };
        let job = self.job(
            corpus,
            &started.trial,
            seed,
            &format!("-attempt-{}", started.failed_starts + 1),
        );
        self.started.insert(job.name.clone(), started);
        job
    }

    /// A short run with only this workload; none if the search does not have the workload.
    pub(super) fn next_with(&mut self, corpus: &mut Corpus, workload: &str) -> Option<Job> {
        let space = &self.plan.space;
        let workload = space.workloads.iter().find(|own| **own == workload)?;
        corpus.trials += 1;
        let mut rng = ChaCha8Rng::seed_from_u64(self.plan.seed);
        rng.set_stream(corpus.trials);
        let world = self.plan.world.unwrap_or(World::Sealed);
        let mut faults = space.faults(world);
        faults.retain(|kind| corpus.coverage.is_usable(kind));
        let draw = |_| {
            let mut trial = Trial::draw(
                &mut rng,
                &Ranges {
                    space,
                    world,
                    workload,
                    faults: &faults,
                    due: &[],
                    course: Course::Short,
                },
            );
            trial.fit(space);
            // Each further kind is a further chance to miss.
            trial.change_faults(|kinds| kinds.truncate(1));
            trial
        };
        let mut trial = (0..STEERED_CANDIDATES)
            .map(draw)
            .min_by(|one, other| self.steering.risk(one).total_cmp(&self.steering.risk(other)))?;
        let seed = self.seed(&mut trial, rng.random_range(0..SEEDS));
        Some(self.start(corpus, Started { trial, ..Started::default() }, seed))
    }

    /// The next run.
    pub(super) fn next(&mut self, corpus: &mut Corpus, findings: &Findings) -> Job {
        corpus.trials += 1;
        // A stream for each trial, so that a continued search does not repeat its first runs.
        let mut rng = ChaCha8Rng::seed_from_u64(self.plan.seed);
        rng.set_stream(corpus.trials);
        let world = self.world(corpus.trials);
        let space = &self.plan.space;
        let sweeps = world == World::Real && self.sweeping.len() < self.plan.sweep_places();
        let swept = self.sweep.get(corpus.swept).filter(|_| sweeps);
        let is_swept = swept.is_some();
        let mut started = match swept {
            Some(&SweepRun { workload, ref faults, course }) => {
                let ranges = Ranges { space, world, workload, faults, due: &[], course };
                let mut trial = Trial::draw(&mut rng, &ranges);
                trial.fit(space);
                Started { trial, ..Started::default() }
            }
            None => self.draw(corpus, findings, world, &mut rng),
        };
        let seed = self.seed(&mut started.trial, rng.random_range(0..SEEDS));
        corpus.count(&started);
        let job = self.start(corpus, started, seed);
        if is_swept {
            corpus.swept += 1;
            self.sweeping.insert(job.name.clone());
        }
        job
    }

    /// Draws a run that is not of the sweep.
    fn draw(
        &self,
        corpus: &mut Corpus,
        findings: &Findings,
        world: World,
        rng: &mut ChaCha8Rng,
    ) -> Started {
        let space = &self.plan.space;
        let unrepeated = findings.counting().filter(|finding| finding.needs_sealed_run());
        let unrepeated = unrepeated.filter_map(Finding::trial).filter(|trial| space.allows(trial));
        if let Some(real) = unrepeated.choose(rng)
            && world == World::Sealed
            && rng.random_bool(MOVED_SHARE)
        {
            return Started { trial: real.in_sealed_world(space, rng), ..Started::default() };
        }
        let fits = |trial: &Trial| {
            trial.is_in(world) && space.allows(trial) && space.allows_time_limit(trial)
        };
        let parent = corpus.parent(fits, rng);
        let steers = self.steering.avoiding().is_some_and(|chance| rng.random_bool(chance));
        let expects_violation =
            findings.counting().next().is_some() || self.steering.avoiding().is_some();
        let draw =
            Draw { plan: &self.plan, corpus, world, parent: parent.as_ref(), expects_violation };
        let candidates = if steers { STEERED_CANDIDATES } else { 1 };
        let risk = |started: &Started| self.steering.risk(&started.trial);
        let has_one_fault =
            steers && self.steering.loses_most_runs() && rng.random_bool(ONE_FAULT_SHARE);
        let candidate = |_| {
            let started = draw.run(rng);
            let shorter = has_one_fault.then(|| with_one_fault(&started.trial, space, rng));
            shorter.flatten().map_or(started, |trial| Started { trial, ..Started::default() })
        };
        (0..candidates)
            .map(candidate)
            .min_by(|one, other| risk(one).total_cmp(&risk(other)))
            .expect("there are candidates")
    }

    /// A seed from this one on with which the drawn faults of a trial can act. Without one the trial
    /// loses its setup or some of its faults, because the run would end `unknown` by its own plan.
    fn seed(&self, trial: &mut Trial, drawn: u64) -> u64 {
        loop {
            let run = self.plan.common.run(trial);
            let staged = trial.is_staged().then(|| staged_seed(&run, drawn)).flatten();
            match staged.or_else(|| complete_seed(&run, drawn)) {
                Some(seed) => return seed,
                None if !trial.spec.setup.fixed.is_empty() => {
                    trial.spec.setup = SetupSpec::default()
                }
                None => trial.change_faults(|kinds| drop(kinds.pop())),
            }
        }
    }

    /// The job of a new run. A sealed one is observed.
    fn start(&mut self, corpus: &Corpus, mut started: Started, seed: u64) -> Job {
        let mut job = self.job(corpus, &started.trial, seed, "");
        let watched = corpus.function_coverage.runs;
        started.watches_functions =
            watched < WATCHED_FIRST || corpus.chains % WATCHED_EVERY == WATCHED_EVERY - 1;
        let observation = Observation {
            functions_from: match started.watches_functions {
                true => (!watched.is_multiple_of(WATCHED_FROM_START)).then_some(0),
                false => Some(u64::MAX),
            },
            skipped: self.skipped.clone(),
            has_details: false,
        };
        job.spec.observe = job.spec.is_sealed().then_some(observation);
        self.started.insert(job.name.clone(), started);
        job
    }

    fn job(&self, corpus: &Corpus, trial: &Trial, seed: u64, suffix: &str) -> Job {
        let slot = format!("{:04}-{}-{seed}{suffix}", corpus.trials, trial.spec.workload);
        // Its name is its slot, because a repetition has the seed of an earlier run.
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
}

#[cfg(test)]
mod tests;
