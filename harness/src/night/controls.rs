//! The negative controls of a night: which runs get them, and what their results mean.

use std::path::Path;
use std::time::Duration;

use platform::output;
use report::words;
use serde::{Deserialize, Serialize};
use systems::Adapter;
use workloads::registry;
use workloads::workload::Workload;

use super::item::Item;
use super::untested::Untested;
use crate::executor::child_runs::ChildRuns;
use crate::executor::controls::{self, Control, Observed};
use crate::run::{RunSpec, combined};

/// The folder in a night with the logs of controls that failed.
const FOLDER: &str = "controls";
/// Most built-in workloads that get controls. Each needs a cluster of its own.
const WORKLOADS_MAX: usize = 4;
/// The options of a run that its control has too: the system, its place, and the meaning of its results.
const KEPT: [&str; 14] = [
    "system",
    "adapter",
    "settings",
    "programs",
    "search-path",
    "nodes",
    "world",
    "platform",
    "fabric",
    "read-mode",
    "judge-as",
    "property",
    "without-operations",
    "operation-timeout",
];

/// The controls of the latest command, or those of all shards.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Controls(pub(crate) Vec<Control>);

/// Runs of one system with the same settings in one world, which share their controls.
pub(crate) struct Controlled<'a> {
    pub(crate) system: &'a Adapter,
    /// Tells them from the other runs of the night; empty if there are none.
    pub(crate) setting: String,
    pub(crate) specs: Vec<RunSpec>,
    /// Whether it matters that disk faults reach the data of the nodes.
    pub(crate) tests_disks: bool,
}

impl Controls {
    /// Makes further controls for the night in `root`, and says at once if a control has failed.
    pub(crate) fn make(
        &mut self,
        runs: &ChildRuns,
        root: &Path,
        group: &Controlled<'_>,
    ) -> anyhow::Result<()> {
        if runs.is_stopped() || group.system.external.is_some() {
            return Ok(());
        }
        let mut specs = Vec::new();
        for (workload, run) in workloads(group) {
            let plain = RunSpec::default().workload(workload.name).faults("none").seed(1).out(root);
            let mut spec = plain.rate(40.0).duration(Duration::from_secs(2)).keys(run.keys.min(3));
            for (name, value) in KEPT.iter().filter_map(|name| Some((name, run.text(name)?))) {
                spec.set_from_text(name, &value)?;
            }
            specs.push(spec);
        }
        let folder = match self.0.len() {
            0 => FOLDER.to_owned(),
            earlier => format!("{FOLDER}-{earlier}"),
        };
        for mut control in controls::execute(runs, &specs, &root.join(folder))?
            .into_iter()
            .filter(|_| !runs.is_stopped())
        {
            if let Observed::Unnoticed { reason, is_about_disks: true, .. } = &control.observed
                && !group.tests_disks
            {
                control.observed = Observed::OutageOnly { reason: reason.clone() };
            }
            control.setting.clone_from(&group.setting);
            if !has_passed(&control) {
                output::note(&format!("warning: {}", title(&control)));
            }
            self.0.push(control);
        }
        Ok(())
    }

    pub(super) fn join(&mut self, other: Controls) {
        for control in other.0 {
            match self
                .0
                .iter_mut()
                .find(|it| it.workload == control.workload && it.setting == control.setting)
            {
                Some(known) if !has_passed(known) => {}
                Some(known) => *known = control,
                None => self.0.push(control),
            }
        }
    }

    /// An item for each control that has not passed. A control whose node crashed has none if a
    /// finding `has_crash`, because that item would blame the control for the same defect.
    pub(super) fn items(&self, untested: &Untested, has_crash: bool) -> impl Iterator<Item = Item> {
        let is_news = move |control: &&Control| match control.observed {
            Observed::NotMade { has_crashed: true, .. } => !has_crash,
            _ => !has_passed(control),
        };
        self.0.iter().filter(is_news).filter_map(|control| {
            let remedy =
                control.hint().unwrap_or("`doctor --adapter FILE` names the part that fails");
            untested.gap(&format!("control:{}", control.workload), title(control), remedy)
        })
    }

    /// Whether all `sometimes` assertions of a test command were false in a control, and in all runs.
    pub(super) fn has_idle(&self, command: &str, is_reached: impl Fn(&str) -> bool) -> bool {
        self.0.iter().any(|control| {
            let Observed::OfTemplate { idle, .. } = &control.observed else { return false };
            idle.get(command).is_some_and(|names| !names.iter().any(|name| is_reached(name)))
        })
    }

    /// The lines about the controls that have passed.
    pub(super) fn lines(&self) -> Vec<String> {
        let (templates, others): (Vec<_>, Vec<_>) = self
            .0
            .iter()
            .filter(|it| has_passed(it))
            .partition(|it| matches!(it.observed, Observed::OfTemplate { .. }));
        let names = Vec::from_iter(others.into_iter().map(name));
        let passed = (!names.is_empty()).then(|| format!("passed with {}", words::list(&names)));
        templates
            .iter()
            .map(|it| format!("{}: {}", name(it), it.sentence()))
            .chain(passed)
            .collect()
    }
}

fn has_passed(control: &Control) -> bool {
    !control.has_failed() && control.observed != Observed::Missing
}

fn name(Control { workload, setting, .. }: &Control) -> String {
    if setting.is_empty() { workload.clone() } else { format!("{workload} ({setting})") }
}

fn title(control: &Control) -> String {
    output::one_line(&format!("the control of {} was {}", name(control), control.sentence()))
}

/// The workloads whose code may be mistaken: the first one, those of the description, and for a
/// client program one of each interface.
fn workloads<'a>(group: &'a Controlled<'_>) -> Vec<(&'static Workload, &'a RunSpec)> {
    let offered = group.system.offered_workloads();
    let is_built_in = |workload: &Workload| registry::workload(workload.name).is_some();
    let mut chosen: Vec<(&Workload, &RunSpec)> = Vec::new();
    for spec in &group.specs {
        for &workload in combined::parts(&spec.workload)
            .filter_map(|name| offered.iter().find(|it| it.name == name))
        {
            let has_same_code = |(other, _): &(&Workload, _)| {
                other.name == workload.name
                    || is_built_in(other)
                        && is_built_in(workload)
                        && (group.system.protocol().is_some()
                            || other.interface == workload.interface)
            };
            if !chosen.iter().any(has_same_code) {
                chosen.push((workload, spec));
            }
        }
    }
    // The model of a custom workload is the user's own code, so no limit leaves its control out.
    let mut built_in = 0;
    chosen.retain(|(workload, _)| {
        built_in += usize::from(is_built_in(workload));
        built_in <= WORKLOADS_MAX || !is_built_in(workload)
    });
    chosen
}
