//! Both sides of AppendEntries and InstallSnapshot, and the rule for commits.

use std::io::Result;

use crate::message::Body;
use crate::mistake::Mistake::*;
use crate::net::Link;
use crate::raft::{HEARTBEAT, Raft, Role};
use crate::storage::{Entry, Position, Snapshot};

const BATCH_ENTRIES_MAX: usize = 16;

#[derive(Clone)]
pub struct Progress {
    next: u64,
    matched: u64,
    /// The serial of the last batch. Only heartbeats follow until `answered` has reached it.
    awaited: u64,
    pub answered: u64,
}

impl Progress {
    pub fn new(next: u64) -> Self {
        Self { next, matched: 0, awaited: 0, answered: 0 }
    }
}

impl Raft {
    pub fn replicate(&mut self) {
        let heartbeat = self.now >= self.heartbeat_due;
        if heartbeat {
            self.heartbeat_due = self.now + HEARTBEAT;
        }
        self.serial += 1;
        for peer in self.peers() {
            let (storage, serial) = (&self.storage, self.serial);
            let Progress { next, awaited, answered, .. } = self.progress[peer];
            let batch = answered >= awaited && next <= storage.last_index();
            if batch {
                self.progress[peer].awaited = serial;
            } else if !heartbeat {
                continue;
            }
            let body = if batch && next <= storage.base() {
                self.log(&format!("sending a snapshot to n{}", peer + 1));
                Body::Install { serial, snapshot: storage.snapshot.clone() }
            } else {
                let index = next - 1;
                let previous = storage
                    .term_at(index)
                    .map_or(storage.snapshot.last, |term| Position { term, index });
                let count = if batch { BATCH_ENTRIES_MAX } else { 0 };
                let entries = (next..).map_while(|i| storage.entry(i)).take(count).collect();
                Body::Append { serial, previous, committed: self.committed, entries }
            };
            self.send(Link::To(peer), body);
        }
    }

    pub fn note_reply(&mut self, peer: usize, serial: u64, success: bool, index: u64) {
        if self.role != Role::Leader || serial == 0 {
            return;
        }
        let (progress, last) = (&mut self.progress[peer], self.storage.last_index());
        progress.answered = progress.answered.max(serial);
        if success {
            let matched = if MatchFromOwnLog.is_made() { last } else { index };
            progress.matched = progress.matched.max(matched);
        }
        if serial >= progress.awaited {
            progress.next = index.min(last) + 1;
        }
    }

    pub fn commit(&mut self) {
        self.progress[self.id].matched = self.storage.last_index();
        let mut matched: Vec<u64> = self.progress.iter().map(|node| node.matched).collect();
        matched.sort_unstable();
        let mut index = matched[(self.nodes - 1) / 2];
        if CommitMostCommonIndex.is_made() {
            index = matched.chunk_by(u64::eq).max_by_key(|run| run.len()).map_or(0, |run| run[0]);
        }
        if self.storage.term_at(index) == Some(self.storage.term) || OldTermCommitted.is_made() {
            self.committed = self.committed.max(index);
        }
    }

    /// Returns `success` and `index` for the reply.
    pub fn append(
        &mut self,
        previous: Position,
        committed: u64,
        entries: Vec<Entry>,
    ) -> (bool, u64) {
        let mut index = previous.index;
        let found = self.storage.term_at(index);
        let fits = index < self.storage.base() || found == Some(previous.term);
        if !(fits || HeartbeatUnchecked.is_made() && entries.is_empty()) {
            // Go back to the end of the log, or past the whole term that conflicts.
            index = index.min(self.storage.last_index());
            while index > self.committed && self.storage.term_at(index) == found {
                index -= 1;
            }
            return (false, index);
        }
        if TruncateWithoutConflict.is_made() {
            self.storage.truncate_after(index);
        }
        for entry in entries {
            index += 1;
            if index > self.storage.base() && self.storage.term_at(index) != Some(entry.term) {
                if index <= self.storage.last_index() {
                    self.log(&format!("dropping entries from index {index}"));
                    self.storage.truncate_after(index - 1);
                }
                self.storage.entries.push(entry);
            }
        }
        let verified = if CommitPastMatch.is_made() { self.storage.last_index() } else { index };
        self.committed = self.committed.max(committed.min(verified));
        (true, index)
    }

    pub fn install(&mut self, snapshot: Snapshot) -> Result<()> {
        if snapshot.last.index > self.service.applied {
            self.log(&format!("installing a snapshot at index {}", snapshot.last.index));
            self.committed = self.committed.max(snapshot.last.index);
            self.restore(&snapshot);
            self.storage.save_snapshot(snapshot)?;
        }
        Ok(())
    }
}
