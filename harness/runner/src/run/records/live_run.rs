//! A run in progress: the record with which other processes reach its nodes.
//!
//! The record is `running.json` in the run's folder. A harness that was killed cannot remove it, so
//! readers check that the process which wrote it still runs.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use report::files::{self, WriteError};
use serde::{Deserialize, Serialize};

/// Version of `running.json`.
const FORMAT: u32 = 1;
const FILE: &str = "running.json";

/// The content of `running.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveRunRecord {
    format: u32,
    /// The harness process that holds the nodes' namespaces, with its pid outside of them.
    pub pid: i32,
    /// Start time of that process in clock ticks since boot, which distinguishes it from a later
    /// process with the same pid.
    started: u64,
    /// Whether the nodes are in separate namespaces.
    pub namespaces: bool,
    /// The client addresses of the nodes, by name.
    pub nodes: BTreeMap<String, String>,
}

/// A record that is removed when this value is dropped.
#[derive(Debug)]
pub struct LiveRun {
    path: PathBuf,
}

impl LiveRun {
    /// Announces that the nodes of the run in `folder` can be reached.
    pub fn announce(
        folder: &Path,
        pid: i32,
        namespaces: bool,
        nodes: BTreeMap<String, String>,
    ) -> Result<LiveRun, WriteError> {
        // A record without a start time never matches a process, so the run counts as ended.
        let started = start_time("self").unwrap_or(0);
        let path = folder.join(FILE);
        files::write_json(
            &path,
            &LiveRunRecord { format: FORMAT, pid, started, namespaces, nodes },
        )?;
        Ok(LiveRun { path })
    }
}

impl Drop for LiveRun {
    fn drop(&mut self) {
        // Readers notice that a leftover record is outdated.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// The nodes of the run cannot be reached.
#[derive(Debug, thiserror::Error)]
pub enum NotRunning {
    /// The nodes do not run.
    #[error(
        "{} is not running\nhint: start it with --hold, which keeps the nodes until Ctrl-C", folder.display()
    )]
    Ended {
        /// The run's folder.
        folder: PathBuf,
    },
    /// `running.json` has invalid content.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
}

/// Reads the record of the run in `folder`, and checks that the run is still in progress.
pub fn find(folder: &Path) -> Result<LiveRunRecord, NotRunning> {
    let path = folder.join(FILE);
    let ended = || NotRunning::Ended { folder: folder.to_owned() };
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(ended()),
        Err(source) => return Err(NotRunning::Unreadable { path, source }),
    };
    let record: LiveRunRecord = serde_json::from_slice(&bytes)
        .map_err(|error| NotRunning::Unreadable { path, source: error.into() })?;
    match start_time(&record.pid.to_string()) {
        Some(started) if started == record.started => Ok(record),
        Some(_) | None => Err(ended()),
    }
}

/// Start time of a process in clock ticks since boot: field 22 of its `stat` (proc(5)).
fn start_time(process: &str) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The second field is the name in parentheses, which may contain any character.
    let (_, after_name) = stat.rsplit_once(')')?;
    after_name.split_ascii_whitespace().nth(19)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announce(folder: &Path) -> LiveRun {
        let nodes = BTreeMap::from([("n1".to_owned(), "127.0.0.1:1".to_owned())]);
        let pid = i32::try_from(std::process::id()).unwrap();
        LiveRun::announce(folder, pid, false, nodes).unwrap()
    }

    #[test]
    fn a_run_is_found_while_it_lives() {
        let folder = tempfile::tempdir().unwrap();
        let running = announce(folder.path());
        assert_eq!(find(folder.path()).unwrap().nodes["n1"], "127.0.0.1:1");
        drop(running);
        std::assert_matches!(find(folder.path()), Err(NotRunning::Ended { .. }));
    }

    #[test]
    fn the_record_of_a_killed_harness_is_not_believed() {
        let folder = tempfile::tempdir().unwrap();
        let _running = announce(folder.path());
        let path = folder.path().join(FILE);
        let text = std::fs::read_to_string(&path).unwrap();
        let mut record: LiveRunRecord = serde_json::from_str(&text).unwrap();
        record.started += 1;
        std::fs::write(&path, serde_json::to_vec(&record).unwrap()).unwrap();
        std::assert_matches!(find(folder.path()), Err(NotRunning::Ended { .. }));
    }
}
