//! Calls that read clocks, or sleep.

use libc::*;

use super::{answer, refuse};
use crate::clock::SECOND;
use crate::ptrace::tracee::Tracee;
use crate::tracer::tables::{Id, Wait};
use crate::tracer::world::{Action, Trouble, World};

/// Go's monitor thread sleeps for a time between these bounds, which causes a third of a Go program's system calls. In
/// a simulation it always sleeps for the longest.
const GO_MONITOR_SHORTEST: u64 = 20_000;
const GO_MONITOR_LONGEST: u64 = 10_000_000;

/// Limit on the backoff of a thread that only yields: 2 to the power of this, in microseconds.
const YIELD_DOUBLINGS: u32 = 10;

/// Nanoseconds of a `timespec`.
pub(super) fn timespec_to_nanos([seconds, nanoseconds]: [u64; 2]) -> Result<u64, Trouble> {
    match (seconds.cast_signed(), nanoseconds) {
        (0.., 0..SECOND) => Ok(seconds.saturating_mul(SECOND).saturating_add(nanoseconds)),
        _ => refuse(EINVAL),
    }
}

/// Nanoseconds of a `timeval`.
pub(super) fn timeval_to_nanos([seconds, micros]: [u64; 2]) -> Result<u64, Trouble> {
    timespec_to_nanos([seconds, micros.saturating_mul(1_000)])
}

/// Nanoseconds of a `timespec` in a program.
pub(super) fn read_timespec_nanos(tracee: Tracee, address: u64) -> Result<u64, Trouble> {
    timespec_to_nanos(tracee.read_words(address)?)
}

pub(super) fn to_timespec(time: u64) -> [u64; 2] {
    [time / SECOND, time % SECOND]
}

pub(super) fn to_timeval(time: u64) -> [u64; 2] {
    let micros = time.div_ceil(1_000);
    [micros / 1_000_000, micros % 1_000_000]
}

impl World {
    pub(super) fn read_clock(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [first, second, ..]) = self.call_of(id)?;
        let node = self.node_of(id);
        self.clock.pass_read(crate::clock::READ_COST);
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
        self.record_call_data(id, &bytes);
        answer(result)
    }

    /// The deadline of the current call. It is computed from `timeout` the first time, and kept for retries.
    pub(super) fn deadline(&mut self, id: Id, timeout: Option<u64>) -> u64 {
        let now = self.clock.now;
        let Some(thread) = self.threads.get_mut(&id) else { return now };
        let computed = timeout.map_or(u64::MAX, |timeout| now.saturating_add(timeout));
        *thread.deadline.get_or_insert(computed)
    }

    pub(super) fn sleep(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        if self.caller(id)?.deadline.is_some_and(|deadline| deadline <= self.clock.now) {
            return answer(0);
        }
        let (tracee, [clock, flags, requested, ..]) = self.call_of(id)?;
        let timeout = if number == SYS_nanosleep {
            // Only Go's runtime makes the call with the time on the very top of the stack.
            let is_go = clock == self.caller(id)?.call.rsp && flags == 0;
            match read_timespec_nanos(tracee, clock)? {
                GO_MONITOR_SHORTEST if is_go => GO_MONITOR_LONGEST,
                other => other,
            }
        } else if flags & TIMER_ABSTIME as u64 != 0 {
            let until = read_timespec_nanos(tracee, requested)?;
            self.clock.simulated_time_of(self.node_of(id), clock, until) - self.clock.now
        } else {
            read_timespec_nanos(tracee, requested)?
        };
        let deadline = self.deadline(id, Some(timeout));
        if deadline <= self.clock.now {
            return answer(0);
        }
        Ok(Action::Wait(Wait::Time, deadline))
    }

    /// Writes the time left until the deadline to the caller's memory, if the current call asks for it.
    pub(crate) fn write_time_left(&self, id: Id) -> Result<(), Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let thread = self.caller(id)?;
        let left = thread.deadline.unwrap_or(0).saturating_sub(self.clock.now);
        let (at, words) = match thread.number {
            SYS_nanosleep => (arguments[1], to_timespec(left)),
            SYS_clock_nanosleep if arguments[1] as i32 & TIMER_ABSTIME == 0 => {
                (arguments[3], to_timespec(left))
            }
            SYS_select => (arguments[4], to_timeval(left)),
            SYS_pselect6 => (arguments[4], to_timespec(left)),
            SYS_ppoll => (arguments[2], to_timespec(left)),
            _ => return Ok(()),
        };
        // Linux too ignores memory that cannot be written here.
        let _ = (at != 0).then(|| tracee.write_words(at, &words));
        Ok(())
    }

    /// sched_yield(2). A thread that yields in a loop waits for another one, which may be stalled. So
    /// each further call takes twice as long.
    pub(super) fn give_way(&mut self, id: Id) -> Result<Action, Trouble> {
        let thread = self.caller_mut(id)?;
        // The clock functions yield too, so that events are not late.
        if crate::clock::is_own_code(thread.call.rip) {
            return Ok(Action::GiveWay(0));
        }
        thread.yields += 1;
        let pause = 1_000 << thread.yields.min(YIELD_DOUBLINGS);
        Ok(Action::Wait(Wait::Delayed(0), self.clock.now + pause))
    }
}
