//! Operations: invocations paired with their completions.

use rustc_hash::{FxHashMap, FxHashSet};
use smol_str::SmolStr;
use thiserror::Error;

use super::shared::Shared;
use super::{Event, EventKind, Process, Value};

/// The error of a failed `cas` which says that the register did not hold the expected value at some
/// moment of the operation. Every other failure says only that the operation had no effect. The words
/// are part of the format of histories.
pub const OTHER_VALUE: &str = "answered no: it has another value";

/// Outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Outcome {
    /// It took effect between invocation and completion.
    Ok,
    /// It provably had no effect.
    Fail,
    /// It may have taken effect, may still do so, or never will.
    Info,
}

/// An operation of a client, for example process 4 writing 7 to key 1, acknowledged.
#[derive(Debug, Clone, PartialEq)]
pub struct Operation {
    /// The process that invoked it.
    pub process: u64,
    /// The function, such as `read`.
    pub f: SmolStr,
    /// The object that it is on, if the history has several.
    pub key: Option<Value>,
    /// The argument, from the invocation.
    pub invoked: Value,
    /// The value of the completion; null without a completion.
    pub result: Value,
    /// Its outcome.
    pub outcome: Outcome,
    /// Index of the invocation.
    pub invoke_index: u64,
    /// Time of the invocation, nanoseconds since the run began.
    pub invoke_time: u64,
    /// Index of the completion. None if the operation was open at the end of the history.
    pub complete_index: Option<u64>,
    /// Time of the completion.
    pub complete_time: Option<u64>,
    /// The node that it was sent to.
    pub node: Option<SmolStr>,
    /// Reason for a failure or an unknown outcome.
    pub error: Option<SmolStr>,
}

/// Events that do not form a history.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum HistoryError {
    /// The indexes do not ascend.
    #[error("event {index} follows event {previous}: indexes must ascend")]
    Order {
        /// Index of the offending event.
        index: u64,
        /// Index of the event before it.
        previous: u64,
    },
    /// A completion has no invocation.
    #[error("event {index}: process {process} completes {f} ({kind:?}) that it never invoked")]
    CompletionWithoutInvocation {
        /// Index of the offending event.
        index: u64,
        /// Its process.
        process: u64,
        /// Its function.
        f: String,
        /// Its kind.
        kind: EventKind,
    },
    /// A process invokes a second operation, although it is single-threaded.
    #[error(
        "event {index}: process {process} invokes {f} while its operation from event {open} is open"
    )]
    DoubleInvocation {
        /// Index of the offending event.
        index: u64,
        /// Its process.
        process: u64,
        /// Its function.
        f: String,
        /// Index of the invocation that is still open.
        open: u64,
    },
    /// A process continues after `info`, although its operation may still take effect.
    #[error(
        "event {index}: process {process} invokes {f}, but it was retired by the info at event {retired}"
    )]
    ProcessReused {
        /// Index of the offending event.
        index: u64,
        /// Its process.
        process: u64,
        /// Its function.
        f: String,
        /// Index of the info completion.
        retired: u64,
    },
    /// A completion does not match its invocation.
    #[error(
        "event {index}: process {process} completes {f} on key {key}, but event {open} invoked {open_f} on key {open_key}"
    )]
    Mismatch {
        /// Index of the offending event.
        index: u64,
        /// Its process.
        process: u64,
        /// Its function.
        f: String,
        /// Its key, as JSON.
        key: String,
        /// Index of the invocation.
        open: u64,
        /// Function of the invocation.
        open_f: String,
        /// Key of the invocation, as JSON.
        open_key: String,
    },
}

/// Treatment of a process that continues after `info`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessReuse {
    /// It is an error.
    Refuse,
    /// Later operations are assigned to a new process, as if the client had been replaced.
    Rename,
}

/// The state of a process while events are paired.
#[derive(Debug, Clone, Copy)]
enum Activity {
    Idle,
    Open(usize),
    Retired(u64),
}

/// A process of the history, and the process number that its operations get.
struct ProcessSlot {
    process: u64,
    activity: Activity,
}

/// Pairs events one at a time. Events of the nemesis are ignored.
///
/// An operation that is open at the end has the outcome `info`, because it may have taken effect.
pub struct Pairing {
    reuse: ProcessReuse,
    operations: Vec<Operation>,
    seats: FxHashMap<u64, ProcessSlot>,
    /// Numbers that were assigned to renamed processes.
    given: FxHashSet<u64>,
    previous: Option<u64>,
    shared: Shared,
}

/// The first number for a renamed process.
const RENAMED_FROM: u64 = 1_000_000;

impl Pairing {
    /// A pairing without events.
    pub fn new(reuse: ProcessReuse) -> Self {
        Self {
            reuse,
            operations: Vec::new(),
            seats: FxHashMap::default(),
            given: FxHashSet::default(),
            previous: None,
            shared: Shared::default(),
        }
    }

    /// Adds the next event. Returns the position of the operation that it begins or completes.
    pub fn push(&mut self, event: &Event) -> Result<Option<usize>, HistoryError> {
        if let Some(previous) = self.previous
            && event.index <= previous
        {
            return Err(HistoryError::Order { index: event.index, previous });
        }
        self.previous = Some(event.index);
        let Process::Client(client) = event.process else { return Ok(None) };
        match event.kind {
            EventKind::Invoke => self.invoke(event, client).map(Some),
            EventKind::Ok | EventKind::Fail | EventKind::Info => {
                self.complete(event, client).map(Some)
            }
        }
    }

    /// Number of times that a process continued after `info` and was renamed.
    pub fn renamed(&self) -> usize {
        self.given.len()
    }

    /// The operations so far, in the order of their invocations.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Changes the times of the operations so far.
    pub(super) fn change_times(&mut self, change: impl Fn(u64) -> u64) {
        for operation in &mut self.operations {
            operation.invoke_time = change(operation.invoke_time);
            operation.complete_time = operation.complete_time.map(&change);
        }
    }

    /// The latest operation of a client.
    pub(super) fn latest(&self, client: u64) -> Option<&Operation> {
        let process = self.seats.get(&client)?.process;
        self.operations.iter().rev().find(|operation| operation.process == process)
    }

    /// All operations, in the order of their invocations.
    pub fn finish(self) -> Vec<Operation> {
        self.operations
    }

    fn invoke(&mut self, event: &Event, client: u64) -> Result<usize, HistoryError> {
        let next = self.operations.len();
        let activity = self.seats.get(&client).map(|seat| (seat.process, seat.activity));
        let process = match activity {
            // This number was already assigned to a renamed process.
            None if self.given.contains(&client) => self.fresh(),
            None => client,
            Some((process, Activity::Idle)) => process,
            Some((_, Activity::Open(open))) => {
                return Err(HistoryError::DoubleInvocation {
                    index: event.index,
                    process: client,
                    f: event.f.to_string(),
                    open: self.operations[open].invoke_index,
                });
            }
            Some((_, Activity::Retired(_))) if self.reuse == ProcessReuse::Rename => self.fresh(),
            Some((_, Activity::Retired(retired))) => {
                return Err(HistoryError::ProcessReused {
                    index: event.index,
                    process: client,
                    f: event.f.to_string(),
                    retired,
                });
            }
        };
        self.seats.insert(client, ProcessSlot { process, activity: Activity::Open(next) });
        let argument = self.shared.share_argument(&event.value);
        self.operations.push(invoked(event, process, argument));
        Ok(next)
    }

    /// An unused process number.
    fn fresh(&mut self) -> u64 {
        let mut name = RENAMED_FROM + self.given.len() as u64;
        while self.seats.contains_key(&name) || self.given.contains(&name) {
            name += 1;
        }
        self.given.insert(name);
        name
    }

    fn complete(&mut self, event: &Event, client: u64) -> Result<usize, HistoryError> {
        let seat = match self.seats.get_mut(&client) {
            Some(seat) => seat,
            None => return Err(uninvoked(event, client)),
        };
        let Activity::Open(open) = seat.activity else { return Err(uninvoked(event, client)) };
        let operation = &mut self.operations[open];
        complete(operation, event, client)?;
        operation.result =
            self.shared.share_result(&operation.key, &operation.invoked, &event.value);
        seat.activity = match event.kind {
            EventKind::Info => Activity::Retired(event.index),
            EventKind::Invoke | EventKind::Ok | EventKind::Fail => Activity::Idle,
        };
        Ok(open)
    }
}

fn uninvoked(event: &Event, process: u64) -> HistoryError {
    HistoryError::CompletionWithoutInvocation {
        index: event.index,
        process,
        f: event.f.to_string(),
        kind: event.kind,
    }
}

/// Pairs the events of a history, in the order of invocations. Events of the nemesis are ignored.
///
/// An operation that is open at the end has the outcome `info`, because it may have taken effect.
pub fn operations(events: &[Event]) -> Result<Vec<Operation>, HistoryError> {
    let mut pairing = Pairing::new(ProcessReuse::Refuse);
    for event in events {
        pairing.push(event)?;
    }
    Ok(pairing.finish())
}

fn invoked(event: &Event, process: u64, argument: Value) -> Operation {
    Operation {
        process,
        f: event.f.clone(),
        key: event.key.clone(),
        invoked: argument,
        result: Value::Null,
        outcome: Outcome::Info,
        invoke_index: event.index,
        invoke_time: event.time,
        complete_index: None,
        complete_time: None,
        node: event.node.clone(),
        error: None,
    }
}

fn complete(operation: &mut Operation, event: &Event, process: u64) -> Result<(), HistoryError> {
    // A completion may omit the key, but must not name another one.
    if event.f != operation.f || (event.key.is_some() && event.key != operation.key) {
        let key = |key: &Option<Value>| key.as_ref().map_or("none".to_owned(), Value::to_string);
        return Err(HistoryError::Mismatch {
            index: event.index,
            process,
            f: event.f.to_string(),
            key: key(&event.key),
            open: operation.invoke_index,
            open_f: operation.f.to_string(),
            open_key: key(&operation.key),
        });
    }
    operation.outcome = match event.kind {
        EventKind::Ok => Outcome::Ok,
        EventKind::Fail => Outcome::Fail,
        EventKind::Info | EventKind::Invoke => Outcome::Info,
    };
    operation.complete_index = Some(event.index);
    operation.complete_time = Some(event.time);
    operation.error = event.error.clone();
    if operation.node.is_none() {
        operation.node = event.node.clone();
    }
    Ok(())
}
