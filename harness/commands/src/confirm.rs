//! The subcommand `confirm`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use campaign::acceptance::AcceptedFile;
use campaign::executor::child_runs::ChildRuns;
use campaign::executor::file_tree::remove_folder;
use campaign::explain::confirmation::{ASSUMED_ONE_IN, Confirmation};
use campaign::explain::kept_test::{self, KeptTest};
use campaign::explain::oracle::{Oracle, OracleAnswer};
use campaign::explain::rerun::RerunOptions;
use campaign::explain::seeds::{SeedSweep, is_measured};
use campaign::search::confirm::{Confirmed, Question, confirm};
use clap::Args;
use platform::output;
use report::exit_code::{Exit, Tally};
use report::words;
use runner::failure::{ANY, FaultEffects, Signature};
use runner::run::prepare::moved;
use runner::run::prepare::subject::Subject;
use runner::run::process::relative_paths;
use runner::scenario::{Identity, Scenario};
use runner::usage::{BadUsage, duration};
use runner::user_file;

/// Options of `confirm`.
#[derive(Debug, Args)]
pub struct ConfirmArgs {
    /// A finding of `hunt`, a result of `shrink`, the folder of a failed run, or the link of an
    /// accepted finding
    finding: PathBuf,
    /// Measure how often the finding fails on these programs, and write that into its file
    #[arg(long, conflicts_with = "runs")]
    measure: bool,
    /// Number of valid runs that confirm the fix [default: enough to leave a 1 % chance of missing the
    /// bug]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// Time limit
    #[arg(long, default_value = "1h", value_parser = duration, value_name = "TIME")]
    budget: Duration,
    /// Number of concurrent runs; 0 for one simulated run per core, or one real run per four cores
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    jobs: u16,
    /// Adapter file to use instead of the one that the finding names
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    out: PathBuf,
    #[command(flatten)]
    accepted: AcceptedFile,
}

/// Must be called while the process has one thread.
pub fn run(args: &ConfirmArgs) -> anyhow::Result<Tally> {
    let recorded = kept_test::adapter_file_of(&args.finding);
    let chosen = args.adapter.clone().or_else(|| moved::in_this_checkout(recorded.as_deref()?));
    let file = args.accepted.or_beside(chosen.as_deref().or(recorded.as_deref()));
    let accepted = file.read()?;
    let test = KeptTest::find(&args.finding, &accepted, &file)?;
    if args.measure
        && (test.entry.is_some() || test.origin.is_dir() || test.finding.failures.is_empty())
    {
        bail!(BadUsage(
            "--measure needs the file of a finding, as `hunt` and `shrink` write it".to_owned()
        ));
    }
    let spec = test.spec(chosen.as_deref())?;
    spec.adapter
        .iter()
        .for_each(|adapter_file| output::note(&format!("testing {}", adapter_file.display())));
    let subject = match Subject::resolve(&spec.system, spec.adapter.as_deref(), &args.out) {
        Ok(subject) => subject,
        // `git bisect` must skip a commit that lacks a program of the adapter file.
        Err(BadUsage(reason)) => {
            return Ok(end(
                &line("result", &format!("not confirmed: {reason}")),
                Tally::for_bisect(1),
            ));
        }
    };
    let mut wanted = test.finding.failures.clone();
    if wanted.is_empty() {
        wanted.push(Signature::any_of_check(ANY));
    }
    let oracle = Oracle {
        wanted,
        accepted: accepted.and_documented(&subject.adapter_file)?,
        faults: FaultEffects::Required,
    };
    let began = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
    let folder = &args.out.join("confirm").join(format!("{began}-{}", std::process::id()));
    let mut options = RerunOptions::default();
    options.jobs = args.jobs;
    let jobs = options.jobs_for(&spec);
    let deadline = Instant::now() + args.budget;
    let runs = ChildRuns::prepare()?;
    if args.measure {
        // The first seed was chosen because it fails.
        let seed = spec.seed.unwrap_or_default().wrapping_add(1);
        return measure(
            &runs,
            &SeedSweep { spec: spec.seed(seed), oracle: &oracle, folder, jobs, deadline },
            &test.origin,
        );
    }
    let question = Question {
        spec,
        subject,
        finding: &test.finding,
        oracle,
        folder,
        jobs,
        deadline,
        runs: args.runs,
    };
    let confirmed = confirm(&runs, &question)?;
    if confirmed.failed_runs.is_empty() {
        remove_folder(folder)?;
    }
    let mut tally = confirmed.account.tally();
    if runs.is_stopped() {
        tally.stop();
    }
    Ok(end(&summary(&test.finding.title, &confirmed), tally))
}

/// Measures the failure rate of a finding, and writes it into the finding's file. This does not confirm a fix.
fn measure(runs: &ChildRuns, seeds: &SeedSweep<'_>, file: &Path) -> anyhow::Result<Tally> {
    let repeated = seeds.repeat(runs, is_measured)?;
    let mut tally = Tally::for_bisect(1);
    if runs.is_stopped() {
        tally.stop();
    }
    let Some(failed) = repeated.failed_run else {
        return Ok(end(
            &line(
                "result",
                &format!("no failure rate measured: it failed in {} runs", repeated.rate),
            ),
            tally,
        ));
    };
    tally.add(Exit::Invalid);
    user_file::edit(file, || {
        let old = Scenario::read(file)?.finding.unwrap_or_default();
        let new = Identity { rate: Some(repeated.rate), ..old.clone() };
        let text = std::fs::read_to_string(file)?;
        user_file::update_table(&text, |root| root.get_mut("finding"), [&old, &new])
    })?;
    let rate = line("rate", &format!("{}, written to {}", repeated.rate, file.display()));
    Ok(end(&[line("result", "still there"), report_line(&failed), rate].concat(), tally))
}

fn end(text: &str, tally: Tally) -> Tally {
    relative_paths::print(&format!("{text}exit code {}\n", tally.exit_code()));
    tally
}

fn line(name: &str, value: &str) -> String {
    format!("{name:<11} {}\n", output::one_line(value))
}

fn report_line(run: &Path) -> String {
    line("report", &run.join("report.html").display().to_string())
}

fn summary(title: &str, Confirmed { account, failed_runs }: &Confirmed) -> String {
    let mut text = if title.is_empty() { String::new() } else { line("finding", title) };
    text += &line("result", &result(account));
    if !account.is_seen && account.passed_count() > 0 {
        let basis = match account.usable_rate() {
            Some(rate) => format!("assuming the measured failure rate of {rate} runs"),
            None => {
                format!(
                    "assuming that the bug shows in 1 run in {ASSUMED_ONE_IN}; that rate is \
                     assumed, not measured"
                )
            }
        };
        text += &line(
            "miss",
            &format!(
                "a chance of {:.1} %, {basis}",
                (account.chance_of_miss() * 1e3).ceil() / 10.0
            ),
        );
    }
    if let Some(reason) = &account.reason {
        text += &line(
            "not counted",
            &format!("{}, such as: {reason}", words::format_count(account.not_counted, "run")),
        );
    }
    for run in failed_runs {
        if let OracleAnswer::Other(failure) = &run.answer {
            text += &line("other", failure);
        }
        text += &report_line(&run.folder);
    }
    text
}

fn result(account: &Confirmation) -> String {
    let runs = words::format_count(account.passed_count(), "run");
    let not_seen = format!(
        "not seen in {runs}: {} of its scenario, {} of a search",
        account.scenario.passed, account.search.passed
    );
    let obstacle = if account.is_seen {
        return "still there".to_owned();
    } else if account.has_other_failure {
        "a run failed in a different way"
    } else if account.has_enough() {
        return not_seen;
    } else if account.needs_more_injection_points() && account.passed_count() > 0 {
        "the scenario's fault is no longer triggered, and some other injection points have not \
         been tried"
    } else {
        "too few runs were conclusive"
    };
    format!("not confirmed, because {obstacle}; {not_seen}")
}
