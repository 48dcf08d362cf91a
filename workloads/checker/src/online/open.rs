//! Pairs the events of a stream, and remembers only the operations that are open.

use history::{Event, EventKind, Operation, Outcome, Process, Value};
use rustc_hash::FxHashMap;

/// Maximum number of open operations.
const OPEN_MAX: usize = 1 << 16;

/// The meaning of an event.
pub(super) enum Paired<'o> {
    /// The event is not a client's, or the stream is no longer a valid history.
    Nothing,
    /// It begins this operation, whose outcome is unknown so far.
    Invoked(&'o Operation),
    /// It ends this operation.
    Completed(Operation),
    /// It ends an operation that began before the stream. Its argument and its start are unknown,
    /// so this one stands for it, with an unknown outcome unless it failed.
    Alone(Operation),
}

/// The open operation of each process.
#[derive(Debug, Default)]
pub(super) struct OpenOperations {
    operations: FxHashMap<u64, Operation>,
    /// The first event that `check` would refuse.
    pub(super) obstacle: Option<String>,
    is_broken: bool,
}

impl OpenOperations {
    /// Takes the next event.
    pub(super) fn push(&mut self, event: &Event) -> Paired<'_> {
        let Process::Client(process) = event.process else { return Paired::Nothing };
        if self.is_broken {
            return Paired::Nothing;
        }
        if event.kind == EventKind::Invoke {
            if self.operations.contains_key(&process) {
                return self
                    .refuse(event, "belongs to a process that already has an open operation");
            }
            if self.operations.len() >= OPEN_MAX {
                return self
                    .refuse(event, "begins an operation while too many others are incomplete");
            }
            let operation = self.operations.entry(process).or_insert(invoked(event, process));
            return Paired::Invoked(operation);
        }
        let Some(operation) = self.operations.remove(&process) else {
            self.note(event, "completes what was never invoked");
            let kind = if event.kind == EventKind::Ok { EventKind::Info } else { event.kind };
            return Paired::Alone(completed(invoked(event, process), event, kind));
        };
        if operation.f != event.f || event.key.is_some() && event.key != operation.key {
            return self.refuse(event, "completes another operation than was invoked");
        }
        Paired::Completed(completed(operation, event, event.kind))
    }

    fn note(&mut self, event: &Event, why: &str) {
        self.obstacle.get_or_insert_with(|| format!("event {} {why}", event.index));
    }

    fn refuse(&mut self, event: &Event, why: &str) -> Paired<'_> {
        self.note(event, why);
        self.is_broken = true;
        Paired::Nothing
    }
}

fn invoked(event: &Event, process: u64) -> Operation {
    Operation {
        process,
        f: event.f.clone(),
        key: event.key.clone(),
        invoked: event.value.clone(),
        result: Value::Null,
        outcome: Outcome::Info,
        invoke_index: event.index,
        invoke_time: event.time,
        complete_index: None,
        complete_time: None,
        node: None,
        error: None,
    }
}

fn completed(operation: Operation, event: &Event, kind: EventKind) -> Operation {
    let (outcome, result) = match kind {
        EventKind::Ok => (Outcome::Ok, event.value.clone()),
        EventKind::Fail => (Outcome::Fail, Value::Null),
        EventKind::Info | EventKind::Invoke => (Outcome::Info, Value::Null),
    };
    let complete_index = Some(event.index);
    let complete_time = Some(event.time);
    Operation { outcome, result, complete_index, complete_time, ..operation }
}
