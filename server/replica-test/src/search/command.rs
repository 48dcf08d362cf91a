//! The subcommand `explore`.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use check::usage::{BadUsage, duration};
use clap::Args;
use platform::cpu;
use report::exit_code::{Exit, Tally};
use report::{stdout, words};
use workloads::checker::Verdict;

use super::super::options::TraceMode;
use super::super::plan::Plan;
use super::super::world::run_plan;
use super::{Attempt, Found, Search};
use crate::commands::threads;
use crate::worlds::{parse_bug, parse_seeds};

/// With `--random`, the search with seed N simulates the seeds from N times this number on.
const SEEDS_OF_A_SEARCH: u64 = 1_000_000;

/// Options of `explore`.
#[derive(Debug, Args)]
pub struct ExploreArgs {
    /// Seeds, such as `7` or `0..10`; each begins a search of its own
    #[arg(long, default_value = "0", value_parser = parse_seeds)]
    pub seeds: Range<u64>,
    /// CPU time after which a search ends without a violation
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
    /// Plant a bug in the built-in store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// Makes a search with each seed, or repeats a run.
pub fn explore(args: &ExploreArgs) -> anyhow::Result<Tally> {
    let bug = parse_bug(args.bug.as_deref())?;
    if let Some(path) = &args.plan {
        let plan = Plan::read(path).map_err(BadUsage)?;
        return Ok(repeat(&Plan { bug: bug.or(plan.bug), ..plan }, args.trace));
    }
    let mut tally = Tally::default();
    let mut times = Vec::new();
    for seed in args.seeds.clone() {
        let mut search = Search::new(seed, bug);
        let attempt = |number: u64| {
            if !args.random {
                return search.attempt();
            }
            let seed = seed.wrapping_mul(SEEDS_OF_A_SEARCH).wrapping_add(number);
            let plan = Plan { bug, ..Plan::random(seed) };
            Attempt::new(&plan, run_plan(&plan, TraceMode::Hash).report, number as u32 + 1)
        };
        let (found, time) = first(seed, args.budget, &mut tally, attempt).unzip();
        times.push(time);
        if let Some(found) = found {
            keep(found, &args.out.join("explore"), &mut tally)?;
        } else if !args.random {
            let behaviours = words::count(search.features() as u64);
            stdout::print(&format!("  {behaviours} behaviours\n"), &mut tally);
        }
    }
    let found = times.iter().flatten().count();
    if times.len() > 1 {
        let median = match median(&times) {
            Some(time) => seconds(time),
            None => format!("more than {}", seconds(args.budget)),
        };
        let all = times.len();
        let total = format!("\n{found} of {all} searches found a violation; median: {median}\n");
        stdout::print(&total, &mut tally);
    }
    Ok(tally)
}

/// Makes the run of a plan, and prints its result.
pub fn repeat(plan: &Plan, has_trace: bool) -> Tally {
    let report = run_plan(plan, TraceMode::Text).report;
    let verdict = report.verdict();
    let mut tally = Tally::from(verdict);
    let trace = report.trace.filter(|_| has_trace).unwrap_or_default();
    let result = match report.violation {
        Some(violation) => {
            format!("{}\n{}", Exit::from(verdict).label(), violation.describe(&report.story))
        }
        None if verdict == Verdict::Valid => "valid\n".to_owned(),
        None => "unknown: no operation was answered\n".to_owned(),
    };
    let (setup, hash) = (report.setup, report.trace_hash);
    stdout::print(&format!("setup: {setup}\n{trace}trace hash: {hash:016x}\n{result}"), &mut tally);
    tally
}

/// Prints a new violation, and writes its plan to `folder`.
pub(crate) fn keep(mut found: Found, folder: &Path, tally: &mut Tally) -> anyhow::Result<()> {
    found.shorten();
    stdout::print(&found.describe(), tally);
    found.measure(threads(), None);
    std::fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
    let file = record::program::quoted(found.write(folder)?.as_os_str());
    let program = record::program::command();
    let next = format!(
        "  repeat  {program} replay {file}\n  next    {program} confirm {file}  # test your fix\n"
    );
    stdout::print(&next, tally);
    Ok(())
}

/// Makes attempts, numbered from 0, until one finds something or the budget is used up. Prints the CPU time spent,
/// which depends less on other work than elapsed time does. The search counts once in the tally, as unknown if it
/// decided none of its runs.
fn first(
    seed: u64,
    budget: Duration,
    tally: &mut Tally,
    mut attempt: impl FnMut(u64) -> Attempt,
) -> Option<(Found, Duration)> {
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
            let result = match found {
                Some(_) => Exit::Invalid,
                None if undecided == runs => Exit::Unknown,
                None => Exit::Valid,
            };
            tally.add(result);
            let answer = match result {
                Exit::Invalid => "a violation",
                Exit::Valid => "no violation",
                other => other.label(),
            };
            let line = format!(
                "seed {seed}: {answer} after {} and {}, {undecided} undecided\n",
                seconds(time),
                words::format_count(runs, "run")
            );
            stdout::print(&line, tally);
            return found.map(|found| (found, time));
        }
    }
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
        let exit = |attempt: fn(u64) -> Attempt| {
            let mut tally = Tally::default();
            first(0, Duration::ZERO, &mut tally, attempt);
            tally.exit()
        };
        assert_eq!(exit(|_| Attempt::Valid), Exit::Valid);
        assert_eq!(exit(|_| Attempt::Undecided), Exit::Unknown);
        assert_eq!(exit(|_| Attempt::Violation(Box::new(Found::example(1)))), Exit::Invalid);
    }
}
