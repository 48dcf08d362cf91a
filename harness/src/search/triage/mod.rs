//! Files each failed run under a finding, and makes the runs that this takes.
//!
//! ```text
//! failed run ─┬─ nothing like it is known ──> a finding at once ── experiments ──> its needs
//!             └─ else ──> State::unfiled ── experiments ──> a known, an accepted or a new finding
//! a finding with refused calls ──> runs in the real world
//! an accepted entry ──> runs of its scenario, which are filed like any other
//! ```
//!
//! A violation is in the state from the moment at which it is seen. Only the experiments are lost if
//! the process is, and a later command makes them again.

mod filing;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

use platform::output;

use super::finding::{Finding, Id, JudgedRun};
use super::plan::Plan;
use super::state::State;
use super::strategy::Search;
use crate::campaign::folder::RUNS;
use crate::campaign::jobs::{EndedJob, Job, ends_by};
use crate::campaign::outcome::{Faults, Outcome};
use crate::campaign::pool::through_scenario;
use crate::explain::accepted::{Accepted, Entry};
use crate::explain::isolate::{Baseline, Specimen, Wanted, in_real_world};
use crate::explain::seeds::runs_needed;
use crate::run::RunSpec;

/// Runs in the real world for a finding that a refused call may have caused, and for one whose
/// refusals valid runs have too.
const REAL_RUNS_OF_A_SUSPECT: u32 = 3;
const REAL_RUNS: u32 = 1;
/// Most runs of the scenario of an accepted finding in a night, also if its rate asks for more.
const RETRIES_MAX: u32 = 6;

/// The times by which runs must end.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadlines {
    pub(super) sealed: Instant,
    pub(super) real: Instant,
    /// For runs on which the exit code may depend.
    pub(super) deciding: Instant,
    /// Whether accepted findings are still tried.
    pub(super) retries: bool,
}

/// A failed run whose experiments have begun.
struct Case {
    /// Its finding, which may be unfiled.
    id: Id,
    specimen: Specimen,
}

/// The purpose of a run.
enum Task {
    Experiment { id: Id, wanted: Wanted },
    RealWorld { id: Id },
    Retry { entry: usize },
}

/// A run that is due.
struct Due {
    task: Task,
    spec: RunSpec,
    /// Whether the exit code may depend on it.
    decides: bool,
}

/// The work on the failed runs of a search.
pub(super) struct Triage {
    /// The folder of the search.
    root: PathBuf,
    baseline: Baseline,
    accepted: Accepted,
    /// For each entry, the number of runs of its scenario that may still be started.
    retries_left: Vec<u32>,
    cases: Vec<Case>,
    /// Findings whose runs cannot be read, so that no experiments are possible.
    unreadable: Vec<Id>,
    /// By the names of their jobs.
    running: BTreeMap<String, Task>,
}

impl Triage {
    /// `is_tried_here` tells by its position whether an entry is for this shard.
    pub(super) fn new(
        root: PathBuf,
        plan: &Plan,
        state: &State,
        accepted: Accepted,
        is_tried_here: impl Fn(usize) -> bool,
    ) -> Triage {
        let retries = |(position, entry): (usize, &Entry)| {
            let wanted = entry.finding.rate.map_or(RETRIES_MAX, runs_needed).min(RETRIES_MAX);
            let left = wanted.saturating_sub(state.acceptance.runs_of(&entry.label()));
            if is_tried_here(position) { left } else { 0 }
        };
        Triage {
            root,
            baseline: plan.space.baseline(),
            retries_left: accepted.entries.iter().enumerate().map(retries).collect(),
            accepted,
            cases: Vec::new(),
            unreadable: Vec::new(),
            running: BTreeMap::new(),
        }
    }

    /// Whether so many failed runs wait that the search should not add further ones.
    pub(super) fn is_congested(&self, state: &State, jobs: usize) -> bool {
        state.unfiled.len() >= 2 * jobs && !self.running.is_empty()
    }

    /// Forgets the runs that were handed out, but never started or never returned.
    pub(super) fn forget_running(&mut self) {
        for name in std::mem::take(&mut self.running).into_keys() {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(self.root.join(RUNS).join(name));
        }
    }

    /// The next run that ends in time, if one is due.
    pub(super) fn next(
        &mut self,
        state: &mut State,
        search: &mut Search,
        deadlines: Deadlines,
    ) -> Option<Job> {
        self.advance(state, &mut search.steering);
        let retries = self.retries(state, &search.plan).filter(|_| deadlines.retries);
        let due = self.real_runs(state).chain(self.experiments(state)).chain(retries);
        let in_time = due.filter(|Due { spec, decides, .. }| {
            let usual = if spec.is_sealed() { deadlines.sealed } else { deadlines.real };
            ends_by(
                spec,
                spec.is_sealed(),
                if *decides { deadlines.deciding.max(usual) } else { usual },
            )
        });
        let Due { task, spec, .. } = in_time.min_by_key(|due| !due.decides)?;
        state.experiments += 1;
        let name = format!("experiment-{:04}", state.experiments);
        let written = through_scenario(&spec, String::new(), &self.root.join(RUNS).join(&name));
        let warn = |error| output::note(&format!("warning: prepare the run {name}: {error}"));
        let job = Job::new(
            &name,
            written.map_err(warn).ok()?,
            spec.seed.unwrap_or_default(),
            name.clone(),
        );
        if let Task::Retry { entry } = task {
            self.retries_left[entry] -= 1;
        }
        self.running.insert(name, task);
        Some(Job { is_short: spec.is_sealed(), ..job })
    }

    fn is_testing(&self, id: Id) -> bool {
        self.running
            .values()
            .any(|task| matches!(task, Task::Experiment { id: own, .. } if *own == id))
    }

    fn experiments(&self, state: &State) -> impl Iterator<Item = Due> {
        self.cases.iter().filter(|case| !self.is_testing(case.id)).filter_map(move |case| {
            let finding = state.filed_or_not().find(|finding| finding.id == case.id)?;
            let wanted = case.specimen.needs(&self.known(state, finding)?).err()?;
            Some(Due {
                spec: case.specimen.spec(&wanted),
                task: Task::Experiment { id: case.id, wanted },
                decides: !self.accepted.known(&finding.symptom).is_empty(),
            })
        })
    }

    fn real_runs(&self, state: &State) -> impl Iterator<Item = Due> {
        state.findings.0.iter().filter_map(|finding| {
            let id = finding.id;
            let real = finding.in_real_world;
            let limit = if finding.is_suspected { REAL_RUNS_OF_A_SUSPECT } else { REAL_RUNS };
            let is_running =
                |task: &Task| matches!(task, Task::RealWorld { id: own } if *own == id);
            let is_due = !finding.refused.is_empty()
                && finding.accepted.is_none()
                && real.failed == 0
                && real.runs < limit
                && !self.running.values().any(is_running);
            let run = self.root.join(finding.folder.as_ref().filter(|_| is_due)?);
            let spec = in_real_world(&run, real.runs).ok()?;
            Some(Due { task: Task::RealWorld { id }, spec, decides: finding.is_suspected })
        })
    }

    /// The scenarios of the entries that have not occurred yet, on the system of this search.
    fn retries(&self, state: &State, plan: &Plan) -> impl Iterator<Item = Due> {
        self.accepted.entries.iter().enumerate().filter_map(move |(position, entry)| {
            let label = entry.label();
            let is_running =
                |task: &Task| matches!(task, Task::Retry { entry } if *entry == position);
            let is_due = self.retries_left[position] > 0
                && state.findings.0.iter().all(|finding| finding.accepted.as_ref() != Some(&label))
                && state.unfiled.iter().all(|finding| !entry.finding.covers(&finding.symptom))
                && !self.running.values().any(is_running);
            let spec = is_due.then(|| RunSpec::with_steps_of(&entry.scenario).ok())??;
            let mut spec =
                plan.common.subject.iter().fold(spec, |spec, subject| subject.applied_to(spec));
            spec.bug.clone_from(&plan.common.bug);
            let earlier = state.acceptance.runs_of(&label);
            spec.seed = Some(spec.seed.unwrap_or_default().wrapping_add(earlier.into()));
            let fits = plan.world.is_none_or(|world| world == spec.world);
            fits.then_some(Due { task: Task::Retry { entry: position }, spec, decides: false })
        })
    }

    /// Records a run. Returns false if it is not one of its own.
    pub(super) fn end(&mut self, state: &mut State, search: &mut Search, ended: &EndedJob) -> bool {
        let Some(task) = self.running.remove(&ended.record.case) else { return false };
        let EndedJob { run, record } = ended;
        let judged = record.folder.as_deref().zip(run.results.as_ref());
        let mut found = judged.map_or_else(Vec::new, |(folder, results)| {
            let command = &record.command;
            Finding::from_run(&JudgedRun {
                root: &self.root,
                folder,
                results,
                command,
                seed: record.seed,
            })
        });
        let mut is_needed = false;
        match &task {
            Task::Experiment { id, wanted } => {
                let case = self.cases.iter_mut().find(|case| case.id == *id);
                is_needed = case.is_some_and(|case| case.specimen.record(wanted.clone(), run));
            }
            Task::RealWorld { id } => {
                if let Some(finding) = state.findings.get_mut(*id) {
                    let all =
                        found.iter().flat_map(|first| [first].into_iter().chain(&first.further));
                    // A crash has other words outside of the world, such as other addresses.
                    let has_failed = all.into_iter().any(|other| {
                        finding.is_related(&other.symptom)
                            || other.symptom.check() == finding.symptom.check()
                    });
                    finding.in_real_world.runs += 1;
                    finding.in_real_world.failed += u32::from(has_failed);
                    finding.is_written = false;
                }
            }
            Task::Retry { entry } => {
                let is_decided = !matches!(run.outcome(Faults::Required), Outcome::Undecided(_));
                state
                    .acceptance
                    .count_runs(&self.accepted.entries[*entry].label(), is_decided.into());
                state.acceptance.lost_runs += 1;
                let filed = self.file_retried(state, &mut search.steering, *entry, found);
                found = filed.others;
                is_needed = filed.is_needed;
            }
        }
        // An experiment repeats a known violation by design, but it may meet another one.
        if !matches!(task, Task::Retry { .. }) {
            found.retain(|new| {
                self.accepted.known(&new.symptom).is_empty()
                    && state.filed_or_not().all(|known| !known.is_related(&new.symptom))
            });
        }
        is_needed |= self.admit(state, &mut search.steering, found);
        if !is_needed {
            run.remove();
        }
        self.advance(state, &mut search.steering);
        true
    }
}
