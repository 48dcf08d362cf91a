//! Makes the runs of a night: those of its source, further attempts, and the runs about findings.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use super::explain::explain;
use super::judge::{Judge, Purpose, Seen};
use super::triage::{Deadlines, Triage};
use crate::acceptance::Accepted;
use crate::executor::child_runs::ChildRuns;
use crate::executor::jobs::RETRIES_MAX;
use crate::executor::jobs::{EndedJob, Job, JobLimits, execute, expected};
use crate::night::expected::Stage;
use crate::night::green::Standing;
use crate::run::World;
use crate::run::prepare::subject::Subject;

/// Time after a budget at which runs are stopped.
pub(crate) const GRACE: Duration = Duration::from_secs(30);
/// Least time for explaining the findings, unless another is given.
pub(crate) const EXPLAINING_MIN: Duration = Duration::from_secs(60);
/// Time after the budget for the runs on which the exit code depends, in runs and at least.
const DECIDING_RUNS: u32 = 8;
pub(crate) const DECIDING_MIN: Duration = Duration::from_secs(300);
/// Time after [`Driver::finish_by`] at which the last experiments and explanations are killed.
const OVERSHOOT: Duration = Duration::from_secs(5);
/// Most further runs for a test command that has not run. A run has only one of several final checks.
const DRAWS_MAX: u32 = 24;

/// Chooses the runs of a night, and stores its results.
pub(crate) trait Source {
    fn judge(&mut self) -> &mut Judge;

    /// The next runs; none while the machine is full, and at the end.
    fn next(&mut self, triage: &mut Triage) -> Vec<Job>;

    /// A run with a new seed for a case or a workload that lacks a verdict.
    fn another_attempt(&mut self, _subject: &str) -> Option<Job> {
        None
    }

    /// Whether the judge must not see this run, such as a run after as many failures as the user has asked for.
    fn discards(&mut self, _ended: &EndedJob) -> bool {
        false
    }

    fn purpose(&self, ended: &EndedJob) -> Purpose;

    /// Takes a run after the judge. Returns whether the source needs the files of the run.
    fn learn(&mut self, ended: &EndedJob, standing: Option<&Standing>) -> anyhow::Result<bool>;

    /// Writes the pages of the findings, and the state from which a later command continues.
    fn save(&mut self) -> anyhow::Result<()>;
}

pub(crate) struct Driver<'a> {
    runs: &'a ChildRuns,
    root: &'a Path,
    accepted: &'a Accepted,
    triage: Triage,
    /// Number of concurrent runs after the runs of the source.
    jobs: usize,
    grace: Duration,
    /// The longest expected duration of a run so far.
    longest: Duration,
    /// The time up to which the judge has counted.
    counted: Instant,
    /// The time by which all retries, experiments and explanations must end, if there is one.
    pub(crate) finish_by: Option<Instant>,
}

impl<'a> Driver<'a> {
    pub(crate) fn new(
        runs: &'a ChildRuns,
        root: &'a Path,
        accepted: &'a Accepted,
        triage: Triage,
        jobs: usize,
    ) -> Driver<'a> {
        Driver {
            runs,
            root,
            accepted,
            triage,
            jobs,
            grace: GRACE,
            longest: Duration::ZERO,
            counted: Instant::now(),
            finish_by: None,
        }
    }

    /// Makes the runs of the source.
    pub(crate) fn run(&mut self, source: &mut dyn Source, limits: JobLimits) -> anyhow::Result<()> {
        self.grace = limits.grace.unwrap_or(GRACE);
        self.execute(source, limits, |source, triage| source.next(triage))
    }

    /// Gives a few more attempts to each subject that has only missed, or has a command that never ran.
    pub(crate) fn make_up_for_misses(
        &mut self,
        source: &mut dyn Source,
        has_budget: bool,
    ) -> anyhow::Result<()> {
        let mut limits = self.deciding_limits();
        limits.deadline.take_if(|_| !has_budget);
        for round in 0..DRAWS_MAX {
            let judge = source.judge();
            let is_green = judge.findings.counting().next().is_none();
            let incomplete =
                BTreeSet::from_iter(judge.test_commands.incomplete_subjects(&judge.untested));
            let open = judge.accounts().filter(|(subject, account)| {
                round < RETRIES_MAX && account.is_open()
                    || is_green && account.valid > 0 && incomplete.contains(subject.as_str())
            });
            let open = Vec::from_iter(open.map(|(subject, _)| subject.clone()));
            let mut jobs = Vec::from_iter(open.iter().filter_map(|it| source.another_attempt(it)));
            if jobs.is_empty() {
                break;
            }
            self.execute(source, limits, |_, _| std::mem::take(&mut jobs))?;
        }
        Ok(())
    }

    /// Runs the scenario of the accepted finding at this position, unless the night has done so.
    pub(crate) fn try_entry(
        &mut self,
        source: &mut dyn Source,
        position: usize,
        subject: &Subject,
        bug: Option<&str>,
        programs: Option<&Path>,
        world: Option<World>,
    ) -> anyhow::Result<()> {
        let Driver { runs, root: night, accepted, .. } = *self;
        let label = accepted.entries[position].label();
        let judge = source.judge();
        let mut reports = judge.acceptance.entries.iter_mut();
        let Some(report) = reports.find(|it| it.label == label && it.runs == 0) else {
            return Ok(());
        };
        report.try_scenario(
            position,
            &Stage { runs, night, subject, bug, programs, world, accepted },
        )?;
        judge.experiments += u64::from(report.runs);
        Ok(())
    }

    /// Tries suspects in the real world, isolates triggers, and explains the findings within the budget.
    /// The experiments get three quarters of the budget, or the `spare` time of the source.
    pub(crate) fn explain(
        &mut self,
        source: &mut dyn Source,
        budget: Duration,
        spare: Duration,
    ) -> anyhow::Result<()> {
        let left = self
            .finish_by
            .map_or(Duration::MAX, |end| end.saturating_duration_since(Instant::now()));
        let budget = budget.min(left);
        let end = Instant::now() + budget;
        let experiments = Instant::now() + spare.max(budget * 3 / 4).min(left);
        self.runs.set_deadline(self.finish_by.map(|end| end + OVERSHOOT));
        let mut limits = self.deciding_limits();
        limits.deadline = limits.deadline.max(Some(experiments));
        let deadlines = Deadlines { experiments, suspects: limits.deadline.unwrap_or(experiments) };
        self.triage.forget_running();
        self.execute(source, limits, |source, triage| {
            Vec::from_iter(triage.next(source.judge(), deadlines))
        })?;
        let judge = source.judge();
        self.triage.finish(&mut judge.findings);
        judge.findings.mark_suspects(&judge.harmless_refusals);
        source.save()?;
        explain(self.runs, self.root, source, self.accepted, end, self.jobs)
    }

    fn deciding_limits(&self) -> JobLimits {
        let enough = Instant::now() + (self.longest * DECIDING_RUNS).max(DECIDING_MIN);
        let deadline = Some(self.finish_by.map_or(enough, |end| end.min(enough)));
        JobLimits { jobs: self.jobs, deadline, grace: Some(self.grace), reruns: 0 }
    }

    fn execute(
        &mut self,
        source: &mut dyn Source,
        limits: JobLimits,
        mut next: impl FnMut(&mut dyn Source, &mut Triage) -> Vec<Job>,
    ) -> anyhow::Result<()> {
        let Driver { runs, root, .. } = *self;
        let both = RefCell::new((self, source));
        let more = || {
            let (driver, source) = &mut *both.borrow_mut();
            next(*source, &mut driver.triage)
        };
        execute(runs, root, Vec::new(), limits, more, |ended| {
            let (driver, source) = &mut *both.borrow_mut();
            driver.take(*source, ended)
        })
    }

    /// Takes a run, and removes its folder unless a person will want to read it.
    fn take(&mut self, source: &mut dyn Source, mut ended: EndedJob) -> anyhow::Result<()> {
        if source.discards(&ended) {
            ended.run.remove();
            return Ok(());
        }
        self.longest = self.longest.max(expected(&ended.job.spec));
        let purpose = source.purpose(&ended);
        let judge = source.judge();
        judge.seconds +=
            std::mem::replace(&mut self.counted, Instant::now()).elapsed().as_secs_f64();
        let about = self.triage.finding_of(&ended.job.name);
        let is_example = self.triage.end(&mut judge.findings, &ended, self.accepted);
        let EndedJob { job, record, evidence, is_late, .. } = &mut ended;
        let seen = Seen { spec: &job.spec, record, evidence, is_late: *is_late, about };
        let taken = judge.take(self.root, self.accepted, &purpose, seen);
        if !taken.news.is_empty() {
            (self.triage.announce)(&taken.news);
        }
        let is_needed = source.learn(&ended, taken.standing.as_ref())? || is_example;
        if let Some(folder) =
            ended.record.folder.filter(|it| !is_needed && !source.judge().findings.keep(it))
        {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(self.root.join(folder));
        }
        Ok(())
    }
}
