//! Chooses the runs: first a short one of each workload, then variations of runs that behaved in a
//! new way, mixed with runs that can reach new combinations. Workloads with findings get more runs,
//! which avoid the choices that lead to the known findings. A sweep of all faults runs beside them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use nemesis::fault::{FAULTS, FaultKind};
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Serialize};
use systems::SystemEntry;
use workloads::registry::WORKLOADS;

use super::coverage::{Coverage, Gap};
use super::finding::Finding;
use super::findings::Findings;
use super::sweep::{SweepRun, sweep};
use super::trial::{Course, Ranges, Trial};
use crate::cli::World;
use crate::commands::suite::{Job, SEEDS, complete_seed, staged_seed};
use crate::sealed_world;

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

/// The inputs of a search.
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) system: &'static SystemEntry,
    /// The world of all runs; none for both.
    pub(super) world: Option<World>,
    pub(super) side_by_side: usize,
    /// Arguments of every run.
    pub(super) arguments: Vec<String>,
}

impl Plan {
    /// Whether simulated clusters are searched beside the runs.
    pub(super) fn simulates(&self) -> bool {
        cfg!(feature = "simulation") && self.system.name == "store"
    }

    /// Number of runs at a time for so many cores.
    pub(super) fn places_on(&self, cores: usize) -> usize {
        match self.world {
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
    /// Whether a sealed run has ended.
    had_sealed_run: bool,
}

impl Search {
    pub(super) fn new(plan: Plan) -> Search {
        let offered = WORKLOADS.iter().filter(|it| plan.system.interfaces.contains(&it.interface));
        let mut workloads: Vec<&str> = offered.map(|workload| workload.name).collect();
        let rank = |name: &&str| FIRST.iter().position(|first| first == name);
        workloads.sort_by_key(|name| rank(name).unwrap_or(FIRST.len()));
        let sweep = sweep(plan.seed, &workloads, &faults(World::Real));
        let (started, sweeping) = Default::default();
        Search { plan, workloads, started, sweep, sweeping, had_sealed_run: false }
    }

    /// The next run that confirms a finding, if one is due.
    pub(super) fn next_repetition(&self, corpus: &Corpus, findings: &mut Findings) -> Option<Job> {
        let (trial, seed, number) = findings.start_repetition()?;
        let job = self.job(corpus, trial, seed);
        Some(Job { repetition: true, slot: format!("{}-again-{number}", job.slot), ..job })
    }

    /// The run of a finding of an earlier search, unless it was simulated or in another world.
    pub(super) fn retry(&mut self, corpus: &Corpus, finding: &Finding) -> Option<Job> {
        let fits = |trial: &&Trial| self.plan.world.is_none_or(|world| trial.is_in(world));
        let trial = finding.trial().filter(fits)?;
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
                let system = self.plan.system.name;
                let course = *course;
                let ranges = Ranges { system, world, workload, faults, due: &[], course };
                Trial::draw(&mut rng, &ranges)
            }
            None => self.draw(corpus, findings, world, untried, &mut rng),
        };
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
        let mut faults = faults(world);
        faults.retain(|kind| corpus.coverage.is_usable(kind));
        let near = findings.0.iter().filter_map(|it| Some((it, it.trial()?))).choose(rng);
        let near = near.filter(|_| untried.is_none() && rng.random_bool(NEAR_FINDINGS));
        let given = untried.or(near.map(|(_, trial)| trial.workload.as_str()));
        let workload = given.unwrap_or_else(|| self.workload(rng));
        let course = match untried {
            Some(_) => Course::Short,
            None => Course::draw(rng, workload, faults.contains(&"snapshot")),
        };
        let (system, due) = (self.plan.system.name, corpus.due(&faults));
        let ranges = Ranges { system, world, workload, faults: &faults, due: &due, course };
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

    /// Makes only real runs from now on, if the failed run with this seed was the first sealed one.
    /// Returns whether it was. Must be called before `ended`.
    pub(super) fn gives_up_sealed_world(&mut self, seed: u64) -> bool {
        let is_sealed = self.started.get(&seed).is_some_and(|it| it.is_in(World::Sealed));
        let gives_up = is_sealed && !self.had_sealed_run && self.plan.world.is_none();
        if gives_up {
            self.plan.world = Some(World::Real);
        }
        gives_up
    }

    /// Notes the end of the run with this seed, and returns its trial.
    pub(super) fn ended(&mut self, seed: u64) -> Option<Trial> {
        let trial = self.started.remove(&seed)?;
        self.sweeping.remove(&seed);
        self.had_sealed_run |= trial.is_in(World::Sealed);
        Some(trial)
    }

    /// The combinations that no run has reached.
    pub(super) fn gaps(&self, corpus: &Corpus) -> Vec<Gap> {
        corpus.coverage.gaps(&faults(World::Real), &self.workloads)
    }
}

impl Corpus {
    /// Learns from a run that took so many seconds. Returns the number of behaviours that were new.
    pub(super) fn learn(&mut self, trial: Trial, behaviour: BTreeSet<String>, took: f64) -> usize {
        let before = self.behaviours.len();
        self.behaviours.extend(behaviour);
        let novelty = self.behaviours.len() - before;
        if novelty > 0 {
            self.parents.push(Parent { trial, weight: (novelty as f64 / took.max(1.0)).sqrt() });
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

/// The kinds of fault that a world has.
fn faults(world: World) -> Vec<&'static str> {
    let has = |kind: &FaultKind| world == World::Real || sealed_world::missing(kind).is_none();
    FAULTS.iter().filter(|kind| !kind.needs_adapter() && has(kind)).map(|it| it.name).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::super::finding::Finding;
    use super::super::trial::STRONG;
    use super::*;

    static NONE: Findings = Findings(Vec::new());

    fn search(world: Option<World>, side_by_side: usize) -> Search {
        let system = systems::system("etcd").unwrap();
        Search::new(Plan { seed: 1, system, world, side_by_side, arguments: Vec::new() })
    }

    fn has(job: &Job, argument: &str) -> bool {
        job.case.arguments.iter().any(|it| it == argument)
    }

    #[test]
    fn every_workload_comes_once_and_then_variations_of_new_behaviour() {
        let (mut search, mut corpus) = (search(Some(World::Sealed), 1), Corpus::default());
        let workloads = search.workloads.clone();
        let first: Vec<Job> = workloads.iter().map(|_| search.next(&mut corpus, &NONE)).collect();
        assert!(first.iter().map(|job| &job.case.workload).eq(&workloads));
        assert!(first.iter().all(|job| has(job, "--time-limit=11s")));
        assert_eq!(workloads[0], "revisions", "the one that finds most");

        for (job, new) in first.iter().zip([1, 0]) {
            let trial = search.ended(job.seed).unwrap();
            assert_eq!(corpus.learn(trial, BTreeSet::from(["a".to_owned()]), 5.0), new);
        }
        let later: Vec<Job> = (0..100).map(|_| search.next(&mut corpus, &NONE)).collect();
        let like =
            |old: &Job| later.iter().filter(|job| job.case.faults == old.case.faults).count();
        assert!((8..60).contains(&like(&first[0])));
        assert_eq!(like(&first[1]), 0);
    }

    #[test]
    fn the_first_runs_have_every_kind_of_fault() {
        for seed in 0..50 {
            let system = systems::system("store").unwrap();
            let mut search = Search::new(Plan { seed, system, ..search(None, 4).plan });
            let (mut corpus, mut missing) = (Corpus::default(), faults(World::Real));
            let mut running = VecDeque::new();
            for _ in 0..30 {
                let job = search.next(&mut corpus, &NONE);
                missing.retain(|kind| !job.case.faults.split(',').any(|it| it == *kind));
                running.push_back(job.seed);
                if running.len() == 4 {
                    search.ended(running.pop_front().unwrap());
                }
            }
            assert_eq!(missing, [""; 0], "seed {seed}");
        }
    }

    #[test]
    fn the_sweep_has_every_fault_and_leaves_a_place_to_the_other_workloads() {
        let system = systems::system("store").unwrap();
        let mut search = Search::new(Plan { system, ..search(Some(World::Real), 3).plan });
        let (mut corpus, mut running) = (Corpus::default(), VecDeque::new());
        let (mut pairs, mut alone) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..55 {
            let Job { case, seed, .. } = search.next(&mut corpus, &NONE);
            pairs.extend(case.faults.split(',').map(|kind| format!("{} {kind}", case.workload)));
            alone.insert(case.faults);
            assert!(search.sweeping.len() <= 2);
            running.push_back(seed);
            if running.len() == 3 {
                search.ended(running.pop_front().unwrap());
            }
        }
        for kind in faults(World::Real).iter().filter(|kind| !STRONG.contains(kind)) {
            assert!(pairs.contains(&format!("kv-append {kind}")), "{kind}");
            assert!(pairs.contains(&format!("mixed-sizes {kind}")), "{kind}");
        }
        assert!(STRONG.iter().all(|kind| alone.contains(*kind)));
        for workload in &search.workloads {
            assert!(pairs.iter().any(|it| it.starts_with(&format!("{workload} "))), "{workload}");
        }
    }

    #[test]
    fn the_first_runs_have_the_staged_variants() {
        for seed in 0..10 {
            let system = systems::system("store").unwrap();
            let plan = Plan { seed, system, ..search(Some(World::Real), 6).plan };
            let mut search = Search::new(plan);
            let mut corpus = Corpus::default();
            for kind in ["corrupt-file", "membership", "corrupt-file"] {
                let Job { case, seed, .. } = search.next(&mut corpus, &NONE);
                assert_eq!(case.faults, kind);
                assert_eq!(staged_seed(&case, seed), Some(seed));
            }
        }
    }

    #[test]
    fn only_the_store_is_searched_with_local_reads() {
        for (name, expected) in [("store", 3), ("etcd", 0)] {
            let system = systems::system(name).unwrap();
            let mut search = Search::new(Plan { system, ..search(None, 1).plan });
            let mut corpus = Corpus::default();
            let first = (0..search.workloads.len()).map(|_| search.next(&mut corpus, &NONE));
            assert_eq!(first.filter(|job| has(job, "--read-mode=local")).count(), expected);
        }
    }

    #[test]
    fn sealed_runs_have_no_faults_of_packets() {
        let (mut search, mut corpus) = (search(None, 1), Corpus::default());
        let jobs = (0..400).map(|_| search.next(&mut corpus, &NONE));
        let of_packets: Vec<_> = jobs.filter(|job| job.case.faults.contains("reset")).collect();
        assert!(!of_packets.is_empty() && of_packets.iter().all(|job| has(job, "--world=real")));
    }

    #[test]
    fn runs_near_a_finding_avoid_its_condition() {
        let (mut search, mut corpus) = (search(Some(World::Sealed), 1), Corpus::default());
        let (mut findings, mut of_bank, mut with_finding) = (Findings::default(), 0, 0);
        for _ in 0..1_000 {
            let job = search.next(&mut corpus, &findings);
            let trial = search.ended(job.seed).unwrap();
            of_bank += u32::from(trial.workload == "bank");
            if trial.workload == "bank" && has(&job, "--keys=1") {
                with_finding += 1;
                findings.add(Finding::default().of_trial(trial, false), 1.0);
            }
        }
        assert!(of_bank > 250, "{of_bank}");
        assert!(with_finding < of_bank / 3, "{with_finding} of {of_bank}");
        assert_eq!(findings.0[0].conditions(), ["--keys=1", "--workload=bank", "--world=sealed"]);
    }

    #[test]
    fn a_real_run_that_does_not_repeat_is_tried_in_sealed_worlds() {
        let (mut search, mut corpus) = (search(Some(World::Sealed), 1), Corpus::default());
        let faults = ["reset", "slow-disk", "client-pause"].map(str::to_owned).into();
        let options = [("world".to_owned(), "real".to_owned())].into();
        let real = Trial { workload: "bank".to_owned(), faults, options };
        let mut findings = Findings::default();
        findings.add(Finding::default().of_trial(real, false), 1.0);
        findings.add_repetition(0, None);
        let jobs: Vec<Job> = (0..100).map(|_| search.next(&mut corpus, &findings)).collect();
        assert!(jobs.iter().all(|job| has(job, "--world=sealed")));
        assert!(jobs.iter().filter(|job| job.case.faults == "slow-disk,client-pause").count() > 15);
    }

    #[test]
    fn every_run_about_leases_changes_the_leader() {
        let (mut search, mut corpus) = (search(None, 1), Corpus::default());
        let mut about_leases = 0;
        for number in 0..300 {
            let job = search.next(&mut corpus, &NONE);
            corpus.learn(
                search.ended(job.seed).unwrap(),
                BTreeSet::from([number.to_string()]),
                1.0,
            );
            about_leases += u32::from(job.case.workload == "lease");
            assert!(job.case.workload != "lease" || job.case.faults.starts_with("transfer,"));
        }
        assert!(about_leases > 10);
    }

    #[test]
    fn half_of_the_places_have_real_runs() {
        let (mut search, mut corpus) = (search(None, 4), Corpus::default());
        let jobs: Vec<Job> = (0..4).map(|_| search.next(&mut corpus, &NONE)).collect();
        assert_eq!(jobs.iter().filter(|job| has(job, "--world=real")).count(), 2);
        for job in jobs {
            search.ended(job.seed);
            let next = search.next(&mut corpus, &NONE);
            assert_eq!(has(&next, "--world=real"), has(&job, "--world=real"));
        }
    }

    #[test]
    fn a_machine_without_sealed_worlds_makes_real_runs() {
        let (mut search, mut corpus) = (search(None, 2), Corpus::default());
        let [sealed, real] = [(); 2].map(|()| search.next(&mut corpus, &NONE));
        assert!(!search.gives_up_sealed_world(real.seed));
        assert!(search.gives_up_sealed_world(sealed.seed));
        assert!((0..5).all(|_| has(&search.next(&mut corpus, &NONE), "--world=real")));
    }

    #[test]
    fn a_continued_search_goes_on_as_if_it_had_not_ended() {
        let (mut whole, mut corpus) = (search(Some(World::Sealed), 1), Corpus::default());
        for number in 0..40 {
            let job = whole.next(&mut corpus, &NONE);
            corpus.learn(whole.ended(job.seed).unwrap(), BTreeSet::from([number.to_string()]), 1.0);
        }
        let mut read = serde_json::from_slice(&serde_json::to_vec(&corpus).unwrap()).unwrap();
        let mut continued = search(Some(World::Sealed), 1);
        for _ in 0..20 {
            let (one, other) = (whole.next(&mut corpus, &NONE), continued.next(&mut read, &NONE));
            assert_eq!((one.slot, one.case), (other.slot, other.case));
        }
    }
}
