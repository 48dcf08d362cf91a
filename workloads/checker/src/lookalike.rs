//! Finds values that differ only by their type, such as `1`, `1.0` and `"1"`. Then a program changed
//! the type, and a counterexample that says "nothing ever wrote it" misleads.

use history::{Operation, Outcome, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Check, Verdict};

/// Adds the cause to the explanations of an invalid check, if a value was read with another type
/// than it was written with.
pub fn explain_lookalikes(check: &mut Check, operations: &[Operation]) {
    if check.verdict != Verdict::Invalid {
        return;
    }
    let Some(cause) = lookalike(operations) else { return };
    let counterexample = check.counterexamples.first_mut().map(|it| &mut it.explanation);
    let anomaly = check.anomalies.first_mut().map(|it| &mut it.explanation);
    counterexample.into_iter().chain(anomaly).for_each(|steps| steps.push(cause.clone()));
}

/// A sentence about a value that was read, and a similar one that was written.
fn lookalike(operations: &[Operation]) -> Option<String> {
    let mut written: FxHashMap<String, (&Value, u64)> = FxHashMap::default();
    let mut exact: FxHashSet<&Value> = FxHashSet::default();
    for operation in operations {
        scalars(&operation.invoked, &mut |value| {
            written.entry(plain(value)).or_insert((value, operation.invoke_index));
            exact.insert(value);
        });
    }
    let succeeded = operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
    succeeded.into_iter().find_map(|operation| {
        let mut found = None;
        scalars(&operation.result, &mut |read| {
            if found.is_none()
                && !exact.contains(read)
                && let Some((value, index)) = written.get(&plain(read))
            {
                found = Some(format!(
                    "The cause may be a change of type: event {index} has {value}, {}, but {read} \
                    was read, {}.",
                    kind(value),
                    kind(read)
                ));
            }
        });
        found
    })
}

/// Calls `each` for all numbers and texts in a value, except functions and keys of transactions.
fn scalars<'a>(value: &'a Value, each: &mut impl FnMut(&'a Value)) {
    match value {
        Value::List(list) => match &**list {
            [Value::Text(_), _, value] => scalars(value, each),
            list => list.iter().for_each(|element| scalars(element, each)),
        },
        Value::Map(map) => map.iter().for_each(|(_, value)| scalars(value, each)),
        Value::Null | Value::Bool(_) => {}
        Value::Int(_) | Value::Unsigned(_) | Value::Float(_) | Value::Text(_) => each(value),
    }
}

/// The text that similar values share.
fn plain(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned());
    text.strip_suffix(".0").map(str::to_owned).unwrap_or(text)
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Float(_) => "a fraction",
        Value::Text(_) => "a text",
        _ => "an integer",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_type_is_named() {
        let said = |written: &str, read: &str| {
            let events = history::notation::parse("p0 w1 ; p1 r2").unwrap();
            let mut operations = history::operations(&events).unwrap();
            operations[0].invoked = written.parse().unwrap();
            operations[1].result = read.parse().unwrap();
            lookalike(&operations)
        };
        let cause = "The cause may be a change of type: event 0 has 1, an integer, but \"1\" was \
            read, a text.";
        assert_eq!(said("1", "\"1\"").as_deref(), Some(cause));
        assert!(said("42", "42.0").is_some_and(|cause| cause.contains("a fraction")));
        assert!(said(r#"[["append","x",3]]"#, r#"[["r","x",["3"]]]"#).is_some());
        assert_eq!(said("1", "1"), None);
        assert_eq!(said("1", "2"), None);
        assert_eq!(said("1", "null"), None);
    }
}
