//! Notices during a run that a read of a register has missed an acknowledged write. Pure.
//!
//! The next write to that key would erase the evidence, so the scheduler lets the generator move to a
//! new key. A write that is already open may still erase it, so the same node is also asked again: if it
//! misses that write too, the final reads prove that the node lags. This only chooses what is tested; the
//! checkers decide.

use std::collections::BTreeMap;
use std::time::Duration;

use record::NodeId;
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};

/// The acknowledged writes to each key of one workload whose written values never repeat.
#[derive(Default)]
pub(super) struct MissedWrites {
    keys: BTreeMap<Value, Vec<AcknowledgedWrite>>,
    /// Whether the workload deletes keys. An empty read may then have seen a delete that is still open.
    has_deletes: bool,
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
    pub(super) fn new(has_deletes: bool) -> MissedWrites {
        MissedWrites { has_deletes, ..MissedWrites::default() }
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
        let Some(key) = completion.key.as_ref().filter(|_| completion.kind == EventKind::Ok) else {
            return false;
        };
        let writes = self.keys.entry(key.clone()).or_default();
        let value = match completion.f.as_str() {
            "read" => {
                let read_write = writes.iter().find(|write| write.value == completion.value);
                let written = match completion.value.is_null() {
                    true => (!self.has_deletes).then_some(Duration::ZERO),
                    false => read_write.map(|write| write.acknowledged),
                };
                return written.is_some_and(|time| {
                    writes.iter().any(|it| it.sent > time && it.acknowledged < sent)
                });
            }
            "cas" => completion.value[1].clone(),
            "write" => completion.value.clone(),
            _ => Value::Null,
        };
        writes.drain(..writes.len().saturating_sub(WRITES_MAX));
        writes.push(AcknowledgedWrite { value, sent, acknowledged: now });
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_is_repeated_through_its_node_a_few_times() {
        let mut watch = MissedWrites::new(false);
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
        let mut watch = MissedWrites::new(false);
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
    }
}
