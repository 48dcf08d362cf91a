//! The files `operations.json` and `watch.json` of etcd's robustness tests.
//!
//! ```text
//! report ── effects ──┬─ registers ──┬─> operations ──> events, by time
//!                     └─ watches ────┘
//! ```
//!
//! No model here has all of etcd's requests. A request becomes one operation for each key, all with
//! its start and end. That is weaker than the request, so a correct store never gets a violation. Notes
//! count what is left out.

mod effects;
mod registers;
mod report;
mod watches;

use std::collections::BTreeMap;
use std::vec;

use rustc_hash::FxHashMap;
use smol_str::SmolStr;

use crate::plural::{count, format_count};
use crate::source::ReadError;
use crate::spans::{self, Span};
use crate::unpack::Source;
use crate::{Event, EventKind, Process, Value};
use effects::Effects;

/// Whether a text without white space begins with a record of such a file.
pub(super) fn is_report(text: &str) -> bool {
    const TYPES: &[&str] = &["range", "txn", "leaseGrant", "leaseRevoke", "compact", "defragment"];
    let is_request = |kind: &&str| text.contains(&format!(r#""Type":"{kind}""#));
    text.contains(r#""Input":{"#) && TYPES.iter().any(is_request)
        || text.trim_start_matches('[').starts_with(r#"{"Request":{"Key":"#)
}

/// Reads the events of a report. The first one comes when all of it is read.
pub(super) struct EtcdReader<'a> {
    source: Option<Source<'a>>,
    events: vec::IntoIter<Event>,
    /// Whether the events are for the model `watch`, and not for registers.
    pub(super) is_for_watches: bool,
    pub(super) notes: Vec<String>,
}

/// An operation that stands for a part of a request.
struct Part {
    kind: EventKind,
    f: &'static str,
    key: Option<Value>,
    argument: Value,
    result: Value,
}

/// The operations so far, and what was left out.
#[derive(Default)]
struct Translation {
    spans: Vec<Span>,
    /// The first process that no client has.
    free: u64,
    /// The processes of the further parts of a client's requests, and of watches.
    processes: FxHashMap<(Option<u32>, usize), u64>,
    /// Number of requests with several parts.
    split: u64,
    left_out: BTreeMap<String, usize>,
    notes: Vec<String>,
}

impl<'a> EtcdReader<'a> {
    pub(super) fn new(source: Source<'a>) -> Self {
        Self {
            source: Some(source),
            events: vec::IntoIter::default(),
            is_for_watches: false,
            notes: Vec::new(),
        }
    }

    fn read(&mut self, source: Source<'_>) -> Result<Vec<Event>, ReadError> {
        let report = report::read(source)?;
        let all = effects::effects_of(&report)?;
        let clients = report.calls.iter().map(|(_, call)| u64::from(call.client_id) + 1);
        let mut translation =
            Translation { free: clients.max().unwrap_or(0), ..Translation::default() };
        if self.is_for_watches || all.is_empty() {
            watches::translate(&all, &report.watches, &mut translation);
        } else {
            registers::translate(&all, &mut translation)?;
            translation.leave_out("watches, which --model watch checks", report.watches.len());
            translation.notes.push(
                "revisions are not checked here, but by --model watch --property revisions"
                    .to_owned(),
            );
        }
        if translation.split > 0 {
            let requests = format_count(translation.split, "request");
            self.notes.push(format!(
                "{requests} with several steps or keys: each step is checked by itself, so their \
                 atomicity is not checked"
            ));
        }
        self.notes.append(&mut translation.notes);
        for (what, number) in &translation.left_out {
            self.notes.push(format!("not checked: {what} ({})", count(*number as u64)));
        }
        spans::to_events(translation.spans)
    }
}

impl Translation {
    fn leave_out(&mut self, what: &str, number: usize) {
        if number > 0 {
            *self.left_out.entry(what.to_owned()).or_default() += number;
        }
    }

    /// Adds the operations of a request.
    fn add(&mut self, effects: &Effects<'_>, parts: Vec<Part>) {
        let call = effects.call;
        if effects.parts.is_empty() && parts.is_empty() {
            self.leave_out(
                &format!("{} requests that read and changed no key", call.input.kind),
                1,
            );
        }
        self.split += u64::from(parts.len() > 1);
        let error = [&call.output.error, &call.output.client_error]
            .into_iter()
            .find(|error| !error.is_empty());
        for (position, part) in parts.into_iter().enumerate() {
            // Early reports have -1 for an unknown end.
            let end = if effects.is_sure { call.end } else { call.end.max(call.start) };
            self.push(
                effects.line,
                (Some(call.client_id), position),
                (call.start, end),
                error,
                part,
            );
        }
    }

    /// Adds an operation. `lane` is the client and the position of the part in its request.
    fn push(
        &mut self,
        line: u64,
        lane: (Option<u32>, usize),
        (start, end): (i64, i64),
        error: Option<&SmolStr>,
        part: Part,
    ) {
        let next = self.free + self.processes.len() as u64;
        let process = match lane {
            (Some(client), 0) => u64::from(client),
            lane => *self.processes.entry(lane).or_insert(next),
        };
        let invocation = Event {
            index: 0,
            time: u64::try_from(start).unwrap_or(0),
            scheduled: None,
            process: Process::Client(process),
            kind: EventKind::Invoke,
            f: SmolStr::new_static(part.f),
            key: part.key,
            value: part.argument,
            error: None,
            node: None,
        };
        let completion = Event {
            time: u64::try_from(end).unwrap_or(0),
            kind: part.kind,
            value: part.result,
            error: error.cloned(),
            ..invocation.clone()
        };
        self.spans.push(Span { line, invocation, completion });
    }
}

impl Iterator for EtcdReader<'_> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(source) = self.source.take() {
            match self.read(source) {
                Ok(events) => self.events = events.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }
        self.events.next().map(Ok)
    }
}
