//! Futexes: threads that wait for a value to change, woken in the order in which they came.

use libc::*;

use super::time::read_timespec_nanos;
use super::{answer, refuse};
use crate::scheduler::threads::FutexKey as Key;
use crate::tracer::tables::{Id, Next, State, Wait};
use crate::tracer::world::{Action, Trouble, World};

/// Flag added to the inode number in the key of a shared futex, to distinguish it from a process id.
const SHARED: u64 = 1 << 63;

impl World {
    pub(super) fn futex(&mut self, id: Id) -> Result<Action, Trouble> {
        let (tracee, [address, operation, value, timeout, second, third]) = self.call_of(id)?;
        let operation = operation as i32;
        if operation & FUTEX_PRIVATE_FLAG != 0 && self.caller(id)?.deadline.is_none() {
            self.count_stop(id)?;
        }
        let key = self.futex_key(id, address, operation & FUTEX_PRIVATE_FLAG != 0)?;
        let count = usize::try_from(value as u32).unwrap_or(usize::MAX);
        let all = u32::MAX;
        match operation & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME) {
            wait @ (FUTEX_WAIT | FUTEX_WAIT_BITSET) => {
                if self.caller(id)?.deadline.is_some_and(|deadline| deadline <= self.clock.now) {
                    return refuse(ETIMEDOUT);
                }
                if !self.caller(id)?.must_wait && tracee.read_u32(address)? != value as u32 {
                    return refuse(EAGAIN);
                }
                let timeout = match timeout {
                    0 => None,
                    at if wait == FUTEX_WAIT => Some(read_timespec_nanos(tracee, at)?),
                    at => {
                        let is_wall = operation & FUTEX_CLOCK_REALTIME != 0;
                        let clock = if is_wall { CLOCK_REALTIME } else { CLOCK_MONOTONIC };
                        let until = read_timespec_nanos(tracee, at)?;
                        let when =
                            self.clock.simulated_time_of(self.node_of(id), clock as u64, until);
                        Some(when - self.clock.now)
                    }
                };
                let bits = if wait == FUTEX_WAIT { all } else { third as u32 };
                self.futex_waits += 1;
                let deadline = self.deadline(id, timeout);
                let order = self.futex_waits;
                Ok(Action::Wait(Wait::Futex { key, bits, order }, deadline))
            }
            FUTEX_WAKE => answer(self.wake_futex(key, count, all)),
            FUTEX_WAKE_BITSET => answer(self.wake_futex(key, count, third as u32)),
            requeue @ (FUTEX_REQUEUE | FUTEX_CMP_REQUEUE) => {
                if requeue == FUTEX_CMP_REQUEUE && tracee.read_u32(address)? != third as u32 {
                    return refuse(EAGAIN);
                }
                let to = self.futex_key(id, second, operation & FUTEX_PRIVATE_FLAG != 0)?;
                let woken = self.wake_futex(key, count, all);
                // The fourth argument is a number here.
                answer(woken + self.move_futex(key, to, timeout as u32))
            }
            FUTEX_WAKE_OP => self.wake_operation(id, key, count),
            _ => self.refuse_call(id, "futex with priority inheritance", ENOSYS),
        }
    }

    /// The key that identifies a futex. Processes that share one see it at different addresses.
    fn futex_key(&self, id: Id, address: u64, is_private: bool) -> Result<Key, Trouble> {
        let thread = self.caller(id)?;
        let own = (u64::from(thread.process), address);
        if is_private {
            return Ok(own);
        }
        let maps = self.enclosure.read_proc_file(thread.tracee.0, "maps")?;
        let maps = String::from_utf8_lossy(&maps);
        // 7f0000000000-7f0000021000 rw-s 00000000 00:01 12345   /dev/shm/x
        let found = maps.lines().find_map(|line| {
            let mut words = line.split_ascii_whitespace();
            let (start, end) = words.next()?.split_once('-')?;
            let number = |text| u64::from_str_radix(text, 16).ok();
            let (start, end) = (number(start)?, number(end)?);
            if !(start..end).contains(&address) {
                return None;
            }
            let is_shared = words.next()?.ends_with('s');
            let offset = number(words.next()?)?;
            let inode: u64 = words.nth(1)?.parse().ok()?;
            // The segments of System V have their id in its place, which each node counts itself.
            let is_segment = words.next().is_some_and(|file| file.starts_with("/SYSV"));
            let inode = if is_segment { (u64::from(thread.node) + 1) << 40 | inode } else { inode };
            Some(if is_shared { (SHARED | inode, offset + address - start) } else { own })
        });
        Ok(found.unwrap_or(own))
    }

    /// Wakes threads in the order in which they began to wait. Returns their number.
    pub(crate) fn wake_futex(&mut self, key: Key, count: usize, wanted: u32) -> i64 {
        let has_bits = |id: &Id| {
            let wait = self.threads.get(id).and_then(|thread| thread.current_wait());
            matches!(wait, Some(Wait::Futex { bits, .. }) if bits & wanted != 0)
        };
        let woken: Vec<Id> =
            self.threads.at_futexes(key, key).filter(has_bits).take(count).collect();
        for id in &woken {
            self.threads.set_state(*id, State::Ready(Next::Answer(0)));
        }
        woken.len() as i64
    }

    /// Wakes the threads that wait for a robust mutex whose owner has just exited in this process. The kernel has
    /// marked the mutex, but does not know the waiters.
    pub(crate) fn wake_robust_futexes(&mut self, process: Id) {
        let own = self.threads.at_own_futexes(process).map(|(_, id)| id);
        let shared = self.threads.at_futexes((SHARED, 0), (u64::MAX, u64::MAX));
        let is_abandoned = |id: &Id| {
            let Some(thread) = self.threads.get(id) else { return false };
            let is_mutex = thread.call.rdx as u32 & FUTEX_WAITERS != 0;
            is_mutex
                && thread
                    .tracee
                    .read_u32(thread.call.rdi)
                    .is_ok_and(|word| word & FUTEX_OWNER_DIED != 0)
        };
        for id in own.chain(shared).filter(is_abandoned).collect::<Vec<Id>>() {
            self.threads.set_state(id, State::Ready(Next::Answer(0)));
        }
    }

    /// Requeues waiting threads to another futex. Returns their number.
    fn move_futex(&mut self, from: Key, key: Key, count: u32) -> i64 {
        let moved: Vec<Id> = self.threads.at_futexes(from, from).take(count as usize).collect();
        for &id in &moved {
            if let Some(&State::Waiting(Wait::Futex { bits, order, .. }, deadline)) =
                self.threads.get(&id).map(|thread| thread.state())
            {
                self.threads
                    .set_state(id, State::Waiting(Wait::Futex { key, bits, order }, deadline));
            }
        }
        moved.len() as i64
    }

    /// FUTEX_WAKE_OP: changes a second futex, wakes threads at the first, and at the second if its old value matches.
    fn wake_operation(&mut self, id: Id, key: Key, count: usize) -> Result<Action, Trouble> {
        let (tracee, [_, operation, _, more, address, encoded]) = self.call_of(id)?;
        let encoded = encoded as u32;
        let is_private = operation as i32 & FUTEX_PRIVATE_FLAG != 0;
        let second = self.futex_key(id, address, is_private)?;
        let signed = |bits: u32| ((bits << 20).cast_signed()) >> 20;
        let (mut operand, compared) = (signed(encoded >> 12 & 0xfff), signed(encoded & 0xfff));
        let old = tracee.read_u32(address)?.cast_signed();
        let operation = encoded >> 28;
        if operation & 8 != 0 {
            operand = 1 << (operand & 31);
        }
        let new = match operation & 7 {
            0 => operand,
            1 => old.wrapping_add(operand),
            2 => old | operand,
            3 => old & !operand,
            4 => old ^ operand,
            _ => return refuse(ENOSYS),
        };
        tracee.write(address, &new.to_ne_bytes())?;
        let fits = match encoded >> 24 & 15 {
            0 => old == compared,
            1 => old != compared,
            2 => old < compared,
            3 => old <= compared,
            4 => old > compared,
            5 => old >= compared,
            _ => return refuse(ENOSYS),
        };
        let mut woken = self.wake_futex(key, count, u32::MAX);
        if fits {
            woken += self.wake_futex(second, more as u32 as usize, u32::MAX);
        }
        answer(woken)
    }
}
