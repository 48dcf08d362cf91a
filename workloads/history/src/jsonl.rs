//! Histories in JSON: one event per line, or all in an array.

use std::io::{self, BufRead, Read, Write};

use super::clients::Clients;
use super::fields::{Line, Unfit, Who, parse_line};
use super::names::Names;
use super::objects::{Objects, Part, is_multiline};
use super::source::{EVENT_BYTES_MAX, too_long};
use super::times::Times;
use super::unread::Unread;
use super::{Event, ReadError, TruncatedTail};

/// Example of an event, for errors.
const EXPECTED: &str = r#"an event such as {"index":0,"time":0,"process":0,"type":"invoke","f":"read","key":1,"value":null}"#;

/// Beginnings of lines that are comments.
const COMMENTS: &[&[u8]] = &[b"#", b"//", b";"];

/// Reads events from JSON one at a time, so that a history may be larger than memory.
///
/// A missing `index` becomes the position of the event, and a missing `time` 0. Blank lines are
/// skipped. A client with a name gets a number.
#[derive(Debug)]
pub struct JsonlReader<R> {
    source: R,
    tail: TruncatedTail,
    buffer: Vec<u8>,
    line: u64,
    position: u64,
    truncated: Option<u64>,
    finished: bool,
    /// The objects of a text that does not have one on each line.
    objects: Option<Objects>,
    pub(super) clients: Clients,
    pub(super) names: Names,
    pub(super) times: Times,
    pub(super) unread: Unread,
}

impl<R: BufRead> JsonlReader<R> {
    /// Reads events from `source`.
    pub fn new(source: R, tail: TruncatedTail) -> Self {
        Self {
            source,
            tail,
            buffer: Vec::new(),
            line: 0,
            position: 0,
            truncated: None,
            finished: false,
            objects: None,
            clients: Clients::default(),
            names: Names::default(),
            times: Times::default(),
            unread: Unread::default(),
        }
    }

    /// Number of the last line, if it was truncated and therefore left out.
    pub(crate) fn truncated_line(&self) -> Option<u64> {
        self.truncated
    }

    /// Number of the last line that was read.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Parses the event in the buffer, which contains line `self.line`.
    fn parse(&mut self) -> Result<Option<Event>, ReadError> {
        let line = match self.fields() {
            Err(ReadError::Truncated { line, .. }) if self.tail == TruncatedTail::Tolerate => {
                self.truncated = Some(line);
                None
            }
            other => other?,
        };
        let Some(line) = line else { return Ok(None) };
        let event = event(line, self.position, &mut self.clients);
        self.position = event.index.saturating_add(1);
        Ok(Some(event))
    }

    /// Parses the line, which ends with a newline if it is complete. None if it is blank.
    fn fields(&mut self) -> Result<Option<Line>, ReadError> {
        let complete = self.buffer.last() == Some(&b'\n');
        let text = self.buffer.trim_ascii_end();
        // Files that were joined with `cat` keep their byte-order marks.
        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        let begins = text.trim_ascii_start();
        if begins.is_empty() || COMMENTS.iter().any(|sign| begins.starts_with(sign)) {
            return Ok(None);
        }
        let malformed = |column, got| {
            let expected = EXPECTED.to_owned();
            Err(ReadError::Malformed { line: self.line, column, expected, got })
        };
        match parse_line(text, &self.names, &mut self.times, &mut self.unread) {
            Ok(line) => Ok(Some(line)),
            Err(Unfit::Field(name, got)) => {
                let name = format!("\"{name}\"");
                let found = text.windows(name.len()).position(|part| part == name.as_bytes());
                malformed(found.map_or(1, |position| position + 1), got)
            }
            // The line may also be cut in the middle of a character.
            Err(Unfit::Json(error))
                if !complete && (error.is_eof() || std::str::from_utf8(text).is_err()) =>
            {
                Err(ReadError::Truncated { line: self.line, column: text.len() + 1 })
            }
            Err(Unfit::Json(error)) => Err(malformed_json(self.line, text, &error)),
        }
    }

    /// Reads the next line into the buffer. Returns false at the end.
    fn next_line(&mut self) -> Result<bool, ReadError> {
        self.buffer.clear();
        // Comments may precede the first event, whose line decides the layout.
        if self.position == 0 && self.objects.is_none() {
            let line = self.line + 1;
            let beginning = self.source.fill_buf();
            let beginning = beginning.map_err(|source| ReadError::Io { line, source })?;
            self.objects = is_multiline(beginning).then(|| Objects::new(line));
        }
        if self.objects.is_some() {
            return self.next_object();
        }
        self.line += 1;
        let limit = EVENT_BYTES_MAX as u64;
        let read = (&mut self.source).take(limit).read_until(b'\n', &mut self.buffer);
        match read.map_err(|source| ReadError::Io { line: self.line, source })? {
            EVENT_BYTES_MAX.. => Err(too_long(self.line)),
            length => Ok(length > 0),
        }
    }

    /// Reads the next object into the buffer, as if it were a line.
    fn next_object(&mut self) -> Result<bool, ReadError> {
        let Some(objects) = &mut self.objects else { return Ok(false) };
        let part = objects.next(&mut self.source);
        self.line = objects.first_line;
        let malformed = |got: String| {
            let expected = EXPECTED.to_owned();
            Err(ReadError::Malformed { line: self.line, column: 1, expected, got })
        };
        match part.map_err(|source| ReadError::Io { line: self.line, source })? {
            Part::Object => {
                std::mem::swap(&mut self.buffer, &mut objects.object);
                self.buffer.push(b'\n');
                Ok(true)
            }
            Part::End => Ok(false),
            Part::Truncated if self.tail == TruncatedTail::Tolerate => {
                self.truncated = Some(self.line);
                Ok(false)
            }
            Part::Truncated => Err(ReadError::Truncated { line: self.line, column: 1 }),
            Part::Other(byte) => malformed(format!("`{}`", char::from(byte))),
            Part::TooLong => Err(too_long(self.line)),
        }
    }
}

/// Builds the event of a line at this position.
fn event(line: Line, position: u64, clients: &mut Clients) -> Event {
    Event {
        index: line.index.and_then(|index| u64::try_from(index).ok()).unwrap_or(position),
        time: line.time.unwrap_or(0),
        scheduled: line.scheduled,
        process: match line.process {
            Who::Number(number) => clients.numbered_process(number),
            Who::Name(name) => clients.named_process(&name, line.kind, &line.f),
        },
        kind: line.kind,
        f: line.f,
        key: line.key,
        value: line.value,
        error: line.error,
        node: line.node,
    }
}

impl<R: BufRead> Iterator for JsonlReader<R> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.finished {
            let event = match self.next_line() {
                Ok(true) => self.parse(),
                Ok(false) => break,
                Err(error) => Err(error),
            };
            self.finished = event.is_err();
            if let Some(event) = event.transpose() {
                return Some(event);
            }
        }
        self.finished = true;
        None
    }
}

/// The message of an error, without its position.
pub(super) fn message_without_position(error: &serde_json::Error) -> String {
    let message = error.to_string();
    match message.split(" at line ").next().unwrap_or(&message) {
        "recursion limit exceeded" => {
            "lists and objects that are nested 128 levels deep".to_owned()
        }
        other => other.to_owned(),
    }
}

fn malformed_json(line: u64, text: &[u8], error: &serde_json::Error) -> ReadError {
    let got = match std::str::from_utf8(text) {
        Ok(_) => message_without_position(error),
        Err(_) => "text that is not in UTF-8".to_owned(),
    };
    // serde_json reports line and column in the text.
    let column = error.column().clamp(1, text.len() + 1);
    let line = line + (error.line() as u64).saturating_sub(1);
    ReadError::Malformed { line, column, expected: EXPECTED.to_owned(), got }
}

/// Writes an event as one line.
pub fn write_event<W: Write>(sink: &mut W, event: &Event) -> io::Result<()> {
    serde_json::to_writer(&mut *sink, event)?;
    sink.write_all(b"\n")
}

/// Reads a whole history. Also returns the number of the last line, if it was truncated and
/// tolerated.
pub fn read_events<R: BufRead>(
    source: R,
    tail: TruncatedTail,
) -> Result<(Vec<Event>, Option<u64>), ReadError> {
    let mut reader = JsonlReader::new(source, tail);
    let events = reader.by_ref().collect::<Result<Vec<_>, _>>()?;
    Ok((events, reader.truncated_line()))
}
