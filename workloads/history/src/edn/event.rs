//! Events from EDN maps.

use std::io::BufRead;

use smol_str::SmolStr;

use super::bytes::Bytes;
use super::value::ValueReader;
use crate::clients::{Clients, client_number};
use crate::fields::{SEEK_TO_BEGINNING, text, with_seek};
use crate::names::Names;
use crate::source::{ReadError, TruncatedTail};
use crate::times::Times;
use crate::unread::{Known, Others, Unread, canonical_field, missing_field_hint};
use crate::{Event, EventKind, Value};

/// Example of an event, for errors.
const EXPECTED: &str =
    "an event such as {:index 0, :time 0, :process 0, :type :invoke, :f :read, :value nil}";

/// Events of an EDN source, one at a time.
pub struct EdnReader<'a> {
    reader: ValueReader<'a>,
    tail: TruncatedTail,
    /// The closing bracket of the vector or list that contains the events.
    closing: Option<u8>,
    position: u64,
    truncated: Option<u64>,
    finished: bool,
    pub(crate) clients: Clients,
    pub(crate) names: Names,
    pub(crate) times: Times,
    pub(crate) unread: Unread,
    /// Number of events without a process.
    pub(crate) without_process: u64,
}

/// The process field of an event.
enum Who {
    Number(u64),
    /// The nemesis or a client. A keyword or symbol has a colon.
    Name(SmolStr),
}

/// The fields of an event that were read so far.
#[derive(Default)]
struct Fields {
    index: Option<u64>,
    time: Option<Value>,
    process: Option<Who>,
    kind: Option<Value>,
    f: Option<SmolStr>,
    key: Option<Value>,
    value: Value,
    error: Option<SmolStr>,
    node: Option<SmolStr>,
    /// Whether the value was a tagged tuple; `key` is then its key.
    tuple: bool,
    has_value: bool,
    seeks: bool,
    /// Unrecognised fields, which may hold data that the known ones lack.
    others: Others,
    /// Fields that have another name in the history.
    renamed: Vec<SmolStr>,
}

impl<'a> EdnReader<'a> {
    /// Reads events from `source`.
    pub fn new(source: Box<dyn BufRead + 'a>, tail: TruncatedTail) -> Self {
        Self {
            reader: ValueReader::new(Bytes::new(source, 1, 1)),
            tail,
            closing: None,
            position: 0,
            truncated: None,
            finished: false,
            clients: Clients::default(),
            names: Names::default(),
            times: Times::default(),
            unread: Unread::default(),
            without_process: 0,
        }
    }

    /// The current line.
    pub fn line(&self) -> u64 {
        self.reader.bytes.line_and_column().0
    }

    /// The line of the last event, if it was truncated and therefore left out.
    pub(crate) fn truncated_line(&self) -> Option<u64> {
        self.truncated
    }

    /// The next event. None at the end.
    fn event(&mut self) -> Result<Option<Event>, ReadError> {
        loop {
            self.reader.bytes.begin_event();
            match self.reader.skip_blank(0)? {
                None if self.closing.is_some() => return Err(self.reader.bytes.truncated_error()),
                None => return Ok(None),
                Some(b'[') if self.closing.is_none() => self.enter(b']'),
                Some(b'(') if self.closing.is_none() => self.enter(b')'),
                Some(byte) if Some(byte) == self.closing => {
                    self.reader.bytes.bump();
                    self.closing = None;
                }
                Some(b'#') => {
                    self.reader.parse_tag()?;
                }
                Some(b'{') => {
                    let place = self.reader.bytes.line_and_column();
                    let fields = self.fields()?;
                    if let Some(event) = self.finish(fields, place)? {
                        return Ok(Some(event));
                    }
                }
                Some(_) => return Err(self.reader.bytes.unexpected_error(EXPECTED)),
            }
        }
    }

    fn enter(&mut self, closing: u8) {
        self.reader.bytes.bump();
        self.closing = Some(closing);
    }

    /// Reads the entries of a map.
    fn fields(&mut self) -> Result<Fields, ReadError> {
        let mut fields = Fields::default();
        self.reader.bytes.bump();
        loop {
            match self.reader.skip_blank(0)? {
                None => return Err(self.reader.bytes.truncated_error()),
                Some(b'}') => {
                    self.reader.bytes.bump();
                    return Ok(fields);
                }
                Some(_) => {}
            }
            let name = self.reader.parse_value(1)?;
            if self.reader.skip_blank(0)? == Some(b'}') {
                return Err(self
                    .reader
                    .bytes
                    .unexpected_error("a value for the last key of the map"));
            }
            let names = std::mem::take(&mut self.names);
            let (usual, is_renamed) = names.canonical_field(name.as_str().unwrap_or_default());
            let is_taken = !is_renamed && fields.renamed.iter().any(|name| name == usual);
            let read = if is_renamed {
                self.renamed_field(&mut fields, usual)
            } else {
                self.field(&mut fields, if is_taken { "" } else { usual })
            };
            self.names = names;
            read?;
        }
    }

    /// Reads a field with another name in the history, unless it is nil.
    fn renamed_field(&mut self, fields: &mut Fields, usual: &str) -> Result<(), ReadError> {
        self.reader.skip_blank(1)?;
        if self.reader.is_nil()? {
            return self.field(fields, "");
        }
        fields.renamed.push(usual.into());
        self.field(fields, usual)
    }

    fn field(&mut self, fields: &mut Fields, name: &str) -> Result<(), ReadError> {
        let bytes = &self.reader.bytes;
        let (line, column) = bytes.line_and_column();
        let malformed = |expected: &str, got: &Value| ReadError::Malformed {
            line,
            column,
            expected: expected.to_owned(),
            got: got.to_string(),
        };
        if name == "value" {
            return self.value_field(fields);
        }
        let is_string = self.reader.skip_blank(1)? == Some(b'"');
        let value = self.reader.parse_value(1)?;
        match name {
            // Jepsen writes -1 for an unknown index. One that is too large for JSON lines is also
            // treated as unknown.
            "index" => fields.index = value.as_i64().and_then(|it| u64::try_from(it).ok()),
            "time" => fields.time = Some(value),
            "process" => {
                fields.process = Some(match (client_number(&value), value) {
                    (Some(process), _) => Who::Number(process),
                    (None, Value::Text(name)) if is_string => Who::Name(name),
                    (None, Value::Text(name)) => Who::Name(format!(":{name}").into()),
                    (None, other) => {
                        return Err(malformed("a process such as 0 or :nemesis", &other));
                    }
                });
            }
            "type" => match value {
                Value::Text(_) => fields.kind = Some(value),
                other => return Err(malformed("a type such as :invoke", &other)),
            },
            "f" => fields.f = Some(text(value)),
            "key" if !fields.tuple => fields.key = Some(value),
            "error" if !value.is_null() => fields.error = Some(text(value)),
            "node" if !value.is_null() => fields.node = Some(text(value)),
            SEEK_TO_BEGINNING => fields.seeks = value == Value::Bool(true),
            name if canonical_field(name).is_some() => fields.others.push((name.into(), value)),
            _ => {}
        }
        Ok(())
    }

    /// Reads the value, which may be a tagged tuple.
    fn value_field(&mut self, fields: &mut Fields) -> Result<(), ReadError> {
        let mut tuple = false;
        // Sets, characters and the like also begin with `#`, but are no tags.
        while self.reader.skip_blank(1)? == Some(b'#')
            && self.reader.bytes.peek_second()?.is_some_and(|byte| byte.is_ascii_alphabetic())
        {
            let tag = self.reader.parse_tag()?;
            let name = tag.rsplit(['.', '/']).next().unwrap_or_default();
            tuple |= matches!(name, "Tuple" | "MapEntry" | "tuple");
        }
        let value = self.reader.parse_value(1)?;
        fields.has_value = !value.is_null();
        let entry = |name: &[&str]| name.iter().find_map(|name| value.get(name)).cloned();
        let pair = match value.as_list() {
            Some([key, value]) => Some((key.clone(), value.clone())),
            Some(_) => None,
            None => entry(&["key", "k"]).zip(entry(&["value", "val", "v"])),
        };
        match pair {
            Some((key, value)) if tuple => {
                fields.tuple = true;
                fields.key = Some(key);
                fields.value = value;
            }
            _ => fields.value = value,
        }
        Ok(())
    }

    /// Builds the event from a map that begins at `place`. None if the map is not an event of the
    /// history.
    fn finish(
        &mut self,
        fields: Fields,
        (line, column): (u64, usize),
    ) -> Result<Option<Event>, ReadError> {
        let malformed =
            |got: String| ReadError::Malformed { line, column, expected: EXPECTED.to_owned(), got };
        let kind = match fields.kind.as_ref().and_then(Value::as_str) {
            // Notes of the generator.
            Some("log" | "sleep") => return Ok(None),
            Some(name) => {
                EventKind::from_name(name).ok_or_else(|| malformed(format!("the type :{name}")))?
            }
            None => {
                let others = fields.others.iter().map(|(name, value)| (name.as_str(), value));
                return Err(malformed(format!(
                    "a map without :type{}",
                    missing_field_hint("type", others)
                )));
            }
        };
        // Hand-written histories of transactions omit the fields that never change.
        let mut f = fields.f.unwrap_or_else(|| SmolStr::new_static("txn"));
        if fields.key.is_some() && !fields.tuple {
            // Porcupine's tests have a map from keys to texts.
            f = match f.as_str() {
                "get" => SmolStr::new_static("read"),
                "put" => SmolStr::new_static("write"),
                _ => f,
            };
        }
        let process = match fields.process {
            Some(Who::Number(number)) => self.clients.numbered_process(number),
            Some(Who::Name(name)) => self.clients.named_process(&name, kind, &f),
            None => {
                self.without_process += 1;
                self.clients.numbered_process(0)
            }
        };
        let (has_value, has_key) = (fields.has_value, fields.key.is_some());
        let known = Known { kind, f: &f, has_value, has_key, has_time: fields.time.is_some() };
        self.unread.check(&known, &fields.others, &self.names).map_err(malformed)?;
        let time = self.times.read(fields.time.as_ref());
        let index = fields.index.unwrap_or(self.position);
        self.position = index.saturating_add(1);
        Ok(Some(Event {
            index,
            time: time.unwrap_or(0),
            scheduled: None,
            process,
            kind,
            value: with_seek(&f, fields.value, fields.seeks),
            f,
            key: fields.key,
            error: fields.error,
            node: fields.node,
        }))
    }
}

impl Iterator for EdnReader<'_> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.finished {
            return None;
        }
        let event = match self.event() {
            Err(ReadError::Truncated { line, .. }) if self.tail == TruncatedTail::Tolerate => {
                self.truncated = Some(line);
                Ok(None)
            }
            event => event,
        };
        self.finished = !matches!(event, Ok(Some(_)));
        event.transpose()
    }
}
