//! Timers of programs in virtual time: timerfd_create(2), timer_create(2), alarm(2) and setitimer(2).

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;

use crate::WorldError;
use crate::ptrace::tracee::Tracee;
use crate::scheduler::threads::poll_now;
use crate::tracer::tables::Id;
use crate::tracer::world::World;

/// The name of a timer within its process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Alarm,
    Descriptor(i32),
    Posix(i32),
}

/// The effect of an expiration.
pub(crate) enum Effect {
    Nothing,
    /// SIGALRM, as from kill(2).
    Alarm,
    /// The tracer writes to this eventfd.
    Counts(File),
    /// A signal with a value, to one thread or to the process.
    Signal {
        signal: i32,
        value: u64,
        thread: Option<Tracee>,
    },
}

pub(crate) struct Timer {
    effect: Effect,
    pub(crate) clock: u64,
    due: Option<u64>,
    /// Time between two expirations; 0 for one only.
    every: u64,
    /// Expirations that were missed while its last signal was pending.
    pub(crate) overruns: u64,
}

impl Timer {
    pub(crate) fn new(clock: u64, effect: Effect) -> Timer {
        Timer { effect, clock, due: None, every: 0, overruns: 0 }
    }

    /// The time between two expirations, and until the next one; 0 for none.
    pub(crate) fn interval_and_remaining(&self, now: u64) -> [u64; 2] {
        [self.every, self.due.map_or(0, |due| due.saturating_sub(now).max(1))]
    }

    /// Sets the timer, and forgets expirations that the program has not read.
    pub(crate) fn set(&mut self, due: Option<u64>, every: u64) {
        self.due = due;
        self.every = every;
        self.overruns = 0;
        if let Effect::Counts(counter) = &mut self.effect {
            let mut polls =
                [libc::pollfd { fd: counter.as_raw_fd(), events: libc::POLLIN, revents: 0 }];
            poll_now(&mut polls);
            if polls[0].revents != 0 {
                let _ = counter.read(&mut [0; 8]);
            }
        }
    }
}

/// The timers of all processes.
#[derive(Default)]
pub(crate) struct Timers(pub(crate) BTreeMap<(Id, Name), Timer>);

impl Timers {
    /// Removes the timers of a process whose names satisfy `fits`.
    pub(crate) fn remove(&mut self, process: Id, fits: impl Fn(Name) -> bool) {
        self.0.retain(|&(owner, name), _| owner != process || !fits(name));
    }

    pub(crate) fn next_due_time(&self) -> Option<u64> {
        self.0.values().filter_map(|timer| timer.due).min()
    }
}

impl World {
    /// Lets timers expire whose time has come.
    pub(crate) fn fire_timers(&mut self) -> Result<(), WorldError> {
        let now = self.clock.now;
        let mut alarmed = Vec::new();
        let mut signalled = Vec::new();
        for (&(process, name), timer) in &mut self.timers.0 {
            let Some(due) = timer.due.filter(|&due| due <= now) else { continue };
            let periods = 1 + (now - due).checked_div(timer.every).unwrap_or(0);
            timer.due = (timer.every > 0).then(|| due.saturating_add(periods * timer.every));
            match (&mut timer.effect, name, self.processes.get(&process)) {
                (Effect::Alarm, ..) => alarmed.push(process),
                (Effect::Counts(counter), ..) => {
                    counter.write_all(&periods.to_ne_bytes()).map_err(WorldError::Trace)?;
                }
                (
                    &mut Effect::Signal { signal, value, thread },
                    Name::Posix(number),
                    Some(owner),
                ) => {
                    let receiver = thread.unwrap_or(Tracee(owner.outside));
                    let is_pending =
                        receiver.pending_signal_infos(thread.is_none()).is_ok_and(|pending| {
                            pending.iter().any(|info| info.timer() == Some(number))
                        });
                    if is_pending {
                        timer.overruns += periods;
                        continue;
                    }
                    timer.overruns = periods - 1;
                    let head = [signal, 0, libc::SI_TIMER, 0, number, timer.overruns as i32];
                    queue_signal(owner.outside, thread, head, value);
                    signalled.push(process);
                }
                _ => {}
            }
        }
        for process in alarmed {
            self.send_signal(process, libc::SIGALRM);
        }
        for process in signalled {
            self.wake_signalled(process);
        }
        Ok(())
    }
}

/// Queues a signal whose `siginfo_t` begins with these six numbers and a value.
fn queue_signal(process: i32, thread: Option<Tracee>, head: [i32; 6], value: u64) {
    let mut info = [0_i32; 32];
    info[..6].copy_from_slice(&head);
    info[6..8].copy_from_slice(&[value as i32, (value >> 32) as i32]);
    // SAFETY: the kernel reads the 128 bytes of the array. It fails only if the receiver has ended.
    unsafe {
        match thread {
            None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, head[0], info.as_ptr()),
            Some(Tracee(thread)) => {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread, head[0], info.as_ptr())
            }
        };
    }
}
