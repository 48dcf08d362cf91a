//! Performs a [`Halt`]: lets go of a process at its time or function.
//!
//! Nothing here takes virtual time or draws a number, so the world is the same up to its halt.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use crate::WorldError;
use crate::api::places;
use crate::clock::WALL_START;
use crate::debugging::breakpoints::{Breakpoints, NAMES_MAX, Search};
use crate::halt::{HALTED, Halt, Halted};
use crate::ptrace::signals;
use crate::ptrace::tracee::{Tracee, rewind_to_call};
use crate::tracer::tables::Id;
use crate::tracer::world::World;

/// Interval at which a halted simulation polls for the request to stop.
const LOOK: Duration = Duration::from_millis(50);

/// A halt that has not happened yet.
pub(crate) struct PendingHalt {
    halt: Halt,
    has_begun: bool,
}

impl PendingHalt {
    pub(crate) fn new(halt: Halt) -> PendingHalt {
        PendingHalt { halt, has_begun: false }
    }

    /// The simulation time at which the halt becomes active, if that is still to come.
    pub(crate) fn activation_time(&self) -> Option<u64> {
        (!self.has_begun).then_some(self.halt.from.saturating_sub(WALL_START))
    }

    /// The function at which this node should halt now, if any.
    pub(crate) fn awaited_function(&self, node: u16) -> Option<&str> {
        self.halt.function.as_deref().filter(|_| self.has_begun && node == self.halt.node)
    }

    /// The result to report if the simulation ends before the halt.
    fn missed(&self, breakpoints: &Breakpoints) -> Halted {
        match self.halt.function.as_ref().and_then(|name| breakpoints.searches.get(name)) {
            None => Halted::NotRunning,
            Some(Search { found, similar }) if found.is_empty() => {
                Halted::NoFunction(similar.iter().take(NAMES_MAX).cloned().collect())
            }
            Some(Search { found, .. }) => {
                Halted::NotCalled(found.values().take(NAMES_MAX).cloned().collect())
            }
        }
    }
}

/// Writes the result atomically, because another process is waiting for the file.
fn write(halted: &Halted) -> io::Result<()> {
    let path = Path::new(places::RUN).join(HALTED);
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(halted)?)?;
    fs::rename(new, path)
}

impl World {
    /// Halts, or begins to wait for the function, if the time has come.
    pub(crate) fn halt_if_due(&mut self) -> Result<(), WorldError> {
        let is_due = |halting: &&mut PendingHalt| {
            halting.activation_time().is_some_and(|time| time <= self.clock.now)
        };
        let Some(halting) = self.halting.as_mut().filter(is_due) else { return Ok(()) };
        halting.has_begun = true;
        let node = halting.halt.node;
        if halting.halt.function.is_some() {
            return Ok(());
        }
        let main = self.nodes.get(&node).and_then(|node| self.processes.get(&node.main?));
        match main.and_then(|process| process.threads.first()) {
            Some(&thread) => self.hand_over(thread, None),
            None => {
                Err(WorldError::Tracer(format!("n{node} is not running at the requested moment")))
            }
        }
    }

    /// Detaches from the thread's process for a debugger, and waits until the simulation is asked to stop.
    pub(crate) fn hand_over(&mut self, id: Id, function: Option<String>) -> Result<(), WorldError> {
        self.halting = None;
        let thread = self.threads.get(&id).ok_or(WorldError::Lost)?;
        let process = self.processes.get(&thread.process).ok_or(WorldError::Lost)?;
        process.armed.remove(thread.tracee).map_err(WorldError::Trace)?;
        for other in process.threads.iter().filter_map(|other| self.threads.get(other)) {
            if self.is_sleeping(other.tracee) {
                other
                    .tracee
                    .send_stop()
                    .and_then(|()| other.tracee.wait())
                    .map_err(WorldError::Trace)?;
            }
            // A first thread that has left cannot be detached, and needs not be.
            let _ = release(other.tracee);
        }
        let time = WALL_START + self.clock.now;
        let halted =
            Halted::At { time, process: process.outside, thread: thread.tracee.0, function };
        write(&halted).map_err(WorldError::Log)?;
        crate::ptrace::waiter::end_interrupts();
        while !signals::stop_was_requested() {
            std::thread::sleep(LOOK);
        }
        Err(WorldError::Tracer("the simulation was halted".to_owned()))
    }

    /// Writes the reason why the simulation ended without halting.
    pub(crate) fn write_missed_halt(&self) -> io::Result<()> {
        self.halting.as_ref().map_or(Ok(()), |halting| write(&halting.missed(&self.breakpoints)))
    }
}

/// Detaches a thread so that it stops before its next instruction, and begins no system call.
fn release(thread: Tracee) -> io::Result<()> {
    let mut registers = thread.registers()?;
    if registers.orig_rax != u64::MAX && registers.rax.cast_signed() == -i64::from(libc::ENOSYS) {
        let number = std::mem::replace(&mut registers.orig_rax, u64::MAX);
        rewind_to_call(&mut registers, number);
        thread.set_registers(&registers)?;
    }
    // A pending signal would otherwise run its handler first.
    thread.block_signals(u64::MAX)?;
    thread.send_stop()?;
    thread.detach()
}
