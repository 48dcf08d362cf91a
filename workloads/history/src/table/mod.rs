//! Histories as tables: CSV with commas, tabs, semicolons or bars, and a header.
//!
//! ```text
//! process,type,f,value                one event in each row
//! process,f,value,result,start,end    or one operation in each row
//! ```
//!
//! Events are read one at a time. Operations are read together, and their events sorted by time.

mod header;
mod rows;

use std::vec;

use smol_str::SmolStr;

use crate::clients::{Clients, number};
use crate::names::Names;
use crate::source::{ReadError, quoted};
use crate::spans::{self, Span};
use crate::times::{Times, rescale};
use crate::unpack::Source;
use crate::{Event, EventKind, Process, Value};
use header::Header;
pub(super) use header::delimiter;
use rows::{Row, Rows};

/// Functions whose value is a result, in a table that has no column for results.
const WITHOUT_ARGUMENT: &[&str] =
    &["read", "dequeue", "pop", "drain", "delete-min", "delete-max", "generate", "acquire"];

/// Reads events from a table.
pub(super) struct TableReader<'a> {
    rows: Rows<'a>,
    /// None before the first event is read.
    header: Option<Header>,
    /// The remaining events of a table of operations.
    ready: Option<vec::IntoIter<Event>>,
    position: u64,
    pub(super) line: u64,
    pub(super) clients: Clients,
    pub(super) names: Names,
    pub(super) times: Times,
}

/// A row, with the header that names its cells.
struct Cells<'r> {
    row: &'r Row,
    header: &'r Header,
    has_decimal_commas: bool,
}

impl<'a> TableReader<'a> {
    /// Reads a table that begins with its header, after `before` other lines.
    pub(super) fn new(source: Source<'a>, delimiter: u8, before: u64) -> Self {
        Self {
            rows: Rows::new(source, delimiter, before),
            header: None,
            ready: None,
            position: 0,
            line: 0,
            clients: Clients::default(),
            names: Names::default(),
            times: Times::default(),
        }
    }

    /// Notes about the columns.
    pub(super) fn notes(&self) -> Vec<String> {
        self.header.as_ref().map(Header::notes).unwrap_or_default()
    }

    fn event(&mut self) -> Result<Option<Event>, ReadError> {
        if let Some(events) = &mut self.ready {
            return Ok(events.next());
        }
        let mut header = match self.header.take() {
            Some(header) => header,
            None => {
                let Some(row) = self.rows.next()? else { return Ok(None) };
                let names = row.cells.iter().map(|name| SmolStr::new(name.trim())).collect();
                let expected = "the columns process, type and f, or f, start and end";
                Header::new(names, &self.names).map_err(|got| row.malformed(expected, got))?
            }
        };
        let event = if header.has_operations() {
            let events = self.operations(&mut header)?;
            self.ready.insert(events.into_iter()).next()
        } else {
            self.row(&header)?.map(|row| self.event_of(&row, &header)).transpose()?
        };
        self.header = Some(header);
        Ok(event)
    }

    /// The next row, which has a cell for each column.
    fn row(&mut self, header: &Header) -> Result<Option<Row>, ReadError> {
        while let Some(row) = self.rows.next()? {
            self.line = row.line;
            // Tables that were appended to one another repeat their header.
            let cells = || row.cells.iter().map(|cell| cell.trim().trim_start_matches('\u{feff}'));
            if cells().eq(header.names.iter().map(SmolStr::as_str)) {
                continue;
            }
            let named =
                header.names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
            if row.cells.len() < named || cells().skip(named).any(|cell| !cell.is_empty()) {
                let hint =
                    "hint: each column needs a cell, and a cell with the delimiter needs quotes";
                let got = format!("{}\n{hint}", row.cells.len());
                return Err(row.malformed(&format!("{named} cells"), got));
            }
            return Ok(Some(row));
        }
        Ok(None)
    }

    fn cells<'r>(&self, row: &'r Row, header: &'r Header) -> Cells<'r> {
        Cells { row, header, has_decimal_commas: self.rows.delimiter == b';' }
    }

    fn event_of(&mut self, row: &Row, header: &Header) -> Result<Event, ReadError> {
        let cells = self.cells(row, header);
        let kind = cells.kind()?;
        let mut event = cells.event(kind, cells.process(kind, &mut self.clients)?)?;
        if kind != EventKind::Invoke && !cells.text("result").is_empty() {
            event.value = cells.value("result")?;
        }
        event.time = cells.time("time", &mut self.times)?.unwrap_or(0);
        event.index = number(&cells.value("index")?).unwrap_or(self.position);
        self.position = event.index.saturating_add(1);
        Ok(event)
    }

    /// The events of all remaining rows, each of which is an operation.
    fn operations(&mut self, header: &mut Header) -> Result<Vec<Event>, ReadError> {
        let mut rows = Vec::new();
        while let Some(row) = self.row(header)? {
            rows.push(row);
        }
        let is_outcome = |row| EventKind::named(self.cells(row, header).text("result")).is_some();
        if header.column("type").is_none() && rows.iter().all(is_outcome) {
            header.read_results_as_types();
        }
        let mut spans: Vec<Span> = Vec::with_capacity(rows.len());
        for row in rows {
            let unit = self.times.unit();
            let span = self.span(&row, header)?;
            if self.times.unit() != unit {
                for event in
                    spans.iter_mut().flat_map(|span| [&mut span.invocation, &mut span.completion])
                {
                    event.time = rescale(event.time, unit, self.times.unit());
                }
            }
            spans.push(span);
        }
        spans::events(spans)
    }

    fn span(&mut self, row: &Row, header: &Header) -> Result<Span, ReadError> {
        let cells = self.cells(row, header);
        let has_end = !matches!(cells.value("end")?, Value::Null | Value::Int(-1));
        let kind = match header.column("type") {
            Some(_) if has_end || !cells.text("type").is_empty() => cells.kind()?,
            None if has_end && cells.value("error")?.is_null() => EventKind::Ok,
            Some(_) | None => EventKind::Info,
        };
        if kind == EventKind::Invoke || kind == EventKind::Ok && !has_end {
            let expected = "an operation that is `ok` and has an end, or is `fail` or `info`";
            return Err(row.malformed(expected, format!("`{}`", cells.text("type"))));
        }
        let process = match header.column("process") {
            Some(_) => cells.process(EventKind::Invoke, &mut self.clients)?,
            None => Process::Client(row.line),
        };
        let mut time = |field| {
            let got = || format!("`{}`", quoted(cells.text(field).as_bytes()));
            let time = cells.time(field, &mut self.times)?;
            time.ok_or_else(|| row.malformed(&format!("a time as `{field}`"), got()))
        };
        // The end may change the unit of the file, so the start is read again.
        time("start")?;
        let end = if has_end { Some(time("end")?) } else { None };
        let start = time("start")?;
        let mut completion = Event { time: end.unwrap_or(start), ..cells.event(kind, process)? };
        let mut invocation =
            Event { time: start, kind: EventKind::Invoke, error: None, ..completion.clone() };
        let is_query = WITHOUT_ARGUMENT.contains(&self.names.usual_function(&completion.f));
        if !cells.text("result").is_empty() {
            completion.value = cells.value("result")?;
        } else if is_query {
            if header.column("result").is_some()
                && kind == EventKind::Ok
                && !completion.value.is_null()
            {
                let expected = format!("the result of {} as `result`, or null", completion.f);
                return Err(row.malformed(&expected, "an empty cell, but a `value`".to_owned()));
            }
            invocation.value = Value::Null;
        }
        Ok(Span { line: row.line, invocation, completion })
    }
}

impl Cells<'_> {
    /// The text of a field; empty if the table has no column for it.
    fn text(&self, field: &str) -> &str {
        let column = self.header.column(field);
        column.and_then(|column| self.row.cells.get(column.position)).unwrap_or_default().trim()
    }

    fn unfit(&self, field: &str, expected: &str) -> ReadError {
        let got = format!("`{}`", quoted(self.text(field).as_bytes()));
        self.row.malformed(&format!("{expected} as `{field}`"), got)
    }

    fn value(&self, field: &str) -> Result<Value, ReadError> {
        match field {
            "error" | "node" if self.text(field).starts_with(['[', '{', '(']) => {
                Ok(self.text(field).into())
            }
            _ => rows::value(self.text(field)).ok_or_else(|| self.unfit(field, "JSON or EDN")),
        }
    }

    fn kind(&self) -> Result<EventKind, ReadError> {
        let kind = EventKind::named(self.text("type"));
        kind.ok_or_else(|| self.unfit("type", "`invoke`, `ok`, `fail` or `info`"))
    }

    fn process(&self, kind: EventKind, clients: &mut Clients) -> Result<Process, ReadError> {
        let process = self.value("process")?;
        match (number(&process), &process) {
            (Some(number), _) => Ok(clients.numbered(number)),
            (None, Value::Text(name)) => Ok(clients.source(name, kind, self.text("f"))),
            (None, _) => Err(self.unfit("process", "a name or a number from 0")),
        }
    }

    fn time(&self, field: &str, times: &mut Times) -> Result<Option<u64>, ReadError> {
        let text = self.text(field);
        let number = if self.has_decimal_commas { text.replace(',', ".") } else { text.to_owned() };
        let time = match number.parse() {
            Ok(number @ (Value::Int(_) | Value::Float(_))) => number,
            _ => self.value(field)?,
        };
        Ok(match self.header.column(field).and_then(|column| column.unit) {
            Some(unit) => times.read_in(&time, unit),
            None => times.read(Some(&time)),
        })
    }

    /// The event of the row, without its index and time.
    fn event(&self, kind: EventKind, process: Process) -> Result<Event, ReadError> {
        let f = self.text("f");
        if f.is_empty() && process != Process::Nemesis {
            return Err(self.unfit("f", "a function such as `read`"));
        }
        let some =
            |field| self.value(field).map(|value| Some(value).filter(|value| !value.is_null()));
        Ok(Event {
            index: 0,
            time: 0,
            scheduled: None,
            process,
            kind,
            f: f.into(),
            key: some("key")?,
            value: self.value("value")?,
            error: some("error")?.map(crate::fields::text),
            node: some("node")?.map(crate::fields::text),
        })
    }
}

impl Iterator for TableReader<'_> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let event = self.event();
        if event.is_err() {
            self.ready = Some(Vec::new().into_iter());
        }
        event.transpose()
    }
}
