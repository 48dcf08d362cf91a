//! Plans the runs that investigate findings: experiments that isolate a trigger, repetitions, and runs
//! with real processes for a failure that the simulation may have caused.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::output;
use runner::failure::{Evidence, START, Signature};
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::records::own_files;

use super::PlannedRun;
use super::read_outcome::read_smaller_run;
use super::recorder::Recorder;
use crate::acceptance::Accepted;
use crate::evaluation::Evaluation;
use crate::executor::folder::RUNS;
use crate::executor::jobs::{EndedJob, Job, ends_by};
use crate::executor::pool::{LATEST, through_scenario};
use crate::executor::run_record::relative;
use crate::explain::isolate::{ExperimentSpace, Isolation, NextExperiment, in_real_world};
use crate::grouping::Finding;
use crate::outcome::{Explanation, FailureId, GeneratedCase, RunId, RunPurpose, ShrinkStage};

/// Maximum number of real runs for a finding that is suspected of being an artefact of the simulation.
const REAL_RUNS_OF_A_SUSPECT: u32 = 3;
/// A real run is repeated until it has failed this many times again. A simulated run needs to only once.
pub const CONFIRMATIONS: u32 = 3;
/// Maximum number of experiments without faults that are remembered.
const FAULT_FREE_MAX: usize = 200;
/// Maximum number of repetitions of one run.
const REPETITIONS_MAX: u32 = 8;

/// The times by which follow-up runs must end.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadlines {
    pub(crate) experiments: Instant,
    /// Real runs of a suspected finding get more time than experiments, because they decide the exit code.
    pub(crate) real_world_checks: Instant,
}

/// A failed run of a search that should be run again with the same inputs.
pub(crate) struct DueRepetition<'a> {
    pub purpose: RunPurpose,
    pub case: &'a GeneratedCase,
    pub seed: u64,
    /// A suffix for the name of the run's folder, which no other repetition has.
    pub name: String,
    /// The time by which the original run had shown all its failures, if the repetition can stop there.
    pub(crate) stop_at: Option<Duration>,
}

/// The experiments on one failure that have begun and not yet ended.
struct OpenIsolation {
    /// What was known before these experiments. Their conclusions are added to it when they end.
    explanation: Explanation,
    failure: Signature,
    /// The folder of the run that the experiments started from.
    start: PathBuf,
    isolation: Isolation,
    /// The time that the experiments have taken. The failure with the least time gets the next run.
    spent: Duration,
}

/// The follow-up runs of a campaign that are open or running.
pub(crate) struct FollowUps {
    /// The campaign's folder.
    root: PathBuf,
    /// The faults and settings that experiments may use, by the name of the system.
    pub(super) spaces: BTreeMap<&'static str, ExperimentSpace>,
    open: Vec<OpenIsolation>,
    /// The experiments and real-world checks that were handed out, by the names of their jobs. A
    /// real-world check has no [`NextExperiment`].
    running: BTreeMap<String, (FailureId, Option<NextExperiment>, RunSpec)>,
    /// The experiments without faults, which count for every finding that they concern.
    fault_free: Vec<(RunSpec, Evidence)>,
    /// The runs of which a repetition was handed out and has not ended.
    being_repeated: BTreeSet<RunId>,
    /// The runs that have had their short repetition. Any further repetition has the full length.
    repeated_briefly: BTreeSet<RunId>,
    /// The number in the name of the latest experiment.
    number: u64,
}

impl FollowUps {
    pub(super) fn new(root: &Path) -> FollowUps {
        FollowUps {
            root: root.to_owned(),
            spaces: BTreeMap::new(),
            open: Vec::new(),
            running: BTreeMap::new(),
            fault_free: Vec::new(),
            being_repeated: BTreeSet::new(),
            repeated_briefly: BTreeSet::new(),
            number: 0,
        }
    }

    /// The next real-world check or experiment, if one is due and can end before its deadline.
    pub(crate) fn next(
        &mut self,
        evaluation: &Evaluation,
        deadlines: Deadlines,
    ) -> Option<PlannedRun> {
        let is_idle = |finding: &&Finding| {
            self.running.values().all(|(about, ..)| *about != finding.example.id())
        };
        let idle = || evaluation.findings.iter().filter(is_idle);
        let fits = |spec: &RunSpec, deadline| ends_by(spec, spec.is_simulated(), deadline);
        let check = idle().find_map(|finding| {
            let deadline = if finding.is_suspected {
                deadlines.real_world_checks
            } else {
                deadlines.experiments
            };
            Some((
                finding.example.id(),
                None,
                self.real_world_check(finding).filter(|it| fits(it, deadline))?,
            ))
        });
        let (about, experiment, spec) = check.or_else(|| {
            let mut open = Vec::from_iter(
                self.open
                    .iter()
                    .filter(|it| idle().any(|own| own.example.id() == it.explanation.about)),
            );
            open.sort_by_key(|it| it.spent);
            open.into_iter().find_map(|OpenIsolation { explanation, isolation, .. }| {
                let experiment = isolation.trigger().err()?;
                let spec = isolation.spec(&experiment);
                fits(&spec, deadlines.experiments).then_some((
                    explanation.about,
                    Some(experiment),
                    spec,
                ))
            })
        })?;

        // An earlier command may have left the folders of its experiments.
        let name = loop {
            self.number += 1;
            let name = format!("experiment-{:04}", self.number);
            if !self.root.join(RUNS).join(&name).exists() {
                break name;
            }
        };
        let written = through_scenario(&spec, String::new(), &self.root.join(RUNS).join(&name));
        let written = written
            .map_err(|error| {
                output::note(&format!("warning: cannot prepare the run {name}: {error}"))
            })
            .ok()?;
        let job = Job::new(&name, written, spec.seed.unwrap_or_default(), name.clone());
        let purpose = if experiment.is_some() {
            RunPurpose::Experiment(about)
        } else {
            RunPurpose::RealWorldCheck(about)
        };
        self.running.insert(name, (about, experiment, spec.clone()));
        Some(PlannedRun::new(Job { is_short: spec.is_simulated(), ..job }, purpose))
    }

    fn real_world_check(&self, finding: &Finding) -> Option<RunSpec> {
        let runs = finding.in_real_world.runs;
        // If valid runs were refused the same calls, the check is only information for the page.
        let is_due = match finding.is_suspected {
            true => runs < REAL_RUNS_OF_A_SUSPECT,
            false => finding.is_failure() && !finding.refused_calls.is_empty() && runs == 0,
        };
        in_real_world(
            &self.root.join(finding.example.run.folder.as_ref().filter(|_| is_due)?),
            runs,
        )
        .ok()
    }

    /// The next repetition of a search's failed run, if one is due. The least repeated finding goes first.
    pub(crate) fn next_repetition<'a>(
        &mut self,
        evaluation: &'a Evaluation,
    ) -> Option<DueRepetition<'a>> {
        let is_due = |(_, finding): &(usize, &Finding)| {
            let run = &finding.example.run;
            // A real run that was shrunk to a simulated one is already known to be reproducible.
            let needed = if finding.smallest.run.is_simulated {
                u32::from(run.is_simulated)
            } else {
                CONFIRMATIONS
            };
            finding.repetitions.failed < needed
                && finding.repetitions.runs < REPETITIONS_MAX
                && finding.signature().check != START
                && finding.accepted_label().is_none()
                && run.generated.is_some()
                && !self.being_repeated.contains(&run.id)
        };
        let (number, finding) = (1..)
            .zip(&evaluation.findings)
            .filter(is_due)
            .min_by_key(|(_, it)| it.repetitions.runs)?;
        let run = &finding.example.run;
        self.being_repeated.insert(run.id);
        let of_same_run = evaluation.findings.iter().filter(|it| it.example.run.id == run.id);
        let times: Option<Vec<Duration>> =
            of_same_run.map(|it| it.example.primary().visible_at).collect();
        let stop_at = times
            .and_then(|times| times.into_iter().max())
            .filter(|_| self.repeated_briefly.insert(run.id));
        Some(DueRepetition {
            purpose: RunPurpose::Repetition { of: run.id, stops_early: stop_at.is_some() },
            case: run.generated.as_ref()?,
            seed: run.seed,
            name: format!(
                "{number}-{}{}",
                finding.repetitions.runs + 1,
                if stop_at.is_some() { "-short" } else { "" }
            ),
            stop_at,
        })
    }

    /// Whether any finding still waits for experiments.
    pub(crate) fn has_open_experiments(&self) -> bool {
        !self.open.is_empty()
    }

    /// Takes note of any run that has ended. Returns whether further experiments need the run's files.
    pub(super) fn on_end(
        &mut self,
        ended: &EndedJob,
        purpose: &RunPurpose,
        accepted: &Accepted,
    ) -> bool {
        if let RunPurpose::Repetition { of, .. } = purpose {
            self.being_repeated.remove(of);
        }
        let Some((about, Some(experiment), spec)) = self.running.remove(&ended.job.name) else {
            return false;
        };
        if spec.steps.is_empty() && self.fault_free.len() < FAULT_FREE_MAX {
            self.fault_free.push((spec.clone(), ended.evidence.clone()));
        }
        let (run, folder) = (&ended.evidence, ended.run.folder.as_deref());
        let mut is_needed = false;
        for OpenIsolation { explanation, isolation, spent, .. } in &mut self.open {
            if explanation.about == about {
                *spent += ended.budget_used();
                is_needed |= isolation.record(experiment.clone(), run, folder, accepted);
            } else if self.running.values().any(|(other, ..)| *other == explanation.about) {
                // The outcome of its running experiment must still fit when it arrives.
                continue;
            } else {
                is_needed |= isolation.adopt(&spec, run, folder, accepted);
            }
            isolation.count_fault_free(&self.fault_free, accepted);
        }
        is_needed
    }

    /// Records the conclusions of the experiments that have ended, and begins those for new findings.
    pub(super) fn update(&mut self, recorder: &mut Recorder) {
        let has_ended = |open: &OpenIsolation, findings: &[Finding]| {
            // A better example may have turned up, such as a simulated run in place of a real one.
            open.isolation.trigger().is_ok()
                || findings.iter().all(|it| it.example.id() != open.explanation.about)
        };
        // One at a time, because those that are left may share runs with it.
        while let Some(position) =
            self.open.iter().position(|it| has_ended(it, &recorder.evaluation.findings))
        {
            let open = self.open.remove(position);
            self.close(open, recorder);
        }
        let mut impossible = Vec::new();
        for finding in recorder.evaluation.findings.iter().filter(|it| it.can_be_explained()) {
            let explanation = &finding.explanation;
            if explanation.are_experiments_done
                || self.open.iter().any(|it| it.explanation.about == explanation.about)
            {
                continue;
            }
            let start = self.root.join(finding.smallest.run.folder.as_deref().unwrap_or_default());
            let run = Run::read(&start).ok();
            let failure = run
                .as_ref()
                .and_then(|it| Some((it, it.find(&finding.signature().in_any_workload())?)));
            let space = self.spaces.get(finding.profile.system.as_str());
            let explanation = explanation.clone();
            match failure.and_then(|(run, failure)| Isolation::new(run, failure, space?).ok()) {
                Some(mut isolation) => {
                    isolation.count_fault_free(&self.fault_free, &recorder.campaign.accepted);
                    let failure = finding.signature().clone();
                    self.open.push(OpenIsolation {
                        explanation,
                        failure,
                        start,
                        isolation,
                        spent: Duration::ZERO,
                    });
                }
                None => impossible.push(Explanation { are_experiments_done: true, ..explanation }),
            }
        }
        impossible.into_iter().for_each(|explanation| recorder.record_explanation(explanation));
    }

    /// Forgets the runs that were handed out, but never started or never ended. The files of a run that has
    /// started stay, for the check of abandoned runs.
    pub(super) fn forget_running(&mut self) {
        for name in std::mem::take(&mut self.running).into_keys() {
            let slot = self.root.join(RUNS).join(name);
            if !slot.join(LATEST).exists() {
                // A folder that cannot be deleted does no harm, and the user can delete it.
                let _ = own_files::delete_recorded_files(&slot);
            }
        }
    }

    /// Records the smallest run of each unfinished isolation, so that a later command starts from there.
    pub(super) fn finish(&mut self, recorder: &mut Recorder) {
        self.forget_running();
        while let Some(open) = self.open.pop() {
            self.close(open, recorder);
        }
    }

    fn close(&self, open: OpenIsolation, recorder: &mut Recorder) {
        let OpenIsolation { mut explanation, failure, start, isolation, .. } = open;
        let smallest = isolation.smallest_run().filter(|run| *run != start);
        if let Some(run) = smallest.and_then(|run| read_smaller_run(&self.root, run, &failure)) {
            explanation = Explanation {
                smaller_run: Some(Arc::new(run)),
                stage: ShrinkStage::Reduced,
                rate: None,
                ..explanation
            };
        }
        explanation.set_needed_options(isolation.needed_options());
        if let Ok(trigger) = isolation.trigger() {
            explanation.are_experiments_done = true;
            explanation.trigger = trigger;
        }
        recorder.record_explanation(explanation);

        for run in isolation
            .failed_runs()
            .filter(|run| {
                self.open.iter().all(|it| it.isolation.failed_runs().all(|own| own != *run))
            })
            .filter_map(|run| relative(&self.root, &run.canonicalize().ok()?))
        {
            if let [RUNS, slot, ..] = Vec::from_iter(run.split('/'))[..]
                && !recorder.needs_files_in(&format!("{RUNS}/{slot}"))
            {
                // A folder that cannot be deleted does no harm, and the user can delete it.
                let _ = own_files::delete_recorded_files(&self.root.join(RUNS).join(slot));
            }
        }
    }
}
