//! Beginnings and ends of threads and processes, and their signals.

use std::io;

use crate::WorldError;
use crate::instructions::{self, Emulated};
use crate::tables::{Id, Next, State, Wait};
use crate::tracee::Tracee;
use crate::world::World;

/// Signals that would stop a process. Nodes are paused by the world instead.
const STOPPING: [i32; 4] = [libc::SIGSTOP, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];

impl World {
    /// Takes over a thread or process that a thread has made.
    pub(crate) fn thread_made(&mut self, parent: Id, waits: bool) -> Result<(), WorldError> {
        let Some(thread) = self.threads.get(&parent) else { return Ok(()) };
        let (number, flags, clears) = (thread.number, thread.call.rdi, thread.call.r10);
        let made = thread.tracee.made().map_err(WorldError::Trace)?;
        self.waiter.wait(made).map_err(|why| self.no_stop(parent, why))?;
        let old = thread.process;
        let has = |flag: i32| number == libc::SYS_clone && flags & flag as u64 != 0;
        let process = if has(libc::CLONE_THREAD) {
            old
        } else {
            let node = self.processes.get(&old).map_or(0, |process| process.node);
            let new = self.add_process(node, made)?;
            let known = self.processes.get(&old).map(|process| process.never_block.clone());
            if let (Some(process), Some(known)) = (self.processes.get_mut(&new), known) {
                process.never_block = known;
            }
            new
        };
        let id = self.add_thread(made, process);
        if has(libc::CLONE_CHILD_CLEARTID)
            && let Some(thread) = self.threads.get_mut(&id)
        {
            thread.clears = clears;
        }
        if waits && let Some(thread) = self.threads.get_mut(&parent) {
            thread.state = State::Waiting(Wait::Vfork(process), u64::MAX);
        }
        Ok(())
    }

    /// Lets the parent go on that waits in vfork(2) for this process.
    pub(crate) fn end_vfork(&mut self, process: Id) {
        for thread in self.threads.values_mut() {
            if matches!(thread.state, State::Waiting(Wait::Vfork(child), _) if child == process) {
                thread.state = State::Ready(Next::Run);
            }
        }
    }

    /// Whether this thread is the first of its process and has just left before the others: its end
    /// is reported after theirs.
    pub(crate) fn leaves_first(&mut self, id: Id) -> bool {
        let Some(thread) = self.threads.get_mut(&id) else { return false };
        let process = self.processes.get(&thread.process);
        let leaves = thread.number == libc::SYS_exit
            && process.is_some_and(|it| it.outside == thread.tracee.0 && it.threads.len() > 1);
        if leaves {
            thread.state = State::Waiting(Wait::Left, u64::MAX);
            thread.number = -1;
        }
        leaves
    }

    /// Handles the end of a running thread, and of its process if that ended too.
    pub(crate) fn thread_ended(&mut self, id: Id, status: i32) -> Result<(), WorldError> {
        let Some(thread) = self.threads.remove(&id) else { return Ok(()) };
        let Some(process) = self.processes.get_mut(&thread.process) else { return Ok(()) };
        process.threads.remove(&id);
        let left: Vec<Id> = process.threads.iter().copied().collect();
        let is_waiting = |id: &Id| {
            let state = self.threads.get(id).map(|thread| &thread.state);
            matches!(state, Some(State::Waiting(Wait::Left, _)))
        };
        if thread.number == libc::SYS_exit && !left.iter().all(is_waiting) {
            if thread.clears != 0 {
                self.wake_futex((u64::from(thread.process), thread.clears), usize::MAX, u32::MAX);
            }
            return Ok(());
        }
        self.reap(thread.process, status)
    }

    /// Waits for the end of all threads of a process that is ending, and forgets it.
    fn reap(&mut self, id: Id, mut status: i32) -> Result<(), WorldError> {
        let Some(process) = self.processes.remove(&id) else { return Ok(()) };
        let mut threads: Vec<(bool, Id, Tracee)> = Vec::new();
        for thread in &process.threads {
            if let Some(removed) = self.threads.remove(thread) {
                // The first thread ends last.
                threads.push((removed.tracee.0 == process.outside, *thread, removed.tracee));
            }
        }
        threads.sort_unstable();
        for (is_first, _, thread) in threads {
            let ended = self.waiter.wait_for_end(thread).map_err(|why| self.no_stop(0, why))?;
            if is_first {
                status = ended;
            }
        }
        self.timers.forget_process(id);
        self.end_vfork(id);
        for thread in self.threads.values_mut() {
            if matches!(thread.state, State::Waiting(Wait::Child, _)) {
                thread.state = State::Ready(Next::Run);
            }
        }
        self.record_event(process.node, &format!("process {} ended: {status}", process.inside))?;
        let node = self.nodes.get_mut(&process.node);
        if let Some(node) = node.filter(|node| node.main == Some(id)) {
            (node.main, node.status) = (None, Some(status));
            self.kill_node(process.node)?;
        }
        self.wake_signalled();
        Ok(())
    }

    /// Kills a process at once.
    pub(crate) fn kill_process(&mut self, id: Id) -> Result<(), WorldError> {
        let Some(process) = self.processes.get(&id) else { return Ok(()) };
        // SAFETY: passes numbers only.
        if unsafe { libc::kill(process.outside, libc::SIGKILL) } != 0 {
            return Err(WorldError::Trace(io::Error::last_os_error()));
        }
        self.reap(id, 128 + libc::SIGKILL)
    }

    /// Kills all processes of a node at once.
    pub(crate) fn kill_node(&mut self, node: u16) -> Result<(), WorldError> {
        while let Some(id) =
            self.processes.iter().find(|(_, process)| process.node == node).map(|(id, _)| *id)
        {
            self.kill_process(id)?;
        }
        Ok(())
    }

    /// Kills everything that is left at the end.
    pub(crate) fn end_all(&mut self) {
        let all: Vec<Id> = self.processes.keys().copied().collect();
        for id in all {
            // Processes that cannot be killed end with the tracer.
            let _ = self.kill_process(id);
        }
    }

    /// Handles a signal that a thread is about to receive.
    pub(crate) fn signalled(&mut self, id: Id, signal: i32) -> Result<(), WorldError> {
        let Some(thread) = self.threads.get(&id) else { return Ok(()) };
        let node = self.processes.get(&thread.process).map_or(0, |process| process.node);
        if matches!(signal, libc::SIGSEGV | libc::SIGILL)
            && let Some(random) = self.nodes.get_mut(&node).map(|node| &mut node.random)
        {
            let now = self.clock.read(node, libc::CLOCK_MONOTONIC as u64);
            let emulated = instructions::emulate(thread.tracee, signal, now, random);
            match emulated.map_err(WorldError::Trace)? {
                Emulated::No => {}
                Emulated::Clock => {
                    self.clock.pass(crate::clock::READ_COST);
                    return Ok(());
                }
                Emulated::Random => return Ok(()),
            }
        }
        self.record_event(node, &format!("thread {id} gets signal {signal}"))?;
        if let Some(thread) = self.threads.get_mut(&id).filter(|_| !STOPPING.contains(&signal)) {
            thread.signal = signal;
        }
        Ok(())
    }

    /// Ends the waits of threads that have a signal to receive. Must be called after anything that
    /// may have sent one.
    pub(crate) fn wake_signalled(&mut self) {
        let processes: Vec<Vec<Id>> =
            self.processes.values().map(|it| it.threads.iter().copied().collect()).collect();
        for threads in processes {
            // Signals to the process go to the first thread that does not block them.
            let mut taken = 0;
            for id in threads {
                let Some(thread) = self.threads.get_mut(&id) else { continue };
                let State::Waiting(wait, _) = &thread.state else { continue };
                // A signal does not end a sync. A busy wait receives it in a moment.
                if matches!(wait, Wait::Left | Wait::Vfork(_) | Wait::Disk(_) | Wait::Busy) {
                    continue;
                }
                let pending = |of_process| thread.tracee.pending_signals(of_process).unwrap_or(0);
                let pending = pending(false) | pending(true) & !taken;
                if pending == 0 {
                    continue;
                }
                let blocked = thread.tracee.blocked_signals().unwrap_or(0);
                let mask = |address: u64| match address {
                    0 => None,
                    _ => thread.tracee.read_words::<1>(address).ok().map(|[mask]| mask),
                };
                let call = &thread.call;
                let during = match thread.number {
                    libc::SYS_rt_sigsuspend => mask(call.rdi),
                    // It waits for signals that are blocked.
                    libc::SYS_rt_sigtimedwait => mask(call.rdi).map(|awaited| !awaited & blocked),
                    libc::SYS_ppoll => mask(call.r10),
                    libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => mask(call.r8),
                    libc::SYS_pselect6 => mask(call.r9).and_then(mask),
                    _ => None,
                };
                let next = match during {
                    // The program handles it, and then makes the call once more.
                    _ if wait.then() == Next::Run && pending & !blocked != 0 => Next::Run,
                    // The kernel returns at once, because the signal is pending.
                    Some(during) if pending & !during != 0 => Next::Perform,
                    None if pending & !blocked != 0 => Next::Answer(-i64::from(libc::EINTR)),
                    _ => continue,
                };
                taken |= pending;
                thread.state = State::Ready(next);
            }
        }
    }
}
