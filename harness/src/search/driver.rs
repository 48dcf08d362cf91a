//! Makes the runs and the simulations of a search, and records their results.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use platform::output;
use report::assertions::Assertions;
use report::exit_code::{Exit, Tally};
use report::recorded_run::RecordedRun;
use report::{files, node_log};

use super::behaviour::behaviour;
use super::explain::explain;
use super::finding::{Finding, JudgedRun};

use super::corpus::{REACHED, with_setup_of};
use super::hunted::Hunted;
use super::plan::Plan;
use super::state::State;
use super::status::{self, Status};
use super::steering::Steering;
use super::strategy::{Search, Started};
use super::triage::{Deadlines, Triage};
use super::{bug_report, junit, page, summary, terminal};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::{INDEX, JUNIT};
use crate::campaign::jobs::{EndedJob, Job, Limits, execute, expected};
use crate::campaign::outcome::{Faults, Outcome};
use crate::campaign::pool::cores;
use crate::campaign::run_record::RunRecord;
use crate::campaign::shards::ShardRun;
use crate::explain::accepted::Accepted;
use crate::run::World;
use crate::run::sealed_world::{self, repetition};

/// The search ends after so many runs in a row that could not be made.
const FAILURES_MAX: u32 = 8;
/// Least time after which the files of the search are written again, also in times that it took.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const SAVE_FACTOR: u32 = 50;
/// Time after the search for the runs on which its exit code depends, in runs and at least.
const DECIDING_RUNS: u32 = 8;
const DECIDING_MIN: Duration = Duration::from_secs(300);
/// The functions that sealed runs need not watch.
pub(super) const SKIPPED: &str = "ordinary-functions.json";

/// The limits of a search.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) search: Duration,
    /// Time after the search at which runs are stopped.
    pub(super) grace: Duration,
    /// Time after the search for its findings.
    pub(super) explaining: Duration,
    /// CPU time for the search, which then ends sooner.
    pub(super) cpu: Option<Duration>,
    /// Number of findings that are enough.
    pub(super) findings: Option<usize>,
}

/// The parts of a search that its simulation shares with its runs.
struct Shared {
    state: State,
    search: Search,
    triage: Triage,
}

impl Shared {
    /// Takes the violations of a run. Returns whether its folder is needed.
    fn admit(&mut self, found: Vec<Finding>) -> bool {
        self.triage.admit(&mut self.state, &mut self.search.steering, found)
    }
}

/// A search that is running.
pub(super) struct Hunt {
    folder: PathBuf,
    began: Instant,
    /// Time of the search before this command, in seconds.
    earlier: f64,
    /// CPU time of this command before the search.
    cpu_before: Duration,
    shared: Mutex<Shared>,
    has_ended: AtomicBool,
    /// Whether the simulation ended with an error, so that a part of the search is missing.
    has_lost_simulation: AtomicBool,
    /// Number of the latest runs that could not be made.
    failures: AtomicU32,
    shard: Option<ShardRun>,
    /// The folder of the search from which it started.
    #[cfg_attr(
        not(feature = "simulation"),
        expect(dead_code, reason = "it has plans of the simulation")
    )]
    origin: Option<PathBuf>,
}

impl Hunt {
    pub(super) fn new(
        folder: PathBuf,
        mut state: State,
        plan: Plan,
        accepted: Accepted,
        shard: Option<ShardRun>,
        origin: Option<PathBuf>,
    ) -> Hunt {
        state.corpus.function_coverage.read_names();
        state.faults = plan.space.faults(World::Real).into_iter().map(str::to_owned).collect();
        state.test_commands.expect(&plan.space);
        state.workloads = plan.space.workloads.iter().map(ToString::to_string).collect();
        state.acceptance.update(&accepted, &mut state.findings);
        let mut search = Search::new(plan);
        search.steering = Steering::new(&accepted);
        let is_tried_here = |entry| shard.as_ref().is_none_or(|shard| shard.shard().has(entry));
        let triage = Triage::new(folder.clone(), &search.plan, &state, accepted, is_tried_here);
        Hunt {
            shard,
            origin,
            folder,
            began: Instant::now(),
            earlier: state.seconds,
            cpu_before: crate::host::cpu_time(),
            shared: Mutex::new(Shared { state, search, triage }),
            has_ended: AtomicBool::new(false),
            has_lost_simulation: AtomicBool::new(false),
            failures: AtomicU32::new(0),
        }
    }

    /// Searches until the budget is used up or there are enough findings, and explains those. `found`
    /// are the violations of the preflight.
    pub(super) fn run(
        self,
        runs: &ChildRuns,
        found: Vec<Finding>,
        budget: Budget,
    ) -> anyhow::Result<Hunted> {
        let known = {
            let state = &self.lock().state;
            [state.inherited_findings(), &state.findings.0].concat()
        };
        let runs_before = self.lock().state.runs;
        let was_unfinished = std::mem::replace(&mut self.lock().state.is_unfinished, true);
        self.lock().admit(found);
        self.search(runs, budget)?;
        let explained_by = Instant::now() + budget.explaining;
        self.finish_triage(runs, budget)?;

        let shared = &mut *self.lock();
        let is_idle = shared.state.runs == runs_before && !runs.is_stopped();
        // A shard may have used its budget before it was stopped, and a budget of 0 s only explains.
        let needs_runs = runs_before == 0 || self.shard.is_none() && !budget.search.is_zero();
        if is_idle && needs_runs && shared.state.findings.counting().next().is_none() {
            output::note("no run fits into the budget\nhint: a larger --budget");
        }
        let stays_unfinished =
            self.shard.is_none() && is_idle && runs_before > 0 && (needs_runs || was_unfinished);
        shared.state.is_unfinished = runs.is_stopped()
            || self.has_given_up()
            || self.has_lost_simulation.load(Ordering::Relaxed)
            || stays_unfinished;
        self.save(shared, false)?;
        let jobs = shared.search.plan.jobs.min(cores());
        explain(runs, &self.folder, &mut shared.state, explained_by, jobs)?;
        self.save(shared, true)?;

        let state = &shared.state;
        summary::render(state, &known, &std::env::current_dir()?).publish(&self.folder)?;
        files::write_atomically(&self.folder.join(JUNIT), junit::render(state)?.as_bytes())?;
        let mut tally = state.tally();
        match &self.shard {
            // It stays unfinished, and a scheduler may try another machine.
            Some(_) if self.has_given_up() => {
                tally = [tally.exit(), Exit::HarnessFailure].into_iter().collect::<Tally>()
            }
            Some(shard) => shard.end(runs, &mut tally)?,
            None => {}
        }
        let summary = terminal::summary(state, &state.gaps(), &self.folder);
        Ok(Hunted::new(&self.folder, state, tally, summary))
    }

    /// Makes the runs, and the simulations beside them.
    fn search(&self, runs: &ChildRuns, budget: Budget) -> anyhow::Result<()> {
        let limits = Limits {
            jobs: self.lock().search.plan.jobs,
            deadline: Some(self.began + budget.search),
            grace: Some(budget.grace),
            reruns: 0,
        };
        let mut status = Status::new(self.began, budget.search);
        let mut next_save = Instant::now();
        let mut saved_findings = 0;
        let done = |ended: EndedJob| {
            let is_experiment = {
                let Shared { state, search, triage } = &mut *self.lock();
                triage.end(state, search, &ended)
            };
            if !is_experiment {
                self.learn(&ended)?;
            }
            let shared = &mut *self.lock();
            if Instant::now() >= next_save || shared.state.findings.0.len() > saved_findings {
                let began = Instant::now();
                self.save(shared, false)?;
                next_save = Instant::now() + SAVE_INTERVAL.max(began.elapsed() * SAVE_FACTOR);
                saved_findings = shared.state.findings.0.len();
            } else if let Some(shard) = &self.shard {
                // Its machine may vanish at any time.
                shared.state.write(&self.folder)?;
                shard.save(false)?;
            }
            status.show(&shared.state);
            Ok(())
        };
        let made = std::thread::scope(|scope| {
            #[cfg(feature = "simulation")]
            if self.lock().search.plan.simulates() {
                scope.spawn(|| {
                    if let Err(error) = self.simulate() {
                        self.has_lost_simulation.store(true, Ordering::Relaxed);
                        output::note(&format!(
                            "the simulation ended: {}",
                            output::chain(error.as_ref())
                        ));
                    }
                });
            }
            #[cfg(not(feature = "simulation"))]
            let _ = scope;
            let more = || self.next(budget).into_iter().collect();
            let made = execute(runs, &self.folder, self.retries(), limits, more, done);
            self.has_ended.store(true, Ordering::Relaxed);
            made
        });
        status::clear();
        made
    }

    /// Makes the experiments that the search has left, and files the runs for which no time remains.
    /// They take half of the time for explaining at most; sealed ones get the grace time in any case.
    fn finish_triage(&self, runs: &ChildRuns, budget: Budget) -> anyhow::Result<()> {
        let now = Instant::now();
        let mut shared = self.lock();
        shared.triage.forget_running();
        let trials = shared.state.filed_or_not().filter_map(Finding::trial);
        let longest = trials.map(|trial| expected(&shared.search.plan.common.run(trial))).max();
        let jobs = shared.search.plan.jobs;
        drop(shared);
        let deadlines = Deadlines {
            sealed: now + (budget.explaining / 2).max(budget.grace),
            real: now + budget.explaining / 2,
            deciding: now + (longest.unwrap_or_default() * DECIDING_RUNS).max(DECIDING_MIN),
            retries: false,
        };
        let deadline = Some(deadlines.deciding.max(deadlines.sealed));
        let limits = Limits { jobs, deadline, grace: Some(budget.grace), reruns: 0 };
        let more = || {
            let Shared { state, search, triage } = &mut *self.shared.lock();
            triage.next(state, search, deadlines).into_iter().collect()
        };
        execute(runs, &self.folder, Vec::new(), limits, more, |ended| {
            let Shared { state, search, triage } = &mut *self.shared.lock();
            triage.end(state, search, &ended);
            Ok(state.write(&self.folder)?)
        })?;
        let Shared { state, search, triage } = &mut *self.shared.lock();
        triage.forget_running();
        triage.advance(state, &mut search.steering);
        triage.give_up(state, &mut search.steering);
        Ok(())
    }

    /// CPU time of the search and of its runs that have ended.
    fn cpu(&self) -> Duration {
        crate::host::cpu_time().saturating_sub(self.cpu_before)
    }

    /// Whether too many runs in a row could not be made.
    fn has_given_up(&self) -> bool {
        self.failures.load(Ordering::Relaxed) >= FAILURES_MAX
    }

    /// Whether the finding of the origin with this number is tried again here, and not by another shard.
    fn retries_finding(&self, number: usize) -> bool {
        self.shard.as_ref().is_none_or(|shard| shard.shard().has(number))
    }

    /// The runs of the origin's findings, with which a new search begins.
    fn retries(&self) -> Vec<Job> {
        let Shared { state, search, triage } = &mut *self.lock();
        let findings =
            if state.runs == 0 { state.inherited_findings().to_vec() } else { Vec::new() };
        // The scenario of its entry stands for an accepted one.
        let own = (0..)
            .zip(&findings)
            .filter(|(number, finding)| self.retries_finding(*number) && !triage.accepts(finding));
        own.filter_map(|(_, finding)| search.retry(&mut state.corpus, finding)).collect()
    }

    /// The state, with the time brought up to date, and the search.
    fn lock(&self) -> MutexGuard<'_, Shared> {
        let mut shared = self.shared.lock();
        shared.state.seconds = self.earlier + self.began.elapsed().as_secs_f64();
        shared
    }

    fn next(&self, budget: Budget) -> Option<Job> {
        if self.has_given_up() || budget.cpu.is_some_and(|cpu| self.cpu() >= cpu) {
            return None;
        }
        let Shared { state, search, triage } = &mut *self.lock();
        let wants_more =
            budget.findings.is_none_or(|enough| state.findings.counting().count() < enough);
        let end = self.began + budget.search;
        let deadlines = Deadlines { sealed: end, real: end, deciding: end, retries: true };
        if let Some(job) = wants_more.then(|| triage.next(state, search, deadlines)).flatten() {
            return Some(job);
        }
        let wants_more = wants_more && !triage.is_congested(state, search.plan.jobs);
        let State { corpus, findings, .. } = state;
        let repetition = search.next_repetition(corpus, findings);
        let job = repetition.or_else(|| wants_more.then(|| search.next(corpus, findings)))?;
        let Some(start) = search.plan.space.slow_start else { return Some(job) };
        (self.began.elapsed() + start + expected(&job.spec) <= budget.search).then_some(job)
    }

    /// Learns from a run, and removes its folder unless a person will want to read it.
    fn learn(&self, EndedJob { run: child, record: run }: &EndedJob) -> anyhow::Result<()> {
        let folder = run.folder.as_ref().map(|folder| self.folder.join(folder));
        let started = self.lock().search.ended(&run.case).unwrap_or_default();
        // In the runs of earlier releases a fault at an event may prevent the other faults.
        let spec = &started.trial.spec;
        let faults = if spec.steps.is_empty() || spec.episodes {
            Faults::Required
        } else {
            Faults::Optional
        };
        let outcome = child.outcome(faults);
        let judged = run.folder.as_deref().zip(child.results.as_ref());
        let found = judged.map_or_else(Vec::new, |(folder, results)| {
            let run = JudgedRun {
                root: &self.folder,
                folder,
                results,
                command: &run.command,
                seed: run.seed,
            };
            Finding::from_run(&run)
        });
        self.count(run, &started, &outcome, &found);
        if let Some(folder) = folder.as_ref().filter(|_| outcome == Outcome::Valid) {
            self.lock().state.harmless_refusals.extend(repetition::refused_calls(folder));
        }
        for counts in child.results.iter().flat_map(|results| &results.operations) {
            let state = &mut self.lock().state;
            state.operations += counts.invoked;
            state.succeeded += counts.ok;
        }
        #[cfg(all(debug_assertions, feature = "planted-bugs"))]
        if let Some(folder) = folder.as_ref().filter(|_| !run.repetition && !outcome.is_not_made())
            && self.lock().state.bug.as_deref().is_some_and(super::benchmark::is_observing)
        {
            let has_failed = !found.is_empty() || outcome == Outcome::NotRecovered;
            let trial = &started.trial;
            super::benchmark::record(
                &self.folder,
                folder,
                trial,
                run.seed,
                self.cpu(),
                has_failed,
            )?;
        }
        let is_needed = match &folder {
            _ if run.repetition => {
                self.lock().state.findings.add_repetition(&started.trial, run.seed, &found);
                false
            }
            Some(folder) if !outcome.is_not_made() => {
                let is_unexplained = found.is_empty() && outcome == Outcome::NotRecovered;
                self.learn_from_trial(folder, &started, found) || is_unexplained
            }
            _ => true,
        };
        if let Some(folder) = folder.filter(|_| !is_needed) {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(folder);
        }
        Ok(())
    }

    fn count(&self, run: &RunRecord, started: &Started, outcome: &Outcome, found: &[Finding]) {
        let Shared { state, search, .. } = &mut *self.lock();
        state.runs += 1;
        state.valid += u64::from(*outcome == Outcome::Valid);
        search.steering.add_run(&started.trial);
        if *outcome != Outcome::Valid && found.is_empty() {
            state.unjudged.add(outcome, run);
        }
        if outcome.is_not_made() {
            state.failed += 1;

            status::clear();
            output::note(&format!("the run {} could not be made: {}", run.case, run.summary));
            if self.failures.fetch_add(1, Ordering::Relaxed) + 1 == FAILURES_MAX {
                output::note(&format!("the search ends: {FAILURES_MAX} runs in a row failed"));
            }
        } else {
            state.unknown += u64::from(*outcome != Outcome::Valid && found.is_empty());
            self.failures.store(0, Ordering::Relaxed);
        }
        // A shard must not pass with less than it was asked for.
        if !run.repetition
            && self.shard.is_none()
            && search.gives_up_sealed_world(&started.trial, outcome.is_not_made())
        {
            output::note("sealed runs fail; all further runs are real");
        }
    }

    /// Records the violations and the behaviour of a run. Returns whether its folder is needed.
    fn learn_from_trial(&self, folder: &Path, started: &Started, found: Vec<Finding>) -> bool {
        let Ok(read) = RecordedRun::read(folder) else {
            // Its violations count, although the search cannot learn from it.
            let found = found.into_iter().map(|one| one.with_trial(started.trial.clone(), false));
            self.lock().admit(found.collect());
            return true;
        };
        let mut seen = behaviour(folder, &read);
        seen.extend(
            found.iter().flat_map(Finding::symptoms).map(|symptom| format!("violation {symptom}")),
        );
        let assertions = Assertions::read(folder);
        let installed = node_log::snapshots_installed(folder, &read.facts);
        let observed = sealed_world::observed(folder).ok();

        let shared = &mut *self.lock();
        let Shared { state, search, .. } = shared;
        let space = &search.plan.space;
        let further =
            state.corpus.learn_faults(started, &read, observed.as_ref(), space, !found.is_empty());
        state.test_commands.add(&read.events);
        seen.extend(state.goals.add(&assertions).iter().map(|name| format!("{REACHED}{name}")));
        state.corpus.coverage.add(
            &started.trial.spec.workload,
            &read.faults,
            &read.facts.roles,
            &installed,
        );
        let new =
            further + state.corpus.learn_behaviour(with_setup_of(&started.trial, &read), seen);
        state.novelties.extend((new > 0).then_some((state.seconds, new)));
        let with_trial =
            |found: Finding| found.with_trial(started.trial.clone(), !installed.is_empty());
        shared.admit(found.into_iter().map(with_trial).collect())
    }

    /// Writes the files of the search, so that an interrupted one loses only its last runs.
    fn save(
        &self,
        Shared { state, search, .. }: &mut Shared,
        has_ended: bool,
    ) -> anyhow::Result<()> {
        bug_report::write_all(&self.folder, state)?;
        state.write(&self.folder)?;
        self.shard.iter().try_for_each(|shard| shard.save(false))?;
        let coverage = &state.corpus.function_coverage;
        if !coverage.ordinary.is_empty() {
            files::write_json(
                search.skipped.insert(self.folder.join(SKIPPED)),
                &coverage.ordinary,
            )?;
        }
        if has_ended && coverage.totals().is_some() {
            files::write_atomically(
                &self.folder.join(page::FUNCTIONS),
                coverage.listing().as_bytes(),
            )?;
        }
        let page = page::render(state, &state.gaps(), has_ended);
        Ok(files::write_atomically(&self.folder.join(INDEX), page.as_bytes())?)
    }

    /// Searches simulated clusters of the store on one core until the search ends.
    #[cfg(feature = "simulation")]
    fn simulate(&self) -> anyhow::Result<()> {
        let shared = self.lock();
        let state = &shared.state;
        let bug = state.bug.as_deref().and_then(planted_bugs::Bug::from_name);
        // A continued search must not make the same runs again.
        let seed = state.seed.wrapping_add(state.simulated_ever());
        let mut retries = match self
            .origin
            .as_ref()
            .filter(|_| state.simulated == 0 && self.retries_finding(0))
        {
            Some(origin) => super::archive::plans(origin)?,
            None => Vec::new(),
        };
        drop(shared);
        let mut search = crate::simulation::Search::new(seed, bug);
        while !self.has_ended.load(Ordering::Relaxed) {
            let found = match retries
                .pop()
                .map(|plan| crate::simulation::Found::of_file(&plan, bug))
            {
                None => search.step(),
                Some(Ok(found)) => found,
                Some(Err(reason)) => {
                    output::note(&format!("warning: an earlier finding is not tried: {reason}"));
                    continue;
                }
            };
            self.lock().state.simulated += 1;
            let Some(found) = found else { continue };
            let earlier = |finding: &Finding| self.lock().state.findings.runs_like(finding);
            let finding = Finding::simulated(found, &self.folder, earlier);
            let state = &mut self.lock().state;
            if let super::findings::Novelty::Finding(text) =
                state.findings.add(finding, state.seconds)
            {
                status::clear();
                output::result(&text);
            }
        }
        Ok(())
    }
}
