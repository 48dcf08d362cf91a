//! The benchmark of the search: the CPU time that it needs for each planted bug, for each
//! published bug of the `exam`, or for each mistake of the `small_raft`.
//!
//! ```text
//! for each variant and seed:  hunt --bug observe ──> the runs in which each bug would have acted
//! for each of those and each bug:  its runs in their order, with the bug on, until one fails
//! ```
//!
//! So one search serves for all bugs. The search never sees where they would act.

mod exam;
mod observations;
mod searches;
mod small_raft;
mod table;
mod techniques;

use std::collections::BTreeMap;
use std::path::PathBuf;

use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, ValueEnum};
use parking_lot::Mutex;
use planted_bugs::benchmark::{BUGS, OBSERVE, padded};
use platform::output;
use report::exit_code::{Exit, Tally};

use self::observations::Observation;
pub(super) use self::observations::record;
use self::searches::Wanted;
use self::techniques::Attempt;
use campaign::executor::child_runs::ChildRuns;

use campaign::executor::jobs::{EndedJob, Job, JobLimits, execute};
use campaign::executor::pool::cores;
use runner::usage::{BadUsage, check_bug, duration};

/// Time limit of all repetitions.
const REPEATING_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The options of `bench-hunt`.
#[derive(Debug, Args)]
pub(crate) struct BenchmarkSpec {
    /// Search the released programs of the exam in this folder, instead of the planted bugs
    #[arg(long, value_name = "FOLDER", num_args = 0..=1, default_missing_value = "tools/exam", group = "programs", conflicts_with_all = ["variants", "held_out", "repetitions"])]
    exam: Option<PathBuf>,
    /// Search the small Raft in this folder with each of its mistakes, instead of the planted bugs
    #[arg(long, value_name = "FOLDER", num_args = 0..=1, default_missing_value = "tools/exam/small-raft",
        group = "programs", conflicts_with = "repetitions")]
    small_raft: Option<PathBuf>,
    /// Only these programs of the exam or mistakes of the small Raft, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "PROGRAMS", requires = "programs")]
    only: Vec<String>,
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
    NoStorms,
    NoRestarts,
    NoFiveNodes,
    NoBacklog,
}

impl Variant {
    fn name(self) -> String {
        self.to_possible_value().map_or_default(|value| value.get_name().to_owned())
    }

    fn argument(self) -> Option<String> {
        match self {
            Variant::Blind => Some("--without=workloads,windows,storms".to_owned()),
            _ => Some(format!("--without={}", self.name().strip_prefix("no-")?)),
        }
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
    /// The runs in which the bug would have acted.
    candidates: Vec<&'a Observation>,
    repeated: usize,
    /// The CPU seconds of the search at the end of the first run that fails with the bug.
    found_after: Option<f64>,
}

/// Runs the searches and the repetitions, and prints the table. Must be called while the process has one thread.
pub(crate) fn benchmark(spec: &BenchmarkSpec) -> anyhow::Result<Tally> {
    check_bug(Some(OBSERVE))?;
    if spec.out.exists() && !spec.reuse {
        let hint = "another --out, or --reuse if the harness has not changed";
        return Err(BadUsage(format!("{} exists\nhint: {hint}", spec.out.display())).into());
    }
    if let Some(folder) = &spec.exam {
        return exam::run_exam(folder, spec);
    }
    if let Some(folder) = &spec.small_raft {
        return small_raft::measure(folder, spec);
    }
    let searches = search_all(spec)?;
    let bugs = BUGS.iter().filter(|bug| bug.is_held_out == spec.held_out);
    let mut measurements: Vec<Measurement<'_>> = bugs
        .flat_map(|bug| searches.iter().map(|search| Measurement::new(search, bug.name)))
        .collect();
    let mut tally = repeat(spec, &mut measurements)?;
    output::result(&table::render(&searches, &measurements));
    let whole = measurements.iter().filter(|it| it.search.variant == Variant::Whole);
    let attempts = whole.map(|it| Attempt::new(it.bug, &it.search.runs, it.found_after));
    output::result(&techniques::render(&Vec::from_iter(attempts)));
    // A search that fails without a bug, or has no runs, measures nothing.
    let is_useless = |search: &&Searched| search.runs.iter().all(|run| run.has_failed);
    tally.add_gaps(searches.iter().filter(is_useless).count());
    Ok(tally)
}

fn search_all(spec: &BenchmarkSpec) -> anyhow::Result<Vec<Searched>> {
    let of_variant = |&variant: &Variant| {
        spec.seeds.iter().map(move |&seed| Searched { variant, seed, runs: Vec::new() })
    };
    let mut all = Vec::from_iter(spec.variants.iter().flat_map(of_variant));
    let wanted = Vec::from_iter(all.iter().map(|Searched { variant, seed, .. }| {
        let mut arguments = vec!["--world=sealed".to_owned(), format!("--bug={}", padded(OBSERVE))];
        arguments.extend(variant.argument());
        Wanted { name: variant.name(), seed: *seed, arguments }
    }));
    for (search, stored) in all.iter_mut().zip(searches::run_searches(&wanted, spec, cores())?) {
        search.runs = observations::read(&stored.night.path)?;
    }
    Ok(all)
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
        /// The positions of the measurements that have a run in progress, by job name.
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
        tally.add_many(if run.results().is_some() { Exit::Valid } else { Exit::HarnessFailure }, 1);
        Ok(())
    };
    let deadline = Some(Instant::now() + REPEATING_MAX);
    let limits = JobLimits { jobs: cores(), deadline, grace: None, reruns: 0 };
    execute(&runs, &root, Vec::new(), limits, more, done)?;
    if runs.is_stopped() {
        tally.stop();
    }
    Ok(tally)
}
