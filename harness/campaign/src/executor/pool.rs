//! A pool of child runs: starts a limited number at a time, and returns each with its results.
//!
//! A stop signal is forwarded to all runs, and the pool starts no run afterwards. Runs that are
//! left when the pool is dropped are killed.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::Signal;
use report::checklist::{CONTROL, LIMITS};
use report::exit_code::Exit;
use report::results::Results;
use runner::failure::Failure;
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::logs::node_logs;
use runner::run::records::own_files;
use runner::run::spec::Repeat;
use runner::scenario;

use super::child_runs::{ChildRuns, WaitEnd, exit, pass_on};
use super::file_tree::remove_file;

/// Maximum number of runs per job slot that are started but not yet returned. Limits how far the
/// pool runs ahead of a slow run whose result must come first.
const UNRETURNED_PER_JOB_MAX: usize = 4;
pub(super) const STDOUT: &str = "stdout.txt";
pub(super) const STDERR: &str = "stderr.txt";
/// Number of lines from the end of stderr that are quoted for a run without results.
const STDERR_LINES: usize = 12;
/// The name of the symbolic link that a run creates in its `--out` folder, and that points to the
/// run's own folder.
pub(crate) const LATEST: &str = "latest";
/// The file that a run creates in its `--out` folder while its cluster needs extra time, to ask
/// that other runs pause.
pub(super) const OVERTIME: &str = "overtime";

/// Describes a run for a [`Pool`] to start.
#[derive(Debug)]
pub enum Request {
    /// A run with the options `spec`. Its results, stdout and stderr go into the folder `out`,
    /// which is created.
    InFolder { spec: Box<RunSpec>, out: PathBuf },
    /// A run that writes to the stdout and stderr of this process. With `is_held`, that output is
    /// buffered until the pool returns the run.
    Shown { spec: Box<RunSpec>, is_held: bool },
}

impl Request {
    pub fn new(spec: RunSpec, out: &Path) -> Request {
        Request::InFolder { spec: Box::new(spec), out: out.to_owned() }
    }

    /// A run that has only the steps of `spec` as its faults. Deletes earlier runs in `out`.
    pub fn of_steps(spec: &RunSpec, out: &Path) -> io::Result<Request> {
        own_files::delete_recorded_files(out).map_err(io_error)?;
        Ok(Request::new(spec.clone().faults("none"), out))
    }
}

/// Deletes earlier runs in the folder `out`, and writes `spec` there as a scenario file, so that a command can
/// name the run. Returns the options that run this file.
pub(crate) fn through_scenario(spec: &RunSpec, about: String, out: &Path) -> io::Result<RunSpec> {
    let created = own_files::delete_recorded_files(out)
        .and_then(|()| own_files::create(out, &[scenario::FILE]));
    created.map_err(io_error)?;
    let text = spec.to_scenario(about).text();
    let path =
        own_files::write(&out.join(scenario::FILE), text.as_bytes()).map_err(io::Error::other)?;
    let mut from_file = RunSpec::from_scenario(path).map_err(io::Error::other)?;
    from_file.observe.clone_from(&spec.observe);
    from_file.near.clone_from(&spec.near);
    Ok(from_file)
}

fn io_error(error: anyhow::Error) -> io::Error {
    io::Error::other(format!("{error:#}"))
}

/// A run in a child process that has exited, with its results.
pub struct ChildRun {
    pub exit: Exit,
    /// The `out` folder of a [`Request::InFolder`]; `None` for other requests.
    pub(super) out: Option<PathBuf>,
    /// The folder that the run created in `out`.
    pub folder: Option<PathBuf>,
    /// What the run has recorded in `folder`.
    pub recorded: Option<Run>,
    /// Whether this process received a stop signal while the run was going.
    pub interrupted: bool,
    began_at: jiff::Timestamp,
    pub took: Duration,
    /// The CPU time of all processes of the run.
    pub cpu: Duration,
}

impl ChildRun {
    /// The run that a process has left in `out`. The exit code is that of its results, if it has any.
    pub(super) fn from_output_folder(out: Option<PathBuf>) -> ChildRun {
        let folder = out.as_ref().and_then(|out| std::fs::canonicalize(out.join(LATEST)).ok());
        let recorded = folder.as_ref().and_then(|folder| Run::read(folder).ok());
        let results = recorded.as_ref().and_then(|run| run.results.as_ref());
        ChildRun {
            exit: results.map_or(Exit::Abandoned, Results::exit),
            interrupted: false,
            out,
            folder,
            recorded,
            began_at: jiff::Timestamp::now(),
            took: Duration::ZERO,
            cpu: Duration::ZERO,
        }
    }

    /// `None` if the run ended before its checks.
    pub fn results(&self) -> Option<&Results> {
        self.recorded.as_ref()?.results.as_ref()
    }

    /// The failures that the run has recorded.
    pub fn failures(&self) -> &[Failure] {
        self.recorded.as_ref().map_or(&[], Run::failures)
    }

    /// How long a real run took from its launch until its nodes served and its clients were
    /// connected.
    pub(crate) fn start_of_cluster(&self) -> Option<Duration> {
        let serving = i128::from(self.results()?.facts.began_at?);
        Some(Duration::from_nanos((serving - self.began_at.as_nanosecond()).try_into().ok()?))
    }

    /// The exit status with which the run counts for the calling command. Exit code 0 without
    /// matching results counts as a failure of the harness.
    pub fn verdict(&self) -> Exit {
        if self.exit == Exit::Valid && !self.has_results() {
            Exit::HarnessFailure
        } else {
            self.exit
        }
    }

    /// Whether the run wrote results, and they agree with the exit code of its process.
    pub(super) fn has_results(&self) -> bool {
        self.results().is_some_and(|results| results.exit() == self.exit)
    }

    /// The run, provided that it wrote results. Otherwise fails with [`NoResultsError`], which quotes the end of
    /// the run's stderr.
    pub(crate) fn with_results(&self) -> anyhow::Result<&Run> {
        let checked = self.recorded.as_ref().filter(|run| run.results.is_some());
        checked.ok_or_else(|| self.no_results_error().into())
    }

    /// The error for a command that cannot continue because this run left no results.
    pub fn no_results_error(&self) -> NoResultsError {
        NoResultsError {
            exit: self.exit,
            out: self.out.clone().unwrap_or_default(),
            stderr: self.stderr_tail(STDERR_LINES),
        }
    }

    /// The last lines that the run wrote to stderr, if they went to a folder.
    pub(crate) fn stderr_tail(&self, lines: usize) -> String {
        self.out.as_ref().map(|out| node_logs::tail(&out.join(STDERR), lines)).unwrap_or_default()
    }

    /// Deletes all files of the run.
    pub fn remove(&self) {
        if let Some(out) = &self.out {
            // The user may delete what cannot be deleted here.
            let _ = own_files::delete_recorded_files(out);
        }
    }
}

/// The error that a run which a command depends on ended without results. If the run's options were
/// refused, the command reports bad usage.
#[derive(Debug, thiserror::Error)]
#[error("the run in {} ended without results, with code {}:\n{stderr}", out.display(), exit.code())]
pub struct NoResultsError {
    pub exit: Exit,
    out: PathBuf,
    /// The last lines of the run's stderr.
    pub stderr: String,
}

/// A run that a [`Pool`] has started and not yet returned to its caller.
struct StartedRun<T> {
    tag: T,
    child: Child,
    out: Option<PathBuf>,
    /// The buffers for the run's output, if the output is held back until the run is returned.
    held: Option<Streams>,
    began: Instant,
    interrupted: bool,
    end: Option<ChildEnd>,
}

#[derive(Clone, Copy)]
struct ChildEnd {
    status: ExitStatus,
    took: Duration,
    cpu: Duration,
}

/// The in-memory files that buffer the stdout and stderr of a run.
struct Streams {
    stdout: File,
    stderr: File,
}

/// Executes a limited number of child runs at a time. Each run carries a tag of type `T`, by which
/// the caller recognises it.
pub struct Pool<'a, T> {
    runs: &'a ChildRuns,
    jobs: usize,
    /// Whether a real run whose cluster misses a time limit gets extra time, since a busy machine
    /// may be the cause.
    pub(super) grants_overtime: bool,
    /// The runs that have not been returned yet, in the order in which they were started.
    started: VecDeque<StartedRun<T>>,
}

impl<'a, T> Pool<'a, T> {
    /// Creates a pool that executes up to `jobs` runs at a time.
    pub fn new(runs: &'a ChildRuns, jobs: usize) -> Pool<'a, T> {
        Pool { runs, jobs, grants_overtime: false, started: VecDeque::new() }
    }

    /// Whether this process has received a stop signal, such as Ctrl-C.
    pub fn is_stopped(&self) -> bool {
        self.runs.is_stopped()
    }

    /// Whether every run that was started has been returned.
    pub fn is_empty(&self) -> bool {
        self.started.is_empty()
    }

    /// The number of runs that were started and have not been returned.
    pub(super) fn outstanding_count(&self) -> usize {
        self.started.len()
    }

    /// Whether the pool has room for another run, and has not been asked to stop.
    pub(crate) fn has_free_slot(&self) -> bool {
        !self.is_stopped()
            && self.running().count() < self.jobs
            && self.started.len() < self.jobs * UNRETURNED_PER_JOB_MAX
    }

    /// The tags of the runs that have not ended.
    pub fn running(&self) -> impl Iterator<Item = &T> {
        self.started.iter().filter(|run| run.end.is_none()).map(|run| &run.tag)
    }

    pub fn start(&mut self, tag: T, request: Request) -> io::Result<()> {
        let mut folder = None;
        let mut held = None;
        let child = match request {
            Request::InFolder { mut spec, out } => {
                // The caller may delete its scenario file, as `shrink` does with its candidates.
                let command = spec.shell_command().ok().filter(|_| spec.scenario.is_none());
                spec.repeat = command.map_or(Repeat::Scenario, Repeat::Command);
                spec.out.clone_from(&out);
                let names =
                    [STDOUT, STDERR, LATEST, OVERTIME, runner::run::records::KEPT_FILES_POOL];
                own_files::create(&out, &names).map_err(io_error)?;
                // A run that was killed may have left these files.
                for name in [LATEST, OVERTIME] {
                    remove_file(&out.join(name)).map_err(io::Error::other)?;
                }
                let stdout = own_files::create_output(&out.join(STDOUT))?;
                let stderr = own_files::create_output(&out.join(STDERR))?;
                let overtime = std::path::absolute(out.join(OVERTIME))?;
                folder = Some(out);
                self.runs.start(
                    &spec,
                    Some((stdout.into(), stderr.into())),
                    self.grants_overtime.then_some(overtime),
                    &[CONTROL, LIMITS].join(","),
                )?
            }
            Request::Shown { spec, is_held } => {
                let mut output = None;
                if is_held {
                    let file = || memfd_create("output", MFdFlags::MFD_CLOEXEC).map(File::from);
                    let streams = held.insert(Streams { stdout: file()?, stderr: file()? });
                    output = Some((
                        streams.stdout.try_clone()?.into(),
                        streams.stderr.try_clone()?.into(),
                    ));
                }
                self.runs.start(&spec, output, None, CONTROL)?
            }
        };
        let began = Instant::now();
        let run =
            StartedRun { tag, child, out: folder, held, began, interrupted: false, end: None };
        self.started.push_back(run);
        Ok(())
    }

    /// Executes one run and waits for its end. The pool must be empty. Returns `None` if this
    /// process was asked to stop.
    pub fn one(&mut self, tag: T, request: Request) -> io::Result<Option<ChildRun>> {
        let mut waiting = Some((tag, request));
        let ended = self.next_in_order(|| Ok(waiting.take()))?;
        Ok(ended.map(|(_, run)| run).filter(|run| !run.interrupted))
    }

    /// Like [`Pool::one`], but also returns a run that the user has stopped, and kills the run once `limit`
    /// has passed. Returns `None` if this process was asked to stop earlier.
    pub(crate) fn one_within(
        &mut self,
        tag: T,
        request: Request,
        limit: Duration,
    ) -> io::Result<Option<ChildRun>> {
        if self.is_stopped() {
            return Ok(None);
        }
        self.start(tag, request)?;
        let mut deadline = Some(Instant::now() + limit);
        loop {
            self.wait(deadline)?;
            if let Some((_, run)) = self.take(0) {
                return Ok(Some(run));
            }
            if deadline.take_if(|deadline| *deadline <= Instant::now()).is_some() {
                self.signal(Signal::SIGKILL);
            }
        }
    }

    /// Waits for the oldest run in the pool, and meanwhile fills free slots from `requests`. So the
    /// caller sees the same runs in the same order with any number of jobs. Returns `None` if no
    /// run is left.
    pub fn next_in_order(
        &mut self,
        mut requests: impl FnMut() -> io::Result<Option<(T, Request)>>,
    ) -> io::Result<Option<(T, ChildRun)>> {
        loop {
            if let Some(run) = self.take(0) {
                return Ok(Some(run));
            }
            while self.has_free_slot()
                && let Some((tag, request)) = requests()?
            {
                self.start(tag, request)?;
            }
            if self.is_empty() {
                return Ok(None);
            }
            self.wait(None)?;
        }
    }

    /// Returns a run that has ended, without waiting. A run whose tag satisfies `keeps_order` is
    /// returned only after all runs that started before it.
    pub fn take_ended(&mut self, keeps_order: fn(&T) -> bool) -> Option<(T, ChildRun)> {
        let position = self.started.iter().position(|run| run.end.is_some())?;
        self.take(if keeps_order(&self.started[position].tag) { 0 } else { position })
    }

    /// Waits until a run may have ended, a stop signal has arrived, or the deadline has passed.
    pub fn wait(&mut self, deadline: Option<Instant>) -> io::Result<()> {
        let mut kill_at = self.runs.kill_at.get();
        if kill_at.take_if(|time| *time <= Instant::now()).is_some() {
            self.signal(Signal::SIGKILL);
        }
        if self.runs.wait_until(deadline.into_iter().chain(kill_at).min())? == WaitEnd::Stop {
            for run in self.started.iter_mut().filter(|run| run.end.is_none()) {
                run.interrupted = true;
            }
            self.signal(Signal::SIGTERM);
        }
        for run in self.started.iter_mut().filter(|run| run.end.is_none()) {
            // The kernel adds the CPU time of a child when the child is reaped.
            let before = runner::host::cpu_time();
            run.end = run.child.try_wait()?.map(|status| ChildEnd {
                status,
                took: run.began.elapsed(),
                cpu: runner::host::cpu_time().saturating_sub(before),
            });
        }
        Ok(())
    }

    /// Sends a signal to the runs that have not ended.
    pub fn signal(&self, signal: Signal) {
        for run in self.started.iter().filter(|run| run.end.is_none()) {
            pass_on(&run.child, signal);
        }
    }

    /// The runs that have not ended, with their processes.
    pub(super) fn processes(&mut self) -> impl Iterator<Item = (&mut T, &Child)> {
        self.started
            .iter_mut()
            .filter(|run| run.end.is_none())
            .map(|run| (&mut run.tag, &run.child))
    }

    /// Sends `signal` to all runs that have not been returned, waits for them, and deletes their
    /// files.
    pub fn cancel(&mut self, signal: Signal) -> io::Result<()> {
        // Stopped runs are healing their faults, which a second signal would cut short.
        if !self.is_stopped() {
            self.signal(signal);
        }
        while let Some((_, run)) = self.next_in_order(|| Ok(None))? {
            // The processes of a run that was just killed may still be writing files.
            run.folder.iter().for_each(|folder| drop(std::fs::remove_dir_all(folder)));
            run.remove();
        }
        Ok(())
    }

    /// Removes and returns the run at `position` in `started`, if that run has ended. Prints its
    /// buffered output.
    fn take(&mut self, position: usize) -> Option<(T, ChildRun)> {
        let ChildEnd { status, took, cpu } = self.started.get(position)?.end?;
        let StartedRun { tag, out, held, interrupted, began, .. } =
            self.started.remove(position)?;
        let began_at = jiff::Timestamp::now() - began.elapsed();
        if let Some(Streams { mut stdout, mut stderr }) = held {
            // A reader that has gone does not change the verdict.
            let _ = stderr.rewind().and_then(|()| io::copy(&mut stderr, &mut io::stderr()));
            let _ = stdout.rewind().and_then(|()| io::copy(&mut stdout, &mut io::stdout()));
        }
        let left = ChildRun::from_output_folder(out);
        // A file without a checksum counts as unchanged.
        left.out.iter().chain(&left.folder).for_each(|it| drop(own_files::record_contents(it)));
        Some((tag, ChildRun { exit: exit(status), interrupted, began_at, took, cpu, ..left }))
    }
}

impl<T> Drop for Pool<'_, T> {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
    }
}

/// Number of cores that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The signal that cancels a run with `spec`. A real run gets SIGTERM, because it must heal its
/// faults; a simulated run can be killed.
pub(crate) fn cancel_signal(spec: &RunSpec) -> Signal {
    if spec.is_simulated() { Signal::SIGKILL } else { Signal::SIGTERM }
}
