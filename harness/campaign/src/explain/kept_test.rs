//! Turns a failed run into a regression test that a team can keep: a short scenario that is still
//! useful after the defect is fixed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nemesis::FaultClass;
use nemesis::sequence::postponement;
use record::{FaultOutcome, FaultRecord};
use runner::failure::Signature;
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::detection::evidence;
use runner::run::prepare::moved;
use runner::run::prepare::near;
use runner::run::spec::DEFAULT_SYSTEM;
use runner::run::story::Story;
use runner::scenario::{
    BegunStep, Identity, PATHS, Scenario, ScenarioError, Step, time_in_steps, triggered_at,
};
use runner::usage::BadUsage;

use crate::acceptance::EntrySignatures;
use crate::acceptance::{Accepted, AcceptedFile};
use crate::grouping;
use crate::stored::symptoms;

/// The options that a kept scenario lists even if they have their default values, for the reader's
/// sake.
const ALWAYS_KEPT: [&str; 5] = ["nodes", "rate", "seed", "time-limit", "workload"];

/// A regression test: a finding, and the scenario that reproduces it.
pub struct KeptTest {
    pub scenario: Scenario,
    /// The failures that the scenario is expected to show. Lists none if the scenario was written
    /// by hand.
    pub finding: Identity,
    /// The scenario file, file of accepted findings or run folder from which the test was read.
    pub origin: PathBuf,
    /// The position of the test's entry in the file of accepted findings, if the test comes from
    /// there.
    pub entry: Option<usize>,
}

impl KeptTest {
    /// Builds the test for a `group` of failures from `run`. The primary failure comes first in `group`.
    pub fn of_run(run: &Run, group: &[Signature]) -> anyhow::Result<KeptTest> {
        let evidence = evidence::of_finished(run)?;
        let lead = group.first().and_then(|lead| run.find(lead)).map(|it| Story::new(run, it));
        let scenario = scenario(run)?;
        let mut named = EntrySignatures::default();
        named.add(group);
        let mut had = evidence.had_before(group);
        // A fault that began after a crash or an outage is no condition of that failure.
        if let Some(story) = lead.as_ref().filter(|it| !it.failure.signature.is_wrong_data()) {
            had.faults.retain(|class| {
                story.faults.iter().any(|it| FaultClass::of(&it.kind) == Some(*class))
            });
        }
        let finding = Identity {
            title: lead.map(|story| story.title()).unwrap_or_default(),
            had: Some(had),
            system: evidence.conditions.system,
            idle_steps: idle_among(&scenario.steps, run)?,
            failures: named.failures,
            consequences: named.consequences,
            ..Identity::default()
        };
        Ok(KeptTest { scenario, finding, origin: run.folder().to_owned(), entry: None })
    }

    /// Loads the test that the user named on the command line. `given` is the issue link of an
    /// accepted entry, the file or page of a finding, or the folder of a failed run.
    pub fn find(
        given: &Path,
        accepted: &Accepted,
        file: &AcceptedFile,
    ) -> anyhow::Result<KeptTest> {
        let linked = accepted
            .entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| Path::new(&entry.issue) == given);
        let refused =
            |reason: &str| anyhow::Error::from(BadUsage(format!("{} {reason}", given.display())));
        match Vec::from_iter(linked)[..] {
            [] if given.is_dir() => {
                let run = Run::read(given)?;
                let group = grouping::first_group(&run, accepted)?
                    .ok_or_else(|| refused("has no violation"))?;
                KeptTest::of_run(&run, &group.signatures())
            }
            [] => Ok(KeptTest::of_scenario(read(given)?, file_of(given))),
            [(position, entry)] => {
                let scenario =
                    entry.kept_test().ok_or_else(|| refused("is an entry without a scenario"))?;
                Ok(KeptTest {
                    entry: Some(position),
                    ..KeptTest::of_scenario(scenario, file.path().to_owned())
                })
            }
            _ => Err(refused(
                "is the link of several accepted findings\nhint: add #1, #2 to tell them apart",
            )),
        }
    }

    fn of_scenario(mut scenario: Scenario, origin: PathBuf) -> KeptTest {
        let finding =
            symptoms::upgrade_symptoms(scenario.finding.take().unwrap_or_default(), &scenario);
        KeptTest { scenario, finding, origin, entry: None }
    }

    /// Returns the scenario, with the finding as its `[finding]` table.
    pub(crate) fn into_scenario(mut self) -> Scenario {
        self.scenario.finding = Some(self.finding);
        self.scenario
    }

    /// The options for running the test on the current binaries. If `description` is given, that
    /// adapter file replaces the recorded one.
    pub fn spec(&self, adapter_file: Option<&Path>) -> anyhow::Result<RunSpec> {
        let recorded = RunSpec::with_steps_of(&self.scenario)?;
        let spec = adapter_file
            .into_iter()
            .fold(recorded, |spec, given| spec.system(DEFAULT_SYSTEM).adapter(given));
        let mut spec = moved::followed_from(spec, &self.scenario.options, &self.origin);
        if let Some(adapter_file) =
            spec.adapter.as_mut().filter(|adapter_file| adapter_file.exists())
        {
            *adapter_file = std::path::absolute(&adapter_file)?;
        }
        spec.seed = spec.seed.or(Some(0));
        Ok(spec)
    }
}

/// The path of the adapter file that `given` uses, where `given` is a run folder or the file of a
/// finding.
pub fn adapter_file_of(given: &Path) -> Option<PathBuf> {
    let file = if given.is_dir() { given.join(runner::scenario::FILE) } else { file_of(given) };
    Scenario::read(&file).ok()?.options.get("adapter").map(PathBuf::from)
}

/// The numbers, from 1, of the steps whose fault had no confirmed effect in `run`.
pub(crate) fn idle_steps(run: &Run) -> anyhow::Result<BTreeSet<usize>> {
    idle_among(&run.spec()?.steps, run)
}

fn idle_among(steps: &[Step], run: &Run) -> anyhow::Result<BTreeSet<usize>> {
    let mut acted = run.injected_steps()?;
    acted.retain(|(_, fault)| fault.outcome == FaultOutcome::Installed);
    let idle = (1..).zip(steps).filter(|(_, step)| acted.iter().all(|(acted, _)| acted != step));
    Ok(idle.map(|(number, _)| number).collect())
}

/// Builds a short scenario for `run`. The scenario omits most options that the system ignores or that have their
/// default values.
fn scenario(run: &Run) -> anyhow::Result<Scenario> {
    let (info, recorded) = (&run.info, run.spec()?.clone());
    let begun = begun_steps(&recorded, &run.faults);
    let at_events = begun.iter().filter(|begun| begun.step.is_at_event());
    let times = near::text(at_events.map(|begun| begun.time));
    let spec = recorded.steps(begun.into_iter().map(|begun| begun.step).collect());

    let mut scenario = spec.to_scenario(String::new());
    let defaults = RunSpec::default().search_path("").to_scenario(String::new()).options;
    // A file that sets `fabric` but lacks `first-start` or `spares` would be taken for one of an
    // earlier release.
    let looks_earlier = spec.changed_options().contains(&"fabric");
    scenario.options.retain(|name, value| match name {
        "system" => spec.adapter.is_none(),
        runner::scenario::LIMIT => true,
        // These options only decide which steps are drawn, and the scenario lists its steps.
        "faults-at-once" | "interval" | "program" => false,
        "first-start" | "spares" if looks_earlier => true,
        _ if info.ignores(&name.replace('-', "_")) => false,
        _ => ALWAYS_KEPT.contains(&name) || defaults.get(name) != value,
    });
    if !times.is_empty() {
        scenario.options.set("near", times);
    }

    Ok(scenario)
}

/// The path of a finding's scenario (`.toml`), given that path or the path of the finding's `.html`
/// or `.md` page.
pub fn file_of(finding: &Path) -> PathBuf {
    let is_page =
        finding.extension().is_some_and(|extension| extension == "html" || extension == "md");
    if is_page { finding.with_extension("toml") } else { finding.to_owned() }
}

/// Reads the scenario of a finding, given a path that [`file_of`] accepts.
fn read(finding: &Path) -> Result<Scenario, BadUsage> {
    Scenario::read(&file_of(finding)).map_err(|error| match error {
        ScenarioError::Read { path, source } => BadUsage(format!(
            "cannot read {}: {source}\n\
             hint: give a finding such as results/hunt/DATE/findings/1.toml, or the folder of a \
             failed run",
            path.display()
        )),
        other => BadUsage(other.to_string()),
    })
}

/// Makes `scenario` independent of the user's machine: removes the search path, and makes paths
/// relative to `project` if they lie below it or in its git repository.
pub fn make_relative(scenario: &mut Scenario, project: &Path) {
    scenario.options.unset("search-path");
    let levels_up = project.ancestors().position(|it| it.join(".git").exists()).unwrap_or(0);
    for name in PATHS {
        let Some(path) = scenario.options.get(name).map(PathBuf::from) else { continue };
        let mut above = project.ancestors().take(levels_up + 1).enumerate();
        if let Some((up, below)) =
            above.find_map(|(up, it)| Some((up, path.strip_prefix(it).ok()?)))
        {
            let start =
                if up == 0 && name != "adapter" { ".".to_owned() } else { "../".repeat(up) };
            scenario.options.set(name, Path::new(&start).join(below).display().to_string());
        }
    }
}

/// The steps of `spec` that took part in the run, each with its start time. A step whose event
/// never came is dropped, unless other steps may depend on it. The times exclude the delays by
/// which the nemesis postponed steps.
pub(crate) fn begun_steps(spec: &RunSpec, faults: &[FaultRecord]) -> Vec<BegunStep> {
    // In such runs, even a step that never began influences the times and targets of other steps.
    let keeps_all = spec.episodes || spec.steps.iter().any(Step::is_dependent);
    // The last steps of a paced run never get a turn.
    let planned =
        |fault: &FaultRecord| Duration::from_nanos(fault.planned_time) - postponement(fault);
    let timed = faults.iter().filter(|fault| fault.parameters.get(record::EVENT).is_none());
    let last = timed.map(planned).max().filter(|_| spec.paced);
    let had_turn =
        |(_, step): &(usize, &Step)| step.is_at_event() || last.is_none_or(|last| step.at <= last);
    let begun = spec.steps.iter().enumerate().filter(had_turn).filter_map(|(position, step)| {
        let trigger = step.fault.trigger();
        let time = triggered_at(&spec.steps, position, faults)
            .map(Duration::from_nanos)
            .map(|time| time_in_steps(faults, time));
        let has_part = time.is_some() || trigger.is_none_or(|trigger| trigger.kind.is_of_socket());
        (has_part || keeps_all)
            .then(|| BegunStep { step: step.clone(), time: time.unwrap_or(step.at) })
    });
    begun.collect()
}
