//! Finds a read of a register that returned a value which nobody had written. This is the part of
//! linearizability that still holds for a system that loses writes. Pure.

use std::collections::BTreeMap;

use check::promise::Part;
use report::operations::pair;
use report::words;
use workloads::history::{Event, EventKind, Value};

use crate::failure::{Failure, Signature, UNWRITTEN_VALUE};
use crate::run::phases::test_commands::one_operation;

/// The models in which a read returns the argument of one write.
const MODELS: [&str; 3] = ["register", "cas-register", "kv"];
/// Most characters of a value in a sentence.
const VALUE_MAX: usize = 60;

/// The first such read, as a failure of this check.
pub(super) fn find(part: &Part, events: &[Event], check: &str) -> Option<Failure> {
    part.expectations().iter().find(|expected| MODELS.contains(&expected.model))?;
    let operations = pair(events);
    let mut first_writes: BTreeMap<&Option<Value>, BTreeMap<&Value, u64>> = BTreeMap::new();
    for write in operations.iter().filter(|operation| operation.outcome() != EventKind::Fail) {
        let Event { f, key, value, index, .. } = write.invocation;
        let written = if f == "cas" { &value[1] } else { value };
        first_writes.entry(key).or_default().entry(written).or_insert(*index);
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
    let signature = Signature {
        workload: Some(part.workload.name.to_owned()),
        anomaly: Some(UNWRITTEN_VALUE.to_owned()),
        ..Signature::of_check(check)
    };
    let mut check = Failure::new(
        signature.clone(),
        None,
        format!("a read returned {value}, which nobody had written"),
    )
    .check;
    let explanation =
        format!("Before A ended, every write of {value} to its key had failed or not begun.");
    check.anomalies.push(one_operation(
        UNWRITTEN_VALUE,
        read,
        format!("read -> {value}"),
        explanation,
    ));
    Some(Failure::shown_by(signature, check))
}
