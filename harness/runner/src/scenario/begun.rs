//! The steps of a run that began, with their times.

use std::time::Duration;

use nemesis::sequence::postponement;
use record::FaultRecord;

use super::step::Step;
use super::triggered_at;

/// A step that had a part in a run.
#[derive(Debug, Clone)]
pub struct BegunStep {
    pub step: Step,
    /// The time at which its fault began, or else the one from which it waited.
    pub time: Duration,
}

impl BegunStep {
    /// Those of the steps whose faults were injected.
    pub fn all(steps: &[Step], faults: &[FaultRecord]) -> Vec<BegunStep> {
        let begun = steps.iter().enumerate().filter_map(|(position, step)| {
            let is_own = |fault: &&FaultRecord| {
                fault.kind == step.kind()
                    && Duration::from_nanos(fault.planned_time) == step.at + postponement(fault)
                    && fault.parameters.get(record::EVENT).is_none()
            };
            let time = match step.is_at_event() {
                true => triggered_at(steps, position, faults),
                false => faults.iter().find(is_own)?.installed_time,
            };
            Some(BegunStep { step: step.clone(), time: Duration::from_nanos(time?) })
        });
        begun.collect()
    }

    /// A step with the same kind of fault that waits neither for an event nor for another step.
    pub fn timed(&self) -> Step {
        let fault = self.step.fault.without_trigger();
        let seed = self.step.seed.filter(|_| fault == self.step.fault);
        Step { at: self.time, length: self.step.length, fault, seed }
    }
}

/// The time in the steps of a run that corresponds to a time of the run. They differ after an episode
/// was postponed.
pub fn time_in_steps(faults: &[FaultRecord], time: Duration) -> Duration {
    let due = |fault: &FaultRecord| Duration::from_nanos(fault.planned_time);
    let earlier = faults.iter().filter(|fault| due(fault) <= time);
    let delay = earlier.map(postponement).max().unwrap_or_default();
    let waiting = faults.iter().filter(|fault| postponement(fault) > delay);
    let just_before = |fault: &FaultRecord| {
        due(fault).saturating_sub(postponement(fault) + Duration::from_millis(1))
    };
    waiting.map(just_before).fold(time.saturating_sub(delay), Duration::min)
}
