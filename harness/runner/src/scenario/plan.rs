//! Converts the steps of a scenario to planned faults, and back.

use std::sync::Arc;
use std::time::Duration;

use nemesis::fault::{ClusterShape, Fault, FaultKind, UnknownFault, fault_kind};
use nemesis::faults::{HOLD, PARTITION};
use nemesis::faults::{event_triggered_fault, names_same};
use nemesis::plan::PlannedFault;
use nemesis::spec::{FaultSpec, known_variants};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::step::{Step, StepSeed};

/// An invalid step.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The fault is unknown.
    #[error("step {number}: {source}")]
    Kind {
        /// Number of the step, from 1.
        number: usize,
        /// The error, with the known names.
        source: UnknownFault,
    },
    /// The fault has no such variant in a cluster of this size.
    #[error(
        "step {number}: {fault} has no variant {variant:?} in this cluster\n\
    hint: one of {known}"
    )]
    Variant {
        /// Number of the step, from 1.
        number: usize,
        /// The kind.
        fault: String,
        /// The requested variant.
        variant: String,
        /// The existing variants.
        known: String,
    },
    /// The duration of the fault is zero.
    #[error("step {number}: its duration is zero\nhint: set one, such as for = \"5s\"")]
    Empty {
        /// Number of the step, from 1.
        number: usize,
    },
    /// It overlaps with another fault of the same kind, and both would be healed together.
    #[error(
        "step {number}: {fault} begins before the previous one has ended\nhint: give it a later `at`"
    )]
    Overlap {
        /// Number of the step, from 1.
        number: usize,
        /// The kind.
        fault: String,
    },
    /// It ends after the run.
    #[error("step {number}: it ends after the run\nhint: use --time-limit {needed}")]
    TooLate {
        /// Number of the step, from 1.
        number: usize,
        /// A time limit that suffices.
        needed: String,
    },
}

/// The run for which the steps are planned.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// The cluster.
    pub cluster: ClusterShape,
    /// Length of the run.
    pub time_limit: Duration,
    /// Seed for steps without their own.
    pub seed: u64,
}

/// Plans the faults of these steps, which must be sorted by start time.
pub fn planned(steps: &[Step], setting: &Setting) -> Result<Vec<PlannedFault>, StepError> {
    let mut rng = ChaCha8Rng::seed_from_u64(setting.seed);
    let mut faults: Vec<PlannedFault> = Vec::with_capacity(steps.len());
    let mut ended = 0;
    for (number, step) in (1..).zip(steps) {
        // Drawn for each step, needed or not, so that a seed in one step does not affect another.
        let (own, drawn): (u64, u64) = (rng.random(), rng.random());
        let kind = fault_kind(&step.fault).map_err(|source| StepError::Kind { number, source })?;
        let overlaps = |other: &PlannedFault| {
            let has_fixed_time =
                || event_triggered_fault(other).is_none() && !names_same(&other.fault.variant());
            other.kind == kind
                && other.stop > step.at
                && has_fixed_time()
                && !are_apart(step, other)
        };
        if step.length.is_zero() {
            return Err(StepError::Empty { number });
        }
        let heals_alone = [HOLD, PARTITION].contains(kind);
        let may_overlap = heals_alone || step.is_at_event() || step.names_same();
        if !step.names_same() {
            ended += faults[ended..].iter().take_while(|other| other.stop <= step.at).count();
        }
        if !may_overlap && faults[ended..].iter().any(overlaps) {
            return Err(StepError::Overlap { number, fault: step.fault.clone() });
        }
        if step.end() > setting.time_limit {
            let needed = humantime::format_duration(step.end()).to_string();
            return Err(StepError::TooLate { number, needed });
        }
        faults.push(PlannedFault {
            start: step.at,
            stop: step.end(),
            kind,
            fault: variant(number, kind, step, setting.cluster, drawn)?,
            seed: step.seed.map_or(own, |seed| seed.0),
        });
    }
    Ok(faults)
}

fn variant(
    number: usize,
    kind: &'static FaultKind,
    step: &Step,
    cluster: ClusterShape,
    drawn: u64,
) -> Result<Arc<dyn Fault>, StepError> {
    let fault = step.spec().and_then(|spec| spec.resolve_fault(cluster, drawn)).ok();
    fault.filter(|_| number > 1 || !step.names_same()).ok_or_else(|| StepError::Variant {
        number,
        fault: step.fault.clone(),
        variant: step.variant.clone().unwrap_or_else(|| "any".to_owned()),
        known: known_variants(kind, cluster),
    })
}

/// Whether both steps name their nodes, and have none in common.
fn are_apart(step: &Step, other: &PlannedFault) -> bool {
    let nodes =
        |spec: Result<FaultSpec, String>| spec.map(|spec| spec.named_nodes()).unwrap_or_default();
    let own = nodes(step.spec());
    let others = nodes(FaultSpec::parse(other.kind, Some(&other.fault.variant())));
    !own.is_empty() && !others.is_empty() && own.iter().all(|node| !others.contains(node))
}

/// Converts planned faults to steps that repeat them.
pub fn steps(plan: &[PlannedFault]) -> Vec<Step> {
    plan.iter()
        .map(|fault| Step {
            at: fault.start,
            length: fault.stop - fault.start,
            fault: fault.kind.name.to_owned(),
            variant: Some(fault.fault.variant()),
            seed: Some(StepSeed(fault.seed)),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use nemesis::fault::FAULTS;
    use nemesis::plan::{PlanOptions, plan, plan_paced_faults};

    use super::*;
    use crate::scenario::file::tests::step;

    fn setting() -> Setting {
        Setting {
            cluster: ClusterShape { nodes: 5, keep_quorum: false },
            time_limit: Duration::from_secs(120),
            seed: 7,
        }
    }

    #[test]
    fn a_plan_comes_back_as_it_was_written() {
        let options = PlanOptions {
            kinds: FAULTS.to_vec(),
            interval: Duration::from_secs(9),
            time_limit: Duration::from_secs(120),
            nodes: 5,
            program: nemesis::plan::Program::Mix,
            at_once_max: 2,
            keep_quorum: false,
            seed: 7,
        };
        // A paced plan has the overlapping partitions of a contested election.
        for drawn in [plan(&options), plan_paced_faults(&options)] {
            let again = planned(&steps(&drawn), &setting()).unwrap();
            assert_eq!(format!("{again:?}"), format!("{drawn:?}"));
            assert!(drawn.len() > 10);
        }
    }

    #[test]
    fn what_cannot_be_run_is_said_with_the_step() {
        let check = |steps: &[Step], part: &str| {
            let error = planned(steps, &setting()).unwrap_err().to_string();
            assert!(error.starts_with("step ") && error.contains(part), "{error}");
        };
        let named = |variant: &str| Step { variant: Some(variant.to_owned()), ..step(3, "kill") };
        check(&[step(3, "earthquake")], "unknown fault");
        check(&[named("sideways")], "hint: one of ");
        check(&[step(3, "kill"), step(5, "kill")], "step 2: kill begins before");
        check(&[step(118, "kill")], "hint: use --time-limit 2m 2s");
        check(&[Step { length: Duration::ZERO, ..step(3, "kill") }], "duration is zero");
    }

    #[test]
    fn a_step_that_is_left_out_changes_no_other() {
        let open = |at| Step { seed: None, ..step(at, "pause") };
        let with_seeds = steps(&planned(&[open(3), open(13), open(23)], &setting()).unwrap());
        let left = planned(&with_seeds[1..], &setting()).unwrap();
        assert_eq!(steps(&left), with_seeds[1..]);
    }
}
