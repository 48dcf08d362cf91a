//! Weaker guarantees that still hold for objects that are not linearizable.

use history::Operation;

use super::meter::Meter;
use crate::Budget;
use crate::model::{Decision, Initial, ObjectModel, UnsuitableOperation};
use crate::process_order::sequential;
use crate::staleness::{Staleness, at_most, staleness};

/// Maximum number of objects, and of operations on each, for which weaker guarantees are computed.
const OBJECTS_MAX: usize = 4;
const OPERATIONS_MAX: usize = 2_000;

/// Maximum number of steps for each guarantee.
const STEPS_MAX: u64 = 20_000;

/// A clause for the end of the summary, such as `; still, each such key is sequentially
/// consistent, and every read is at most 120 ms stale`. None if no guarantee
/// is known to hold for all objects.
pub(super) fn weaker_guarantees<M: ObjectModel>(
    invalid: &[&[&Operation]],
    initial: &Initial,
    budget: &dyn Budget,
) -> Result<Option<String>, UnsuitableOperation> {
    let is_small = invalid.iter().all(|operations| operations.len() <= OPERATIONS_MAX);
    if !M::may_hold_less() || invalid.is_empty() || invalid.len() > OBJECTS_MAX || !is_small {
        return Ok(None);
    }
    let meter = Meter::new(budget);
    let mut is_sequential = true;
    let mut worst = Some(0);
    for operations in invalid {
        let (model, entries) = M::encode(operations, initial)?;
        is_sequential = is_sequential
            && meter.check_budget(0).is_ok()
            && matches!(
                sequential(&model, operations, &entries, &mut meter.with_step_limit(STEPS_MAX)),
                Ok(Decision::Order(_))
            );
        worst =
            worst.filter(|_| meter.check_budget(0).is_ok()).and_then(|worst: u64| match staleness(
                &model,
                operations,
                &entries,
                &mut meter.with_step_limit(STEPS_MAX),
            ) {
                Ok(Staleness::AtMost(time)) => Some(worst.max(time)),
                Ok(Staleness::Unbounded) | Err(_) => None,
            });
    }
    let mut clauses = Vec::new();
    if is_sequential {
        clauses.push("each such key is sequentially consistent".to_owned());
    }
    // A bound of 0 means that the times are not meaningful.
    if let Some(worst) = worst.filter(|worst| *worst > 0) {
        clauses.push(format!("every read is {}", at_most(worst)));
    }
    Ok((!clauses.is_empty()).then(|| format!("; still, {}", clauses.join(", and "))))
}
