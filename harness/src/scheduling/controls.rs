//! Chooses and runs the negative controls of a campaign. A control kills all nodes and deletes their
//! data, to show that the workload's client and checker can fail at all.

use std::time::Duration;

use platform::output;
use systems::Adapter;
use workloads::registry;
use workloads::workload::Workload;

use super::Driver;
use crate::evaluation::controls::{has_passed, title};
use crate::executor::controls::{self, Observed};
use crate::run::{RunSpec, combined};

/// The name of the folder with the logs of failed controls, in the campaign's folder.
const FOLDER: &str = "controls";
/// Maximum number of built-in workloads that get a control. Each control starts a cluster of its own.
const WORKLOADS_MAX: usize = 4;
/// The options that a control copies from the runs that it backs up. They select the system, where it
/// runs, and what its results mean.
const COPIED_OPTIONS: [&str; 14] = [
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

/// Runs that share their negative controls, because they have the same system, settings and `--world`.
pub(crate) struct ControlGroup<'a> {
    pub(crate) system: &'a Adapter,
    /// A label that tells this group from the campaign's other groups. Empty if there is only one group.
    pub(crate) setting: String,
    pub(crate) specs: Vec<RunSpec>,
    /// Whether the runs have disk faults. Only then must the nodes keep their data where those faults act.
    pub(crate) tests_disks: bool,
}

impl Driver<'_> {
    /// Runs the controls of each group, and warns at once if one fails. The results replace those of an
    /// earlier command, because the user may have repaired the adapter file since.
    pub(crate) fn run_controls(&mut self, groups: &[ControlGroup<'_>]) -> anyhow::Result<()> {
        if !groups.is_empty() && !self.has_disk_space() {
            return Ok(());
        }
        let (runs, root) = (self.runs, &self.recorder.root);
        let results = &mut self.recorder.campaign.journal.controls;
        results.clear();
        for group in
            groups.iter().filter(|group| !runs.is_stopped() && group.system.external.is_none())
        {
            let mut specs = Vec::new();
            for (workload, run) in workloads_to_control(group) {
                let plain =
                    RunSpec::default().workload(workload.name).faults("none").seed(1).out(root);
                let mut spec =
                    plain.rate(40.0).duration(Duration::from_secs(2)).keys(run.keys.min(3));
                for (name, value) in
                    COPIED_OPTIONS.iter().filter_map(|name| Some((name, run.text(name)?)))
                {
                    spec.set_from_text(name, &value)?;
                }
                specs.push(spec);
            }
            let folder = if results.is_empty() {
                FOLDER.to_owned()
            } else {
                format!("{FOLDER}-{}", results.len())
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
                results.push(control);
            }
        }
        Ok(())
    }
}

/// The workloads that need a control, each with one of its runs. Workloads that use the same client code
/// share one control: all built-in workloads over a built-in protocol, and those of one interface over
/// a user's client program.
fn workloads_to_control<'a>(group: &'a ControlGroup<'_>) -> Vec<(&'static Workload, &'a RunSpec)> {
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
    // The model of a custom workload is the user's own code, so the maximum never leaves its control out.
    let mut built_in = 0;
    chosen.retain(|(workload, _)| {
        built_in += usize::from(is_built_in(workload));
        built_in <= WORKLOADS_MAX || !is_built_in(workload)
    });
    chosen
}
