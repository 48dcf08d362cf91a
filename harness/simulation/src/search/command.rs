//! The subcommand `explore`.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use check::usage::{BadUsage, duration};
use clap::Args;
use planted_bugs::Bug;
use platform::{cpu, output};
use report::{exit_code, words};
use workloads::checker::Verdict;

use super::super::options::{SimulationOptions, TraceMode};
use super::super::plan::Plan;
use super::super::report::{Violation, code};
use super::super::world::{PlannedRun, run, run_plan};
use super::found::command_with_bug;
use super::{Attempt, Search};
use crate::worlds::{bug, seeds};

/// With `--random`, the search with seed N simulates the seeds from N times this number on.
const SEEDS_OF_A_SEARCH: u64 = 1_000_000;

/// Options of `explore`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct ExploreArgs {
    /// Seeds, such as `7` or `0..10`; each begins a search of its own
    #[arg(long, default_value = "0", value_parser = seeds)]
    pub seeds: Range<u64>,
    /// Processor time after which a search ends without a violation
    #[arg(long, default_value = "1m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Use the random faults of `simulate` instead, for a comparison
    #[arg(long)]
    pub random: bool,
    /// Do not search, but repeat the run of this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "budget", "random", "out"])]
    pub plan: Option<PathBuf>,
    /// Print the whole trace of that run
    #[arg(long, requires = "plan")]
    pub trace: bool,
    /// Plant a defect in the store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// Makes a search with each seed, or repeats a run. Returns the exit code.
pub fn explore(args: &ExploreArgs) -> anyhow::Result<i32> {
    let bug = bug(args.bug.as_deref())?;
    if let Some(path) = &args.plan {
        return repeat(path, bug, args.trace);
    }
    let mut searches = Vec::new();
    for seed in args.seeds.clone() {
        searches.push(if args.random {
            search_at_random(args, seed, bug)
        } else {
            search_with_guidance(args, seed, bug)?
        });
    }
    let code = searches_code(&searches);
    let times: Vec<Option<Duration>> = searches.into_iter().map(Attempt::violation).collect();
    let found = times.iter().flatten().count();
    if times.len() > 1 {
        let median = match median(&times) {
            Some(time) => seconds(time),
            None => format!("more than {}", seconds(args.budget)),
        };
        let all = times.len();
        output::result(&format!(
            "\n{found} of {all} searches found a violation; median: {median}\n"
        ));
    }
    Ok(code)
}

/// Unknown without a search, or if one decided none of its runs.
fn searches_code(searches: &[Attempt<Duration>]) -> i32 {
    if searches.is_empty() {
        return exit_code::UNKNOWN;
    }
    exit_code::worst(searches.iter().map(|search| match search {
        Attempt::Valid => exit_code::VALID,
        Attempt::Undecided => exit_code::UNKNOWN,
        Attempt::Violation(_) => exit_code::INVALID,
    }))
}

fn repeat(path: &Path, bug: Option<Bug>, has_trace: bool) -> anyhow::Result<i32> {
    let plan = Plan::read(path).map_err(BadUsage)?;
    let PlannedRun { report, last_events, .. } = run_plan(&plan, bug, TraceMode::Text);
    let verdict = report.verdict();
    output::result(&report.trace.filter(|_| has_trace).unwrap_or_default());
    output::result(&format!("trace hash: {:016x}\n", report.trace_hash));
    output::result(&match report.violation {
        Some(violation) => describe(&violation, &last_events),
        None if verdict == Verdict::Valid => "valid\n".to_owned(),
        None => "unknown: no operation was answered\n".to_owned(),
    });
    Ok(code(verdict))
}

/// Returns the time to the first violation.
fn search_with_guidance(
    args: &ExploreArgs,
    seed: u64,
    bug: Option<Bug>,
) -> anyhow::Result<Attempt<Duration>> {
    let mut search = Search::new(seed, bug);
    let (result, found) = first(seed, args.budget, |_| search.attempt());
    let Some(mut found) = found else {
        output::result(&format!("  {} behaviours\n", words::count(search.features() as u64)));
        return Ok(result);
    };
    found.shorten();
    let folder = args.out.join("explore");
    std::fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
    let command = found.write(&folder)?;
    let description = describe(&found.violation, &found.last_events());
    output::result(&format!("{description}  repeat  {command}\n"));
    Ok(result)
}

fn search_at_random(args: &ExploreArgs, seed: u64, bug: Option<Bug>) -> Attempt<Duration> {
    let attempt = |number: u64| {
        let seed = seed.wrapping_mul(SEEDS_OF_A_SEARCH).wrapping_add(number);
        let report = run(&SimulationOptions { bug, ..SimulationOptions::standard(seed) });
        let verdict = report.verdict();
        match (verdict, report.violation) {
            (Verdict::Invalid, Some(violation)) => Attempt::Violation((seed, violation)),
            (Verdict::Valid, _) => Attempt::Valid,
            _ => Attempt::Undecided,
        }
    };
    let (result, found) = first(seed, args.budget, attempt);
    if let Some((seed, violation)) = found {
        let command = command_with_bug(&format!("simulate --seeds {seed}"), bug);
        output::result(&format!("  {violation}\n  repeat  {command}\n"));
    }
    result
}

/// Makes attempts, numbered from 0, until one finds something or the budget is used up. Prints the
/// effort. It is measured in processor time, which depends less on other work than elapsed time.
/// Returns the result of the search with its time, and what was found.
fn first<T>(
    seed: u64,
    budget: Duration,
    mut attempt: impl FnMut(u64) -> Attempt<T>,
) -> (Attempt<Duration>, Option<T>) {
    let began = cpu::of_thread();
    let mut runs = 0_u64;
    let mut undecided = 0_u64;
    loop {
        let outcome = attempt(runs);
        runs += 1;
        undecided += u64::from(matches!(outcome, Attempt::Undecided));
        let found = outcome.violation();
        let time = cpu::of_thread().saturating_sub(began);
        if found.is_some() || time >= budget {
            let (result, answer) = if found.is_some() {
                (Attempt::Violation(time), "a violation")
            } else if undecided == runs {
                (Attempt::Undecided, "unknown")
            } else {
                (Attempt::Valid, "no violation")
            };
            output::result(&format!(
                "seed {seed}: {answer} after {} and {}, {undecided} undecided\n",
                seconds(time),
                words::counted(runs, "run")
            ));
            return (result, found);
        }
    }
}

fn describe(violation: &Violation, last_events: &[String]) -> String {
    let events: String = last_events.iter().map(|it| format!("{it}\n")).collect();
    format!("  {violation}\n  last events before it:\n{events}")
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

/// The median, where a search without a violation counts as longer than all others.
fn median(times: &[Option<Duration>]) -> Option<Duration> {
    let mut found: Vec<Duration> = times.iter().copied().flatten().collect();
    found.sort();
    Some((*found.get((times.len() - 1) / 2)? + *found.get(times.len() / 2)?) / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn searches_without_a_violation_count_for_the_median() {
        let after = |seconds| Some(Duration::from_secs(seconds));
        assert_eq!(median(&[after(9), None, after(1), after(3)]), after(6));
        assert_eq!(median(&[after(9), None, after(1)]), after(9));
        assert_eq!(median(&[after(9), None]), None);
    }

    #[test]
    fn a_search_needs_a_decided_run() {
        let code =
            |attempt: fn(u64) -> Attempt<()>| searches_code(&[first(0, Duration::ZERO, attempt).0]);
        assert_eq!(code(|_| Attempt::Valid), exit_code::VALID);
        assert_eq!(code(|_| Attempt::Undecided), exit_code::UNKNOWN);
        assert_eq!(code(|_| Attempt::Violation(())), exit_code::INVALID);
        assert_eq!(searches_code(&[]), exit_code::UNKNOWN);
    }
}
