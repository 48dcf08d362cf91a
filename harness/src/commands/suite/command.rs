//! The subcommand `suite`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use platform::output;
use report::{exit_code, files, words};

use super::definition::{self, BUILT_IN, Suite};
use super::execute::{End, Job, Limits, execute, expected};
use super::folder::{SuiteFolder, SuiteRunFolder};
use super::record::{Case, FORMAT, Record, ending};
use super::{index, junit, order};
use crate::run::child_runs::ChildRuns;
use crate::usage::duration;
use systems::seed::stream;

/// Upper limit for the seeds of runs, so that they are short enough to type.
pub(crate) const SEEDS: u64 = 1_000_000_000;

/// Options of `suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// `smoke`, `nightly`, or a TOML file
    #[arg(required_unless_present = "list")]
    pub suite: Option<String>,
    /// Continue with further seeds for this time [default: every case once]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub budget: Option<Duration>,
    /// Number of concurrent runs; 0 for one on every four cores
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

/// Makes the runs of a suite, and writes its page. Returns the worst exit code.
pub fn run(args: &SuiteArgs) -> anyhow::Result<i32> {
    let Some(name) = &args.suite else {
        for (name, _) in BUILT_IN {
            let suite = definition::load(name)?;
            output::result(&format!("{name:<10} {}\n", suite.about));
        }
        return Ok(exit_code::VALID);
    };
    let suite = definition::load(name)?;
    if args.list {
        output::result(&listing(&suite));
        return Ok(exit_code::VALID);
    }
    let suite_folder = SuiteFolder::new(&args.out, &suite.name)?;
    let (run_folder, mut record) = begin(args, &suite, &suite_folder)?;
    let earlier: Vec<Record> =
        earlier(&suite_folder, &run_folder).into_iter().map(|(_, it)| it).collect();
    output::note(&format!(
        "suite {}: {}, {} done already, about {} a round",
        suite.name,
        words::counted(suite.cases.len() as u64, "case"),
        words::counted(record.runs.len() as u64, "run"),
        words::duration(round(&suite.cases).as_nanos() as u64),
    ));
    let limits = Limits {
        side_by_side: side_by_side(args.jobs),
        deadline: args.budget.map(|budget| Instant::now() + budget),
        stops_late_runs: false,
        reruns: suite.reruns,
    };
    let cases: Vec<Case> = order::order(&record.cases, &earlier)
        .into_iter()
        .map(|position| record.cases[position].clone())
        .collect();
    let mut rounds = Rounds { cases, seed: record.seed, next: 0 };
    let was_run = record.clone();
    let first: Vec<Job> = rounds
        .next_round()
        .into_iter()
        .filter(|job| was_run.runs_of(&job.case.id).all(|run| run.seed != job.seed))
        .collect();
    let more = || rounds.next_round();
    let runs = ChildRuns::prepare()?;
    let end = execute(&runs, &run_folder.path, first, limits, more, |run| {
        record.runs.push(run);
        run_folder.save(&record).map_err(std::io::Error::other)?;
        write_pages(&suite_folder, &run_folder, &record).map_err(std::io::Error::other)
    })?;
    if end == End::Finished {
        record.finished = Some(now());
    }
    run_folder.save(&record)?;
    write_pages(&suite_folder, &run_folder, &record)?;
    output::result(&summary(&record, &run_folder, end));
    Ok(record.exit_code())
}

/// The seeds of each round, derived from the seed of the suite.
struct Rounds {
    cases: Vec<Case>,
    seed: u64,
    next: u64,
}

impl Rounds {
    fn next_round(&mut self) -> Vec<Job> {
        let round = self.next;
        self.next += 1;
        let mut jobs = Vec::new();
        for case in &self.cases {
            for number in 0..u64::from(case.seeds) {
                let which = round * u64::from(case.seeds) + number;
                let seed = stream(self.seed, &format!("{} {which}", case.id)) % SEEDS;
                let slot: String = case
                    .id
                    .chars()
                    .map(|c| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' })
                    .collect();
                let slot = format!("{slot}-{seed}");
                jobs.push(Job { case: case.clone(), seed, repetition: false, slot });
            }
        }
        jobs
    }
}

/// Continues the latest run of the suite if it was stopped and has the same cases, or starts a new
/// one.
fn begin(
    args: &SuiteArgs,
    suite: &Suite,
    suite_folder: &SuiteFolder,
) -> anyhow::Result<(SuiteRunFolder, Record)> {
    let newest = suite_folder.all().into_iter().next();
    if let Some((name, record)) = newest.filter(|(_, record)| {
        !args.fresh && record.finished.is_none() && record.cases == suite.cases
    }) && args.seed.is_none_or(|seed| seed == record.seed)
    {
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
        finished: None,
        cases: suite.cases.clone(),
        runs: Vec::new(),
    };
    run_folder.save(&record)?;
    Ok((run_folder, record))
}

fn earlier(suite_folder: &SuiteFolder, run_folder: &SuiteRunFolder) -> Vec<(String, Record)> {
    let mut all = suite_folder.all();
    all.retain(|(name, _)| run_folder.path.file_name().is_none_or(|own| own != name.as_str()));
    all
}

fn write_pages(
    suite_folder: &SuiteFolder,
    run_folder: &SuiteRunFolder,
    record: &Record,
) -> anyhow::Result<()> {
    let page = index::render(record, &earlier(suite_folder, run_folder));
    files::write_atomically(&run_folder.path.join("index.html"), page.as_bytes())?;
    let all = index::render_suite_runs(&record.suite, &suite_folder.all());
    files::write_atomically(&suite_folder.root().join("index.html"), all.as_bytes())?;
    let junit = junit::render(record)?;
    files::write_atomically(&run_folder.path.join("junit.xml"), junit.as_bytes())?;
    Ok(())
}

fn now() -> String {
    jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Number of concurrent runs. One run keeps about four cores busy.
fn side_by_side(jobs: u16) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    match jobs {
        0 => (cores / 4).max(1),
        given => usize::from(given),
    }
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

/// The final lines.
fn summary(record: &Record, run_folder: &SuiteRunFolder, end: End) -> String {
    let [valid, invalid, other] = record.counts();
    let mut text = String::new();
    for run in record.runs.iter().filter(|run| !run.repetition && run.exit_code != 0) {
        let word = ending(run.exit_code).1;
        text.push_str(&format!(
            "{word}: {} seed {}\n  repeat: {}\n",
            run.case, run.seed, run.command
        ));
        if run.exit_code == exit_code::INVALID {
            let (again, times) = record.repetitions(run);
            text.push_str(&format!(
                "  with the same inputs again: invalid {again} of {times} times\n"
            ));
        }
    }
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
    fn rounds_have_seeds_of_their_own_and_repeat() {
        let cases = vec![Case { seeds: 2, ..case("register", "kill,pause") }, case("set", "kill")];
        let rounds = || Rounds { cases: cases.clone(), seed: 7, next: 0 };
        let mut first = rounds();
        let jobs: Vec<Job> = (0..3).flat_map(|_| first.next_round()).collect();
        let mut slots: Vec<String> = jobs.iter().map(|job| job.slot.clone()).collect();
        assert!(slots[0].starts_with("register_kill_pause-"), "{}", slots[0]);
        let again: Vec<String> = rounds().next_round().into_iter().map(|job| job.slot).collect();
        assert_eq!(slots[..3], again);
        slots.sort();
        slots.dedup();
        assert_eq!(slots.len(), 9);
    }
}
