//! The result of a search, for its caller.

use std::path::{Path, PathBuf};

use report::exit_code::{Exit, Tally};
use serde::{Deserialize, Serialize};

use crate::evaluation::{Evaluation, finding_file};

/// A search that has ended.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hunted {
    /// The exit code of `hunt`. A search without findings has passed only if this is 0.
    pub exit_code: i32,
    /// The folder with `index.html`, from which the search can be continued.
    pub folder: PathBuf,
    /// Number of runs, including those of earlier commands in this folder.
    pub runs: u64,
    /// One finding for each defect that is not accepted.
    pub findings: Vec<Found>,
    /// The last lines that the command line prints.
    pub summary: String,
    #[serde(skip)]
    pub tally: Tally,
}

/// A finding of a search.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Found {
    /// The title of the finding, such as `Stale read on n2 during a partition`.
    pub title: String,
    /// The violation, in a line.
    pub summary: String,
    /// The shell command that repeats the failure.
    pub command: String,
    /// The folder of the finding's smallest run. `None` for a finding of the store's in-process simulation.
    pub run: Option<PathBuf>,
    /// The path of the finding's HTML page.
    pub page: PathBuf,
}

impl Hunted {
    /// Passes if the search has used its budget, has judged its runs, and has found nothing new.
    ///
    /// # Panics
    /// Otherwise, with its summary.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(
            self.exit_code == Exit::Valid.code(),
            "the search has not passed\n{}",
            self.summary
        );
    }

    pub(super) fn new(
        folder: &Path,
        evaluation: &Evaluation,
        tally: Tally,
        summary: String,
    ) -> Hunted {
        let failures = (1..).zip(&evaluation.findings).filter(|(_, finding)| finding.is_failure());
        let findings = failures.map(|(number, finding)| Found {
            title: finding.title(),
            summary: finding.smallest.primary().summary.clone(),
            command: finding.smallest.run.local_command().to_owned(),
            run: finding.smallest.run.folder.as_ref().map(|run| folder.join(run)),
            page: folder.join(finding_file(number, "html")),
        });
        Hunted {
            exit_code: tally.exit_code(),
            folder: folder.to_owned(),
            runs: evaluation.counts.runs,
            findings: findings.collect(),
            summary,
            tally,
        }
    }
}
