//! The programs that a command waits for, which must not outlive it when a signal ends it.
//!
//! A parent-death signal would miss the children of a script, and would add system calls to simulated runs.

use std::io::{self, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicU32};
use std::time::Duration;

/// The pids of the helpers; 0 marks a free slot. Only a run has more at a time, and its processes end with its
/// namespaces.
static HELPERS: [AtomicI32; 64] = [const { AtomicI32::new(0) }; 64];
/// The number of threads that are starting a helper, and have not registered it yet.
static STARTING: AtomicU32 = AtomicU32::new(0);
/// Maximum number of generations below a helper that are killed.
const DEPTH_MAX: u8 = 8;
/// Longest wait for a process to stop, in milliseconds.
const STOP_WAIT_MS: u32 = 2_000;

/// While this value lives, a signal that ends this process kills a child and its descendants.
#[derive(Debug)]
#[must_use]
pub struct Helper(Option<&'static AtomicI32>);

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
        Helper(HELPERS.iter().find(|slot| slot.compare_exchange(0, pid, SeqCst, SeqCst).is_ok()))
    }

    /// Kills the child and its descendants.
    pub fn kill(&self) {
        kill_each(self.0.into_iter());
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        self.0.inspect(|slot| slot.store(0, SeqCst));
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
    kill_each(HELPERS.iter());
}

fn kill_each<'a>(slots: impl Iterator<Item = &'a AtomicI32>) {
    // The numbers in the /proc of another pid namespace would stand for other processes here.
    let own = std::process::id().cast_signed();
    let has_own_proc = read_proc(format_args!("self/task/{own}/children"), &mut [0; 1]).is_some();
    for pid in slots.map(|slot| slot.load(SeqCst)).filter(|pid| *pid > 0) {
        kill_tree(pid, if has_own_proc { DEPTH_MAX } else { 0 });
    }
}

fn kill_tree(pid: i32, depth: u8) {
    let mut buffer = [0; 512];
    if depth > 0 {
        halt(pid);
    }
    // The children get another parent when the process ends, so they are listed first. Being stopped, it starts no more.
    let children =
        (depth > 0).then(|| read_proc(format_args!("{pid}/task/{pid}/children"), &mut buffer));
    // SAFETY: passes numbers only.
    unsafe { libc::kill(pid, libc::SIGKILL) };
    // A space follows each number, unless the end of the buffer has cut the number short.
    let children = str::from_utf8(children.flatten().unwrap_or_default());
    let numbers = children.unwrap_or_default().split_inclusive(' ');
    for child in numbers.filter_map(|number| number.strip_suffix(' ')?.parse().ok()) {
        kill_tree(child, depth - 1);
    }
}

/// Stops a process, and waits until it has stopped or ended, because it first completes a fork that it has begun.
fn halt(pid: i32) {
    // SAFETY: passes numbers only.
    unsafe { libc::kill(pid, libc::SIGSTOP) };
    for _ in 0..STOP_WAIT_MS {
        let mut buffer = [0; 64];
        let stat = read_proc(format_args!("{pid}/stat"), &mut buffer).unwrap_or_default();
        // The state follows the program's name, which stands in parentheses.
        let state = stat.iter().rposition(|byte| *byte == b')').and_then(|end| stat.get(end + 2));
        if state.is_none_or(|state| b"TtZX".contains(state)) {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Reads the beginning of a `file` below /proc, without allocating.
fn read_proc<'a>(file: std::fmt::Arguments<'_>, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut path = [0_u8; 64];
    write!(&mut path[..], "/proc/{file}\0").ok()?;
    // SAFETY: the path ends with a zero, and the kernel writes at most the length of the buffer.
    let length = unsafe {
        let file = libc::open(path.as_ptr().cast(), libc::O_RDONLY | libc::O_CLOEXEC);
        let length = libc::read(file, buffer.as_mut_ptr().cast(), buffer.len());
        libc::close(file);
        length
    };
    Some(&buffer[..usize::try_from(length).ok()?])
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::process::{CommandExt, ExitStatusExt};
    use std::process::ChildStdout;

    use super::*;

    /// Whether all processes that have inherited this output end soon.
    fn is_closed_soon(mut output: ChildStdout) -> bool {
        let (sender, closed) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send(io::copy(&mut output, &mut io::sink())));
        closed.recv_timeout(Duration::from_secs(60)).is_ok()
    }

    #[test]
    fn a_script_that_is_killed_while_it_forks_leaves_no_child() {
        let script = "echo; while :; do sleep 90 & kill -9 $!; wait; done";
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
