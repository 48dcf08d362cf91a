//! Waits for stops of threads.
//!
//! One thread runs at a time, but others can end with it, or begin because of it. Their stops are
//! kept until somebody asks for them.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::ptrace::switches::real_time;
use crate::ptrace::tracee::{Stop, Tracee, stop};

/// Longest time that a thread may go without a stop, if it cannot be preempted.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Microseconds between two interrupts of a wait.
const LOOK: libc::suseconds_t = 20_000;

/// Why a wait ended without a stop.
#[derive(Debug)]
pub(crate) enum NoStop {
    /// The thread has been running for this long.
    Runs(Duration),
    Failed(io::Error),
}

impl From<io::Error> for NoStop {
    fn from(error: io::Error) -> NoStop {
        NoStop::Failed(error)
    }
}

extern "C" fn interrupt(_: i32) {}

/// Starts a timer that periodically interrupts blocking waits.
pub(crate) fn interrupt_waits() -> io::Result<()> {
    // SAFETY: zero is a valid value; the handler does nothing, and without SA_RESTART it ends waits.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = interrupt as extern "C" fn(i32) as libc::sighandler_t;
        let time = libc::timeval { tv_sec: 0, tv_usec: LOOK };
        let timer = libc::itimerval { it_interval: time, it_value: time };
        if libc::sigaction(libc::SIGALRM, &raw const action, std::ptr::null_mut()) != 0
            || libc::setitimer(libc::ITIMER_REAL, &raw const timer, std::ptr::null_mut()) != 0
        {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Stops the periodic interrupts, which would also make the copying of a file fail.
pub(crate) fn end_interrupts() {
    // SAFETY: ignoring a signal has no further requirements.
    unsafe { libc::signal(libc::SIGALRM, libc::SIG_IGN) };
}

/// Stops that the tracer has seen, but not asked for yet.
#[derive(Debug, Default)]
pub(crate) struct Waiter {
    early: BTreeMap<i32, Stop>,
}

impl Waiter {
    /// Waits for the next stop of this thread.
    pub(crate) fn wait(&mut self, thread: Tracee) -> Result<Stop, NoStop> {
        let mut began = None;
        loop {
            if let Some(stop) = self.wait_briefly(&[thread], true, &mut began)? {
                return Ok(stop);
            }
        }
    }

    /// Waits for the next stop of a thread that may have one of these ids, or for the next interrupt
    /// of waits. `began` keeps the time of the first interrupt.
    ///
    /// Waiting for one id is faster. But the first thread of a process ends only after the tracer has
    /// seen the ends of the others, so these are collected if `others_may_end`, and after an interrupt.
    pub(crate) fn wait_briefly(
        &mut self,
        ids: &[Tracee],
        others_may_end: bool,
        began: &mut Option<Duration>,
    ) -> Result<Option<Stop>, NoStop> {
        let wanted = if others_may_end || began.is_some() { -1 } else { ids[0].0 };
        loop {
            if let Some(stop) = ids.iter().find_map(|id| self.early.remove(&id.0)) {
                return Ok(Some(stop));
            }
            match next_stop(wanted, 0)? {
                Some((found, stop)) if found == ids[0] => return Ok(Some(stop)),
                Some((found, stop)) => self.buffer_stop(found, stop),
                None => return check_timeout(began).map(|()| None),
            }
        }
    }

    /// Gives the processor to a thread for a moment. Returns its stop, if it has one by then.
    pub(crate) fn poll_stop(
        &mut self,
        thread: Tracee,
        began: &mut Option<Duration>,
    ) -> Result<Option<Stop>, NoStop> {
        std::thread::yield_now();
        while let Some((found, stop)) = next_stop(-1, libc::WNOHANG)? {
            self.buffer_stop(found, stop);
        }
        check_timeout(began)?;
        Ok(self.early.remove(&thread.0))
    }

    /// Buffers a thread's stop until it is waited for.
    pub(crate) fn buffer_stop(&mut self, thread: Tracee, stop: Stop) {
        self.early.insert(thread.0, stop);
    }

    /// Forgets the end of a thread, whose id the kernel may use again.
    pub(crate) fn forget(&mut self, thread: Tracee) {
        self.early.remove(&thread.0);
    }

    /// Waits until this thread has ended.
    pub(crate) fn wait_for_end(&mut self, thread: Tracee) -> Result<i32, NoStop> {
        loop {
            if let Stop::Ended(status) = self.wait(thread)? {
                return Ok(status);
            }
            // A stop before the end, such as one of a thread that was just made.
            let _ = thread.resume(crate::ptrace::tracee::Until::Event, libc::SIGKILL);
        }
    }
}

/// The next stop of a thread, or of any for -1. None if there is none yet, or the wait was interrupted.
fn next_stop(wanted: i32, flags: i32) -> io::Result<Option<(Tracee, Stop)>> {
    let mut status = 0;
    // SAFETY: the kernel writes one word.
    match unsafe { libc::waitpid(wanted, &raw mut status, libc::__WALL | flags) } {
        0 => Ok(None),
        -1 => match io::Error::last_os_error() {
            error if error.kind() == io::ErrorKind::Interrupted => Ok(None),
            error => Err(error),
        },
        found => Ok(Some((Tracee(found), stop(status)))),
    }
}

fn check_timeout(began: &mut Option<Duration>) -> Result<(), NoStop> {
    crate::ptrace::signals::check_abort()?;
    let waited = real_time().saturating_sub(*began.get_or_insert_with(real_time));
    if waited > TIMEOUT { Err(NoStop::Runs(waited)) } else { Ok(()) }
}
