//! Verifies that a read has missed a write, and that a read of a counter is out of its bounds.

use history::{Operation, Outcome as Ended, Value};

use super::claim::{before, is_ok, of_key};
use super::cycle::{reads, writes};
use super::verify::History;
use crate::model::Initial;

/// The anomalies whose evidence is a read that lacks a write.
pub(super) const KINDS: [&str; 5] =
    ["lost-write", "replica-behind", "stale-read", "went-back", "possible-loss"];

/// A value, with its key inside a transaction.
type Access<'a> = (Option<&'a Value>, &'a Value);

fn written(operation: &Operation) -> Vec<Access<'_>> {
    match operation.f.as_str() {
        _ if operation.outcome == Ended::Fail => Vec::new(),
        "write" | "add" => vec![(None, &operation.invoked)],
        "cas" => vec![(None, &operation.invoked[1])],
        "delete" => vec![(None, &Value::Null)],
        "txn" => writes(operation).map(|step| (Some(step.key), step.value)).collect(),
        _ => Vec::new(),
    }
}

fn seen(operation: &Operation) -> Vec<Access<'_>> {
    match operation.f.as_str() {
        _ if !is_ok(operation) => Vec::new(),
        "read" => vec![(None, &operation.result)],
        "cas" => vec![(None, &operation.invoked[0])],
        "txn" => reads(operation).map(|step| (Some(step.key), step.value)).collect(),
        _ => Vec::new(),
    }
}

/// Whether `write` had taken effect before `read` began, and `read` saw a state from before `write`.
pub(super) fn is_missed(write: &Operation, read: &Operation, history: &History<'_>) -> bool {
    let all = || of_key(&read.key, history);
    let shows = |seen: &Value, value: &Value| {
        seen == value || seen.as_list().is_some_and(|elements| elements.contains(value))
    };
    // A write without an answer has taken effect once a read has returned a value that only it wrote.
    let precedes = |write: &Operation, access: Access<'_>, later: &Operation| {
        let is_witness = |it: &Operation| {
            before(it, later) && seen(it).iter().any(|it| it.0 == access.0 && shows(it.1, access.1))
        };
        before(write, later)
            || !access.1.is_null()
                && all().filter(|it| written(it).contains(&access)).count() == 1
                && all().any(is_witness)
    };
    let is_older = |old: Access<'_>| {
        let mut sources = all().filter(|it| written(it).contains(&old) && !before(read, it));
        old.1.as_list().is_some() || sources.all(|source| precedes(source, old, write))
    };
    write.key == read.key
        && written(write).into_iter().any(|new| {
            let is_behind =
                |old: Access<'_>| old.0 == new.0 && !shows(old.1, new.1) && is_older(old);
            precedes(write, new, read) && seen(read).into_iter().any(is_behind)
        })
}

/// Whether a read of a counter is below the sum of the certain additions, or, unless `is_low`, above the sum of
/// the possible ones. `None` if the initial value is unknown.
pub(super) fn is_out_of_bounds(
    few: &[&Operation],
    is_low: bool,
    history: &History<'_>,
) -> Option<bool> {
    let read = few.iter().find(|it| it.f == "read" && is_ok(it))?;
    let mut bound = match history.initial {
        None | Some(Initial::Value(Value::Null)) => 0,
        Some(Initial::Value(value)) => i128::from(value.as_i64()?),
        Some(Initial::Any) => return None,
    };
    let may_count =
        |it: &&Operation| it.f != "read" && it.outcome != Ended::Fail && !before(read, it);
    for addition in of_key(&read.key, history).filter(may_count) {
        let amount = i128::from(addition.invoked.as_i64().unwrap_or(1));
        let amount = if addition.f == "decrement" { -amount } else { amount };
        if before(addition, read) || (amount < 0) == is_low {
            bound += amount;
        }
    }
    let value = i128::from(read.result.as_i64()?);
    Some(if is_low { value < bound } else { value > bound })
}
