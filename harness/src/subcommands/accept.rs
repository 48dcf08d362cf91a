//! The subcommand `accept`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use platform::output;
use report::exit_code::Tally;
use report::recorded_run;

use crate::campaign::child_runs::ChildRuns;
use crate::campaign::file_tree::remove_folder;
use crate::campaign::folder::FolderLock;
use crate::explain::accepted::{AcceptedFile, Entry};
use crate::explain::isolate::{Baseline, Experiments, Limits, Specimen};
use crate::explain::seeds::{Seeds, is_measured};
use crate::explain::sighting::sightings;
use crate::explain::{Progress, kept_test, rerun};
use crate::run::RunSpec;
use crate::run::prepare::moved;
use crate::run::prepare::subject::Subject;
use crate::scenario::Scenario;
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
    /// Time limit for the runs that show what it needs, if that is not known yet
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
    let runs = ChildRuns::prepare()?;
    let deadline = Instant::now() + args.budget;
    let scenario = match args.finding.is_dir() {
        true => of_run(&runs, &args.finding, deadline)?,
        false => of_file(&runs, &args.finding, deadline)?,
    };
    let Some((finding, mut scenario)) =
        scenario.and_then(|mut scenario| Some((scenario.finding.take()?, scenario)))
    else {
        output::note("nothing is accepted: the runs have not shown what it needs");
        return Ok(Tally::planned(1));
    };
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

/// The scenario of a finding. If its needs are not known yet, it is run until it fails, for the
/// experiments.
fn of_file(runs: &ChildRuns, file: &Path, deadline: Instant) -> anyhow::Result<Option<Scenario>> {
    let scenario = kept_test::read(file)?;
    let Some(finding) = &scenario.finding else {
        let hint = "a file that `hunt` or `shrink` wrote, or the folder of a failed run";
        bail!(BadUsage(format!("{} names no finding\nhint: {hint}", file.display())));
    };
    // The system's own words identify a defect also without its needs.
    if finding.needs.is_some() || finding.symptoms.iter().all(|symptom| symptom.quoted) {
        return Ok(Some(scenario));
    }
    let spec = moved::followed_from(RunSpec::with_steps_of(&scenario)?, &scenario.options, file);
    let folder = file.with_extension(format!("{FOLDER}-{}", std::process::id()));
    let seeds = Seeds {
        spec,
        symptoms: &finding.symptoms,
        is_known: &|_| true,
        folder: &folder,
        jobs: 1,
        deadline,
        progress: Progress::Shown,
    };
    let repeated =
        seeds.repeat(runs, |repeated| repeated.rate.failed > 0 || is_measured(repeated.rate))?;
    let tested = repeated.failure.map(|failure| of_run(runs, &failure.folder, deadline));
    remove_folder(&folder)?;
    let mut tested = tested.transpose()?.flatten();
    if let Some(new) = tested.as_mut().and_then(|tested| tested.finding.as_mut()) {
        new.fixed_settings.clone_from(&finding.fixed_settings);
    }
    Ok(tested)
}

/// The scenario of a failed run, with the needs that experiments show. None if they did not end.
fn of_run(runs: &ChildRuns, run: &Path, deadline: Instant) -> anyhow::Result<Option<Scenario>> {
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
    let limits = Limits { jobs: 1, deadline };
    Experiments::make(&mut all, runs, &folder, limits)?;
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
