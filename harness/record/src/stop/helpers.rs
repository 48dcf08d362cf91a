//! The programs that a command waits for, which must not outlive it when a signal ends it.
//!
//! A parent-death signal would miss the children of a script, and would add system calls to simulated runs. In a
//! process group of its own, a program such as `ssh` or `sudo` could not ask for a password.

use std::io::{self, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicU64};

use super::processes;

/// The variable that marks the descendants of a helper. Its value is the [`Slot::mark`].
const MARK: &str = "BREAKWATER_HELPER";

/// The place of one helper.
#[derive(Debug)]
struct Slot {
    /// 0 if the place is free.
    pid: AtomicI32,
    /// The pid of this process and the number of the helper, in one number.
    mark: AtomicU64,
}

/// Only a run has more helpers at a time, and its processes end with its namespaces.
static HELPERS: [Slot; 64] =
    [const { Slot { pid: AtomicI32::new(0), mark: AtomicU64::new(0) } }; 64];
static STARTED: AtomicU32 = AtomicU32::new(0);
/// The number of threads that are starting a helper, and have not registered it yet.
static STARTING: AtomicU32 = AtomicU32::new(0);

/// While this value lives, a signal that ends this process kills a child and its descendants.
#[derive(Debug)]
#[must_use]
pub struct Helper(Option<&'static Slot>);

impl Helper {
    /// Starts a helper. A signal that arrives before its pid is known ends this process only afterwards.
    pub fn spawn(command: &mut Command) -> io::Result<(Child, Helper)> {
        let mark = u64::from(std::process::id()) << 32 | u64::from(STARTED.fetch_add(1, SeqCst));
        if !processes::is_simulated() {
            command.env(MARK, mark.to_string());
        }
        STARTING.fetch_add(1, SeqCst);
        let child = match super::is_exit_due() {
            true => Err(io::ErrorKind::Interrupted.into()),
            false => command.spawn(),
        };
        let started = child.map(|child| (Helper::register(&child, mark), child));
        STARTING.fetch_sub(1, SeqCst);
        super::exit_if_due();
        started.map(|(helper, child)| (child, helper))
    }

    fn register(child: &Child, mark: u64) -> Helper {
        let pid = child.id().cast_signed();
        let slot =
            HELPERS.iter().find(|it| it.pid.compare_exchange(0, pid, SeqCst, SeqCst).is_ok());
        Helper(slot.inspect(|slot| slot.mark.store(mark, SeqCst)))
    }

    /// Kills the child, which must not have been waited for, and its descendants.
    pub fn kill(&self) {
        self.0.inspect(|slot| slot.kill());
    }

    /// Kills the background jobs of a child that has ended.
    pub fn kill_orphans(&self) {
        self.0.inspect(|slot| slot.kill_orphans());
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        self.0.inspect(|slot| slot.pid.store(0, SeqCst));
    }
}

impl Slot {
    fn kill(&self) {
        if let pid @ 1.. = self.pid.load(SeqCst) {
            processes::kill_tree(pid);
            self.kill_orphans();
        }
    }

    /// Kills the descendants that have got another parent: Ctrl-C ends a script, but not its background jobs.
    fn kill_orphans(&self) {
        let mut buffer = [0; 64];
        let mut variable = io::Cursor::new(&mut buffer[..]);
        if write!(variable, "{MARK}={}\0", self.mark.load(SeqCst)).is_ok() {
            processes::kill_jobs_with(&variable.get_ref()[..variable.position() as usize]);
        }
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
        let script = "echo; while :; do env -i sleep 90 & kill -9 $!; wait; done";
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
        command.args(["-c", "sh -c 'echo; sleep 90; :' &"]).stdout(Stdio::piped());
        let (mut child, helper) = Helper::spawn(&mut command).unwrap();
        let mut output = child.stdout.take().unwrap();
        // /proc shows no environment of a process that is in the middle of execve(2).
        output.read_exact(&mut [0]).unwrap();
        child.wait().unwrap();
        helper.kill_orphans();
        assert!(is_closed_soon(output));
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
