//! Executes the runs of a campaign, several at a time, until all are done or the time is up.

use std::collections::VecDeque;
use std::path::Path;
use std::time::{Duration, Instant};

use report::exit_code::Exit;
use report::files::WriteError;
use runner::failure::Evidence;
use runner::run::RunSpec;
use runner::run::recorded::{Run, complete_cut_off, has_ended, has_load};
use runner::run::records::own_files;
use runner::run::simulation::spin;

use super::child_runs::ChildRuns;
use super::folder::RUNS;
use super::overruns::ShortRunLimit;
use super::pool::{ChildRun, Pool, Request};
use super::run_record::RunRecord;
use super::running::Running;

/// Estimated time that a run takes beyond its time limit: for the start, the final operations and
/// the checks.
pub(crate) const OVERHEAD: Duration = Duration::from_secs(12);
/// Maximum number of retries after a run that tested nothing.
pub(crate) const RETRIES_MAX: u32 = 3;
/// Estimated wall-clock duration of a short simulated run (see [`Job::is_short`]).
const SHORT_RUN: Duration = Duration::from_secs(3);
/// Stands between the slot of a run and the number of its repetition.
const AGAIN: &str = "-again-";
/// How often [`execute`] checks the limits of the running jobs, and asks for further jobs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A run that a campaign wants to have executed, with the rules for scheduling it.
#[derive(Debug, Clone, PartialEq)]
pub struct Job {
    /// The name of the test case, as shown to users and stored in records.
    pub name: String,
    pub spec: RunSpec,
    /// The seed of the run.
    pub seed: u64,
    /// The name of the run's folder below the campaign's `runs` folder.
    pub slot: String,
    pub is_repetition: bool,
    /// Whether the run is a simulation of a few seconds. Such a run is stopped if it takes far
    /// longer than the other short runs.
    pub is_short: bool,
    /// Whether the run is reported only after all runs that started earlier, so that results do not
    /// depend on the number of parallel jobs.
    pub keeps_order: bool,
    /// Whether no other run may execute at the same time as this run.
    pub is_alone: bool,
}

/// The limits on parallelism, time and repetitions under which a campaign executes its jobs.
#[derive(Debug, Clone, Copy)]
pub struct JobLimits {
    /// Number of concurrent runs.
    pub jobs: usize,
    /// Time by which every run must end; a run that would end later is not started.
    pub deadline: Option<Instant>,
    /// How long after `deadline` the remaining runs are stopped. `None` lets them finish.
    pub grace: Option<Duration>,
    /// Number of times that an invalid run is repeated.
    pub reruns: u32,
}

impl JobLimits {
    /// Limits that execute one run after the other, with no deadline and no repetitions.
    pub(crate) const ONE_AT_A_TIME: JobLimits =
        JobLimits { jobs: 1, deadline: None, grace: None, reruns: 0 };
}

/// A job whose run has ended.
pub struct EndedJob {
    pub job: Job,
    pub run: ChildRun,
    pub record: RunRecord,
    pub evidence: Evidence,
    /// Whether the run was stopped because the campaign's time budget was used up.
    pub(crate) is_late: bool,
    /// The reason why the files of a run that was cut off could not be checked, such as a full disk.
    pub(crate) check_error: Option<anyhow::Error>,
}

/// The source of jobs for [`execute_queue`], which is also notified about their runs.
pub(crate) trait JobQueue {
    /// The jobs to execute next. Empty if there are none at present.
    fn more(&mut self) -> anyhow::Result<Vec<Job>>;

    /// Called just before the run of `job` starts. May change the job's slot.
    fn starting(&mut self, _job: &mut Job) -> anyhow::Result<()> {
        Ok(())
    }

    fn done(&mut self, ended: EndedJob) -> anyhow::Result<()>;

    /// Whether the jobs that have not started are no longer wanted. The repetitions of failed runs still are.
    fn is_over(&self) -> bool {
        false
    }
}

/// Executes `jobs`, and then further jobs from `more`, as [`execute_queue`] does. Calls `done` after each run.
pub fn execute(
    runs: &ChildRuns,
    root: &Path,
    jobs: Vec<Job>,
    limits: JobLimits,
    more: impl FnMut() -> Vec<Job>,
    done: impl FnMut(EndedJob) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    execute_queue(runs, root, limits, &mut ClosureQueue { jobs, more, done })
}

/// Executes one job. None if a stop signal or a full disk came in between.
pub fn execute_one(runs: &ChildRuns, root: &Path, job: Job) -> anyhow::Result<Option<EndedJob>> {
    let mut result = None;
    execute(runs, root, vec![job], JobLimits::ONE_AT_A_TIME, Vec::new, |ended| {
        result = Some(ended);
        Ok(())
    })?;
    Ok(result)
}

struct ClosureQueue<More, Done> {
    jobs: Vec<Job>,
    more: More,
    done: Done,
}

impl<More, Done> JobQueue for ClosureQueue<More, Done>
where
    More: FnMut() -> Vec<Job>,
    Done: FnMut(EndedJob) -> anyhow::Result<()>,
{
    fn more(&mut self) -> anyhow::Result<Vec<Job>> {
        Ok(if self.jobs.is_empty() { (self.more)() } else { std::mem::take(&mut self.jobs) })
    }

    fn done(&mut self, ended: EndedJob) -> anyhow::Result<()> {
        (self.done)(ended)
    }
}

/// Executes the jobs of `queue` in the campaign folder `root`, while there is time and disk space.
///
/// A run that a stop signal cut short is reported only if it may show a defect, so a command that resumes the
/// campaign executes that run again. If the run was not even checked, its files stay for that command.
pub(crate) fn execute_queue(
    runs: &ChildRuns,
    root: &Path,
    limits: JobLimits,
    queue: &mut dyn JobQueue,
) -> anyhow::Result<()> {
    let mut waiting = VecDeque::new();
    let mut pool = Pool::new(runs, limits.jobs);
    pool.grants_overtime = true;
    let stop_at = limits.deadline.zip(limits.grace).map(|(deadline, grace)| deadline + grace);
    let mut overruns = ShortRunLimit::default();
    loop {
        let is_quiet = !pool.is_stopped() && pool.running().any(Running::asks_others_to_pause);
        while pool.has_free_slot() && !is_quiet {
            if waiting.is_empty() {
                waiting = queue.more()?.into();
            }
            let Some(mut job) = next_in_time(&mut waiting, limits) else { break };
            if pool.running().any(|other| job.is_alone || other.job.is_alone)
                || !runs.disk.admits_run(root, pool.outstanding_count())
            {
                waiting.push_front(job);
                break;
            }
            queue.starting(&mut job)?;
            let out = root.join(RUNS).join(&job.slot);
            let request = Request::new(job.spec.clone(), &out);
            pool.start(Running::new(job, out), request)?;
        }
        if pool.is_empty() {
            return Ok(());
        }
        let is_late = stop_at.is_some_and(|time| time <= Instant::now());
        for (running, child) in pool.processes() {
            running.set_paused(child, is_quiet);
            running.enforce_limits(child, is_late, overruns.limit());
        }
        pool.wait(Some(Instant::now() + POLL_INTERVAL))?;
        while let Some((running, run)) = pool.take_ended(|running| running.job.keeps_order) {
            runs.disk.add_run(&running.out);
            if !running.job.is_short {
                overruns.set_duration_of_full_run(run.took);
            } else if running.stopped.is_none() {
                overruns.add(run.took);
            }
            // The files of a run on a full disk may show a real violation.
            let counts = matches!(run.exit, Exit::Invalid | Exit::NotRecovered)
                || run.recorded.as_ref().is_some_and(Run::was_disk_too_full);
            if run.interrupted && !counts {
                if run.has_results() {
                    run.remove();
                } else if run.folder.as_deref().is_some_and(has_load) {
                    let Job { name, seed, .. } = &running.job;
                    platform::output::note(&format!(
                        "stopped before its check: {name}, seed {seed}"
                    ));
                }
                continue;
            }
            if run.exit == Exit::Invalid && !running.job.is_repetition {
                // Repeat at once, while the conditions on the machine are similar.
                waiting = running.job.repetitions(limits.reruns).chain(waiting).collect();
            }
            queue.done(finish(root, running, run))?;
            if queue.is_over() {
                waiting.retain(|job| job.is_repetition);
            }
        }
    }
}

/// Builds the record of a run that has ended. If the run was cut off before its checks, checks its
/// history here.
fn finish(root: &Path, running: Running, mut run: ChildRun) -> EndedJob {
    let is_cut_off = run.results().is_none();
    // The tracer reports a hang itself only if a single node has spun.
    if let Some(((sentence, time), folder)) = running.hang.clone().zip(run.folder.as_deref())
        && is_cut_off
        && let Err(error) = spin::record_hang(folder, sentence, time)
    {
        platform::output::note(&format!("warning: cannot record that a run hung: {error}"));
    }
    let needs_check = is_cut_off && run.folder.as_deref().is_some_and(has_load);
    let check_error = complete_files(&mut run, needs_check).err();
    let evidence = run.evidence();
    let mut record = RunRecord::new(root, &running.job, running.started, &run, &evidence);
    if running.stopped.is_some() && is_cut_off {
        let reason = match running.is_late {
            true => "when the budget and its --grace were used up",
            false => "which is far longer than other runs take",
        };
        record.summary = format!(
            "the run was stopped after {} s, {reason}. See {}",
            run.took.as_secs(),
            running.out.display()
        );
    }
    EndedJob { job: running.job, run, record, evidence, is_late: running.is_late, check_error }
}

/// Completes a run that was cut off: checks its files if it `needs_check`, and records them.
pub(super) fn complete_files(run: &mut ChildRun, needs_check: bool) -> anyhow::Result<()> {
    let Some(folder) = run.folder.as_deref() else { return Ok(()) };
    // A run may be killed before it has written its options.
    if needs_check && (run.recorded.is_some() || has_load(folder)) {
        let mut recorded = complete_cut_off(folder)?;
        if recorded.has_load() {
            let (judged, checked) = runner::run::judge_recorded(&recorded)?;
            run.exit = judged.results.exit();
            recorded = checked;
        }
        run.recorded = Some(recorded);
    }
    own_files::record_run(folder);
    Ok(())
}

impl Job {
    /// Creates an ordinary job: not a repetition, not short, and free to run beside other jobs.
    pub fn new(name: &str, spec: RunSpec, seed: u64, slot: String) -> Job {
        let spec = spec.seed(seed);
        Job {
            name: name.to_owned(),
            spec,
            seed,
            slot,
            is_repetition: false,
            is_short: false,
            keeps_order: false,
            is_alone: false,
        }
    }

    /// The slot of the run that this job repeats, if it is a repetition.
    pub(crate) fn repeated_slot(&self) -> Option<&str> {
        Some(self.slot.rsplit_once(AGAIN)?.0)
    }

    /// Creates `times` jobs that repeat this job with the same seed, each in a folder of its own.
    fn repetitions(&self, times: u32) -> impl Iterator<Item = Job> {
        (1..=times).map(|number| {
            let slot = format!("{}{AGAIN}{number}", self.slot);
            Job { is_repetition: true, slot, ..self.clone() }
        })
    }
}

/// Removes and returns the first `waiting` job that is expected to end before the deadline, if
/// there is a deadline.
fn next_in_time(waiting: &mut VecDeque<Job>, limits: JobLimits) -> Option<Job> {
    let Some(deadline) = limits.deadline else { return waiting.pop_front() };
    let position = waiting.iter().position(|job| ends_by(&job.spec, job.is_short, deadline))?;
    waiting.remove(position)
}

/// Whether a run with `spec` that starts now is expected to end by `deadline`. For `is_short`, see
/// [`Job::is_short`].
pub fn ends_by(spec: &RunSpec, is_short: bool, deadline: Instant) -> bool {
    Instant::now() + if is_short { SHORT_RUN } else { expected_duration(spec) } <= deadline
}

impl EndedJob {
    /// Checks the files that an earlier command has left of `job`. The job gets the options of that run.
    pub(crate) fn of_abandoned_run(root: &Path, mut job: Job, started: String) -> EndedJob {
        let mut run = ChildRun::from_output_folder(Some(root.join(RUNS).join(&job.slot)));
        let folder = run.folder.clone().unwrap_or_default();
        let is_checked = has_ended(&folder) && folder.join("report.html").exists();
        let check_error = complete_files(&mut run, !is_checked).err();
        let facts = run.results().map(|results| (results.facts.interrupted, results.facts.end));
        let (interrupted, end) = facts.unwrap_or((true, 0));
        (run.interrupted, run.took) = (interrupted, Duration::from_nanos(end));
        // Without its options, a failure only lacks the command that repeats it.
        job.spec = run.recorded.as_ref().and_then(|it| it.spec().ok().cloned()).unwrap_or(job.spec);
        let evidence = run.evidence();
        let record = RunRecord::new(root, &job, started, &run, &evidence);
        EndedJob { job, run, record, evidence, is_late: false, check_error }
    }

    /// Fails if the check of a run that was cut off could not write its files, and so may have lost a failure.
    pub(crate) fn fail_if_unwritable(&mut self) -> anyhow::Result<()> {
        self.check_error.take_if(|error| error.is::<WriteError>()).map_or(Ok(()), Err)
    }

    /// The time that the run took from the campaign's budget. A simulated run counts with at most
    /// its CPU time, because it may have been paused in favour of real runs.
    pub fn budget_used(&self) -> Duration {
        if self.job.spec.is_simulated() { self.run.took.min(self.run.cpu) } else { self.run.took }
    }
}

/// The expected wall-clock duration of a real run with `spec`.
pub fn expected_duration(spec: &RunSpec) -> Duration {
    spec.time_limit + OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(seconds: u64) -> Job {
        let spec = RunSpec::default().duration(Duration::from_secs(seconds));
        Job::new("case", spec, 1, format!("{seconds}s"))
    }

    #[test]
    fn only_what_ends_in_time_is_started() {
        let mut waiting: VecDeque<Job> = [90, 20, 30].map(job).into();
        let deadline = Some(Instant::now() + Duration::from_secs(40));
        let limits = JobLimits { deadline, ..JobLimits::ONE_AT_A_TIME };
        assert_eq!(next_in_time(&mut waiting, limits).unwrap().slot, "20s");
        assert!(next_in_time(&mut waiting, limits).is_none());
        assert_eq!(next_in_time(&mut waiting, JobLimits::ONE_AT_A_TIME).unwrap().slot, "90s");
    }

    #[test]
    fn repetitions_have_the_same_seed_and_a_folder_of_their_own() {
        let repetitions: Vec<Job> = job(5).repetitions(2).collect();
        let slots: Vec<&str> = repetitions.iter().map(|job| job.slot.as_str()).collect();
        assert_eq!(slots, ["5s-again-1", "5s-again-2"]);
        assert!(repetitions[0].is_repetition && repetitions[0].seed == 1);
    }
}
