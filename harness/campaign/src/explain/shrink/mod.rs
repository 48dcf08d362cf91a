//! Finds the smallest scenario that still fails.
//!
//! ```text
//! RUN/scenario.toml ──> candidates (fewer steps, shorter, fewer nodes, keys, clients, operations)
//!                           │ each run a few times, until it fails once
//!                           v
//!                       the smallest that failed ── run again ──> failure rate, RUN/shrunk.toml
//! ```
//!
//! Runs in real time are never exactly the same, so a candidate may succeed by chance. It is
//! therefore run several times before it is rejected, and the failure rate of the result is
//! measured and reported.
//!
//! A simulated candidate always ends in the same way, so each try has another seed. The result is
//! exactly the last scenario that failed, with its seed, and therefore fails every time.
//!
//! Free cores run the tries and candidates that come next if the current try does not fail. They
//! are dropped otherwise, so the result of a simulated run does not depend on the number of jobs.

mod candidate_runner;
mod storm;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use record::program;
use report::exit_code::Tally;
use report::output_path;
use runner::failure::{FaultEffects, FaultsAndSettings, Signature};
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::command_line;
use runner::run::records::own_files;
use runner::run::simulation::kept_files;
use runner::scenario::Rate;
use runner::usage::{BadUsage, duration, with_defaults};
use serde::{Deserialize, Serialize};
use workloads::plural::format_count;

use self::candidate_runner::{CandidateRunner, Reproduction, ShrinkLimits, StopReason};
use super::Verbosity;
use super::candidates::FailureHints;
use super::rerun::{self, Rerun, RerunOptions};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::FolderLock;
use crate::explain::kept_test::{self, KeptTest};
use crate::explain::oracle::Oracle;
use crate::grouping;

/// Share of the budget that is reserved for measuring how often the result fails.
const MEASURING_SHARE: f64 = 0.15;
/// The subfolder of the failed run that holds all runs of `shrink`.
const FOLDER: &str = "shrink";
/// The subfolder of [`FOLDER`] that holds the runs of the smallest scenario.
const RESULT: &str = "result";

/// How far the search for a smaller scenario got.
#[derive(Debug, Clone, Copy)]
struct CandidateCounts {
    /// Number of candidates that failed, or passed in every try.
    decided: u32,
    undecided: u32,
    /// Whether the time budget or the user ended the search before all candidates were tried.
    ended_early: bool,
}

impl CandidateCounts {
    /// The exit status of `shrink`: success if the smallest scenario failed again, unless
    /// candidates were left and none of them could be decided.
    fn tally(self, result: Reproduction) -> Tally {
        let left_out = self.undecided > 0 || self.ended_early;
        let is_done = result.failed > 0 && (self.decided > 0 || !left_out);
        if is_done { Tally::single_success() } else { Tally::planned(1) }
    }

    fn text(self) -> String {
        let CandidateCounts { decided, undecided, ended_early } = self;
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
    /// The folder of a run that is invalid or did not recover, or a fault plan of the in-process search
    pub run: PathBuf,
    /// Time limit
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Number of passing runs after which a smaller scenario counts as not failing
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub tries: u32,
    /// Number of runs that measure how often the result fails
    #[arg(long = "runs", value_name = "RUNS", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub runs: u32,
    /// File for the smallest scenario [default: RUN/shrunk.toml, or PLAN.shrunk.toml]
    #[arg(long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// The way in which its runs are made.
    #[command(flatten)]
    pub rerun: RerunOptions,
}

/// The defect that a smaller run must still show.
#[derive(Debug, Clone)]
pub(crate) struct ShrinkTarget {
    /// The signatures of a group of failures. A smaller run must have the first, which is the
    /// primary failure.
    pub failures: Vec<Signature>,
    pub accepted: crate::acceptance::Accepted,
    /// The faults that the failure is known to need, so that no run without them is tried.
    pub needs: FaultsAndSettings,
}

/// The result of [`shrink_finding`].
pub(crate) struct ShrunkFinding {
    /// The folder of the smallest run that failed; `None` if no candidate failed.
    pub run: Option<PathBuf>,
    /// Whether every candidate was tried.
    pub(crate) is_complete: bool,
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
    /// The exit code of `shrink`: 0 if the result has failed again, and at least one candidate was decided.
    pub exit_code: i32,
    /// The file of the smallest scenario, for [`RunSpec::from_scenario`].
    pub scenario: PathBuf,
    /// The folder of a run of the smallest scenario that showed the original failure.
    pub run: Option<PathBuf>,
    /// Number of runs of the smallest scenario that measured how often it fails.
    pub runs: usize,
    /// Number of the `runs` that showed the original failure.
    pub failed: usize,
    /// The lines that the command line prints.
    pub summary: String,
    #[serde(skip)]
    pub tally: Tally,
}

/// The outcome of a finished search for a smaller scenario.
struct ShrinkOutcome {
    original: RunSpec,
    smallest: RunSpec,
    /// The folder of the run of `smallest`. `None` if no candidate failed.
    run: Option<PathBuf>,
    oracle: Oracle,
    searched: CandidateCounts,
    /// Number of runs of all candidates together.
    made: u32,
    limits: ShrinkLimits,
    _lock: FolderLock,
}

/// Searches for a smaller scenario, using the fraction `share` of the time budget.
fn search(
    runs: &ChildRuns,
    spec: &ShrinkSpec,
    share: f64,
    goal: &ShrinkTarget,
    progress: Verbosity,
) -> anyhow::Result<ShrinkOutcome> {
    let deadline = Instant::now() + spec.budget.mul_f64(share);
    let Rerun { spec: original, jobs, .. } = spec.rerun.open(&spec.run)?;
    let recorded = Run::read(&spec.run)?;
    let failure = goal.failures.first().and_then(|lead| recorded.find(lead));
    let failure = failure.ok_or_else(|| BadUsage(nothing_to_shrink(&spec.run)))?;
    let lock = FolderLock::create(&spec.run.join(FOLDER))?;
    let limits = ShrinkLimits { jobs, tries: spec.tries, deadline };
    let oracle = Oracle {
        consequences: Vec::new(),
        wanted: vec![failure.signature.clone()],
        accepted: goal.accepted.clone(),
        faults: FaultEffects::Required,
    };
    let mut tried =
        CandidateRunner::new(runs, candidates(&spec.run), limits, oracle.clone(), progress);
    // Without time for a rate, the last candidate that failed is the result.
    tried.keeps_data = share >= 1.0;
    let steps = format_count(original.steps.len() as u64, "step");
    progress.note(&format!("{steps}, {} nodes; invalid by {}", original.nodes, failure.signature));
    let run = storm::reduce(&mut tried, &original, &spec.run, &failure.signature)?;
    let (run, base) = match run {
        Some(smaller) => {
            let steps = RunSpec::from_run(&smaller)?.steps;
            (smaller, tried.smallest.as_ref().unwrap_or(&original).clone().steps(steps))
        }
        None => (spec.run.clone(), original.clone()),
    };
    let start = Run::read(&run)?;
    let failure = start.find(&failure.signature).unwrap_or(failure);
    let begun = kept_test::begun_steps(&base, &start.faults);
    let workload = failure.signature.workload.clone();
    let failed_at = failure.span.exact().map(|span| Duration::from_nanos(span.end));
    let last = begun.iter().filter(|begun| failed_at.is_none_or(|end| begun.time <= end));
    let last_step = last.max_by_key(|begun| begun.time).map(|begun| begun.step.clone());
    let start = base.steps(begun.into_iter().map(|begun| begun.step).collect());
    let hints = FailureHints { ended: failed_at, last_step, workload, ..FailureHints::default() };
    tried.search(&start, &hints, &goal.needs);
    let searched = CandidateCounts {
        decided: tried.decided,
        undecided: tried.undecided,
        ended_early: tried.stop_reason.is_some(),
    };
    if let Some(StopReason::Failed(error)) = tried.stop_reason {
        return Err(error).context("make a run");
    }
    Ok(ShrinkOutcome {
        original,
        smallest: tried.smallest.take().unwrap_or(start),
        run: tried.last_failed.take(),
        oracle,
        searched,
        made: tried.run_count(),
        limits,
        _lock: lock,
    })
}

fn candidates(run: &Path) -> PathBuf {
    run.join(FOLDER).join("candidates")
}

/// Shrinks the run of a finding, and keeps only the smallest run, in `RUN/shrink/result`.
pub(crate) fn shrink_finding(
    runs: &ChildRuns,
    spec: &ShrinkSpec,
    goal: &ShrinkTarget,
) -> anyhow::Result<ShrunkFinding> {
    let ended = search(runs, spec, 1.0, goal, Verbosity::Silent);
    let smaller = ended.and_then(|ended| {
        let kept = ended.run.map(|smallest| -> anyhow::Result<PathBuf> {
            let mut result = spec.run.canonicalize()?.join(FOLDER).join(RESULT);
            own_files::delete_recorded_files(&result)?;
            // The user has files in an earlier result.
            while result.exists() {
                result.as_mut_os_string().push("+");
            }
            own_files::add_to_enclosing(&result)?;
            std::fs::rename(smallest, &result)?;
            Ok(result)
        });
        Ok(ShrunkFinding { run: kept.transpose()?, is_complete: !ended.searched.ended_early })
    });
    // The user may delete a folder that is left.
    let _ = own_files::delete_recorded_files(&candidates(&spec.run));
    smaller
}

/// Shrinks a run, and writes the result.
pub fn shrink(runs: &ChildRuns, spec: &ShrinkSpec, progress: Verbosity) -> anyhow::Result<Shrunk> {
    let deadline = Instant::now() + spec.budget;
    let usual_path = spec.run.join("shrunk.toml");
    let output = spec.output.as_ref().filter(|path| !output_path::is_same_file(path, &usual_path));
    if let Some(output) = output {
        output_path::check("--output", output, [&*spec.run]).map_err(BadUsage)?;
        output_path::check_toml("--output", output).map_err(BadUsage)?;
    }
    let accepted = rerun::accepted_findings_for(&spec.run)?;
    let failures = grouping::first_group(&Run::read(&spec.run)?, &accepted)?
        .map(|group| group.signatures())
        .unwrap_or_default();
    let goal = ShrinkTarget { failures, accepted, needs: FaultsAndSettings::default() };
    let ShrinkOutcome { original, smallest, run, oracle, searched, made, limits, _lock } =
        search(runs, spec, 1.0 - MEASURING_SHARE, &goal, progress)?;
    let limits = ShrinkLimits { deadline, ..limits };
    let mut judge =
        CandidateRunner::new(runs, spec.run.join(FOLDER).join(RESULT), limits, oracle, progress);
    let result = judge.measure_failure_rate(&smallest, spec.runs);
    let mut scenario = match judge.first_failed.as_ref().or(run.as_ref()) {
        Some(failed) => {
            let mut test = KeptTest::of_run(&Run::read(failed)?, &goal.failures)?;
            // A simulated run fails every time with its own seed, which says nothing about others.
            let rate = Rate {
                failed: result.failed as u32,
                runs: (result.runs - result.undecided) as u32,
            };
            test.finding.rate =
                Some(rate).filter(|rate| !smallest.is_simulated() && rate.failed > 0);
            test.into_scenario()
        }
        None => smallest.to_scenario(String::new()),
    };
    scenario.about = format!(
        "Shrunk from {}; failed {} of {} times.",
        spec.run.display(),
        result.failed,
        result.runs
    );
    let path = match output {
        Some(path) => output_path::write_toml(&kept_files::path_on_machine(path), &scenario.text())
            .map(|()| path.clone())?,
        None => own_files::write_new(&usual_path, scenario.text().as_bytes())?,
    };
    if let Some(StopReason::Failed(error)) = judge.stop_reason.take() {
        return Err(error).context("make a run");
    }
    let mut tally = searched.tally(result);
    if runs.is_stopped() {
        tally.stop();
    }
    // A scenario runs with the programs of this machine.
    let again =
        match judge.first_failed.as_ref().or(run.as_ref()).filter(|_| kept_files::are_restored()) {
            Some(failed) => format!("replay {}", command_line::quoted(failed.as_os_str())),
            None => format!("--scenario {}", command_line::quoted(path.as_os_str())),
        };
    Ok(Shrunk {
        exit_code: tally.exit_code(),
        summary: summary_text(
            &original,
            &smallest,
            searched,
            result,
            made + judge.run_count(),
            &path,
            again,
        ),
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
        "{} is not an invalid run, so there is nothing to shrink\nhint: `{} replay` runs it again",
        run.display(),
        program::command()
    )
}

fn summary_text(
    from: &RunSpec,
    to: &RunSpec,
    searched: CandidateCounts,
    Reproduction { runs, failed, undecided }: Reproduction,
    made: u32,
    path: &Path,
    again: String,
) -> String {
    let option = |spec: &RunSpec, name: &str| {
        let given = spec.text(name).filter(|value| name != "concurrency" || value != "0");
        given.unwrap_or_else(|| "as needed".to_owned())
    };
    let mut text = format!("steps         {} -> {}\n", from.steps.len(), to.steps.len());
    for name in ["workload", "nodes", "keys", "concurrency", "rate", "time-limit"] {
        let before = option(from, name);
        let after = option(to, name);
        if before != after {
            text.push_str(&format!("{name:<13} {before} -> {after}\n"));
        }
    }
    for step in &to.steps {
        text.push_str(&format!(
            "  at {} for {}: {}\n",
            humantime::format_duration(step.at),
            humantime::format_duration(step.length),
            step.fault
        ));
    }
    text.push_str(&format!("candidates    {}\n", searched.text()));
    let rate = match (runs, undecided) {
        (0, _) => "not run again: the shrinking was interrupted, or no time was left".to_owned(),
        (_, 0) => format!("failed {failed} of {runs} times"),
        _ => format!("failed {failed} of {runs} times, {undecided} undecided"),
    };
    text.push_str(&format!(
        "reproduction  {rate}; {} were made\n",
        format_count(u64::from(made), "run")
    ));

    text.push_str(&format!("scenario      {}\n", path.display()));
    text.push_str(&format!("run it again  {}\n", command_line::with_arguments(&[again])));
    text
}

#[cfg(test)]
mod tests {
    use report::exit_code;

    use super::*;

    #[test]
    fn success_needs_a_decided_candidate_and_a_result_that_fails_again() {
        let fails = Reproduction { runs: 5, failed: 1, undecided: 0 };
        let whole = CandidateCounts { decided: 4, undecided: 0, ended_early: false };
        assert_eq!(whole.tally(fails).exit_code(), exit_code::VALID);
        assert_eq!(whole.text(), "4 decided, 0 undecided");
        assert_eq!(
            whole.tally(Reproduction { failed: 0, ..fails }).exit_code(),
            exit_code::UNKNOWN
        );
        for part in [
            CandidateCounts { undecided: 1, ..whole },
            CandidateCounts { ended_early: true, ..whole },
        ] {
            assert_eq!(part.tally(fails).exit_code(), exit_code::VALID);
            assert!(part.text().ends_with("a smaller scenario may fail too"));
            assert_eq!(
                CandidateCounts { decided: 0, ..part }.tally(fails).exit_code(),
                exit_code::UNKNOWN
            );
        }
    }
}
