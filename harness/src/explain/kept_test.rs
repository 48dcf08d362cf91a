//! The scenario of a failed run as a test that a team keeps: short, and still of use after a repair.

use std::path::{Path, PathBuf};
use std::time::Duration;

use record::FaultRecord;
use report::recorded_run;
use report::results::DESCRIPTION;
use sealed::triggers::Trigger;

use super::sighting::Sighting;
use crate::run::RunSpec;
use crate::run::sealed_world::near;
use crate::scenario::{BegunStep, Identity, Scenario, ScenarioError, Step, triggered_at};
use crate::usage::BadUsage;

/// Options that a reader wants to see, also with their default values.
const ALWAYS_KEPT: [&str; 5] = ["nodes", "rate", "seed", "time-limit", "workload"];
/// Options whose value is a path.
const PATHS: [&str; 3] = ["adapter", "programs", "upgrade-to"];

/// The scenario of the run in this folder. It has only options that its system uses, and that differ
/// from their defaults.
pub(crate) fn scenario(run: &Path, finding: Option<Identity>) -> anyhow::Result<Scenario> {
    let info = recorded_run::info(run)?;
    let faults = recorded_run::faults(run)?;
    let recorded = RunSpec::from_run(run)?;
    let begun = begun_steps(&recorded, &faults);
    let at_events = begun.iter().filter(|begun| begun.step.is_at_event());
    let times = near::text(at_events.map(|begun| begun.time));
    let spec = recorded.steps(begun.into_iter().map(|begun| begun.step).collect());

    let mut scenario = spec.to_scenario(String::new());
    let defaults = RunSpec::default().search_path("").to_scenario(String::new()).options;
    // A file with these two and without `first-start` counts as one of an earlier release.
    let looks_earlier = spec.changed_options().contains(&"fabric");
    scenario.options.retain(|name, value| match name {
        "system" => spec.adapter.is_none(),
        crate::scenario::LIMIT => true,
        // They only decide which steps are drawn.
        "faults-at-once" | "interval" | "program" => false,
        "first-start" if looks_earlier => true,
        _ if info.ignores(&name.replace('-', "_")) => false,
        _ => ALWAYS_KEPT.contains(&name) || defaults.get(name) != value,
    });
    if !times.is_empty() {
        scenario.options.set("near", times);
    }
    scenario.finding = finding;
    Ok(scenario)
}

/// The file with the scenario of a finding, given that file, its page or its text.
pub(crate) fn file_of(finding: &Path) -> PathBuf {
    let is_page =
        finding.extension().is_some_and(|extension| extension == "html" || extension == "md");
    if is_page { finding.with_extension("toml") } else { finding.to_owned() }
}

/// Reads that file.
pub(crate) fn read(finding: &Path) -> Result<Scenario, BadUsage> {
    Scenario::read(&file_of(finding)).map_err(|error| match error {
        ScenarioError::Read { path, source } => BadUsage(format!(
            "read {}: {source}\nhint: a finding such as results/hunt/DATE/findings/1.toml, or the \
             folder of a failed run",
            path.display()
        )),
        other => BadUsage(other.to_string()),
    })
}

/// The identity of a run's violations, of which the first is the defect. Its needs are not known.
pub(crate) fn identity(run: &Path, sightings: &[Sighting]) -> Option<Identity> {
    let (first, further) = sightings.split_first()?;
    let further = further.iter().filter(|sighting| !sighting.stands_alone());
    Some(Identity {
        title: first.title.clone(),
        system: system_name(run)?,
        symptoms: vec![first.symptom.clone()],
        also: further.map(|sighting| sighting.symptom.clone()).collect(),
        ..Identity::default()
    })
}

/// The name that the system of a run has in its description.
pub(crate) fn system_name(run: &Path) -> Option<String> {
    let info = recorded_run::info(run).ok()?;
    Some(info.options[DESCRIPTION]["name"].as_str().unwrap_or(&info.system).to_owned())
}

/// Removes the user's environment: the search path goes, and paths below `project` begin there.
pub(crate) fn make_relative(scenario: &mut Scenario, project: &Path) {
    scenario.options.unset("search-path");
    for name in PATHS {
        let path = scenario.options.get(name).map(PathBuf::from);
        if let Some(below) = path.as_deref().and_then(|path| path.strip_prefix(project).ok()) {
            let shown = Path::new(if name == "adapter" { "" } else { "." }).join(below);
            scenario.options.set(name, shown.display().to_string());
        }
    }
}

/// Shortens the paths that are still absolute to their last name, for a text that others read.
pub(crate) fn hide_folders(scenario: &mut Scenario) {
    for name in PATHS {
        let path = scenario.options.get(name).map(PathBuf::from).filter(|path| path.is_absolute());
        if let Some(last) = path.as_deref().and_then(Path::file_name) {
            scenario.options.set(name, last.to_string_lossy().into_owned());
        }
    }
}

/// The steps of a run, without those whose event never came, as far as they changed nothing.
pub(super) fn begun_steps(spec: &RunSpec, faults: &[FaultRecord]) -> Vec<BegunStep> {
    // There a step has a part in the times and nodes of others.
    let keeps_all = spec.episodes || spec.steps.iter().any(Step::is_dependent);
    let begun = spec.steps.iter().enumerate().filter_map(|(position, step)| {
        let trigger = step.variant.as_deref().and_then(|variant| variant.parse::<Trigger>().ok());
        let time = triggered_at(&spec.steps, position, faults).map(Duration::from_nanos);
        let has_part = time.is_some() || trigger.is_none_or(|trigger| trigger.kind.is_of_socket());
        (has_part || keeps_all)
            .then(|| BegunStep { step: step.clone(), time: time.unwrap_or(step.at) })
    });
    begun.collect()
}
