//! The subcommand `shrink`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use platform::output;
use record::{FaultRecord, program};
use report::exit_code;
use report::files::WriteError;
use report::results::Results;
use sealed::triggers::Trigger;
use workloads::checker::CounterexampleOperation;
use workloads::plural::counted;

use super::oracle::{Broken, Limits, Reproduction, Runs};
use crate::commands::rerun::Rerun;
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;
use crate::run::outcome::failures;
use crate::scenario::{Scenario, ScenarioError, Step};
use crate::usage::duration;
use report::recorded_run::{self, ReadRunError};

/// Share of the budget that is reserved for measuring how often the result fails.
const KEPT: f64 = 0.15;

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
        "{} is not invalid: there is nothing to shrink\nhint: `{} replay` runs it again",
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
    #[error("make a run: {0}")]
    Run(#[from] io::Error),
}

/// How far the search came.
#[derive(Debug, Clone, Copy)]
struct Searched {
    /// Numbers of candidates.
    decided: u32,
    undecided: u32,
    /// Whether the budget or the user ended it.
    ended_early: bool,
}

impl Searched {
    fn exit_code(self, result: Reproduction) -> i32 {
        let left_out = self.undecided > 0 || self.ended_early;
        if result.failed == 0 || (self.decided == 0 && left_out) {
            exit_code::UNKNOWN
        } else {
            exit_code::VALID
        }
    }

    fn text(self) -> String {
        let Searched { decided, undecided, ended_early } = self;
        let mut text = format!("{decided} decided, {undecided} undecided");
        if ended_early {
            text.push_str(", the others not tried");
        }
        if ended_early || undecided > 0 {
            text.push_str("; a smaller scenario may fail too");
        }
        text
    }
}

/// Shrinks a run. Returns the exit code: unknown if the result did not fail again, or no candidate
/// could be decided. Must be called while the process has one thread.
pub fn shrink(args: &ShrinkArgs) -> Result<i32, ShrinkError> {
    shrink_with(args, &Rerun::default())
}

pub(crate) fn shrink_with(args: &ShrinkArgs, rerun: &Rerun) -> Result<i32, ShrinkError> {
    let began = Instant::now();
    recorded_run::info(&args.run)?;
    let scenario = rerun.applied_to(Scenario::read(&args.run.join("scenario.toml"))?);
    let results = recorded_run::results(&args.run)?;
    let checks = failures(&results);
    if checks.is_empty() {
        return Err(ShrinkError::NotInvalid(args.run.clone()));
    }
    let runs = ChildRuns::prepare()?;
    let jobs = rerun.jobs(&scenario);
    let limits = |share: f64| Limits {
        jobs,
        tries: args.tries,
        deadline: began + args.budget.mul_f64(share),
    };
    let folder = args.run.join("shrink");
    let mut oracle =
        Runs::new(&runs, folder.join("candidates"), limits(1.0 - KEPT), checks.clone());
    output::note(&format!(
        "{}, {} nodes; invalid by {}",
        counted(scenario.steps.len() as u64, "step"),
        scenario.options.get("nodes").unwrap_or_default(),
        checks.join(", ")
    ));
    let start = without_missed_steps(&scenario, &recorded_run::faults(&args.run)?);
    oracle.search(&start, failed_at(&results));
    let smallest = oracle.smallest.take().unwrap_or(start);
    let stopped = matches!(oracle.broken, Some(Broken::Stopped));
    let made = oracle.made();
    let searched = Searched {
        decided: oracle.decided,
        undecided: oracle.undecided,
        ended_early: oracle.broken.is_some(),
    };
    if let Some(Broken::Failed(error)) = oracle.broken {
        return Err(error.into());
    }
    let mut judge = Runs::new(&runs, folder.join("result"), limits(1.0), checks);
    let result = if stopped { Reproduction::default() } else { judge.rate(&smallest, args.times) };
    let path = args.output.clone().unwrap_or_else(|| args.run.join("shrunk.toml"));
    write(&path, args, smallest.clone(), result)?;
    if let Some(Broken::Failed(error)) = judge.broken.take() {
        return Err(error.into());
    }
    output::result(&told(&scenario, &smallest, searched, result, made + judge.made(), &path));
    Ok(searched.exit_code(result))
}

/// The scenario without the steps whose event never came, as far as they changed nothing.
fn without_missed_steps(scenario: &Scenario, faults: &[FaultRecord]) -> Scenario {
    let is_kept = |(position, step): &(usize, &Step)| {
        let trigger = step.variant.as_deref().and_then(|variant| variant.parse::<Trigger>().ok());
        trigger.is_none_or(|trigger| trigger.kind.is_of_socket())
            || scenario.struck_at(*position, faults).is_some()
    };
    let steps = scenario.steps.iter().enumerate().filter(is_kept).map(|(_, step)| step.clone());
    Scenario::new(scenario.about.clone(), scenario.options.clone(), steps.collect())
}

/// The end of the last operation in the first counterexample.
fn failed_at(results: &Results) -> Option<Duration> {
    let (_, end) = CounterexampleOperation::span(results.earliest_counterexample())?;
    Some(Duration::from_nanos(end))
}

fn write(
    path: &Path,
    args: &ShrinkArgs,
    mut smallest: Scenario,
    Reproduction { failed, runs, .. }: Reproduction,
) -> Result<(), WriteError> {
    smallest.about =
        format!("Shrunk from {}; failed {failed} of {runs} times.", args.run.display());
    smallest.write(path)
}

fn told(
    from: &Scenario,
    to: &Scenario,
    searched: Searched,
    Reproduction { runs, failed, undecided }: Reproduction,
    made: u32,
    path: &Path,
) -> String {
    let option = |scenario: &Scenario, name: &str| {
        let given =
            scenario.options.get(name).filter(|value| name != "concurrency" || value != "0");
        given.unwrap_or_else(|| "as needed".to_owned())
    };
    let mut text = format!("steps         {} -> {}\n", from.steps.len(), to.steps.len());
    for name in ["nodes", "keys", "concurrency", "rate", "time-limit"] {
        let (before, after) = (option(from, name), option(to, name));
        if before != after {
            text.push_str(&format!("{name:<13} {before} -> {after}\n"));
        }
    }
    for step in &to.steps {
        text.push_str(&format!(
            "  at {} for {}: {} {}\n",
            humantime::format_duration(step.at),
            humantime::format_duration(step.length),
            step.fault,
            step.variant.as_deref().unwrap_or_default()
        ));
    }
    text.push_str(&format!("candidates    {}\n", searched.text()));
    let rate = match (runs, undecided) {
        (0, _) => "not run again: stopped, or no time was left".to_owned(),
        (_, 0) => format!("failed {failed} of {runs} times"),
        _ => format!("failed {failed} of {runs} times, {undecided} undecided"),
    };
    text.push_str(&format!(
        "reproduction  {rate}; {} were made\n",
        counted(u64::from(made), "run")
    ));
    let file = command_line::quoted(path.as_os_str());
    text.push_str(&format!("scenario      {}\n", path.display()));
    text.push_str(&format!(
        "run it again  {}\n",
        command_line::with_arguments(&[format!("--scenario {file}")])
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn success_needs_a_decided_candidate_and_a_result_that_fails_again() {
        let fails = Reproduction { runs: 5, failed: 1, undecided: 0 };
        let whole = Searched { decided: 4, undecided: 0, ended_early: false };
        assert_eq!(whole.exit_code(fails), exit_code::VALID);
        assert_eq!(whole.text(), "4 decided, 0 undecided");
        assert_eq!(whole.exit_code(Reproduction { failed: 0, ..fails }), exit_code::UNKNOWN);
        for part in [Searched { undecided: 1, ..whole }, Searched { ended_early: true, ..whole }] {
            assert_eq!(part.exit_code(fails), exit_code::VALID);
            assert!(part.text().ends_with("a smaller scenario may fail too"));
            assert_eq!(Searched { decided: 0, ..part }.exit_code(fails), exit_code::UNKNOWN);
        }
    }
}
