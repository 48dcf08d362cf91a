//! Finds the smallest scenario that still fails.
//!
//! ```text
//! RUN/scenario.toml ──> candidates (fewer steps, shorter, fewer nodes, keys, clients, operations)
//!                           │ each run a few times, until it fails once
//!                           v
//!                       the smallest that failed ── run again ──> reproduction rate, RUN/shrunk.toml
//! ```
//!
//! Runs in real time are never exactly the same, so a candidate may succeed by chance. It is
//! therefore run several times before it is rejected, and the failure rate of the result is
//! measured and reported.
//!
//! In a sealed world a candidate always ends in the same way, so each try has another seed. The result
//! is exactly the last scenario that failed, with its seed, and therefore fails every time.
//!
//! Free cores run the tries and candidates that come next if the current try does not fail. They are
//! dropped otherwise, so the result of a sealed run does not depend on the number of jobs.

mod ddmin;
mod minimise;
mod oracle;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;

use record::{FaultRecord, program};
use report::exit_code::Tally;
use report::recorded_run;
use report::results::Results;
use sealed::triggers::Trigger;
use serde::{Deserialize, Serialize};
use workloads::checker::CounterexampleOperation;
use workloads::plural::counted;

use self::oracle::{Broken, Limits, Reproduction, Runs};
use super::Progress;
use super::rerun::{Rerun, RerunOptions};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::FolderLock;
use crate::campaign::outcome::{Faults, Outcome};
use crate::run::RunSpec;
use crate::run::process::command_line;
use crate::scenario::{Step, triggered_at};
use crate::usage::{BadUsage, duration, with_defaults};

/// Share of the budget that is reserved for measuring how often the result fails.
const KEPT: f64 = 0.15;
/// The folder with all its runs, in that of the run.
const FOLDER: &str = "shrink";

/// The progress of the search.
#[derive(Debug, Clone, Copy)]
struct Searched {
    /// Numbers of candidates.
    decided: u32,
    undecided: u32,
    /// Whether the budget or the user ended it.
    ended_early: bool,
}

impl Searched {
    /// Its job is done if the result failed again, unless no candidate could be decided.
    fn tally(self, result: Reproduction) -> Tally {
        let left_out = self.undecided > 0 || self.ended_early;
        let is_done = result.failed > 0 && (self.decided > 0 || !left_out);
        if is_done { Tally::done() } else { Tally::planned(1) }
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

/// The specification of a search for the smallest scenario: the options of `shrink`.
#[derive(Debug, Clone, Args, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ShrinkSpec {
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
    pub runs: u32,
    /// File for the smallest scenario [default: RUN/shrunk.toml]
    #[arg(long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// The way in which its runs are made.
    #[command(flatten)]
    pub rerun: RerunOptions,
}

impl ShrinkSpec {
    /// Shrinks the run in this folder, with the defaults of the command line.
    pub fn new(run: impl Into<PathBuf>) -> ShrinkSpec {
        ShrinkSpec { run: run.into(), ..with_defaults(&["RUN"]) }
    }
}

/// The smallest scenario that was found.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Shrunk {
    /// The exit code of the command line: 0 if the result has failed again, and a candidate was decided.
    pub exit_code: i32,
    /// Its file, for [`RunSpec::from_scenario`].
    pub scenario: PathBuf,
    /// The folder of a run of it that has failed in the same way.
    pub run: Option<PathBuf>,
    /// Number of runs of it.
    pub runs: usize,
    /// Number of those that failed so.
    pub failed: usize,
    /// The lines that the command line prints.
    pub summary: String,
    #[serde(skip)]
    pub(crate) tally: Tally,
}

/// The folder with the runs of the candidates for this run.
pub(crate) fn candidates(run: &Path) -> PathBuf {
    run.join(FOLDER).join("candidates")
}

/// Shrinks a run, and writes the result.
pub(crate) fn shrink(
    runs: &ChildRuns,
    spec: &ShrinkSpec,
    progress: Progress,
) -> anyhow::Result<Shrunk> {
    let began = Instant::now();
    let Rerun { spec: original, jobs, .. } = spec.rerun.open(&spec.run)?;
    let results = recorded_run::results(&spec.run)?;
    let checks = Outcome::from_results(&results, Faults::Optional).failed_checks();
    if checks.is_empty() {
        return Err(BadUsage(nothing_to_shrink(&spec.run)).into());
    }
    let _lock = FolderLock::create(&spec.run.join(FOLDER))?;
    let limits = |share: f64| Limits {
        jobs,
        tries: spec.tries,
        deadline: began + spec.budget.mul_f64(share),
    };
    let mut oracle =
        Runs::new(runs, candidates(&spec.run), limits(1.0 - KEPT), checks.clone(), progress);
    let steps = counted(original.steps.len() as u64, "step");
    progress.note(&format!("{steps}, {} nodes; invalid by {}", original.nodes, checks.join(", ")));
    let start = without_missed_steps(&original, &recorded_run::faults(&spec.run)?);
    oracle.search(&start, failed_at(&results));
    let smallest = oracle.smallest.take().unwrap_or(start);
    let made = oracle.made();
    let searched = Searched {
        decided: oracle.decided,
        undecided: oracle.undecided,
        ended_early: oracle.broken.is_some(),
    };
    if let Some(Broken::Failed(error)) = oracle.broken {
        return Err(error).context("make a run");
    }

    let mut judge =
        Runs::new(runs, spec.run.join(FOLDER).join("result"), limits(1.0), checks, progress);
    let result = judge.rate(&smallest, spec.runs);
    let path = spec.output.clone().unwrap_or_else(|| spec.run.join("shrunk.toml"));
    let about = format!(
        "Shrunk from {}; failed {} of {} times.",
        spec.run.display(),
        result.failed,
        result.runs
    );
    smallest.to_scenario(about).write(&path)?;
    if let Some(Broken::Failed(error)) = judge.broken.take() {
        return Err(error).context("make a run");
    }
    let mut tally = searched.tally(result);
    if runs.is_stopped() {
        tally.stop();
    }
    Ok(Shrunk {
        exit_code: tally.exit_code(),
        summary: told(&original, &smallest, searched, result, made + judge.made(), &path),
        scenario: path,
        run: judge.first_failed.take(),
        runs: result.runs,
        failed: result.failed,
        tally,
    })
}

/// The error for a run that has not failed.
fn nothing_to_shrink(run: &Path) -> String {
    format!(
        "{} is not invalid: there is nothing to shrink\nhint: `{} replay` runs it again",
        run.display(),
        program::command()
    )
}

/// The run without the steps whose event never came, as far as they changed nothing.
fn without_missed_steps(spec: &RunSpec, faults: &[FaultRecord]) -> RunSpec {
    let is_kept = |(position, step): &(usize, &Step)| {
        let trigger = step.variant.as_deref().and_then(|variant| variant.parse::<Trigger>().ok());
        trigger.is_none_or(|trigger| trigger.kind.is_of_socket())
            || triggered_at(&spec.steps, *position, faults).is_some()
    };
    spec.clone().steps(
        spec.steps.iter().enumerate().filter(is_kept).map(|(_, step)| step.clone()).collect(),
    )
}

/// The end of the last operation in the first counterexample.
fn failed_at(results: &Results) -> Option<Duration> {
    let (_, end) = CounterexampleOperation::span(results.earliest_counterexample())?;
    Some(Duration::from_nanos(end))
}

fn told(
    from: &RunSpec,
    to: &RunSpec,
    searched: Searched,
    Reproduction { runs, failed, undecided }: Reproduction,
    made: u32,
    path: &Path,
) -> String {
    let option = |spec: &RunSpec, name: &str| {
        let given = spec.text(name).filter(|value| name != "concurrency" || value != "0");
        given.unwrap_or_else(|| "as needed".to_owned())
    };
    let mut text = format!("steps         {} -> {}\n", from.steps.len(), to.steps.len());
    for name in ["nodes", "keys", "concurrency", "rate", "time-limit"] {
        let before = option(from, name);
        let after = option(to, name);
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
    use report::exit_code;

    use super::*;

    #[test]
    fn success_needs_a_decided_candidate_and_a_result_that_fails_again() {
        let fails = Reproduction { runs: 5, failed: 1, undecided: 0 };
        let whole = Searched { decided: 4, undecided: 0, ended_early: false };
        assert_eq!(whole.tally(fails).exit_code(), exit_code::VALID);
        assert_eq!(whole.text(), "4 decided, 0 undecided");
        assert_eq!(
            whole.tally(Reproduction { failed: 0, ..fails }).exit_code(),
            exit_code::UNKNOWN
        );
        for part in [Searched { undecided: 1, ..whole }, Searched { ended_early: true, ..whole }] {
            assert_eq!(part.tally(fails).exit_code(), exit_code::VALID);
            assert!(part.text().ends_with("a smaller scenario may fail too"));
            assert_eq!(
                Searched { decided: 0, ..part }.tally(fails).exit_code(),
                exit_code::UNKNOWN
            );
        }
    }
}
