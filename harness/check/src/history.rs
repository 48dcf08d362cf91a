//! Reads histories from files, folders of runs, and stdin.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use workloads::checker::Budget;
use workloads::history::{
    EventOrder, EventReader, Names, ProcessReuse, ReadOptions, Recording, RecordingOptions,
    TruncatedTail, decode_text, record,
};

use crate::args::ReadingArgs;
use crate::own;
use crate::spending::Spending;

/// The location and format of a history.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    path: PathBuf,
    /// The files that are read one after the other, if `path` is the folder of a report of etcd.
    parts: Vec<PathBuf>,
    is_for_watches: bool,
    keeps_false: bool,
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
/// The names of the history in the folder of a Jepsen run, the most exact first.
const OF_JEPSEN: &[&str] = &["history.edn", "history.txt", "jepsen.log"];

/// The history in the folder of a run.
fn history_of_run(folder: &Path) -> anyhow::Result<PathBuf> {
    let names = || std::iter::once(&OWN).chain(OF_JEPSEN);
    let found = names().map(|name| folder.join(name)).find(|path| path.is_file());
    found.ok_or_else(|| {
        let names: Vec<&str> = names().copied().collect();
        anyhow!(
            "{}: there is no history in this folder\nhint: a run's folder has one of {}",
            folder.display(),
            names.join(", ")
        )
    })
}

/// The files of all clients, if a path is the folder of a report of etcd's robustness tests.
fn files_of_etcd(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    if folder.is_dir() && history_of_run(folder).is_err() {
        for entry in folder.read_dir()? {
            let entry = entry?;
            if entry.file_name().as_encoded_bytes().starts_with(b"client-") {
                files.extend(["operations.json", "watch.json"].map(|name| entry.path().join(name)));
            }
        }
    }
    files.retain(|file| file.exists());
    files.sort();
    Ok(files)
}

/// Whether a path is the folder of a run of Jepsen, or of a report of etcd.
pub(crate) fn is_foreign_run(path: &Path) -> bool {
    !path.join(OWN).exists() && OF_JEPSEN.iter().any(|name| path.join(name).is_file())
        || files_of_etcd(path).is_ok_and(|files| !files.is_empty())
}

/// Reads a small file that a person may have typed, in any encoding that a history may have.
pub(crate) fn read_text(path: &Path) -> anyhow::Result<String> {
    /// Enough for [`decode_text`] to refuse an endless file, also in UTF-16.
    const BYTES_MAX: u64 = 129 << 20;
    let reading = || format!("cannot read {}", path.display());
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).with_context(reading)?;
    std::io::copy(&mut std::io::Read::take(file, BYTES_MAX), &mut bytes).with_context(reading)?;
    decode_text(&bytes).with_context(reading)
}

impl Source {
    /// A file, the folder of a run, or `-` for stdin.
    pub(crate) fn new(path: &Path, reading: &ReadingArgs) -> anyhow::Result<Source> {
        let parts =
            files_of_etcd(path).with_context(|| format!("cannot read {}", path.display()))?;
        let file =
            if path.is_dir() && parts.is_empty() { history_of_run(path)? } else { path.to_owned() };
        // Only a run of the harness may be cut short by a kill, and always follows the harness's
        // own rules for processes.
        let (tail, reuse, order) = if path.is_dir() && file.ends_with(OWN) {
            (TruncatedTail::Tolerate, ProcessReuse::Refuse, EventOrder::Lines)
        } else {
            (TruncatedTail::Refuse, ProcessReuse::Rename, reading.order.into())
        };
        let (options, names) = (reading.options(tail), reading.names());
        Ok(Source {
            path: file,
            parts,
            is_for_watches: false,
            keeps_false: false,
            options,
            names,
            reuse,
            order,
        })
    }

    /// Reads the history as `model` needs it. A user-defined model interprets the answer `false` itself.
    pub(crate) fn for_model(self, model: &str) -> Source {
        Source { is_for_watches: model == "watch", keeps_false: own::is_file(model), ..self }
    }

    /// Leaves an operation that answered `false` as it is.
    pub(crate) fn keeping_false(self) -> Source {
        Source { keeps_false: true, ..self }
    }

    /// Whether this source reads `file`.
    pub(crate) fn reads(&self, file: &Path) -> bool {
        self.parts
            .iter()
            .chain([&self.path])
            .any(|path| report::output_path::is_same_file(path, file))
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
        let open = |path: &PathBuf| {
            File::open(path).with_context(|| format!("cannot open {}", path.display()))
        };
        let mut file: Box<dyn Read> = Box::new(open(self.parts.first().unwrap_or(&self.path))?);
        for part in self.parts.iter().skip(1) {
            file = Box::new(file.chain(open(part)?));
        }
        Ok(Box::new(BufReader::with_capacity(1 << 18, file)))
    }

    /// Reads the events, one at a time.
    pub(crate) fn events(&self) -> anyhow::Result<EventReader<'static>> {
        let reader = EventReader::new(self.open()?, &self.options).with_context(|| self.name())?;
        let reader = if self.keeps_false { reader.keeping_false() } else { reader };
        let reader = if self.is_for_watches { reader.for_watches() } else { reader };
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
