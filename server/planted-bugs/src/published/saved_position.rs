//! The bug `position-apart`: a file beside the state says how far the log is applied.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use server::log_store::LogPosition;
use server::state_machine::{Changes, SnapshotWork, StateStore, StateStoreError};
use server::types::{LogIndex, Term};

use super::Switch;
use crate::benchmark::POSITION_APART;

/// The file with the applied position, which it holds twice so that damage can be detected.
const FILE: &str = "APPLIED";

/// Saves the applied position with each snapshot, and resumes from it at a start.
#[derive(Debug)]
pub(super) struct SavedPosition {
    /// The directory of the group's state and snapshots.
    pub(super) directory: PathBuf,
}

impl SavedPosition {
    /// Moves a state that was just opened to the saved position.
    pub(super) fn resume(
        &self,
        switch: &Switch,
        state: &mut dyn StateStore,
    ) -> Result<(), StateStoreError> {
        let found = state.applied().index;
        match load(&self.directory) {
            // An empty state may be a lost one, which the store builds again.
            Some(applied)
                if found.0 > 0 && applied.index > found && switch.may_act(POSITION_APART) =>
            {
                state.write(Changes { applied, ..Changes::default() })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The work of a snapshot, with the saving of its position in front.
    pub(super) fn saved_before(&self, state: &dyn StateStore, work: SnapshotWork) -> SnapshotWork {
        let directory = self.directory.clone();
        let applied = state.applied();
        Box::new(move || {
            // An error must not fail the snapshot of a node in which the bug is off.
            let _ = save(&directory, applied);
            work()
        })
    }
}

fn save(directory: &Path, position: LogPosition) -> io::Result<()> {
    let line = format!("{} {}\n", position.index.0, position.term.0);
    replace_durably(directory, FILE, line.repeat(2).as_bytes())
}

/// Writes a file such that a crash leaves it whole, or as it was before.
pub(super) fn replace_durably(directory: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let path = directory.join(name);
    let new = directory.join(format!("{name}.new"));
    let mut file = File::create(&new)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(new, path)?;
    File::open(directory)?.sync_all()
}

/// Reads the saved position; `None` if the file is missing or damaged.
fn load(directory: &Path) -> Option<LogPosition> {
    let text = fs::read_to_string(directory.join(FILE)).ok()?;
    let (line, _) = text.split_once('\n').filter(|(line, copy)| *line == copy.trim_end())?;
    let (index, term) = line.split_once(' ')?;
    Some(LogPosition { index: LogIndex(index.parse().ok()?), term: Term(term.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use server::state_machine::MemoryStateStore;

    use super::*;
    use crate::benchmark::{BenchmarkBug, MAP_REWRITTEN};

    fn state_at(index: u64) -> MemoryStateStore {
        let mut state = MemoryStateStore::default();
        let applied = LogPosition { index: LogIndex(index), term: Term(1) };
        state.write(Changes { applied, ..Changes::default() }).unwrap();
        state
    }

    /// The position from which a node resumes if it began a snapshot at entry 9, and its disk has
    /// the state at `durable`.
    fn resumes_from(on: BenchmarkBug, durable: u64) -> u64 {
        let directory = tempfile::tempdir().unwrap();
        let position = SavedPosition { directory: directory.path().to_owned() };
        let work = position.saved_before(&state_at(9), Box::new(|| Ok(Vec::new())));
        work().unwrap();
        let mut state = state_at(durable);
        position.resume(&Switch::silent(on), &mut state).unwrap();
        state.applied().index.0
    }

    #[test]
    fn entries_that_were_not_flushed_are_skipped_only_with_the_bug() {
        assert_eq!(resumes_from(MAP_REWRITTEN, 5), 5);
        assert_eq!(resumes_from(POSITION_APART, 5), 9);
        assert_eq!(resumes_from(POSITION_APART, 12), 12);
    }
}
