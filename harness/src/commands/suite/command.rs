//! The subcommand `suite`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use nemesis::fault::parse_faults;
use platform::output;
use report::{exit_code, words};

use super::definition::{self, BUILT_IN, Suite};
use super::execute::{End, Job, Limits, execute, expected};
use super::folder::{SuiteFolder, SuiteRunFolder};
use super::record::{Case, FORMAT, Failure, Record, Skipped, ending};
use super::rounds::{Rounds, failed_seeds};
use super::{order, select, split, summary};
use crate::commands::shards::privileges::Needs;
use crate::commands::shards::{ShardArgs, ShardRecord, ShardRun};
use crate::run::child_runs::ChildRuns;
use crate::run::subject::Subject;
use crate::usage::{BadUsage, check_bug, duration};

/// Up to this number of cores, each gets a run. Larger machines are limited by their disk.
const SMALL_MACHINE: usize = 8;
/// Most failures that the last lines name.
const FAILURES_SHOWN: usize = 200;

/// Options of `suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// `smoke`, `nightly`, or a TOML file
    #[arg(required_unless_present = "list")]
    pub suite: Option<String>,
    /// Continue with further seeds for this time [default: every case once]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub budget: Option<Duration>,
    /// Number of concurrent runs; 0 for about one on each core
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    pub jobs: u16,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Start a new suite, even if the last one was stopped
    #[arg(long)]
    pub fresh: bool,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// List the runs without making them
    #[arg(long)]
    pub list: bool,
}

// Further options of `suite`; see `invocation`.
#[derive(Debug, Default, Args)]
pub(crate) struct SuiteExtras {
    /// Run all cases on the system that this file describes, and skip those that it cannot have
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
    /// Plant a defect in the store in every run; see `list bugs`
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    #[command(flatten)]
    shard: ShardArgs,
}

/// Makes the runs of a suite, and writes its page. Returns the worst exit code.
pub fn run(args: &SuiteArgs) -> anyhow::Result<i32> {
    run_with(args, &SuiteExtras::default())
}

pub(crate) fn run_with(args: &SuiteArgs, extras: &SuiteExtras) -> anyhow::Result<i32> {
    check_bug(extras.bug.as_deref())?;
    let Some(name) = &args.suite else {
        for (name, _) in BUILT_IN {
            let suite = definition::load(name)?;
            output::result(&format!("{name:<10} {}\n", suite.about));
        }
        return Ok(exit_code::VALID);
    };
    let mut suite = definition::load(name)?;
    if let Some(bug) = &extras.bug {
        suite.about = format!("With the planted bug {bug}. {}", suite.about);
        for case in &mut suite.cases {
            case.arguments.push(format!("--bug={bug}"));
        }
    }
    let subject =
        extras.adapter.as_deref().map(|path| Subject::of_file(path, &args.out)).transpose()?;
    let skipped = match &subject {
        Some(subject) => select::for_system(&mut suite, subject)?,
        None => Vec::new(),
    };
    let plan = split::plan(&suite.cases);
    if let Some(shard) = extras.shard.shard {
        suite.cases = split::cases_of(shard, &suite.cases)?;
    }
    if args.list {
        output::result(&(listing(&suite) + &skipped_lines(&skipped)));
        return Ok(exit_code::VALID);
    }
    let has_external = has_external_cluster(&suite.cases, &args.out)?;
    let nights = SuiteFolder::new(extras.shard.earlier(&args.out), &suite.name)?;
    let system = subject.as_ref().map(|subject| subject.description.as_ref());
    let shard = extras.shard.shard.map(|shard| ShardRecord::new(&suite.name, shard, plan, system));
    if shard.is_some() && !has_external {
        needs(&suite.cases).check(&args.out)?;
    }
    let suite_folder =
        shard.as_ref().map_or_else(|| Ok(nights.clone()), |shard| shard.home(&args.out))?;
    let mut earlier = suite_folder.all();
    let is_fresh =
        args.fresh || shard.as_ref().is_some_and(|shard| shard.unfinished(&suite_folder).is_none());
    let (run_folder, mut record) = begin(args, is_fresh, &suite, &suite_folder, &mut earlier)?;
    let shard = shard.map(|shard| ShardRun::begin(&run_folder.path, shard)).transpose()?;
    // A shard learns from merged nights, and its page links to its own earlier runs.
    let merged_nights = shard.as_ref().map(|_| nights.all());
    let history = merged_nights.as_ref().unwrap_or(&earlier);
    record.skipped = skipped;
    let side_by_side = match args.jobs {
        // Its runs would meet in one cluster.
        0 if has_external => 1,
        0 => side_by_side(&suite.cases, crate::run::pool::cores()),
        given => usize::from(given),
    };
    output::note(&format!(
        "suite {}: {}, {} done already, {side_by_side} at a time, about {} a round",
        suite.name,
        words::counted(suite.cases.len() as u64, "case"),
        words::counted(record.runs.len() as u64, "run"),
        words::duration(round(&suite.cases).as_nanos() as u64 / side_by_side as u64),
    ));
    let limits = Limits {
        is_search: false,
        side_by_side,
        is_shard: shard.is_some(),
        deadline: args.budget.map(|budget| {
            Instant::now() + shard.as_ref().map_or(budget, |shard| shard.left_of(budget))
        }),
        grace: None,
        reruns: suite.reruns,
    };
    let cases: Vec<Case> = order::order(&record.cases, history.iter().map(|(_, record)| record))
        .into_iter()
        .map(|position| record.cases[position].clone())
        .collect();
    // With a given seed, or without a budget, the runs must not depend on earlier results.
    let retries = args.budget.is_some() && args.seed.is_none();
    let mut first = if retries { failed_seeds(&cases, history) } else { Vec::new() };
    let mut rounds = Rounds::new(cases, record.seed);
    first.extend(rounds.next_round());
    // A continued suite makes no run twice, in any round: the two would share a folder.
    let done = record.clone();
    let is_due = |job: &Job| done.runs_of(&job.case.id).all(|run| run.seed != job.seed);
    first.retain(is_due);
    let more = || loop {
        let round = rounds.next_round();
        if round.is_empty() || round.iter().any(is_due) {
            return round.into_iter().filter(is_due).collect();
        }
    };
    let runs = ChildRuns::prepare()?;
    let end = execute(&runs, &run_folder.path, first, limits, more, |run| {
        record.runs.push(run);
        run_folder.save(&record).map_err(std::io::Error::other)?;
        shard.iter().try_for_each(|shard| shard.save(false)).map_err(std::io::Error::other)?;
        suite_folder.write_pages(&run_folder, &record, &earlier).map_err(std::io::Error::other)
    })?;
    if end == End::Finished {
        record.finished = Some(now());
    }
    run_folder.save(&record)?;
    suite_folder.write_pages(&run_folder, &record, &earlier)?;
    summary::render(&record, history).publish(&run_folder.path)?;
    output::result(&last_lines(&record, &run_folder, end));
    shard.map_or(Ok(record.exit_code()), |shard| shard.end(end, record.exit_code()))
}

/// The parts of the machine that these cases use.
fn needs(cases: &[Case]) -> Needs {
    let mut needs = Needs::default();
    for case in cases {
        if case.option("world") == Some("sealed") {
            needs.add_sealed_runs();
        } else if case.option("platform") != Some("loopback") {
            // The run itself reports an unknown fault.
            needs.add_real_runs(parse_faults(&case.faults).unwrap_or_default());
        }
    }
    needs
}

/// Continues the latest run of the suite if it was stopped and has the same cases, or starts a new
/// one. A continued run is taken out of `earlier`.
fn begin(
    args: &SuiteArgs,
    is_fresh: bool,
    suite: &Suite,
    suite_folder: &SuiteFolder,
    earlier: &mut Vec<(String, Record)>,
) -> anyhow::Result<(SuiteRunFolder, Record)> {
    if let Some((_, newest)) = earlier.first()
        && !is_fresh
        && newest.finished.is_none()
        && newest.cases == suite.cases
        && args.seed.is_none_or(|seed| seed == newest.seed)
    {
        let (name, record) = earlier.remove(0);
        output::note(&format!("continuing {name}; --fresh starts a new one"));
        return Ok((suite_folder.run(&name), record));
    }
    let now = now();
    let run_folder = suite_folder.create(&now[..10])?;
    let record = Record {
        format: FORMAT,
        suite: suite.name.clone(),
        about: suite.about.clone(),
        started: now,
        version: crate::host::version(),
        seed: args.seed.unwrap_or_else(crate::run::options::random_seed),
        cases: suite.cases.clone(),
        ..Record::default()
    };
    run_folder.save(&record)?;
    Ok((run_folder, record))
}

pub(super) fn now() -> String {
    jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Whether a case runs on a cluster that the harness does not start. Fails for a faulty description.
fn has_external_cluster(cases: &[Case], out: &Path) -> Result<bool, BadUsage> {
    let files: BTreeSet<&str> = cases.iter().filter_map(|case| case.option("adapter")).collect();
    let mut has_external = false;
    for file in files {
        has_external |= Subject::of_file(Path::new(file), out)?.description.external.is_some();
    }
    Ok(has_external)
}

fn skipped_lines(skipped: &[Skipped]) -> String {
    skipped.iter().map(|skipped| format!("skipped: {skipped}\n")).collect()
}

/// The default number of concurrent runs.
fn side_by_side(cases: &[Case], cores: usize) -> usize {
    let limit = |case: &Case| {
        if case.option("rate") == Some("0") || case.option("scenario").is_some() {
            // A run at full speed keeps about four cores busy, and a scenario may ask for that.
            cores / 4
        } else {
            cores.min(SMALL_MACHINE).max(cores / 4)
        }
    };
    cases.iter().map(limit).min().unwrap_or(1).max(1)
}

fn round(cases: &[Case]) -> Duration {
    cases.iter().map(|case| expected(case) * case.seeds).sum()
}

fn listing(suite: &Suite) -> String {
    let mut text = format!("{}\n", suite.about);
    for case in &suite.cases {
        text.push_str(&format!(
            "{:<12} {:<24} {} ({})\n",
            case.workload,
            case.faults,
            case.arguments.join(" "),
            words::counted(u64::from(case.seeds), "seed"),
        ));
    }
    let length = words::duration(round(&suite.cases).as_nanos() as u64);
    text.push_str(&format!(
        "{}, about {length} one after the other\n",
        words::counted(suite.cases.len() as u64, "case")
    ));
    text
}

/// The lines about the runs that were not valid.
pub(super) fn failure_lines(record: &Record) -> String {
    let failures = record.failures();
    let mut text = String::new();
    for Failure { run, repetitions: (again, times), alike } in failures.iter().take(FAILURES_SHOWN)
    {
        let word = ending(run.exit_code).1;
        text.push_str(&format!(
            "{word}: {} seed {}\n  repeat: {}\n",
            run.case, run.seed, run.command
        ));
        if run.exit_code == exit_code::INVALID && *times > 0 {
            text.push_str(&format!(
                "  with the same inputs again: invalid {again} of {times} times\n"
            ));
        }
        if !alike.is_empty() {
            text.push_str(&format!(
                "  {} with this kind of violation\n",
                words::counted(alike.len() as u64, "further run")
            ));
        }
    }
    if failures.len() > FAILURES_SHOWN {
        text.push_str(&format!("and {} more in junit.xml\n", failures.len() - FAILURES_SHOWN));
    }
    text
}

/// The final lines.
fn last_lines(record: &Record, run_folder: &SuiteRunFolder, end: End) -> String {
    let [valid, invalid, other] = record.counts();
    let mut text = skipped_lines(&record.skipped) + &failure_lines(record);
    let not_run = record.not_run().len();
    if not_run > 0 {
        let cases = words::counted(not_run as u64, "case");
        text.push_str(&format!("not run, out of time: {cases}\n"));
    }
    if end == End::Stopped {
        text.push_str("stopped; the same command continues from here\n");
    }
    text.push_str(&format!(
        "{}: {valid} valid, {invalid} invalid, {other} other\nexit code {}\nindex       {}\n",
        words::counted((valid + invalid + other) as u64, "run"),
        record.exit_code(),
        run_folder.path.join("index.html").display(),
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::super::record::fixtures::case;
    use super::*;

    #[test]
    fn each_core_gets_a_run_unless_runs_would_disturb_each_other() {
        let with = |argument: &str| {
            let cases =
                [case("set", "kill"), Case::new("kv", "kill", &[], vec![argument.to_owned()], 1)];
            [2, 8, 64].map(|cores| side_by_side(&cases, cores))
        };
        assert_eq!(with("--system=etcd"), [2, 8, 16]);
        assert_eq!(with("--rate=0"), [1, 2, 16]);
    }

    #[test]
    fn an_external_cluster_is_known_by_its_description() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cluster.toml");
        let is_external = |nodes: &str| {
            let text = format!("workloads = ['set']\n{nodes}\n[client]\nrun = ['true']");
            std::fs::write(&path, text).unwrap();
            let arguments = vec![format!("--adapter={}", path.display())];
            has_external_cluster(&[Case::new("set", "none", &[], arguments, 1)], folder.path()).ok()
        };
        assert_eq!(is_external("[external]\naddresses = ['127.0.0.1:1']"), Some(true));
        assert_eq!(is_external("[node]\nstart = ['true']"), Some(false));
        assert_eq!(is_external("[nodes]"), None);
    }

    #[test]
    fn the_nightly_suite_fits_into_an_hour_on_two_cores() {
        let cases = definition::load("nightly").unwrap().cases;
        assert!(round(&cases) / side_by_side(&cases, 2) as u32 <= Duration::from_secs(3600));
    }
}
