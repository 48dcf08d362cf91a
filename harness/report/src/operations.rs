//! The operations of a history: invocations paired with their completions.

use std::collections::HashMap;

use record::commands::{ASSERT, SINGLETON};
use workloads::history::{Event, EventKind, Process, Value};

use crate::numbers::FaultWindow;
use crate::words;

/// An invocation paired with its completion, if there is one.
#[derive(Debug, Clone, Copy)]
pub struct TimedOperation<'a> {
    /// The client that invoked it.
    pub process: u64,
    /// The invocation.
    pub invocation: &'a Event,
    /// The completion; none if the history ends before it.
    pub completion: Option<&'a Event>,
}

impl<'a> TimedOperation<'a> {
    /// Start of the latency: the scheduled start, or the invocation.
    pub fn start(&self) -> u64 {
        self.invocation.scheduled.unwrap_or(self.invocation.time)
    }

    /// Time of the completion, whatever the outcome.
    pub fn end(&self) -> Option<u64> {
        self.completion.map(|completion| completion.time)
    }

    /// The outcome; `info` without a completion.
    pub fn outcome(&self) -> EventKind {
        self.completion.map_or(EventKind::Info, |completion| completion.kind)
    }

    /// Whether the fault was in force at some moment of the operation.
    pub fn overlaps(&self, window: &FaultWindow) -> bool {
        self.start() < window.end && self.end().is_none_or(|end| end >= window.start)
    }

    /// The node that the operation was sent to.
    pub fn node(&self) -> Option<&'a str> {
        self.completion
            .and_then(|completion| completion.node.as_deref())
            .or(self.invocation.node.as_deref())
    }

    /// The operation in words: `read -> 3`, `write 7`, `cas 3 -> 7`. Long values are cut.
    pub fn text(&self) -> String {
        let argument = &self.invocation.value;
        let result = self
            .completion
            .filter(|completion| completion.kind == EventKind::Ok)
            .map(|completion| &completion.value);
        let mut text = self.invocation.f.to_string();
        match argument {
            Value::Null => {}
            Value::List(pair) if pair.len() == 2 && self.invocation.f == "cas" => {
                text.push_str(&format!(" {} -> {}", value_text(&pair[0]), value_text(&pair[1])));
            }
            other => text.push_str(&format!(" {}", value_text(other))),
        }
        match result {
            Some(result) if result != argument => {
                text.push_str(&format!(" -> {}", value_text(result)));
            }
            Some(Value::Null) if self.invocation.f.contains("read") => text.push_str(" -> nothing"),
            _ => {}
        }
        text
    }
}

/// Formats a value: without quotes around plain words, and cut if it is long.
fn value_text(value: &Value) -> String {
    let text = match value {
        Value::Null => "nothing".to_owned(),
        Value::Text(text) => text.to_string(),
        other => other.to_string(),
    };
    words::shorten(&text, 60)
}

/// The operations that metrics count. The waits for assertions beside a singleton driver are Breakwater's own.
pub(crate) fn measured_operations(
    mut operations: Vec<TimedOperation<'_>>,
) -> Vec<TimedOperation<'_>> {
    if operations.iter().any(|operation| operation.invocation.f == SINGLETON) {
        operations.retain(|operation| operation.invocation.f != ASSERT);
    }
    operations
}

/// All operations of clients, by invocation. Completions without an invocation are ignored.
pub fn pair_events(events: &[Event]) -> Vec<TimedOperation<'_>> {
    let mut operations: Vec<TimedOperation<'_>> = Vec::with_capacity(events.len() / 2);
    let mut open: HashMap<u64, usize> = HashMap::new();
    for event in events {
        let Process::Client(process) = event.process else { continue };
        match event.kind {
            EventKind::Invoke => {
                open.insert(process, operations.len());
                operations.push(TimedOperation { process, invocation: event, completion: None });
            }
            EventKind::Ok | EventKind::Fail | EventKind::Info => {
                if let Some(position) = open.remove(&process) {
                    operations[position].completion = Some(event);
                }
            }
        }
    }
    operations
}
