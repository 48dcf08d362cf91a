//! Notices during a run that a read of a register has missed an acknowledged write. Pure.
//!
//! The next write to that key would erase the evidence, so the scheduler lets the generator move to a
//! new key. A write that is already open may still erase it, so the same node is also asked again: if it
//! misses that write too, the final reads prove that the node lags. This only chooses what is tested; the
//! checkers decide.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use record::NodeId;
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};

/// The acknowledged writes to each key of one workload.
#[derive(Default)]
pub(super) struct MissedWrites {
    keys: BTreeMap<Value, Vec<AcknowledgedWrite>>,
    /// For each key and value, the number of writes that are open or have an unknown outcome. A read may
    /// return such a value at any time. A delete writes null.
    open: BTreeMap<(Value, Value), usize>,
    /// For each key with a missed write, how often each node was asked again.
    repetitions: BTreeMap<(Value, Option<NodeId>), usize>,
    /// The key that the next worker of each node reads.
    due: BTreeMap<Option<NodeId>, Value>,
}

struct AcknowledgedWrite {
    value: Value,
    sent: Duration,
    acknowledged: Duration,
}

/// Number of a key's latest writes that are remembered. A read that is further behind goes unnoticed,
/// unless it finds the key empty.
const WRITES_MAX: usize = 64;
/// Maximum number of times that a read of one key is repeated through one node.
const REPETITIONS_MAX: usize = 2;

impl MissedWrites {
    /// Takes note of an operation that is sent.
    pub(super) fn record_invocation(&mut self, Invocation { f, key, value }: &Invocation) {
        if let Some(write) = key.clone().zip(written(f, value)) {
            *self.open.entry(write).or_default() += 1;
        }
    }

    /// Asks for another read of `key` through the `node` that was behind.
    pub(super) fn repeat(&mut self, key: &Value, node: Option<NodeId>) {
        let count = self.repetitions.entry((key.clone(), node)).or_default();
        if *count < REPETITIONS_MAX {
            *count += 1;
            self.due.insert(node, key.clone());
        }
    }

    /// The read that replaces the next operation of a worker of `node`, if one is due.
    pub(super) fn next(&mut self, node: Option<NodeId>) -> Option<Invocation> {
        Some(Invocation { f: "read", key: Some(self.due.remove(&node)?), value: Value::Null })
    }

    /// Takes note of an operation that was `sent` and has completed `now`. Returns whether it is a read
    /// of a value that had been overwritten before the read was sent.
    pub(super) fn is_behind(&mut self, completion: &Event, sent: Duration, now: Duration) -> bool {
        let Event { kind, f, key: Some(key), value, .. } = completion else { return false };
        let writes = self.keys.entry(key.clone()).or_default();
        let Some(value) = written(f, value) else {
            if *kind != EventKind::Ok
                || f != "read"
                || self.open.contains_key(&(key.clone(), value.clone()))
            {
                return false;
            }
            let source = writes.iter().rfind(|write| write.value == *value);
            let written = source
                .map(|write| write.acknowledged)
                .or(value.is_null().then_some(Duration::ZERO));
            return written.is_some_and(|time| {
                writes.iter().any(|it| it.sent > time && it.acknowledged < sent)
            });
        };
        if *kind != EventKind::Info
            && let Entry::Occupied(mut open) = self.open.entry((key.clone(), value.clone()))
        {
            *open.get_mut() -= 1;
            if *open.get() == 0 {
                open.remove();
            }
        }
        if *kind == EventKind::Ok {
            writes.drain(..writes.len().saturating_sub(WRITES_MAX));
            writes.push(AcknowledgedWrite { value, sent, acknowledged: now });
        }
        false
    }
}

/// The value that an operation with this argument writes, if it is a write.
fn written(f: &str, argument: &Value) -> Option<Value> {
    match f {
        "write" => Some(argument.clone()),
        "cas" => Some(argument[1].clone()),
        "delete" => Some(Value::Null),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_is_repeated_through_its_node_a_few_times() {
        let mut watch = MissedWrites::default();
        let [own, other] = [1, 2].map(|number| Some(NodeId(number)));
        let repeated = [(); REPETITIONS_MAX + 1].map(|()| {
            watch.repeat(&7.into(), own);
            assert!(watch.next(other).is_none());
            watch.next(own).and_then(|read| read.key)
        });
        assert_eq!(repeated, [Some(7.into()), Some(7.into()), None]);
    }

    #[test]
    fn only_a_read_that_was_sent_after_a_newer_acknowledgement_is_behind() {
        let mut watch = MissedWrites::default();
        let mut is_behind = |f: &str, value: Value, sent, now| {
            let event = serde_json::json!({"index": 0, "time": 0, "process": 0, "type": "ok", "f": f, "key": 1, "value": value});
            watch.is_behind(
                &serde_json::from_value(event).unwrap(),
                Duration::from_secs(sent),
                Duration::from_secs(now),
            )
        };
        assert!(!is_behind("write", 1.into(), 1, 2) && !is_behind("write", 2.into(), 3, 5));
        assert!(!is_behind("read", 1.into(), 4, 6) && !is_behind("read", Value::Null, 1, 6));
        assert!(!is_behind("read", 2.into(), 6, 7) && !is_behind("read", 3.into(), 6, 7));
        assert!(is_behind("read", 1.into(), 6, 7) && is_behind("read", Value::Null, 3, 7));
        // A value that is being written again may be current.
        watch.record_invocation(&Invocation { f: "write", key: Some(1.into()), value: 1.into() });
        let read = serde_json::json!({"index": 0, "time": 0, "process": 0, "type": "ok", "f": "read", "key": 1, "value": 1});
        let [sent, now] = [8, 9].map(Duration::from_secs);
        assert!(!watch.is_behind(&serde_json::from_value(read).unwrap(), sent, now));
    }
}
