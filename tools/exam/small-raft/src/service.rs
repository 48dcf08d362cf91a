//! Takes the requests of clients, applies committed entries, and answers.
//!
//! A request is `status ID`, `read ID KEY` or `submit ID COMMAND`. Its answer is the ID, and then
//! `ok` with any results, `mismatch`, `refused` (no effect) or `unknown`.

use std::io::Result;

use crate::machine::Machine;
use crate::message::{join, numbers};
use crate::mistake::Mistake::*;
use crate::net::Link;
use crate::raft::{Raft, Role};
use crate::storage::{Entry, Position, Snapshot};

#[derive(Default)]
pub struct Service {
    pub applied: u64,
    machine: Machine,
    snapshot_entries: u64,
    writes: Vec<(Caller, Position)>,
    reads: Vec<Read>,
}

impl Service {
    pub fn new(snapshot: &Snapshot, snapshot_entries: u64) -> Self {
        let machine = Machine::restore(&snapshot.state);
        Self { applied: snapshot.last.index, machine, snapshot_entries, ..Self::default() }
    }
}

struct Caller(Link, u64);

impl Caller {
    fn answer(&self, text: &str) -> (Link, String) {
        (self.0, format!("{} {text}", self.1))
    }
}

struct Read {
    caller: Caller,
    key: u64,
    /// The first heartbeat after the read arrived.
    serial: u64,
}

impl Raft {
    pub fn request(&mut self, link: Link, line: &str) {
        let Some((word, rest)) = line.split_once(' ') else { return };
        let [id, ref fields @ ..] = numbers(rest).unwrap_or_default()[..] else { return };
        let (caller, leads, term) =
            (Caller(link, id), self.role == Role::Leader, self.storage.term);
        match (word, fields) {
            ("status", []) => {
                self.outbox.push(caller.answer(&format!("ok {leads} {term} {}", self.committed)))
            }
            ("read", &[key]) if leads => {
                self.service.reads.push(Read { caller, key, serial: self.serial + 1 });
                self.heartbeat_due = self.now;
            }
            ("submit", &[kind, key, first, second]) if leads => {
                self.storage.entries.push(Entry { term, command: [kind, key, first, second] });
                self.service.writes.push((caller, self.storage.last()));
            }
            _ => self.outbox.push(caller.answer("refused")),
        }
    }

    pub fn apply(&mut self) -> Result<()> {
        let mut lines = Vec::new();
        while self.service.applied < self.committed
            && let Some(entry) = self.storage.entry(self.service.applied + 1)
        {
            self.service.applied += 1;
            let index = self.service.applied;
            lines.push(format!("applied {index} {:08x}", digest(entry)));
            let outcome = if self.service.machine.apply(entry.command) { "ok" } else { "mismatch" };
            for (caller, at) in self.service.writes.extract_if(.., |(_, at)| at.index == index) {
                let same = at.term == entry.term || AnswerByIndex.is_made();
                self.outbox.push(caller.answer(if same { outcome } else { "refused" }));
            }
        }
        // One write for the whole batch is cheaper under a system call tracer.
        if !lines.is_empty() {
            crate::log(lines.join("\n"));
        }
        let index = self.service.applied;
        if index - self.storage.base() >= self.service.snapshot_entries.max(1)
            && let Some(term) = self.storage.term_at(index)
        {
            let state = self.service.machine.dump();
            self.storage.save_snapshot(Snapshot { last: Position { term, index }, state })?;
            self.log(&format!("took a snapshot at index {index}"));
        }
        Ok(())
    }

    /// ReadIndex. This follows `apply`, so the machine has reached the index of every read.
    pub fn answer_reads(&mut self) {
        let settled = self.storage.term_at(self.committed) == Some(self.storage.term);
        if !(settled || ReadBeforeFirstCommit.is_made()) {
            return;
        }
        let confirmed = |read: &mut Read| {
            let peers = self.progress.iter().filter(|peer| peer.answered >= read.serial).count();
            peers + 1 > self.nodes / 2 || ReadWithoutQuorum.is_made()
        };
        for read in self.service.reads.extract_if(.., confirmed) {
            let values = join(self.service.machine.read(read.key));
            self.outbox.push(read.caller.answer(&format!("ok{values}")));
        }
    }

    /// Writes keep waiting when their leader steps down, because a later one may commit them.
    pub fn dismiss_clients(&mut self) {
        self.outbox.extend(self.service.reads.drain(..).map(|read| read.caller.answer("refused")));
        if OpenWritesRefused.is_made() {
            self.outbox.extend(self.service.writes.drain(..).map(|(to, _)| to.answer("refused")));
        }
    }

    pub fn restore(&mut self, snapshot: &Snapshot) {
        self.service.machine = Machine::restore(&snapshot.state);
        self.service.applied = snapshot.last.index;
        let covered = self.service.writes.extract_if(.., |(_, at)| at.index <= snapshot.last.index);
        self.outbox.extend(covered.map(|(caller, _)| caller.answer("unknown")));
    }
}

/// The 32-bit FNV-1a hash of an entry's term and command.
fn digest(entry: Entry) -> u32 {
    let bytes = [entry.term].into_iter().chain(entry.command).flat_map(u64::to_le_bytes);
    bytes.fold(0x811c_9dc5, |sum, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
