//! Turns the operations on queues, logs and watched ranges into writes, and into reads that list the
//! messages which they lack.
//!
//! A read may end early. So a read lacks an undelivered message only if it got past that message: the
//! queue was empty, a later position arrived, or a later write took the position of the message. A read
//! that stopped short of an undelivered message is no evidence either way.

use std::collections::{BTreeMap, BTreeSet};

use report::operations::TimedOperation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use super::accesses::{elements, field, ok_result};
use super::{Access, ObjectHistory, ObjectName, Objects};

pub(super) fn accesses_by_object<'a>(
    interface: Interface,
    operations: &[TimedOperation<'a>],
) -> Objects<'a> {
    let mut by_object: BTreeMap<ObjectName, Vec<TimedOperation<'a>>> = BTreeMap::new();
    for operation in operations {
        let argument = &operation.invocation.value;
        let inner = match operation.invocation.f.as_str() {
            "send" => Some(Value::from(argument[0][1].to_string())),
            "poll" => argument[0][1].as_map().and_then(|logs| Some(logs.first()?.0.clone())),
            "put" => argument[0]
                .as_str()
                .and_then(|key| key.split_inclusive('/').next())
                .map(Value::from),
            "watch" => argument.get("prefix").cloned(),
            _ => None,
        };
        by_object.entry((operation.invocation.key.clone(), inner)).or_default().push(*operation);
    }
    let history = match interface {
        Interface::Queue => queue,
        Interface::Log => log,
        _ => range,
    };
    by_object.into_iter().map(|(name, operations)| (name, history(&operations))).collect()
}

/// An acknowledged write, and the offset or revision that it was given.
struct Message<'a> {
    operation: TimedOperation<'a>,
    value: &'a Value,
    position: Option<i64>,
    /// The index of a write that was sent after its acknowledgement, and was given its position again.
    replaced: Option<u64>,
}

impl Message<'_> {
    fn is_replaced_before(&self, read: &TimedOperation<'_>) -> bool {
        self.replaced.is_some_and(|index| index < read.invocation.index)
    }
}

/// The acknowledged operations with the function `f`. `parts` gives the message and its position from an
/// argument and a result.
fn messages<'a>(
    operations: &[TimedOperation<'a>],
    f: &str,
    parts: impl Fn(&'a Value, &'a Value) -> (&'a Value, Option<i64>),
) -> Vec<Message<'a>> {
    let mut all = Vec::new();
    let mut last_sent = BTreeMap::new();
    for &operation in operations.iter().filter(|it| it.invocation.f == f) {
        let Some(result) = ok_result(&operation) else { continue };
        let (value, position) = parts(&operation.invocation.value, result);
        last_sent.extend(position.map(|position| (position, operation.invocation.index)));
        all.push(Message { operation, value, position, replaced: None });
    }
    for message in &mut all {
        let last = message.position.and_then(|position| last_sent.get(&position)).copied();
        message.replaced = last.filter(|_| last > message.operation.completion.map(|it| it.index));
    }
    all
}

impl<'a> ObjectHistory<'a> {
    fn of_messages(messages: &[Message<'a>]) -> ObjectHistory<'a> {
        let write = |it: &Message<'a>| Access { operation: it.operation, value: it.value.clone() };
        ObjectHistory { writes: messages.iter().map(write).collect(), ..ObjectHistory::default() }
    }

    /// Adds a read that got as far as the position `reached`.
    fn add_delivery(
        &mut self,
        read: TimedOperation<'a>,
        undelivered: &[&Message<'a>],
        reached: i64,
    ) {
        self.request = Some(read.invocation);
        let is_passed = |it: &&&Message<'a>| {
            it.is_replaced_before(&read) || it.position.unwrap_or(i64::MAX) <= reached
        };
        let lacking =
            Vec::from_iter(undelivered.iter().filter(is_passed).map(|it| it.value.clone()));
        if read.outcome() == EventKind::Ok && lacking.is_empty() == undelivered.is_empty() {
            self.reads.push(Access { operation: read, value: Value::from(lacking) });
        }
    }
}

/// The history of a queue. Each dequeue with an unknown outcome may have taken one element.
fn queue<'a>(operations: &[TimedOperation<'a>]) -> ObjectHistory<'a> {
    let enqueued = messages(operations, "enqueue", |argument, _| (argument, None));
    let dequeues = operations.iter().filter(|it| it.invocation.f == "dequeue");
    let taken = BTreeSet::from_iter(dequeues.clone().filter_map(ok_result));
    let mut left = Vec::from_iter(enqueued.iter().filter(|it| !taken.contains(it.value)));
    if left.len() <= dequeues.clone().filter(|it| it.outcome() == EventKind::Info).count() {
        left.clear();
    }
    let mut queue = ObjectHistory::of_messages(&enqueued);
    for dequeue in dequeues {
        let is_empty = ok_result(dequeue).is_some_and(Value::is_null);
        queue.add_delivery(*dequeue, &left, if is_empty { i64::MAX } else { i64::MIN });
    }
    queue
}

/// The history of a log. A consumer cannot poll a message again, so a message that was polled counts as kept until
/// another message takes its offset.
fn log<'a>(operations: &[TimedOperation<'a>]) -> ObjectHistory<'a> {
    let polls = operations.iter().filter(|it| it.invocation.f == "poll");
    let polled = |poll: &TimedOperation<'a>| {
        let logs = ok_result(poll).and_then(|steps| steps[0][1].as_map()).unwrap_or_default();
        logs.iter().flat_map(|(_, pairs)| elements(pairs)).map(|pair| (&pair[1], pair[0].as_i64()))
    };
    let offsets = BTreeMap::from_iter(polls.clone().flat_map(polled));
    let sent = messages(operations, "send", |argument, result| {
        let message = &argument[0][2];
        (message, offsets.get(message).copied().unwrap_or(result[0][2][0].as_i64()))
    });
    let mut log = ObjectHistory::of_messages(&sent);
    for poll in polls {
        let last = polled(poll).filter_map(|(_, offset)| offset).max();
        let is_left =
            |it: &&Message<'a>| it.is_replaced_before(poll) || !offsets.contains_key(it.value);
        log.add_delivery(
            *poll,
            &Vec::from_iter(sent.iter().filter(is_left)),
            last.unwrap_or(i64::MAX),
        );
    }
    log
}

/// The history of a watched range. Only a watch from the first put of a range can show all its puts.
fn range<'a>(operations: &[TimedOperation<'a>]) -> ObjectHistory<'a> {
    let revision = |of: &Value| field(of, "revision").as_i64();
    let puts = messages(operations, "put", |argument, result| (&argument[1], revision(result)));
    let first = puts.iter().filter_map(|put| put.position).min();
    let mut range = ObjectHistory::of_messages(&puts);
    for watch in operations {
        if field(&watch.invocation.value, "from").as_i64().is_none_or(|from| Some(from) > first) {
            continue;
        }
        let responses = ok_result(watch).map(elements).unwrap_or_default();
        let events = responses.iter().flat_map(|response| elements(field(response, "events")));
        let delivered = BTreeSet::from_iter(events.clone().map(|event| field(event, "value")));
        let left = Vec::from_iter(puts.iter().filter(|put| !delivered.contains(put.value)));
        let progress = responses.iter().filter_map(|response| field(response, "progress").as_i64());
        let reached = events.filter_map(revision).chain(progress).max();
        range.add_delivery(*watch, &left, reached.unwrap_or(i64::MIN));
    }
    range
}
