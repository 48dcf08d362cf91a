//! Makes the runs of a night: several at the same time, until all are done or the time is up.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use platform::output;
use report::exit_code::Exit;

use super::child_runs::ChildRuns;
use super::folder::{RUNS, now};
use super::overruns::Overruns;
use super::pool::{ChildRun, Pool, Request};
use super::run_record::RunRecord;
use crate::failure::Evidence;
use crate::run::RunSpec;

/// Duration of a run besides its time limit: start, last operations, judging.
pub(crate) const OVERHEAD: Duration = Duration::from_secs(12);
/// Whole duration of a short sealed run.
const SHORT_RUN: Duration = Duration::from_secs(3);
/// Time between two looks for short runs that take too long.
const OVERRUN_INTERVAL: Duration = Duration::from_secs(1);

/// A signal for the runs that outlast the deadline.
#[derive(Clone, Copy)]
struct LateSignal {
    /// Its time after the deadline.
    grace_periods: u32,
    signal: Signal,
    is_for_real_runs: bool,
}

/// After the first signal a run heals its faults, waits for the recovery and judges its history. The
/// second one ends a sealed world at once, which then tells whether a node spins.
const LATE_SIGNALS: [LateSignal; 3] = [
    LateSignal { grace_periods: 1, signal: Signal::SIGTERM, is_for_real_runs: true },
    LateSignal { grace_periods: 3, signal: Signal::SIGTERM, is_for_real_runs: false },
    LateSignal { grace_periods: 4, signal: Signal::SIGKILL, is_for_real_runs: true },
];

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
}

/// The limits of a night.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Number of concurrent runs.
    pub(crate) jobs: usize,
    /// Time by which every run must end; a run that would end later is not started.
    pub(crate) deadline: Option<Instant>,
    /// Time after the deadline at which runs are stopped; none to wait for their end.
    pub(crate) grace: Option<Duration>,
    /// Number of times that an invalid run is repeated.
    pub(crate) reruns: u32,
}

impl Limits {
    /// One run after the other, each to its end, and without repetitions.
    pub(crate) const ONE_AT_A_TIME: Limits =
        Limits { jobs: 1, deadline: None, grace: None, reruns: 0 };

    fn time_of(&self, late: &LateSignal) -> Option<Instant> {
        Some(self.deadline? + self.grace? * late.grace_periods)
    }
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

struct Running {
    job: Job,
    out: PathBuf,
    started: String,
    /// Number of signals that it got because it took too long.
    signals: usize,
    /// Whether it got one because the budget was used up.
    is_late: bool,
}

/// Makes all jobs in the folder of a night, and further ones from `more` while there is time. Calls
/// `done` after each run. A run that a stop has cut short counts only if it shows a defect, so a
/// command that continues the night makes it again.
pub(crate) fn execute(
    runs: &ChildRuns,
    root: &Path,
    jobs: Vec<Job>,
    limits: Limits,
    mut more: impl FnMut() -> Vec<Job>,
    mut done: impl FnMut(EndedJob) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut waiting: VecDeque<Job> = jobs.into();
    let mut pool = Pool::new(runs, limits.jobs);
    let mut late_signals = LATE_SIGNALS.iter().peekable();
    let mut overruns = Overruns::default();
    loop {
        while pool.has_free_slot() {
            if waiting.is_empty() && limits.deadline.is_some() {
                waiting = more().into();
            }
            let Some(job) = next_in_time(&mut waiting, limits) else { break };
            start(&mut pool, root, job)?;
        }
        if pool.is_empty() {
            return Ok(());
        }
        let is_due =
            |late: &&LateSignal| limits.time_of(late).is_some_and(|time| time <= Instant::now());
        if let Some(late) = late_signals.next_if(is_due) {
            signal_late_runs(&mut pool, *late);
        }
        pool.signal_each(|running, age| {
            let signal = overruns.signal(age, running.signals);
            signal.filter(|_| running.job.is_short).inspect(|_| running.signals += 1)
        });
        let has_short_run = pool.running().any(|running| running.job.is_short);
        // `more` may hold a run back until the machine has room.
        let may_get_more = pool.has_free_slot() && waiting.is_empty() && limits.deadline.is_some();
        let next_look = (has_short_run || may_get_more).then(|| Instant::now() + OVERRUN_INTERVAL);
        let next_signal = late_signals.peek().and_then(|late| limits.time_of(late));
        pool.wait(next_signal.into_iter().chain(next_look).min())?;
        while let Some((running, run)) = pool.take_ended() {
            if !running.job.is_short {
                overruns.add_unlimited(run.took);
            } else if running.signals == 0 {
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

fn start(pool: &mut Pool<'_, Running>, root: &Path, job: Job) -> io::Result<()> {
    let out = root.join(RUNS).join(&job.slot);
    let request = Request::new(job.spec.clone(), &out);
    pool.start(Running { job, out, started: now(), signals: 0, is_late: false }, request)
}

fn signal_late_runs(pool: &mut Pool<'_, Running>, late: LateSignal) {
    pool.signal_each(|Running { job, is_late, .. }, _| {
        (late.is_for_real_runs || job.spec.is_sealed()).then(|| {
            *is_late = true;
            let name = format!("{}, seed {}", job.name, job.seed);
            output::note(&format!(
                "the budget is used up: sending {} to the run {name}",
                late.signal
            ));
            late.signal
        })
    });
}

fn finish(root: &Path, running: Running, run: ChildRun) -> EndedJob {
    let evidence = run.evidence();
    let mut record = RunRecord::new(root, &running.job, running.started, &run, &evidence);
    if (running.signals > 0 || running.is_late) && run.results.is_none() {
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
        Job { name: name.to_owned(), spec, seed, slot, is_repetition: false, is_short: false }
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
fn next_in_time(waiting: &mut VecDeque<Job>, limits: Limits) -> Option<Job> {
    let Some(deadline) = limits.deadline else { return waiting.pop_front() };
    let position = waiting.iter().position(|job| ends_by(&job.spec, job.is_short, deadline))?;
    waiting.remove(position)
}

/// Whether a run that starts now is expected to end in time. See [`Job::is_short`].
pub(crate) fn ends_by(spec: &RunSpec, is_short: bool, deadline: Instant) -> bool {
    Instant::now() + if is_short { SHORT_RUN } else { expected(spec) } <= deadline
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
        let limits = Limits { deadline, ..Limits::ONE_AT_A_TIME };
        assert_eq!(next_in_time(&mut waiting, limits).unwrap().slot, "20s");
        assert!(next_in_time(&mut waiting, limits).is_none());
        assert_eq!(next_in_time(&mut waiting, Limits::ONE_AT_A_TIME).unwrap().slot, "90s");
    }

    #[test]
    fn repetitions_have_the_same_seed_and_a_folder_of_their_own() {
        let repetitions: Vec<Job> = job(5).repetitions(2).collect();
        let slots: Vec<&str> = repetitions.iter().map(|job| job.slot.as_str()).collect();
        assert_eq!(slots, ["5s-again-1", "5s-again-2"]);
        assert!(repetitions[0].is_repetition && repetitions[0].seed == 1);
    }
}
