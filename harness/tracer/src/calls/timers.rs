//! Calls that make, set and read timers.

use libc::*;

use super::time::{timespec_to_nanos, timeval_to_nanos, to_timespec, to_timeval};
use super::{answer, perform, refuse};
use crate::clock::SECOND;
use crate::ptrace::tracee::Tracee;
use crate::scheduler::timers::{Effect, Name, Timer};
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// Maximum number of POSIX timers of a process.
const POSIX_TIMERS_MAX: i32 = 1 << 12;

/// Whether a clock counts processor time. Computing takes no time, so its timers never expire.
fn counts_processor_time(clock: u64) -> bool {
    matches!(clock as i32, CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID | ..0)
}

impl World {
    /// alarm(2), setitimer(2) and getitimer(2).
    pub(super) fn set_alarm(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [first, second, third, ..]) = self.call_of(id)?;
        if number != SYS_alarm && first as i32 != ITIMER_REAL {
            if !matches!(first as i32, ITIMER_VIRTUAL | ITIMER_PROF) {
                return refuse(EINVAL);
            }
            if number == SYS_getitimer {
                return perform();
            }
            self.note_refusal(id, "timers of processor time");
            return answer(0);
        }
        let now = self.clock.now;
        let key = (self.caller(id)?.process, Name::Alarm);
        let alarm =
            self.timers.0.entry(key).or_insert(Timer::new(CLOCK_MONOTONIC as u64, Effect::Alarm));
        let before = alarm.interval_and_remaining(now);
        let (every, left, old) = match number {
            SYS_alarm => (0, u64::from(first as u32) * SECOND, 0),
            SYS_getitimer => {
                tracee.write_words(second, before.map(to_timeval).as_flattened())?;
                return answer(0);
            }
            _ if second == 0 => (0, 0, third),
            _ => {
                let [every, every_micros, left, left_micros] = tracee.read_words(second)?;
                (
                    timeval_to_nanos([every, every_micros])?,
                    timeval_to_nanos([left, left_micros])?,
                    third,
                )
            }
        };
        alarm.set((left > 0).then(|| now.saturating_add(left)), if left > 0 { every } else { 0 });
        if old != 0 {
            tracee.write_words(old, before.map(to_timeval).as_flattened())?;
        }
        answer(if number == SYS_alarm { before[1].div_ceil(SECOND).cast_signed() } else { 0 })
    }

    pub(super) fn create_timer_file(&mut self, id: Id) -> Result<Action, Trouble> {
        let (_, [_, flags, ..]) = self.call_of(id)?;
        // TFD_CLOEXEC and TFD_NONBLOCK have the values of the flags of eventfd.
        self.rewrite(id, SYS_eventfd2, [0, flags, 0, 0, 0, 0])?;
        perform()
    }

    pub(super) fn end_timer_file(&mut self, id: Id, descriptor: i32) -> Result<(), Trouble> {
        let clock = self.call_of(id)?.1[0];
        let counter = self.process_of(id)?.duplicate_descriptor(descriptor)?;
        let key = (self.caller(id)?.process, Name::Descriptor(descriptor));
        self.timers.0.insert(key, Timer::new(clock, Effect::Counts(counter.into())));
        Ok(())
    }

    /// timer_create(2).
    pub(super) fn create_timer(&mut self, id: Id) -> Result<Action, Trouble> {
        let (tracee, [clock, event, at, ..]) = self.call_of(id)?;
        let process = self.caller(id)?.process;
        let is_free = |number: &i32| !self.timers.0.contains_key(&(process, Name::Posix(*number)));
        let number = (0..POSIX_TIMERS_MAX).find(is_free).ok_or(Trouble::Errno(EAGAIN))?;
        let effect = if event == 0 {
            Effect::Signal { signal: SIGALRM, value: number as u64, thread: None }
        } else {
            // `struct sigevent`: a value, the signal, the kind of notification, and a thread.
            let [value, both, thread] = tracee.read_words(event)?;
            let signal = both as i32;
            match ((both >> 32) as i32, signal) {
                (SIGEV_NONE, _) => Effect::Nothing,
                (SIGEV_SIGNAL | SIGEV_THREAD, 1..=64) => {
                    Effect::Signal { signal, value, thread: None }
                }
                (SIGEV_THREAD_ID, 1..=64) => {
                    let thread = self
                        .thread_with_inner_id(id, thread as i32)
                        .ok_or(Trouble::Errno(EINVAL))?;
                    Effect::Signal { signal, value, thread: Some(thread) }
                }
                _ => return refuse(EINVAL),
            }
        };
        if counts_processor_time(clock) {
            self.note_refusal(id, "timers of processor time");
        }
        tracee.write(at, &number.to_ne_bytes())?;
        self.timers.0.insert((process, Name::Posix(number)), Timer::new(clock, effect));
        answer(0)
    }

    /// The thread of the caller's process that has this id inside of the world.
    fn thread_with_inner_id(&self, id: Id, inner: i32) -> Option<Tracee> {
        let threads =
            self.process_of(id).ok()?.threads.iter().filter_map(|other| self.threads.get(other));
        threads
            .map(|thread| thread.tracee)
            .find(|tracee| self.enclosure.inner_id(tracee.0).ok() == Some(inner))
    }

    /// The calls that take a POSIX timer, or the descriptor of a timer.
    pub(super) fn at_timer(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [which, second, new, old, ..]) = self.call_of(id)?;
        let name = match number {
            SYS_timerfd_settime | SYS_timerfd_gettime => Name::Descriptor(which as i32),
            _ => Name::Posix(which as i32),
        };
        let key = (self.caller(id)?.process, name);
        let node = self.node_of(id);
        let Some(timer) = self.timers.0.get_mut(&key) else { return refuse(EINVAL) };
        let before = timer.interval_and_remaining(self.clock.now).map(to_timespec);
        let old = match number {
            SYS_timer_getoverrun => {
                return answer(timer.overruns.min(i32::MAX as u64).cast_signed());
            }
            SYS_timer_delete => {
                self.timers.0.remove(&key);
                return answer(0);
            }
            SYS_timer_gettime | SYS_timerfd_gettime => second,
            _ => {
                let [every, every_nanos, first, first_nanos] = tracee.read_words(new)?;
                let due = match timespec_to_nanos([first, first_nanos])? {
                    0 => None,
                    _ if counts_processor_time(timer.clock) => None,
                    // TFD_TIMER_ABSTIME has the same value.
                    time if second as i32 & TIMER_ABSTIME != 0 => {
                        Some(self.clock.simulated_time_of(node, timer.clock, time))
                    }
                    time => Some(self.clock.now.saturating_add(time)),
                };
                timer.set(due, timespec_to_nanos([every, every_nanos])?);
                old
            }
        };
        if old != 0 {
            tracee.write_words(old, before.as_flattened())?;
        }
        answer(0)
    }
}
