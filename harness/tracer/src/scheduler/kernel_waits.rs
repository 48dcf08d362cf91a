//! Threads that sleep in the kernel, for something that the tracer does not model: a lock of a file,
//! a semaphore or message queue, or the other end of a named pipe.
//!
//! Runs still repeat. All other threads are stopped, so a call that sleeps does so in every run, and
//! only a system call or the end of another thread wakes it. The tracer looks after each of these.

use crate::WorldError;
use crate::ptrace::tracee::{Stop, Tracee};
use crate::ptrace::waiter::NoStop;
use crate::tracer::tables::{Next, State, Wait};
use crate::tracer::world::World;

impl World {
    /// Whether a thread sleeps in the kernel until something wakes it.
    pub(crate) fn is_sleeping(&self, thread: Tracee) -> bool {
        let has_state_s = || {
            let stat = self.enclosure.read_proc_file(thread.0, "stat").unwrap_or_default();
            stat.rsplit(|byte| *byte == b')').next().is_some_and(|rest| rest.starts_with(b" S"))
        };
        // A thread has this state also while it checks once more whether it has to sleep.
        let has_left_processor = || {
            let call = self.enclosure.read_proc_file(thread.0, "syscall").unwrap_or_default();
            !call.starts_with(b"running")
        };
        has_state_s() && has_left_processor() && has_state_s()
    }

    /// Waits until a thread that the kernel runs has stopped, or sleeps.
    pub(crate) fn wait_for_stop_or_sleep(&mut self, thread: Tracee) -> Result<Stop, NoStop> {
        let mut began = None;
        loop {
            if let Some(stop) = self.waiter.poll_stop(thread, &mut began)? {
                return Ok(stop);
            }
            if self.is_sleeping(thread) {
                return Ok(Stop::Sleeps);
            }
        }
    }

    /// Makes the threads ready that the kernel has woken.
    pub(crate) fn notice_wakes_in_kernel(&mut self) -> Result<(), WorldError> {
        for id in self.threads.waiting(|wait| matches!(wait, Wait::Kernel)) {
            let Some(tracee) = self.threads.get(&id).map(|thread| thread.tracee) else { continue };
            let stop = self.wait_for_stop_or_sleep(tracee).map_err(|why| self.no_stop(id, why))?;
            if stop != Stop::Sleeps {
                self.waiter.buffer_stop(tracee, stop);
                self.threads.set_state(id, State::Ready(Next::Woken));
            }
        }
        Ok(())
    }
}
