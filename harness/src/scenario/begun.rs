//! The steps of a run that began, with their times.

use std::time::Duration;

use record::FaultRecord;
use sealed::triggers::{Scope, Trigger};

use super::step::Step;
use super::triggered_at;

/// A step that had a part in a run.
#[derive(Debug, Clone)]
pub(crate) struct BegunStep {
    pub(crate) step: Step,
    /// The time at which its fault began, or else the one from which it waited.
    pub(crate) time: Duration,
}

impl BegunStep {
    /// Those of the steps whose faults were injected.
    pub(crate) fn all(steps: &[Step], faults: &[FaultRecord]) -> Vec<BegunStep> {
        let begun = steps.iter().enumerate().filter_map(|(position, step)| {
            let is_own = |fault: &&FaultRecord| {
                fault.kind == step.fault
                    && Duration::from_nanos(fault.planned_time) == step.at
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
    pub(crate) fn timed(&self) -> Step {
        let variant = self.step.variant.as_deref().unwrap_or_default();
        let variant = match variant.parse::<Trigger>() {
            Ok(trigger) => {
                let target = match trigger.scope {
                    Scope::All => "all",
                    Scope::Majority | Scope::Others => "majority",
                    _ => "one",
                };
                variant_for(&self.step.fault, target)
            }
            Err(_) if variant.starts_with("same") => variant.replacen("same", "one", 1),
            Err(_) => return Step { at: self.time, ..self.step.clone() },
        };
        Step { at: self.time, variant: Some(variant), seed: None, ..self.step.clone() }
    }
}

/// The variant of a kind that hits these nodes.
pub(crate) fn variant_for(kind: &str, target: &str) -> String {
    match (kind, target) {
        ("partition", "one" | "leader") => format!("{target}, both"),
        ("partition", _) => "halves, both".to_owned(),
        _ => target.to_owned(),
    }
}
