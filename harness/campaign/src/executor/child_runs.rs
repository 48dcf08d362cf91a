//! Starts runs as child processes, each with fresh namespaces, and passes requests to stop on
//! to them.
//!
//! Each child has its own process group, so that Ctrl-C reaches only this process, which forwards
//! the signal once. If this process is killed, its children are killed too.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::ptr;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill, sigprocmask};
use nix::sys::time::TimeSpec;
use nix::unistd::Pid;
use platform::stop::{self, Reaction};
use report::exit_code::Exit;
use runner::host;
use runner::run::command_line;
use runner::run::process::overtime;
use runner::run::spec::{RUN_FROM_JSON, RunSpec};

use super::disk_space::DiskGuard;

/// Starts runs as child processes and waits for them. While this value lives, a request to stop lets the command
/// wind down.
pub struct ChildRuns {
    own: PathBuf,
    /// The original signal mask, which is restored in each child.
    before: SigSet,
    /// The number of requests to stop that [`ChildRuns::wait_until`] has reported.
    reported_requests: Cell<u32>,
    _reaction: stop::Scope,
    /// The time at which every pool kills the runs that are still going.
    pub(super) kill_at: Cell<Option<Instant>>,
    pub disk: DiskGuard,
}

/// Why [`ChildRuns::wait_until`] returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitEnd {
    /// A child process may have exited, or the deadline has passed.
    ChildEnded,
    /// This process was asked to stop.
    Stop,
}

impl ChildRuns {
    /// Blocks SIGCHLD, for which [`ChildRuns::wait_until`] waits. Must be called while the process has one thread, so
    /// that later threads inherit the signal mask.
    pub fn prepare() -> io::Result<ChildRuns> {
        let mut before = SigSet::empty();
        sigprocmask(SigmaskHow::SIG_BLOCK, Some(&Signal::SIGCHLD.into()), Some(&mut before))?;
        Ok(ChildRuns {
            own: platform::own_process::own_binary(),
            before,
            reported_requests: Cell::new(0),
            _reaction: stop::react(Reaction::WindDown),
            kill_at: Cell::new(None),
            disk: DiskGuard::default(),
        })
    }

    /// Restores the handling of signals, so that this process can make a run itself.
    pub fn restore_signals(self) -> io::Result<()> {
        Ok(sigprocmask(SigmaskHow::SIG_SETMASK, Some(&self.before), None)?)
    }

    /// Sets the time at which every pool kills its remaining runs. `None` removes the limit.
    pub(crate) fn set_deadline(&self, deadline: Option<Instant>) {
        self.kill_at.set(deadline);
    }

    /// Whether this process has received a stop signal, such as Ctrl-C.
    pub fn is_stopped(&self) -> bool {
        stop::is_requested()
    }

    /// Starts a child process that makes the run `spec`. `output`, if given, receives its
    /// stdout and stderr. The child creates `overtime_file`, if given, while its cluster needs
    /// extra time. `left_to_command` lists the evidence that this command gathers for all its runs.
    pub fn start(
        &self,
        spec: &RunSpec,
        output: Option<(Stdio, Stdio)>,
        overtime_file: Option<PathBuf>,
        left_to_command: &str,
    ) -> io::Result<Child> {
        let mut json = File::from(memfd_create("run", MFdFlags::MFD_CLOEXEC)?);
        json.write_all(&spec.to_json().map_err(io::Error::other)?)?;
        json.rewind()?;
        let mut command = Command::new(&self.own);
        command
            .args([RUN_FROM_JSON.as_ref(), spec.out.as_os_str()])
            .stdin(json)
            .env(command_line::PROGRAM, command_line::program())
            .env(runner::run::prepare::checklist::LEFT_TO_COMMAND, left_to_command)
            .envs(command_line::embedding_env_var())
            .envs(images::images_env_var())
            .envs(overtime_file.map(|file| (overtime::VARIABLE, file)))
            .process_group(0);
        if let Some((stdout, stderr)) = output {
            command.stdout(stdout).stderr(stderr);
        }
        // SAFETY: prctl is async-signal-safe.
        unsafe { command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?)) };
        self.unblock_signals_for(&mut command);
        command.spawn()
    }

    /// Makes `command` start with the original signal mask, so that it receives the signals which
    /// this process blocks.
    pub fn unblock_signals_for(&self, command: &mut Command) {
        let before = self.before;
        // SAFETY: sigprocmask is async-signal-safe.
        unsafe {
            command.pre_exec(move || Ok(sigprocmask(SigmaskHow::SIG_SETMASK, Some(&before), None)?))
        };
    }

    /// Waits until a run may have ended, a signal arrives, or the deadline has passed.
    pub(crate) fn wait_until(&self, deadline: Option<Instant>) -> io::Result<WaitEnd> {
        let _reaction = stop::react(Reaction::PassOn);
        let waited = SigSet::from(Signal::SIGCHLD);
        loop {
            if self.reported_requests.get() < stop::requests() {
                self.reported_requests.update(|reported| reported + 1);
                return Ok(WaitEnd::Stop);
            }
            let left = deadline.map_or(Duration::MAX, |it| it.duration_since(Instant::now()));
            let time = TimeSpec::from(left.min(stop::POLL_INTERVAL));
            // SAFETY: the set and the time are initialized.
            let number =
                unsafe { libc::sigtimedwait(waited.as_ref(), ptr::null_mut(), time.as_ref()) };
            match Errno::result(number) {
                // A run that has ended since a request must count as interrupted.
                _ if self.reported_requests.get() < stop::requests() => {}
                Ok(_) => return Ok(WaitEnd::ChildEnded),
                Err(Errno::EAGAIN) if left <= stop::POLL_INTERVAL => {
                    return Ok(WaitEnd::ChildEnded);
                }
                Err(Errno::EAGAIN | Errno::EINTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }
}

/// Asks a run to end its load, and to take its usual time for the recovery and the checks.
pub(super) fn ask_to_finish(child: &Child) {
    pass_on(child, Signal::try_from(stop::FINISH).expect("the constant is a signal"));
}

/// Sends `signal` to the process of a run. Errors are ignored: if the run has exited, the next wait
/// notices.
pub(crate) fn pass_on(child: &Child, signal: Signal) {
    let _ = kill(Pid::from_raw(child.id().cast_signed()), signal);
}

/// Sends `signal` to the tracer, the process that drives a simulated run. While the tracer is
/// stopped, virtual time stands still.
pub(super) fn signal_tracer(run: &Child, signal: Signal) {
    for tracer in host::threads(run.id()).iter().flat_map(|thread| host::children(thread)) {
        // The simulation may have ended meanwhile.
        let _ = kill(Pid::from_raw(tracer.cast_signed()), signal);
    }
}

/// Converts the exit status of a run's process to an [`Exit`]. Death by a stop signal means that
/// the run was abandoned, and death by any other signal is a failure of the harness.
pub fn exit(status: ExitStatus) -> Exit {
    match (status.code(), status.signal()) {
        (Some(code), _) => Exit::from_code(code),
        (None, Some(signal)) if stop::SIGNALS.contains(&signal) => Exit::Abandoned,
        (None, _) => Exit::HarnessFailure,
    }
}
