//! The released form of `shrink`.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use record::program;
use report::exit_code::Exit;
use report::files::WriteError;
use report::numbers::RecoveryOutcome;
use report::recorded_run::{self, ReadRunError};

use crate::executor::child_runs::ChildRuns;
use crate::explain::Verbosity;
use crate::explain::shrink::{self as explain, ShrinkSpec};
use crate::scenario::{self, Scenario, ScenarioError};
use crate::usage::duration;

/// Options of `shrink`.
#[derive(Debug, Args)]
pub struct ShrinkArgs {
    /// The folder of a run that is invalid, or did not recover
    pub run: PathBuf,
    /// Time limit
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Number of runs after which a candidate counts as valid
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub tries: u32,
    /// Number of runs that measure how often the result fails
    #[arg(long = "runs", alias = "times", value_name = "RUNS", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub times: u32,
    /// File for the smallest scenario [default: RUN/shrunk.toml]
    #[arg(long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// A run that cannot be shrunk.
#[derive(Debug, thiserror::Error)]
pub enum ShrinkError {
    /// The run is not invalid.
    #[error(
        "{} is not an invalid run, so there is nothing to shrink\nhint: `{} replay` runs it again",
        .0.display(),
        program::command()
    )]
    NotInvalid(PathBuf),
    /// Its files cannot be read.
    #[error(transparent)]
    Read(#[from] ReadRunError),
    /// Its scenario cannot be read.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// The result cannot be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A candidate cannot be started.
    #[error("cannot start a run: {0}")]
    Run(#[from] io::Error),
}

/// Shrinks a run.
pub fn shrink(args: &ShrinkArgs) -> Result<i32, ShrinkError> {
    // These faults have errors of their own here.
    recorded_run::info(&args.run)?;
    Scenario::read(&args.run.join(scenario::FILE))?;
    let results = recorded_run::results(&args.run)?;
    if results.exit() != Exit::Invalid && results.recovery.outcome != RecoveryOutcome::NotRecovered
    {
        return Err(ShrinkError::NotInvalid(args.run.clone()));
    }
    let spec = ShrinkSpec {
        budget: args.budget,
        tries: args.tries,
        runs: args.times,
        output: args.output.clone(),
        ..ShrinkSpec::new(&args.run)
    };
    let shrunk = explain::shrink(&ChildRuns::prepare()?, &spec, Verbosity::Shown);
    let shrunk = shrunk.map_err(|error| {
        error.downcast().map_or_else(|other| io::Error::other(other).into(), ShrinkError::Write)
    })?;
    platform::output::result(&shrunk.summary);
    Ok(shrunk.exit_code)
}
