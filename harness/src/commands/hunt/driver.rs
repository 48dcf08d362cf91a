//! Makes the runs and the simulations of a search, and records their results.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use platform::output;
use report::assertions::Assertions;
use report::recorded_run::RecordedRun;
use report::{exit_code, files, node_log, words};

use super::behaviour::behaviour;
use super::explain::explain;
use super::finding::Finding;
use super::findings::Novelty;
use super::search::{Plan, REACHED, Search, Started};
use super::state::State;
use super::status::{self, Status};
use super::{junit, page, summary};
use crate::cli::World;
use crate::commands::shards::ShardRun;
use crate::commands::suite::{End, Job, Limits, RunRecord, execute, expected};
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;
use crate::run::outcome::{Faults, Outcome};
use crate::run::pool::cores;
use crate::sealed_world;

pub(super) const INDEX: &str = "index.html";
/// The search ends after so many runs in a row that could not be made.
const FAILURES_MAX: u32 = 8;
/// Most assertions that the last lines name; the page has all.
const GOALS_SHOWN: usize = 10;
/// Time after which the files of the search are written again.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// The functions that sealed runs need not watch.
const SKIPPED: &str = "ordinary-functions.json";

/// The limits of a search.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) search: Duration,
    /// Time after the search at which runs are stopped.
    pub(super) grace: Duration,
    /// Time after the search for its findings.
    pub(super) explaining: Duration,
    /// Number of findings that are enough.
    pub(super) findings: Option<usize>,
}

/// A search that is running.
pub(super) struct Hunt {
    folder: PathBuf,
    began: Instant,
    /// Time of the search before this command, in seconds.
    earlier: f64,
    /// The simulation shares them with the runs.
    shared: Mutex<(State, Search)>,
    has_ended: AtomicBool,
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
        shard: Option<ShardRun>,
        origin: Option<PathBuf>,
    ) -> Hunt {
        state.corpus.reach.read_names();
        state.faults = plan.space.faults(World::Real).into_iter().map(str::to_owned).collect();
        state.workloads = plan.space.workloads.iter().map(ToString::to_string).collect();
        Hunt {
            shard,
            origin,
            folder,
            began: Instant::now(),
            earlier: state.seconds,
            shared: Mutex::new((state, Search::new(plan))),
            has_ended: AtomicBool::new(false),
            failures: AtomicU32::new(0),
        }
    }

    /// Searches until the budget is used up or there are enough findings. Returns the exit code.
    /// `found` are the violations of the preflight.
    pub(super) fn run(
        &self,
        runs: &ChildRuns,
        found: Vec<Finding>,
        budget: Budget,
    ) -> anyhow::Result<i32> {
        let side_by_side = self.lock().1.plan.side_by_side;
        let deadline = Some(self.began + budget.search);
        let limits = Limits {
            side_by_side,
            deadline,
            grace: Some(budget.grace),
            reruns: 0,
            is_search: true,
            is_shard: self.shard.is_some(),
        };
        let mut status = Status::new(self.began, budget.search);
        let mut saved: Option<(Instant, usize)> = None;
        let known = {
            let state = &self.lock().0;
            [state.inherited_findings(), &state.findings.0].concat()
        };
        add_findings(&mut self.lock().0, &self.folder, found);
        let made = std::thread::scope(|scope| {
            #[cfg(feature = "simulation")]
            if self.lock().1.plan.simulates() {
                scope.spawn(|| {
                    if let Err(error) = self.simulate() {
                        output::note(&format!(
                            "the simulation ended: {}",
                            output::chain(error.as_ref())
                        ));
                    }
                });
            }
            #[cfg(not(feature = "simulation"))]
            let _ = scope;
            let more = || Vec::from_iter(self.next(budget.search, budget.findings));
            let made = execute(runs, &self.folder, self.retries(), limits, more, |run| {
                self.learn(&run);
                let findings = self.lock().0.findings.0.len();
                if saved
                    .is_none_or(|(time, known)| time.elapsed() >= SAVE_INTERVAL || findings > known)
                {
                    self.save(&mut self.lock(), false).map_err(std::io::Error::other)?;
                    saved = Some((Instant::now(), findings));
                } else if let Some(shard) = &self.shard {
                    // Its machine may vanish at any time.
                    self.lock()
                        .0
                        .write(&self.folder)
                        .and_then(|()| shard.save(false))
                        .map_err(std::io::Error::other)?;
                }
                status.show(&self.lock().0);
                Ok(())
            });
            self.has_ended.store(true, Ordering::Relaxed);
            made
        });
        status::clear();
        let end = made?;
        let shared = &mut *self.lock();
        if end == End::Finished && shared.0.runs == 0 {
            output::note("no run fits into the budget\nhint: a larger --budget");
        }
        self.save(shared, false)?;
        let explaining = if end == End::Finished { budget.explaining } else { Duration::ZERO };
        let explained =
            explain(runs, &self.folder, &mut shared.0, explaining, side_by_side.min(cores()))?;
        self.save(shared, true)?;
        let (state, search) = shared;
        output::result(&self.summary(state, search));
        summary::render(state, &known, &std::env::current_dir()?).publish(&self.folder)?;
        files::write_atomically(&self.folder.join(junit::FILE), junit::render(state)?.as_bytes())?;
        match &self.shard {
            None => Ok(state.exit_code()),
            // It stays unfinished.
            Some(_) if self.failures.load(Ordering::Relaxed) >= FAILURES_MAX => {
                Ok(exit_code::worst([state.exit_code(), exit_code::HARNESS_FAILURE]))
            }
            Some(shard) => {
                shard.end(if end == End::Finished { explained } else { end }, state.exit_code())
            }
        }
    }

    /// Whether the finding of the origin with this number is tried again here, and not by another shard.
    fn retries_finding(&self, number: usize) -> bool {
        self.shard.as_ref().is_none_or(|shard| shard.shard().has(number))
    }

    /// The folder of the run of the first finding that has one.
    pub(super) fn first_failed_run(&self) -> Option<PathBuf> {
        let state = &self.lock().0;
        let folder = state.findings.0.iter().find_map(|finding| finding.smallest().folder.as_ref());
        folder.map(|folder| self.folder.join(folder))
    }

    /// The runs of the origin's findings, with which a new search begins.
    fn retries(&self) -> Vec<Job> {
        let (state, search) = &mut *self.lock();
        let findings =
            if state.runs == 0 { state.inherited_findings().to_vec() } else { Vec::new() };
        let own = (0..).zip(&findings).filter(|(number, _)| self.retries_finding(*number));
        own.filter_map(|(_, finding)| search.retry(&mut state.corpus, finding)).collect()
    }

    /// The state, with the time brought up to date, and the search.
    fn lock(&self) -> MutexGuard<'_, (State, Search)> {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        shared.0.seconds = self.earlier + self.began.elapsed().as_secs_f64();
        shared
    }

    fn next(&self, budget: Duration, enough: Option<usize>) -> Option<Job> {
        if self.failures.load(Ordering::Relaxed) >= FAILURES_MAX {
            return None;
        }
        let (state, search) = &mut *self.lock();
        let wants_more = enough.is_none_or(|enough| state.findings.0.len() < enough);
        let State { corpus, findings, .. } = state;
        let repetition = search.next_repetition(corpus, findings);
        let job = repetition.or_else(|| wants_more.then(|| search.next(corpus, findings)))?;
        let Some(start) = search.plan.space.slow_start else { return Some(job) };
        (self.began.elapsed() + start + expected(&job.case) <= budget).then_some(job)
    }

    /// Learns from a run, and removes its folder unless a person will want to read it.
    fn learn(&self, run: &RunRecord) {
        let folder = run.folder.as_ref().map(|folder| self.folder.join(folder));
        let started = self.lock().1.ended(&run.case).unwrap_or_default();
        // A strike may prevent other faults, and the events of further strikes.
        let faults =
            if started.trial.steps.is_empty() { Faults::Required } else { Faults::Optional };
        let outcome = Outcome::read(run.exit_code, folder.as_deref(), faults);
        let found = run.folder.as_ref().map_or_else(Vec::new, |folder| {
            Finding::of_run(&self.folder, folder, &run.command, run.seed, &outcome)
        });
        self.count(run, &started, &outcome, &found);
        let is_needed = match &folder {
            _ if run.repetition => {
                self.lock().0.findings.add_repetition(&started.trial, run.seed, &found);
                false
            }
            Some(folder) if !outcome.is_failure() => {
                let is_unexplained = found.is_empty() && outcome == Outcome::NotRecovered;
                self.learn_from_trial(run, folder, &started, found) || is_unexplained
            }
            _ => true,
        };
        if let Some(folder) = folder.filter(|_| !is_needed) {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(folder);
        }
    }

    fn count(&self, run: &RunRecord, started: &Started, outcome: &Outcome, found: &[Finding]) {
        let (state, search) = &mut *self.lock();
        state.runs += 1;
        if outcome.is_failure() {
            state.failed += 1;
            // Strikes at other sites of the same run would most likely fail too.
            state.corpus.sites.forget(run.seed);
            status::clear();
            output::note(&format!("the run {} could not be made: {}", run.case, run.summary));
            if self.failures.fetch_add(1, Ordering::Relaxed) + 1 == FAILURES_MAX {
                output::note(&format!("the search ends: {FAILURES_MAX} runs in a row failed"));
            }
        } else {
            // A run that did not recover is no finding if a fault was never healed, and proves nothing.
            state.unknown += u64::from(*outcome != Outcome::Valid && found.is_empty());
            self.failures.store(0, Ordering::Relaxed);
        }
        // A shard must not pass with less than it was asked for.
        if !run.repetition
            && self.shard.is_none()
            && search.gives_up_sealed_world(&started.trial, outcome.is_failure())
        {
            output::note("sealed runs fail; all further runs are real");
        }
    }

    /// Records the violations and the behaviour of a run. Returns whether its folder is needed.
    fn learn_from_trial(
        &self,
        run: &RunRecord,
        folder: &Path,
        started: &Started,
        found: Vec<Finding>,
    ) -> bool {
        let Ok(read) = RecordedRun::read(folder) else { return true };
        let mut seen = behaviour(folder, &read);
        seen.extend(found.iter().flat_map(Finding::symptoms).map(|it| format!("violation {it}")));
        let assertions = Assertions::read(folder);
        let installed = node_log::snapshots_installed(folder, &read.facts);
        // Variations have other seeds, and keep the setup that this one drew.
        let mut parent = started.trial.clone();
        parent.options.extend(read.info.setup.clone().map(|it| ("setup".to_owned(), it)));

        let observed = sealed_world::observed(folder).ok();

        let state = &mut self.lock().0;
        state.corpus.note_misses(started, &read.faults);
        let further = observed.map_or(0, |observed| {
            state.corpus.observe(started, (run.seed, run.seconds), &observed, !found.is_empty())
        });
        seen.extend(state.goals.add(&assertions).iter().map(|name| format!("{REACHED}{name}")));
        state.corpus.coverage.add(&read.info.workload, &read.faults, &read.facts.roles, &installed);
        let new = state.corpus.learn(parent, seen, further, run.seconds);
        state.novelties.extend((new > 0).then_some((state.seconds, new)));
        let of_trial =
            |found: Finding| found.of_trial(started.trial.clone(), !installed.is_empty());
        add_findings(state, &self.folder, found.into_iter().map(of_trial).collect())
    }

    /// Writes the files of the search, so that an interrupted one loses only its last runs.
    fn save(
        &self,
        (state, search): &mut (State, Search),
        has_ended: bool,
    ) -> Result<(), files::WriteError> {
        state.write(&self.folder)?;
        self.shard.iter().try_for_each(|shard| shard.save(false))?;
        let reach = &state.corpus.reach;
        if !reach.ordinary.is_empty() {
            files::write_json(search.skipped.insert(self.folder.join(SKIPPED)), &reach.ordinary)?;
        }
        if has_ended && reach.totals().is_some() {
            files::write_atomically(
                &self.folder.join(page::FUNCTIONS),
                reach.listing().as_bytes(),
            )?;
        }
        let page = page::render(state, &search.gaps(&state.corpus), has_ended);
        files::write_atomically(&self.folder.join(INDEX), page.as_bytes())
    }

    fn summary(&self, state: &State, search: &Search) -> String {
        let gaps = search.gaps(&state.corpus);
        let (never, acted): (Vec<_>, Vec<_>) = gaps.iter().partition(|it| it.never_acted.is_some());
        let missing: usize = acted.iter().map(|gap| gap.workloads.len() + gap.events.len()).sum();
        let folder = command_line::quoted(self.folder.as_os_str());
        let next = match self.shard {
            Some(_) => String::new(),
            None => format!(
                "continue    {}\n",
                command_line::with_arguments(&[format!("hunt --continue {folder}")])
            ),
        };
        format!(
            "\nruns        {}\n\
            behaviours  {}, new in each tenth of the time: {}\n\
            not reached {} of {} kinds of fault, and {missing} combinations of the others\n\
            {}{}{}findings    {}\n{}results     {}\nindex       {}\n{next}",
            state.effort(),
            words::count(state.corpus.behaviours.len() as u64),
            state.curve().map(|new| new.to_string()).join(" "),
            never.len(),
            gaps.len(),
            state
                .corpus
                .reach
                .totals()
                .map(|totals| format!("functions   {totals}\n"))
                .unwrap_or_default(),
            state
                .corpus
                .sites
                .totals()
                .map(|totals| format!("sites       {totals}\n"))
                .unwrap_or_default(),
            goal_lines(state),
            state.findings.0.len(),
            state.findings.summary(&self.folder),
            self.folder.display(),
            self.folder.join(INDEX).display(),
        )
    }

    /// Searches simulated clusters of the store on one core until the search ends.
    #[cfg(feature = "simulation")]
    fn simulate(&self) -> anyhow::Result<()> {
        let shared = self.lock();
        let state = &shared.0;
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
            self.lock().0.simulated += 1;
            let Some(found) = found else { continue };
            let earlier = |finding: &Finding| self.lock().0.findings.runs_like(finding);
            let finding = Finding::simulated(found, &self.folder, earlier)?;
            let state = &mut self.lock().0;
            if let Novelty::Finding(text) = state.findings.add(finding, state.seconds) {
                status::clear();
                output::result(&text);
            }
        }
        Ok(())
    }
}

/// Adds the violations of a run, and prints the new ones. Returns whether its folder is needed.
fn add_findings(state: &mut State, root: &Path, found: Vec<Finding>) -> bool {
    let mut is_needed = false;
    for mut found in found {
        let run = root.join(found.folder.as_deref().unwrap_or_default());
        let report = run.join("report.html");
        if found.trial().is_some_and(|trial| !trial.steps.is_empty()) {
            // The steps would fill the screen.
            let scenario = command_line::quoted(run.join("scenario.toml").as_os_str());
            found.command = command_line::with_arguments(&[format!("--scenario {scenario}")]);
        }
        let novelty = state.findings.add(found, state.seconds);
        if let Novelty::Finding(text) | Novelty::Symptom(text) = &novelty {
            status::clear();
            output::result(&format!("{text}  report  {}\n", report.display()));
        }
        is_needed |= novelty != Novelty::None;
    }
    is_needed
}

/// The lines about assertions; empty if the programs have none.
fn goal_lines(state: &State) -> String {
    let Some(totals) = state.goals.totals() else { return String::new() };
    let mut text = format!("assertions  {totals}\n");
    let never_reached = state.goals.never_reached();
    text.extend(
        never_reached.iter().take(GOALS_SHOWN).map(|goal| format!("  not reached: {goal}\n")),
    );
    if never_reached.len() > GOALS_SHOWN {
        text += &format!("  and {} more in the index\n", never_reached.len() - GOALS_SHOWN);
    }
    text
}
