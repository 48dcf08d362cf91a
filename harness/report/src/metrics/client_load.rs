//! A client has a limit on its open operations, so with few clients operations queue in the harness, even before
//! a healthy system that could serve them side by side.

use std::collections::{BTreeMap, VecDeque};

use super::phases::Situation;
use super::{LoadRecord, Outcome, Pacing, ScheduledOperation};

/// Sets the time for which each operation would queue in its client even if every response took the fault-free median.
/// Returns the clients' utilisation with such responses. From 1 on they cannot sustain the rate.
pub(super) fn estimate_client_queueing(
    operations: &mut [ScheduledOperation<'_>],
    situations: &[Situation],
    load: &LoadRecord,
) -> f64 {
    let is_usual = |operation: &&ScheduledOperation<'_>| {
        operation.outcome.is_served() && situations[operation.situation] == Situation::Quiet
    };
    let mut answers = Vec::from_iter(operations.iter().filter(is_usual).map(|it| it.end - it.sent));
    if answers.is_empty() || load.clients == 0 || load.pacing != Pacing::OpenLoop {
        return 0.0;
    }
    let middle = answers.len() / 2;
    let usual = *answers.select_nth_unstable(middle).1;
    // A client with spares has a queue for its reads and another for its writes.
    let mut free_from: BTreeMap<(usize, Option<bool>), VecDeque<u64>> = BTreeMap::new();
    let mut busy: BTreeMap<Option<bool>, f64> = BTreeMap::new();
    for operation in operations {
        let spares = load.concurrency_of(operation.client, operation.is_write);
        let class = spares.map(|_| operation.is_write);
        let slots = spares.unwrap_or(1);
        *busy.entry(class).or_default() += usual as f64 * operation.count as f64 / slots as f64;
        if operation.outcome == Outcome::Dropped {
            continue;
        }
        let free = free_from.entry((operation.client, class)).or_default();
        let first_free = if free.len() < slots { None } else { free.pop_front() };
        operation.queued = first_free.unwrap_or_default().saturating_sub(operation.due);
        free.push_back(
            operation.due + operation.queued + usual.min(operation.end - operation.sent),
        );
    }
    let with_spares = load.spares.iter().flatten().count();
    let share = |(class, time): (Option<bool>, f64)| {
        let clients = class.map_or(load.clients.saturating_sub(with_spares), |_| with_spares);
        time / (load.end as f64 * clients.max(1) as f64)
    };
    busy.into_iter().map(share).fold(0.0, f64::max)
}
