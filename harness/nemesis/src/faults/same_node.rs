//! Faults of the node that the previous step has hit. They are variants of `kill`, `power-loss`, `partition` and
//! `pause` that only scenario steps use, such as `same, incoming`.

use std::sync::Arc;

use tracer::triggers::{Trigger, Whose};

use super::{KILL, PARTITION, PAUSE, POWER_LOSS, kill, partition, pause, power_loss};
use crate::fault::{ClusterShape, Fault, FaultKind};

/// Whether this variant of a step names the node of the step before, as its target or in its trigger.
pub fn names_same(variant: &str) -> bool {
    match variant.parse::<Trigger>() {
        Ok(trigger) => trigger.whose == Some(Whose::Same),
        Err(_) => variant.split(", ").next() == Some("same"),
    }
}

/// The timed fault of a kind with this variant; none unless it hits the node of the step before.
pub(crate) fn on_same_node(
    kind: &FaultKind,
    variant: &str,
    cluster: ClusterShape,
) -> Option<Arc<dyn Fault>> {
    let variants = match kind {
        _ if *kind == KILL => vec![kill::on_same_node()],
        _ if *kind == PAUSE => vec![pause::on_same_node()],
        _ if *kind == POWER_LOSS => power_loss::on_same_node(),
        _ if *kind == PARTITION => partition::on_same_node(cluster),
        _ => Vec::new(),
    };
    variants.into_iter().find(|fault| fault.variant() == variant)
}
