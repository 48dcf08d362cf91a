//! The parts of a finding's page that come from its smallest run.

use record::NodeId;
use report::recorded_run::RecordedRun;
use report::results::{Results, RunInfo};
use report::{disk_losses, words};
use runner::failure::Failure;
use runner::run::records::recorded_images;
use runner::run::story::{Narrative, Story};
use runner::run::{Run, combined};
use runner::scenario::Scenario;
use systems::start_script;
use workloads::registry;

use super::clues::FailureContext;
use super::{PageFact, kept_test};
use crate::evaluation::Evaluation;
use crate::grouping::Finding;
use crate::outcome::UsualLines;

/// The options of a run that change the system under test or its promise, and are therefore listed on the page.
const SETTINGS: [&str; 8] =
    ["settings", "snapshot-entries", "read-mode", "judge-as", "property", "fsync", "shards", "bug"];

pub(super) struct ShownRun<'a> {
    pub recorded: &'a RecordedRun,
    pub results: &'a Results,
    pub failure: &'a Failure,
    pub story: Story<'a>,
    pub steps: Narrative,
    pub clues: FailureContext,
    /// Each node with the shell script that starts it. Runs of earlier releases have none.
    pub start_scripts: Vec<(String, String)>,
    pub scenario: Scenario,
    /// Whether the system could not keep up with the load even without faults.
    pub is_overloaded: bool,
}

impl<'a> ShownRun<'a> {
    /// `None` if `run` has lost its history or the failure of `finding`.
    pub(super) fn new(
        run: &'a Run,
        finding: &Finding,
        evaluation: &Evaluation,
        usual: &UsualLines,
    ) -> Option<ShownRun<'a>> {
        let (recorded, results) = (run.recorded().ok()?, run.results.as_ref()?);
        let wanted = &finding.smallest.primary().signature;
        let failure =
            run.find(wanted).or_else(|| run.find(&finding.signature().in_any_workload()))?;
        let story = Story::new(run, failure);
        let mut scenario = kept_test(run, finding, evaluation)?;
        scenario.about = finding.title();
        let stack = failure.stack().or(finding.explanation.stack.as_ref());
        let script = |node: NodeId| {
            let path = run.folder().join("nodes").join(node.to_string()).join(start_script::FILE);
            Some((node.to_string(), std::fs::read_to_string(path).ok()?))
        };
        Some(ShownRun {
            recorded,
            results,
            failure,
            steps: story.narrative(recorded),
            clues: FailureContext::new(&story, recorded, stack, usual),
            story,
            start_scripts: (1..=run.info.nodes).map(NodeId).filter_map(script).collect(),
            scenario,
            is_overloaded: run.metrics.as_ref().is_some_and(|metrics| metrics.is_overloaded()),
        })
    }

    /// What the clients do, and which requests of the system that means.
    pub(super) fn requests(&self) -> Vec<String> {
        let info = &self.recorded.info;
        let workloads = combined::workload_names(&info.workload).flat_map(registry::workload);
        let purposes = workloads.filter(|it| !it.about.is_empty()).map(|workload| {
            let about = workload.about.split(" Finds ").next().unwrap_or_default();
            format!("The workload `{}`: {about}", workload.name)
        });
        purposes.chain(info.options.system.requests.iter().cloned()).collect()
    }

    pub(super) fn facts(&self, needs_posix: bool) -> Vec<PageFact> {
        let RecordedRun { info, faults, .. } = self.recorded;
        let fact = |name, value| PageFact { name, value };
        let rate = info.options.rate.unwrap_or_default();
        let mut facts = vec![fact("System", version(info))];
        let images = recorded_images::of_run(info);
        facts.extend(images.map(|(source, digest)| fact("Image", format!("{source}, {digest}"))));
        facts.push(fact("Settings", settings(info)));
        facts.push(fact("Workload", format!("{}, {rate} operations a second", info.workload)));
        let model = match needs_posix {
            true => {
                Some("needs the disk model posix: the same scenario passed under ext4".to_owned())
            }
            false => disk_losses::describe_disk_model(faults),
        };
        facts.extend(model.map(|model| fact("Disks", format!("It {model}."))));
        let zero = Some(self.recorded.facts.describe_time_zero()).filter(|it| !it.is_empty());
        facts.extend(zero.map(|zero| fact("Times", zero)));
        facts
    }

    /// What the verifier says about the counterexample. `None` unless the failure has one in the history.
    pub(super) fn verification(&self) -> Option<&'static str> {
        let is_of_history =
            self.failure.signature.workload.is_some() && !self.failure.operations().is_empty();
        is_of_history.then(|| report::html::verification(self.failure.is_verified()))
    }

    /// The scenario as the page prints it. Another machine finds the programs on its own PATH.
    pub(super) fn scenario_text(&self) -> String {
        let mut scenario = Scenario::clone(&self.scenario);
        scenario.options.unset("search-path");
        scenario.text()
    }
}

/// The name and version of the system. In an upgrade test, either version may have the defect.
pub(super) fn version(info: &RunInfo) -> String {
    let upgrade = if info.options.has_upgrade { " or its upgrade" } else { "" };
    info.system_with_version() + upgrade
}

fn settings(info: &RunInfo) -> String {
    let option = |name: &&str| {
        let stored = name.replace('-', "_");
        let value = Some(&info.options.all()[&stored])
            // Zero stands for the default of the system.
            .filter(|value| !value.is_null() && **value != 0 && !info.ignores(&stored))?;
        Some(format!("{name} {}", value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
    };
    let services = info.services_text().map(|services| format!(" ({services})"));
    let nodes = words::format_count(u64::from(info.nodes), "node") + &services.unwrap_or_default();
    let all =
        [nodes].into_iter().chain(SETTINGS.iter().filter_map(option)).chain(info.setup.clone());
    all.collect::<Vec<_>>().join("; ")
}
