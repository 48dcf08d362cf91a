//! The subcommand `replay`.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::exit_code;

use super::differences::{RunOutcome, differences};
use crate::commands::rerun::{self, Rerun, STDERR_LINES};
use crate::run::child_runs::ChildRuns;
use crate::run::outcome::{Faults, Outcome};
use crate::run::pool::{Pool, Request};
use crate::scenario::{Scenario, ScenarioError};
use crate::sealed_world::repetition::{self, Maker};
use report::recorded_run::{self, ReadRunError};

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
    #[error("make a run: {0}")]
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

/// Repeats a run, and prints the differences. Returns the worst exit code of the new runs, and
/// at least unknown if it was stopped. Must be called while the process has one thread.
pub fn replay(args: &ReplayArgs) -> Result<i32, ReplayError> {
    replay_with(args, &Rerun::default())
}

pub(crate) fn replay_with(args: &ReplayArgs, rerun: &Rerun) -> Result<i32, ReplayError> {
    let info = recorded_run::info(&args.run)?;
    let path = args.run.join("scenario.toml");
    let scenario = rerun.applied_to(Scenario::read(&path)?);
    let before = recorded_run::results(&args.run)?;
    let before_faults = recorded_run::faults(&args.run)?;
    let runs = ChildRuns::prepare()?;
    let maker = repetition::warn_of_maker(&args.run);
    output::note(&format!("replaying {}", info.run));
    // The adapter and its path are inputs of a sealed world.
    let must_repeat = rerun::is_sealed(&scenario) && !rerun.replaces_adapter();
    if must_repeat {
        repetition::warn_of_changes(&args.run);
    }
    let original = Outcome::new(before.exit_code, Some(&before), Faults::Required);
    let mut outcomes = Vec::new();
    let mut codes = Vec::new();
    let mut requests = (0..args.times).map(|_| {
        let mut request = Request::scenario(&path, &new_folder(&args.run)?);
        request.arguments.extend(rerun.arguments());
        Ok(((), request))
    });
    let mut pool = Pool::new(&runs, rerun.jobs(&scenario));
    while let Some(((), run)) = pool.next_in_order(|| requests.next().transpose())? {
        let (Some(folder), Some(now)) = (&run.folder, &run.results) else {
            pool.cancel(rerun::cancel_signal(&scenario))?;
            let last_words = run.stderr_tail(STDERR_LINES);
            return Err(ReplayError::NoResults { exit_code: run.exit_code, last_words });
        };
        let now_faults = recorded_run::faults(folder)?;
        let lines = differences(
            &RunOutcome { results: &before, faults: &before_faults },
            &RunOutcome { results: now, faults: &now_faults },
        );
        output::result(&format!("{}\nreport         {}\n", lines.join("\n"), report(folder)));
        codes.push(run.exit_code);
        outcomes.push(run.outcome(Faults::Required));
        if run.interrupted {
            output::result("stopped        this repetition is incomplete\n");
            break;
        }
        if must_repeat {
            let repetition = repetition::compare(&args.run, folder)?;
            output::result(&format!("{}\n", repetition.lines.join("\n")));
            if !repetition.is_exact && maker == Maker::This {
                codes.push(exit_code::HARNESS_FAILURE);
            }
        }
    }
    pool.cancel(rerun::cancel_signal(&scenario))?;
    if pool.is_stopped() {
        codes.push(exit_code::UNKNOWN);
    }
    if args.times > 1 {
        output::result(&format!("reproduction   {}\n", reproduction(&original, &outcomes)));
    }
    Ok(exit_code::worst(codes))
}

/// Counts the repetitions that ended like the original run. An undecided one is like no other.
fn reproduction(original: &Outcome, repetitions: &[Outcome]) -> String {
    let is_undecided = |outcome: &&Outcome| matches!(outcome, Outcome::Undecided(_));
    let is_same = |outcome: &&Outcome| match original {
        Outcome::Invalid(checks) => outcome.fails_any(checks),
        Outcome::Valid | Outcome::NotRecovered => *outcome == original,
        Outcome::Undecided(_) => false,
    };
    format!(
        "{} of {} ended as before, {} undecided",
        repetitions.iter().filter(is_same).count(),
        repetitions.len(),
        repetitions.iter().filter(is_undecided).count()
    )
}

/// Creates the next free folder of `RUN/replays/1`, `2`, ...
fn new_folder(run: &Path) -> io::Result<PathBuf> {
    let parent = std::path::absolute(run)?.join("replays");
    std::fs::create_dir_all(&parent)?;
    let mut number = 1_u32;
    loop {
        let folder = parent.join(number.to_string());
        match std::fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(error),
        }
    }
}

fn report(folder: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let path = folder.join("report.html");
    path.strip_prefix(&here).unwrap_or(&path).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_failure_reproduces_an_invalid_run() {
        let invalid = |check: &str| Outcome::Invalid(vec![check.to_owned()]);
        let undecided = Outcome::Undecided(crate::run::outcome::Reason::Stopped);
        let repetitions = [invalid("set-full"), invalid("crash"), Outcome::Valid, undecided];
        for original in [invalid("set-full"), Outcome::Valid] {
            assert_eq!(
                reproduction(&original, &repetitions),
                "1 of 4 ended as before, 1 undecided"
            );
        }
    }
}
