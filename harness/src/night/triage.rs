//! The runs that a night makes about its findings: experiments that isolate a trigger, and runs in
//! the real world for a failure that the sealed world may have caused.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;

use super::finding::{Finding, Id, Stage};
use super::findings::Findings;
use super::judge::Judge;
use crate::acceptance::Accepted;
use crate::executor::folder::RUNS;
use crate::executor::jobs::{EndedJob, Job, ends_by};
use crate::executor::pool::through_scenario;
use crate::executor::run_record::relative;
use crate::explain::isolate::{ExperimentSpace, Isolation, NextExperiment, in_real_world};
use crate::failure::{RECOVERY, START, Trigger};
use crate::run::RunSpec;
use crate::run::detection;

/// Runs in the real world for a suspect, and for a finding whose refusals valid runs have too.
const REAL_RUNS_OF_A_SUSPECT: u32 = 3;
const REAL_RUNS: u32 = 1;

/// The times by which runs must end.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadlines {
    pub(crate) experiments: Instant,
    /// For the real runs of a suspect, on which the exit code depends.
    pub(crate) suspects: Instant,
}

/// A finding whose experiments have begun.
struct Case {
    id: Id,
    specimen: Isolation,
    /// The time of its runs so far. The case with the least time gets the next run.
    spent: Duration,
}

/// The purpose of a run.
struct Task {
    id: Id,
    /// None for a run in the real world.
    experiment: Option<NextExperiment>,
}

struct Due {
    task: Task,
    spec: RunSpec,
    deadline: Instant,
    spent: Duration,
}

pub(crate) struct Triage {
    /// The folder of the night.
    root: PathBuf,
    /// The values to which experiments may change the runs of each system.
    baselines: BTreeMap<&'static str, ExperimentSpace>,
    /// Tells the user about new findings and their triggers.
    pub(super) announce: fn(&str),
    cases: Vec<Case>,
    /// By the names of their jobs.
    running: BTreeMap<String, Task>,
}

impl Triage {
    pub(crate) fn new(
        root: PathBuf,
        baselines: BTreeMap<&'static str, ExperimentSpace>,
        announce: fn(&str),
    ) -> Triage {
        Triage { root, baselines, announce, cases: Vec::new(), running: BTreeMap::new() }
    }

    /// Forgets the runs that were handed out, but never started or never returned.
    pub(crate) fn forget_running(&mut self) {
        for name in std::mem::take(&mut self.running).into_keys() {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(self.root.join(RUNS).join(name));
        }
    }

    /// The next run that ends in time, if a run is due.
    pub(crate) fn next(&mut self, judge: &mut Judge, deadlines: Deadlines) -> Option<Job> {
        self.advance(&mut judge.findings);
        let idle = judge
            .findings
            .0
            .iter()
            .filter(|finding| self.running.values().all(|task| task.id != finding.id));
        let due = idle.flat_map(|finding| {
            self.real_run(finding, deadlines).into_iter().chain(self.experiment(finding, deadlines))
        });
        let Due { task, spec, .. } = due
            .filter(|due| ends_by(&due.spec, due.spec.is_sealed(), due.deadline))
            .min_by_key(|due| (due.task.experiment.is_some(), due.spent))?;
        judge.experiments += 1;
        let name = format!("experiment-{:04}", judge.experiments);
        let written = through_scenario(&spec, String::new(), &self.root.join(RUNS).join(&name));
        let warn = |error| output::note(&format!("warning: prepare the run {name}: {error}"));
        let job = Job::new(
            &name,
            written.map_err(warn).ok()?,
            spec.seed.unwrap_or_default(),
            name.clone(),
        );
        self.running.insert(name, task);
        Some(Job { is_short: spec.is_sealed(), ..job })
    }

    fn experiment(&self, finding: &Finding, deadlines: Deadlines) -> Option<Due> {
        let Case { id, specimen, spent } = self.cases.iter().find(|case| case.id == finding.id)?;
        let wanted = specimen.trigger().err()?;
        Some(Due {
            spec: specimen.spec(&wanted),
            task: Task { id: *id, experiment: Some(wanted) },
            deadline: deadlines.experiments,
            spent: *spent,
        })
    }

    fn real_run(&self, finding: &Finding, deadlines: Deadlines) -> Option<Due> {
        let real = finding.in_real_world;
        let is_due = match finding.is_suspected {
            true => real.runs < REAL_RUNS_OF_A_SUSPECT,
            false => finding.counts() && !finding.refused.is_empty() && real.runs < REAL_RUNS,
        };
        let spec =
            in_real_world(&self.root.join(finding.folder.as_ref().filter(|_| is_due)?), real.runs)
                .ok()?;
        let deadline =
            if finding.is_suspected { deadlines.suspects } else { deadlines.experiments };
        Some(Due {
            task: Task { id: finding.id, experiment: None },
            spec,
            deadline,
            spent: Duration::ZERO,
        })
    }

    /// Whether any finding still waits for experiments.
    pub(crate) fn is_busy(&self) -> bool {
        !self.cases.is_empty()
    }

    /// The finding that the job of this name is about.
    pub(super) fn finding_of(&self, job: &str) -> Option<Id> {
        self.running.get(job).map(|task| task.id)
    }

    /// Records a run, if it is one of its runs. Returns whether it needs the folder of the run.
    pub(crate) fn end(
        &mut self,
        findings: &mut Findings,
        ended @ EndedJob { run, record, evidence, .. }: &EndedJob,
        accepted: &Accepted,
    ) -> bool {
        let Some(Task { id, experiment }) = self.running.remove(&record.case) else { return false };
        if let Some(wanted) = experiment {
            let case = self.cases.iter_mut().find(|case| case.id == id);
            return case.is_some_and(|case| {
                case.spent += ended.cost();
                case.specimen.record(wanted, evidence, run.folder.as_deref(), accepted)
            });
        }
        if let Some(finding) = findings.get_mut(id) {
            // In the real world, a node that spins is a node that does not serve.
            let has_failed =
                evidence.failures.iter().any(|seen| {
                    finding.is_about(seen) || finding.is_spin() && seen.check == RECOVERY
                }) || finding.lead.check == START
                    && evidence.inconclusive.iter().any(|gap| gap.check == START);
            finding.in_real_world.runs += 1;
            finding.in_real_world.failed += u32::from(has_failed);
            finding.is_written = false;
        }
        false
    }

    /// Closes the cases whose experiments have ended, and opens the cases that are due.
    fn advance(&mut self, findings: &mut Findings) {
        let has_ended =
            |case: &mut Case| findings.number(case.id).is_none() || case.specimen.trigger().is_ok();
        for case in Vec::from_iter(self.cases.extract_if(.., has_ended)) {
            self.close(findings, &case);
        }
        for finding in
            findings.0.iter_mut().filter(|finding| finding.counts() && finding.can_be_varied())
        {
            if finding.is_tested || self.cases.iter().any(|case| case.id == finding.id) {
                continue;
            }
            let run = self.root.join(finding.smallest().folder.as_deref().unwrap_or_default());
            let failure = detection::find(&run, &finding.lead.in_any_workload());
            let baseline = finding.system().and_then(|system| self.baselines.get(system));
            match failure.and_then(|failure| Isolation::new(&run, &failure, baseline?).ok()) {
                Some(specimen) => {
                    self.cases.push(Case { id: finding.id, specimen, spent: Duration::ZERO })
                }
                None => finding.is_tested = true,
            }
        }
    }

    /// Keeps the smallest run of each case for which no time is left. A later command begins there.
    pub(crate) fn finish(&mut self, findings: &mut Findings) {
        self.forget_running();
        for case in std::mem::take(&mut self.cases) {
            self.close(findings, &case);
        }
    }

    fn close(&self, findings: &mut Findings, Case { id, specimen, .. }: &Case) {
        if let Some(finding) = findings.get_mut(*id) {
            let shown = self.root.join(finding.smallest().folder.as_deref().unwrap_or_default());
            if let Some(run) = specimen.smallest_run().filter(|run| *run != shown) {
                finding.set_smallest(&self.root, run, Stage::Reduced);
            }
            finding.is_tested = specimen.trigger().is_ok();
            finding.needs_posix = specimen.needs_posix();
            finding.withdraw_refuted_settings();
        }
        if let Ok(Some(trigger)) = specimen.trigger() {
            self.set_trigger(findings, *id, trigger);
        }
        specimen.failed_runs().for_each(|run| self.remove_unless_used(findings, run));
    }

    /// The runs that lacked a needed fault become a finding of their own.
    fn set_trigger(
        &self,
        findings: &mut Findings,
        id: Id,
        Trigger { needs, untested, symptoms }: Trigger,
    ) {
        let Some(number) = findings.number(id) else { return };
        let finding = &mut findings.0[number - 1];
        let others = finding.split_off(&self.root, |seen| !seen.had().meet_faults(&needs.faults));
        finding.needs = Some(needs);
        finding.untested = untested;
        if finding.lead.is_outage() {
            finding.symptoms = symptoms;
        }
        if !finding.explains(finding) {
            finding.needs = None;
        }
        finding.withdraw_refuted_settings();
        (self.announce)(&format!("\nfinding {number} {}\n", finding.trigger().unwrap_or_default()));
        let after = finding.after;
        let reunited = findings.reunite(id);
        reunited
            .iter()
            .chain(&others.and_then(|others| findings.add(others, after)))
            .for_each(|text| (self.announce)(text));
    }

    /// Removes the folder of a run with its output, unless a finding has it.
    fn remove_unless_used(&self, findings: &Findings, run: &Path) {
        let Some(below) = run.canonicalize().ok().and_then(|run| relative(&self.root, &run)) else {
            return;
        };
        if let [RUNS, slot, ..] = Vec::from_iter(below.split('/'))[..]
            && !findings.keep(&format!("{RUNS}/{slot}"))
        {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(self.root.join(RUNS).join(slot));
        }
    }
}
