//! The subcommand `explore`.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use check::usage::{BadUsage, duration};
use clap::Args;
use planted_bugs::Bug;
use platform::cpu;
use report::exit_code::{Exit, Tally};
use report::{stdout, words};
use workloads::checker::Verdict;

use super::super::options::{SimulationOptions, TraceMode};
use super::super::plan::Plan;
use super::super::report::Violation;
use super::super::world::{PlannedRun, run, run_plan};
use super::found::command_with_bug;
use super::{Attempt, Search};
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

/// The result of a search, and the processor time that it needed.
struct Timed<T> {
    found: T,
    time: Duration,
}

/// Makes a search with each seed, or repeats a run.
pub fn explore(args: &ExploreArgs) -> anyhow::Result<Tally> {
    let bug = parse_bug(args.bug.as_deref())?;
    if let Some(path) = &args.plan {
        return repeat(path, bug, args.trace);
    }
    let mut tally = Tally::default();
    let mut times = Vec::new();
    for seed in args.seeds.clone() {
        times.push(if args.random {
            search_at_random(args, seed, bug, &mut tally)
        } else {
            search_with_guidance(args, seed, bug, &mut tally)?
        });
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

fn repeat(path: &Path, bug: Option<Bug>, has_trace: bool) -> anyhow::Result<Tally> {
    let plan = Plan::read(path).map_err(BadUsage)?;
    let PlannedRun { report, last_events, .. } = run_plan(&plan, bug, TraceMode::Text);
    let verdict = report.verdict();
    let mut tally = Tally::from(verdict);
    stdout::print(&report.trace.filter(|_| has_trace).unwrap_or_default(), &mut tally);
    let result = match report.violation {
        Some(violation) => describe(&violation, &last_events),
        None if verdict == Verdict::Valid => "valid\n".to_owned(),
        None => "unknown: no operation was answered\n".to_owned(),
    };
    stdout::print(&format!("trace hash: {:016x}\n{result}", report.trace_hash), &mut tally);
    Ok(tally)
}

/// Searches with coverage guidance. Returns the time to the first violation.
fn search_with_guidance(
    args: &ExploreArgs,
    seed: u64,
    bug: Option<Bug>,
    tally: &mut Tally,
) -> anyhow::Result<Option<Duration>> {
    let mut search = Search::new(seed, bug);
    let Some(Timed { mut found, time }) = first(seed, args.budget, tally, |_| search.attempt())
    else {
        stdout::print(&format!("  {} behaviours\n", words::count(search.features() as u64)), tally);
        return Ok(None);
    };
    found.shorten();
    let folder = args.out.join("explore");
    std::fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
    let (_, command) = found.write(&folder)?;
    let description = describe(&found.violation, &found.last_events());
    stdout::print(&format!("{description}  repeat  {command}\n"), tally);
    Ok(Some(time))
}

/// Searches with random seeds. Returns the time to the first violation.
fn search_at_random(
    args: &ExploreArgs,
    seed: u64,
    bug: Option<Bug>,
    tally: &mut Tally,
) -> Option<Duration> {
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
    let Timed { found: (seed, violation), time } = first(seed, args.budget, tally, attempt)?;
    let command = command_with_bug(&format!("simulate --seeds {seed}"), bug);
    stdout::print(&format!("  {violation}\n  repeat  {command}\n"), tally);
    Some(time)
}

/// Makes attempts, numbered from 0, until one finds something or the budget is used up. Prints the CPU time spent,
/// which depends less on other work than elapsed time does. The search counts once in the tally, as unknown if it
/// decided none of its runs.
fn first<T>(
    seed: u64,
    budget: Duration,
    tally: &mut Tally,
    mut attempt: impl FnMut(u64) -> Attempt<T>,
) -> Option<Timed<T>> {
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
            return found.map(|found| Timed { found, time });
        }
    }
}

fn describe(violation: &Violation, last_events: &[String]) -> String {
    let events: String = last_events.iter().map(|event| format!("{event}\n")).collect();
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
        let exit = |attempt: fn(u64) -> Attempt<()>| {
            let mut tally = Tally::default();
            first(0, Duration::ZERO, &mut tally, attempt);
            tally.exit()
        };
        assert_eq!(exit(|_| Attempt::Valid), Exit::Valid);
        assert_eq!(exit(|_| Attempt::Undecided), Exit::Unknown);
        assert_eq!(exit(|_| Attempt::Violation(())), Exit::Invalid);
    }
}
