//! The subcommand `confirm`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use campaign::acceptance::AcceptedFile;
use campaign::evaluation::Waivers;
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
use runner::failure::{ANY, FaultEffects, Signature, is_limit};
use runner::run::World;
use runner::run::prepare::moved;
use runner::run::prepare::subject::Subject;
use runner::run::process::relative_paths;
use runner::run::records::own_files;
use runner::scenario::{Identity, Rate, Scenario};
use runner::usage::{BadUsage, duration};
use runner::user_file;

/// Number of valid simulated runs after which `--measure` turns to the real runs of a finding.
const SIMULATED_TRIES: u32 = 10;

/// Options of `confirm`.
#[derive(Debug, Args)]
pub struct ConfirmArgs {
    /// A finding of `hunt` or `suite`, a result of `shrink`, a fault plan, the folder of a failed
    /// run, or the link of an accepted finding
    pub finding: PathBuf,
    /// Measure how often the finding fails on these programs, and write that into its file
    #[arg(long, conflicts_with = "runs")]
    pub measure: bool,
    /// Number of valid runs that confirm the fix [default: enough to leave a 1 % chance of missing the
    /// bug]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: Option<u32>,
    /// Time limit
    #[arg(long, default_value = "1h", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Number of concurrent runs; 0 for one simulated run per core, or one real run per four cores
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    pub jobs: u16,
    /// Adapter file to use instead of the one that the finding names
    #[arg(long, value_name = "FILE")]
    pub adapter: Option<PathBuf>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    #[command(flatten)]
    pub accepted: AcceptedFile,
    #[command(flatten)]
    pub waivers: Waivers,
}

/// Must be called while the process has one thread.
pub fn run(args: &ConfirmArgs) -> anyhow::Result<Tally> {
    let recorded = kept_test::adapter_file_of(&args.finding);
    let chosen = args.adapter.clone().or_else(|| moved::in_this_checkout(recorded.as_deref()?));
    let file = args.accepted.or_beside(chosen.as_deref().or(recorded.as_deref()));
    let accepted = file.read()?;
    let test = KeptTest::find(&args.finding, &accepted, &file)?;
    if args.adapter.is_none() {
        moved::check_system(&test.spec(chosen.as_deref())?, &test.finding.system)?;
    }
    let is_measurable =
        test.entry.is_none() && !test.origin.is_dir() && !test.finding.failures.is_empty();
    if args.measure && !is_measurable {
        bail!(BadUsage(
            "--measure needs the file of a finding, as `hunt` and `shrink` write it".to_owned()
        ));
    }
    let mut spec = test.spec(chosen.as_deref())?;
    let Identity { failures, consequences, .. } = &test.finding;
    let is_about_limit = failures.iter().any(|it| is_limit(&it.check));
    if !is_about_limit && !failures.is_empty() {
        // A correct system may miss the limits of the scenario with other faults or more nodes.
        spec.limits.clear();
    }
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
    let mut wanted = failures.clone();
    if wanted.is_empty() {
        wanted.push(Signature::any_of_check(ANY));
    }
    let oracle = Oracle {
        wanted,
        consequences: consequences.clone(),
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
        let mut spec = spec.seed(seed);
        let sweep = |spec| {
            let jobs = options.jobs_for(&spec);
            SeedSweep { spec, oracle: &oracle, folder, jobs, deadline }
        };
        // Virtual time says nothing about a limit that real time has missed.
        if !spec.is_simulated() && !is_about_limit {
            output::note("trying simulated runs first, because they are faster");
            let simulated = spec.clone().world(World::Sealed);
            let is_enough = |rate: Rate| rate.failed > 0 || rate.runs >= SIMULATED_TRIES;
            if sweep(simulated.clone()).repeat(&runs, is_enough).is_ok_and(|it| it.rate.failed > 0)
            {
                spec = simulated;
            }
            remove_folder(folder)?;
        }
        return measure(&runs, &sweep(spec), &test.origin);
    }
    if is_measurable && !is_about_limit && test.finding.rate.is_none() && args.runs.is_none() {
        output::note(
            "hint: `confirm --measure` on the build with the bug measures how often it fails, \
             so that fewer runs confirm a fix",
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
        waived: args.waivers.names().collect(),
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
    own_files::edit(file, || {
        let scenario = Scenario::read(file)?;
        let old = scenario.finding.unwrap_or_default();
        let new = Identity { rate: Some(repeated.rate), ..old.clone() };
        // UTF-8 keeps its line ends, so that the rate is the only change of the file.
        let mut text = std::fs::read_to_string(file).or_else(|_| systems::read_text(file))?;
        if seeds.spec.is_simulated() && scenario.options.get("world").is_none_or(|it| it == "real")
        {
            let mut options = scenario.options.clone();
            options.set("world", "simulated");
            let tables = [&scenario.options, &options];
            text = user_file::update_table(&text, |root| root.get_mut("options"), tables)?;
        }
        user_file::update_table(&text, |root| root.get_mut("finding"), [&old, &new])
    })?;
    let rate = line("rate", &format!("{}, written to {}", repeated.rate, file.display()));
    Ok(end(&[line("result", "still there"), report_line(&failed), rate].concat(), tally))
}

/// Prints the result and the exit code.
pub fn end(text: &str, tally: Tally) -> Tally {
    relative_paths::print(&format!("{text}exit code {}\n", tally.exit_code()));
    tally
}

/// One line of the result.
pub fn line(name: &str, value: &str) -> String {
    format!("{name:<11} {}\n", output::one_line(value))
}

fn report_line(run: &Path) -> String {
    line("report", &run.join("report.html").display().to_string())
}

/// The lines about the result of the runs.
pub fn summary(title: &str, Confirmed { account, failed_runs }: &Confirmed) -> String {
    let mut text = if title.is_empty() { String::new() } else { line("finding", title) };
    text += &line("result", &result(account));
    if !account.is_seen
        && account.doubt.is_none()
        && !account.is_exact
        && account.passed_count() > 0
    {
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
    let not_seen = match (account.scenario.passed, account.search.passed) {
        (_, 0) => format!("not seen in {runs}"),
        (own, other) => format!("not seen in {runs}: {own} of its scenario, {other} of a search"),
    };
    let obstacle = if account.is_seen {
        return "still there".to_owned();
    } else if account.has_other_failure {
        "a run failed in a different way"
    } else if let Some(doubt) = &account.doubt {
        doubt
    } else if account.has_enough() {
        return not_seen;
    } else if account.needs_more_injection_points() && account.passed_count() > 0 {
        "the scenario's fault is no longer triggered, and some other injection points have not \
         been tried"
    } else {
        "too few runs were conclusive, or fitted into the budget"
    };
    format!("not confirmed, because {obstacle}; {not_seen}")
}
