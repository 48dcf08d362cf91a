//! Recognises a read that got the answer of another request.
//!
//! A checker sees one key at a time, so it can only say that nobody wrote the value. The whole history
//! may show that the value belongs to another key.

use workloads::checker::CounterexampleOperation;
use workloads::history::effect::{Effect, Effects};
use workloads::history::{Event, EventKind, Value};

use crate::words;

/// One sentence about the first read in a counterexample that got the answer of another request, if there is one.
pub(crate) fn in_counterexample(
    operations: &[CounterexampleOperation],
    events: &[Event],
    effects: &Effects,
) -> Option<String> {
    // These return values that other operations wrote.
    let returns = |f: &str| matches!(effects.of_function(f), Some(Effect::Read | Effect::Removal));
    operations.iter().filter(|it| returns(&it.f)).find_map(|read| {
        let answer = completion(read, events).filter(|it| it.kind == EventKind::Ok)?;
        let value = newest(&answer.value)?;
        let write = first_write(value, events).filter(|write| write.key != answer.key && write.index < answer.index)?;
        Some(format!(
            "The answer to {} may belong to another request: it has the value {value}, which was sent \
            to key {} at {} and never to key {}",
            read.label,
            write.key.as_ref()?,
            words::format_time(write.time),
            answer.key.as_ref()?,
        ))
    })
}

fn completion<'a>(operation: &CounterexampleOperation, events: &'a [Event]) -> Option<&'a Event> {
    let mut later = events.iter().skip_while(|event| event.index != operation.invoke_index);
    let invocation = later.next()?;
    later.find(|event| event.process == invocation.process)
}

/// The first invocation that writes this value, if all of them are on one key.
fn first_write<'a>(value: &Value, events: &'a [Event]) -> Option<&'a Event> {
    let invocations = events.iter().filter(|event| event.kind == EventKind::Invoke);
    let mut writes = invocations.filter(|event| newest(&event.value) == Some(value));
    let first = writes.next()?;
    writes.all(|write| write.key == first.key).then_some(first)
}

/// The value itself, the last element of a list, or the new value of a compare-and-set.
fn newest(value: &Value) -> Option<&Value> {
    value.as_list().map_or(Some(value), <[Value]>::last).filter(|it| !it.is_null())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, Op};

    /// The sentence for a read of key 1 that returns 7, after writes of these keys and values.
    fn after(writes: [(u64, &str); 2]) -> Option<String> {
        let operation =
            |(process, f)| Op { process, f, start: process, latency: 9, outcome: EventKind::Ok };
        let mut events =
            fixtures::history(&[(0, "write"), (1, "write"), (2, "read")].map(operation));
        for (event, (key, value)) in events.iter_mut().zip(writes) {
            (event.key, event.value) = (Some(key.into()), value.parse().unwrap());
        }
        events[5].key = Some(1.into());
        in_counterexample(
            &fixtures::invalid_check().counterexamples[0].operations[2..],
            &events,
            Effects::FAMILIAR,
        )
    }

    #[test]
    fn only_a_value_of_exactly_one_other_key_is_named() {
        assert_eq!(
            after([(1, "6"), (2, "7")]).unwrap(),
            "The answer to C may belong to another request: it has the value 7, which was sent to \
            key 2 at 0.001 s and never to key 1"
        );
        assert!(after([(2, "7"), (1, "[7, 8]")]).is_some(), "a compare-and-set only expects it");
        assert_eq!(after([(1, "7"), (1, "8")]), None, "a stale read");
        assert_eq!(after([(2, "7"), (1, "7")]), None, "a value of both keys");
        assert_eq!(after([(1, "5"), (2, "6")]), None, "a value of no key");
    }
}
