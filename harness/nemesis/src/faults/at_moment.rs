//! Faults that begin at an event in a simulation.
//!
//! They are variants of `kill`, `power-loss`, `partition` and `pause` that only steps have, such as
//! `all, after rename of n2: *.snap`. A run passes them to the tracer, and not to the injector, which
//! hears of each when it has begun.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use tracer::triggers::{Effect, Scope, Strike, Trigger};

use super::{KILL, PARTITION, PAUSE, POWER_LOSS};
use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{Fault, FaultKind};
use crate::plan::PlannedFault;
use crate::record::FaultRecord;

/// A kind of system call by which a node promises durability.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DurabilityCall {
    /// A sync of any kind, such as fsync(2), msync(2) or a write with O_DSYNC.
    Sync,
    /// A write to the connection of a client.
    Answer,
}

/// The kinds of fault that an event can trigger.
const EFFECTS: [(&FaultKind, Effect); 4] = [
    (&KILL, Effect::Kill),
    (&POWER_LOSS, Effect::PowerLoss),
    (&PARTITION, Effect::Cut),
    (&PAUSE, Effect::Pause),
];

/// A [`Trigger`] at a sync or an answer of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Whether all nodes crash, or only the node that makes the call.
    pub on_all: bool,
    /// Whether the crash follows the call, or comes before it.
    pub is_after: bool,
    /// The kind of call.
    pub milestone: DurabilityCall,
    /// The number of the call, counted from 1 since the fault began.
    pub number: u64,
    /// The node that makes the call.
    pub node: u16,
}

impl fmt::Display for Moment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = if self.on_all { "all" } else { "one" };
        let side = if self.is_after { "after" } else { "before" };
        let call = match self.milestone {
            DurabilityCall::Sync => "sync",
            DurabilityCall::Answer => "answer",
        };
        write!(formatter, "{nodes}, {side} {call} {} of n{}", self.number, self.node)
    }
}

impl FromStr for Moment {
    type Err = ();

    fn from_str(text: &str) -> Result<Moment, ()> {
        let words: Vec<&str> = text.split(' ').collect();
        let [nodes, side, call, number, "of", node] = words.as_slice() else { return Err(()) };
        let choice = |word: &str, [yes, no]: [&str; 2]| match word {
            _ if word == yes => Ok(true),
            _ if word == no => Ok(false),
            _ => Err(()),
        };
        let is_sync = choice(call, ["sync", "answer"])?;
        Ok(Moment {
            on_all: choice(nodes, ["all,", "one,"])?,
            is_after: choice(side, ["after", "before"])?,
            milestone: if is_sync { DurabilityCall::Sync } else { DurabilityCall::Answer },
            number: number.parse().map_err(drop)?,
            node: node.strip_prefix('n').and_then(|node| node.parse().ok()).ok_or(())?,
        })
    }
}

/// The kind of fault with this effect.
pub fn kind_of(effect: Effect) -> &'static FaultKind {
    EFFECTS[effect as usize].0
}

fn effect_of(kind: &FaultKind) -> Option<Effect> {
    EFFECTS.iter().find(|(known, _)| *known == kind).map(|(_, effect)| *effect)
}

/// Reads the variant of a fault that begins at an event, in a cluster of this size.
///
/// # Errors
/// Fails with the mistake, in words.
pub fn parse_trigger(kind: &FaultKind, variant: &str, nodes: u16) -> Result<Trigger, String> {
    let effect = effect_of(kind)
        .ok_or("only kill, power-loss, partition and pause can begin at an event")?;
    let trigger: Trigger = variant.parse()?;
    if let Some(node) = trigger.node.filter(|node| !(1..=nodes).contains(node)) {
        return Err(format!("the cluster has no node n{node}"));
    }
    if nodes == 1 && matches!(trigger.scope, Scope::Peer | Scope::Others) {
        return Err("the cluster has no other node".to_owned());
    }
    trigger.refusal_reason(effect).map_or(Ok(trigger), |reason| Err(reason.to_owned()))
}

/// The fault of a kind at the event that `variant` names; none if [`parse_trigger`] fails.
pub(crate) fn at_moment(kind: &FaultKind, variant: &str, nodes: u16) -> Option<Arc<dyn Fault>> {
    Some(Arc::new(AtEvent(parse_trigger(kind, variant, nodes).ok()?)))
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
    fn moments_are_read_as_they_are_written() {
        for text in ["all, after answer 17 of n2", "one, before sync 1 of n3"] {
            assert_eq!(
                text.parse::<Moment>().map(|moment| moment.to_string()).as_deref(),
                Ok(text)
            );
            let found = at_moment(&POWER_LOSS, text, 3).map(|fault| fault.variant());
            assert_eq!(found.as_deref(), Some(text));
        }
        for text in ["all", "one, after answer 0 of n1", "all, after answer 1 of n4", "all, now"] {
            assert!(at_moment(&KILL, text, 3).is_none(), "{text}");
        }
        assert!(at_moment(&super::super::WIPE, "all, after sync 1 of n1", 3).is_none());
        assert!(EFFECTS.iter().all(|(kind, effect)| kind_of(*effect) == *kind));
    }
}
