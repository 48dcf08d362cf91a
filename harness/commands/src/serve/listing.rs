//! Lists and filters the runs of a folder.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use campaign::executor::key_metrics::KeyMetrics;
use parking_lot::Mutex;
use report::metrics::Metrics;
use report::recorded_run;
use report::results::RunInfo;
use runner::run::records::find_runs::find_runs;
use serde::Deserialize;

use super::query::Query;

/// Runs on one page.
pub(super) const PAGE: usize = 100;

/// An entry of the list.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Listed {
    /// The folder of the run, relative to the root.
    pub(super) path: String,
    pub(super) workload: String,
    pub(super) faults: String,
    pub(super) bug: String,
    pub(super) started: String,
    pub(super) seed: u64,
    pub(super) command: String,
    /// The results. `None` if the run was never checked.
    pub(super) ended: Option<Ended>,
}

/// The results of a run, as far as the list shows them.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Ended {
    pub(super) exit_code: i32,
    pub(super) summary: String,
    /// The key metrics. Empty for a run of an earlier release, until `report` checks it again.
    pub(super) metrics: KeyMetrics,
}

/// The part of `results.json` that the list needs.
#[derive(Deserialize)]
struct Found {
    exit_code: i32,
    summary: String,
    #[serde(rename = "figures")]
    metrics: Option<Metrics>,
}

/// Reads runs, and caches them until their files change.
#[derive(Default)]
pub(super) struct Listing {
    known: Mutex<HashMap<PathBuf, (Stamp, Listed)>>,
}

/// Modification times of a run's files.
type Stamp = [Option<SystemTime>; 2];

impl Listing {
    /// All runs below the root, newest first.
    pub(super) fn read(&self, root: &Path) -> Vec<Listed> {
        let mut known = self.known.lock();
        let folders = find_runs(root);
        let mut runs = Vec::with_capacity(folders.len());
        let mut kept = HashMap::with_capacity(folders.len());
        for folder in folders {
            let stamp = ["run.json", "results.json"].map(|name| {
                std::fs::metadata(folder.join(name)).and_then(|metadata| metadata.modified()).ok()
            });
            let run = match known.remove(&folder) {
                Some((read, run)) if read == stamp => Some(run),
                _ => read(root, &folder),
            };
            if let Some(run) = run {
                kept.insert(folder, (stamp, run.clone()));
                runs.push(run);
            }
        }
        *known = kept;
        runs.sort_by(|a, b| (&b.started, &b.path).cmp(&(&a.started, &a.path)));
        runs
    }
}

/// Reads a run. None if this build cannot read it.
fn read(root: &Path, folder: &Path) -> Option<Listed> {
    let info: RunInfo = recorded_run::info(folder).ok()?;
    let found: Option<Found> = std::fs::read(folder.join("results.json"))
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let ended = found.map(|found| Ended {
        exit_code: found.exit_code,
        summary: found.summary,
        metrics: found.metrics.as_ref().map(KeyMetrics::of).unwrap_or_default(),
    });
    Some(Listed {
        path: folder.strip_prefix(root).ok()?.to_string_lossy().into_owned(),
        workload: info.workload,
        faults: info.faults.join(", "),
        bug: info.bug.unwrap_or_default(),
        started: info.started,
        seed: info.seed,
        command: info.command,
        ended,
    })
}

impl Listed {
    /// The outcome in a word: `valid`, `invalid`, ...
    pub(super) fn outcome_label(&self) -> &'static str {
        self.ended.as_ref().map_or("not checked", |ended| {
            report::exit_code::Exit::from_code(ended.exit_code).label()
        })
    }

    /// Whether the run contains every word of `q`, and matches all filters.
    pub(super) fn is_wanted(&self, query: &Query) -> bool {
        let holds =
            |name: &str, value: &str| query.one(name).is_empty() || query.one(name) == value;
        let summary = self.ended.as_ref().map_or("", |ended| ended.summary.as_str());
        let text =
            [&self.path, &self.command, &self.faults, &self.bug, summary, self.outcome_label()]
                .join(" ")
                .to_lowercase();
        holds("workload", &self.workload)
            && holds("verdict", self.outcome_label())
            && (query.one("fault").is_empty()
                || self.faults.split(", ").any(|fault| fault == query.one("fault")))
            && query.one("q").to_lowercase().split_whitespace().all(|word| text.contains(word))
    }
}

/// The values of the filters: workloads, faults, and outcomes.
pub(super) fn filter_choices(runs: &[Listed]) -> [(&'static str, BTreeSet<String>); 3] {
    let collect = |values: &dyn Fn(&Listed) -> Vec<String>| runs.iter().flat_map(values).collect();
    [
        ("workload", collect(&|run| vec![run.workload.clone()])),
        ("fault", collect(&|run| run.faults.split(", ").map(str::to_owned).collect())),
        ("verdict", collect(&|run| vec![run.outcome_label().to_owned()])),
    ]
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn example(path: &str, exit_code: i32) -> Listed {
        Listed {
            path: path.to_owned(),
            workload: "register".to_owned(),
            faults: "kill, pause".to_owned(),
            bug: String::new(),
            started: "2026-11-22T02:00:00Z".to_owned(),
            seed: 7,
            command: "harness --seed 7".to_owned(),
            ended: Some(Ended {
                exit_code,
                summary: "A read was <stale>.".to_owned(),
                metrics: KeyMetrics::default(),
            }),
        }
    }

    #[test]
    fn words_and_filters_must_all_hold() {
        let run = example("register-kill/1", 1);
        for (query, wanted) in [
            ("", true),
            ("q=STALE+kill", true),
            ("q=stale+absent", false),
            ("verdict=invalid&fault=pause", true),
            ("verdict=valid", false),
            ("fault=partition", false),
        ] {
            assert_eq!(run.is_wanted(&Query::parse(query)), wanted, "{query}");
        }
    }

    #[test]
    fn a_folder_without_results_is_listed_and_one_that_cannot_be_read_is_not() {
        let root = tempfile::tempdir().unwrap();
        let info = serde_json::to_string(&report::fixtures::run(&["kill"])).unwrap();
        for (name, text) in [("a", info.as_str()), ("b", "{}")] {
            std::fs::create_dir(root.path().join(name)).unwrap();
            std::fs::write(root.path().join(name).join("run.json"), text).unwrap();
        }
        let listing = Listing::default();
        for _ in 0..2 {
            let runs = listing.read(root.path());
            assert_eq!(runs.len(), 1);
            assert_eq!((runs[0].path.as_str(), runs[0].outcome_label()), ("a", "not checked"));
        }
    }
}
