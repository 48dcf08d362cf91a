//! Writes that complete with the value as it was stored, such as the argument with a version.

use rustc_hash::FxHashSet;

use crate::plural::format_count;
use crate::{Operation, Outcome, Value};

/// Takes the values of such writes from their completions, as Knossos does, if reads return a completion's value that
/// no client sent, and never the value of its invocation. Returns a note.
pub(super) fn adopt_completion_values(operations: &mut [Operation]) -> Option<String> {
    let changed = || operations.iter().filter(|operation| is_changed(operation));
    changed().next()?;
    let reads = operations.iter().filter(|it| it.f == "read" && it.outcome == Outcome::Ok);
    let read: FxHashSet<_> = reads.map(|read| (&read.key, &read.result)).collect();
    let sent: FxHashSet<_> = operations.iter().map(|it| (&it.key, written(it))).collect();
    let is_stored = |write: &Operation| {
        let stored = (&write.key, &write.result);
        read.contains(&stored) && !sent.contains(&stored)
    };
    if !changed().any(is_stored) || changed().any(|it| read.contains(&(&it.key, &it.invoked))) {
        return None;
    }
    let writes = format_count(changed().count() as u64, "write");
    for write in operations.iter_mut().filter(|operation| is_changed(operation)) {
        write.invoked = write.result.clone();
    }
    Some(format!(
        "{writes} completed with another value than was invoked; reads return that value, so it \
         is taken as the one written"
    ))
}

fn is_changed(Operation { f, outcome, invoked, result, .. }: &Operation) -> bool {
    f == "write" && *outcome == Outcome::Ok && !result.is_null() && result != invoked
}

fn written(operation: &Operation) -> &Value {
    if operation.f == "cas" { &operation.invoked[1] } else { &operation.invoked }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{notation, operations};

    /// The value of the first write, after it has completed with 7.
    fn taken(text: &str) -> Option<u64> {
        let mut operations = operations(&notation::parse(text).unwrap()).unwrap();
        operations[0].result = Value::from(7_u64);
        adopt_completion_values(&mut operations);
        operations[0].invoked.as_u64()
    }

    #[test]
    fn only_reads_show_that_a_completion_has_the_stored_value() {
        assert_eq!(taken("p0 w1 ; p0 r7"), Some(7));
        assert_eq!(taken("p0 w1 ; p0 r2"), Some(1), "it may be a revision");
        assert_eq!(taken("p0 w1 ; p0 r1 ; p0 r7"), Some(1), "the argument was stored");
        assert_eq!(taken("p0 w1 ; p0 w7 ; p0 r7"), Some(1), "another write sent it");
    }
}
