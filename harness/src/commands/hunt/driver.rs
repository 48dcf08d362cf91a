//! Makes the runs and the simulations of a search, and records their results.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use platform::output;
use report::recorded_run::RecordedRun;
use report::{exit_code, files, node_log, words};

use super::behaviour::behaviour;
use super::finding::Finding;
use super::findings::Novelty;
use super::search::{Plan, Search};
use super::state::State;
use super::trial::Trial;
use super::{page, summary};
use crate::commands::suite::{Job, Limits, RunRecord, execute};
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;

pub(super) const INDEX: &str = "index.html";

/// A search that is running.
pub(super) struct Hunt {
    folder: PathBuf,
    began: Instant,
    /// Time of the search before this command, in seconds.
    earlier: f64,
    /// The simulation shares them with the runs.
    shared: Mutex<(State, Search)>,
    has_ended: AtomicBool,
}

impl Hunt {
    pub(super) fn new(folder: PathBuf, state: State, plan: Plan) -> Hunt {
        Hunt {
            folder,
            began: Instant::now(),
            earlier: state.seconds,
            shared: Mutex::new((state, Search::new(plan))),
            has_ended: AtomicBool::new(false),
        }
    }

    /// Searches until the budget is used up or there are enough findings. Returns the exit code.
    pub(super) fn run(
        &self,
        budget: Duration,
        grace: Duration,
        enough: Option<usize>,
    ) -> anyhow::Result<i32> {
        let runs = ChildRuns::prepare()?;
        let side_by_side = self.lock().1.plan.side_by_side;
        let deadline = Some(self.began + budget);
        let limits = Limits { side_by_side, deadline, grace: Some(grace), reruns: 0 };
        let known = {
            let state = &self.lock().0;
            [state.inherited_findings(), &state.findings.0].concat()
        };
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
            let more = || Vec::from_iter(self.next(enough));
            let made = execute(&runs, &self.folder, self.retries(), limits, more, |run| {
                self.learn(&run);
                self.save().map_err(std::io::Error::other)
            });
            self.has_ended.store(true, Ordering::Relaxed);
            made
        });
        made?;
        self.save()?;
        output::result(&self.summary());
        let state = &self.lock().0;
        summary::render(state, &known, &std::env::current_dir()?).publish(&self.folder)?;
        Ok(state.exit_code())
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

    fn next(&self, enough: Option<usize>) -> Option<Job> {
        let (state, search) = &mut *self.lock();
        let wants_more = enough.is_none_or(|enough| state.findings.0.len() < enough);
        let State { corpus, findings, .. } = state;
        let repetition = search.next_repetition(corpus, findings);
        repetition.or_else(|| wants_more.then(|| search.next(corpus, findings)))
    }

    /// Learns from a run, and removes its folder unless a person will want to read it.
    fn learn(&self, run: &RunRecord) {
        let folder = run.folder.as_ref().map(|folder| self.folder.join(folder));
        let found = Finding::of_run(&self.folder, run);
        let trial = self.count(run, found.is_some());
        let is_needed = match (&folder, trial) {
            (Some(folder), Some(trial)) => self.learn_from_trial(run, folder, trial, found),
            _ if run.repetition => {
                self.lock().0.findings.add_repetition(run.seed, found.as_ref());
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
    fn count(&self, run: &RunRecord, has_finding: bool) -> Option<Trial> {
        let (state, search) = &mut *self.lock();
        let has_failed = !(exit_code::VALID..=exit_code::NOT_RECOVERED).contains(&run.exit_code);
        state.runs += 1;
        state.failed += u64::from(has_failed);
        // A run that did not recover is no finding if a fault was never healed, and proves nothing.
        let is_decided = run.exit_code == exit_code::VALID || has_finding;
        state.unknown += u64::from(!has_failed && !is_decided);
        if has_failed && search.gives_up_sealed_world(run.seed) {
            output::note("the first sealed run failed; all further runs are real");
        }
        search.ended(run.seed)
    }

    /// Records the violation and the behaviour of a run. Returns whether its folder is needed.
    fn learn_from_trial(
        &self,
        run: &RunRecord,
        folder: &Path,
        mut trial: Trial,
        found: Option<Finding>,
    ) -> bool {
        let Ok(read) = RecordedRun::read(folder) else { return true };
        let mut seen = behaviour(folder, &read);
        seen.extend(found.iter().flat_map(Finding::symptoms).map(|it| format!("violation {it}")));
        let installed = node_log::snapshots_installed(folder, &read.facts);
        let found = found.map(|found| found.of_trial(trial.clone(), !installed.is_empty()));
        // Variations have other seeds, and keep the setup that this one drew.
        trial.options.extend(read.info.setup.clone().map(|it| ("setup".to_owned(), it)));

        let state = &mut self.lock().0;
        state.corpus.coverage.add(&read.info.workload, &read.faults, &read.facts.roles, &installed);
        let new = state.corpus.learn(trial, seen, run.seconds);
        state.novelties.extend((new > 0).then_some((state.seconds, new)));
        match found.map(|found| state.findings.add(found, state.seconds)) {
            Some(Novelty::Finding(text) | Novelty::Symptom(text)) => {
                let report = folder.join("report.html");
                output::result(&format!("{text}  report  {}\n", report.display()));
                true
            }
            Some(novelty) => novelty == Novelty::Example,
            None => !matches!(run.exit_code, exit_code::VALID | exit_code::UNKNOWN),
        }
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
            findings    {}\n{}results     {}\nindex       {}\ncontinue    {}\n",
            state.effort(),
            words::count(state.corpus.behaviours.len() as u64),
            state.curve().map(|new| new.to_string()).join(" "),
            never.len(),
            gaps.len(),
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
