//! The result of a run.

use std::path::PathBuf;

use report::exit_code::{self, Tally};
use report::results::Results;
use report::{recorded_run, terminal};

/// A run that has a verdict.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Finished {
    /// The exit code of the command line.
    pub exit_code: i32,
    /// The verdict, the checks and the numbers, as in `results.json`.
    pub results: Results,
    /// The folder with the history, the logs and `report.html`.
    pub folder: PathBuf,
}

impl Finished {
    /// Passes if every check is valid and the system recovered.
    ///
    /// # Panics
    /// Otherwise, also if the run proves nothing, with its summary and the path of its report.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.exit_code == exit_code::VALID, "the run is not valid\n{}", self.summary());
    }

    /// The summary that the command line prints.
    pub fn summary(&self) -> String {
        let report = self.folder.join("report.html").display().to_string();
        match recorded_run::info(&self.folder) {
            Ok(info) => {
                let facts = &self.results.facts;
                terminal::summary(&info, facts, &self.results, &report, terminal::Colour::Never)
            }
            Err(error) => format!("exit code {}; {error}", self.exit_code),
        }
    }
}

/// The tally of a run that may have been stopped before it recorded anything.
pub(crate) fn tally_of(finished: Option<&Finished>) -> Tally {
    let mut tally = Tally::planned(1);
    tally.extend(finished.map(|finished| finished.results.exit()));
    tally
}
