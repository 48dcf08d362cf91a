//! Recognises values that are pairs of a key and a value.
//!
//! The workloads of Jepsen's `independent` write so. A read shows it: it asks for `[key null]`,
//! while a read of a single object asks for nothing. So does a cas: it has `[key [old new]]`.

use rustc_hash::FxHashSet;

use crate::{Operation, Outcome, Value};

/// Splits the values of all operations into key and value, if each is such a pair. Returns a note.
pub(super) fn split_key_value_pairs(operations: &mut [Operation]) -> Option<String> {
    let (mut asks, mut changes) = (false, false);
    for operation in operations.iter() {
        let (key, value) = pair(&operation.invoked).filter(|_| operation.key.is_none())?;
        let is_answer = match pair(&operation.result) {
            Some((same, _)) => same == key,
            // Operations that did not succeed may have the reason as their value.
            None => operation.result.is_null() || operation.outcome != Outcome::Ok,
        };
        if !is_answer {
            return None;
        }
        let is_cas = operation.f == "cas" && value.as_list().is_some_and(|pair| pair.len() == 2);
        asks |= value.is_null() || is_cas;
        changes |= !value.is_null();
    }
    if !asks || !changes {
        return None;
    }
    for operation in operations {
        let (key, value) =
            pair(&operation.invoked).map(|(key, value)| (key.clone(), value.clone()))?;
        operation.key = Some(key);
        operation.invoked = value;
        operation.result = pair(&operation.result).map_or(Value::Null, |(_, value)| value.clone());
    }
    Some(
        "values are pairs of a key and a value, as in Jepsen's independent workloads: each key is \
        an object of its own"
            .to_owned(),
    )
}

fn pair(value: &Value) -> Option<(&Value, &Value)> {
    let (key, value) = match value {
        Value::List(list) => match &**list {
            [key, value] => (key, value),
            _ => return None,
        },
        Value::Map(entries) if entries.len() == 2 => (value.get("key")?, value.get("value")?),
        _ => return None,
    };
    matches!(key, Value::Int(_) | Value::Text(_)).then_some((key, value))
}

/// A note about a key that is a number in some events and a text in others.
pub(super) fn note_of_types(operations: &[Operation]) -> Option<String> {
    let keys = || operations.iter().filter_map(|operation| operation.key.as_ref());
    if !keys().any(|key| matches!(key, Value::Int(_)))
        || !keys().any(|key| matches!(key, Value::Text(_)))
    {
        return None;
    }
    let texts: FxHashSet<&str> = keys().filter_map(Value::as_str).collect();
    let number = keys()
        .find(|key| matches!(key, Value::Int(_)) && texts.contains(key.to_string().as_str()))?;
    Some(format!("the keys {number} and \"{number}\" count as different objects"))
}
