//! A client has one open operation, so with few clients operations queue in the harness, even before
//! a healthy system that could serve them side by side.

use std::collections::BTreeMap;

use super::phases::Situation;
use super::{DueOperation, LoadRecord, Outcome, Pacing};

/// Sets the time for which each operation would queue even if no answer took longer than usual: the
/// median without a fault. Returns the share of their time for which such answers keep the clients
/// busy. From 1 on they cannot send the rate.
pub(super) fn assess(
    operations: &mut [DueOperation<'_>],
    situations: &[Situation],
    load: &LoadRecord,
) -> f64 {
    let is_usual = |operation: &&DueOperation<'_>| {
        operation.outcome.is_served() && situations[operation.situation] == Situation::Quiet
    };
    let mut answers = Vec::from_iter(operations.iter().filter(is_usual).map(|it| it.end - it.sent));
    if answers.is_empty() || load.clients == 0 || load.pacing != Pacing::OpenLoop {
        return 0.0;
    }
    let middle = answers.len() / 2;
    let usual = *answers.select_nth_unstable(middle).1;
    let mut free_from: BTreeMap<usize, u64> = BTreeMap::new();
    for operation in operations.iter_mut().filter(|it| it.outcome != Outcome::Dropped) {
        let free = free_from.entry(operation.client).or_default();
        operation.queued = free.saturating_sub(operation.due);
        *free = operation.due + operation.queued + usual.min(operation.end - operation.sent);
    }
    let due: u64 = operations.iter().map(|operation| operation.count).sum();
    usual as f64 * due as f64 / (load.end as f64 * load.clients as f64)
}
