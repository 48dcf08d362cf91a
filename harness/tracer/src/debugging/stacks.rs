//! The stacks of stopped threads: at events, in loops, and at crashes.

use std::fs::File;

use stacks::{CodeMapping, Frame, Registers, Stack};

use crate::calls::Mapping;
use crate::requests::SignalledChild;
use crate::tracer::tables::Id;
use crate::tracer::world::World;

/// Maximum number of functions in the stack of an event.
const NAMES_MAX: usize = 16;
/// Maximum number of crashes whose stacks are kept for one start of a node.
const CRASHES_MAX: usize = 16;

impl World {
    /// The frames of a stopped thread. `is_at_entry` means that it is at the first instruction of a function.
    pub(crate) fn frames_of(&mut self, id: Id, is_at_entry: bool) -> Option<Vec<Frame>> {
        let tracee = self.threads.get(&id)?.tracee;
        let maps = self.enclosure.read_proc_file(tracee.0, "maps").ok()?;
        let maps = String::from_utf8_lossy(&maps);
        let code = maps.lines().filter_map(Mapping::parse).filter(|mapping| mapping.is_code);
        let code = Vec::from_iter(code.map(|it| CodeMapping {
            addresses: it.start..it.end,
            offset: it.offset,
            path: it.file.to_owned(),
        }));
        let libc::user_regs_struct { rip, rsp, rbp, .. } = tracee.registers().ok()?;
        Some(self.unwinder.unwind(
            Registers { rip, rsp, rbp, is_at_entry },
            &code,
            |path| File::open(path).ok(),
            |address| tracee.read_words(address).ok().map(|[word]| word),
        ))
    }

    /// The program's own functions on the stack of a stopped thread, the innermost first.
    pub(crate) fn own_functions_of(&mut self, id: Id, is_at_entry: bool) -> Vec<String> {
        let frames = self.frames_of(id, is_at_entry).into_iter().flatten();
        let mut names = Vec::from_iter(frames.filter(|it| it.is_own).filter_map(|it| it.function));
        names.dedup();
        names.truncate(NAMES_MAX);
        names
    }

    /// Keeps the stack of a thread that is about to die of a signal.
    pub(crate) fn note_crash(&mut self, node: u16, id: Id, signal: i32) {
        let crash = SignalledChild { program: self.program_of(id), signal };
        let Some(frames) = self.frames_of(id, false) else { return };
        let Some(node) = self.nodes.get_mut(&node) else { return };
        if node.crashes.len() == CRASHES_MAX {
            node.crashes.remove(0);
        }
        node.crashes.push((crash, Stack::new(&frames)));
    }

    /// See [`Request::CrashStacks`](crate::requests::Request::CrashStacks).
    pub(crate) fn crash_stacks(
        &self,
        node: u16,
        signal: i32,
        program: Option<&str>,
    ) -> Vec<&Stack> {
        let all = self.nodes.get(&node).into_iter().flat_map(|node| &node.crashes);
        let found = all
            .filter(|(it, _)| it.signal == signal && program.is_none_or(|name| name == it.program));
        found.map(|(_, stack)| stack).collect()
    }
}
