//! Chooses the runs: first a short one of each workload, then variations of runs that behaved in a
//! new way, mixed with runs that can reach new combinations. Workloads with findings get more runs,
//! which avoid the choices that lead to the known findings. A sweep of all faults runs beside them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use nemesis::fault::fault_kind;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Serialize};

use super::coverage::{Coverage, Gap};
use super::finding::Finding;
use super::findings::Findings;
use super::space::Space;
use super::sweep::{SweepRun, sweep};
use super::trial::{Course, Ranges, Trial};
use crate::cli::World;
use crate::commands::suite::{Job, SEEDS, complete_seed, staged_seed};

/// Workloads that found most of the known defects come first, and are drawn more often.
const FIRST: [&str; 7] = ["revisions", "watch", "append", "lock", "lease", "kv-append", "set-full"];
/// Number of random trials of which the best is made.
const CANDIDATES: usize = 3;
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
/// The beginning of the behaviours that are assertions.
pub(super) const REACHED: &str = "assertion ";
/// The sealed world is given up after so many failed runs in a row, or if the first one fails.
const SEALED_FAILURES_MAX: u32 = 3;

/// The inputs of a search.
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) space: Space,
    /// The world of all runs; none for both.
    pub(super) world: Option<World>,
    pub(super) side_by_side: usize,
    /// Arguments of every run.
    pub(super) arguments: Vec<String>,
}

impl Plan {
    /// Whether simulated clusters are searched beside the runs.
    pub(super) fn simulates(&self) -> bool {
        cfg!(feature = "simulation") && self.space.description.hunt().simulation
    }

    /// Number of runs at a time for so many cores.
    pub(super) fn places_on(&self, cores: usize) -> usize {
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
        let places = self.side_by_side;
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
}

/// The search for runs with new behaviour.
pub(super) struct Search {
    pub(super) plan: Plan,
    workloads: Vec<&'static str>,
    /// Runs that have not ended, by seed.
    started: BTreeMap<u64, Trial>,
    sweep: Vec<SweepRun>,
    /// The seeds of the sweep's runs that have not ended.
    sweeping: BTreeSet<u64>,
    /// Number of sealed runs in a row that may still fail.
    sealed_attempts: u32,
}

impl Search {
    pub(super) fn new(plan: Plan) -> Search {
        let mut workloads = plan.space.workloads.clone();
        let rank = |name: &&str| FIRST.iter().position(|first| first == name);
        workloads.sort_by_key(|name| rank(name).unwrap_or(FIRST.len()));
        let sweep = sweep(plan.seed, &workloads, &plan.space.faults(World::Real));
        let (started, sweeping) = Default::default();
        Search { plan, workloads, started, sweep, sweeping, sealed_attempts: 1 }
    }

    /// The next run that confirms a finding, if one is due.
    pub(super) fn next_repetition(&self, corpus: &Corpus, findings: &mut Findings) -> Option<Job> {
        let (trial, seed, number) = findings.start_repetition()?;
        let job = self.job(corpus, trial, seed);
        Some(Job { repetition: true, slot: format!("{}-again-{number}", job.slot), ..job })
    }

    /// The run of a finding of an earlier search, unless it was simulated or is not possible now.
    pub(super) fn retry(&mut self, corpus: &Corpus, finding: &Finding) -> Option<Job> {
        let fits = |trial: &&Trial| self.plan.world.is_none_or(|world| trial.is_in(world));
        let trial = finding.trial().filter(fits).filter(|trial| self.plan.space.allows(trial))?;
        self.started.insert(finding.seed, trial.clone());
        Some(self.job(corpus, trial, finding.seed))
    }

    /// The next run.
    pub(super) fn next(&mut self, corpus: &mut Corpus, findings: &Findings) -> Job {
        let untried = self.workloads.get(corpus.trials as usize - corpus.swept).copied();
        corpus.trials += 1;
        // A stream for each trial, so that a continued search does not repeat its first runs.
        let mut rng = ChaCha8Rng::seed_from_u64(self.plan.seed);
        rng.set_stream(corpus.trials);
        let world = self.world(corpus.trials);
        let sweeps = world == World::Real && self.sweeping.len() < self.plan.sweep_places();
        let swept = self.sweep.get(corpus.swept).filter(|_| sweeps);
        let mut trial = match swept {
            Some(SweepRun { workload, faults, course }) => {
                let space = &self.plan.space;
                let course = *course;
                let ranges = Ranges { space, world, workload, faults, due: &[], course };
                Trial::draw(&mut rng, &ranges)
            }
            None => self.draw(corpus, findings, world, untried, &mut rng),
        };
        let nodes = self.plan.space.nodes(&trial.options);
        trial.faults.retain(|name| fault_kind(name).is_ok_and(|kind| kind.nodes_min <= nodes));
        let drawn = rng.random_range(0..SEEDS);
        let seed = loop {
            let case = trial.case(&self.plan.arguments);
            let staged = trial.is_staged().then(|| staged_seed(&case, drawn)).flatten();
            match staged.or_else(|| complete_seed(&case, drawn)) {
                Some(seed) => break seed,
                // The run would end `unknown` by its own plan.
                None if trial.options.get("setup").is_some_and(|setup| setup.contains(',')) => {
                    trial.options.insert("setup".to_owned(), "drawn".to_owned());
                }
                None => drop(trial.faults.pop()),
            }
        };
        for kind in &trial.faults {
            *corpus.trials_with.entry(kind.clone()).or_default() += 1;
        }
        let job = self.job(corpus, &trial, seed);
        self.started.insert(job.seed, trial);
        if swept.is_some() {
            corpus.swept += 1;
            self.sweeping.insert(job.seed);
        }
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
        let near = findings.0.iter().filter_map(|it| Some((it, it.trial()?)));
        let near = near.filter(|(_, trial)| space.allows(trial)).choose(rng);
        let near = near.filter(|_| untried.is_none() && rng.random_bool(NEAR_FINDINGS));
        let given = untried.or(near.map(|(_, trial)| trial.workload.as_str()));
        let workload = given.unwrap_or_else(|| self.workload(rng));
        let course = match untried {
            Some(_) => Course::Short,
            None => Course::draw(rng, workload, faults.contains(&"snapshot")),
        };
        let due = corpus.due(&faults);
        let ranges = Ranges { space, world, workload, faults: &faults, due: &due, course };
        let varies = given.is_none() && course != Course::Staged && rng.random_bool(0.5);
        let parent = varies.then(|| corpus.parent(&ranges, rng)).flatten();
        let avoids = rng.random_bool(AVOIDING);
        let candidate = |_| {
            let drawn = Trial::draw(rng, &ranges);
            parent.iter().fold(drawn, |drawn, it| it.clone().mixed_with(drawn, rng))
        };
        let merit = |trial: &Trial| {
            let known = if avoids { findings.expected_in(trial) } else { 0 };
            (Reverse(known), corpus.coverage.percent_new(trial))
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

    fn job(&self, corpus: &Corpus, trial: &Trial, seed: u64) -> Job {
        let slot = format!("{:04}-{}-{seed}", corpus.trials, trial.workload);
        Job { case: trial.case(&self.plan.arguments), seed, repetition: false, slot }
    }

    fn world(&self, number: u64) -> World {
        let real = self.started.values().filter(|trial| trial.is_in(World::Real)).count();
        let is_real = match self.plan.side_by_side {
            1 => number.is_multiple_of(REAL_EVERY),
            _ => number > 1 && real < self.plan.real_places(),
        };
        self.plan.world.unwrap_or(if is_real { World::Real } else { World::Sealed })
    }

    fn workload(&self, rng: &mut ChaCha8Rng) -> &'static str {
        let best = self.workloads.iter().filter(|name| FIRST.contains(name)).count();
        let among = if best > 0 && rng.random_bool(0.5) { best } else { self.workloads.len() };
        self.workloads[..among].choose(rng).expect("a system has workloads")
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

    /// Notes the end of the run with this seed, and returns its trial.
    pub(super) fn ended(&mut self, seed: u64) -> Option<Trial> {
        let trial = self.started.remove(&seed)?;
        self.sweeping.remove(&seed);
        Some(trial)
    }

    /// The combinations that no run has reached.
    pub(super) fn gaps(&self, corpus: &Corpus) -> Vec<Gap> {
        corpus.coverage.gaps(&self.plan.space.faults(World::Real), &self.workloads)
    }
}

impl Corpus {
    /// Learns from a run that took so many seconds. Returns the number of behaviours that were new.
    pub(super) fn learn(&mut self, trial: Trial, behaviour: BTreeSet<String>, took: f64) -> usize {
        let new: Vec<String> = behaviour.difference(&self.behaviours).cloned().collect();
        let novelty = new.len();
        let worth = |text: &String| if text.starts_with(REACHED) { ASSERTION_WEIGHT } else { 1 };
        let worth: usize = new.iter().map(worth).sum();
        self.behaviours.extend(new);
        if novelty > 0 {
            self.parents.push(Parent { trial, weight: (worth as f64 / took.max(1.0)).sqrt() });
        }
        novelty
    }

    /// Those of the kinds that the fewest trials had, until each has had its turns.
    fn due(&self, kinds: &[&'static str]) -> Vec<&'static str> {
        let trials = |kind: &str| self.trials_with.get(kind).copied().unwrap_or(0);
        let fewest = kinds.iter().map(|kind| trials(kind)).min().filter(|&it| it < TURNS);
        kinds.iter().copied().filter(|kind| Some(trials(kind)) == fewest).collect()
    }

    /// Draws an earlier run that fits the world and the faults of these ranges.
    fn parent(&mut self, ranges: &Ranges<'_>, rng: &mut ChaCha8Rng) -> Option<Trial> {
        let fits = |Parent { trial, .. }: &Parent| {
            trial.is_in(ranges.world)
                && trial.faults.iter().all(|kind| ranges.faults.contains(&kind.as_str()))
                && ranges.space.allows(trial)
        };
        let all: f64 = self.parents.iter().filter(|it| fits(it)).map(|it| it.weight).sum();
        let mut left = rng.random::<f64>() * all;
        let parent = self.parents.iter_mut().filter(|it| fits(it)).find(|parent| {
            left -= parent.weight;
            left <= 0.0
        })?;
        parent.weight /= 2.0;
        Some(parent.trial.clone())
    }
}

#[cfg(test)]
mod tests;
