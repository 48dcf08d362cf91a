//! Jepsen's logs, which have events among other lines.
//!
//! ```text
//! INFO  jepsen.util - 4 :invoke :read nil
//! INFO [2015-01-01] jepsen worker 2 - jepsen.util 2 :info :write :timed-out
//! 0 :ok :read 3                                        (history.txt)
//! ```
//!
//! Lines without an event are ignored, but counted.

use std::io::BufRead;

use rustc_hash::FxHashMap;

use super::lines::{Lines, malformed};
use crate::clients::Clients;
use crate::edn::value_of_text;
use crate::source::{ReadError, quoted_excerpt};
use crate::{Event, EventKind, Process, Value};

/// Reads events from such a log, one at a time.
pub struct JepsenLogReader<'a> {
    lines: Lines<'a>,
    position: u64,
    passed_over: u64,
    /// Arguments of open operations, because completions may have an error in their place.
    open: FxHashMap<u64, Value>,
    pub(crate) clients: Clients,
}

/// The names of the types.
const KINDS: &[(&str, EventKind)] = &[
    (":invoke", EventKind::Invoke),
    (":ok", EventKind::Ok),
    (":fail", EventKind::Fail),
    (":info", EventKind::Info),
];

/// The parts of a line: process, type, and the remaining text with its column.
struct Parts<'l> {
    process: &'l str,
    kind: EventKind,
    rest: &'l str,
    column: usize,
}

impl<'a> JepsenLogReader<'a> {
    /// Reads events from `source`.
    pub fn new(source: Box<dyn BufRead + 'a>) -> Self {
        Self {
            lines: Lines::new(source),
            position: 0,
            passed_over: 0,
            open: FxHashMap::default(),
            clients: Clients::default(),
        }
    }

    /// Number of the last line that was read.
    pub fn line(&self) -> u64 {
        self.lines.line_number()
    }

    /// Number of lines without an event.
    pub(crate) fn passed_over(&self) -> u64 {
        self.passed_over
    }

    fn event(&mut self) -> Result<Option<Event>, ReadError> {
        while let Some((line, text)) = self.lines.next()? {
            if let Some(parts) = parts(text) {
                let mut event = event_of(line, text, &parts, &mut self.open, &mut self.clients)?;
                event.index = self.position;
                self.position += 1;
                return Ok(Some(event));
            }
            if !text.trim().is_empty() {
                self.passed_over += 1;
            }
        }
        Ok(None)
    }
}

impl Iterator for JepsenLogReader<'_> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.event().transpose()
    }
}

/// Whether a line has an event.
pub(crate) fn is_event(line: &str) -> bool {
    parts(line).is_some()
}

fn parts(text: &str) -> Option<Parts<'_>> {
    KINDS.iter().find_map(|&(word, kind)| {
        let start = text.find(word)?;
        let rest = &text[start + word.len()..];
        let before = &text[..start];
        let process = before.split_whitespace().next_back()?;
        let is_process = match process.bytes().next()? {
            b'0'..=b'9' => true,
            // Not the type in a map such as `{:process 0 :type :invoke}`.
            b':' => process != ":type",
            // A name, and no word of a message.
            _ => {
                before.trim_start() == format!("{process}\t")
                    || before.ends_with(&format!(": {process}\t"))
            }
        };
        (is_process && rest.starts_with([' ', '\t']) && before.ends_with([' ', '\t']))
            .then_some(Parts { process, kind, rest, column: start + word.len() + 1 })
    })
}

fn event_of(
    line: u64,
    text: &str,
    parts: &Parts<'_>,
    open: &mut FxHashMap<u64, Value>,
    clients: &mut Clients,
) -> Result<Event, ReadError> {
    let expected = "an event such as `0 :invoke :read nil`";
    let rest = parts.rest.trim_start();
    let (f, rest) = rest.split_once([' ', '\t']).unwrap_or((rest, ""));
    let f = f.strip_prefix(':').ok_or_else(|| malformed(line, text, expected))?;
    let process = match parts.process.parse::<u64>() {
        Ok(process) => clients.numbered_process(process),
        Err(_) if parts.process.starts_with(|c: char| c.is_ascii_digit()) => {
            return Err(malformed(line, text, expected));
        }
        Err(_) => clients.named_process(parts.process.trim_matches('"'), parts.kind, f),
    };
    let column = parts.column + (parts.rest.len() - rest.len());
    let is_keyword = rest.trim_start().starts_with(':');
    let (mut value, after) = match rest.trim() {
        "" => (Value::Null, ""),
        _ => value_of_text(rest, line, column)?,
    };
    // Jepsen writes an error after a tab. Other text may be the rest of a value without quotes.
    let is_error = match parts.kind {
        EventKind::Invoke => false,
        EventKind::Ok => after.trim_start_matches(' ').starts_with('\t'),
        EventKind::Fail | EventKind::Info => true,
    };
    let mut error = None;
    match after.trim() {
        "" => {}
        _ if process == Process::Nemesis => value = rest.trim().into(),
        after if is_error => error = Some(after.trim_start_matches(':').into()),
        _ => {
            let got = quoted_excerpt(rest.trim().as_bytes());
            return Err(ReadError::Malformed {
                line,
                column,
                expected: "one value".to_owned(),
                got: format!("`{got}`\nhint: a text with spaces, commas or brackets needs quotes"),
            });
        }
    }
    if let Process::Client(process) = process {
        match parts.kind {
            EventKind::Invoke => {
                open.insert(process, value.clone());
            }
            EventKind::Ok => {}
            // A keyword instead of the argument is the reason, such as `:timed-out`.
            EventKind::Fail | EventKind::Info if is_keyword => {
                error = value.as_str().map(Into::into).or(error);
                value = open.remove(&process).unwrap_or(Value::Null);
            }
            EventKind::Fail | EventKind::Info => {}
        }
    }
    Ok(Event {
        index: 0,
        time: 0,
        scheduled: None,
        process,
        kind: parts.kind,
        f: f.into(),
        key: None,
        value,
        error,
        node: None,
    })
}
