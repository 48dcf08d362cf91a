//! The released form of `replay`.

use std::io;
use std::path::PathBuf;

use clap::Args;
use report::recorded_run::{self, ReadRunError};

use crate::executor::child_runs::ChildRuns;
use crate::executor::pool::NoResultsError;
use crate::explain::replay::{self as explain, ReplaySpec};
use crate::explain::rerun::RerunOptions;
use crate::scenario::{self, Scenario, ScenarioError};

/// Options of `replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// The folder of the run
    pub run: PathBuf,
    /// Number of repetitions
    #[arg(long = "runs", alias = "times", value_name = "RUNS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub times: u32,
}

/// A run that cannot be repeated.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// Its files cannot be read.
    #[error(transparent)]
    Read(#[from] ReadRunError),
    /// Its scenario cannot be read.
    #[error(
        "{0}\nhint: runs of earlier versions have no scenario.toml; use the command in run.json"
    )]
    Scenario(#[from] ScenarioError),
    /// It cannot be started.
    #[error("cannot start a run: {0}")]
    Run(#[from] io::Error),
    /// It ended without results.
    #[error("the run ended without results, with code {exit_code}:\n{last_words}")]
    NoResults {
        /// Its exit code.
        exit_code: i32,
        /// The last lines that it wrote to stderr.
        last_words: String,
    },
}

/// Repeats a run, and prints the differences.
pub fn replay(args: &ReplayArgs) -> Result<i32, ReplayError> {
    // These faults have errors of their own here.
    recorded_run::info(&args.run)?;
    Scenario::read(&args.run.join(scenario::FILE))?;
    recorded_run::results(&args.run)?;
    let spec =
        ReplaySpec { run: args.run.clone(), runs: args.times, rerun: RerunOptions::default() };
    match explain::replay(&ChildRuns::prepare()?, &spec, platform::output::result)
        .map_err(anyhow::Error::downcast::<NoResultsError>)
    {
        Ok(tally) => Ok(tally.exit_code()),
        Err(Ok(run)) => {
            Err(ReplayError::NoResults { exit_code: run.exit.code(), last_words: run.stderr })
        }
        Err(Err(other)) => Err(io::Error::other(other).into()),
    }
}
