//! Reads the files of a run.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use record::{FaultRecord, replace_or_push};
use serde::de::DeserializeOwned;
use workloads::checker::Check;
use workloads::history::jsonl::read_events;
use workloads::history::{Event, ReadError, TruncatedTail};
use workloads::workload::Workload;

use crate::metrics::Metrics;
use crate::own_workload::{self, RecordedWorkload};
use crate::results::{Results, RoleSample, RunFacts, RunInfo};

/// A run that cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadRunError {
    /// There is no `run.json`.
    #[error(
        "{} is not the folder of a run: it has no run.json\n\
         hint: give a folder such as results/latest, results/<workload>-<faults>/<time>-<seed>, \
         or SUITE-RUN/runs/NAME/latest; `run --scenario FILE` makes one from the file of a finding", folder.display()
    )]
    NotARun {
        /// The folder.
        folder: PathBuf,
    },
    /// A file cannot be opened.
    #[error("cannot open {}: {source}", path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file has invalid content.
    #[error("{}: {source}", path.display())]
    Json {
        /// The file.
        path: PathBuf,
        /// The mistake.
        source: serde_json::Error,
    },
    /// A line has invalid content.
    #[error("{}: line {line}: {source}", path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The mistake.
        source: serde_json::Error,
    },
    /// The history cannot be read.
    #[error("{}: {source}", path.display())]
    History {
        /// The file.
        path: PathBuf,
        /// The mistake.
        source: ReadError,
    },
    /// This build lacks the workload of the run.
    #[error("unknown workload {name:?} in {}", path.display())]
    Workload {
        /// Its name.
        name: String,
        /// The file that names it.
        path: PathBuf,
    },
}

/// The empty file that a run creates as soon as the machine's disk is too full.
pub const DISK_WAS_TOO_FULL: &str = "disk-was-too-full";

/// The files of a run.
#[derive(Debug)]
pub struct RecordedRun {
    /// `run.json`.
    pub info: RunInfo,
    /// `history.jsonl`.
    pub events: Vec<Event>,
    /// Number of the last line of the history, if it was cut short and therefore left out.
    pub truncated: Option<u64>,
    /// `facts.json`; default values if the harness was killed before it could write the file.
    pub facts: RunFacts,
    /// `schedule.jsonl`.
    pub faults: Vec<FaultRecord>,
}

impl RecordedRun {
    /// Reads all files of a run.
    pub fn read(folder: &Path) -> Result<RecordedRun, ReadRunError> {
        RecordedRun::complete(folder, info(folder)?, faults(folder)?)
    }

    /// Reads the other files of the run with this `info` and these `faults`.
    pub fn complete(
        folder: &Path,
        info: RunInfo,
        faults: Vec<FaultRecord>,
    ) -> Result<RecordedRun, ReadRunError> {
        let path = folder.join("history.jsonl");
        let (events, truncated) =
            read_events(BufReader::new(open(&path)?), TruncatedTail::Tolerate)
                .map_err(|source| ReadRunError::History { path, source })?;
        let mut facts: RunFacts = match folder.join("facts.json") {
            path if path.exists() => read_json(&path)?,
            _ => RunFacts {
                end: events.last().map_or(0, |event| event.time),
                interrupted: true,
                harness_failures: vec!["the run was cut off by a kill or a full disk".to_owned()],
                ..RunFacts::default()
            },
        };
        facts.was_disk_too_full |= folder.join(DISK_WAS_TOO_FULL).exists();
        facts.roles = roles(folder)?;
        Ok(RecordedRun { info, events, truncated, facts, faults })
    }
}

/// Reads `roles.jsonl`, which runs of earlier releases lack.
pub fn roles(folder: &Path) -> Result<Vec<RoleSample>, ReadRunError> {
    let path = folder.join("roles.jsonl");
    if path.exists() { read_json_lines(&path) } else { Ok(Vec::new()) }
}

/// Reads `run.json`.
pub fn info(folder: &Path) -> Result<RunInfo, ReadRunError> {
    let path = folder.join("run.json");
    if path.exists() {
        read_json(&path)
    } else {
        Err(ReadRunError::NotARun { folder: folder.to_owned() })
    }
}

/// Reads `results.json`.
pub fn results(folder: &Path) -> Result<Results, ReadRunError> {
    read_json(&folder.join("results.json"))
}

/// Reads `results.json` with its metrics, which the files of earlier releases lack.
pub fn results_and_metrics(folder: &Path) -> Result<(Results, Option<Metrics>), ReadRunError> {
    #[derive(serde::Deserialize)]
    struct File {
        #[serde(rename = "figures")]
        metrics: Option<Metrics>,
    }
    let path = folder.join("results.json");
    let bytes = read_bytes(&path)?;
    let metrics = serde_json::from_slice(&bytes).ok().and_then(|file: File| file.metrics);
    let results =
        serde_json::from_slice(&bytes).map_err(|source| ReadRunError::Json { path, source })?;
    Ok((results, metrics))
}

/// The file with the checks that were made on the running nodes, and not on the history.
pub const NODE_CHECKS: &str = "node-checks.json";

/// Reads [`NODE_CHECKS`], which not every run has.
pub fn node_checks(folder: &Path) -> Result<Vec<Check>, ReadRunError> {
    #[derive(serde::Deserialize)]
    struct File(#[serde(deserialize_with = "crate::combined::read_checks")] Vec<Check>);
    let path = folder.join(NODE_CHECKS);
    if path.exists() { read_json(&path).map(|File(checks)| checks) } else { Ok(Vec::new()) }
}

/// The workload of a run, if this build has it or the folder describes it.
pub fn workload(folder: &Path, info: &RunInfo) -> Result<&'static Workload, ReadRunError> {
    find_workload(folder, &info.workload, folder)
}

/// Like `workload`, for one workload of a combined run.
pub fn read_part_workload(folder: &Path, name: &str) -> Result<&'static Workload, ReadRunError> {
    find_workload(folder, name, &crate::combined::folder_of(folder, name))
}

fn find_workload(run: &Path, name: &str, kept: &Path) -> Result<&'static Workload, ReadRunError> {
    let known = workloads::registry::workload(name);
    if known.is_none() && kept.join(own_workload::FILE).exists() {
        let recorded: RecordedWorkload = read_json(&kept.join(own_workload::FILE))?;
        return Ok(recorded.into_workload(name, kept));
    }
    known
        .ok_or_else(|| ReadRunError::Workload { name: name.to_owned(), path: run.join("run.json") })
}

/// The faults, each with its latest record. A run whose cluster did not start has none.
pub fn faults(folder: &Path) -> Result<Vec<FaultRecord>, ReadRunError> {
    let path = folder.join("schedule.jsonl");
    let mut faults = Vec::new();
    if path.exists() || folder.join("facts.json").exists() {
        read_json_lines(&path)?.into_iter().for_each(|it| replace_or_push(&mut faults, it));
    }
    Ok(faults)
}

/// Reads one value from each line. Only the last line may be incomplete, after the harness was
/// killed.
pub fn read_json_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, ReadRunError> {
    let bytes = read_bytes(path)?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    let mut values = Vec::with_capacity(lines.len());
    for (number, line) in lines.iter().enumerate() {
        match serde_json::from_str(line) {
            Ok(value) => values.push(value),
            Err(_) if number + 1 == lines.len() && !text.ends_with('\n') => {}
            Err(source) => {
                let path = path.to_owned();
                return Err(ReadRunError::Line { path, line: number + 1, source });
            }
        }
    }
    Ok(values)
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, ReadRunError> {
    serde_json::from_slice(&read_bytes(path)?)
        .map_err(|source| ReadRunError::Json { path: path.to_owned(), source })
}

fn read_bytes(path: &Path) -> Result<Vec<u8>, ReadRunError> {
    std::fs::read(path).map_err(|source| ReadRunError::Open { path: path.to_owned(), source })
}

fn open(path: &Path) -> Result<File, ReadRunError> {
    File::open(path).map_err(|source| ReadRunError::Open { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_line_is_left_out_at_the_end_only() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.jsonl");
        std::fs::write(&path, "1\n2\n3").unwrap();
        assert_eq!(read_json_lines::<u64>(&path).unwrap(), [1, 2, 3]);
        std::fs::write(&path, "1\n{").unwrap();
        assert_eq!(read_json_lines::<u64>(&path).unwrap(), [1]);
        std::fs::write(&path, "{\n1\n").unwrap();
        std::assert_matches!(
            read_json_lines::<u64>(&path),
            Err(ReadRunError::Line { line: 1, .. })
        );
    }
}
