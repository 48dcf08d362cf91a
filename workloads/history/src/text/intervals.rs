//! Operations with their start and end times, in the format of fastlin.
//!
//! ```text
//! # queue
//! enq 7 100 250           method, value, start, end; -1 as a removed value is `empty`
//! ```

use std::io::BufRead;

use super::calls::{canonical_function, parse_value};
use super::lines::{Lines, malformed};
use crate::source::ReadError;
use crate::{Event, EventKind, Process, Value};

/// Parses the events of a whole text, sorted by time. At equal times, invocations come first.
pub(crate) fn parse_intervals(source: Box<dyn BufRead + '_>) -> Result<Vec<Event>, ReadError> {
    let mut lines = Lines::new(source);
    let mut events = Vec::new();
    let mut process = 0;
    while let Some((line, text)) = lines.next()? {
        if text.trim().is_empty() || text.trim_start().starts_with('#') {
            continue;
        }
        let error = || malformed(line, text, "a line such as `enq 7 100 250`");
        let words: Vec<&str> = text.split_whitespace().collect();
        let &[method, argument, start, end] = words.as_slice() else { return Err(error()) };
        let start: u64 = start.parse().map_err(|_| error())?;
        let end: u64 = end.parse().map_err(|_| error())?;
        if end < start {
            return Err(error());
        }
        // One process for each operation, since the format does not name the processes.
        process += 1;
        let f = canonical_function(method);
        let removes = matches!(f.as_str(), "dequeue" | "pop" | "poll");
        let (argument, result) = match (removes, parse_value(argument)) {
            (true, Value::Int(-1)) => (Value::Null, Value::Null),
            (true, result) => (Value::Null, result),
            (false, argument) => (argument.clone(), argument),
        };
        let event = |time: u64, kind, value| Event {
            index: 0,
            time,
            scheduled: None,
            process: Process::Client(process),
            kind,
            f: f.clone(),
            key: None,
            value,
            error: None,
            node: None,
        };
        events.push(event(start, EventKind::Invoke, argument));
        events.push(event(end, EventKind::Ok, result));
    }
    events.sort_by_key(|event| (event.time, event.kind));
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
        // Nanoseconds, limited to the range of JSON lines.
        event.time = event.time.saturating_mul(1_000).min(i64::MAX as u64);
    }
    Ok(events)
}
