//! Committed entries that must be read from the log store before they can be applied.
//!
//! A log that rebuilds a state may be far larger than the memory. Its entries are read in pages, each
//! after the state machine has applied the page before.

use std::ops::Range;

use raft::eraftpb::Entry;

/// The committed entries that the state machine has not been given yet.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) indices: Range<u64>,
    page: NextPage,
}

/// The page that begins with the first entry of the backlog.
#[derive(Debug, Default)]
enum NextPage {
    #[default]
    NotRequested,
    Requested,
    Read(Vec<Entry>),
}

impl Backlog {
    /// Adds the entries that were committed next.
    pub(super) fn extend(&mut self, committed: Range<u64>) {
        if self.indices.is_empty() {
            self.indices.start = committed.start;
        }
        self.indices.end = committed.end;
    }

    /// The first entry of the page to read now, if there is one.
    pub(super) fn start_read(&mut self, applied: u64) -> Option<u64> {
        let is_due = matches!(self.page, NextPage::NotRequested)
            && !self.indices.is_empty()
            && applied + 1 >= self.indices.start;
        is_due.then(|| {
            self.page = NextPage::Requested;
            self.indices.start
        })
    }

    /// Whether the backlog waits for the page that begins with this entry.
    pub(super) fn is_waiting_for(&self, first: u64) -> bool {
        matches!(self.page, NextPage::Requested) && first == self.indices.start
    }

    pub(super) fn end_read(&mut self, mut entries: Vec<Entry>) {
        entries.retain(|entry| self.indices.contains(&entry.index));
        self.page = NextPage::Read(entries);
    }

    /// Removes and returns the entries that were read.
    pub(super) fn take_page(&mut self) -> Vec<Entry> {
        let NextPage::Read(entries) = &mut self.page else { return Vec::new() };
        let entries = std::mem::take(entries);
        self.page = NextPage::NotRequested;
        self.indices.start += entries.len() as u64;
        entries
    }
}
