//! The results folders of suites: `<out>/<suite>/<date>/`.

use std::io;
use std::path::{Path, PathBuf};

use platform::output;
use report::files;

use super::record::{FORMAT, Record};
use super::{index, junit};

/// Most names that are tried for a new folder.
const ATTEMPTS_MAX: usize = 100;

/// The results of a suite cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[error("{what} {}: {source}", path.display())]
pub(crate) struct FolderError {
    what: &'static str,
    path: PathBuf,
    source: io::Error,
}

/// The folder with all runs of a suite.
#[derive(Debug, Clone)]
pub(crate) struct SuiteFolder {
    root: PathBuf,
}

/// The folder of one run of a suite.
#[derive(Debug, Clone)]
pub(crate) struct SuiteRunFolder {
    pub(crate) path: PathBuf,
}

impl SuiteFolder {
    pub(crate) fn new(out: &Path, suite: &str) -> Result<SuiteFolder, FolderError> {
        let root = std::path::absolute(out.join(suite));
        let root =
            root.map_err(|source| FolderError { what: "find", path: out.join(suite), source })?;
        Ok(SuiteFolder { root })
    }

    /// The names of the folders in it, newest first.
    pub(crate) fn names(&self) -> Vec<String> {
        let Ok(entries) = std::fs::read_dir(&self.root) else { return Vec::new() };
        let mut names: Vec<String> = entries
            .flatten()
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect();
        names.sort_by(|a, b| date_and_number(b).cmp(&date_and_number(a)));
        names
    }

    /// All runs of the suite, newest first: names of their folders, and their records. Unreadable
    /// records, and those of another format, are left out with a warning.
    pub(super) fn all(&self) -> Vec<(String, Record)> {
        let read = |name: String| self.run(&name).read().map(|record| (name, record));
        let mut runs: Vec<(String, Record)> = self.names().into_iter().filter_map(read).collect();
        runs.sort_by(|(_, a), (_, b)| b.started.cmp(&a.started));
        runs
    }

    /// The folder of an existing run of the suite.
    pub(crate) fn run(&self, name: &str) -> SuiteRunFolder {
        SuiteRunFolder { path: self.root.join(name) }
    }

    /// Writes the page and the JUnit file of the newest run of the suite, and the page of all.
    pub(super) fn write_pages(
        &self,
        run_folder: &SuiteRunFolder,
        record: &Record,
        earlier: &[(String, Record)],
    ) -> anyhow::Result<()> {
        let page = index::render(record, earlier);
        files::write_atomically(&run_folder.path.join("index.html"), page.as_bytes())?;
        let name = run_folder.path.file_name().unwrap_or_default().to_string_lossy();
        let earlier = earlier.iter().map(|(name, record)| (name.as_str(), record));
        let all = std::iter::once((name.as_ref(), record)).chain(earlier);
        let page = index::render_suite_runs(&record.suite, all);
        files::write_atomically(&self.root.join("index.html"), page.as_bytes())?;
        let junit = junit::render(record)?;
        files::write_atomically(&run_folder.path.join("junit.xml"), junit.as_bytes())?;
        Ok(())
    }

    pub(crate) fn create_today(&self) -> Result<SuiteRunFolder, FolderError> {
        self.create(&jiff::Timestamp::now().strftime("%Y-%m-%d").to_string())
    }

    /// Creates a new folder for this date.
    pub(crate) fn create(&self, date: &str) -> Result<SuiteRunFolder, FolderError> {
        let error = |path: &Path, source| FolderError { what: "create", path: path.into(), source };
        std::fs::create_dir_all(&self.root).map_err(|source| error(&self.root, source))?;
        // A number that `prune` has freed is not used again, or the new folder would look old.
        let names = self.names();
        let last = names.iter().map(|name| date_and_number(name)).find(|(day, _)| *day == date);
        let first = last.map_or(1, |(_, number)| usize::from(number) + 1);
        for attempt in first..first + ATTEMPTS_MAX {
            let name = match attempt {
                1 => date.to_owned(),
                _ => format!("{date}.{attempt}"),
            };
            let path = self.root.join(name);
            match std::fs::create_dir(&path) {
                Ok(()) => return Ok(SuiteRunFolder { path }),
                Err(source) if source.kind() == io::ErrorKind::AlreadyExists => {}
                Err(source) => return Err(error(&path, source)),
            }
        }
        Err(error(&self.root.join(date), io::ErrorKind::AlreadyExists.into()))
    }
}

/// The parts of a folder's name such as `2026-11-22.2`, by which folders are ordered.
pub(crate) fn date_and_number(name: &str) -> (&str, u16) {
    let parts = name.split_once('.').and_then(|(date, number)| Some((date, number.parse().ok()?)));
    parts.unwrap_or((name, 1))
}

impl SuiteRunFolder {
    fn read(&self) -> Option<Record> {
        let path = Some(self.path.join("record.json")).filter(|path| path.exists())?;
        let warn =
            |reason| output::note(&format!("warning: {} is ignored: {reason}", path.display()));
        self.try_read().map_err(warn).ok()
    }

    pub(super) fn try_read(&self) -> anyhow::Result<Record> {
        let record: Record =
            serde_json::from_slice(&std::fs::read(self.path.join("record.json"))?)?;
        anyhow::ensure!(record.format == FORMAT, "its format {} is not known", record.format);
        Ok(record)
    }

    /// Writes the record atomically.
    pub(super) fn save(&self, record: &Record) -> Result<(), files::WriteError> {
        files::write_json(&self.path.join("record.json"), record)
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::fixtures::{case, record};
    use super::*;

    #[test]
    fn nights_are_found_again_newest_first_and_a_day_may_have_several() {
        let out = tempfile::tempdir().unwrap();
        let suite_folder = SuiteFolder::new(out.path(), "nightly").unwrap();
        assert!(suite_folder.all().is_empty());
        for (date, started) in [("2026-11-21", "T02"), ("2026-11-22", "T02"), ("2026-11-22", "T20")]
        {
            let run_folder = suite_folder.create(date).unwrap();
            let mut record = record(vec![case("register", "kill")], Vec::new());
            record.started = format!("{date}{started}");
            run_folder.save(&record).unwrap();
        }
        std::fs::create_dir(out.path().join("nightly/broken")).unwrap();
        std::fs::write(out.path().join("nightly/broken/record.json"), "{").unwrap();
        let names: Vec<String> = suite_folder.all().into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["2026-11-22.2", "2026-11-22", "2026-11-21"]);
    }

    #[test]
    fn a_new_folder_is_the_newest_also_after_older_ones_were_removed() {
        let out = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(out.path().join("hunt/2026-11-22.9")).unwrap();
        let folder = SuiteFolder::new(out.path(), "hunt").unwrap();
        folder.create("2026-11-22").unwrap();
        assert_eq!(folder.names(), ["2026-11-22.10", "2026-11-22.9"]);
    }
}
