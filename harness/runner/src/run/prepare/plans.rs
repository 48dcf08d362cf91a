//! Plans the faults of a run: those of its steps, or drawn ones.

use std::time::Duration;

use nemesis::fault::{ClusterShape, FaultKind, fault_kind};
use nemesis::plan::{MARGIN, PlanOptions, PlannedFault, Program, plan, plan_paced_faults};
use nemesis::spec::FaultSpec;
use systems::seed::stream_seed;

use crate::run::RunSpec;
use crate::run::spec::Ending;
use crate::scenario::{self, Setting, Step};
use crate::usage::BadUsage;

/// The interval of a run that has none and cannot use adaptive timing. Below: the shortest interval.
const INTERVAL: Duration = Duration::from_secs(9);
const INTERVAL_MIN: Duration = Duration::from_secs(2);

/// Plans the faults of these steps, which must be sorted by their times.
pub(super) fn written_plan(
    steps: &[Step],
    spec: &RunSpec,
    seed: u64,
) -> Result<Vec<PlannedFault>, BadUsage> {
    let needs_tracer = |step: &&Step| step.is_at_event() || step.fault.storm().is_some();
    if let Some(step) = steps.iter().find(needs_tracer).filter(|_| !spec.is_simulated()) {
        return Err(BadUsage(format!(
            "the fault `{}` depends on events of the nodes, which works only in simulation\n\
             hint: add --world simulated",
            step.fault
        )));
    }
    let cluster = ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum };
    let setting = Setting { cluster, time_limit: spec.time_limit, seed: stream_seed(seed, "plan") };
    scenario::planned(steps, &setting).map_err(|error| BadUsage(error.to_string()))
}

/// Whether the options allow adaptive timing, in which the system's reactions decide the times of faults. Other runs
/// have their own rules for these times.
pub(super) fn allows_pace(spec: &RunSpec) -> bool {
    spec.interval.is_zero()
        && spec.program != Program::Swarm
        && spec.steps.is_empty()
        && spec.ending == Ending::None
        && !(spec.episodes || spec.await_recovery || spec.bursts)
}

/// The interval that fits into a run; zero if none does.
pub(super) fn default_interval(spec: &RunSpec) -> Duration {
    let interval = INTERVAL.min(spec.time_limit.saturating_sub(MARGIN));
    if interval < INTERVAL_MIN { Duration::ZERO } else { interval }
}

/// Gives the drawn faults of each kind the variants that `--faults` names for that kind, in turn.
pub(super) fn with_named_variants(
    plan: Vec<PlannedFault>,
    spec: &RunSpec,
    seed: u64,
) -> Result<Vec<PlannedFault>, BadUsage> {
    let named = nemesis::fault::split_faults(&spec.faults);
    if named.iter().all(|(_, variant)| variant.is_none()) {
        return Ok(plan);
    }
    let cluster = ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum };
    let mut steps = scenario::steps(&plan);
    for kind in named.iter().flat_map(|(name, _)| fault_kind(name)) {
        let variants =
            named.iter().filter(|(name, _)| *name == kind.name).map(|(_, variant)| variant);
        let parse = |variant: &String| {
            let fault = FaultSpec::parse(kind, Some(variant));
            let fault = fault.and_then(|it| it.resolve_fault(cluster, 0).map(|_| it));
            fault.map_err(|reason| BadUsage(format!("--faults {} {variant}: {reason}", kind.name)))
        };
        let faults = variants.map(|variant| variant.as_ref().map(parse).transpose());
        let faults = faults.collect::<Result<Vec<_>, _>>()?;
        let own = steps.iter_mut().filter(|step| step.fault.kind == kind);
        for (step, fault) in own.zip(faults.iter().cycle()) {
            fault.iter().for_each(|fault| step.fault.clone_from(fault));
        }
    }
    let first = steps.iter().position(|step| !step.names_same()).unwrap_or(0);
    written_plan(&steps[first..], spec, seed)
}

/// Draws the faults of a run.
pub fn drawn_plan(
    faults: &[&'static FaultKind],
    spec: &RunSpec,
    seed: u64,
) -> Result<Vec<PlannedFault>, BadUsage> {
    let mut options = plan_options(faults, spec, seed);
    if options.interval.is_zero() && !allows_pace(spec) {
        options.interval = default_interval(spec);
    }
    if faults.is_empty() || options.interval.is_zero() {
        return Ok(plan_paced_faults(&options));
    }
    if options.interval < INTERVAL_MIN {
        return Err(BadUsage(
            "--interval must be at least 2s, so that a fault can act and heal\nhint: leave --interval out"
                .to_owned(),
        ));
    }
    if spec.time_limit < options.interval + MARGIN {
        return Err(BadUsage(format!(
            "--time-limit {} leaves no time for a fault at --interval {}\n\
             hint: use a longer time limit, a shorter --interval or none, or --faults none",
            humantime::format_duration(spec.time_limit),
            humantime::format_duration(spec.interval)
        )));
    }
    Ok(plan(&options))
}

pub(super) fn plan_options(
    faults: &[&'static FaultKind],
    spec: &RunSpec,
    seed: u64,
) -> PlanOptions {
    PlanOptions {
        kinds: faults.to_vec(),
        interval: spec.interval,
        time_limit: spec.time_limit,
        nodes: spec.nodes,
        keep_quorum: spec.keep_quorum,
        program: spec.program,
        at_once_max: spec.faults_at_once,
        seed: stream_seed(seed, "plan"),
    }
}
