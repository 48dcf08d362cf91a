//! Waits for stops of threads.
//!
//! One thread runs at a time, but others can end with it, or begin because of it. Their stops are
//! kept until somebody asks for them.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::switches::real_time;
use crate::tracee::{Stop, Tracee, stop};

/// Time after which a running thread is looked at.
const PATIENCE: Duration = Duration::from_secs(120);
/// Time between two looks at the time.
const LOOK: libc::time_t = 10;

/// Why a wait ended without a stop.
#[derive(Debug)]
pub(crate) enum NoStop {
    /// The thread runs for so long.
    Runs(Duration),
    Failed(io::Error),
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
            if let Some(stop) = self.early.remove(&thread.0) {
                return Ok(stop);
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
                return Err(NoStop::Failed(error));
            }
            let waited = real_time().saturating_sub(*began.get_or_insert_with(real_time));
            if waited > PATIENCE {
                return Err(NoStop::Runs(waited));
            }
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
