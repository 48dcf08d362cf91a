//! Writes the files of a run atomically: to a temporary file that is then renamed.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
use thiserror::Error;

use crate::analysis::Judged;
use crate::html::ShownFailure;
use crate::metrics::costs;
use crate::metrics::{Recording, interval_log};
use crate::recorded_run::RecordedRun;
use crate::results::{Results, RunInfo};
use crate::{html, junit, node_log};

/// A file of a run that could not be written.
#[derive(Debug, Error)]
pub enum WriteError {
    /// The folder cannot be created.
    #[error("cannot create folder {}: {source}", path.display())]
    CreateFolder {
        /// The folder.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("cannot write {}: {source}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The value cannot be written as JSON.
    #[error("cannot write {} as JSON: {source}", path.display())]
    Json {
        /// The file.
        path: PathBuf,
        /// The error of the serializer.
        source: serde_json::Error,
    },
    /// The results cannot be written as XML.
    #[error("cannot write {} as XML: {source}", path.display())]
    Xml {
        /// The file.
        path: PathBuf,
        /// The error of the serializer.
        source: quick_junit::SerializeError,
    },
    /// The link to the latest run cannot be created.
    #[error("cannot link {} to {}: {source}", link.display(), target.display())]
    Link {
        /// The link.
        link: PathBuf,
        /// Its target.
        target: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Writes one file of a run, and returns the path that the file got. The caller decides what becomes of a file
/// that the user has changed.
pub type Save = fn(&Path, &[u8]) -> Result<PathBuf, WriteError>;

/// Writes `run.json` before the run starts. Creates the folder if necessary.
pub fn write_run(folder: &Path, run: &RunInfo) -> Result<(), WriteError> {
    fs::create_dir_all(folder)
        .map_err(|source| WriteError::CreateFolder { path: folder.to_owned(), source })?;
    write_json(&folder.join("run.json"), run)
}

/// Writes `results.json`, `latency.hlog`, `junit.xml` and `report.html`. Returns the report's path.
///
/// The report links the node logs that are already in the folder, under `nodes/`.
pub fn write_judged(
    folder: &Path,
    judged: &Judged<'_>,
    failures: &[ShownFailure],
    save: Save,
) -> Result<PathBuf, WriteError> {
    let Judged { results, recording: Recording { run, facts, faults, .. }, measurement, .. } =
        judged;
    let [results_path, costs_path] = ["results.json", costs::FILE].map(|name| folder.join(name));
    save(&results_path, json_text(&results_path, judged)?.as_bytes())?;
    save(&costs_path, json_text(&costs_path, &measurement.costs())?.as_bytes())?;
    let log = interval_log::render(measurement, facts.began_at.unwrap_or_default());
    save(&folder.join(interval_log::FILE), log.as_bytes())?;
    let path = folder.join("junit.xml");
    let xml = junit::render(run, facts, results, faults)
        .map_err(|source| WriteError::Xml { path: path.clone(), source })?;
    save(&path, xml.as_bytes())?;
    write_page(folder, judged, failures, save)
}

/// Writes `report.html` alone, with the trace in the folder if there is one. Returns its path.
pub fn write_report(
    folder: &Path,
    RecordedRun { info, facts, events, faults, .. }: &RecordedRun,
    results: &Results,
    failures: &[ShownFailure],
    save: Save,
) -> Result<PathBuf, WriteError> {
    let recording = Recording::new(info, facts, events, faults);
    write_page(folder, &Judged::from_earlier_results(folder, recording, results), failures, save)
}

fn write_page(
    folder: &Path,
    judged: &Judged<'_>,
    failures: &[ShownFailure],
    save: Save,
) -> Result<PathBuf, WriteError> {
    let Judged {
        results, recording: Recording { run, facts, events, faults }, measurement, ..
    } = judged;
    let logs = node_logs(folder);
    let lines = node_log::around(folder, facts, &html::moments(results, failures));
    let input = html::ReportInput {
        run,
        facts,
        results,
        events,
        faults,
        failures,
        logs: &logs,
        lines: &lines,
    };
    let page = html::render_with(&input, measurement, Some(folder));
    save(&folder.join("report.html"), page.as_bytes())
}

/// Points `<root>/latest` to the folder of a run in `root`, with a relative link.
pub fn link_latest(root: &Path, folder: &Path) -> Result<(), WriteError> {
    let link = root.join("latest");
    let target = folder.trim_prefix(root);
    let aside = root.join(format!(".latest.{}", std::process::id()));
    std::os::unix::fs::symlink(target, &aside).and_then(|()| fs::rename(&aside, &link)).map_err(
        |source| {
            // Best effort: a leftover temporary link must not hide the first error.
            let _ = fs::remove_file(&aside);
            WriteError::Link { link: link.clone(), target: target.to_owned(), source }
        },
    )
}

/// Writes a value as indented JSON.
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<(), WriteError> {
    write_atomically(path, json_text(path, value)?.as_bytes())
}

/// A value as indented JSON, for the file at `path`.
pub fn json_text(path: &Path, value: &impl Serialize) -> Result<String, WriteError> {
    let text = serde_json::to_string_pretty(value);
    Ok(text.map_err(|source| WriteError::Json { path: path.to_owned(), source })? + "\n")
}

/// Writes a temporary file, syncs it, and renames it over the old one.
pub fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), WriteError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let aside = path.with_file_name(format!(".{name}.{}", std::process::id()));
    let write = || {
        let mut file = fs::File::create(&aside)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&aside, path)
    };
    write().map_err(|source| {
        // Best effort: a leftover temporary file must not hide the first error.
        let _ = fs::remove_file(&aside);
        WriteError::Write { path: path.to_owned(), source }
    })
}

/// Files directly in `nodes/<node>/`, as paths relative to the run's folder, in natural order.
pub(crate) fn node_logs(folder: &Path) -> Vec<String> {
    let entries = |path: &Path| -> Vec<PathBuf> {
        let Ok(read) = fs::read_dir(path) else { return Vec::new() };
        let mut paths: Vec<PathBuf> = read.flatten().map(|entry| entry.path()).collect();
        paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
        paths
    };
    entries(&folder.join("nodes"))
        .iter()
        .flat_map(|node| entries(node))
        .filter(|path| path.is_file())
        .filter_map(|path| Some(path.strip_prefix(folder).ok()?.to_string_lossy().into_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{analysis, fixtures};

    #[test]
    fn all_files_are_written_whole_and_latest_points_to_them() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("register-partition/20261122T130501Z-42");
        let (run, facts) = (fixtures::run(&["none"]), fixtures::facts());
        let events = fixtures::steady_read_events();
        let results =
            analysis::analyze(None, &run, &facts, &events, &[], vec![fixtures::valid_check()]);
        write_run(&folder, &run).unwrap();
        fs::create_dir_all(folder.join("nodes/n1")).unwrap();
        fs::write(folder.join("nodes/n1/log"), "").unwrap();
        let recording = Recording::new(&run, &facts, &events, &[]);
        let report = write_judged(
            &folder,
            &Judged::from_earlier_results(&folder, recording, &results),
            &[],
            |path, bytes| write_atomically(path, bytes).map(|()| path.into()),
        )
        .unwrap();
        for _ in 0..2 {
            link_latest(root.path(), &folder).unwrap();
        }
        let page = fs::read_to_string(root.path().join("latest/report.html")).unwrap();
        assert_eq!(page, fs::read_to_string(report).unwrap());
        assert!(page.contains("./nodes/n1/log"));
        let mut names: Vec<String> = fs::read_dir(&folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        assert_eq!(
            names,
            [
                "costs.json",
                "junit.xml",
                "latency.hlog",
                "nodes",
                "report.html",
                "results.json",
                "run.json"
            ]
        );
    }

    #[test]
    fn a_folder_that_cannot_be_made_is_named() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("taken");
        fs::write(&file, "").unwrap();
        let error = write_run(&file.join("run"), &fixtures::run(&["none"])).unwrap_err();
        let text = error.to_string();
        assert!(
            text.starts_with("cannot create folder ") && text.contains("taken/run: "),
            "{text}"
        );
    }

    #[test]
    fn a_file_that_cannot_be_written_is_named_and_leaves_nothing() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("results.json");
        fs::create_dir(&path).unwrap();
        let error = write_json(&path, &1).unwrap_err();
        assert!(error.to_string().starts_with("cannot write "), "{error}");
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
    }
}
