//! A pool of child runs: starts a limited number at a time, and returns each with its results.
//!
//! A stop signal is passed on to all runs, and the pool has no room afterwards. Runs that are left
//! when the pool is dropped are killed.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::Signal;
use report::recorded_run;
use report::results::Results;

use super::child_runs::{ChildRuns, WaitEnd, code, pass_on};
use super::node_logs;
use super::outcome::{Faults, Outcome};

/// For each job, the number of runs that may be started while an earlier one has not been returned.
const AHEAD_MAX: usize = 4;
const STDERR: &str = "stderr.txt";

/// A run to make.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) arguments: Vec<OsString>,
    pub(crate) output: Output,
}

/// The destination of a run's stdout and stderr.
#[derive(Debug)]
pub(crate) enum Output {
    /// Those of this process, at once.
    Shown,
    /// Those of this process, when the pool returns the run.
    Held,
    /// Files in this folder, which is created and also gets the results of the run.
    Folder(PathBuf),
    /// The same for another subcommand than a run, which has no results.
    Files(PathBuf),
}

impl Request {
    /// The run of a scenario file, with all its files in the folder `out`.
    pub(crate) fn scenario(path: &Path, out: &Path) -> Request {
        let arguments = vec!["--scenario".into(), path.into()];
        Request { arguments, output: Output::Folder(out.to_owned()) }
    }
}

/// A run that has ended.
#[derive(Debug)]
pub(crate) struct ChildRun {
    pub(crate) exit_code: i32,
    /// The folder of [`Output::Folder`].
    out: Option<PathBuf>,
    /// The folder that the run created in `out`.
    pub(crate) folder: Option<PathBuf>,
    /// The results in `folder`.
    pub(crate) results: Option<Results>,
    /// Whether this process was asked to stop meanwhile.
    pub(crate) interrupted: bool,
    pub(crate) took: Duration,
}

impl ChildRun {
    pub(crate) fn outcome(&self, faults: Faults) -> Outcome {
        Outcome::new(self.exit_code, self.results.as_ref(), faults)
    }

    /// The last lines that the run wrote to stderr, if they went to a folder.
    pub(crate) fn stderr_tail(&self, lines: usize) -> String {
        self.out.as_ref().map(|out| node_logs::tail(&out.join(STDERR), lines)).unwrap_or_default()
    }

    /// Deletes all files of the run.
    pub(crate) fn remove(&self) {
        if let Some(out) = &self.out {
            // The user may delete what cannot be deleted here.
            let _ = std::fs::remove_dir_all(out);
        }
    }
}

/// A run that was started and not yet returned.
struct Started<T> {
    tag: T,
    child: Child,
    out: Option<PathBuf>,
    /// Its stdout and stderr, for [`Output::Held`].
    held: Option<(File, File)>,
    began: Instant,
    interrupted: bool,
    /// Its status and duration, once it has ended.
    end: Option<(ExitStatus, Duration)>,
}

/// Child runs, each with a tag of the caller.
pub(crate) struct Pool<'a, T> {
    runs: &'a ChildRuns,
    jobs: usize,
    /// In the order of their starts.
    started: VecDeque<Started<T>>,
    is_stopped: bool,
}

impl<'a, T> Pool<'a, T> {
    /// A pool for this number of concurrent runs.
    pub(crate) fn new(runs: &'a ChildRuns, jobs: usize) -> Pool<'a, T> {
        Pool { runs, jobs, started: VecDeque::new(), is_stopped: false }
    }

    /// Whether this process was asked to stop.
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped
    }

    /// Whether every run that was started has been returned.
    pub(crate) fn is_empty(&self) -> bool {
        self.started.is_empty()
    }

    /// Whether another run should be started.
    pub(crate) fn has_room(&self) -> bool {
        !self.is_stopped
            && self.running().count() < self.jobs
            && self.started.len() < self.jobs * AHEAD_MAX
    }

    /// The tags of the runs that have not ended.
    pub(crate) fn running(&self) -> impl Iterator<Item = &T> {
        self.started.iter().filter(|run| run.end.is_none()).map(|run| &run.tag)
    }

    pub(crate) fn start(&mut self, tag: T, request: Request) -> io::Result<()> {
        let Request { mut arguments, output } = request;
        let mut out = None;
        let mut held = None;
        let files: Option<(Stdio, Stdio)> = match output {
            Output::Shown => None,
            Output::Held => {
                let file = || memfd_create("output", MFdFlags::MFD_CLOEXEC).map(File::from);
                let (stdout, stderr) = held.insert((file()?, file()?));
                Some((stdout.try_clone()?.into(), stderr.try_clone()?.into()))
            }
            Output::Folder(ref folder) | Output::Files(ref folder) => {
                let folder = &*out.insert(folder.clone());
                std::fs::create_dir_all(folder)?;
                if matches!(output, Output::Folder(_)) {
                    arguments.extend(["--out".into(), folder.into()]);
                }
                let file = |name| File::create(folder.join(name));
                Some((file("stdout.txt")?.into(), file(STDERR)?.into()))
            }
        };
        let child = self.runs.start(arguments, files)?;
        let began = Instant::now();
        let run = Started { tag, child, out, held, began, interrupted: false, end: None };
        self.started.push_back(run);
        Ok(())
    }

    /// Makes one run in an empty pool, and waits for its end.
    pub(crate) fn one(&mut self, tag: T, request: Request) -> io::Result<ChildRun> {
        self.start(tag, request)?;
        let (_, run) = self.next_in_order(|| Ok(None))?.expect("a run was started");
        Ok(run)
    }

    /// Waits for the run that was started first, and fills the pool from `requests` meanwhile. So the
    /// caller sees the same runs in the same order with any number of jobs. None if no run is left.
    pub(crate) fn next_in_order(
        &mut self,
        mut requests: impl FnMut() -> io::Result<Option<(T, Request)>>,
    ) -> io::Result<Option<(T, ChildRun)>> {
        loop {
            if let Some(run) = self.take(0) {
                return Ok(Some(run));
            }
            while self.has_room()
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

    /// Returns any run that has ended, without waiting.
    pub(crate) fn take_ended(&mut self) -> Option<(T, ChildRun)> {
        self.take(self.started.iter().position(|run| run.end.is_some())?)
    }

    /// Waits until a run may have ended, a stop signal has arrived, or the deadline has passed.
    pub(crate) fn wait(&mut self, deadline: Option<Instant>) -> io::Result<()> {
        if let WaitEnd::Stop(signal) = self.runs.wait_until(deadline)? {
            self.is_stopped = true;
            for run in self.started.iter_mut().filter(|run| run.end.is_none()) {
                run.interrupted = true;
            }
            self.signal(signal);
        }
        for run in self.started.iter_mut().filter(|run| run.end.is_none()) {
            run.end = run.child.try_wait()?.map(|status| (status, run.began.elapsed()));
        }
        Ok(())
    }

    /// Sends a signal to the runs that have not ended.
    pub(crate) fn signal(&self, signal: Signal) {
        for run in self.started.iter().filter(|run| run.end.is_none()) {
            pass_on(&run.child, signal);
        }
    }

    /// Sends each run that has not ended the signal that `choose` gives for its tag and its age.
    pub(crate) fn signal_each(&mut self, choose: impl Fn(&mut T, Duration) -> Option<Signal>) {
        for run in self.started.iter_mut().filter(|run| run.end.is_none()) {
            if let Some(signal) = choose(&mut run.tag, run.began.elapsed()) {
                pass_on(&run.child, signal);
            }
        }
    }

    /// Ends the runs that were not returned with this signal, and deletes their files.
    pub(crate) fn cancel(&mut self, signal: Signal) -> io::Result<()> {
        // Stopped runs are healing their faults, which a second signal would cut short.
        if !self.is_stopped {
            self.signal(signal);
        }
        while let Some((_, run)) = self.next_in_order(|| Ok(None))? {
            run.remove();
        }
        Ok(())
    }

    /// Removes the run at this position, if it has ended.
    fn take(&mut self, position: usize) -> Option<(T, ChildRun)> {
        let (status, took) = self.started.get(position)?.end?;
        let Started { tag, out, held, interrupted, .. } = self.started.remove(position)?;
        if let Some((mut stdout, mut stderr)) = held {
            // A reader that has gone does not change the verdict.
            let _ = stderr.rewind().and_then(|()| io::copy(&mut stderr, &mut io::stderr()));
            let _ = stdout.rewind().and_then(|()| io::copy(&mut stdout, &mut io::stdout()));
        }
        let folder = out.as_ref().and_then(|out| std::fs::canonicalize(out.join("latest")).ok());
        let results = folder.as_ref().and_then(|folder| recorded_run::results(folder).ok());
        Some((tag, ChildRun { exit_code: code(status), out, folder, results, interrupted, took }))
    }
}

impl<T> Drop for Pool<'_, T> {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
    }
}

/// Creates a folder, without the files that an earlier command left there.
pub(crate) fn empty_folder(folder: &Path) -> io::Result<()> {
    let removed = if folder.exists() { std::fs::remove_dir_all(folder) } else { Ok(()) };
    removed.and_then(|()| std::fs::create_dir_all(folder)).map_err(|error| {
        io::Error::new(error.kind(), format!("empty {}: {error}", folder.display()))
    })
}

/// Number of cores that this process may use.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
