//! The subcommand `accept`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::bail;
use campaign::acceptance::{Accepted, AcceptedFile, Entry, LeftOut};
use campaign::executor::child_runs::ChildRuns;
use campaign::executor::file_tree::remove_folder;
use campaign::executor::jobs::ends_by;
use campaign::executor::pool::{Pool, Request};
use campaign::explain::isolate::{ExperimentSpace, Isolation};
use campaign::explain::kept_test::{self, KeptTest};
use campaign::explain::oracle::Oracle;
use campaign::explain::rerun;
use campaign::explain::seeds::{SeedSweep, is_measured};
use campaign::grouping::{self, FailureGroup};
use clap::Args;
use platform::output;
use report::checklist;
use report::exit_code::Tally;
use runner::failure::{CRASH, Evidence, FaultEffects, FaultsAndSettings, RunConditions, Signature};
use runner::run::Run;
use runner::run::detection::evidence;
use runner::run::prepare::subject::Subject;
use runner::run::records::machine_paths::MachinePaths;
use runner::usage::{BadUsage, duration};

const OF_EARLIER_RUNS: [&str; 2] = [checklist::CONTROL, checklist::RATE_PROBE];

/// Options of `accept`.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// A finding of `hunt` or `suite`, such as results/hunt/DATE/findings/1.toml, a fault plan, the
    /// folder of a failed run, or the link of an entry to rewrite
    pub finding: PathBuf,

    /// Link to your issue about the defect; an entry with this link and the same failure is widened
    #[arg(long, value_name = "LINK")]
    pub issue: Option<String>,

    /// Leave the trigger of the defect out of searches: operation:NAME, workload:NAME, fault:NAME or
    /// setting:NAME=VALUE; may be repeated
    #[arg(long, value_name = "TRIGGER")]
    pub leave_out: Vec<LeftOut>,

    /// Time limit for the runs that isolate its trigger, if that is not known yet
    #[arg(long, default_value = "1m", value_parser = duration, value_name = "TIME")]
    budget: Duration,

    #[command(flatten)]
    pub file: AcceptedFile,
}

impl AcceptArgs {
    /// The link of the new entry: `--issue`, or else the link of the entry that it replaces.
    pub fn link<'a>(&'a self, replaced: Option<&'a str>) -> Result<&'a str, BadUsage> {
        let issue = self.issue.as_deref().or(replaced).map(str::trim).filter(|it| !it.is_empty());
        let hint = "hint: give the link to your issue about the defect";
        issue.ok_or_else(|| BadUsage(format!("--issue is empty or missing\n{hint}")))
    }
}

/// Executes the runs that one `accept` command needs.
struct AcceptRunner<'a> {
    runs: &'a ChildRuns,
    /// The folder for the runs, which is removed afterwards.
    folder: PathBuf,
    deadline: Instant,
    leave_out: &'a [LeftOut],
}

/// Must be called while the process has one thread.
pub fn run(args: &AcceptArgs) -> anyhow::Result<Tally> {
    let adapter_file = kept_test::adapter_file_of(&args.finding);
    let file = args.file.or_beside(adapter_file.as_deref());
    let read = || file.read().map(|accepted| accepted.for_adapter_file(adapter_file.as_deref()));
    let accepted = if file.path().exists() { read()? } else { Accepted::default() };
    let path = file.path().display();
    let given = KeptTest::find(&args.finding, &accepted, &file)?;
    let replaced = given.entry.map(|position| &accepted.entries[position]);
    let issue = args.link(replaced.map(|entry| entry.issue.as_str()))?;
    if given.finding.failures.is_empty() {
        let hint = "a file that `hunt` or `shrink` wrote, or the folder of a failed run";
        bail!(BadUsage(format!("{} names no finding\nhint: {hint}", args.finding.display())));
    }
    if let Some(check) =
        given.finding.failures.iter().find(|it| OF_EARLIER_RUNS.contains(&&*it.check))
    {
        bail!(BadUsage(format!(
            "the check `{}` only reports the failure of an earlier run\n\
             hint: accept the folder of that run, which the check's summary names",
            check.check
        )));
    }
    if let Some(earlier) =
        covering(&given, &accepted).filter(|_| replaced.is_none() && args.leave_out.is_empty())
    {
        output::result(&format!(
            "{path} already accepts this finding: {}\n",
            output::one_line(&earlier.issue)
        ));
        return Ok(Tally::single_success());
    }
    let mut paths = MachinePaths::of_command();
    let origin = given.origin.canonicalize()?;
    origin.ancestors().for_each(|folder| paths.join(MachinePaths::read(folder)));
    let spec = given.spec(None)?;
    paths.add_options(&spec.recorded());
    if let Some(file) = spec.adapter.as_deref().filter(|it| it.starts_with(systems::HIDDEN)) {
        Subject::from_file(file, &origin)?;
    }
    let runs = ChildRuns::prepare()?;
    // It is removed afterwards, so its name must be one that nobody else has chosen.
    let name = format!("accept-{:016x}", rand::random::<u64>());
    let folder = origin.with_file_name(name);
    let lab = AcceptRunner {
        runs: &runs,
        folder,
        deadline: Instant::now() + args.budget,
        leave_out: &args.leave_out,
    };
    let examined = lab.examine(given, &accepted).and_then(|mut test| {
        test.iter_mut().try_for_each(|test| lab.add_consequences(test))?;
        Ok(test)
    });
    remove_folder(&lab.folder)?;
    let Some(KeptTest { mut scenario, finding, .. }) = examined?.filter(|_| !runs.is_stopped())
    else {
        output::note(
            "nothing is accepted: the command was stopped, or the scenario did not fail again",
        );
        return Ok(Tally::planned(1));
    };
    kept_test::make_relative(&mut scenario, &std::env::current_dir()?);
    scenario.about.clear();
    let needs = finding.needs.clone();
    let mut entry =
        Entry::new(issue.to_owned(), finding, scenario).without_private_values(&paths)?;
    entry.leave_out = replaced
        .filter(|_| args.leave_out.is_empty())
        .map_or(&args.leave_out, |old| &old.leave_out)
        .clone();
    entry.check_silent_crash().map_err(BadUsage)?;
    needs.iter().try_for_each(|needs| entry.check_width(needs)).map_err(BadUsage)?;
    let entry = file.add(entry, replaced.map(|old| old.issue.as_str()))?;
    let mut text = lines(&entry, needs.map(|needs| needs.to_string()));
    if args.finding.is_dir() {
        let remaining =
            read()?.unaccepted_failures(&evidence::of_finished(&Run::read(&args.finding)?)?);
        text.extend(remaining.iter().map(|failure| format!("still fails {failure}\n")));
    }
    output::result(&format!("{text}file        {path}; commit it\n"));
    Ok(Tally::single_success())
}

/// An entry that suppresses the failures of this finding already.
fn covering<'a>(given: &KeptTest, accepted: &'a Accepted) -> Option<&'a Entry> {
    let finding = &given.finding;
    let run = Run::read(&given.origin)
        .ok()
        .and_then(|run| evidence::of_finished(&run).ok())
        .or_else(|| {
            let conditions = RunConditions {
                system: finding.system.clone(),
                had: finding.had.clone()?,
                ..RunConditions::default()
            };
            Some(Evidence {
                conditions,
                failures: [&finding.failures[..], &finding.consequences].concat(),
                ..Evidence::default()
            })
        })?;
    accepted
        .entry_for(run.failures.first()?, &run)
        .filter(|_| accepted.unaccepted_failures(&run).is_empty())
}

/// Describes an entry that was just written.
pub fn lines(entry: &Entry, needs: Option<String>) -> String {
    let mut text = format!("accepted    {}\n", entry.label());
    text += &format!("needs       {}\n", needs.as_deref().unwrap_or("not isolated"));
    text.extend(entry.failures.iter().map(|failure| format!("matches     {failure}\n")));
    text.extend(entry.consequences.iter().map(|failure| format!("and also    {failure}\n")));
    text += &format!("in runs     that had {}\n", entry.required_faults_and_settings())
        .replace("that had no fault", "with any faults");
    for faults in entry.or_faults.iter().cloned() {
        text += &format!(
            "or in runs  that had {}\n",
            FaultsAndSettings { faults, ..entry.required_faults_and_settings() }
        );
    }
    text.extend(
        entry
            .too_wide_warning()
            .map(|sentence| format!("warning     {}\n", output::one_line(&sentence))),
    );
    text.extend(
        entry.not_tested().map(|sentence| format!("searches    {}\n", output::one_line(&sentence))),
    );
    text
}

impl AcceptRunner<'_> {
    /// The finding with the faults and settings that it needs, if experiments can isolate them. `None` if too little is
    /// known about it.
    fn examine(&self, given: KeptTest, accepted: &Accepted) -> anyhow::Result<Option<KeptTest>> {
        if given.origin.is_dir() {
            let run = Run::read(&given.origin)?;
            let group = grouping::first_group(&run, accepted)?;
            return group.map(|group| self.isolate(&run, &group, accepted)).transpose();
        }
        // Only the files of this release have `had`, and exact failures.
        let is_exact = given.finding.had.is_some() && given.entry.is_none();
        let cannot_be_varied = !given.finding.failures.iter().all(Signature::allows_experiments);
        if is_exact
            && (cannot_be_varied || given.finding.needs.is_some() && self.leave_out.is_empty())
        {
            return Ok(Some(given));
        }
        output::note("running the scenario until it fails");
        let oracle = Oracle::new(given.finding.failures.clone(), FaultEffects::Required);
        let seeds = SeedSweep {
            spec: given.spec(None)?,
            oracle: &oracle,
            folder: &self.folder,
            jobs: 1,
            deadline: self.deadline,
        };
        let Some(run) =
            seeds.repeat(self.runs, |rate| rate.failed > 0 || is_measured(rate))?.failed_run
        else {
            return Ok(is_exact.then_some(given));
        };
        // Failures that the finding does not name belong to other defects.
        let run = Run::read(&run)?;
        let mut failures = run.failures().to_vec();
        let named = Oracle::new(
            [&given.finding.failures[..], &given.finding.consequences].concat(),
            FaultEffects::Required,
        );
        failures.retain(|failure| named.is_same(&failure.signature));
        let group = grouping::group_failures(failures)
            .into_iter()
            .find(|group| group.signatures().iter().any(|seen| oracle.is_same(seen)));
        let Some(mut tested) =
            group.map(|group| self.isolate(&run, &group, accepted)).transpose()?
        else {
            return Ok(None);
        };
        if is_exact {
            tested.finding.failures = given.finding.failures;
            tested.finding.consequences = given.finding.consequences;
        }
        Ok(Some(tested))
    }

    /// Adds the failed recovery that follows from a crash, by executing a run that goes on after the crash. A search
    /// ends a run at its crash, but once the crash is accepted, runs go on.
    fn add_consequences(&self, test: &mut KeptTest) -> anyhow::Result<()> {
        let finding = &test.finding;
        if finding.failures.iter().any(|it| it.check != CRASH) || !finding.consequences.is_empty() {
            return Ok(());
        }
        let spec = test.spec(None)?.stop_at_crash(false);
        let request = Request::of_steps(&spec, &self.folder.join("whole"))?;
        let run = Pool::new(self.runs, 1).one((), request)?.and_then(|run| run.recorded);
        let finding = &mut test.finding;
        for failure in run.iter().flat_map(Run::failures) {
            let is_own =
                |cause: &Signature| finding.failures.iter().any(|it| it.matches_failure(cause));
            if failure.signature.check != CRASH && failure.caused_by.iter().any(is_own) {
                finding.consequences.push(failure.signature.clone());
            }
        }
        Ok(())
    }

    /// Runs the experiments on a failed run, and returns the smallest run that has failed.
    fn isolate(
        &self,
        run: &Run,
        group: &FailureGroup,
        accepted: &Accepted,
    ) -> anyhow::Result<KeptTest> {
        let evidence = evidence::of_finished(run)?;
        let is_new = accepted.entry_for(&group.lead.signature, &evidence).is_none();
        let others = if is_new { accepted } else { &Accepted::default() };
        let conditions = evidence.conditions;
        if let Some(absent) = self.leave_out.iter().find(|part| !part.is_in(&conditions)) {
            bail!(BadUsage(format!(
                "--leave-out: the failed run did not have {}",
                absent.describe()
            )));
        }
        let spec = rerun::read_original_spec(run.folder())?;
        let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), run.folder())?;
        let mut specimen =
            Isolation::new(run, &group.lead, &ExperimentSpace::new(&subject.adapter_file))?;
        output::note("repeating the run without each of its faults, and with other settings");

        for number in (1_u32..).take_while(|_| group.lead.signature.allows_experiments()) {
            let Err(wanted) = specimen.trigger() else { break };
            let spec = specimen.spec(&wanted);
            if !ends_by(&spec, spec.is_simulated(), self.deadline) {
                break;
            }
            let request =
                Request::of_steps(&spec, &self.folder.join(format!("experiment-{number}")))?;
            let Some(made) = Pool::new(self.runs, 1).one((), request)? else { break };
            if !specimen.record(wanted, &made.evidence(), made.folder.as_deref(), others) {
                made.remove();
            }
        }
        let smaller = specimen.smallest_run().map(Run::read).transpose()?;
        let mut tested = KeptTest::of_run(smaller.as_ref().unwrap_or(run), &group.signatures())?;
        if let Ok(Some(trigger)) = specimen.trigger() {
            tested.finding.needs = Some(trigger.needs);
            tested.finding.fixed_settings = trigger.untested;
        }
        Ok(tested)
    }
}
