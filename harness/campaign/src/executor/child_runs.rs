//! Starts runs as child processes, each with fresh namespaces, and handles the signals that stop
//! them.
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
use std::time::Instant;

use nix::errno::Errno;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill, sigprocmask};
use nix::sys::time::TimeSpec;
use nix::unistd::Pid;
use platform::own_process::hangup_is_ignored;
use report::exit_code::Exit;
use runner::host;
use runner::run::command_line;
use runner::run::process::overtime;
use runner::run::spec::{RUN_FROM_JSON, RunSpec};

use super::disk_space::DiskGuard;

/// The signals that stop a run, and that are forwarded to child runs. They are blocked in this
/// process, and received by [`ChildRuns::wait_until`] together with SIGCHLD.
const STOP_SIGNALS: [Signal; 3] = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP];

/// Starts runs as child processes and waits for them. Creating this value blocks the stop signals,
/// so that only [`ChildRuns::wait_until`] receives them.
pub struct ChildRuns {
    own: PathBuf,
    waited: SigSet,
    /// The original signal mask, which is restored in each child.
    before: SigSet,
    is_stopped: Cell<bool>,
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
    Stop(Signal),
}

impl ChildRuns {
    /// Blocks the stop signals and SIGCHLD. Must be called while the process has one thread, so
    /// that later threads inherit the signal mask.
    pub fn prepare() -> io::Result<ChildRuns> {
        let waited: SigSet = STOP_SIGNALS.into_iter().chain([Signal::SIGCHLD]).collect();
        let mut before = SigSet::empty();
        sigprocmask(SigmaskHow::SIG_BLOCK, Some(&waited), Some(&mut before))?;
        Ok(ChildRuns {
            own: platform::own_process::own_binary(),
            waited,
            before,
            is_stopped: Cell::new(false),
            kill_at: Cell::new(None),
            disk: DiskGuard::default(),
        })
    }

    /// Lets this process receive the stop signals again, so that it can make a run itself.
    pub fn unblock_stop_signals(self) -> io::Result<()> {
        Ok(sigprocmask(SigmaskHow::SIG_SETMASK, Some(&self.before), None)?)
    }

    /// Sets the time at which every pool kills its remaining runs. `None` removes the limit.
    pub(crate) fn set_deadline(&self, deadline: Option<Instant>) {
        self.kill_at.set(deadline);
    }

    /// Whether [`ChildRuns::wait_until`] has received a stop signal, such as Ctrl-C.
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.get()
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
        loop {
            let left =
                deadline.map(|deadline| TimeSpec::from(deadline.duration_since(Instant::now())));
            let left = left.as_ref().map_or(ptr::null(), |left| ptr::from_ref(left.as_ref()));
            // SAFETY: the set is initialized, and the other pointers are null or point to a local.
            let number = unsafe { libc::sigtimedwait(self.waited.as_ref(), ptr::null_mut(), left) };
            match Errno::result(number).and_then(Signal::try_from) {
                Ok(Signal::SIGCHLD) | Err(Errno::EAGAIN) => return Ok(WaitEnd::ChildEnded),
                Ok(Signal::SIGHUP) if hangup_is_ignored() => {}
                // A closed terminal sends SIGHUP several times, and a second signal would cut
                // healing short.
                Ok(Signal::SIGHUP) if self.is_stopped() => {}
                Ok(signal) => {
                    self.is_stopped.set(true);
                    return Ok(WaitEnd::Stop(signal));
                }
                Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }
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
        (None, Some(libc::SIGINT | libc::SIGTERM | libc::SIGHUP)) => Exit::Abandoned,
        (None, _) => Exit::HarnessFailure,
    }
}
