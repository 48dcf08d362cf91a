//! Reads a history in any format. The format is detected from its beginning, unless it is given.

use std::io::BufRead;

use super::clients::Clients;
use super::detect::{Layout, detect};
use super::edn::EdnReader;
use super::etcd::EtcdReader;
use super::jsonl::JsonlReader;
use super::plural::format_count;
use super::source::{ReadError, TruncatedTail};
use super::table::TableReader;
use super::text::{CallsReader, JepsenLogReader, parse_awdit, parse_cobra, parse_intervals};
use super::times::Times;
use super::unpack::unpack;
use super::{Event, EventKind, Names, Process, Value};

/// A format of histories; see docs/reference/histories.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// JSON, one event per line, or all in an array. Also stands for CSV and for the reports of etcd's
    /// robustness tests, which are recognised by their beginning.
    Jsonl,
    /// EDN, one map after the other, or all in a vector or list.
    Edn,
    /// Lines of Jepsen's logs, or its `history.txt`.
    JepsenLog,
    /// `[1] call enq(7)`.
    Calls,
    /// `enq 7 100 250`.
    Intervals,
    /// `w 0 1` with `-----` and `=====`.
    Sessions,
    /// `w(0,1,2,3)`.
    Accesses,
}

/// All formats by their names on the command line, with an example.
pub const FORMATS: &[(&str, Format, &str)] = &[
    ("jsonl", Format::Jsonl, r#"{"process":0,"type":"invoke","f":"read","value":null}"#),
    ("edn", Format::Edn, "{:process 0, :type :invoke, :f :read, :value nil}"),
    ("jepsen-log", Format::JepsenLog, "INFO  jepsen.util - 0 :invoke :read nil"),
    ("calls", Format::Calls, "[1] call enq(7)"),
    ("intervals", Format::Intervals, "enq 7 100 250"),
    ("sessions", Format::Sessions, "w 0 1"),
    ("accesses", Format::Accesses, "w(0,1,2,3)"),
];

/// Location of the key of an independent object in Jepsen's histories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keyed {
    /// In a tagged tuple, or in `:key`.
    ByTag,
    /// Every value of a client is a pair `[key value]`.
    Pairs,
}

/// Options for reading a history.
#[derive(Debug, Clone, Copy)]
pub struct ReadOptions {
    /// The format. None to detect it.
    pub format: Option<Format>,
    /// Treatment of a truncated last event.
    pub tail: TruncatedTail,
    /// Location of keys.
    pub keyed: Keyed,
}

/// Reads events in any format, one at a time if the format allows it.
pub struct EventReader<'a> {
    format: Format,
    reader: AnyReader<'a>,
    keyed: Keyed,
    names: Names,
    /// Number of operations that answered false, and changed nothing.
    denied: u64,
    /// Whether such operations stay `ok`.
    keeps_false: bool,
    /// Number of lines above the header of a table.
    above_header: u64,
}

/// Functions that change nothing if they answer false. Some clients call that a success.
const CONDITIONAL: &[&str] = &["cas", "acquire", "release"];

enum AnyReader<'a> {
    Jsonl(JsonlReader<Box<dyn BufRead + 'a>>),
    Edn(EdnReader<'a>),
    JepsenLog(JepsenLogReader<'a>),
    Calls(CallsReader<'a>),
    Table(Box<TableReader<'a>>),
    Etcd(EtcdReader<'a>),
    Ready(std::vec::IntoIter<Event>),
}

impl<'a> EventReader<'a> {
    /// Reads events from `source`, which may be compressed with gzip, or be in UTF-16. Fails if the
    /// format is unknown.
    pub fn new(source: Box<dyn BufRead + 'a>, options: &ReadOptions) -> Result<Self, ReadError> {
        let (layout, source) = detect(unpack(source)?, options.format)?;
        let (format, above_header) = match layout {
            Layout::Of(format) => (format, 0),
            Layout::Table { before, .. } => (Format::Jsonl, before),
            Layout::Etcd => (Format::Jsonl, 0),
        };
        let reader = match layout {
            Layout::Of(Format::Jsonl) => AnyReader::Jsonl(JsonlReader::new(source, options.tail)),
            Layout::Of(Format::Edn) => AnyReader::Edn(EdnReader::new(source, options.tail)),
            Layout::Of(Format::JepsenLog) => AnyReader::JepsenLog(JepsenLogReader::new(source)),
            Layout::Of(Format::Calls) => AnyReader::Calls(CallsReader::new(source)),
            Layout::Of(Format::Intervals) => AnyReader::Ready(parse_intervals(source)?.into_iter()),
            Layout::Of(Format::Sessions) => AnyReader::Ready(parse_awdit(source)?.into_iter()),
            Layout::Of(Format::Accesses) => AnyReader::Ready(parse_cobra(source)?.into_iter()),
            Layout::Table { delimiter, before } => {
                AnyReader::Table(Box::new(TableReader::new(source, delimiter, before)))
            }
            Layout::Etcd => AnyReader::Etcd(EtcdReader::new(source)),
        };
        Ok(Self {
            format,
            reader,
            keyed: options.keyed,
            names: Names::default(),
            denied: 0,
            keeps_false: false,
            above_header,
        })
    }

    /// Reads a history whose fields and functions have other names.
    pub fn with_names(mut self, names: Names) -> Self {
        match &mut self.reader {
            AnyReader::Jsonl(reader) => reader.names = names.clone(),
            AnyReader::Edn(reader) => reader.names = names.clone(),
            AnyReader::Table(reader) => reader.names = names.clone(),
            AnyReader::JepsenLog(_)
            | AnyReader::Calls(_)
            | AnyReader::Etcd(_)
            | AnyReader::Ready(_) => {}
        }
        self.names = names;
        self
    }

    /// Leaves a `cas`, `acquire` or `release` that answered false `ok`, for a model that judges
    /// this answer. Otherwise it becomes `fail`. The same holds for a result such as `refused` in a
    /// table, except for reads and writes.
    pub fn keeping_false(mut self) -> Self {
        if let AnyReader::Table(reader) = &mut self.reader {
            reader.keeps_answers = true;
        }
        self.keeps_false = true;
        self
    }

    /// Reads a report of etcd as a history of the model `watch`. Otherwise its keys are registers.
    pub fn for_watches(mut self) -> Self {
        if let AnyReader::Etcd(reader) = &mut self.reader {
            reader.is_for_watches = true;
        }
        self
    }

    /// The times so far, if the format has a field for them.
    fn times(&self) -> Option<&Times> {
        match &self.reader {
            AnyReader::Jsonl(reader) => Some(&reader.times),
            AnyReader::Edn(reader) => Some(&reader.times),
            AnyReader::Table(reader) => Some(&reader.times),
            AnyReader::JepsenLog(_)
            | AnyReader::Calls(_)
            | AnyReader::Etcd(_)
            | AnyReader::Ready(_) => None,
        }
    }

    /// Whether all events so far had a time.
    pub fn is_timed(&self) -> bool {
        matches!(self.reader, AnyReader::Etcd(_))
            || self.times().is_some_and(|times| times.are_complete)
    }

    /// The unit of the times in the file in nanoseconds, as far as the events so far show it. It
    /// changes with the first time that has a fraction: then the times of all earlier events need
    /// [`rescale`](super::rescale).
    pub fn unit_of_time(&self) -> u64 {
        self.times().map_or(1, Times::unit)
    }

    /// Number of events so far that name no process, and count as those of process 0.
    pub(crate) fn without_process(&self) -> u64 {
        match &self.reader {
            AnyReader::Edn(reader) => reader.without_process,
            _ => 0,
        }
    }

    /// The format of the history.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Notes for the user about the input, one sentence each. Complete at the end of the history.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let truncated = match &self.reader {
            AnyReader::Jsonl(reader) => reader.truncated_line(),
            AnyReader::Edn(reader) => reader.truncated_line(),
            AnyReader::JepsenLog(reader) => {
                if reader.passed_over() > 0 {
                    notes.push(format!(
                        "{} lines have no event and were ignored",
                        reader.passed_over()
                    ));
                }
                None
            }
            AnyReader::Table(reader) => {
                if self.above_header > 0 {
                    notes.push(format!("the table begins on line {}", self.above_header + 1));
                }
                notes.extend(reader.notes());
                None
            }
            AnyReader::Etcd(reader) => {
                notes.extend(reader.notes.iter().cloned());
                None
            }
            AnyReader::Calls(_) | AnyReader::Ready(_) => None,
        };
        let clients = match &self.reader {
            AnyReader::Jsonl(reader) => Some(&reader.clients),
            AnyReader::Edn(reader) => Some(&reader.clients),
            AnyReader::JepsenLog(reader) => Some(&reader.clients),
            AnyReader::Table(reader) => Some(&reader.clients),
            AnyReader::Calls(_) | AnyReader::Etcd(_) | AnyReader::Ready(_) => None,
        };
        notes.extend(clients.and_then(Clients::note));
        notes.extend(clients.and_then(Clients::note_of_faults));
        notes.extend(self.times().and_then(Times::note));
        notes.extend(match &self.reader {
            AnyReader::Jsonl(reader) => reader.unread.note(),
            AnyReader::Edn(reader) => reader.unread.note(),
            _ => None,
        });
        if self.denied > 0 {
            let denied = format_count(self.denied, "operation");
            notes.push(format!("{denied} answered false, which counts as `fail`"));
        }
        if let Some(line) = truncated {
            notes.push(format!("line {line} is truncated and was left out"));
        }
        if matches!(self.format, Format::Sessions | Format::Accesses) {
            notes
                .push("the format has no real-time order: sessions count as concurrent".to_owned());
        }
        notes
    }
}

impl Iterator for EventReader<'_> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (event, line) = match &mut self.reader {
            AnyReader::Jsonl(reader) => (reader.next()?, reader.line()),
            AnyReader::Edn(reader) => (reader.next()?, reader.line()),
            AnyReader::JepsenLog(reader) => (reader.next()?, reader.line()),
            AnyReader::Calls(reader) => (reader.next()?, 0),
            AnyReader::Table(reader) => (reader.next()?, reader.line),
            AnyReader::Etcd(reader) => (reader.next()?, 0),
            AnyReader::Ready(events) => (Ok(events.next()?), 0),
        };
        if let Some(time) = self.times().and_then(|times| times.of_unclear_day.as_ref()) {
            let expected = "times of day within 12 hours".to_owned();
            let got = format!("{time}\nhint: the times may pass midnight; add their dates");
            self.reader = AnyReader::Ready(Vec::new().into_iter());
            return Some(Err(ReadError::Malformed { line, column: 1, expected, got }));
        }
        let event = event.map(|mut event| {
            self.names.rename_functions(&mut event);
            event
        });
        let event = match self.keyed {
            Keyed::ByTag => event,
            Keyed::Pairs => event.and_then(|event| keyed(event, line)),
        };
        Some(event.map(|mut event| {
            if event.kind == EventKind::Ok
                && event.value == Value::Bool(false)
                && !self.keeps_false
                && CONDITIONAL.contains(&event.f.as_str())
            {
                event.kind = EventKind::Fail;
                self.denied += 1;
            }
            event
        }))
    }
}

/// Splits the value of a client into key and value.
fn keyed(mut event: Event, line: u64) -> Result<Event, ReadError> {
    if event.process == Process::Nemesis || event.key.is_some() {
        return Ok(event);
    }
    match event.value.as_list() {
        Some([key, value]) => {
            // A null key means that there is none, as in JSON.
            let key = (!key.is_null()).then(|| key.clone());
            (event.key, event.value) = (key, value.clone());
            Ok(event)
        }
        _ => Err(ReadError::Malformed {
            line,
            column: 1,
            expected: "a value that is a pair of a key and a value".to_owned(),
            got: event.value.to_string(),
        }),
    }
}
