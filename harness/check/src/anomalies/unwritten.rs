//! Finds reads of a register that returned a value which no client had written. Even a system that
//! is allowed to lose writes must not do that. Pure.

use std::collections::{BTreeMap, BTreeSet};

use report::operations::{TimedOperation, pair_events};
use report::words;
use workloads::checker::Anomaly;
use workloads::checker::kinds::UNWRITTEN_VALUE;
use workloads::history::{Event, EventKind, Value};

use super::examples::one_operation;
use crate::promise::Part;

/// The checker models in which a read must return the argument of a single write.
const MODELS: [&str; 3] = ["register", "cas-register", "kv"];
/// Maximum number of characters of a value or an error that is quoted in an example.
const VALUE_MAX: usize = 60;

/// Finds the first read of a value that no client had written, or whose write had failed.
pub(super) fn find(part: &Part, events: &[Event]) -> Option<Anomaly> {
    part.expectations().iter().find(|expected| MODELS.contains(&expected.model))?;
    let operations = pair_events(events);
    let mut first_writes: BTreeMap<&Option<Value>, BTreeMap<&Value, u64>> = BTreeMap::new();
    for write in operations.iter().filter(|operation| operation.outcome() != EventKind::Fail) {
        let Event { key, index, .. } = write.invocation;
        first_writes.entry(key).or_default().entry(written(write.invocation)).or_insert(*index);
    }
    let is_written = |read: &Event| {
        let first = first_writes.get(&read.key).and_then(|values| values.get(&read.value));
        read.value.is_null() || first.is_some_and(|index| *index < read.index)
    };
    let mut reads = operations
        .iter()
        .filter(|read| read.invocation.f == "read" && read.outcome() == EventKind::Ok);
    let read = reads.find(|read| read.completion.is_some_and(|result| !is_written(result)))?;
    let value = words::shorten(&read.completion?.value.to_string(), VALUE_MAX);
    let explanation =
        format!("Every write of {value} to the key of A failed, or began after A had ended.");
    let mut anomaly = one_operation(UNWRITTEN_VALUE, read, format!("read -> {value}"), explanation);
    let result = read.completion?;
    let refused = operations.iter().rfind(|it| {
        it.invocation.key == result.key
            && *written(it.invocation) == result.value
            && it.invocation.index < result.index
    });
    if let Some(write) = refused {
        let error = write.completion.and_then(|it| it.error.as_deref()).unwrap_or("no error");
        let text = format!("{} {value} (failed)", write.invocation.f);
        let explanation =
            format!("B tried to write it, and failed with: {}", words::shorten(error, VALUE_MAX));
        let mut other = one_operation(UNWRITTEN_VALUE, write, text, explanation);
        "B".clone_into(&mut other.operations[0].label);
        anomaly.operations.append(&mut other.operations);
        anomaly.explanation.append(&mut other.explanation);
    }
    Some(anomaly)
}

/// The reads that returned a value which only indeterminate (`info`) writes had written.
pub(super) fn unacknowledged_reads<'a>(
    part: &Part,
    events: &'a [Event],
) -> Vec<TimedOperation<'a>> {
    if !part.expectations().iter().any(|expected| MODELS.contains(&expected.model)) {
        return Vec::new();
    }
    let (mut reads, writes): (Vec<_>, Vec<_>) =
        pair_events(events).into_iter().partition(|it| it.invocation.f == "read");
    let values = |outcome: EventKind| {
        let own = writes.iter().filter(|write| write.outcome() == outcome);
        BTreeSet::from_iter(own.map(|write| (&write.invocation.key, written(write.invocation))))
    };
    let doubtful = &values(EventKind::Info) - &values(EventKind::Ok);
    reads.retain(|read| {
        read.completion
            .is_some_and(|it| !it.value.is_null() && doubtful.contains(&(&it.key, &it.value)))
    });
    reads
}

fn written(write: &Event) -> &Value {
    if write.f == "cas" { &write.value[1] } else { &write.value }
}
