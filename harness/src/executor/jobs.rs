//! Makes the runs of a night: several at the same time, until all are done or the time is up.

use std::collections::VecDeque;
use std::path::Path;
use std::time::{Duration, Instant};

use report::exit_code::Exit;
use report::recorded_run::RecordedRun;

use super::child_runs::ChildRuns;
use super::folder::RUNS;
use super::overruns::Overruns;
use super::pool::{ChildRun, Pool, Request};
use super::run_record::RunRecord;
use super::running::Running;
use crate::failure::Evidence;
use crate::run::detection::evidence::has_load;
use crate::run::sealed_world::spin;
use crate::run::{RunSpec, judging};

/// Duration of a run besides its time limit: start, last operations, judging.
pub(crate) const OVERHEAD: Duration = Duration::from_secs(12);
/// Maximum number of retries after a run that tested nothing.
pub(crate) const RETRIES_MAX: u32 = 3;
/// Whole duration of a short sealed run.
const SHORT_RUN: Duration = Duration::from_secs(3);
/// Time between two looks at the runs, and at the source of further runs.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A run to make.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Job {
    /// The name of its case, for people and in records.
    pub(crate) name: String,
    pub(crate) spec: RunSpec,
    /// The seed that was chosen for it. Records know a run by its name and this seed.
    pub(crate) seed: u64,
    /// The name of its folder in `runs`.
    pub(crate) slot: String,
    pub(crate) is_repetition: bool,
    /// Whether it is a sealed run of a few seconds, which is stopped if it takes far longer than others.
    pub(crate) is_short: bool,
    /// Whether it is returned after all earlier runs, so that the number of jobs changes no result.
    pub(crate) keeps_order: bool,
    /// Whether it needs the machine for itself.
    pub(crate) is_alone: bool,
}

/// The limits of a night.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobLimits {
    /// Number of concurrent runs.
    pub(crate) jobs: usize,
    /// Time by which every run must end; a run that would end later is not started.
    pub(crate) deadline: Option<Instant>,
    /// Time after the deadline at which runs are stopped; none to wait for their end.
    pub(crate) grace: Option<Duration>,
    /// Number of times that an invalid run is repeated.
    pub(crate) reruns: u32,
}

impl JobLimits {
    /// One run after the other, each to its end, and without repetitions.
    pub(crate) const ONE_AT_A_TIME: JobLimits =
        JobLimits { jobs: 1, deadline: None, grace: None, reruns: 0 };
}

/// A job whose run has ended.
pub(crate) struct EndedJob {
    pub(crate) job: Job,
    pub(crate) run: ChildRun,
    pub(crate) record: RunRecord,
    pub(crate) evidence: Evidence,
    /// Whether it was stopped because the budget was used up.
    pub(crate) is_late: bool,
}

/// Makes all jobs in the folder of a night, and further ones from `more` while there is time. Calls
/// `done` after each run. A run that a stop has cut short counts only if it shows a defect, so a
/// command that continues the night makes it again.
pub(crate) fn execute(
    runs: &ChildRuns,
    root: &Path,
    jobs: Vec<Job>,
    limits: JobLimits,
    mut more: impl FnMut() -> Vec<Job>,
    mut done: impl FnMut(EndedJob) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut waiting: VecDeque<Job> = jobs.into();
    let mut pool = Pool::new(runs, limits.jobs);
    pool.grants_overtime = true;
    let stop_at = limits.deadline.zip(limits.grace).map(|(deadline, grace)| deadline + grace);
    let mut overruns = Overruns::default();
    loop {
        let is_quiet = !pool.is_stopped() && pool.running().any(Running::asks_for_quiet);
        while pool.has_free_slot() && !is_quiet {
            if waiting.is_empty() {
                waiting = more().into();
            }
            let Some(job) = next_in_time(&mut waiting, limits) else { break };
            if pool.running().any(|other| job.is_alone || other.job.is_alone) {
                waiting.push_front(job);
                break;
            }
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
        pool.wait(Some(Instant::now() + LOOK_INTERVAL))?;
        while let Some((running, run)) = pool.take_ended(|running| running.job.keeps_order) {
            if !running.job.is_short {
                overruns.add_unlimited(run.took);
            } else if running.stopped.is_none() {
                overruns.add(run.took);
            }
            if run.interrupted && !matches!(run.exit, Exit::Invalid | Exit::NotRecovered) {
                run.remove();
                continue;
            }
            if run.exit == Exit::Invalid && !running.job.is_repetition {
                // At once, while the conditions on the machine are similar.
                waiting = running.job.repetitions(limits.reruns).chain(waiting).collect();
            }
            done(finish(root, running, run))?;
        }
    }
}

fn finish(root: &Path, running: Running, mut run: ChildRun) -> EndedJob {
    let is_cut_off = run.results.is_none();
    // The tracer reports a hang itself only if a single node has spun.
    if let Some(((sentence, time), folder)) = running.hang.clone().zip(run.folder.as_deref())
        && is_cut_off
        && let Err(error) = spin::record_hang(folder, sentence, time)
    {
        platform::output::note(&format!("warning: the hang of a run is not recorded: {error}"));
    }
    if let Some(folder) = run.folder.as_deref().filter(|folder| is_cut_off && has_load(folder))
        && let Ok(recorded) = RecordedRun::read(folder)
        && let Ok(judged) = judging::judge_recorded(folder, &recorded)
    {
        run.exit = judged.results.exit();
        run.results = Some(judged.results);
    }
    let evidence = run.evidence();
    let mut record = RunRecord::new(root, &running.job, running.started, &run, &evidence);
    if running.stopped.is_some() && is_cut_off {
        let reason = match running.is_late {
            true => "when the budget and its --grace were used up",
            false => "far longer than other runs take",
        };
        record.summary = format!(
            "it was stopped after {} s, {reason}. See {}",
            run.took.as_secs(),
            running.out.display()
        );
    }
    EndedJob { job: running.job, run, record, evidence, is_late: running.is_late }
}

impl Job {
    /// A first run in real time, or one that may take as long.
    pub(crate) fn new(name: &str, spec: RunSpec, seed: u64, slot: String) -> Job {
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

    /// The same run several times, each in a folder of its own.
    fn repetitions(&self, times: u32) -> impl Iterator<Item = Job> {
        (1..=times).map(|number| {
            let slot = format!("{}-again-{number}", self.slot);
            Job { is_repetition: true, slot, ..self.clone() }
        })
    }
}

/// The next job that would end before the deadline; without a deadline, the next job.
fn next_in_time(waiting: &mut VecDeque<Job>, limits: JobLimits) -> Option<Job> {
    let Some(deadline) = limits.deadline else { return waiting.pop_front() };
    let position = waiting.iter().position(|job| ends_by(&job.spec, job.is_short, deadline))?;
    waiting.remove(position)
}

/// Whether a run that starts now is expected to end in time. See [`Job::is_short`].
pub(crate) fn ends_by(spec: &RunSpec, is_short: bool, deadline: Instant) -> bool {
    Instant::now() + if is_short { SHORT_RUN } else { expected(spec) } <= deadline
}

impl EndedJob {
    /// The time that it has taken from a night. A sealed run may have been paused for real runs.
    pub(crate) fn cost(&self) -> Duration {
        if self.job.spec.is_sealed() { self.run.took.min(self.run.cpu) } else { self.run.took }
    }
}

/// Expected duration of a run in real time.
pub(crate) fn expected(spec: &RunSpec) -> Duration {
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
