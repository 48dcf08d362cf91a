//! Makes the runs and the simulations of a search, and records their results.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use platform::output;
use report::exit_code::{Exit, Tally};
use report::files;

use super::explain::explain;
use super::finding::Finding;
use super::findings::Findings;
use super::hunted::Hunted;
use super::intake::Intake;
use super::plan::Plan;
use super::state::{SKIPPED, State};
use super::status::{self, Status};
use super::strategy::{Search, Started};
use super::triage::Deadlines;
use super::{acceptance, bug_report, junit, page, summary, terminal};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::{INDEX, JUNIT};
use crate::campaign::jobs::{EndedJob, Job, Limits, ends_by, execute, expected};
use crate::campaign::pool::cores;
use crate::campaign::shards::ShardRun;
use crate::findings::accepted::Accepted;
use crate::findings::expected::Stage;
use crate::findings::green::RETRIES_MAX;
use crate::run::World;

/// Experiments and repetitions get one of so many parts of the budget.
const PARTS_OF_BUDGET: u32 = 5;
/// Least time after which the files of the search are written again, also in times that it took.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const SAVE_FACTOR: u32 = 50;
/// Time after the search for the runs on which its exit code depends, in runs and at least.
const DECIDING_RUNS: u32 = 8;
const DECIDING_MIN: Duration = Duration::from_secs(300);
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

/// A search that is running.
pub(super) struct Hunt {
    folder: PathBuf,
    began: Instant,
    /// Time of the search before this command, in seconds.
    earlier: f64,
    /// CPU time of this command before the search.
    cpu_before: Duration,
    shared: Mutex<Intake>,
    has_ended: AtomicBool,
    /// Whether the simulation ended with an error, so that a part of the search is missing.
    has_lost_simulation: AtomicBool,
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
        state.has_own_load = plan.space.description.has_own_load();
        state.workloads = plan.space.workloads.iter().map(ToString::to_string).collect();
        acceptance::withdraw(&mut state.findings, &accepted);
        state.strike(&accepted, &folder);
        let earlier = state.seconds;
        let intake =
            Intake::new(folder.clone(), state, Search::new(plan), accepted, shard.is_some());
        Hunt {
            shard,
            origin,
            folder,
            began: Instant::now(),
            earlier,
            cpu_before: crate::host::cpu_time(),
            shared: Mutex::new(intake),
            has_ended: AtomicBool::new(false),
            has_lost_simulation: AtomicBool::new(false),
        }
    }

    /// Searches until the budget is used up or there are enough findings, and explains those. `found`
    /// are the findings of the preflight, and `entries` the positions of the entries that apply.
    pub(super) fn run(
        self,
        runs: &ChildRuns,
        found: Vec<Finding>,
        entries: &[usize],
        budget: Budget,
    ) -> anyhow::Result<Hunted> {
        let known = {
            let state = &self.lock().state;
            [state.inherited_findings(), &state.findings.0].concat()
        };
        let runs_before = self.lock().state.runs;
        let was_unfinished = std::mem::replace(&mut self.lock().state.is_unfinished, true);
        self.lock().admit_preflight(found);
        // The programs may have changed since the last command. A shard only finishes its own night.
        if self.shard.is_none() && !budget.search.is_zero() {
            self.lock().state.ledger().begin_anew();
        }
        self.search(runs, budget)?;
        self.repeat_alone(runs)?;
        if !budget.search.is_zero() && budget.cpu.is_none() {
            self.make_up_for_misses(runs, budget)?;
            self.try_entries(runs, entries)?;
        }
        let explained_by = Instant::now() + budget.explaining;
        self.finish_triage(runs, budget)?;
        self.repeat_alone(runs)?;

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
            || shared.has_given_up()
            || self.has_lost_simulation.load(Ordering::Relaxed)
            || stays_unfinished;
        self.save(shared, false)?;
        let jobs = shared.search.plan.places.busy().min(cores());
        explain(runs, &self.folder, &mut shared.state, &shared.accepted, explained_by, jobs)?;
        self.save(shared, true)?;

        let state = &shared.state;
        summary::render(state, &known, &std::env::current_dir()?).publish(&self.folder)?;
        files::write_atomically(&self.folder.join(JUNIT), junit::render(state)?.as_bytes())?;
        let mut tally = state.tally();
        match &self.shard {
            // It stays unfinished, and a scheduler may try another machine.
            Some(_) if shared.has_given_up() => {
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
        let jobs = {
            let plan = &self.lock().search.plan;
            plan.places.jobs_max(plan.world)
        };
        let limits = Limits {
            jobs,
            deadline: Some(self.began + budget.search),
            grace: Some(budget.grace),
            reruns: 0,
        };
        let mut status = Status::new(self.began, budget.search);
        let mut next_save = Instant::now();
        let mut saved_findings = 0;
        let done = |ended: EndedJob| {
            self.take(ended)?;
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
            let mut retries = self.retries();
            let more = || self.next(budget, &mut retries).into_iter().collect();
            let made = execute(runs, &self.folder, Vec::new(), limits, more, done);
            self.has_ended.store(true, Ordering::Relaxed);
            made
        });
        status::clear();
        made
    }

    /// Time after the search for the runs on which its exit code depends.
    fn deciding_limits(&self, budget: Budget) -> Limits {
        let Intake { state, search, .. } = &*self.lock();
        let trials = state.findings.0.iter().filter_map(Finding::trial);
        let longest =
            trials.map(|trial| expected(&search.plan.common.run(trial))).max().unwrap_or_default();
        let deadline = Some(Instant::now() + (longest * DECIDING_RUNS).max(DECIDING_MIN));
        Limits { jobs: search.plan.places.busy(), deadline, grace: Some(budget.grace), reruns: 0 }
    }

    /// Makes the runs that still wait for an idle machine, until the exit code no longer depends on them.
    fn repeat_alone(&self, runs: &ChildRuns) -> anyhow::Result<()> {
        while !runs.is_stopped() && self.lock().state.findings.counting().next().is_none() {
            let Some(job) = self.lock().alone.waiting.pop_front() else { break };
            execute(runs, &self.folder, vec![job], Limits::ONE_AT_A_TIME, Vec::new, |ended| {
                self.take(ended)
            })?;
        }
        Ok(())
    }

    /// Gives each workload that has only missed, and each cluster that did not start, a few more attempts.
    fn make_up_for_misses(&self, runs: &ChildRuns, budget: Budget) -> anyhow::Result<()> {
        let limits = self.deciding_limits(budget);
        for _ in 0..RETRIES_MAX {
            let mut intake = self.lock();
            if runs.is_stopped()
                || intake.has_given_up()
                || intake.state.findings.0.iter().any(|finding| finding.accepted.is_none())
            {
                break;
            }
            let Intake { state, search, unstarted, .. } = &mut *intake;
            let open = state.ledger().open();
            let further =
                open.iter().filter_map(|workload| search.next_with(&mut state.corpus, workload));
            let jobs = unstarted.drain(..).chain(further).collect();
            drop(intake);
            execute(runs, &self.folder, jobs, limits, Vec::new, |ended| self.take(ended))?;
        }
        Ok(())
    }

    /// Runs the scenario of each of these entries that is for this shard.
    fn try_entries(&self, runs: &ChildRuns, positions: &[usize]) -> anyhow::Result<()> {
        let intake = &mut *self.lock();
        for &position in positions.iter().filter(|position| self.is_for_this_shard(**position)) {
            let Intake { state, search, accepted, .. } = intake;
            let label = accepted.entries[position].label();
            let report = state
                .acceptance
                .entries
                .iter_mut()
                .find(|report| report.label == label && report.runs == 0);
            let Some((report, subject)) = report.zip(search.plan.common.subject.as_ref()) else {
                continue;
            };
            let stage = Stage {
                runs,
                night: &self.folder,
                subject,
                bug: state.bug.as_deref(),
                programs: search.plan.common.programs.as_deref(),
                accepted,
            };
            let failed = report.try_scenario(position, &stage)?;
            state.experiments += u64::from(report.runs);

            for ended in failed {
                intake.admit(intake.findings_of(&ended));
            }
        }
        Ok(())
    }

    /// The part of the budget that experiments and repetitions may still take.
    fn left_for_findings(intake: &Intake, budget: Budget) -> Duration {
        if budget.cpu.is_some_and(|cpu| intake.cpu_on_findings >= cpu / PARTS_OF_BUDGET) {
            return Duration::ZERO;
        }
        (budget.search / PARTS_OF_BUDGET)
            .saturating_sub(intake.on_findings / intake.search.plan.places.busy() as u32)
    }

    /// Makes the experiments that the search has left, in half of the time for explaining. A search that
    /// ended early may use the rest of their part of its budget, up to the grace time.
    fn finish_triage(&self, runs: &ChildRuns, budget: Budget) -> anyhow::Result<()> {
        self.lock().triage.forget_running();
        let unused = Hunt::left_for_findings(&self.lock(), budget).min(budget.grace);
        let experiments = Instant::now() + unused.max(budget.explaining / 2);
        let limits = self.deciding_limits(budget);
        let deadlines = Deadlines {
            experiments,
            suspects: limits.deadline.unwrap_or(experiments).max(experiments),
        };
        let more = || {
            let Intake { state, triage, .. } = &mut *self.shared.lock();
            triage.next(state, deadlines).into_iter().collect()
        };
        execute(
            runs,
            &self.folder,
            Vec::new(),
            Limits { deadline: Some(deadlines.suspects), ..limits },
            more,
            |ended| {
                self.take(ended)?;
                Ok(self.shared.lock().state.write(&self.folder)?)
            },
        )?;
        let Intake { state, triage, .. } = &mut *self.shared.lock();
        triage.finish(&mut state.findings);
        state.findings.mark_suspects(&state.harmless_refusals);
        Ok(())
    }

    /// CPU time of the search and of its runs that have ended.
    fn cpu(&self) -> Duration {
        crate::host::cpu_time().saturating_sub(self.cpu_before)
    }

    /// Whether the entry or the earlier finding with this number is tried here, and not by another shard.
    fn is_for_this_shard(&self, number: usize) -> bool {
        self.shard.as_ref().is_none_or(|shard| shard.shard().has(number))
    }

    /// The runs of the origin's findings, with which a new search begins.
    fn retries(&self) -> VecDeque<Job> {
        let Intake { state, search, accepted, .. } = &mut *self.lock();
        let findings =
            if state.runs == 0 { state.inherited_findings().to_vec() } else { Vec::new() };
        // The scenario of its entry stands for an accepted finding.
        let is_accepted = |finding: &Finding| {
            finding.occurrences.iter().next().is_some_and(|run| run.struck_by(accepted).is_some())
        };
        let own = (0..)
            .zip(&findings)
            .filter(|(number, finding)| self.is_for_this_shard(*number) && !is_accepted(finding));
        own.filter_map(|(_, finding)| search.retry(&mut state.corpus, finding)).collect()
    }

    /// The state, with the time brought up to date, and the search.
    fn lock(&self) -> MutexGuard<'_, Intake> {
        let mut shared = self.shared.lock();
        shared.state.seconds = self.earlier + self.began.elapsed().as_secs_f64();
        shared
    }

    /// The next run, if the machine has room for it and it ends in time.
    fn next(&self, budget: Budget, retries: &mut VecDeque<Job>) -> Option<Job> {
        let intake = &mut *self.lock();
        let end = self.began + budget.search;
        let fits = |job: &Job| ends_by(&job.spec, job.is_short, end);
        if intake.has_given_up()
            || intake.alone.is_running
            || budget.cpu.is_some_and(|cpu| self.cpu() >= cpu)
        {
            return None;
        }
        let job = if intake.alone.waiting.front().is_some_and(fits) {
            intake.alone.is_running = intake.search.is_idle();
            intake.alone.waiting.pop_front_if(|_| intake.alone.is_running)?
        } else {
            let world = intake
                .search
                .free_world(&intake.state.corpus, end.saturating_duration_since(Instant::now()))?;
            retries.retain(fits);
            retries.pop_front().or_else(|| self.next_of_search(intake, world, budget))?
        };
        intake.search.occupy(&job);
        Some(job)
    }

    /// A run about a finding, or else a new run in this world.
    fn next_of_search(&self, intake: &mut Intake, world: World, budget: Budget) -> Option<Job> {
        let end = self.began + budget.search;
        let left = Hunt::left_for_findings(intake, budget);
        // Runs about findings keep pace with the search, so that an early finding does not delay the next.
        let earned =
            self.began.elapsed() * intake.search.plan.places.busy() as u32 / PARTS_OF_BUDGET;
        let has_enough = budget
            .findings
            .is_some_and(|enough| intake.state.findings.counting().count() >= enough);
        let for_experiments =
            if has_enough || intake.on_findings <= earned { left } else { Duration::ZERO };
        let Intake { state, search, triage, unstarted, .. } = intake;
        let repetition = (!for_experiments.is_zero())
            .then(|| search.next_repetition(&state.corpus, &mut state.findings));
        if let Some(job) = repetition.flatten().filter(|job| ends_by(&job.spec, job.is_short, end))
        {
            return Some(job);
        }
        if has_enough {
            return None;
        }
        let deadlines =
            Deadlines { experiments: end.min(Instant::now() + for_experiments), suspects: end };
        let fits = |job: &mut Job| Instant::now() + expected(&job.spec) + budget.grace <= end;
        let job = unstarted.pop_front_if(fits).or_else(|| triage.next(state, deadlines));
        let time_left = end.saturating_duration_since(Instant::now());
        let to_move =
            if for_experiments.is_zero() { &Findings::default() } else { &state.findings };
        Some(job.unwrap_or_else(|| search.next(&mut state.corpus, to_move, world, time_left)))
    }

    fn take(&self, mut ended: EndedJob) -> anyhow::Result<()> {
        let mut intake = self.lock();
        let bug = intake.state.bug.clone();
        intake.take(&mut ended, |started, ended| {
            self.record_for_benchmark(bug.as_deref(), started, ended)
        })
    }

    #[cfg(all(debug_assertions, feature = "planted-bugs"))]
    fn record_for_benchmark(
        &self,
        bug: Option<&str>,
        started: &Started,
        ended: &EndedJob,
    ) -> anyhow::Result<()> {
        let is_observed =
            bug.is_some_and(super::benchmark::is_observing) && ended.run.results.is_some();
        let Some(folder) = ended.run.folder.as_ref().filter(|_| is_observed) else { return Ok(()) };
        super::benchmark::record(
            &self.folder,
            folder,
            &started.trial,
            ended.record.seed,
            self.cpu(),
            !ended.evidence.failures.is_empty(),
        )
    }

    #[cfg(not(all(debug_assertions, feature = "planted-bugs")))]
    fn record_for_benchmark(
        &self,
        _: Option<&str>,
        _: &Started,
        _: &EndedJob,
    ) -> anyhow::Result<()> {
        Ok(())
    }

    /// Writes the files of the search, so that an interrupted one loses only its last runs.
    fn save(
        &self,
        Intake { state, search, .. }: &mut Intake,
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
            .filter(|_| state.simulated == 0 && self.is_for_this_shard(0))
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
            let earlier = |finding: &Finding| {
                self.lock().state.findings.page_for(finding).map_or(0, |known| known.times)
            };
            let finding = Finding::simulated(found, &self.folder, earlier);
            self.lock().admit(vec![finding]);
        }
        Ok(())
    }
}
