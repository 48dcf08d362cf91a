//! Makes the runs: several at the same time, until all are done or the time is up.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use platform::output;
use report::{exit_code, words};

use super::outcome::{Ended, outcome};
use super::overruns::Overruns;
use super::record::{Case, RunRecord, ending};
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;
use crate::run::pool::{ChildRun, Output, Pool, Request};

/// Duration of a run besides its time limit: start, last operations, judging.
const OVERHEAD: Duration = Duration::from_secs(12);
/// Whole duration of a sealed run of a search.
const SEALED_SEARCH_RUN: Duration = Duration::from_secs(3);
/// Signals for a late run, each with its time after the deadline in grace periods. Between them the
/// run has time to heal its faults, to wait for the recovery and to judge its history.
const LATE_SIGNALS: [(u32, Signal); 2] = [(1, Signal::SIGTERM), (4, Signal::SIGKILL)];
/// Time between two looks for sealed runs of a search that take too long.
const OVERRUN_INTERVAL: Duration = Duration::from_secs(1);
/// Most lines and bytes of the end of stderr that are kept for a run without results.
const STDERR_LINES: usize = 3;
const STDERR_BYTES: usize = 2_000;

/// A run to make.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    pub(crate) case: Case,
    pub(crate) seed: u64,
    pub(crate) repetition: bool,
    /// The name of its folder in `runs`.
    pub(crate) slot: String,
}

/// The limits of a suite.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Number of concurrent runs.
    pub(crate) side_by_side: usize,
    /// Time by which every run must end; a run that would end later is not started.
    pub(crate) deadline: Option<Instant>,
    /// Time after the deadline at which runs are stopped; none to wait for their end.
    pub(crate) grace: Option<Duration>,
    /// Number of times that an invalid run is repeated.
    pub(crate) reruns: u32,
    /// Whether these are the many runs of a search, which tells of them itself, and whose sealed
    /// runs take a few seconds.
    pub(crate) is_search: bool,
    /// Whether a run that a stop has cut short counts only if it is invalid, because a scheduler will
    /// run the command again.
    pub(crate) is_shard: bool,
}

impl Limits {
    /// One run after the other, each to its end, and without repetitions.
    pub(crate) const ONE_AT_A_TIME: Limits = Limits {
        side_by_side: 1,
        deadline: None,
        grace: None,
        reruns: 0,
        is_search: false,
        is_shard: false,
    };

    fn is_sealed_search(&self, job: &Job) -> bool {
        self.is_search && job.case.option("world") == Some("sealed")
    }

    /// The signals for late runs, in the order of their times.
    fn late_signals(&self) -> impl Iterator<Item = (Instant, Signal)> {
        self.deadline.zip(self.grace).into_iter().flat_map(|(deadline, grace)| {
            LATE_SIGNALS.map(|(periods, signal)| (deadline + grace * periods, signal))
        })
    }
}

struct Running {
    job: Job,
    out: PathBuf,
    started: String,
    /// Number of signals that it got because it took too long.
    signals: usize,
}

/// The end of the runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// All runs were made, or the time was up.
    Finished,
    /// The user stopped the command.
    Stopped,
}

/// Makes all jobs, and further ones from `more` while there is time. Calls `done` after each run.
pub(crate) fn execute(
    runs: &ChildRuns,
    root: &Path,
    jobs: Vec<Job>,
    limits: Limits,
    mut more: impl FnMut() -> Vec<Job>,
    mut done: impl FnMut(RunRecord) -> io::Result<()>,
) -> io::Result<End> {
    let mut waiting: VecDeque<Job> = jobs.into();
    let mut pool = Pool::new(runs, limits.side_by_side);
    let mut late_signals = limits.late_signals().peekable();
    let mut overruns = Overruns::default();
    loop {
        while pool.has_room() {
            if waiting.is_empty() && limits.deadline.is_some() {
                waiting = more().into();
            }
            let Some(job) = next_in_time(&mut waiting, limits) else { break };
            let out = root.join("runs").join(&job.slot);
            let request =
                Request { arguments: job.arguments(), output: Output::Folder(out.clone()) };
            let started = super::command::now();
            pool.start(Running { job, out, started, signals: 0 }, request)?;
        }
        if pool.is_empty() {
            return Ok(if pool.is_stopped() { End::Stopped } else { End::Finished });
        }
        if let Some((_, signal)) = late_signals.next_if(|&(time, _)| time <= Instant::now()) {
            for Running { job, .. } in pool.running() {
                let name = format!("{}, seed {}", job.case.id, job.seed);
                output::note(&format!("the budget is used up: sending {signal} to the run {name}"));
            }
            pool.signal(signal);
        }
        pool.signal_each(|running, age| {
            let signal = overruns.signal(age, running.signals);
            signal
                .filter(|_| limits.is_sealed_search(&running.job))
                .inspect(|_| running.signals += 1)
        });
        let next_look = limits.is_search.then(|| Instant::now() + OVERRUN_INTERVAL);
        pool.wait(late_signals.peek().map(|&(time, _)| time).into_iter().chain(next_look).min())?;
        while let Some((running, run)) = pool.take_ended() {
            if running.signals == 0 && limits.is_sealed_search(&running.job) {
                overruns.add(run.took);
            }
            let is_made_again =
                limits.is_shard && run.interrupted && run.exit_code != exit_code::INVALID;
            if is_made_again || run.exit_code == exit_code::INTERRUPTED_TWICE && pool.is_stopped() {
                continue;
            }
            if run.exit_code == exit_code::INVALID && !running.job.repetition {
                // At once, while the conditions on the machine are similar.
                waiting.extend_front_rev(running.job.repetitions(limits.reruns));
            }
            let record = finish(root, running, run);
            if !limits.is_search {
                tell(&record);
            }
            done(record)?;
        }
    }
}

/// Puts jobs in front of all others, in the given order.
trait ExtendFront {
    fn extend_front_rev(&mut self, jobs: Vec<Job>);
}

impl ExtendFront for VecDeque<Job> {
    fn extend_front_rev(&mut self, jobs: Vec<Job>) {
        for job in jobs.into_iter().rev() {
            self.push_front(job);
        }
    }
}

impl Job {
    /// The arguments of the run, without its folder.
    pub(crate) fn arguments(&self) -> Vec<OsString> {
        let mut words =
            vec![format!("--workload={}", self.case.workload), format!("--seed={}", self.seed)];
        words.extend(self.case.faults_argument());
        words.iter().chain(&self.case.arguments).map(OsString::from).collect()
    }

    /// The same run several times, each in a folder of its own.
    pub(crate) fn repetitions(&self, times: u32) -> Vec<Job> {
        let slot = |number| format!("{}-again-{number}", self.slot);
        (1..=times).map(|it| Job { repetition: true, slot: slot(it), ..self.clone() }).collect()
    }
}

/// The next job that would end before the deadline; without a deadline, the next job.
fn next_in_time(waiting: &mut VecDeque<Job>, limits: Limits) -> Option<Job> {
    let Some(deadline) = limits.deadline else { return waiting.pop_front() };
    let left = deadline.saturating_duration_since(Instant::now());
    let time = |job: &Job| {
        if limits.is_sealed_search(job) { SEALED_SEARCH_RUN } else { expected(&job.case) }
    };
    let position = waiting.iter().position(|job| time(job) <= left)?;
    waiting.remove(position)
}

/// Expected duration of a run of this case.
pub(crate) fn expected(case: &Case) -> Duration {
    let limit = case.option("time-limit").and_then(|text| humantime::parse_duration(text).ok());
    limit.unwrap_or(Duration::from_secs(60)) + OVERHEAD
}

fn finish(
    root: &Path,
    Running { job, out, started, signals }: Running,
    run: ChildRun,
) -> RunRecord {
    let stderr = match signals {
        0 => run.stderr_tail(STDERR_LINES).replace('\n', " "),
        _ => format!(
            "it was stopped after {} s, far longer than other runs take; a node may spin in a loop. See {}",
            run.took.as_secs(),
            out.display()
        ),
    };
    let kept_from = stderr.ceil_char_boundary(stderr.len().saturating_sub(STDERR_BYTES));
    let arguments: Vec<String> =
        job.arguments().iter().map(|word| command_line::quoted(word)).collect();
    let ended = Ended {
        command: command_line::with_arguments(&arguments),
        case: job.case.id,
        seed: job.seed,
        repetition: job.repetition,
        started,
        last_words: stderr[kept_from..].to_owned(),
    };
    outcome(root, &out, run, ended)
}

fn tell(run: &RunRecord) {
    let word = ending(run.exit_code).1;
    let again = if run.repetition { " (again)" } else { "" };
    let took = words::duration((run.seconds * 1e9) as u64);
    let mut line = format!("{word:<15} {}, seed {}{again}, {took}", run.case, run.seed);
    if run.exit_code != exit_code::VALID {
        line.push_str(&format!("\n                {}", run.summary));
    }
    output::note(&line);
}

#[cfg(test)]
mod tests {
    use super::super::record::fixtures::case;
    use super::*;

    fn job(limit: &str) -> Job {
        let mut case = case("register", limit);
        case.arguments = vec![format!("--time-limit={limit}")];
        Job { case, seed: 1, repetition: false, slot: limit.to_owned() }
    }

    #[test]
    fn only_what_ends_in_time_is_started() {
        let mut waiting: VecDeque<Job> = ["90s", "20s", "30s"].map(job).into();
        let deadline = Some(Instant::now() + Duration::from_secs(40));
        let limits = Limits { deadline, ..Limits::ONE_AT_A_TIME };
        assert_eq!(next_in_time(&mut waiting, limits).unwrap().slot, "20s");
        assert!(next_in_time(&mut waiting, limits).is_none());
        assert_eq!(next_in_time(&mut waiting, Limits::ONE_AT_A_TIME).unwrap().slot, "90s");
    }

    #[test]
    fn repetitions_come_next_with_the_same_seed_and_a_folder_of_their_own() {
        let mut waiting: VecDeque<Job> = ["a", "b"].map(job).into();
        waiting.extend_front_rev(job("x").repetitions(2));
        let slots: Vec<&str> = waiting.iter().map(|job| job.slot.as_str()).collect();
        assert_eq!(slots, ["x-again-1", "x-again-2", "a", "b"]);
        assert!(waiting[0].repetition && waiting[0].seed == 1);
    }
}
