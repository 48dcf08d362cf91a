//! Threads that wait by polling: they repeat calls that return at once, and never block.
//!
//! Each such call takes a microsecond of virtual time and far more real time, so the awaited event
//! would hardly come nearer. A thread that only polls therefore pauses before each further poll.
//!
//! Invariant: a run is the same whether or not [`crate::direct`] makes a call. So a call that a stub
//! could make is looked at only at the end of a turn, where it always stops.

#![allow(non_upper_case_globals, reason = "the names of system calls in patterns")]

use libc::*;

use crate::calls::{is_read, is_ready};
use crate::direct;
use crate::ptrace::tracee::Registers;
use crate::scheduler::schedule::Turn;
use crate::tracer::tables::Id;
use crate::tracer::world::{READABLE, World};

/// Calls of epoll_wait(2) with a timeout of zero that take no time in one turn. Runtimes make such a
/// call between their tasks. A thread that makes more is polling.
const FREE_POLLS: u32 = 256;
/// The limit on free polls under the clock of earlier releases, which had none. Their runs still replay, because a loop
/// that reads the clock ends its turn before this number.
const EARLIER_FREE_POLLS: u32 = 1 << 16;
/// Polls in a row after which a thread pauses.
const POLLS_BEFORE_PAUSE: u32 = 256;
/// Rounds in a row after which a thread pauses, for an event loop that never blocks but makes other calls too.
const ROUNDS_BEFORE_PAUSE: u32 = 2_048;
/// The pause begins at a microsecond, and doubles up to this many times.
const PAUSE_DOUBLINGS: u32 = 10;

/// Whether this is an epoll_wait(2) with a timeout of zero.
fn is_instant_epoll(call: &Registers) -> bool {
    direct::EPOLL_WAITS.contains(&call.orig_rax.cast_signed()) && call.r10 as i32 == 0
}

impl World {
    fn free_polls_max(&self) -> u32 {
        if self.clock.has_jitter() { FREE_POLLS } else { EARLIER_FREE_POLLS }
    }

    /// The number of polls that take no time in a thread's next turn.
    pub(super) fn free_polls(&self, id: Id) -> u32 {
        let is_polling =
            self.threads.get(&id).is_some_and(|thread| thread.polls >= POLLS_BEFORE_PAUSE);
        if is_polling || self.options.full_log { 0 } else { self.free_polls_max() }
    }

    /// Lets a call pass if it is a free poll that no stub has made. At most [`FREE_POLLS`] pass in a
    /// turn, because more stops would end the turn before any time has passed.
    pub(super) fn take_free_poll(&self, call: &Registers, turn: &mut Turn) -> bool {
        let is_free = turn.free_polls > 0 && is_instant_epoll(call);
        if is_free {
            turn.free_polls = turn.free_polls.saturating_sub(self.free_polls_max() / FREE_POLLS);
        }
        is_free
    }

    /// Counts the call that a thread has just begun. Returns the pause before that call, if any.
    pub(super) fn pause_before_poll(&mut self, id: Id, turn: &Turn) -> Option<u64> {
        let thread = self.threads.get(&id)?;
        let has_no_input = || {
            let process = self.processes.get(&thread.process);
            let file = process
                .and_then(|process| process.duplicate_descriptor(thread.call.rdi as i32).ok());
            file.is_some_and(|file| !is_ready(&file, READABLE))
        };
        let is_poll = match thread.number {
            _ if is_instant_epoll(&thread.call) => true,
            number if direct::can_make(number) && turn.calls > 0 => return None,
            // Loops make these calls between their polls.
            SYS_sched_yield | SYS_futex | SYS_clock_gettime | SYS_gettimeofday | SYS_getrusage => {
                return None;
            }
            // The count begins again if such a call blocks.
            SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 | SYS_poll | SYS_ppoll
            | SYS_select | SYS_pselect6 | SYS_nanosleep | SYS_clock_nanosleep | SYS_wait4
            | SYS_waitid => true,
            // The first of a row is not worth a look at its descriptor.
            number if is_read(number) || matches!(number, SYS_accept | SYS_accept4) => {
                thread.polls == 0 || has_no_input()
            }
            _ => false,
        };
        let thread = self.threads.get_mut(&id)?;
        thread.polls = if is_poll { thread.polls.saturating_add(1) } else { 0 };
        if is_instant_epoll(&thread.call) && !self.options.full_log {
            // It has used up its free polls.
            thread.polls = thread.polls.max(POLLS_BEFORE_PAUSE);
        }
        let mut excess = thread.polls.checked_sub(POLLS_BEFORE_PAUSE);
        if matches!(thread.number, SYS_poll | SYS_ppoll | SYS_select | SYS_pselect6) {
            thread.rounds = thread.rounds.saturating_add(1);
            excess = excess.max(thread.rounds.checked_sub(ROUNDS_BEFORE_PAUSE));
        }
        Some(1_000 << excess?.min(PAUSE_DOUBLINGS))
    }
}
