//! Follows each write of a built-in workload: which reads miss it, and which nodes show it in the end. Pure.
//!
//! ```text
//! write 2 ─ok   read → 1   ...   final reads → 2, 2, 2       on all nodes: the first read was stale
//! write 2 ─ok   read → 1   ...   final reads → 2, 1, 2       on some nodes: a replica is behind
//! write 2 ─ok   read → 1   ...   final reads → 1, 1, 1       on no node: the write is lost
//! ```
//!
//! | file | job |
//! |---|---|
//! | `accesses.rs` | turns the operations of each workload into reads and writes of objects |
//! | `messages.rs` | does that for queues, logs and watches, whose reads return only a part of the object |
//! | `accounts.rs` | decides whether the balances of a bank show all transfers |
//! | `missed.rs` | finds the writes that one read misses |

mod accesses;
mod accounts;
mod messages;
mod missed;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

use report::operations::{TimedOperation, pair_events};
use workloads::history::{Event, EventKind, Value};
use workloads::workload::{Interface, Workload};

use self::missed::ReadIndex;
use crate::promise::Part;

/// The properties under which a read shows every write that was acknowledged before the read began.
const CURRENT_READS: [&str; 4] =
    ["linearizable", "strict-serializable", "counter-bounds", "revisions"];

/// Whether the properties of a workload forbid stale reads.
pub fn forbids_stale_reads(part: &Part) -> bool {
    part.expectations().iter().any(|it| CURRENT_READS.contains(&it.property))
}

/// The property, if any, under which the writes of a workload take effect in their real-time order.
pub fn real_time_property(part: &Part) -> Option<&'static str> {
    let mut properties = part.expectations().into_iter().map(|it| it.property);
    properties.find(|it| CURRENT_READS.contains(it) || *it == "bounded-staleness")
}

/// How the writes to an object determine the result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    /// A read returns the value of the last write.
    Register,
    /// A read returns a list with the values of all writes.
    Collection,
    /// A read returns the sum of all writes, which are positive.
    Counter,
    /// A read returns the balances after all transfers.
    Accounts,
    /// A read delivers some messages. The value of its access lists those that it should have delivered.
    Messages,
}

impl ObjectKind {
    /// `None` if clients cannot read back what they wrote, as with locks, and for a custom workload.
    pub fn of(workload: &Workload) -> Option<ObjectKind> {
        ObjectKind::of_interface(workload.interface).filter(|_| workload.is_built_in())
    }

    fn of_interface(interface: Interface) -> Option<ObjectKind> {
        use Interface::*;
        match interface {
            Register | SizedRegister | KeyValue | Text | MultiRegister | ReadWrite | WriteOnce
            | Sequential => Some(ObjectKind::Register),
            Set | SetValue | LockSet | ListAppend | Monotonic => Some(ObjectKind::Collection),
            Counter => Some(ObjectKind::Counter),
            Bank => Some(ObjectKind::Accounts),
            Queue | Log | Watch => Some(ObjectKind::Messages),
            Lock | Lease | UniqueIds => None,
        }
    }
}

/// A read or a write of one object. A transaction, a scan or a compare-and-set has several.
struct Access<'a> {
    operation: TimedOperation<'a>,
    value: Value,
}

impl Access<'_> {
    /// The index of the event that invoked it.
    fn sent(&self) -> u64 {
        self.operation.invocation.index
    }

    /// The index of the event that acknowledged it.
    fn acknowledged(&self) -> Option<u64> {
        self.operation.completion.filter(|it| it.kind == EventKind::Ok).map(|it| it.index)
    }
}

/// The successful reads of one object, and the writes that have not failed.
#[derive(Default)]
struct ObjectHistory<'a> {
    writes: Vec<Access<'a>>,
    reads: Vec<Access<'a>>,
    /// The last invocation that asked for the whole object and wrote nothing.
    request: Option<&'a Event>,
}

/// The key of an operation, and the key inside its transaction, scan or poll.
pub(crate) type ObjectName = (Option<Value>, Option<Value>);
type Objects<'a> = BTreeMap<ObjectName, ObjectHistory<'a>>;

/// The reads and writes of one workload, by object.
pub struct Visibility<'a> {
    /// The kind of all its objects.
    pub kind: ObjectKind,
    /// Whether a write takes effect after all writes that were acknowledged before it began.
    is_in_real_time: bool,
    objects: Objects<'a>,
    /// The nodes whose last read has failed.
    refusing: BTreeSet<Option<&'a str>>,
}

/// A read that does not show a write, although that write had taken effect before the read was sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BehindRead<'a> {
    pub read: TimedOperation<'a>,
    /// The earliest write that `read` has missed, or for a sum the last write
    /// before `read`, which `read` may well include.
    pub write: TimedOperation<'a>,
    pub lack: Lack,
    /// Whether a read that was sent later shows a missed write, or a value that was built on one.
    pub(crate) arrives_later: bool,
    /// The time at which the node of `read` had first returned a missed write itself, if it had.
    pub(crate) shown_by_node_at: Option<u64>,
    /// For a register: the start of the last operation through another node that saw a missed write
    /// before `read` ended. The node that acknowledged the write counts only while `read` was open.
    pub(crate) seen_elsewhere_at: Option<u64>,
    /// For a register: whether the next value came from a write that was open before `read` ended and never
    /// got an answer, while no other write was acknowledged.
    pub(crate) is_replaced_unanswered: bool,
}

impl<'a> BehindRead<'a> {
    /// A read of which nothing is known but what it lacks.
    fn new(read: TimedOperation<'a>, write: TimedOperation<'a>, lack: Lack) -> BehindRead<'a> {
        BehindRead {
            read,
            write,
            lack,
            arrives_later: false,
            shown_by_node_at: None,
            seen_elsewhere_at: None,
            is_replaced_unanswered: false,
        }
    }
}

/// What a read is known to lack. A sum does not tell which of its writes are missing.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lack {
    /// A message, or an element, which is given if it is a number.
    Write(Option<i64>),
    /// The value of a register. Later writes may have replaced that value, and the read lacks those too.
    Value,
    /// The counter was at least at this value when the read began.
    Additions(i64),
    Transfers,
}

/// What the final reads show of one object that has acknowledged writes.
pub struct FinalState<'a> {
    pub(crate) name: ObjectName,
    /// The read to repeat for more evidence.
    pub request: Option<&'a Event>,
    /// The number of acknowledged writes.
    pub(crate) writes: usize,
    /// The last read through each node.
    pub reads: Vec<TimedOperation<'a>>,
    /// Those of the reads that lack an acknowledged write.
    pub(crate) behind: Vec<BehindRead<'a>>,
    /// Whether all the reads lack one and the same write.
    pub(crate) is_lost: bool,
    /// The nodes whose answer may still change: they lack a write that took effect, or they disagree.
    pub unsettled: BTreeSet<Option<&'a str>>,
}

impl<'a> Visibility<'a> {
    /// `None` for a workload without an [`ObjectKind`].
    pub fn of(part: &Part, events: &'a [Event]) -> Option<Visibility<'a>> {
        let interface = part.workload.interface;
        ObjectKind::of(part.workload)?;
        // Revisions order the writes that watches see.
        let is_in_real_time = real_time_property(part).is_some() || interface == Interface::Watch;
        Visibility::of_interface(interface, is_in_real_time, events)
    }

    fn of_interface(
        interface: Interface,
        is_in_real_time: bool,
        events: &'a [Event],
    ) -> Option<Visibility<'a>> {
        let operations = pair_events(events);
        // A scan shows the state itself, and needs no old revisions.
        let has_scans =
            interface == Interface::Watch && operations.iter().any(|it| it.invocation.f == "scan");
        let kind =
            if has_scans { ObjectKind::Register } else { ObjectKind::of_interface(interface)? };
        let objects = match kind {
            ObjectKind::Messages => messages::accesses_by_object(interface, &operations),
            _ => accesses::accesses_by_object(interface, &operations),
        };
        let requests = objects.values().filter_map(|it| it.request);
        let read_functions = BTreeSet::from_iter(requests.map(|it| &it.f));
        let reads = operations.iter().filter(|it| read_functions.contains(&it.invocation.f));
        let last = BTreeMap::from_iter(reads.map(|it| (it.node(), it.outcome())));
        let refusing = last.into_iter().filter(|it| it.1 != EventKind::Ok).map(|it| it.0).collect();
        Some(Visibility { kind, is_in_real_time, objects, refusing })
    }

    /// All reads that have missed a write, in the order in which they were sent.
    pub(crate) fn behind_reads(&self) -> Vec<BehindRead<'a>> {
        let of_object = |object: &ObjectHistory<'a>| {
            let index = ReadIndex::new(self.kind, object);
            Vec::from_iter(object.reads.iter().filter_map(|read| index.as_behind_read(read)))
        };
        let mut all = Vec::from_iter(self.objects.values().flat_map(of_object));
        all.sort_by_key(|it| it.read.invocation.index);
        all
    }

    /// Whether a write that was sent after `time` has been acknowledged.
    pub(crate) fn has_write_since(&self, time: u64) -> bool {
        let mut writes = self.objects.values().flat_map(|it| &it.writes);
        writes.any(|it| it.operation.invocation.time > time && it.acknowledged().is_some())
    }

    /// The state of each written object, by the reads from the time `since` on.
    pub fn final_states(&self, since: u64) -> Vec<FinalState<'a>> {
        let state = |(name, object): (&ObjectName, &ObjectHistory<'a>)| {
            let last_write = object.writes.iter().filter_map(Access::acknowledged).max()?;
            let reads = object.reads.iter();
            let reads =
                reads.filter(|it| it.operation.invocation.time >= since && it.sent() > last_write);
            let by_node = BTreeMap::from_iter(reads.map(|read| (read.operation.node(), read)));
            let mut reads = Vec::from_iter(by_node.into_values());
            reads.sort_by_key(|read| read.sent());
            let state = self.final_state(name, object, &reads);
            // A deposed leader serves its own writes until it steps down. They are lost if no other node has them.
            let is_deposed = |node| {
                self.refusing.contains(&node)
                    && state.behind.iter().any(|it| it.read.node() == node)
            };
            let count = reads.len();
            reads.retain(|read| !is_deposed(read.operation.node()));
            let of_others = (reads.len() < count).then(|| self.final_state(name, object, &reads));
            Some(match of_others.filter(|it| it.is_lost && !state.is_lost) {
                Some(lost) => FinalState { unsettled: state.unsettled, ..lost },
                None => state,
            })
        };
        self.objects.iter().filter_map(state).collect()
    }

    fn final_state(
        &self,
        name: &ObjectName,
        object: &ObjectHistory<'a>,
        reads: &[&Access<'a>],
    ) -> FinalState<'a> {
        let index = ReadIndex::new(self.kind, object);
        let differ = self.kind == ObjectKind::Register
            && reads.iter().any(|read| read.value != reads[0].value);
        let mut unsettled = BTreeSet::new();
        let mut lacking = Vec::new();
        for read in reads {
            let mut missed = index.missed(read);
            missed.retain(|write| self.is_in_real_time || index.must_follow(write, read));
            unsettled.extend((differ || !missed.is_empty()).then(|| read.operation.node()));
            missed.retain(|write| write.acknowledged().is_some());
            lacking.push(BTreeMap::from_iter(missed.into_iter().map(|it| (it.sent(), it))));
        }
        let is_nowhere = |sent: &u64| lacking.iter().all(|it| it.contains_key(sent));
        let lost = lacking.iter().flatten().find(|(sent, _)| is_nowhere(sent)).map(|(_, it)| *it);
        // Nodes that keep different acknowledged writes of a register each lack the write of the other.
        let source = |read: &Access<'a>| {
            object.writes.iter().rfind(|it| it.value == read.value && it.acknowledged().is_some())
        };
        let is_split = differ && lacking.iter().all(BTreeMap::is_empty);
        let rival = reads.last().filter(|_| is_split).and_then(|read| source(read));
        let behind = reads.iter().zip(&lacking).filter_map(|(read, lacks)| {
            let rival = rival.filter(|it| it.value != read.value && source(read).is_some());
            let write = lost.or(lacks.values().next().copied()).or(rival)?;
            Some(BehindRead::new(read.operation, write.operation, index.lack(read, write)))
        });
        FinalState {
            name: name.clone(),
            request: object.request,
            writes: object.writes.iter().filter_map(Access::acknowledged).count(),
            reads: reads.iter().map(|read| read.operation).collect(),
            behind: behind.collect(),
            is_lost: lost.is_some(),
            unsettled,
        }
    }

    /// The reads that have missed a write of `state` since the nodes that lack it last showed it.
    pub(crate) fn last_misses(&self, state: &FinalState<'a>) -> Vec<BehindRead<'a>> {
        let Some(object) = self.objects.get(&state.name) else { return Vec::new() };
        let index = ReadIndex::new(self.kind, object);
        // A sum does not tell which write it lacks.
        let is_sum = matches!(self.kind, ObjectKind::Counter | ObjectKind::Accounts);
        let is_lacking = |write: &&Access<'a>| {
            is_sum || state.behind.iter().any(|it| it.write.invocation.index == write.sent())
        };
        let reads = object.reads.iter().rev().filter(|read| {
            state.is_lost || state.behind.iter().any(|it| it.read.node() == read.operation.node())
        });
        let as_miss = |read: &Access<'a>| {
            let write = index.missed(read).into_iter().find(is_lacking)?;
            Some(BehindRead::new(read.operation, write.operation, index.lack(read, write)))
        };
        reads.map_while(as_miss).collect()
    }
}
