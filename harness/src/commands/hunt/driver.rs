//! Makes the runs and the simulations of a search, and records their results.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use platform::output;
use report::assertions::Assertions;
use report::recorded_run::RecordedRun;
use report::{files, node_log, words};

use super::behaviour::behaviour;
use super::finding::Finding;
use super::findings::Novelty;
use super::search::{Plan, REACHED, Search};
use super::state::State;
use super::trial::Trial;
use super::{page, summary};
use crate::commands::suite::{End, Job, Limits, RunRecord, execute, expected};
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;
use crate::run::outcome::{Faults, Outcome};

pub(super) const INDEX: &str = "index.html";
/// The search ends after so many runs in a row that could not be made.
const FAILURES_MAX: u32 = 8;
/// Most assertions that the last lines name; the page has all.
const GOALS_SHOWN: usize = 10;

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
}

impl Hunt {
    pub(super) fn new(folder: PathBuf, state: State, plan: Plan) -> Hunt {
        Hunt {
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
        budget: Duration,
        grace: Duration,
        enough: Option<usize>,
    ) -> anyhow::Result<i32> {
        let side_by_side = self.lock().1.plan.side_by_side;
        let deadline = Some(self.began + budget);
        let limits = Limits { side_by_side, deadline, grace: Some(grace), reruns: 0 };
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
            let more = || Vec::from_iter(self.next(budget, enough));
            let made = execute(runs, &self.folder, self.retries(), limits, more, |run| {
                self.learn(&run);
                self.save().map_err(std::io::Error::other)
            });
            self.has_ended.store(true, Ordering::Relaxed);
            made
        });
        if made? == End::Finished && self.lock().0.runs == 0 {
            output::note("no run fits into the budget\nhint: a larger --budget");
        }
        self.save()?;
        output::result(&self.summary());
        let state = &self.lock().0;
        summary::render(state, &known, &std::env::current_dir()?).publish(&self.folder)?;
        Ok(state.exit_code())
    }

    /// The folder of the run of the first finding that has one.
    pub(super) fn first_failed_run(&self) -> Option<PathBuf> {
        let state = &self.lock().0;
        let folder = state.findings.0.iter().find_map(|finding| finding.folder.as_ref());
        folder.map(|folder| self.folder.join(folder))
    }

    /// The runs of the origin's findings, with which a new search begins.
    fn retries(&self) -> Vec<Job> {
        let (state, search) = &mut *self.lock();
        let findings = state.inherited_findings().iter().filter(|_| state.runs == 0);
        findings.filter_map(|finding| search.retry(&state.corpus, finding)).collect()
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
        let outcome = Outcome::read(run.exit_code, folder.as_deref(), Faults::Required);
        let found = run.folder.as_ref().map_or_else(Vec::new, |folder| {
            Finding::of_run(&self.folder, folder, &run.command, run.seed, &outcome)
        });
        let trial = self.count(run, &outcome, &found);
        let is_needed = match (&folder, trial) {
            (Some(folder), Some(trial)) if !outcome.is_failure() => {
                let is_unexplained = found.is_empty() && outcome == Outcome::NotRecovered;
                self.learn_from_trial(run, folder, trial, found) || is_unexplained
            }
            _ if run.repetition => {
                self.lock().0.findings.add_repetition(run.seed, &found);
                false
            }
            _ => true,
        };
        if let Some(folder) = folder.filter(|_| !is_needed) {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(folder);
        }
    }

    /// Counts a run. Returns its trial, unless it is a repetition.
    fn count(&self, run: &RunRecord, outcome: &Outcome, found: &[Finding]) -> Option<Trial> {
        let (state, search) = &mut *self.lock();
        state.runs += 1;
        if outcome.is_failure() {
            state.failed += 1;
            if self.failures.fetch_add(1, Ordering::Relaxed) + 1 == FAILURES_MAX {
                output::note(&format!("the search ends: {FAILURES_MAX} runs in a row failed"));
            }
        } else {
            // A run that did not recover is no finding if a fault was never healed, and proves nothing.
            state.unknown += u64::from(*outcome != Outcome::Valid && found.is_empty());
            self.failures.store(0, Ordering::Relaxed);
        }
        let trial = search.ended(run.seed)?;
        if search.gives_up_sealed_world(&trial, outcome.is_failure()) {
            output::note("sealed runs fail; all further runs are real");
        }
        Some(trial)
    }

    /// Records the violations and the behaviour of a run. Returns whether its folder is needed.
    fn learn_from_trial(
        &self,
        run: &RunRecord,
        folder: &Path,
        trial: Trial,
        found: Vec<Finding>,
    ) -> bool {
        let Ok(read) = RecordedRun::read(folder) else { return true };
        let mut seen = behaviour(folder, &read);
        seen.extend(found.iter().flat_map(Finding::symptoms).map(|it| format!("violation {it}")));
        let assertions = Assertions::read(folder);
        let installed = node_log::snapshots_installed(folder, &read.facts);
        // Variations have other seeds, and keep the setup that this one drew.
        let mut parent = trial.clone();
        parent.options.extend(read.info.setup.clone().map(|it| ("setup".to_owned(), it)));

        let state = &mut self.lock().0;
        seen.extend(state.goals.add(&assertions).iter().map(|name| format!("{REACHED}{name}")));
        state.corpus.coverage.add(&read.info.workload, &read.faults, &read.facts.roles, &installed);
        let new = state.corpus.learn(parent, seen, run.seconds);
        state.novelties.extend((new > 0).then_some((state.seconds, new)));
        let of_trial = |found: Finding| found.of_trial(trial.clone(), !installed.is_empty());
        add_findings(state, &self.folder, found.into_iter().map(of_trial).collect())
    }

    /// Writes the files of the search, so that an interrupted one loses only its last runs.
    fn save(&self) -> Result<(), files::WriteError> {
        let (state, search) = &*self.lock();
        state.write(&self.folder)?;
        let page = page::render(state, &search.gaps(&state.corpus));
        files::write_atomically(&self.folder.join(INDEX), page.as_bytes())
    }

    fn summary(&self) -> String {
        let (state, search) = &*self.lock();
        let gaps = search.gaps(&state.corpus);
        let (never, acted): (Vec<_>, Vec<_>) = gaps.iter().partition(|it| it.never_acted.is_some());
        let missing: usize = acted.iter().map(|gap| gap.workloads.len() + gap.events.len()).sum();
        let again = format!("hunt --continue {}", command_line::quoted(self.folder.as_os_str()));
        format!(
            "\nruns        {}\n\
            behaviours  {}, new in each tenth of the time: {}\n\
            not reached {} of {} kinds of fault, and {missing} combinations of the others\n\
            {}findings    {}\n{}results     {}\nindex       {}\ncontinue    {}\n",
            state.effort(),
            words::count(state.corpus.behaviours.len() as u64),
            state.curve().map(|new| new.to_string()).join(" "),
            never.len(),
            gaps.len(),
            goal_lines(state),
            state.findings.0.len(),
            state.findings.summary(),
            self.folder.display(),
            self.folder.join(INDEX).display(),
            command_line::with_arguments(&[again]),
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
        let mut retries = match state.origin.as_ref().filter(|_| state.simulated == 0) {
            Some(origin) => super::archive::plans(&self.folder.with_file_name(&origin.name))?,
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
                output::result(&text);
            }
        }
        Ok(())
    }
}

/// Adds the violations of a run, and prints the new ones. Returns whether its folder is needed.
fn add_findings(state: &mut State, root: &Path, found: Vec<Finding>) -> bool {
    let mut is_needed = false;
    for found in found {
        let report = root.join(found.folder.as_deref().unwrap_or_default()).join("report.html");
        let novelty = state.findings.add(found, state.seconds);
        if let Novelty::Finding(text) | Novelty::Symptom(text) = &novelty {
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
