//! The benchmark of the search: the CPU time that it needs for each planted bug.
//!
//! ```text
//! for each variant and seed:  hunt --bug observe ──> the runs in which each bug would have acted
//! for each of those and each bug:  its runs in their order, with the bug on, until one fails
//! ```
//!
//! So one search serves for all bugs. The search never sees where they would act.

mod observations;
mod table;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, ValueEnum};
use parking_lot::Mutex;
use planted_bugs::benchmark::{BUGS, OBSERVE, padded, unpadded};
use platform::output;
use report::exit_code::{Exit, Tally};

use self::observations::Observation;
pub(super) use self::observations::record;
use super::GROUP;
use super::archive::searches;
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::Nights;
use crate::campaign::jobs::{EndedJob, Job, Limits, execute};
use crate::campaign::pool::cores;
use crate::usage::{BadUsage, check_bug, duration};

/// The budget in real time is so many times that in CPU time, for a machine that is busy.
const REAL_TIME_FACTOR: u32 = 10;
/// Time limit of all repetitions.
const REPEATING_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The options of `bench-hunt`.
#[derive(Debug, Args)]
pub(crate) struct BenchmarkSpec {
    /// The searches to compare, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "whole,blind")]
    variants: Vec<Variant>,
    /// The seeds of each, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "1,2,3")]
    seeds: Vec<u64>,
    /// CPU time of one search
    #[arg(long, default_value = "600s", value_parser = duration, value_name = "TIME")]
    budget: Duration,
    /// Measure the bugs that are kept out of tuning, instead of the others
    #[arg(long)]
    held_out: bool,
    /// Most runs of one search that are repeated for one bug
    #[arg(long, default_value_t = 10, value_name = "NUMBER")]
    repetitions: usize,
    /// Folder for the searches, which must be new
    #[arg(long, default_value = "results/bench-hunt", value_name = "FOLDER")]
    out: PathBuf,
    /// Take the finished searches that are in --out, and make only the others
    #[arg(long)]
    reuse: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Variant {
    /// The search as it is
    Whole,
    /// Chains of random episodes with one workload each: the baseline
    Blind,
    NoWorkloads,
    NoEpisodes,
    NoWindows,
}

impl Variant {
    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    fn argument(self) -> Option<&'static str> {
        Some(match self {
            Variant::Whole => return None,
            Variant::Blind => "--without=workloads,windows",
            Variant::NoWorkloads => "--without=workloads",
            Variant::NoEpisodes => "--without=episodes",
            Variant::NoWindows => "--without=windows",
        })
    }
}

/// One search of the benchmark.
struct Searched {
    variant: Variant,
    seed: u64,
    runs: Vec<Observation>,
}

/// The repetitions of one search for one bug.
struct Measurement<'a> {
    search: &'a Searched,
    bug: &'static str,
    /// The runs in which the bug would have acted, and the number of those that were repeated.
    candidates: Vec<&'a Observation>,
    repeated: usize,
    /// The CPU seconds of the search at the end of the first run that fails with the bug.
    found_after: Option<f64>,
}

/// Makes the searches and the repetitions, and prints the table. Must be called while the process
/// has one thread.
pub(crate) fn benchmark(spec: &BenchmarkSpec) -> anyhow::Result<Tally> {
    check_bug(Some(OBSERVE))?;
    if spec.out.exists() && !spec.reuse {
        let hint = "another --out, or --reuse if the harness has not changed";
        return Err(BadUsage(format!("{} exists\nhint: {hint}", spec.out.display())).into());
    }
    let searches = search_all(spec)?;
    let bugs = BUGS.iter().filter(|bug| bug.is_held_out == spec.held_out);
    let mut measurements: Vec<Measurement<'_>> = bugs
        .flat_map(|bug| searches.iter().map(|search| Measurement::new(search, bug.name)))
        .collect();
    let mut tally = repeat(spec, &mut measurements)?;
    output::result(&table::render(&searches, &measurements));
    // A search that fails without a bug, or has no runs, measures nothing.
    let is_useless = |search: &&Searched| search.runs.iter().all(|run| run.has_failed);
    tally.add_gaps(searches.iter().filter(is_useless).count());
    Ok(tally)
}

/// Whether this value of `--bug` makes the bugs say where they would act.
pub(super) fn is_observing(bug: &str) -> bool {
    unpadded(bug) == OBSERVE
}

/// Makes one search on each core at a time.
fn search_all(spec: &BenchmarkSpec) -> anyhow::Result<Vec<Searched>> {
    let all = || {
        spec.variants
            .iter()
            .flat_map(|&variant| spec.seeds.iter().map(move |&seed| (variant, seed)))
    };
    let waiting = Mutex::new(all());
    let folder = |variant: Variant, seed| spec.out.join(format!("{}-{seed}", variant.name()));
    let work = || -> anyhow::Result<()> {
        loop {
            let Some((variant, seed)) = waiting.lock().next() else { return Ok(()) };
            if finished(&folder(variant, seed)).is_err() {
                output::note(&format!("searching: {}, seed {seed}", variant.name()));
                search(variant, seed, spec.budget, &folder(variant, seed))?;
            }
        }
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..cores()).map(|_| scope.spawn(work)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect("a worker does not panic"))
    })?;
    let read = |(variant, seed)| {
        Ok(Searched {
            variant,
            seed,
            runs: observations::read(&finished(&folder(variant, seed))?)?,
        })
    };
    all().map(read).collect()
}

fn search(variant: Variant, seed: u64, budget: Duration, out: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(out)?;
    let log = std::fs::File::create(out.join("log"))?;
    Command::new(std::env::current_exe()?)
        .args(["hunt", "--world=sealed", "--jobs=1", "--explain-budget=0s"])
        .arg(format!("--bug={}", padded(OBSERVE)))
        .arg(format!("--seed={seed}"))
        .arg(format!("--cpu-budget={}ms", budget.as_millis()))
        .arg(format!("--budget={}s", (budget * REAL_TIME_FACTOR).as_secs()))
        .args(variant.argument())
        .arg("--out")
        .arg(out)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .status()?;
    finished(out).map(drop)
}

/// The folder of the latest search below `out`, if that has used its budget.
fn finished(out: &Path) -> anyhow::Result<PathBuf> {
    let nights = Nights::new(out, GROUP)?;
    let latest = searches(nights.dated()).next().filter(|search| !search.state.is_unfinished);
    let reason = || format!("a search has not finished; see {}", out.join("log").display());
    latest.map(|search| search.night.path).with_context(reason)
}

impl<'a> Measurement<'a> {
    fn new(search: &'a Searched, bug: &'static str) -> Measurement<'a> {
        let acts = |run: &&Observation| !run.has_failed && run.bugs.contains(bug);
        let candidates = search.runs.iter().filter(acts).collect();
        Measurement { search, bug, candidates, repeated: 0, found_after: None }
    }

    fn next(&self, repetitions_max: usize) -> Option<Job> {
        let is_open = self.found_after.is_none() && self.repeated < repetitions_max;
        let run = self.candidates.get(self.repeated).filter(|_| is_open)?;
        let Searched { variant, seed, .. } = self.search;
        let name = format!("{}-{}-{seed}-{}", self.bug, variant.name(), self.repeated + 1);
        let mut spec = run.trial.spec.clone();
        spec.bug = Some(padded(self.bug));
        Some(Job { is_short: true, ..Job::new(&name, spec, run.seed, name.clone()) })
    }
}

/// Repeats the runs of each measurement in their order. The folders of failed ones stay.
fn repeat(spec: &BenchmarkSpec, measurements: &mut [Measurement<'_>]) -> anyhow::Result<Tally> {
    struct Shared<'a, 'b> {
        measurements: &'a mut [Measurement<'b>],
        /// The positions of those with a run, by the names of their jobs.
        running: BTreeMap<String, usize>,
    }
    let runs = ChildRuns::prepare()?;
    let root = std::path::absolute(&spec.out)?;
    let shared = Mutex::new(Shared { measurements, running: BTreeMap::new() });
    let more = || {
        let Shared { measurements, running } = &mut *shared.lock();
        let is_idle = |position: &usize| running.values().all(|other| other != position);
        let mut idle = (0..measurements.len()).filter(is_idle);
        let next = idle
            .find_map(|position| Some((position, measurements[position].next(spec.repetitions)?)));
        running.extend(next.iter().map(|(position, job)| (job.name.clone(), *position)));
        next.into_iter().map(|(_, job)| job).collect()
    };
    let mut tally = Tally::default();
    let done = |EndedJob { run, record, .. }: EndedJob| {
        let Shared { measurements, running } = &mut *shared.lock();
        let position = running.remove(&record.case).context("a run that was not started")?;
        let measurement = &mut measurements[position];
        if matches!(run.exit, Exit::Invalid | Exit::NotRecovered) {
            measurement.found_after =
                Some(measurement.candidates[measurement.repeated].cpu_seconds);
        } else {
            run.remove();
        }
        measurement.repeated += 1;
        tally.add_many(if run.results.is_some() { Exit::Valid } else { Exit::HarnessFailure }, 1);
        Ok(())
    };
    let deadline = Some(Instant::now() + REPEATING_MAX);
    let limits = Limits { jobs: cores(), deadline, grace: None, reruns: 0 };
    execute(&runs, &root, Vec::new(), limits, more, done)?;
    if runs.is_stopped() {
        tally.stop();
    }
    Ok(tally)
}
