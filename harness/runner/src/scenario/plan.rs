//! Converts the steps of a scenario to planned faults, and back.

use std::time::Duration;

use nemesis::fault::ClusterShape;
use nemesis::faults::{HOLD, PARTITION};
use nemesis::plan::PlannedFault;
use nemesis::spec::FaultSpec;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::step::{Step, StepSeed};

/// An invalid step.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The fault is not possible in this cluster.
    #[error("step {number}: {reason}")]
    Fault {
        /// Number of the step, from 1.
        number: usize,
        /// The mistake, and perhaps a hint.
        reason: String,
    },
    /// The first step names the node of a step before it.
    #[error(
        "the step `{0}`: `same` means the node of the previous step, but this is the first step"
    )]
    SameAsNone(String),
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
    check_first_step(steps)?;
    let mut faults = Vec::with_capacity(steps.len());
    let mut ended = 0;
    for (position, step) in steps.iter().enumerate() {
        let number = position + 1;
        // Drawn for each step, needed or not, so that a seed in one step does not affect another.
        let (own, drawn): (u64, u64) = (rng.random(), rng.random());
        let fault = step.fault.resolve_fault(setting.cluster, drawn);
        let fault = fault.map_err(|reason| StepError::Fault { number, reason })?;
        if step.length.is_zero() {
            return Err(StepError::Empty { number });
        }
        if !step.names_same() {
            ended +=
                steps[ended..position].iter().take_while(|other| other.end() <= step.at).count();
        }
        if steps[ended..position].iter().any(|other| heal_together(other, step)) {
            return Err(StepError::Overlap { number, fault: step.kind().to_owned() });
        }
        if step.end() > setting.time_limit {
            let needed = humantime::format_duration(step.end()).to_string();
            return Err(StepError::TooLate { number, needed });
        }
        let seed = step.seed.map_or(own, |seed| seed.0);
        faults.push(PlannedFault {
            start: step.at,
            stop: step.end(),
            kind: step.fault.kind,
            fault,
            seed,
        });
    }
    Ok(faults)
}

/// Refuses a list of steps that begins with `same`.
pub fn check_first_step(steps: &[Step]) -> Result<(), StepError> {
    let first = steps.first().filter(|step| step.names_same());
    first.map_or(Ok(()), |step| Err(StepError::SameAsNone(step.to_string())))
}

/// Whether two steps overlap so that the heal of one would end the other.
fn heal_together(earlier: &Step, later: &Step) -> bool {
    let has_fixed_time = |step: &Step| !step.is_at_event() && !step.names_same();
    let are_apart = || {
        let [own, others] = [earlier, later].map(|step| step.fault.named_nodes());
        !own.is_empty() && !others.is_empty() && own.iter().all(|node| !others.contains(node))
    };
    earlier.kind() == later.kind()
        && earlier.end() > later.at
        && ![HOLD, PARTITION].contains(later.fault.kind)
        && has_fixed_time(earlier)
        && has_fixed_time(later)
        && earlier.fault.storm().is_some() == later.fault.storm().is_some()
        && !are_apart()
}

/// Converts planned faults to steps that repeat them.
pub fn steps(plan: &[PlannedFault]) -> Vec<Step> {
    plan.iter()
        .map(|fault| Step {
            at: fault.start,
            length: fault.stop - fault.start,
            fault: FaultSpec::parse(fault.kind, Some(&fault.fault.variant()))
                .expect("a fault's own variant is valid"),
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
        check(&["3s for 1s: kill sideways".parse().unwrap()], "hint: one of ");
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
