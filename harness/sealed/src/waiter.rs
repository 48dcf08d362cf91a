//! Waits for stops of threads.
//!
//! One thread runs at a time, but others can end with it, or begin because of it. Their stops are
//! kept until somebody asks for them.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::switches::real_time;
use crate::tracee::{Stop, Tracee, stop};

/// Longest time that a thread may run without a stop.
const PATIENCE: Duration = Duration::from_secs(120);
/// Seconds between two interrupts of a wait.
const LOOK: libc::time_t = 1;

/// Why a wait ended without a stop.
#[derive(Debug)]
pub(crate) enum NoStop {
    /// The thread runs for so long.
    Runs(Duration),
    Failed(io::Error),
}

impl From<io::Error> for NoStop {
    fn from(error: io::Error) -> NoStop {
        NoStop::Failed(error)
    }
}

extern "C" fn interrupt(_: i32) {}

/// Interrupts waits from time to time.
pub(crate) fn interrupt_waits() -> io::Result<()> {
    // SAFETY: zero is a valid value; the handler does nothing, and without SA_RESTART it ends waits.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = interrupt as extern "C" fn(i32) as libc::sighandler_t;
        let time = libc::timeval { tv_sec: LOOK, tv_usec: 0 };
        let timer = libc::itimerval { it_interval: time, it_value: time };
        if libc::sigaction(libc::SIGALRM, &raw const action, std::ptr::null_mut()) != 0
            || libc::setitimer(libc::ITIMER_REAL, &raw const timer, std::ptr::null_mut()) != 0
        {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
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
            if let Some(stop) = self.wait_briefly(thread, &mut began)? {
                return Ok(stop);
            }
        }
    }

    /// Waits for the next stop of this thread, or for the next interrupt of waits. `began` keeps the
    /// time of the first interrupt.
    pub(crate) fn wait_briefly(
        &mut self,
        thread: Tracee,
        began: &mut Option<Duration>,
    ) -> Result<Option<Stop>, NoStop> {
        loop {
            if let Some(stop) = self.early.remove(&thread.0) {
                return Ok(Some(stop));
            }
            let mut status = 0;
            // SAFETY: the kernel writes one word.
            let found = unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL) };
            if found > 0 {
                self.early.insert(found, stop(status));
                continue;
            }
            let error = io::Error::last_os_error();
            if error.raw_os_error() != Some(libc::EINTR) {
                return Err(error.into());
            }
            let waited = real_time().saturating_sub(*began.get_or_insert_with(real_time));
            return if waited > PATIENCE { Err(NoStop::Runs(waited)) } else { Ok(None) };
        }
    }

    /// Waits until this thread has ended.
    pub(crate) fn wait_for_end(&mut self, thread: Tracee) -> Result<i32, NoStop> {
        loop {
            if let Stop::Ended(status) = self.wait(thread)? {
                return Ok(status);
            }
            // A stop before the end, such as one of a thread that was just made.
            let _ = thread.resume(crate::tracee::Until::Event, libc::SIGKILL);
        }
    }
}
