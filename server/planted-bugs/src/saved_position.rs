//! The bug `position-apart`: a file beside the state says how far the log is applied.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use server::layers::StateMachineLayer;
use server::log_store::LogPosition;
use server::state_machine::{Changes, SnapshotWork, StateStore, StateStoreError};
use server::types::{LogIndex, Term};

/// Has the position in two lines, so that damage shows.
const FILE: &str = "APPLIED";

/// Saves the applied position with each snapshot, and resumes from it at a start.
#[derive(Debug)]
pub(crate) struct SavedPosition {
    /// The directory of the group's state and snapshots.
    pub(crate) directory: PathBuf,
}

impl StateMachineLayer for SavedPosition {
    fn after_open(&mut self, state: &mut dyn StateStore) -> Result<(), StateStoreError> {
        let found = state.applied().index;
        match load(&self.directory) {
            // An empty state may be a lost one, which the store builds again.
            Some(applied) if found.0 > 0 && applied.index > found => {
                state.write(Changes { applied, ..Changes::default() })
            }
            Some(_) | None => Ok(()),
        }
    }

    fn snapshot_work(&self, state: &dyn StateStore, work: SnapshotWork) -> SnapshotWork {
        let directory = self.directory.clone();
        let applied = state.applied();
        Box::new(move || {
            save(&directory, applied).map_err(|error| StateStoreError::Engine {
                what: "save the applied position",
                reason: error.to_string(),
            })?;
            work()
        })
    }
}

fn save(directory: &Path, position: LogPosition) -> io::Result<()> {
    let path = directory.join(FILE);
    let new = path.with_extension("new");
    let line = format!("{} {}\n", position.index.0, position.term.0);
    let mut file = File::create(&new)?;
    file.write_all(line.repeat(2).as_bytes())?;
    file.sync_all()?;
    fs::rename(new, path)?;
    File::open(directory)?.sync_all()
}

/// None if the file is missing or damaged.
fn load(directory: &Path) -> Option<LogPosition> {
    let text = fs::read_to_string(directory.join(FILE)).ok()?;
    let (line, _) = text.split_once('\n').filter(|(line, copy)| *line == copy.trim_end())?;
    let (index, term) = line.split_once(' ')?;
    Some(LogPosition { index: LogIndex(index.parse().ok()?), term: Term(term.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use server::layers::NoLayers;
    use server::state_machine::MemoryStateStore;

    use super::*;

    fn state_at(index: u64) -> MemoryStateStore {
        let mut state = MemoryStateStore::default();
        let applied = LogPosition { index: LogIndex(index), term: Term(1) };
        state.write(Changes { applied, ..Changes::default() }).unwrap();
        state
    }

    /// The position from which a node resumes if it began a snapshot at entry 9, and its disk has
    /// the state at `durable`.
    fn resumes_from(layer: &mut dyn StateMachineLayer, durable: u64) -> u64 {
        let work = layer.snapshot_work(&state_at(9), Box::new(|| Ok(Vec::new())));
        work().unwrap();
        let mut state = state_at(durable);
        layer.after_open(&mut state).unwrap();
        state.applied().index.0
    }

    #[test]
    fn entries_that_were_not_flushed_are_skipped_only_with_the_bug() {
        let directory = tempfile::tempdir().unwrap();
        let mut layer = SavedPosition { directory: directory.path().to_owned() };
        assert_eq!(resumes_from(&mut NoLayers, 5), 5);
        assert_eq!(resumes_from(&mut layer, 5), 9);
        assert_eq!(resumes_from(&mut layer, 12), 12);
    }
}
