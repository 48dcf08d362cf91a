//! Finds the refusals for which the history has no reason: a `cas` whose register had the expected value, a `delete` of a
//! key that exists, a free lock, or a transaction without a rival. Pure.
//!
//! A refusal that overlaps another change may be a conflict; `errors` decides that.

use std::collections::{BTreeMap, BTreeSet};

use record::refusal;
use report::operations::TimedOperation;
use workloads::history::{Event, EventKind, Value};

use super::calm::Calm;
use super::{Input, SLOW, error_of, is_prompt};

/// What the meaning of a run's operations tells about their refusals.
#[derive(Clone, Copy, Default)]
pub(in crate::run) struct Meaning {
    /// The operations are those of built-in workloads. A custom `acquire` may have any condition.
    pub(in crate::run) is_built_in: bool,
    /// The operations are those of linearizable registers.
    pub(in crate::run) has_registers: bool,
    /// The least opening balance of an account.
    pub(in crate::run) opening_balance: i64,
}

/// The calm period of each operation that has one, by the index of its invocation.
type Periods = BTreeMap<u64, usize>;

/// The indexes of the refusals without a reason.
pub(super) fn without_reason(
    input: &Input<'_>,
    all: &[TimedOperation<'_>],
    calm: &[Calm<'_>],
) -> BTreeSet<u64> {
    let Meaning { is_built_in, has_registers, opening_balance } = input.meaning;
    let periods = calm.iter().map(|it| (it.operation.invocation.index, it.period)).collect();
    let of = |functions: &[&str]| {
        let is_wanted = |it: &&TimedOperation<'_>| functions.contains(&it.invocation.f.as_str());
        Vec::from_iter(all.iter().filter(is_wanted).filter(|_| is_built_in))
    };
    let mut found =
        BTreeSet::from_iter(without_rival(&of(&["txn", "transfer", "read"]), opening_balance));
    for lock in by_key(&of(&["acquire", "use", "release"])) {
        found.extend(of_lock(&lock, &periods));
    }
    for register in by_key(&of(&["write", "cas"])).filter(|_| has_registers) {
        found.extend(with_expected_value(&register, &periods));
    }
    found.extend(of_existing_keys(&of(&["write", "put", "delete"]), &periods));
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

/// The refused `changes` of one register that expected the value which it certainly had, because that was written in the
/// same calm period.
fn with_expected_value(changes: &[&TimedOperation<'_>], periods: &Periods) -> Vec<u64> {
    let overlapping = overlapping(changes);
    let (mut known, mut found) = (None, Vec::new());
    for change in changes {
        let Event { index, value, .. } = change.invocation;
        let period = periods.get(index).filter(|_| !overlapping.contains(index));
        let (expected, written) = match value.as_list() {
            Some([expected, written]) => (Some(expected), written),
            _ => (None, value),
        };
        match change.outcome() {
            EventKind::Ok => known = period.zip(Some(written)),
            EventKind::Fail if known.is_some() && known == period.zip(expected) => {
                found.push(*index)
            }
            EventKind::Fail => {}
            // This change may take effect at any later time.
            _ => break,
        }
    }
    found
}

/// The refused deletes among `changes` whose node must have known that their key exists: the key was written in the
/// same calm period, through that node or long before.
fn of_existing_keys(changes: &[&TimedOperation<'_>], periods: &Periods) -> Vec<u64> {
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    for change in changes {
        // The workloads with watches name the key in the value.
        let Event { f, key, value, .. } = change.invocation;
        let name = value[0].as_str().or(value.as_str()).filter(|_| f != "write");
        by_key.entry((key, name)).or_default().push(*change);
    }
    let mut found = Vec::new();
    for changes in by_key.into_values() {
        let (overlapping, mut written) = (overlapping(&changes), None::<&TimedOperation<'_>>);
        let period = |it: &TimedOperation<'_>| {
            periods
                .get(&it.invocation.index)
                .filter(|_| !overlapping.contains(&it.invocation.index))
        };
        for change in changes {
            let is_known = |write: &TimedOperation<'_>| {
                period(write).is_some_and(|it| Some(it) == period(change))
                    && has_heard_of(change, write)
            };
            match (change.outcome(), change.invocation.f == "delete") {
                (EventKind::Ok, is_delete) => written = (!is_delete).then_some(change),
                (EventKind::Fail, true) if written.is_some_and(is_known) => {
                    found.push(change.invocation.index)
                }
                (EventKind::Fail, _) => {}
                // This change may take effect at any later time.
                _ => break,
            }
        }
    }
    found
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

/// The refused `transactions` that ran alone, had the money if they are transfers, and whose node must have known the
/// latest change of each of their items.
fn without_rival(transactions: &[&TimedOperation<'_>], opening_balance: i64) -> Vec<u64> {
    let overlapping = overlapping(transactions);
    let mut rivals = BTreeMap::<_, &TimedOperation<'_>>::new();
    let (mut gains, mut found) = (BTreeMap::<_, i64>::new(), Vec::new());
    // A read of all accounts may lock them, and so counts only as an overlap.
    for transaction in transactions.iter().filter(|it| it.invocation.f != "read") {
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
