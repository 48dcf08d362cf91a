//! Performs a [`Halt`]: sets breakpoints, and lets go of a process.
//!
//! Nothing here takes virtual time or draws a number, so the world is the same up to its halt.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use crate::calls::Mapping;
use crate::clock::WALL_START;
use crate::functions::{self, Function};
use crate::halt::{HALTED, Halt, Halted};
use crate::tables::Id;
use crate::tracee::{Tracee, rewind_to_call};
use crate::world::World;
use crate::{WorldError, places, signals};

/// The instruction `int3`.
const BREAKPOINT: u8 = 0xcc;
/// Most names in a result.
const NAMES_MAX: usize = 10;
/// Time between two looks for the request to stop.
const LOOK: Duration = Duration::from_millis(50);

/// A halt that has not happened yet.
pub(crate) struct Halting {
    halt: Halt,
    has_begun: bool,
    /// The functions with the wanted name, by file.
    found: BTreeMap<String, Vec<Function>>,
    similar: BTreeSet<String>,
    /// The name and the replaced byte at each address, in any process of the node.
    breakpoints: BTreeMap<u64, (String, u8)>,
}

impl Halting {
    pub(crate) fn new(halt: Halt) -> Halting {
        Halting {
            halt,
            has_begun: false,
            found: BTreeMap::new(),
            similar: BTreeSet::new(),
            breakpoints: BTreeMap::new(),
        }
    }

    /// The time of the world at which it begins, if that is still to come.
    pub(crate) fn begins(&self) -> Option<u64> {
        (!self.has_begun).then_some(self.halt.from.saturating_sub(WALL_START))
    }

    fn functions_in(&mut self, file: &str, wanted: &str) -> Vec<Function> {
        let found = self.found.entry(file.to_owned()).or_insert_with(|| {
            // A file without readable symbols has no function to stop at.
            let all = functions::read(file.as_ref()).unwrap_or_default();
            let last_part = wanted.rsplit(['.', ':']).next().unwrap_or(wanted).to_lowercase();
            let similar =
                all.iter().filter(|function| function.name.to_lowercase().contains(&last_part));
            self.similar.extend(similar.take(NAMES_MAX).map(|function| function.name.clone()));
            all.into_iter().filter(|function| function.is_named(wanted)).collect()
        });
        found.clone()
    }

    /// The result if the world ends first.
    fn missed(&self) -> Halted {
        let names = self.found.values().flatten().map(|function| function.name.clone());
        let names = BTreeSet::from_iter(names);
        match (self.found.is_empty(), names.is_empty()) {
            (true, _) => Halted::NotRunning,
            (false, true) => {
                Halted::NoFunction(self.similar.iter().take(NAMES_MAX).cloned().collect())
            }
            (false, false) => Halted::NotCalled(names.into_iter().take(NAMES_MAX).collect()),
        }
    }
}

/// The file appears whole, because another process waits for it.
fn write(halted: &Halted) -> io::Result<()> {
    let path = Path::new(places::RUN).join(HALTED);
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(halted)?)?;
    fs::rename(new, path)
}

impl World {
    /// Halts, or sets the breakpoints, if the time has come.
    pub(crate) fn halt_if_due(&mut self) -> Result<(), WorldError> {
        let is_due =
            |halting: &&mut Halting| halting.begins().is_some_and(|time| time <= self.clock.now);
        let Some(halting) = self.halting.as_mut().filter(is_due) else { return Ok(()) };
        halting.has_begun = true;
        let node = halting.halt.node;
        if halting.halt.function.is_some() {
            let own = self.processes.values().filter(|process| process.node == node);
            for thread in
                own.filter_map(|process| process.threads.last().copied()).collect::<Vec<Id>>()
            {
                self.set_breakpoints(thread).map_err(WorldError::Trace)?;
            }
            return Ok(());
        }
        let main = self.nodes.get(&node).and_then(|node| self.processes.get(&node.main?));
        match main.and_then(|process| process.threads.first()) {
            Some(&thread) => self.hand_over(thread, None),
            None => {
                Err(WorldError::Tracer(format!("n{node} does not run at the moment of the halt")))
            }
        }
    }

    /// Sets the breakpoints in the code of a thread's process that has none yet.
    pub(crate) fn set_breakpoints(&mut self, id: Id) -> io::Result<()> {
        let (Some(halting), Some(thread)) = (&mut self.halting, self.threads.get(&id)) else {
            return Ok(());
        };
        let is_wanted = halting.has_begun && thread.node == halting.halt.node;
        let Some(wanted) = halting.halt.function.clone().filter(|_| is_wanted) else {
            return Ok(());
        };
        let maps = self.enclosure.about(thread.tracee.0, "maps")?;
        let maps = String::from_utf8_lossy(&maps);
        let memory = self.enclosure.memory_of(thread.tracee.0)?;
        for mapping in maps.lines().filter_map(Mapping::parse).filter(|mapping| mapping.is_code) {
            for function in halting.functions_in(mapping.file, &wanted) {
                let Some(address) = mapping.address_of(function.offset) else { continue };
                let [byte] = thread.tracee.read_code(address);
                if byte != BREAKPOINT {
                    memory.write_all_at(&[BREAKPOINT], address)?;
                    halting.breakpoints.insert(address, (function.name, byte));
                }
            }
        }
        Ok(())
    }

    /// Halts if a thread that has got SIGTRAP is at a breakpoint.
    pub(crate) fn halt_at_breakpoint(&mut self, id: Id) -> Result<(), WorldError> {
        let (Some(halting), Some(thread)) = (&self.halting, self.threads.get(&id)) else {
            return Ok(());
        };
        let tracee = thread.tracee;
        let mut registers = tracee.registers().map_err(WorldError::Trace)?;
        registers.rip -= 1;
        let breakpoint = halting.breakpoints.get(&registers.rip);
        let Some((name, _)) = breakpoint.filter(|_| thread.node == halting.halt.node) else {
            return Ok(());
        };
        for (&address, (_, byte)) in &halting.breakpoints {
            if tracee.read_code(address) == [BREAKPOINT] {
                tracee.overwrite(address, &[*byte]).map_err(WorldError::Trace)?;
            }
        }
        tracee.set_registers(&registers).map_err(WorldError::Trace)?;
        self.hand_over(id, Some(name.clone()))
    }

    /// Lets go of the process of a thread, and waits until the world is asked to stop.
    fn hand_over(&mut self, id: Id, function: Option<String>) -> Result<(), WorldError> {
        self.halting = None;
        let thread = self.threads.get(&id).ok_or(WorldError::Lost)?;
        let process = self.processes.get(&thread.process).ok_or(WorldError::Lost)?;
        for other in process.threads.iter().filter_map(|other| self.threads.get(other)) {
            if self.sleeps(other.tracee) {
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
        crate::waiter::end_interrupts();
        while !signals::stop_was_requested() {
            std::thread::sleep(LOOK);
        }
        Err(WorldError::Tracer("the world was halted".to_owned()))
    }

    /// Tells why a world that ends has not halted.
    pub(crate) fn write_missed_halt(&self) -> io::Result<()> {
        self.halting.as_ref().map_or(Ok(()), |halting| write(&halting.missed()))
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
