//! Tells lost writes, stale reads and other wrong data apart, in the invalid history of one workload.
//!
//! The check `durability` finds the keys with a write that stays missing. Those keys are left out, and
//! the other keys are checked again, so that a loss hides no other defect.
//!
//! | anomaly | evidence |
//! |---|---|
//! | `lost-write`, `replica-behind` | in the end no node, or not every node, shows an acknowledged write |
//! | `stale-read` | a read missed a write that arrived later |
//! | `went-back` | as `stale-read`, but the node had shown the write before a restart |
//! | `possible-loss` | a read missed a write, and no later read tells whether that write was late or lost |
//! | `impossible-result` | the history is not linearizable even if reads may return old values |

use std::collections::BTreeSet;

use check::budget::CheckBudget;
use check::promise::{self, Part};
use record::FaultRecord;
use report::operations::pair_events;
use report::recorded_run::RecordedRun;
use workloads::checker::{Check, Verdict};
use workloads::history::{Event, Value};

use super::history::{failure, of_check};
use super::stale_reads::{self, StaleReadVerdict, last_restart};
use super::{LINEARIZABLE, MEMORY_MAX, TIME_MAX, first_violation, unwritten};
use crate::failure::{
    COUNTER_TOO_LOW, DURABILITY, Failure, LOST_WRITE, POSSIBLE_LOSS, REPLICA_BEHIND, STALE_READ,
    VANISHED_WRITE, WENT_BACK,
};
use crate::run::judging::durability::{Durability, example};
use crate::run::visibility::{
    BehindRead, ObjectKind, ObjectName, Visibility, forbids_stale_reads, real_time_property,
};

/// The failures that the `invalid` checks of one workload show.
pub(super) fn classify(
    invalid: &[&Check],
    part: &Part,
    events: &[Event],
    run: &RecordedRun,
) -> Vec<Failure> {
    let invalid = Vec::from_iter(invalid.iter().copied().filter(|it| it.name != DURABILITY));
    let Some(visibility) = Visibility::of(part, events) else {
        return of_checkers(&invalid, part, events, run);
    };
    let durability = Durability::of(&visibility, events, &run.faults, &run.facts);
    let keys =
        BTreeSet::from_iter(durability.lost.iter().chain(&durability.behind).map(|it| &it.name));
    if keys.is_empty() {
        return of_checkers(&invalid, part, events, run);
    }
    let workload = Some(part.workload.name);
    // A checker that has a name for a loss tells its other anomalies from that loss by itself.
    let is_loss = |it: &Failure| it.signature.is_missing_write();
    let named = invalid.iter().map(|check| of_check(check, workload));
    let mut named = Vec::from_iter(named.filter(|all| all.iter().any(is_loss)).flatten());
    named.retain(|it| !is_loss(it) || !durability.lost.is_empty());
    // Accepted findings know a loss by the property that it violates.
    let name =
        real_time_property(part).map_or(DURABILITY, |it| invalid.first().map_or(it, |it| &it.name));
    // A read is only stale if the write that it missed arrives for good.
    let missing = durability.lost.iter().chain(&durability.behind).flat_map(|it| &it.behind);
    let missing = BTreeSet::from_iter(missing.map(|it| it.write.invocation.index));
    let mut late = visibility.behind_reads();
    let lagging =
        BTreeSet::from_iter(late.iter().filter(|it| it.arrives_later).map(|it| it.read.node()));
    late.retain(|it| it.arrives_later && !missing.contains(&it.write.invocation.index));
    let mut all = Vec::new();
    for (check, states) in durability.missing() {
        let anomaly = match check.anomalies[0].kind.as_str() {
            LOST_WRITE if visibility.kind == ObjectKind::Counter => COUNTER_TOO_LOW,
            anomaly => anomaly,
        };
        let mut found =
            failure(&Check { name: name.to_owned(), ..check.clone() }, workload, Some(anomaly));
        let write = |it: &Failure| it.operations().first().map(|write| write.invoke_index);
        let is_same =
            |it: &&Failure| it.signature.is_loss() || is_loss(it) && write(it) == write(&found);
        if let Some(own) = named.iter().find(is_same).filter(|_| found.signature.is_loss()) {
            found.signature = own.signature.clone();
            found.check.name.clone_from(&own.check.name);
        }
        // A fault that began after the first sign cannot be the cause. A node that lags gives no sign.
        let misses = states.iter().flat_map(|state| visibility.last_misses(state));
        found.first_sign = misses
            .filter(|it| anomaly == REPLICA_BEHIND || !lagging.contains(&it.node()))
            .filter_map(|it| it.end())
            .min();
        all.push(found);
    }
    let rest = without_keys(events, &keys);
    let mut again = promise::checks(
        part.workload,
        part.promise,
        &rest,
        &CheckBudget::start(TIME_MAX, MEMORY_MAX),
    );
    // If the budget ends, the other keys count as invalid too.
    let is_undecided = |it: &Check| it.partitions.as_ref().is_some_and(|it| it.unknown > 0);
    let undecided =
        invalid.iter().filter(|old| again.iter().any(|it| it.name == old.name && is_undecided(it)));
    named.extend(undecided.flat_map(|check| of_check(check, workload)));
    again.retain(|check| check.verdict == Verdict::Invalid);
    all.extend(of_checkers(&Vec::from_iter(&again), part, &rest, run));
    // A bank, a log or a watched range cannot be left out, so its reads still miss the known writes.
    all.retain(|it| !(it.signature.may_be_loss() && rest == events));
    all.extend(named.into_iter().chain(unwritten::find(part, events, name)));
    if forbids_stale_reads(part) {
        all.extend(old_reads(&late, name, part, &run.faults));
    }
    all
}

/// The history without the operations and the steps of transactions that use these keys.
fn without_keys(events: &[Event], keys: &BTreeSet<&ObjectName>) -> Vec<Event> {
    let whole = BTreeSet::from_iter(keys.iter().filter_map(|(key, _)| key.as_ref()));
    let mut rest = Vec::new();
    for operation in pair_events(events) {
        let mut own =
            Vec::from_iter([operation.invocation].into_iter().chain(operation.completion).cloned());
        for event in own.iter_mut().filter(|event| event.f == "txn") {
            let steps = event.value.as_list().unwrap_or_default().iter().cloned();
            event.value =
                Value::list(steps.filter(|it| !keys.contains(&(None, Some(it[1].clone())))));
        }
        let Event { f, key, value, .. } = &own[0];
        if !(key.as_ref().is_some_and(|it| whole.contains(it)) || f == "txn" && value[0].is_null())
        {
            rest.extend(own);
        }
    }
    rest.sort_by_key(|event| event.index);
    rest
}

/// The failures that the `invalid` checks show in a history in which no write is known to stay missing.
fn of_checkers(
    invalid: &[&Check],
    part: &Part,
    events: &[Event],
    run: &RecordedRun,
) -> Vec<Failure> {
    let Some(&first) = invalid.first() else { return Vec::new() };
    let workload = Some(part.workload.name);
    let visibility = Visibility::of(part, events);
    let behind = Vec::from_iter(visibility.iter().flat_map(Visibility::behind_reads));
    let mut old = old_reads(&behind, &first.name, part, &run.faults);
    let mut all = Vec::from_iter(invalid.iter().flat_map(|check| of_check(check, workload)));
    let has_vanished = all.iter().any(|it| it.signature.has_anomaly(&[VANISHED_WRITE]));
    let verdict = stale_reads::check(part, events, run, &[]);
    if matches!(verdict, StaleReadVerdict::Valid) && !has_vanished {
        // Old values explain everything. Only the worst of the reads violate a weaker property.
        old.truncate(if forbids_stale_reads(part) { old.len() } else { 1 });
        // Without the final reads, only the checker can tell that an element is lost.
        all.retain(|it| it.signature.is_loss() && behind.iter().any(|it| !it.arrives_later));
        match &old[..] {
            [] => {
                all.push(match (stale_reads::check(part, events, run, &run.faults), visibility) {
                    (_, Some(it)) if it.kind == ObjectKind::Register => {
                        failure(first, workload, Some(POSSIBLE_LOSS))
                    }
                    (StaleReadVerdict::Invalid(check), _) => {
                        failure(&check, workload, Some(WENT_BACK))
                    }
                    _ => failure(first, workload, Some(STALE_READ)),
                })
            }
            [only] if only.signature.is_stale_read() => {
                all.push(Failure {
                    first_sign: only.first_sign,
                    ..failure(first, workload, Some(STALE_READ))
                });
            }
            _ => all.extend(old),
        }
    } else {
        let unwritten = unwritten::find(part, events, &first.name);
        let doubtful = unwritten::unacknowledged_reads(part, events);
        let budget = CheckBudget::start(TIME_MAX, MEMORY_MAX);
        let without_doubtful = || {
            stale_reads::verdicts_without(part, events, &doubtful, &budget)
                .all(|it| it == Verdict::Valid)
        };
        if unwritten.is_none() && !doubtful.is_empty() && without_doubtful() {
            all = vec![failure(first, workload, Some(VANISHED_WRITE))];
            old.clear();
        } else if let StaleReadVerdict::Invalid(clearer) = &verdict {
            let checks =
                invalid.iter().map(|it| if it.name == LINEARIZABLE { clearer } else { *it });
            all = checks.flat_map(|check| of_check(check, workload)).collect();
        }
        old.retain(|_| forbids_stale_reads(part));
        // A counter whose low reads have all caught up has lost nothing.
        let has_caught_up = !old.is_empty() && behind.iter().all(|it| it.arrives_later);
        all.retain(|it| !(has_caught_up && it.signature.has_anomaly(&[COUNTER_TOO_LOW])));
        // Where old values do not explain the history, a wrong result is no sign of a loss.
        let is_unexplained = has_vanished || matches!(verdict, StaleReadVerdict::Invalid(_));
        old.retain(|it| {
            it.signature.is_old_read()
                || !is_unexplained && !all.iter().any(|it| it.signature.is_loss())
        });
        all = unwritten.into_iter().chain(all).chain(old).collect();
    }
    for failure in &mut all {
        let violated_by = |time| first_violation::violated_by(part, events, &run.faults, time);
        failure.violated_by = failure.proved_at().and_then(violated_by);
    }
    all
}

/// The first read that went back, the first stale read, and the first read that may show a loss, as
/// failures of the check `name`.
fn old_reads(
    behind: &[BehindRead<'_>],
    name: &str,
    part: &Part,
    faults: &[FaultRecord],
) -> Vec<Failure> {
    let restart = |it: &BehindRead<'_>| {
        last_restart(
            &it.read,
            faults,
            it.shown_by_node_at.filter(|_| stale_reads::is_empty(&it.read)),
        )
    };
    let is_across_restart =
        |it: &BehindRead<'_>| it.write.end().is_some_and(|end| end < restart(it));
    let went_back =
        |it: &BehindRead<'_>| it.shown_by_node_at.is_some_and(|time| time < restart(it));
    let (late, open): (Vec<BehindRead<'_>>, Vec<_>) =
        behind.iter().partition(|it| it.arrives_later);
    // Once a restart has set a node back, its other reads of a state before that restart are no second defect.
    let has_gone_back = behind.iter().any(went_back);
    let (back, stale): (Vec<BehindRead<'_>>, Vec<_>) =
        late.iter().partition(|it| went_back(it) || has_gone_back && is_across_restart(it));
    // A node that is proved to lag also misses writes that are overwritten before any read shows them.
    // Such reads are what its stale reads predict, so they are no further anomaly.
    let lagging =
        BTreeSet::from_iter(late.iter().map(|it| (it.read.node(), is_across_restart(it))));
    let open = open.iter().find(|it| !lagging.contains(&(it.read.node(), is_across_restart(it))));
    let arrived = "A later read shows the missing data, so it was not lost.";
    let unknown =
        "No later read shows the missing data, so it was lost, or overwritten before it arrived.";
    let kinds = [
        (WENT_BACK, back.first(), "the restart of its node", arrived),
        (STALE_READ, stale.first(), "it began", arrived),
        (POSSIBLE_LOSS, open, "it began", unknown),
    ];
    let of_kind = |(anomaly, behind, moment, conclusion): (_, Option<&BehindRead<'_>>, _, &str)| {
        let reader = if behind?.read.invocation.f == "cas" { "cas" } else { "read" };
        let summary = format!("a {reader} missed a write that had taken effect before {moment}");
        let mut check = Check::new(name, Verdict::Invalid, summary);
        check.anomalies.push(example(anomaly, behind?, conclusion.to_owned()));
        let first_sign = behind?.read.end().filter(|_| anomaly != WENT_BACK);
        Some(Failure { first_sign, ..failure(&check, Some(part.workload.name), Some(anomaly)) })
    };
    kinds.into_iter().filter_map(of_kind).collect()
}

#[cfg(test)]
mod tests;
