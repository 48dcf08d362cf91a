//! Signals to the programs of a world.
//!
//! The kernel keeps pending signals and runs their handlers. But a thread that waits is stopped by
//! the tracer, so the tracer has to end its wait, with the result that Linux would give.

use libc::{EINTR, SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH};

use crate::WorldError;
use crate::ptrace::instructions::{self, Emulated};
use crate::requests::SignalledChild;
use crate::tracer::tables::{Id, Next, Thread, Wait};
use crate::tracer::world::{Action, Trouble, World};

/// Signals that would stop a process. Nodes are paused by the world instead.
const STOPPING: u64 =
    signal_bit(SIGSTOP) | signal_bit(SIGTSTP) | signal_bit(SIGTTIN) | signal_bit(SIGTTOU);
/// Signals without an effect, unless a program has a handler.
const HARMLESS: u64 = STOPPING
    | signal_bit(SIGCHLD)
    | signal_bit(SIGCONT)
    | signal_bit(SIGURG)
    | signal_bit(SIGWINCH);
/// The result with which the kernel restarts a call after a handler with `SA_RESTART`.
const ERESTARTSYS: i64 = 512;

/// The bit of a signal in a signal set.
pub(crate) const fn signal_bit(signal: i32) -> u64 {
    1_u64.wrapping_shl((signal - 1).cast_unsigned())
}

/// The signals that the current call of a thread blocks, if it names its own.
fn mask_of_call(thread: &Thread) -> Option<u64> {
    let word = |address: u64| match address {
        0 => None,
        _ => thread.tracee.read_words::<1>(address).ok().map(|[word]| word),
    };
    let call = &thread.call;
    match thread.number {
        libc::SYS_rt_sigsuspend => word(call.rdi),
        libc::SYS_ppoll => word(call.r10),
        libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => word(call.r8),
        libc::SYS_pselect6 => word(call.r9).and_then(word),
        _ => None,
    }
}

impl World {
    /// Sends a signal to a process, as the kernel would.
    pub(crate) fn send_signal(&mut self, process: Id, signal: i32) {
        if self.signal_to_file(process, signal, 0).unwrap_or(false) {
            return;
        }
        if let Some(target) = self.processes.get(&process) {
            // SAFETY: passes numbers only.
            unsafe { libc::kill(target.outside, signal) };
        }
        self.wake_signalled(process);
    }

    /// The signals that the process of a thread has set to be ignored, and those for which it has a handler.
    fn ignored_and_caught(&self, thread: &Thread) -> [u64; 2] {
        let status = self.enclosure.read_proc_file(thread.tracee.0, "status").unwrap_or_default();
        let status = String::from_utf8_lossy(&status);
        let set = |name: &str| {
            let digits = status.lines().find_map(|line| line.strip_prefix(name));
            digits.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0)
        };
        ["SigIgn:", "SigCgt:"].map(set)
    }

    /// The signals to which the process of a thread does not react.
    fn ignored_signals(&self, thread: &Thread) -> u64 {
        let [ignored, caught] = self.ignored_and_caught(thread);
        ignored | HARMLESS & !caught
    }

    /// The pending signals that a thread would act on if it ran.
    fn noticed(&self, thread: &Thread, pending: u64) -> u64 {
        if pending == 0 {
            return 0;
        }
        let awaited = match thread.number {
            libc::SYS_rt_sigtimedwait => {
                thread.tracee.read_words(thread.call.rdi).unwrap_or([0])[0]
            }
            _ => 0,
        };
        let blocked = mask_of_call(thread).or_else(|| thread.tracee.blocked_signals().ok());
        match pending & !blocked.unwrap_or(u64::MAX) {
            0 => pending & awaited,
            unblocked => pending & awaited | unblocked & !self.ignored_signals(thread),
        }
    }

    /// Schedules next those threads of a process that have a signal to receive. Must be called after anything that may
    /// have sent one.
    pub(crate) fn wake_signalled(&mut self, process: Id) {
        let Some(process) = self.processes.get(&process) else { return };
        // Signals to the process go to the first thread that does not block them.
        let mut shared = None;
        for id in process.threads.clone() {
            let Some(thread) = self.threads.get_mut(&id) else { continue };
            thread.may_have_signal = true;
            if thread.current_wait().is_some_and(|wait| !wait.is_interruptible()) {
                continue;
            }
            let tracee = thread.tracee;
            let shared = shared.get_or_insert_with(|| tracee.pending_signals(true).unwrap_or(0));
            let pending = tracee.pending_signals(false).unwrap_or(0) | *shared;
            let noticed = self.threads.get(&id).map_or(0, |thread| self.noticed(thread, pending));
            if noticed != 0 {
                self.threads.wake(id);
            }
            if noticed & *shared != 0 && !self.receivers.contains(&id) {
                self.receivers.push_back(id);
            }
            *shared &= !noticed;
        }
    }

    /// Ends a call that would wait, if a signal is pending. Returns any other action unchanged.
    pub(crate) fn unless_signalled(&mut self, id: Id, action: Action) -> Result<Action, Trouble> {
        let (Action::Wait(wait, deadline), Some(thread)) = (&action, self.threads.get(&id)) else {
            return Ok(action);
        };
        if !thread.may_have_signal || !wait.is_interruptible() {
            return Ok(action);
        }
        let pending =
            thread.tracee.pending_signals(false)? | thread.tracee.pending_signals(true)?;
        let is_interrupted = self.noticed(thread, pending) != 0;
        let has_mask = thread.number == libc::SYS_rt_sigtimedwait || mask_of_call(thread).is_some();
        let Some(thread) = self.threads.get_mut(&id) else { return Ok(action) };
        thread.may_have_signal = pending != 0;
        if !is_interrupted {
            return Ok(action);
        }
        if has_mask {
            // The kernel returns at once, because the signal is pending.
            return Ok(Action::Go(Next::Perform));
        }
        if thread.transferred > 0 {
            return Ok(Action::Go(Next::Answer(thread.transferred.cast_signed())));
        }
        // See signal(7): calls with a timeout, and those that wait for many things, never restart.
        thread.restarts = *deadline == u64::MAX
            && !matches!(wait, Wait::Time)
            && !matches!(
                thread.number,
                libc::SYS_poll
                    | libc::SYS_ppoll
                    | libc::SYS_select
                    | libc::SYS_pselect6
                    | libc::SYS_epoll_wait
                    | libc::SYS_epoll_pwait
                    | libc::SYS_epoll_pwait2
            );
        if let Wait::Connection(connection) = wait {
            self.network.continue_in_background(*connection)?;
        }
        self.write_time_left(id)?;
        Err(Trouble::Errno(EINTR))
    }

    /// Handles a signal that a thread is about to receive.
    pub(crate) fn handle_signal(&mut self, id: Id, signal: i32) -> Result<(), WorldError> {
        let Some(thread) = self.threads.get_mut(&id) else { return Ok(()) };
        let node = thread.node;
        if std::mem::take(&mut thread.restarts) {
            let mut registers = thread.call;
            registers.rax = (-ERESTARTSYS).cast_unsigned();
            thread.tracee.set_registers(&registers).map_err(WorldError::Trace)?;
        } else if matches!(signal, libc::SIGSEGV | libc::SIGILL)
            && let Some(random) = self.nodes.get_mut(&node).map(|node| &mut node.random)
        {
            let now = self.clock.read(node, libc::CLOCK_MONOTONIC as u64);
            let emulated = instructions::emulate(thread.tracee, signal, now, random);
            match emulated.map_err(WorldError::Trace)? {
                Emulated::No => {}
                Emulated::Clock => {
                    self.clock.pass_read(crate::scheduler::turns::CALL_COST);
                    return Ok(());
                }
                Emulated::Throw => {
                    self.clock.advance(crate::ptrace::throws::COST);
                    return Ok(());
                }
                Emulated::Random => return Ok(()),
            }
        }
        self.record_event(node, &format!("thread {id} gets signal {signal}"))?;
        if signal_bit(signal) & HARMLESS == 0 {
            let program = self.program_of(id);
            let process = self.threads.get(&id).map(|thread| thread.process);
            if let Some(process) = process.and_then(|process| self.processes.get_mut(&process)) {
                process.last_signal = Some(SignalledChild { program, signal });
            }
        }
        let Some(thread) = self.threads.get(&id) else { return Ok(()) };
        let stops = signal_bit(signal) & STOPPING != 0
            && signal_bit(signal) & self.ignored_signals(thread) != 0;
        let is_fatal = stacks::CRASH_SIGNALS.contains(&signal)
            && self.ignored_and_caught(thread).iter().all(|set| set & signal_bit(signal) == 0);
        if is_fatal {
            self.note_crash(node, id, signal);
        }
        if stops {
            self.note_refusal(id, "being stopped by a signal");
        } else if let Some(thread) = self.threads.get_mut(&id) {
            thread.signal = signal;
        }
        Ok(())
    }
}
