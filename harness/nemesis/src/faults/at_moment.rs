//! Faults that begin at an event in a simulation.
//!
//! They are variants of `kill`, `power-loss`, `partition` and `pause` that only steps have, such as
//! `all, after rename of n2: *.snap`. A run passes them to the tracer, and not to the injector, which
//! hears of each when it has begun.

use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use tracer::triggers::{Effect, Scope, Strike, Trigger};

use super::{KILL, PARTITION, PAUSE, POWER_LOSS};
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{Fault, FaultKind};
use crate::plan::PlannedFault;
use crate::record::FaultRecord;

/// The kinds of fault that an event can trigger.
const EFFECTS: [(&FaultKind, Effect); 4] = [
    (&KILL, Effect::Kill),
    (&POWER_LOSS, Effect::PowerLoss),
    (&PARTITION, Effect::Cut),
    (&PAUSE, Effect::Pause),
];

/// The kind of fault with this effect.
pub fn kind_of(effect: Effect) -> &'static FaultKind {
    EFFECTS[effect as usize].0
}

fn effect_of(kind: &FaultKind) -> Option<Effect> {
    EFFECTS.iter().find(|(known, _)| *known == kind).map(|(_, effect)| *effect)
}

/// The fault of a kind at an event, in a cluster of this size. The error describes what is wrong with the step.
pub(crate) fn at_moment(
    kind: &FaultKind,
    trigger: &Trigger,
    nodes: u16,
) -> Result<Arc<dyn Fault>, String> {
    let effect = effect_of(kind)
        .ok_or("only kill, power-loss, partition and pause can begin at an event")?;
    if let Some(node) = trigger.node.filter(|node| !(1..=nodes).contains(node)) {
        return Err(format!("the cluster has no node n{node}"));
    }
    if nodes == 1 && matches!(trigger.scope, Scope::Peer | Scope::Others) {
        return Err("the cluster has no other node".to_owned());
    }
    match trigger.refusal_reason(effect) {
        Some(reason) => Err(reason.to_owned()),
        None => Ok(Arc::new(AtEvent(trigger.clone()))),
    }
}

/// The event-triggered fault for the tracer. `None` unless the planned fault begins at an event.
pub fn event_triggered_fault(planned: &PlannedFault) -> Option<Strike> {
    Some(Strike {
        trigger: planned.fault.variant().parse().ok()?,
        effect: effect_of(planned.kind)?,
        from: planned.start,
        length: planned.stop - planned.start,
        seed: planned.seed,
    })
}

#[derive(Debug)]
struct AtEvent(Trigger);

impl Fault for AtEvent {
    fn variant(&self) -> String {
        self.0.to_string()
    }

    fn install(
        &self,
        _: &FaultContext<'_>,
        _: &mut ChaCha8Rng,
        _: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        Err(Skipped::new("this fault can begin only in a simulated run"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trigger_must_fit_its_kind_and_the_cluster() {
        let variant =
            |kind, text: &str| Some(at_moment(kind, &text.parse().ok()?, 3).ok()?.variant());
        let text = "one, before sync 1 of n3";
        assert_eq!(variant(&POWER_LOSS, text).as_deref(), Some(text));
        assert_eq!(variant(&super::super::WIPE, text), None);
        for text in ["one, after answer 0 of n1", "all, after answer 1 of n4"] {
            assert_eq!(variant(&KILL, text), None, "{text}");
        }
        assert!(EFFECTS.iter().all(|(kind, effect)| kind_of(*effect) == *kind));
    }
}
