//! The stacks of processes that die of a crash signal.
//!
//! A thread of the harness traces each process with ptrace(2), which stops a thread only when it gets
//! a signal or starts another thread. Core files would depend on a setting of the whole machine, and
//! an injected handler would change the program.
//!
//! Tracing is off unless a run asks for it, because it changes the program too: a traced thread wakes up for
//! signals that it ignores, so a call such as `epoll_wait` fails with EINTR where it otherwise never does.
//!
//! A process with a handler for SIGSEGV is left alone. Go, the JVM and sanitizers have one; they report
//! crashes themselves, and need many signals, or ptrace, for their own purposes.
//!
//! The kernel detaches all tracees of a thread that ends, without interrupting them. That is how tracing
//! ends here, also at a pause. [`CrashStacks::update`] begins it again.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::thread::JoinHandleExt;
use std::sync::{Arc, Once};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use parking_lot::Mutex;
use procfs::process::Process;
use stacks::{CRASH_SIGNALS, Stack};

use super::crashed_thread::CrashedThread;
use crate::NodeId;

/// Interrupts the wait of a tracing thread, which then ends.
const RELEASE: Signal = Signal::SIGURG;
/// A process that gets more signals per second is not traced again, because each signal costs a stop.
const SIGNAL_RATE_MAX: u64 = 200;
/// Maximum number of crashes that are kept for one start of a node.
const CRASHES_MAX: usize = 16;

type Crashes = Arc<Mutex<Vec<CrashedThread>>>;

#[derive(Debug, Default)]
pub(super) struct CrashStacks {
    pub(super) is_enabled: bool,
    /// The crashes since each node's last start, the oldest first.
    crashes: BTreeMap<NodeId, Crashes>,
    /// The tracing thread of each process. It returns whether the process may be traced again.
    tracers: BTreeMap<i32, JoinHandle<bool>>,
    /// The processes that have too many signals, or that the machine does not let the harness trace.
    excluded: BTreeSet<i32>,
}

impl CrashStacks {
    pub(super) fn forget(&mut self, node: NodeId) {
        self.crashes.remove(&node);
    }

    /// See [`ProcessControl::crash_stacks`](crate::ProcessControl::crash_stacks).
    pub(super) fn find(&self, node: NodeId, signal: i32, program: Option<&str>) -> Vec<Stack> {
        let Some(crashes) = self.crashes.get(&node).map(|it| it.lock()) else { return Vec::new() };
        crashes.iter().filter(|it| it.matches(signal, program)).map(CrashedThread::unwind).collect()
    }

    /// Begins or ends the tracing of each of the `processes`, as its signal handlers require.
    pub(super) fn update(&mut self, processes: &BTreeMap<i32, NodeId>) {
        for (pid, ended) in self.tracers.extract_if(.., |_, tracer| tracer.is_finished()) {
            self.excluded.extend((!ended.join().unwrap_or(false)).then_some(pid));
        }
        self.excluded.retain(|pid| processes.contains_key(pid));
        for (&pid, &node) in processes.iter().filter(|(pid, _)| !self.excluded.contains(pid)) {
            let Ok(status) = Process::new(pid).and_then(|it| it.status()) else { continue };
            let has_handler = status.sigcgt & bit(libc::SIGSEGV) != 0;
            let is_free = status.tracerpid == 0 && !status.state.starts_with(['T', 'Z']);
            match self.tracers.get(&pid) {
                // SAFETY: the thread has not been joined.
                Some(tracer) if has_handler => unsafe {
                    libc::pthread_kill(tracer.as_pthread_t() as libc::pthread_t, RELEASE as i32);
                },
                None if !has_handler && is_free && cfg!(target_arch = "x86_64") => {
                    let crashes = Arc::clone(self.crashes.entry(node).or_default());
                    let builder = thread::Builder::new().name("crash-stacks".to_owned());
                    let tracer = builder.spawn(move || trace(pid, &crashes));
                    self.tracers.extend(tracer.map(|tracer| (pid, tracer)));
                }
                _ => {}
            }
        }
    }
}

fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Makes a request of ptrace(2) that takes a number. Returns whether it succeeded.
fn request(request: impl Into<libc::c_long>, thread: i32, value: i32) -> bool {
    let [thread, value] = [thread, value].map(libc::c_long::from);
    // SAFETY: passes numbers only.
    unsafe { libc::syscall(libc::SYS_ptrace, request.into(), thread, 0_usize, value) == 0 }
}

/// Lets [`RELEASE`] interrupt the waits of this thread.
fn listen_for_release() {
    extern "C" fn interrupt(_: i32) {}
    static INSTALL: Once = Once::new();
    let action = SigAction::new(SigHandler::Handler(interrupt), SaFlags::empty(), SigSet::empty());
    // SAFETY: the handler does nothing.
    INSTALL.call_once(|| _ = unsafe { sigaction(RELEASE, &action) });
    let _ = SigSet::from(RELEASE).thread_unblock();
}

/// Attaches to all threads of a process without stopping them. Returns whether there were any.
fn seize(pid: i32) -> bool {
    let mut seized = 0;
    // A thread may start another one before it is seized itself.
    loop {
        let tasks = Process::new(pid).and_then(|it| it.tasks()).into_iter().flatten().flatten();
        let new = tasks.filter(|it| request(libc::PTRACE_SEIZE, it.tid, libc::PTRACE_O_TRACECLONE));
        match new.count() {
            0 => return seized > 0,
            count => seized += count,
        }
    }
}

/// Passes the signals of a process on, until it ends, is paused or is released. Returns whether it may be traced
/// again.
fn trace(pid: i32, crashes: &Crashes) -> bool {
    listen_for_release();
    if !seize(pid) {
        return false;
    }
    let began = Instant::now();
    let mut signals = 0;
    while signals <= SIGNAL_RATE_MAX * (1 + began.elapsed().as_secs()) {
        let mut status = 0;
        // SAFETY: the kernel writes one word. `__WNOTHREAD` leaves the children of other threads alone.
        let thread =
            unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL | libc::__WNOTHREAD) };
        if thread < 0 {
            return true;
        }
        if !libc::WIFSTOPPED(status) {
            continue;
        }
        let (signal, is_event) = (libc::WSTOPSIG(status), status >> 16 != 0);
        // The events of new threads come with SIGTRAP, and that of a stopped process with the stopping signal.
        if is_event && signal != libc::SIGTRAP {
            return true;
        }
        if !is_event && is_fatal(thread, signal) {
            let crashed = CrashedThread::copy(pid, thread, signal);
            let mut crashes = crashes.lock();
            if crashes.len() == CRASHES_MAX {
                crashes.remove(0);
            }
            crashes.extend(crashed);
        }
        signals += u64::from(!is_event);
        request(libc::PTRACE_CONT, thread, if is_event { 0 } else { signal });
    }
    false
}

fn is_fatal(thread: i32, signal: i32) -> bool {
    let status = || Process::new(thread)?.status();
    CRASH_SIGNALS.contains(&signal)
        && status().is_ok_and(|status| (status.sigcgt | status.sigign) & bit(signal) == 0)
}
