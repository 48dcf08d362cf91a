//! Chooses the runs: first each workload once, then variations of runs that behaved in a new way,
//! mixed with runs that can reach new combinations.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::fault::{FAULTS, FaultKind};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use systems::SystemEntry;
use workloads::registry::WORKLOADS;

use super::coverage::{Coverage, Gap};
use super::trial::Trial;
use crate::cli::World;
use crate::commands::suite::{Job, SEEDS};
use crate::sealed_world;

/// Workloads that found most of the known defects come first, and are drawn more often.
const FIRST: [&str; 7] = ["revisions", "watch", "append", "lock", "lease", "kv-append", "set-full"];
/// Number of random trials of which the one with most new combinations is made.
const CANDIDATES: usize = 3;
/// If both worlds are used, one of so many runs is real: for faults of packets, overload and races.
const REAL_EVERY: u64 = 10;
/// Number of runs that repeat a finding.
const CONFIRMATIONS: u32 = 3;

/// A run that behaved in a new way.
struct Parent {
    trial: Trial,
    /// Its share of the variations. It shrinks with each, so that the first runs do not get all.
    weight: f64,
}

/// The search for runs with new behaviour.
pub(super) struct Search {
    rng: ChaCha8Rng,
    system: &'static str,
    /// Arguments of every run.
    arguments: Vec<String>,
    /// The world of all runs; none for both.
    pub(super) world: Option<World>,
    pub(super) coverage: Coverage,
    workloads: Vec<&'static str>,
    /// Runs that have not ended, by seed.
    started: BTreeMap<u64, (Trial, Job)>,
    repetitions: Vec<Job>,
    parents: Vec<Parent>,
    seen: BTreeSet<String>,
    runs: u64,
}

impl Search {
    pub(super) fn new(
        seed: u64,
        system: &'static SystemEntry,
        world: Option<World>,
        arguments: Vec<String>,
    ) -> Search {
        let offered = WORKLOADS.iter().filter(|it| system.interfaces.contains(&it.interface));
        let mut workloads: Vec<&str> = offered.map(|workload| workload.name).collect();
        let rank = |name: &&str| FIRST.iter().position(|first| first == name);
        workloads.sort_by_key(|name| rank(name).unwrap_or(FIRST.len()));
        Search {
            rng: ChaCha8Rng::seed_from_u64(seed),
            system: system.name,
            arguments,
            world,
            coverage: Coverage::default(),
            workloads,
            started: BTreeMap::new(),
            repetitions: Vec::new(),
            parents: Vec::new(),
            seen: BTreeSet::new(),
            runs: 0,
        }
    }

    /// The next run.
    pub(super) fn next(&mut self) -> Job {
        if let Some(job) = self.repetitions.pop() {
            return job;
        }
        let untried = self.workloads.get(self.runs as usize).copied();
        self.runs += 1;
        let in_turn =
            if self.runs.is_multiple_of(REAL_EVERY) { World::Real } else { World::Sealed };
        let world = self.world.unwrap_or(in_turn);
        let mut kinds = kinds(world);
        kinds.retain(|kind| self.coverage.is_usable(kind));
        let mut trial = self.draw(untried, &kinds);
        if untried.is_none()
            && self.rng.random_bool(0.5)
            && let Some(parent) = self.parent(&kinds)
        {
            trial = parent.mixed_with(trial, &mut self.rng);
        }
        trial.options.insert("world", world.to_string());
        let seed = self.rng.random_range(0..SEEDS);
        let slot = format!("{:04}-{}-{seed}", self.runs, trial.workload);
        let job = Job { case: trial.case(&self.arguments), seed, repetition: false, slot };
        self.started.insert(seed, (trial, job.clone()));
        job
    }

    fn draw(&mut self, workload: Option<&'static str>, kinds: &[&'static FaultKind]) -> Trial {
        let best = self.workloads.iter().filter(|name| FIRST.contains(name)).count();
        let among = if best > 0 && self.rng.random_bool(0.5) { best } else { self.workloads.len() };
        let drawn = self.workloads[..among].choose(&mut self.rng).expect("a system has workloads");
        let workload = workload.unwrap_or(drawn);
        let trials =
            (0..CANDIDATES).map(|_| Trial::draw(&mut self.rng, self.system, workload, kinds));
        trials.max_by_key(|trial| self.coverage.new_in(trial)).expect("there are candidates")
    }

    /// Draws an earlier run that has only faults of these kinds.
    fn parent(&mut self, kinds: &[&'static FaultKind]) -> Option<Trial> {
        let fits = |parent: &Parent| parent.trial.faults.iter().all(|kind| kinds.contains(kind));
        let all: f64 = self.parents.iter().filter(|it| fits(it)).map(|it| it.weight).sum();
        let mut left = self.rng.random::<f64>() * all;
        let parent = self.parents.iter_mut().filter(|it| fits(it)).find(|parent| {
            left -= parent.weight;
            left <= 0.0
        })?;
        parent.weight /= 2.0;
        Some(parent.trial.clone())
    }

    /// Makes the run with this seed again, before any other. Must be called before `learn`.
    pub(super) fn confirm(&mut self, seed: u64) {
        let Some((_, job)) = self.started.get(&seed) else { return };
        self.repetitions.extend(job.repetitions(CONFIRMATIONS));
    }

    /// Learns from the run with this seed, which drew this setup. Returns the number of behaviours that
    /// were new.
    pub(super) fn learn(
        &mut self,
        seed: u64,
        setup: Option<String>,
        behaviour: BTreeSet<String>,
    ) -> usize {
        let before = self.seen.len();
        self.seen.extend(behaviour);
        let novelty = self.seen.len() - before;
        if let Some((mut trial, _)) = self.started.remove(&seed).filter(|_| novelty > 0) {
            trial.options.extend(setup.map(|setup| ("setup", setup)));
            self.parents.push(Parent { trial, weight: (novelty as f64).sqrt() });
        }
        novelty
    }

    pub(super) fn behaviours(&self) -> usize {
        self.seen.len()
    }

    /// The combinations that no run has reached.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        self.coverage.gaps(&kinds(World::Real), &self.workloads)
    }
}

/// The kinds of fault that a world has.
fn kinds(world: World) -> Vec<&'static FaultKind> {
    let has = |kind: &FaultKind| world == World::Real || sealed_world::missing(kind).is_none();
    FAULTS.iter().copied().filter(|kind| !kind.needs_adapter() && has(kind)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search() -> Search {
        Search::new(1, systems::system("etcd").unwrap(), None, Vec::new())
    }

    #[test]
    fn every_workload_comes_once_and_then_variations_of_what_was_new() {
        let mut search = search();
        let workloads = search.workloads.clone();
        let first: Vec<Job> = workloads.iter().map(|_| search.next()).collect();
        assert!(first.iter().map(|job| &job.case.workload).eq(&workloads));
        assert_eq!(workloads[0], "revisions", "the one that finds most");

        let seen = || BTreeSet::from(["a".to_owned()]);
        assert_eq!(search.learn(first[0].seed, None, seen()), 1);
        assert_eq!(search.learn(first[1].seed, None, seen()), 0);
        let later: Vec<Job> = (0..100).map(|_| search.next()).collect();
        let like =
            |old: &Job| later.iter().filter(|job| job.case.faults == old.case.faults).count();
        assert!((15..60).contains(&like(&first[0])));
        assert_eq!(like(&first[1]), 0);
    }

    #[test]
    fn a_finding_is_repeated_first_and_sealed_runs_have_no_faults_of_packets() {
        let mut search = search();
        let found = search.next();
        search.confirm(found.seed);
        let jobs: Vec<Job> = (0..200).map(|_| search.next()).collect();
        assert!(jobs[..3].iter().all(|job| job.repetition && job.seed == found.seed));
        let of_packets: Vec<_> =
            jobs.iter().filter(|job| job.case.faults.contains("reset")).collect();
        assert!(!of_packets.is_empty());
        assert!(
            of_packets.iter().all(|job| job.case.arguments.iter().any(|it| it == "--world=real"))
        );
    }
}
