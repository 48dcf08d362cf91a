//! The subcommand `confirm`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use platform::output;
use report::exit_code::{Exit, Tally};
use report::{recorded_run, words};

use crate::campaign::child_runs::ChildRuns;
use crate::explain::accepted::{Accepted, AcceptedFile};
use crate::explain::rerun::RerunOptions;
use crate::explain::seeds::{Repeated, Seeds, is_measured, runs_needed};
use crate::explain::sighting::sightings;
use crate::explain::{Progress, kept_test};
use crate::run::RunSpec;
use crate::run::prepare::moved;
use crate::scenario::{Identity, Rate, Scenario, Symptom};
use crate::usage::{BadUsage, duration};

/// The rate of a finding that has no measured one.
const ASSUMED: Rate = Rate { failed: 50, runs: 1_000 };

/// Options of `confirm`.
#[derive(Debug, Args)]
pub(crate) struct ConfirmArgs {
    /// A finding of `hunt`, a result of `shrink`, the folder of a failed run, or the link of an
    /// accepted finding
    finding: PathBuf,
    /// Measure how often it fails on these programs, and write that into its file
    #[arg(long, conflicts_with = "runs")]
    measure: bool,
    /// Number of valid runs that are enough [default: as many as its rate needs]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// Time limit
    #[arg(long, default_value = "1h", value_parser = duration, value_name = "TIME")]
    budget: Duration,
    /// Number of concurrent runs; 0 for one sealed run on each core, or one real run on four
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    jobs: u16,
    /// Description of the system, instead of the one that the finding names
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    out: PathBuf,
    #[command(flatten)]
    accepted: AcceptedFile,
}

/// The finding that is tested.
struct Tested {
    scenario: Scenario,
    /// The file or folder that it comes from.
    origin: PathBuf,
    /// Whether that file is the scenario alone, so that a rate can be written there.
    is_own_file: bool,
}

/// Must be called while the process has one thread.
pub(crate) fn run(args: &ConfirmArgs) -> anyhow::Result<Tally> {
    let accepted = args.accepted.read()?;
    let Tested { mut scenario, origin, is_own_file } = find(args, &accepted)?;
    if args.measure && (!is_own_file || scenario.finding.is_none()) {
        bail!(BadUsage(
            "--measure needs the file of a finding, as `hunt` and `shrink` write it".to_owned()
        ));
    }
    let mut spec = spec(args, &scenario, &origin)?;
    let finding = scenario.finding.clone().unwrap_or_default();
    let needed = args.runs.unwrap_or_else(|| runs_needed(finding.rate.unwrap_or(ASSUMED)));
    if args.measure {
        // The first seed was chosen because it fails.
        spec.seed = spec.seed.map(|seed| seed.wrapping_add(1));
    } else {
        let enough = words::counted(needed, "valid run");
        output::note(&format!("this ends at the first failure, or after {enough}"));
    }
    let is_known = |symptom: &Symptom| {
        let mut others = accepted.entries.iter().map(|entry| &entry.finding);
        others.any(|other| other.system == finding.system && other.covers(symptom))
    };
    let began = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
    let folder = args.out.join("confirm").join(format!("{began}-{}", std::process::id()));
    let mut options = RerunOptions::default();
    options.jobs = args.jobs;
    let seeds = Seeds {
        jobs: options.jobs_for(&spec),
        spec,
        symptoms: &finding.symptoms,
        is_known: &is_known,
        folder: &folder,
        deadline: Instant::now() + args.budget,
        progress: Progress::Shown,
    };
    let runs = ChildRuns::prepare()?;
    let repeated = seeds.repeat(&runs, |repeated| match args.measure {
        true => is_measured(repeated.rate),
        false => repeated.rate.failed > 0 || repeated.rate.runs >= needed,
    })?;
    // It stays if it has a run with a violation.
    let _ = std::fs::remove_dir(&folder);

    let mut tally = tally(&repeated, needed);
    if runs.is_stopped() {
        tally.stop();
    }
    let mut text = summary(&finding, &repeated, needed, tally.exit());
    if args.measure && repeated.rate.failed > 0 {
        scenario.finding = Some(Identity { rate: Some(repeated.rate), ..finding });
        scenario.write(&origin)?;
        text += &format!("rate        {}, written to {}\n", repeated.rate, origin.display());
    }
    output::result(&format!("{text}exit code {}\n", tally.exit_code()));
    Ok(tally)
}

fn find(args: &ConfirmArgs, accepted: &Accepted) -> anyhow::Result<Tested> {
    let given = &args.finding;
    let mut linked = accepted.entries.iter().filter(|entry| Path::new(&entry.issue) == given);
    if let Some(entry) = linked.next() {
        if linked.next().is_some() {
            let reason =
                "several accepted findings have this link\nhint: add #1, #2 to tell them apart";
            bail!(BadUsage(reason.to_owned()));
        }
        let mut scenario = entry.scenario.clone();
        scenario.finding = Some(entry.finding.clone());
        return Ok(Tested {
            scenario,
            origin: args.accepted.path().to_owned(),
            is_own_file: false,
        });
    }
    if !given.is_dir() {
        let origin = kept_test::file_of(given);
        return Ok(Tested { scenario: kept_test::read(given)?, origin, is_own_file: true });
    }
    let seen = sightings(given, &recorded_run::results(given)?);
    let Some(identity) = kept_test::identity(given, &seen) else {
        bail!(BadUsage(format!("{} has no violation to confirm", given.display())));
    };
    let scenario = kept_test::scenario(given, Some(identity))?;
    Ok(Tested { scenario, origin: given.clone(), is_own_file: false })
}

/// The run on the programs as they are now.
fn spec(args: &ConfirmArgs, scenario: &Scenario, origin: &Path) -> anyhow::Result<RunSpec> {
    let mut spec = RunSpec::with_steps_of(scenario)?;
    if let Some(given) = &args.adapter {
        spec = spec.system(crate::run::prepare::subject::DEFAULT_SYSTEM).adapter(given);
    }
    let mut spec = moved::followed_from(spec, &scenario.options, origin);
    if let Some(description) = spec.adapter.as_mut().filter(|description| description.exists()) {
        *description = std::path::absolute(&description)?;
        output::note(&format!("testing {}", description.display()));
    }
    spec.seed = spec.seed.or(Some(0));
    Ok(spec)
}

/// A run with another violation says that these programs are no good ones either.
fn tally(repeated: &Repeated, needed: u32) -> Tally {
    let mut tally = Tally::for_bisect(needed.into());
    tally.add_many(Exit::Invalid, repeated.rate.failed.into());
    tally.add_many(Exit::Valid, (repeated.rate.runs - repeated.rate.failed).into());
    tally.add_gaps(repeated.other.iter().count());
    tally
}

fn summary(finding: &Identity, repeated: &Repeated, needed: u32, exit: Exit) -> String {
    let before = match finding.rate {
        Some(Rate { failed: 0, runs }) => format!("it was rarer than 1 in {runs}"),
        Some(Rate { failed, runs }) => {
            format!("it was 1 in {:.0}", f64::from(runs) / f64::from(failed))
        }
        None => {
            format!("no rate was measured, so 1 in {} is assumed", ASSUMED.runs / ASSUMED.failed)
        }
    };
    let verdict = match exit {
        Exit::Valid => "repaired".to_owned(),
        Exit::Invalid => "still there".to_owned(),
        _ if repeated.rate.runs >= needed => {
            "not confirmed, because of another violation".to_owned()
        }
        _ => format!("not confirmed, {} needed", words::counted(needed, "valid run")),
    };
    let mut text = String::new();
    let mut line =
        |name: &str, value: &str| text += &format!("{name:<11} {}\n", output::one_line(value));
    if !finding.title.is_empty() {
        line("finding", &finding.title);
    }
    line("result", &format!("{verdict}: {}; {before}", repeated.rate));
    if repeated.struck_near > 0 {
        let runs = words::counted(repeated.struck_near, "run");
        line("faults", &format!("in {runs} an event never came, and its fault struck near it"));
    }
    if let Some(reason) = &repeated.reason {
        line(
            "not counted",
            &format!("{}, such as: {reason}", words::counted(repeated.undecided, "run")),
        );
    }
    for (name, example) in [("failure", &repeated.failure), ("other", &repeated.other)] {
        if let Some(example) = example {
            line(name, &example.title);
            line("report", &example.folder.join("report.html").display().to_string());
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::seeds::Example;

    #[test]
    fn only_enough_valid_runs_are_good_and_only_the_finding_is_bad() {
        let with = |failed, runs| Repeated { rate: Rate { failed, runs }, ..Repeated::default() };
        let code = |repeated: &Repeated| tally(repeated, 30).exit_code();
        assert_eq!(
            [with(0, 30), with(1, 4), with(0, 29), with(0, 0)].each_ref().map(code),
            [0, 1, 125, 125]
        );
        let other = Some(Example { title: "Crash".to_owned(), folder: PathBuf::new() });
        assert_eq!(code(&Repeated { other, ..with(0, 30) }), 125);
        let mut stopped = tally(&with(0, 29), 30);
        stopped.stop();
        assert_eq!(stopped.exit_code(), 130);

        let finding = Identity { rate: Some(Rate { failed: 5, runs: 35 }), ..Identity::default() };
        let text = summary(&finding, &with(0, 30), 30, Exit::Valid);
        assert_eq!(text, "result      repaired: 0 of 30; it was 1 in 7\n");
    }
}
