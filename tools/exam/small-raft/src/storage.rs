//! What survives a restart: the files `term`, `snapshot` and `log`. All three must exist.

use std::fs::{self, File};
use std::io::{Error, Result};
use std::path::{Path, PathBuf};

use crate::disk::CheckedFile;
use crate::machine::Command;
use crate::message::{join, numbers};
use crate::mistake::Mistake::*;

/// A place in a log. The log with the greater last position is more up to date.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub struct Position {
    pub term: u64,
    pub index: u64,
}

#[derive(Clone, Copy)]
pub struct Entry {
    pub term: u64,
    pub command: Command,
}

impl Entry {
    pub fn encode(entries: &[Self]) -> Vec<u64> {
        entries.iter().flat_map(|entry| [entry.term].into_iter().chain(entry.command)).collect()
    }

    pub fn decode(fields: &[u64]) -> Vec<Self> {
        fields
            .as_chunks::<5>()
            .0
            .iter()
            .map(|&[term, command @ ..]| Self { term, command })
            .collect()
    }
}

#[derive(Clone)]
pub struct Snapshot {
    pub last: Position,
    pub state: Vec<u64>,
}

impl Snapshot {
    pub fn encode(&self) -> Vec<u64> {
        [&[self.last.term, self.last.index], &self.state[..]].concat()
    }

    pub fn decode(fields: &[u64]) -> Option<Self> {
        let (&[term, index], state) = fields.split_first_chunk()?;
        Some(Self { last: Position { term, index }, state: state.to_vec() })
    }
}

pub struct Storage {
    pub term: u64,
    pub vote: Option<usize>,
    pub snapshot: Snapshot,
    /// The entries that follow the snapshot.
    pub entries: Vec<Entry>,
    folder: PathBuf,
    /// Absent if the file must be written anew.
    log: Option<CheckedFile>,
    saved_entries: usize,
    saved_term: Vec<u64>,
}

impl Storage {
    pub fn create(folder: &Path) -> Result<()> {
        fs::create_dir_all(folder)?;
        for (name, text) in [("term", "0"), ("snapshot", "0 0"), ("log", "0")] {
            if !folder.join(name).try_exists()? {
                CheckedFile::write(folder, name, text)?;
            }
        }
        File::open(folder.join(".."))?.sync_all()
    }

    /// The first `sync` writes term and log again, since what was read may not be on disk yet.
    pub fn open(folder: &Path) -> Result<Self> {
        File::open(folder)?.sync_all()?;
        let unfit = || Error::other("the files do not fit together");
        let read = |name| numbers(&CheckedFile::read(folder, name)?).ok_or_else(unfit);
        let [term, ref vote @ ..] = read("term")?[..] else { return Err(unfit()) };
        let [base, ref log @ ..] = read("log")?[..] else { return Err(unfit()) };
        let snapshot = Snapshot::decode(&read("snapshot")?).ok_or_else(unfit)?;
        let covered = snapshot.last.index.checked_sub(base).ok_or_else(unfit)?;
        let mut entries = Entry::decode(log);
        if !OldLogAfterSnapshot.is_made() {
            compact(&mut entries, covered as usize, snapshot.last.term);
        }
        Ok(Self {
            term,
            vote: vote.first().map(|&id| id as usize),
            snapshot,
            entries,
            folder: folder.into(),
            log: None,
            saved_entries: 0,
            saved_term: Vec::new(),
        })
    }

    pub fn sync(&mut self) -> Result<()> {
        let vote = if VoteNotSaved.is_made() { None } else { self.vote };
        let term: Vec<u64> = [self.term].into_iter().chain(vote.map(|id| id as u64)).collect();
        if term != self.saved_term {
            CheckedFile::write(&self.folder, "term", &join(&term))?;
            self.saved_term = term;
        }
        match &mut self.log {
            Some(_) if self.saved_entries == self.entries.len() => {}
            Some(log) => log.append(&join(&Entry::encode(&self.entries[self.saved_entries..])))?,
            None => {
                let text = self.base().to_string() + &join(&Entry::encode(&self.entries));
                self.log = Some(CheckedFile::write(&self.folder, "log", &text)?);
            }
        }
        self.saved_entries = self.entries.len();
        Ok(())
    }

    pub fn save_snapshot(&mut self, snapshot: Snapshot) -> Result<()> {
        self.sync()?;
        CheckedFile::write(&self.folder, "snapshot", &join(&snapshot.encode()))?;
        let covered = snapshot.last.index - self.base();
        compact(&mut self.entries, covered as usize, snapshot.last.term);
        self.snapshot = snapshot;
        self.log = None;
        self.sync()
    }

    pub fn truncate_after(&mut self, index: u64) {
        self.entries.truncate(index.saturating_sub(self.base()) as usize);
        if self.entries.len() < self.saved_entries {
            self.log = None;
        }
    }

    /// The last index in the snapshot.
    pub fn base(&self) -> u64 {
        self.snapshot.last.index
    }

    pub fn last_index(&self) -> u64 {
        self.base() + self.entries.len() as u64
    }

    pub fn last(&self) -> Position {
        let fallback = if LastTermLostInSnapshot.is_made() { 0 } else { self.snapshot.last.term };
        let term = self.entries.last().map_or(fallback, |entry| entry.term);
        Position { term, index: self.last_index() }
    }

    pub fn entry(&self, index: u64) -> Option<Entry> {
        self.entries.get(index.checked_sub(self.base() + 1)? as usize).copied()
    }

    pub fn term_at(&self, index: u64) -> Option<u64> {
        let in_snapshot = (index == self.base()).then_some(self.snapshot.last.term);
        self.entry(index).map(|entry| entry.term).or(in_snapshot)
    }
}

/// Drops the entries that a snapshot covers, and the rest too unless they continue it.
fn compact(entries: &mut Vec<Entry>, covered: usize, term: u64) {
    let continues = covered == 0 || entries.get(covered - 1).is_some_and(|e| e.term == term);
    entries.drain(..if continues { covered } else { entries.len() });
}
