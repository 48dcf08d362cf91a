//! Finds the reads that miss an acknowledged write, and follows whether that write ever appears. Pure.
//!
//! ```text
//! write 2 ─ok   read → 1   ...   read → 2                    2 arrived late: a stale read
//! write 2 ─ok   read → 1   ...   final reads → 1, 1, 1       2 never appears: a lost write
//! ```
//!
//! The checkers decide whether a history is valid. This module only tells which kind of wrong data an
//! invalid history shows, and which final reads must be repeated to find that out.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use check::promise::Part;
use report::operations::{TimedOperation, pair};
use workloads::history::{Event, EventKind, Value};
use workloads::workload::Interface;

/// The properties under which writes take effect in their real-time order. Under any other property, an
/// older write may rightly overwrite a newer one.
const REAL_TIME_PROPERTIES: [&str; 5] =
    ["linearizable", "strict-serializable", "counter-bounds", "bounded-staleness", "revisions"];

/// How the writes to an object determine the result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    /// A read returns the value of the last write.
    Register,
    /// A read returns a list with the values of all writes.
    Collection,
    /// A read returns the sum of all writes, which are positive.
    Counter,
}

/// A read or a write of one object. A transaction, a scan or a compare-and-set has several.
#[derive(Clone)]
struct Access<'a> {
    operation: TimedOperation<'a>,
    value: Cow<'a, Value>,
}

/// The successful reads of one register, collection or counter, and the writes that have not failed.
#[derive(Default)]
struct ObjectHistory<'a> {
    writes: Vec<Access<'a>>,
    reads: Vec<Access<'a>>,
}

/// The reads and writes of one workload, by object. An object is named by the key of the operation and
/// by the key inside the transaction or scan, if there is one.
pub(crate) struct Visibility<'a> {
    pub(crate) kind: ObjectKind,
    objects: BTreeMap<(Option<&'a Value>, Option<&'a Value>), ObjectHistory<'a>>,
}

/// A read that does not show a write, although that write was acknowledged before the read was sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BehindRead<'a> {
    pub(crate) read: TimedOperation<'a>,
    /// The earliest write that `read` has missed.
    pub(crate) write: TimedOperation<'a>,
    /// Whether a read that was sent later shows a missed write, which was therefore not lost.
    pub(crate) arrives_later: bool,
    /// The time at which the node of `read` had first returned a missed write itself, if it had.
    pub(crate) shown_by_node_at: Option<u64>,
}

/// The last read of one object through each node.
pub(crate) struct LastReads<'a> {
    pub(crate) current: Vec<TimedOperation<'a>>,
    pub(crate) behind: Vec<BehindRead<'a>>,
    /// Whether two of the reads returned different values of a register.
    pub(crate) disagree: bool,
}

/// The value of a map's field, or null.
fn field<'a>(map: &'a Value, name: &str) -> &'a Value {
    map.get(name).unwrap_or(&Value::Null)
}

impl<'a> Visibility<'a> {
    /// `None` for a workload whose reads do not show single writes, such as `bank`, and for a custom one.
    pub(crate) fn of(part: &Part, events: &'a [Event]) -> Option<Visibility<'a>> {
        let is_in_real_time =
            part.expectations().iter().any(|it| REAL_TIME_PROPERTIES.contains(&it.property));
        Visibility::of_interface(part.workload.interface, events)
            .filter(|_| is_in_real_time && part.workload.is_built_in())
    }

    fn of_interface(interface: Interface, events: &'a [Event]) -> Option<Visibility<'a>> {
        use Interface::*;
        let kind = match interface {
            Register | SizedRegister | KeyValue | Text | MultiRegister | ReadWrite | WriteOnce
            | Watch => ObjectKind::Register,
            Set | SetValue | LockSet | ListAppend => ObjectKind::Collection,
            Counter => ObjectKind::Counter,
            _ => return None,
        };
        let mut visibility = Visibility { kind, objects: BTreeMap::new() };
        for operation in pair(events).into_iter().filter(|it| it.outcome() != EventKind::Fail) {
            visibility.add(interface, operation);
        }
        Some(visibility)
    }

    fn add(&mut self, interface: Interface, operation: TimedOperation<'a>) {
        let Event { f, key, value: argument, .. } = operation.invocation;
        let result = operation.completion.filter(|it| it.kind == EventKind::Ok).map(|it| &it.value);
        let access = |value: &'a Value| {
            // A text is identified by its last piece, because each piece is written only once.
            let text = value.as_str().filter(|_| interface == Interface::Text);
            let piece = text.map(|text| {
                text.trim_end_matches(',').rsplit([',', '-']).next().unwrap_or_default()
            });
            let piece =
                piece.map(|piece| if piece.is_empty() { Value::Null } else { Value::from(piece) });
            Access { operation, value: piece.map_or(Cow::Borrowed(value), Cow::Owned) }
        };
        let (key, objects) = (key.as_ref(), &mut self.objects);
        match f.as_str() {
            "scan" if interface == Interface::Watch => {
                let Some(pages) =
                    result.and_then(Value::as_list).filter(|_| field(argument, "at").is_null())
                else {
                    return;
                };
                let entries = Vec::from_iter(
                    pages.iter().flat_map(|page| field(page, "entries").as_list()).flatten(),
                );
                let prefix = field(argument, "prefix").as_str().unwrap_or_default();
                for ((_, name), object) in objects {
                    if name.and_then(Value::as_str).is_some_and(|name| name.starts_with(prefix)) {
                        let entry = entries.iter().find(|entry| Some(field(entry, "key")) == *name);
                        object.reads.push(access(
                            entry.map_or(&Value::Null, |entry| field(entry, "value")),
                        ));
                    }
                }
            }
            "put" | "read-put" => objects
                .entry((None, Some(&argument[0])))
                .or_default()
                .writes
                .push(access(&argument[1])),
            "delete" => {
                let name = (interface == Interface::Watch).then_some(argument);
                objects.entry((key, name)).or_default().writes.push(access(&Value::Null));
            }
            "read" | "scan" => {
                objects.entry((key, None)).or_default().reads.extend(result.map(access))
            }
            "write" | "add" | "append" => {
                objects.entry((key, None)).or_default().writes.push(access(argument))
            }
            "cas" => {
                let object = objects.entry((key, None)).or_default();
                object.reads.extend(result.map(|_| access(&argument[0])));
                object.writes.push(access(&argument[1]));
            }
            "txn" => {
                for step in result.unwrap_or(argument).as_list().unwrap_or_default() {
                    let object = objects.entry((key, Some(&step[1]))).or_default();
                    if step[0].as_str() != Some("r") {
                        object.writes.push(access(&step[2]));
                    } else if result.is_some() {
                        object.reads.push(access(&step[2]));
                    }
                }
            }
            _ => {}
        }
    }

    /// All reads that have missed an acknowledged write, in the order in which they were sent.
    pub(crate) fn behind_reads(&self) -> Vec<BehindRead<'a>> {
        let of_object = |object: &ObjectHistory<'a>| {
            let index = ReadIndex::new(self.kind, object);
            Vec::from_iter(object.reads.iter().filter_map(|read| index.behind(read)))
        };
        let mut all = Vec::from_iter(self.objects.values().flat_map(of_object));
        all.sort_by_key(|it| it.read.invocation.index);
        all
    }

    /// Whether a write that was sent after `time` has been acknowledged.
    pub(crate) fn has_write_since(&self, time: u64) -> bool {
        let mut writes = self.objects.values().flat_map(|it| &it.writes).map(|it| it.operation);
        writes.any(|it| it.invocation.time > time && it.outcome() == EventKind::Ok)
    }

    /// For each object, the last read through each node, among the reads that `is_final` selects.
    pub(crate) fn last_reads(&self, is_final: impl Fn(&Event) -> bool) -> Vec<LastReads<'a>> {
        let of_object = |object: &ObjectHistory<'a>| {
            let reads = object.reads.iter().filter(|read| is_final(read.operation.invocation));
            let by_node = BTreeMap::from_iter(reads.map(|read| (read.operation.node(), read)));
            let values = BTreeSet::from_iter(by_node.values().map(|read| &read.value));
            let disagree = self.kind == ObjectKind::Register && values.len() > 1;
            let mut last = LastReads { current: Vec::new(), behind: Vec::new(), disagree };
            let index = ReadIndex::new(self.kind, object);
            for read in by_node.into_values() {
                match index.behind(read) {
                    Some(behind) => last.behind.push(behind),
                    None => last.current.push(read.operation),
                }
            }
            last
        };
        self.objects.values().map(of_object).collect()
    }
}

/// Looks up when the reads of one object have shown each value.
struct ReadIndex<'o, 'a> {
    kind: ObjectKind,
    object: &'o ObjectHistory<'a>,
    /// For each value or element, the index of the last event that invoked a read which returned it, and
    /// for each node the completion of the first such read.
    shown: BTreeMap<&'o Value, (u64, BTreeMap<Option<&'a str>, &'a Event>)>,
}

impl<'o, 'a> ReadIndex<'o, 'a> {
    fn new(kind: ObjectKind, object: &'o ObjectHistory<'a>) -> ReadIndex<'o, 'a> {
        let mut index = ReadIndex { kind, object, shown: BTreeMap::new() };
        for Access { operation, value } in &object.reads {
            let values = match kind {
                ObjectKind::Collection => value.as_list().unwrap_or_default(),
                ObjectKind::Register | ObjectKind::Counter => std::slice::from_ref(&**value),
            };
            for (value, completion) in values.iter().zip(operation.completion.into_iter().cycle()) {
                let (last, by_node) = index.shown.entry(value).or_default();
                *last = operation.invocation.index;
                by_node.entry(operation.node()).or_insert(completion);
            }
        }
        index
    }

    /// The writes that were acknowledged before `read` was sent, and that `read` does not reflect.
    fn missed(&self, read: &Access<'a>) -> Vec<&'o Access<'a>> {
        let acknowledged = |write: &Access<'_>| {
            write.operation.completion.filter(|it| it.kind == EventKind::Ok).map(|it| it.index)
        };
        let writes = &self.object.writes;
        let before = writes.iter().filter(|it| {
            acknowledged(it).is_some_and(|index| index < read.operation.invocation.index)
        });
        match self.kind {
            ObjectKind::Collection => {
                let elements = BTreeSet::from_iter(read.value.as_list().unwrap_or_default());
                before.filter(|write| !elements.contains(&*write.value)).collect()
            }
            ObjectKind::Counter => {
                let sum: i64 = before.clone().filter_map(|write| write.value.as_i64()).sum();
                Vec::from_iter(
                    before.rev().take(1).filter(|_| read.value.as_i64().unwrap_or(0) < sum),
                )
            }
            ObjectKind::Register => {
                // Any write of the returned value may be the one that was read, and an empty register may
                // still be in its initial state. A write is missed if it began after all of these took effect.
                let end = read.operation.completion.map_or(u64::MAX, |it| it.index);
                let sources =
                    Vec::from_iter(writes.iter().filter(|it| {
                        it.value == read.value && it.operation.invocation.index < end
                    }));
                let first_read = self
                    .shown
                    .get(&*read.value)
                    .and_then(|(_, by_node)| by_node.values().map(|it| it.index).min());
                let first_read = first_read.filter(|_| sources.len() == 1 && !read.value.is_null());
                let took_effect = sources.iter().map(|it| {
                    acknowledged(it).into_iter().chain(first_read).min().unwrap_or(u64::MAX)
                });
                // A value that nobody wrote is another anomaly.
                let Some(settled) = took_effect.chain(read.value.is_null().then_some(0)).max()
                else {
                    return Vec::new();
                };
                before
                    .filter(|write| {
                        write.operation.invocation.index >= settled && write.value != read.value
                    })
                    .collect()
            }
        }
    }

    fn behind(&self, read: &Access<'a>) -> Option<BehindRead<'a>> {
        let missed = self.missed(read);
        let write = missed.first()?.operation;
        let sent = read.operation.invocation.index;
        let newer = match self.kind {
            ObjectKind::Counter => Vec::from_iter(
                self.shown
                    .iter()
                    .filter(|(sum, _)| sum.as_i64() > read.value.as_i64())
                    .map(|(_, it)| it),
            ),
            _ => missed.iter().filter_map(|write| self.shown.get(&*write.value)).collect(),
        };
        let arrives_later = match self.kind {
            // Later increments raise the sum too, so only a read that lacks nothing shows the arrival.
            ObjectKind::Counter => {
                self.object.reads.last().is_some_and(|last| self.missed(last).is_empty())
            }
            _ => newer.iter().any(|(last, _)| *last > sent),
        };
        let by_node = newer.iter().filter_map(|(_, by_node)| by_node.get(&read.operation.node()));
        // A compare-and-set may take another path than a read. A counter's `write` is only its latest increment.
        let shown_by_node_at = by_node
            .filter(|it| it.index < sent && it.f == read.operation.invocation.f)
            .filter(|it| self.kind == ObjectKind::Counter || it.index > write.invocation.index)
            .map(|it| it.time)
            .min();
        Some(BehindRead { read: read.operation, write, arrives_later, shown_by_node_at })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    /// A history of operations that do not overlap, one per second. Each is `NODE F ARGUMENT`, followed
    /// by a result if that differs from the argument, or by `?` if its outcome is unknown.
    pub(crate) fn history(operations: &str) -> Vec<Event> {
        let mut events = Vec::new();
        for (process, operation) in operations.split("; ").enumerate() {
            let words = Vec::from_iter(operation.split(' '));
            let json =
                |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
            let outcome = if words.last() == Some(&"?") { "info" } else { "ok" };
            let key = (!["put", "scan"].contains(&words[1])).then_some(0);
            for (kind, value) in [("invoke", words[2]), (outcome, words[words.len() - 1])] {
                let (index, time) = (events.len(), events.len() * 500_000_000);
                let event = json!({"index": index, "time": time, "process": process, "type": kind,
                    "f": words[1], "key": key, "value": json(value), "node": words[0]});
                events.push(serde_json::from_value(event).unwrap());
            }
        }
        events
    }

    /// For each read that is behind, whether the missed write arrives later.
    fn behind(interface: Interface, operations: &str) -> Vec<bool> {
        let events = history(operations);
        let all = Visibility::of_interface(interface, &events).unwrap().behind_reads();
        all.iter().map(|it| it.arrives_later).collect()
    }

    #[test]
    fn a_register_read_is_behind_only_if_every_write_of_its_value_was_overwritten() {
        let behind = |operations| behind(Interface::KeyValue, operations);
        assert_eq!(behind("n1 write 1; n1 write 2; n2 read null 1; n2 read null 2"), [true]);
        assert_eq!(
            behind("n1 write 1; n1 cas [1,2]; n2 read null 1; n2 read null null"),
            [false, false]
        );
        assert_eq!(behind("n1 write 1 ?; n1 read null 1; n1 write 2; n2 read null 1"), [false]);
        for explained in [
            "n1 write 1 ?; n1 write 2; n2 read null 1",
            "n1 write 1; n1 write 2 ?; n2 read null 1",
            "n1 write 1; n1 write 2; n1 write 1; n2 read null 1",
            "n1 delete null ?; n1 write 1; n2 read null null",
            "n1 write 1; n2 read null 7",
        ] {
            assert_eq!(behind(explained), [false; 0], "{explained}");
        }
    }

    #[test]
    fn each_kind_of_object_shows_late_and_missing_writes() {
        let scan = |entries| format!(r#"n2 scan {{"prefix":"a"}} [{{"entries":[{entries}]}}]"#);
        let (empty, full) = (scan(""), scan(r#"{"key":"ab","value":1}"#));
        for (interface, write, old, new) in [
            (Interface::Set, "n1 add 1", "n2 read null []", "n2 read null [1]"),
            (Interface::Counter, "n1 add 2", "n2 read null 0", "n2 read null 2"),
            (
                Interface::Text,
                r#"n1 write "1,"; n1 append "11,""#,
                r#"n2 read null "1,""#,
                r#"n2 read null "1,11,""#,
            ),
            (
                Interface::ListAppend,
                r#"n1 txn [["append",3,1]]"#,
                r#"n2 txn [["r",3,[]]]"#,
                r#"n2 txn [["r",3,[1]]]"#,
            ),
            (
                Interface::ReadWrite,
                r#"n1 txn [["w",3,1]]"#,
                r#"n2 txn [["r",3,null]]"#,
                r#"n2 txn [["r",3,1]]"#,
            ),
            (Interface::Watch, r#"n1 put ["ab",1]"#, &empty, &full),
        ] {
            assert_eq!(
                behind(interface, &format!("{write}; {old}; {new}")),
                [true],
                "{interface:?}"
            );
            assert_eq!(
                behind(interface, &format!("{write}; {new}; {old}")),
                [false],
                "{interface:?}"
            );
        }
    }
}
