//! The programs that a command waits for, which must not outlive it when a signal ends it.
//!
//! A parent-death signal would miss the children of a script, and would add system calls to simulated runs. In a
//! process group of its own, a program such as `ssh` or `sudo` could not ask for a password.

use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicU64};

use super::processes;

/// The place of one helper. 0 stands for no process, and for no pipe.
#[derive(Debug)]
struct Slot {
    pid: AtomicI32,
    /// The inodes of the pipes of its stdout and stderr.
    pipes: [AtomicU64; 2],
}

/// Only a run has more helpers at a time, and its processes end with its namespaces.
static HELPERS: [Slot; 64] =
    [const { Slot { pid: AtomicI32::new(0), pipes: [const { AtomicU64::new(0) }; 2] } }; 64];
/// The number of threads that are starting a helper, and have not registered it yet.
static STARTING: AtomicU32 = AtomicU32::new(0);
static IS_SIMULATED: AtomicBool = AtomicBool::new(false);

/// Notes that this process is part of a simulation, whose /proc does not show when a process has stopped. A helper is
/// then killed without its descendants, which end with the simulation.
pub fn note_simulation() {
    IS_SIMULATED.store(true, SeqCst);
}

fn can_find_descendants() -> bool {
    !IS_SIMULATED.load(SeqCst) && processes::are_of_own_namespace()
}

/// While this value lives, a signal that ends this process kills a child and its descendants.
#[derive(Debug)]
#[must_use]
pub struct Helper(Option<&'static Slot>);

impl Helper {
    /// Starts a helper. A signal that arrives before its pid is known ends this process only afterwards.
    pub fn spawn(command: &mut Command) -> io::Result<(Child, Helper)> {
        STARTING.fetch_add(1, SeqCst);
        let child = match super::is_exit_due() {
            true => Err(io::ErrorKind::Interrupted.into()),
            false => command.spawn(),
        };
        let started = child.map(|child| (Helper::register(&child), child));
        STARTING.fetch_sub(1, SeqCst);
        super::exit_if_due();
        started.map(|(helper, child)| (child, helper))
    }

    fn register(child: &Child) -> Helper {
        let pid = child.id().cast_signed();
        let slot =
            HELPERS.iter().find(|it| it.pid.compare_exchange(0, pid, SeqCst, SeqCst).is_ok());
        let outputs: [Option<RawFd>; 2] = [
            child.stdout.as_ref().map(AsRawFd::as_raw_fd),
            child.stderr.as_ref().map(AsRawFd::as_raw_fd),
        ];
        let pipes =
            slot.filter(|_| !IS_SIMULATED.load(SeqCst)).into_iter().flat_map(|it| &it.pipes);
        for (pipe, output) in pipes.zip(outputs) {
            pipe.store(output.and_then(|it| processes::pipe_of("self", it)).unwrap_or(0), SeqCst);
        }
        Helper(slot)
    }

    /// Kills the child, which must not have been waited for, and its descendants.
    pub fn kill(&self) {
        self.0.inspect(|slot| slot.kill());
    }

    /// Kills the descendants of a child that has ended.
    pub fn kill_orphans(&self) {
        self.0.filter(|_| can_find_descendants()).inspect(|slot| slot.kill_orphans());
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        if let Some(slot) = self.0 {
            slot.pipes.iter().for_each(|pipe| pipe.store(0, SeqCst));
            slot.pid.store(0, SeqCst);
        }
    }
}

impl Slot {
    fn kill(&self) {
        match self.pid.load(SeqCst) {
            0 => {}
            pid if can_find_descendants() => {
                processes::kill_tree(pid);
                self.kill_orphans();
            }
            pid => processes::signal(pid, libc::SIGKILL),
        }
    }

    /// Kills the processes that write to the helper's output. They may have another parent: Ctrl-C ends a script, but
    /// not its background jobs. A daemon has another output.
    fn kill_orphans(&self) {
        let pipes = self.pipes.each_ref().map(|pipe| Some(pipe.load(SeqCst)));
        processes::for_each(|pid| {
            let mut outputs = [libc::STDOUT_FILENO, libc::STDERR_FILENO].into_iter();
            if outputs.any(|output| pipes.contains(&processes::pipe_of(pid, output))) {
                processes::kill_tree(pid);
            }
        });
    }
}

/// Like [`Command::output`], for a [`Helper`].
pub fn output(command: &mut Command) -> io::Result<Output> {
    let (child, _helper) = Helper::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
    child.wait_with_output()
}

/// Whether [`kill_all`] would miss no helper.
pub(super) fn are_all_registered() -> bool {
    STARTING.load(SeqCst) == 0
}

/// Kills all helpers. Async-signal-safe.
pub(super) fn kill_all() {
    HELPERS.iter().for_each(Slot::kill);
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::process::{CommandExt, ExitStatusExt};
    use std::process::ChildStdout;
    use std::time::Duration;

    use super::*;

    /// Whether all processes that have inherited this output end soon.
    fn is_closed_soon(mut output: ChildStdout) -> bool {
        let (sender, closed) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send(io::copy(&mut output, &mut io::sink())));
        closed.recv_timeout(Duration::from_secs(60)).is_ok()
    }

    #[test]
    fn a_script_that_is_killed_while_it_forks_leaves_no_child() {
        // Only the descent of the children tells that they belong to the script.
        let script = "echo; exec 3>&1 >/dev/null; while :; do sleep 90 & kill -9 $!; wait; done";
        for round in 0..100 {
            let mut command = Command::new("sh");
            command.args(["-c", script]).stdout(Stdio::piped()).stderr(Stdio::null());
            let (mut child, helper) = Helper::spawn(&mut command).unwrap();
            let mut output = child.stdout.take().unwrap();
            output.read_exact(&mut [0]).unwrap();
            (0..round * 100).for_each(|_| std::hint::spin_loop());
            helper.kill();
            child.wait().unwrap();
            assert!(is_closed_soon(output), "round {round}");
        }
    }

    #[test]
    fn the_background_job_of_a_script_that_has_ended_is_killed() {
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 90 &"]).stdout(Stdio::piped());
        let (mut child, helper) = Helper::spawn(&mut command).unwrap();
        child.wait().unwrap();
        helper.kill_orphans();
        assert!(is_closed_soon(child.stdout.take().unwrap()));
    }

    #[test]
    fn a_signal_during_the_start_of_a_helper_kills_the_helper() {
        const IS_SIGNALLED: &str = "BREAKWATER_TEST_IS_SIGNALLED";
        if std::env::var_os(IS_SIGNALLED).is_some() {
            crate::stop::listen();
            let signal_parent = || {
                // SAFETY: passes numbers only.
                unsafe { libc::kill(libc::getppid(), libc::SIGTERM) };
                Ok(())
            };
            let mut command = Command::new("sleep");
            // SAFETY: the closure makes only async-signal-safe calls.
            unsafe { command.arg("90").pre_exec(signal_parent) };
            let (mut child, _helper) = Helper::spawn(&mut command).unwrap();
            child.wait().unwrap();
            return;
        }
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.arg("a_signal_during_the_start").env(IS_SIGNALLED, "1").stdout(Stdio::piped());
        let mut signalled = command.spawn().unwrap();
        assert!(is_closed_soon(signalled.stdout.take().unwrap()));
        assert_eq!(signalled.wait().unwrap().signal(), Some(libc::SIGTERM));
    }
}
