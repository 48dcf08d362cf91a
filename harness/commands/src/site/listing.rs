//! Reads the rows of the list of runs.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use campaign::executor::key_metrics::KeyMetrics;
use report::exit_code::Exit;
use report::metrics::Metrics;
use report::recorded_run;
use report::results::RunInfo;
use runner::run::Run;
use runner::run::records::find_runs::find_runs;
use runner::run::story::Story;
use serde::Deserialize;

/// A row of the list.
#[derive(Clone)]
pub(crate) struct Listed {
    /// The folder of the run, relative to the results.
    pub(super) path: PathBuf,
    pub(super) info: RunInfo,
    /// `None` if the run was never checked.
    pub(super) exit: Option<Exit>,
    /// The titles of the run's failures, or else the summary of a run that is not valid.
    pub(super) found: Vec<String>,
    /// Empty for a run of an earlier release, until `report` checks it again.
    pub(super) metrics: KeyMetrics,
}

/// The part of `results.json` that the list needs.
#[derive(Deserialize)]
struct Checked {
    exit_code: i32,
    summary: String,
    #[serde(rename = "figures")]
    metrics: Option<Metrics>,
}

impl Listed {
    /// Reads the run in `folder`, which lies below `results`. `None` if this build cannot read it.
    pub(super) fn read(results: &Path, folder: &Path) -> Option<Listed> {
        let mut run = Listed {
            path: folder.strip_prefix(results).ok()?.to_owned(),
            info: recorded_run::info(folder).ok()?,
            exit: None,
            found: Vec::new(),
            metrics: KeyMetrics::default(),
        };
        let bytes = std::fs::read(folder.join("results.json")).unwrap_or_default();
        let Ok(Checked { exit_code, summary, metrics }) = serde_json::from_slice(&bytes) else {
            return Some(run);
        };
        run.exit = Some(Exit::from_code(exit_code));
        run.metrics = metrics.as_ref().map(KeyMetrics::of).unwrap_or_default();
        if run.exit != Some(Exit::Valid) {
            if let Ok(failed) = Run::read(folder) {
                let failures = failed.failures().iter().filter(|it| it.caused_by.is_empty());
                run.found.extend(failures.map(|failure| Story::new(&failed, failure).title()));
            }
            run.found.dedup();
            run.found.extend(run.found.is_empty().then_some(summary));
        }
        Some(run)
    }
}

/// Reads all runs of a folder, and caches them until their files change.
#[derive(Default)]
pub(crate) struct Listing {
    known: HashMap<PathBuf, (Stamp, Listed)>,
}

/// Modification times of a run's files.
type Stamp = [Option<SystemTime>; 3];

impl Listing {
    pub(crate) fn read(&mut self, results: &Path) -> Vec<Listed> {
        let mut before = std::mem::take(&mut self.known);
        for folder in find_runs(results) {
            let stamp = ["run.json", "results.json", "failures.json"].map(|name| {
                std::fs::metadata(folder.join(name)).and_then(|metadata| metadata.modified()).ok()
            });
            let run = match before.remove(&folder) {
                Some((read, run)) if read == stamp => Some(run),
                _ => Listed::read(results, &folder),
            };
            self.known.extend(run.map(|run| (folder, (stamp, run))));
        }
        self.known.values().map(|(_, run)| run.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_without_results_is_listed_and_one_that_cannot_be_read_is_not() {
        let root = tempfile::tempdir().unwrap();
        let info = serde_json::to_string(&report::fixtures::run(&["kill"])).unwrap();
        for (name, text) in [("a", info.as_str()), ("b", "{}")] {
            std::fs::create_dir(root.path().join(name)).unwrap();
            std::fs::write(root.path().join(name).join("run.json"), text).unwrap();
        }
        let mut listing = Listing::default();
        for _ in 0..2 {
            let runs = listing.read(root.path());
            assert_eq!(runs.len(), 1);
            assert_eq!((runs[0].path.to_str(), runs[0].exit), (Some("a"), None));
        }
    }
}
