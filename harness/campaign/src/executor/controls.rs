//! Chooses and starts negative controls: short runs without faults that end by breaking their cluster, to
//! show that the test would notice. `run/phases/control` has that last phase.

use std::path::Path;
use std::time::Duration;

use nemesis::fault::{FaultKind, Requirement, parse_faults};
use runner::run::phases::control::Observed;
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::spec::{Breakage, SpareClients};
use runner::run::{RunSpec, combined};
use runner::scenario::Scenario;
use runner::usage::BadUsage;
use serde::{Deserialize, Serialize};
use systems::Adapter;
use workloads::workload::Workload;

use super::child_runs::ChildRuns;
use super::pool::{ChildRun, Pool, Request};

/// Maximum number of runs for one control. By chance, a run's operations may leave the data in its initial state.
const ATTEMPTS_MAX: u64 = 3;
/// Time after which a control run is killed, in addition to the time for its recoveries and its services.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of built-in workloads that get a control. Each control starts a cluster of its own.
const WORKLOADS_MAX: usize = 4;
/// Number of lines of stderr that are quoted for a control without a result.
const STDERR_LINES: usize = 4;
/// The options that a control or a rate probe copies from the runs that it prepares. They select the
/// system, where it runs, and what its results mean.
pub(super) const SYSTEM_OPTIONS: [&str; 16] = [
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
    "recovery-limit",
    "check-budget",
];

/// The result of the negative control of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control {
    pub workload: String,
    /// A label for the system, settings and execution mode, if the campaign tests several
    /// combinations.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub setting: String,
    pub observed: Observed,
}

/// The kinds of fault that a run asks for. The run itself reports wrong names.
pub(crate) fn faults_of(spec: &RunSpec) -> Vec<&'static FaultKind> {
    let scenario = spec.scenario.as_deref().and_then(|path| Scenario::read(path).ok());
    let drawn = parse_faults(&spec.faults).ok().filter(|_| spec.scenario.is_none());
    let ending = runner::run::prepare::resolved::ending(spec).ok().flatten();
    let steps = scenario.iter().flat_map(|it| &it.steps).chain(&spec.steps).chain(&ending);
    drawn.into_iter().flatten().chain(steps.map(|step| step.fault.kind)).collect()
}

/// Whether this kind of fault needs the nodes to keep their data in their data folders.
pub(crate) fn tests_disks(kind: &FaultKind) -> bool {
    kind.requirements.contains(&Requirement::Disk) || *kind == nemesis::faults::WIPE
}

/// The controls for these `runs` of `system`. Workloads that use the same client code share one control:
/// all built-in workloads over a built-in protocol, and those of one interface over a client program.
pub fn plan(
    system: &Adapter,
    runs: &[RunSpec],
    tests_disks: bool,
) -> Result<Vec<RunSpec>, BadUsage> {
    let offered = system.offered_workloads();
    let mut chosen: Vec<(&Workload, &RunSpec)> = Vec::new();
    for run in runs {
        let parts = combined::workload_names(&run.workload);
        for &workload in parts.filter_map(|name| offered.iter().find(|it| it.name == name)) {
            let has_same_code = |(other, _): &(&Workload, _)| {
                other.name == workload.name
                    || other.is_built_in()
                        && workload.is_built_in()
                        && (system.protocol().is_some() || other.interface == workload.interface)
            };
            // The model of a custom workload is the user's own code, so it always gets its control.
            let built_in = chosen.iter().filter(|(other, _)| other.is_built_in()).count();
            let has_room = built_in < WORKLOADS_MAX || !workload.is_built_in();
            if has_room && !chosen.iter().any(has_same_code) {
                chosen.push((workload, run));
            }
        }
    }
    chosen.into_iter().map(|(workload, run)| of_workload(workload, run, tests_disks)).collect()
}

/// The control of `workload` on the system of `run`.
pub fn of_workload(
    workload: &Workload,
    run: &RunSpec,
    tests_disks: bool,
) -> Result<RunSpec, BadUsage> {
    // Only the loss of data shows that a custom model checks anything.
    let loses_data = tests_disks || !workload.is_built_in();
    let spec = RunSpec::default().workload(workload.name).faults("none").seed(1);
    let spec = spec.control(if loses_data { Breakage::Loss } else { Breakage::Outage });
    let spec = spec.rate(40.0).duration(Duration::from_secs(1)).spares(SpareClients::None);
    spec.keys(run.keys.min(3)).with_options_from(run, &SYSTEM_OPTIONS)
}

/// Retries the control `spec` with further seeds while it fails. `make` executes one run, and also returns whether to
/// stop, for example because the run has a failure that another seed would only repeat.
pub fn with_attempts(
    spec: &RunSpec,
    mut make: impl FnMut(RunSpec) -> anyhow::Result<(Observed, bool)>,
) -> anyhow::Result<Observed> {
    let mut seed = 1;
    loop {
        let (observed, is_last) = make(spec.clone().seed(seed))?;
        if is_last || !observed.has_failed() || seed == ATTEMPTS_MAX {
            return Ok(observed);
        }
        seed += 1;
    }
}

/// Executes the short run `spec` in the folder `out`. `None` if the user has already stopped the command.
/// A run that is killed before its checks is checked here.
pub fn execute(runs: &ChildRuns, spec: &RunSpec, out: &Path) -> anyhow::Result<Option<ChildRun>> {
    let of_services = ResolvedRun::resolve(spec.clone()).map(|run| run.time_of_services());
    let limit = TIMEOUT + spec.recovery_limit * 4 + of_services.unwrap_or_default();
    let mut run = Pool::new(runs, 1).one_within((), Request::new(spec.clone(), out), limit)?;
    if let Some(run) = run.as_mut().filter(|run| run.results().is_none()) {
        super::jobs::complete_files(run, true)?;
    }
    Ok(run)
}

impl ChildRun {
    /// The result of this run as a negative control.
    pub fn control_result(&self) -> Observed {
        self.folder.as_deref().and_then(Observed::of_run).unwrap_or_else(|| {
            let summary = self.results().map(|results| results.summary.clone());
            Observed::NotMade { reason: summary.unwrap_or_else(|| self.stderr_tail(STDERR_LINES)) }
        })
    }
}
