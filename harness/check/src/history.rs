//! Reads histories from files, folders of runs, and stdin.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use workloads::checker::Budget;
use workloads::history::{
    EventOrder, EventReader, Names, ProcessReuse, ReadOptions, Recording, RecordingOptions,
    TruncatedTail, record,
};

use crate::args::ReadingArgs;
use crate::spending::Spending;

/// The location and format of a history.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    path: PathBuf,
    options: ReadOptions,
    names: Names,
    reuse: ProcessReuse,
    pub(crate) order: EventOrder,
}

/// A history that was read.
pub(crate) struct ReadHistory {
    pub(crate) recording: Recording,
    /// The exhausted budget, if reading stopped before the end.
    pub(crate) spent: Option<String>,
}

/// The history in the folder of a run of the harness.
const OWN: &str = "history.jsonl";
/// Those in the folder of a run of Jepsen, the most exact first.
const OF_JEPSEN: &[&str] = &["history.edn", "history.txt", "jepsen.log"];

/// The history in the folder of a run.
fn history_of_run(folder: &Path) -> anyhow::Result<PathBuf> {
    let names = || std::iter::once(&OWN).chain(OF_JEPSEN);
    let found = names().map(|name| folder.join(name)).find(|path| path.is_file());
    found.ok_or_else(|| {
        let names: Vec<&str> = names().copied().collect();
        anyhow!(
            "{}: there is no history in this folder\nhint: that of a run has one of {}",
            folder.display(),
            names.join(", ")
        )
    })
}

/// Whether a path is the folder of a run of Jepsen.
pub(crate) fn is_run_of_jepsen(path: &Path) -> bool {
    !path.join(OWN).exists() && OF_JEPSEN.iter().any(|name| path.join(name).is_file())
}

impl Source {
    /// A file, the folder of a run, or `-` for stdin.
    pub(crate) fn new(path: &Path, reading: &ReadingArgs) -> anyhow::Result<Source> {
        let file = if path.is_dir() { history_of_run(path)? } else { path.to_owned() };
        // Only a run of the harness may be cut short by a kill, and always follows the harness's
        // own rules for processes.
        let (tail, reuse, order) = if path.is_dir() && file.ends_with(OWN) {
            (TruncatedTail::Tolerate, ProcessReuse::Refuse, EventOrder::Lines)
        } else {
            (TruncatedTail::Refuse, ProcessReuse::Rename, reading.order.into())
        };
        let (options, names) = (reading.options(tail), reading.names());
        Ok(Source { path: file, options, names, reuse, order })
    }

    /// The name in messages.
    pub(crate) fn name(&self) -> String {
        if self.path.as_os_str() == "-" {
            "stdin".to_owned()
        } else {
            self.path.display().to_string()
        }
    }

    fn open(&self) -> anyhow::Result<Box<dyn BufRead>> {
        if self.path.as_os_str() == "-" {
            return Ok(Box::new(BufReader::new(std::io::stdin())));
        }
        let file = File::open(&self.path).with_context(|| format!("open {}", self.name()))?;
        Ok(Box::new(BufReader::with_capacity(1 << 18, file)))
    }

    /// Reads the events, one at a time.
    pub(crate) fn events(&self) -> anyhow::Result<EventReader<'static>> {
        let reader = EventReader::new(self.open()?, &self.options).with_context(|| self.name())?;
        Ok(reader.with_names(self.names.clone()))
    }

    /// Reads all operations, or those before the budget was exhausted.
    pub(crate) fn operations(
        &self,
        completions_alone: bool,
        spending: &Spending,
    ) -> anyhow::Result<ReadHistory> {
        let mut spent = None;
        let options = RecordingOptions { reuse: self.reuse, order: self.order, completions_alone };
        let recording = record(&mut self.events()?, &options, |events| {
            spending.read(events, false);
            spent = spending.exhausted(0);
            spent.is_none()
        });
        let recording = recording.with_context(|| self.name())?;
        spending.read(recording.events, true);
        Ok(ReadHistory { recording, spent })
    }
}
