//! Plans the faults of a run: those of its steps, or drawn ones.

use nemesis::fault::{ClusterShape, FaultKind, fault_kind};
use nemesis::faults::trigger;
use nemesis::plan::{PlanOptions, PlannedFault, plan};
use systems::seed::stream;

use crate::run::{RunSpec, World};
use crate::scenario::{self, Setting, Step};
use crate::usage::BadUsage;

pub(super) fn check_first_step(steps: &[Step]) -> Result<(), BadUsage> {
    match steps.first().filter(|step| step.names_same()) {
        Some(step) => Err(BadUsage(format!(
            "the step `{step}`: `same` is the node of the step before, and this is the first one"
        ))),
        None => Ok(()),
    }
}

/// Plans the faults of these steps, which must be sorted by their times.
pub(super) fn written_plan(
    steps: &[Step],
    spec: &RunSpec,
    seed: u64,
) -> Result<Vec<PlannedFault>, BadUsage> {
    check_first_step(steps)?;
    for step in steps.iter().filter(|step| step.is_at_event()) {
        let variant = step.variant.as_deref().unwrap_or_default();
        if spec.world != World::Sealed {
            return Err(BadUsage(format!(
                "the variant {variant:?} names an exact moment, which only a sealed world knows\n\
                 hint: --world sealed"
            )));
        }
        if let Ok(Err(reason)) =
            fault_kind(&step.fault).map(|kind| trigger(kind, variant, spec.nodes))
        {
            return Err(BadUsage(format!(
                "the step `{step}`: {reason}\nhint: see docs/reference/faults.md#faults-at-events"
            )));
        }
    }
    let cluster = ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum };
    // The error of `planned` has no place for the reason.
    for (number, step) in (1..).zip(steps) {
        step.spec()
            .and_then(|fault| fault.fault(cluster, 0))
            .map_err(|reason| BadUsage(format!("step {number}: {reason}")))?;
    }
    let setting = Setting { cluster, time_limit: spec.time_limit, seed: stream(seed, "plan") };
    scenario::planned(steps, &setting).map_err(|error| BadUsage(error.to_string()))
}

/// Draws the faults of a run.
pub(crate) fn drawn_plan(
    faults: &[&'static FaultKind],
    spec: &RunSpec,
    seed: u64,
) -> Result<Vec<PlannedFault>, BadUsage> {
    if !faults.is_empty() && spec.interval.as_secs_f64() < 2.0 {
        return Err(BadUsage(
            "--interval must be at least 2s, so that a fault can act and heal\nhint: --interval 9s"
                .to_owned(),
        ));
    }
    if !faults.is_empty() && spec.time_limit < spec.interval + nemesis::plan::MARGIN {
        return Err(BadUsage(format!(
            "--time-limit {} leaves no room for a fault at --interval {}\n\
             hint: a longer time limit, a shorter --interval, or --faults none",
            humantime::format_duration(spec.time_limit),
            humantime::format_duration(spec.interval)
        )));
    }
    Ok(plan(&plan_options(faults, spec, seed)))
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
        seed: stream(seed, "plan"),
    }
}
