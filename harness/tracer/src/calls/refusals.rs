//! Counts the system calls that the simulation refuses although Linux would perform them.

use std::collections::BTreeMap;

use crate::Refused;
use crate::tracer::tables::Id;
use crate::tracer::world::{Trouble, World};

/// Maximum number of distinct (program, call) pairs that are counted.
const KINDS_MAX: usize = 100;

/// The numbers of refused calls, by program and call.
#[derive(Default)]
pub(crate) struct Refusals(BTreeMap<(String, String), u64>);

impl Refusals {
    pub(crate) fn list(&self) -> Vec<Refused> {
        let refused = |((program, call), count): (&(String, String), &u64)| Refused {
            program: program.clone(),
            call: call.clone(),
            count: *count,
        };
        self.0.iter().map(refused).collect()
    }
}

impl World {
    /// The name of the program that a thread runs.
    pub(crate) fn program_of(&self, id: Id) -> String {
        let process = self.threads.get(&id).and_then(|thread| self.processes.get(&thread.process));
        let name =
            process.and_then(|process| self.enclosure.read_proc_file(process.outside, "comm").ok());
        String::from_utf8_lossy(&name.unwrap_or_default()).trim().to_owned()
    }

    pub(crate) fn note_refusal(&mut self, id: Id, call: &str) {
        let key = (self.program_of(id), call.to_owned());
        let counts = &mut self.refusals.0;
        if counts.len() < KINDS_MAX || counts.contains_key(&key) {
            *counts.entry(key).or_default() += 1;
        }
    }

    /// Refuses a call that Linux would perform.
    pub(crate) fn refuse_call<T>(&mut self, id: Id, call: &str, errno: i32) -> Result<T, Trouble> {
        self.note_refusal(id, call);
        Err(Trouble::Errno(errno))
    }
}
