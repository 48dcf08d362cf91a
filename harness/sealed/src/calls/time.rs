//! Calls that read clocks, sleep, or set timers.

use libc::*;

use super::{answer, perform, refuse};
use crate::clock::SECOND;
use crate::tables::{Id, Wait};
use crate::tracee::Tracee;
use crate::world::{Action, Trouble, World};

/// The monitor thread of a Go program sleeps between these times, which is a third of the program's
/// system calls. Here it always sleeps for the longest. The C library does not use nanosleep(2).
const GO_MONITOR_SHORTEST: u64 = 20_000;
const GO_MONITOR_LONGEST: u64 = 10_000_000;

/// Nanoseconds of a `timespec` in a program; invalid ones are 0.
pub(super) fn duration(tracee: Tracee, address: u64) -> Result<u64, Trouble> {
    let [seconds, nanoseconds] = tracee.read_words(address)?;
    match (seconds.cast_signed(), nanoseconds) {
        (0.., 0..SECOND) => Ok(seconds.saturating_mul(SECOND).saturating_add(nanoseconds)),
        _ => refuse(EINVAL),
    }
}

/// Nanoseconds of a `timeval`.
fn microseconds(seconds: u64, micros: u64) -> u64 {
    seconds.saturating_mul(SECOND).saturating_add(micros.saturating_mul(1_000))
}

impl World {
    pub(super) fn read_clock(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [first, second, ..]) = self.call_of(id)?;
        let node = self.node_of(id);
        self.clock.pass(crate::clock::READ_COST);
        let wall = self.clock.read(node, CLOCK_REALTIME as u64);
        let now = self.clock.now;
        let (address, words, result): (u64, Vec<u64>, i64) = match number {
            SYS_clock_gettime => {
                let time = self.clock.read(node, first);
                (second, vec![time / SECOND, time % SECOND], 0)
            }
            SYS_clock_getres => (second, vec![0, 1], 0),
            SYS_gettimeofday => (first, vec![wall / SECOND, wall % SECOND / 1_000], 0),
            SYS_time => (first, vec![wall / SECOND], (wall / SECOND).cast_signed()),
            // Ticks of 10 ms, half of them used by the process.
            SYS_times => {
                let ticks = now / 10_000_000;
                (first, vec![ticks / 2, 0, 0, 0], ticks.cast_signed())
            }
            SYS_getrusage => {
                let mut usage = vec![0; 18];
                (usage[0], usage[1]) = (now / 2 / SECOND, now / 2 % SECOND / 1_000);
                // 64 MiB of memory at most.
                usage[4] = 64 << 10;
                (second, usage, 0)
            }
            // struct sysinfo: uptime, three loads, memory: 8 GiB of which half is free.
            _ => {
                let mut facts = vec![0; 14];
                facts[0] = now / SECOND;
                (facts[4], facts[5]) = (8 << 30, 4 << 30);
                facts[10] = 10;
                facts[13] = 1;
                (first, facts, 0)
            }
        };
        if address != 0 {
            tracee.write_words(address, &words)?;
        }
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        self.saw(id, &bytes);
        answer(result)
    }

    /// The deadline of the current call, which is computed when it is first looked at.
    pub(super) fn deadline(&mut self, id: Id, timeout: Option<u64>) -> u64 {
        let now = self.clock.now;
        let Some(thread) = self.threads.get_mut(&id) else { return now };
        let computed = timeout.map_or(u64::MAX, |timeout| now.saturating_add(timeout));
        *thread.deadline.get_or_insert(computed)
    }

    pub(super) fn sleep(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [clock, flags, requested, ..]) = self.call_of(id)?;
        let timeout = if number == SYS_nanosleep {
            match duration(tracee, clock)? {
                GO_MONITOR_SHORTEST => GO_MONITOR_LONGEST,
                other => other,
            }
        } else if flags & TIMER_ABSTIME as u64 != 0 {
            let until = duration(tracee, requested)?;
            self.clock.when(self.node_of(id), clock, until) - self.clock.now
        } else {
            duration(tracee, requested)?
        };
        let deadline = self.deadline(id, Some(timeout));
        if deadline <= self.clock.now {
            return answer(0);
        }
        Ok(Action::Wait(Wait::Time, deadline))
    }

    pub(super) fn set_alarm(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [first, second, third, ..]) = self.call_of(id)?;
        let now = self.clock.now;
        let process = self.process_of_mut(id)?;
        let (left, every) =
            process.alarm.map_or((0, 0), |(due, every)| (due.saturating_sub(now).max(1), every));
        if number == SYS_alarm {
            process.alarm = (first > 0).then(|| (now + first * SECOND, 0));
            return answer(left.div_ceil(SECOND).cast_signed());
        }
        if first != ITIMER_REAL as u64 {
            // Timers of processor time never expire, because computing takes no time.
            return answer(0);
        }
        let old = if number == SYS_getitimer { second } else { third };
        if old != 0 {
            let of = |time: u64| [time / SECOND, time % SECOND / 1_000];
            tracee.write_words(old, &[of(every), of(left)].concat())?;
        }
        if number == SYS_setitimer && second != 0 {
            let [every, every_micros, first, first_micros] = tracee.read_words(second)?;
            let (every, first) =
                (microseconds(every, every_micros), microseconds(first, first_micros));
            process.alarm = (first > 0).then(|| (now + first, every));
        }
        answer(0)
    }

    pub(super) fn timer(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [first, flags, new, old, ..]) = self.call_of(id)?;
        if number == SYS_timerfd_create {
            // TFD_CLOEXEC and TFD_NONBLOCK have the values of the flags of eventfd.
            self.rewrite(id, SYS_eventfd2, [0, flags, 0, 0, 0, 0])?;
            return perform();
        }
        let process = self.caller(id)?.process;
        let descriptor = i32::try_from(first).unwrap_or(-1);
        let Some(clock) = self.timers.clock(process, descriptor) else { return refuse(EBADF) };
        let [every, every_nanos, first, first_nanos] = tracee.read_words(new)?;
        let every = every.saturating_mul(SECOND).saturating_add(every_nanos);
        let first = first.saturating_mul(SECOND).saturating_add(first_nanos);
        let due = match first {
            0 => None,
            _ if flags & TFD_TIMER_ABSTIME as u64 != 0 => {
                Some(self.clock.when(self.node_of(id), clock, first))
            }
            _ => Some(self.clock.now + first),
        };
        self.timers.set(process, descriptor, due, every);
        if old != 0 {
            tracee.write_words(old, &[0; 4])?;
        }
        answer(0)
    }

    pub(super) fn end_timer_create(&mut self, id: Id, result: i64) -> Result<(), Trouble> {
        let descriptor = i32::try_from(result).unwrap_or(-1);
        let process = self.caller(id)?.process;
        let clock = self.call_of(id)?.1[0];
        let counter = self.process_of_mut(id)?;
        counter.forget(descriptor);
        let counter = counter.copy(descriptor)?;
        self.timers.add(process, descriptor, counter, clock);
        Ok(())
    }
}
