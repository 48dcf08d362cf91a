//! The subcommand `accept`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use platform::output;
use report::exit_code::Tally;
use report::recorded_run;

use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::FolderLock;
use crate::explain::accepted::{AcceptedFile, Entry};
use crate::explain::isolate::{Baseline, Experiments, Limits, Specimen};
use crate::explain::sighting::sightings;
use crate::explain::{kept_test, rerun};
use crate::run::prepare::subject::Subject;
use crate::scenario::{Identity, Scenario};
use crate::usage::{BadUsage, duration};

/// The folder with the experiments, in that of the run.
const FOLDER: &str = "accept";

/// Options of `accept`.
#[derive(Debug, Args)]
pub(crate) struct AcceptArgs {
    /// A finding of `hunt`, such as results/hunt/DATE/findings/1.toml, or the folder of a failed run
    finding: PathBuf,
    /// Link to your issue about the defect
    #[arg(long, value_name = "LINK")]
    issue: String,
    /// Time limit for the runs that show what a failed run needs
    #[arg(long, default_value = "20m", value_parser = duration, value_name = "TIME")]
    budget: Duration,
    #[command(flatten)]
    file: AcceptedFile,
}

/// Must be called while the process has one thread.
pub(crate) fn run(args: &AcceptArgs) -> anyhow::Result<Tally> {
    if args.issue.trim().is_empty() {
        bail!(BadUsage(
            "--issue is empty\nhint: the link to your issue about the defect".to_owned()
        ));
    }
    if args.file.path().exists() {
        args.file.read()?;
    }
    let scenario = match args.finding.is_dir() {
        true => of_run(&args.finding, args.budget)?,
        false => Some(kept_test::read(&args.finding)?),
    };
    let Some(mut scenario) = scenario else {
        output::note("nothing is accepted: the runs that show what it needs have not ended");
        return Ok(Tally::planned(1));
    };
    let finding = scenario.finding.take().filter(is_identified).ok_or_else(|| {
        BadUsage(format!(
            "{} does not say which faults its defect needs\nhint: name the folder of its run instead",
            args.finding.display()
        ))
    })?;
    kept_test::make_relative(&mut scenario, &std::env::current_dir()?);
    scenario.about.clear();
    let entry = Entry { issue: args.issue.trim().to_owned(), finding, scenario };
    let mut text = format!("accepted    {}\n", entry.label());
    text.extend(entry.finding.needs.iter().map(|needs| format!("needs       {needs}\n")));
    let path = args.file.path().display();
    match args.file.add(entry)? {
        None => output::result(&format!("{text}file        {path}; check it in\n")),
        Some(issue) => {
            output::result(&format!("{path} has it already: {}\n", output::one_line(&issue)))
        }
    }
    Ok(Tally::done())
}

/// The system's own words identify a defect also without its needs.
fn is_identified(finding: &Identity) -> bool {
    finding.needs.is_some() || finding.symptoms.iter().all(|symptom| symptom.quoted)
}

/// The scenario of a failed run, with the needs that experiments show. None if they did not end.
fn of_run(run: &Path, budget: Duration) -> anyhow::Result<Option<Scenario>> {
    let seen = sightings(run, &recorded_run::results(run)?);
    let Some((first, mut identity)) = seen.first().zip(kept_test::identity(run, &seen)) else {
        bail!(BadUsage(format!("{} has no violation to accept", run.display())));
    };
    if first.is_spin() {
        return kept_test::scenario(run, Some(identity)).map(Some);
    }
    let spec = rerun::unchanged(run)?;
    let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), run)?;
    let specimen = Specimen::new(run, first, &Baseline::new(&subject.description))?;
    let mut all = [Experiments { specimen, known: Vec::new() }];
    let folder = run.join(FOLDER);
    let _lock = FolderLock::create(&folder)?;
    output::note("repeating the run without each of its faults and settings");
    let limits = Limits { jobs: 1, deadline: Instant::now() + budget };
    Experiments::make(&mut all, &ChildRuns::prepare()?, &folder, limits)?;
    let [experiments] = &all;
    let scenario = experiments.needs().map(|needs| {
        let smallest = experiments.specimen.smallest_run(&needs).unwrap_or(run);
        let again = recorded_run::results(smallest).map(|results| sightings(smallest, &results));
        if let Some(again) = again.ok().and_then(|again| again.into_iter().next()) {
            identity.title = again.title;
        }
        identity.needs = Some(needs);
        kept_test::scenario(smallest, Some(identity))
    });
    std::fs::remove_dir_all(&folder)?;
    scenario.transpose()
}
