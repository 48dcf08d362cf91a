//! Finds the refusals for which the history has no reason: a `cas` whose register had the expected value, a `delete` of a
//! key that exists, a free lock, or a transaction without a rival. Pure.
//!
//! A refusal that overlaps another change may be a conflict; `errors` decides that.

use std::collections::{BTreeMap, BTreeSet};

use record::refusal;
use report::operations::TimedOperation;
use workloads::history::effect::{Dependence, Effect, continues_session, well_known_effect};
use workloads::history::{Event, EventKind, Value};
use workloads::workload::Expectation;

use super::calm::Calm;
use super::{Input, SLOW, error_of, is_prompt};

/// What the meaning of a workload's operations tells about their refusals.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::run) struct Meaning {
    pub(in crate::run) workload: &'static str,
    /// The workload is built in. A custom `acquire` may have any condition.
    pub(in crate::run) is_built_in: bool,
    /// The operations are those of linearizable registers.
    pub(in crate::run) has_registers: bool,
    /// What a removal takes away. `None` if only the user's model knows.
    pub(in crate::run) removed: Option<Removed>,
    /// The least opening balance of an account.
    pub(in crate::run) opening_balance: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::run) enum Removed {
    /// The value of the operation's key.
    Key,
    /// The element that the operation's value names.
    Element,
}

impl Removed {
    /// The removals of a history that must have this property.
    pub(in crate::run) fn of(expected: &Expectation) -> Option<Removed> {
        match (expected.model, expected.property) {
            ("kv" | "kv-append" | "register" | "cas-register", "linearizable") => {
                Some(Removed::Key)
            }
            ("set", "linearizable") | ("watch", _) => Some(Removed::Element),
            _ => None,
        }
    }
}

/// The calm period of each operation that has one, by the index of its invocation.
type Periods = BTreeMap<u64, usize>;

/// The indexes of the refusals without a reason.
pub(super) fn without_reason(
    input: &Input<'_>,
    all: &[TimedOperation<'_>],
    calm: &[Calm<'_>],
) -> BTreeSet<u64> {
    let periods = calm.iter().map(|it| (it.operation.invocation.index, it.period)).collect();
    let mut by_workload = BTreeMap::<_, Vec<_>>::new();
    all.iter()
        .for_each(|it| by_workload.entry((input.meaning)(it.invocation)).or_default().push(it));
    // Even a read of another workload may hold a lock on the whole database.
    let brief = all.iter().filter(|it| !continues_session(&it.invocation.f));
    let overlapping = overlapping(&Vec::from_iter(brief));
    let mut found = BTreeSet::new();
    for (meaning, all) in by_workload {
        let of = |functions: &[&str]| {
            let is_wanted =
                |it: &&TimedOperation<'_>| functions.contains(&it.invocation.f.as_str());
            Vec::from_iter(all.iter().copied().filter(is_wanted).filter(|_| meaning.is_built_in))
        };
        found.extend(without_rival(
            &of(&["txn", "transfer"]),
            &overlapping,
            meaning.opening_balance,
        ));
        for lock in by_key(&of(&["acquire", "use", "release"])) {
            found.extend(of_lock(&lock, &periods));
        }
        for register in by_key(&of(&["write", "cas"])).filter(|_| meaning.has_registers) {
            found.extend(with_expected_value(&register, &periods));
        }
        if let Some(removed) = meaning.removed {
            let changes = all.iter().copied().filter(|it| !(input.is_read)(it.invocation));
            found.extend(of_existing(&Vec::from_iter(changes), removed, &periods));
        }
    }
    found
}

pub(super) fn by_key<'a>(
    operations: &[&'a TimedOperation<'a>],
) -> impl Iterator<Item = Vec<&'a TimedOperation<'a>>> + use<'a> {
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    operations.iter().for_each(|it| by_key.entry(&it.invocation.key).or_default().push(*it));
    by_key.into_values()
}

/// The indexes of the `operations` that overlap another of them.
pub(super) fn overlapping(operations: &[&TimedOperation<'_>]) -> BTreeSet<u64> {
    let mut busy_until = 0;
    let overlaps = |(position, operation): (usize, &&TimedOperation<'_>)| {
        let end = operation.end().unwrap_or(u64::MAX);
        let overlaps = operation.invocation.time < busy_until
            || operations.get(position + 1).is_some_and(|next| next.invocation.time < end);
        busy_until = busy_until.max(end);
        overlaps.then_some(operation.invocation.index)
    };
    operations.iter().enumerate().filter_map(overlaps).collect()
}

/// The refused `changes` of one object, each with the success that certainly was the object's latest change. Both ran
/// alone, and in the same calm period.
fn after_successes<'a>(
    changes: &[&'a TimedOperation<'a>],
    periods: &Periods,
) -> Vec<(&'a TimedOperation<'a>, &'a TimedOperation<'a>)> {
    let overlapping = overlapping(changes);
    let (mut latest, mut found) = (None, Vec::new());
    for &change in changes {
        let index = &change.invocation.index;
        let period = periods.get(index).filter(|_| !overlapping.contains(index));
        match change.outcome() {
            EventKind::Ok => latest = period.zip(Some(change)),
            EventKind::Fail => {
                let success = latest.filter(|(since, _)| Some(*since) == period);
                found.extend(success.map(|(_, success)| (change, success)));
            }
            // This change may take effect at any later time.
            _ => break,
        }
    }
    found
}

/// The value that a `cas` expects, and the value that a change writes.
fn expected_and_written<'a>(change: &TimedOperation<'a>) -> (Option<&'a Value>, &'a Value) {
    let value = &change.invocation.value;
    match value.as_list() {
        Some([expected, written]) => (Some(expected), written),
        _ => (None, value),
    }
}

/// The refused `changes` of one register that expected the value which it certainly had.
fn with_expected_value(changes: &[&TimedOperation<'_>], periods: &Periods) -> Vec<u64> {
    let mut found = after_successes(changes, periods);
    found.retain(|(refused, success)| {
        expected_and_written(refused).0 == Some(expected_and_written(success).1)
    });
    found.into_iter().map(|(refused, _)| refused.invocation.index).collect()
}

/// The refused removals among `changes` whose node must have known that there was something to remove.
fn of_existing(changes: &[&TimedOperation<'_>], removed: Removed, periods: &Periods) -> Vec<u64> {
    let mut by_object = BTreeMap::<_, Vec<_>>::new();
    for change in changes {
        let Event { f, key, value, .. } = change.invocation;
        // The workloads with watches write `[name, value]`.
        let is_pair = ["put", "read-put"].contains(&f.as_str()) && value[0].as_str().is_some();
        let element = if is_pair { &value[0] } else { value };
        let object = (key, (removed == Removed::Element).then_some(element));
        by_object.entry(object).or_default().push(*change);
    }
    let has = |it: &TimedOperation<'_>, effect| {
        well_known_effect(&it.invocation.f) == Some((effect, Dependence::None))
    };
    let found = by_object.values().flat_map(|changes| after_successes(changes, periods));
    let found = found.filter(|(refused, success)| {
        has(refused, Effect::Removal)
            && has(success, Effect::Write)
            && !success.invocation.value.is_null()
            && has_heard_of(refused, success)
    });
    found.map(|(refused, _)| refused.invocation.index).collect()
}

/// Whether the node of `operation` must have known the `earlier` one: that node had acknowledged it, or it was old.
fn has_heard_of(operation: &TimedOperation<'_>, earlier: &TimedOperation<'_>) -> bool {
    earlier.node() == operation.node()
        || earlier.end() < operation.invocation.time.checked_sub(SLOW)
}

/// The refused `operations` of one lock that asked for it when every holder had released it, or that its holder sent in
/// the first half of the lease, and in the same calm period.
fn of_lock(operations: &[&TimedOperation<'_>], periods: &Periods) -> Vec<u64> {
    let (mut holders, mut found) = (BTreeMap::new(), Vec::new());
    for operation in operations {
        let Event { index, f, value, time, .. } = operation.invocation;
        let period = periods.get(index);
        let is_new = f == "acquire" && value.is_null();
        let is_holder = holders.get(&operation.process).is_some_and(|(since, until)| {
            period.is_some() && *since == period && operation.end() < Some(*until)
        });
        let is_answered = error_of(operation).is_some_and(refusal::is_correct)
            || period.is_some() && is_prompt(operation);
        match (operation.outcome(), f.as_str()) {
            (EventKind::Ok, "acquire") => {
                let lease = operation.completion.and_then(|it| it.value.get("lease-ms")?.as_u64());
                let half = lease.unwrap_or(u64::MAX).saturating_mul(500_000);
                holders.insert(operation.process, (period, time.saturating_add(half)));
            }
            (EventKind::Ok, "release") => _ = holders.remove(&operation.process),
            (EventKind::Ok, _) => {}
            (EventKind::Fail, _) if is_answered => {
                let is_needless = if is_new { holders.is_empty() } else { is_holder };
                found.extend(period.filter(|_| is_needless).map(|_| index));
            }
            // The server may still have this request in its queue.
            _ => break,
        }
    }
    found
}

/// The refused `transactions` that are not among the `overlapping` operations, had the money if they are transfers,
/// and whose node must have known the latest change of each of their items.
fn without_rival(
    transactions: &[&TimedOperation<'_>],
    overlapping: &BTreeSet<u64>,
    opening_balance: i64,
) -> Vec<u64> {
    let mut rivals = BTreeMap::<_, &TimedOperation<'_>>::new();
    let (mut gains, mut found) = (BTreeMap::<_, i64>::new(), Vec::new());
    for transaction in transactions {
        let Event { index, key, value, .. } = transaction.invocation;
        let mut items = items(value).map(|(item, is_changed)| ((key, item), is_changed));
        let (from, to) = (value.get("from"), value.get("to"));
        let amount = value.get("amount").and_then(Value::as_i64).unwrap_or(0);
        let outcome = transaction.outcome();
        if outcome == EventKind::Fail {
            let is_known = |rival: &&TimedOperation<'_>| {
                rival.outcome() == EventKind::Ok && has_heard_of(transaction, rival)
            };
            let has_money = opening_balance + gains.get(&from).unwrap_or(&0) >= amount;
            let is_alone = !overlapping.contains(index)
                && items.all(|(item, _)| rivals.get(&item).is_none_or(is_known));
            found.extend((has_money && is_alone).then_some(index));
            continue;
        }
        *gains.entry(from).or_default() -= amount;
        *gains.entry(to).or_default() += amount;
        // A transaction of unknown outcome may keep its locks, also those of its reads.
        for (item, _) in items.filter(|(_, is_changed)| *is_changed || outcome != EventKind::Ok) {
            let rival = rivals.entry(item).or_insert(transaction);
            if rival.outcome() == EventKind::Ok {
                *rival = transaction;
            }
        }
    }
    found
}

/// The accounts of a transfer, or the keys of a transaction's steps, and whether each is changed.
fn items(value: &Value) -> impl Iterator<Item = (&Value, bool)> {
    let accounts = ["from", "to"].into_iter().filter_map(|name| Some((value.get(name)?, true)));
    let steps = value.as_list().unwrap_or_default().iter();
    accounts.chain(steps.map(|step| (&step[1], step[0].as_str() != Some("r"))))
}

#[cfg(test)]
mod tests;
