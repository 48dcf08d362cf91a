//! Groups operations by key, and iterates over their events in the order of the history.

use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use crate::model::UnsuitableOperation;
use crate::{Check, Verdict};

/// Refuses a history that has none of the checker's functions, such as one with `get` for `read`, because it would pass
/// unchecked.
pub(super) fn expect_some(
    operations: &[Operation],
    functions: &[&str],
    expected: &'static str,
) -> Result<(), UnsuitableOperation> {
    match operations.first() {
        Some(first) if operations.iter().all(|it| !functions.contains(&it.f.as_str())) => {
            Err(UnsuitableOperation::function(first, expected))
        }
        _ => Ok(()),
    }
}

/// Whether the history has times. In a history without them, every time is 0.
pub(super) fn has_times(operations: &[Operation]) -> bool {
    operations.iter().any(|it| it.invoke_time > 0 || it.complete_time > Some(0))
}

/// The result of a check that cannot tell `what` without times.
pub(super) fn needs_times(name: &str, what: &str) -> Check {
    let reason = Some("the history has no times".to_owned());
    Check { reason, ..Check::new(name, Verdict::Unknown, format!("only times can tell {what}")) }
}

/// Positions of the operations of each key, keys in order of first appearance.
pub(super) fn by_key(operations: &[Operation]) -> Vec<(Option<&Value>, Vec<usize>)> {
    let mut numbers: FxHashMap<Option<&Value>, usize> = FxHashMap::default();
    let mut keys: Vec<(Option<&Value>, Vec<usize>)> = Vec::new();
    for (position, operation) in operations.iter().enumerate() {
        let number = *numbers.entry(operation.key.as_ref()).or_insert(keys.len());
        if number == keys.len() {
            keys.push((operation.key.as_ref(), Vec::new()));
        }
        keys[number].1.push(position);
    }
    keys
}

/// An event of the operation at a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// It started.
    Invoked(usize),
    /// It completed, as `ok`, `fail` or `info`.
    Completed(usize),
}

/// The events of the operations at the positions `members` (ascending), in the order of the
/// history.
pub(super) fn moments<'a>(
    operations: &'a [Operation],
    members: &'a [usize],
) -> impl Iterator<Item = Moment> + 'a {
    let mut completions: Vec<(u64, usize)> = members
        .iter()
        .filter_map(|&position| Some((operations[position].complete_index?, position)))
        .collect();
    completions.sort_unstable();
    let mut completions = completions.into_iter().peekable();
    let mut invocations = members.iter().copied().peekable();
    std::iter::from_fn(move || {
        let invoked = invocations.peek().map(|&position| operations[position].invoke_index);
        match (invoked, completions.peek()) {
            (Some(invoked), Some(&(completed, _))) if invoked < completed => {
                invocations.next().map(Moment::Invoked)
            }
            (Some(_), None) => invocations.next().map(Moment::Invoked),
            (_, Some(_)) => completions.next().map(|(_, position)| Moment::Completed(position)),
            (None, None) => None,
        }
    })
}

/// The moment by which an operation certainly had taken effect: the index of its completion, if
/// that is `ok`.
pub(super) fn acknowledged_at(operation: &Operation) -> Option<u64> {
    operation.complete_index.filter(|_| operation.outcome == Outcome::Ok)
}

/// Whether `first` certainly had taken effect before `second` began.
pub(super) fn precedes(first: &Operation, second: &Operation) -> bool {
    acknowledged_at(first).is_some_and(|completed| completed < second.invoke_index)
}

/// Normalises the name of a key. Keys of maps are texts in JSON and may be any value in EDN, so
/// `"3"` and `3` are the same name.
pub(super) fn name(value: &Value) -> Value {
    match value {
        Value::Text(text) => text.parse::<i64>().map_or_else(|_| value.clone(), Value::Int),
        other => other.clone(),
    }
}
