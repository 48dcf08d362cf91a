//! Histories as tables: CSV with commas, tabs, semicolons or bars, and a header.
//!
//! ```text
//! process,type,f,value                one event in each row
//! process,f,value,result,start,end    or one operation in each row
//! ```
//!
//! Events are read one at a time. Operations are read together, and their events sorted by time.
//! The meaning of a cell never depends on other rows: a cell with two meanings is refused.

mod header;
mod outcomes;
mod rows;
mod spellings;

use std::vec;

use smol_str::SmolStr;

use crate::clients::{Clients, client_number};
use crate::names::Names;
use crate::source::{ReadError, quoted_excerpt};
use crate::spans::{self, Span};
use crate::times::{Times, rescale};
use crate::unpack::Source;
use crate::{Event, EventKind, Process, Value};
use header::Header;
pub(super) use header::detect_delimiter;
use outcomes::is_no_error;
use rows::{Row, Rows};
use spellings::{Spellings, is_marker};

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
    spellings: Spellings,
    /// Whether results such as `refused` are left to a model that may judge them.
    pub(super) keeps_answers: bool,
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
    keeps_answers: bool,
    /// The usual name of the function.
    function: SmolStr,
}

impl<'a> TableReader<'a> {
    /// Reads a table that begins with its header, after `before` other lines.
    pub(super) fn new(source: Source<'a>, delimiter: u8, before: u64) -> Self {
        Self {
            rows: Rows::new(source, delimiter, before),
            header: None,
            ready: None,
            position: 0,
            spellings: Spellings::default(),
            keeps_answers: false,
            line: 0,
            clients: Clients::default(),
            names: Names::default(),
            times: Times::default(),
        }
    }

    /// Notes about the columns and the cells.
    pub(super) fn notes(&self) -> Vec<String> {
        let columns = self.header.iter().flat_map(Header::notes);
        columns.chain(self.spellings.note.clone()).collect()
    }

    fn event(&mut self) -> Result<Option<Event>, ReadError> {
        if let Some(events) = &mut self.ready {
            return Ok(events.next());
        }
        let header = match self.header.take() {
            Some(header) => header,
            None => {
                let Some(row) = self.rows.next()? else { return Ok(None) };
                let names = row.cells.iter().map(|name| SmolStr::new(name.trim())).collect();
                let expected = "the columns process, type and f, or f, start and end";
                Header::new(names, &self.names).map_err(|got| row.malformed(expected, got))?
            }
        };
        let event = if header.has_operations() {
            let events = self.operations(&header)?;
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
            let cells = || row.cells.iter().map(str::trim);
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
        let function = header.column("f").and_then(|column| row.cells.get(column.position));
        let function = self.names.usual_function(function.unwrap_or_default().trim()).into();
        let has_decimal_commas = self.rows.delimiter == b';';
        Cells { row, header, has_decimal_commas, keeps_answers: self.keeps_answers, function }
    }

    /// The result of a row; none for an empty cell. A read with a marker there may have its result as
    /// `value`, so that counts as empty too.
    fn result(&mut self, cells: &Cells<'_>) -> Result<Option<Value>, ReadError> {
        let text = cells.text("result");
        let value = self.spellings.value(cells, "result")?;
        let is_empty = text.is_empty() || cells.is_query() && is_marker(text);
        Ok((!is_empty).then_some(value))
    }

    fn event_of(&mut self, row: &Row, header: &Header) -> Result<Event, ReadError> {
        let cells = self.cells(row, header);
        let kind = cells.kind()?;
        if kind == EventKind::Ok {
            cells.expect_success()?;
        }
        let process = cells.process(kind, &mut self.clients)?;
        let mut event = cells.event(kind, process, self.spellings.value(&cells, "value")?)?;
        if kind == EventKind::Invoke {
            self.spellings.check(&cells, &event)?;
        } else if let Some(result) = self.result(&cells)? {
            event.value = result;
        }
        event.time = cells.time("time", &mut self.times)?.unwrap_or(0);
        event.index = client_number(&cells.value("index")?).unwrap_or(self.position);
        self.position = event.index.saturating_add(1);
        Ok(event)
    }

    /// The events of all remaining rows, each of which is an operation.
    fn operations(&mut self, header: &Header) -> Result<Vec<Event>, ReadError> {
        let mut spans: Vec<Span> = Vec::new();
        while let Some(row) = self.row(header)? {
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
        spans::to_events(spans)
    }

    fn span(&mut self, row: &Row, header: &Header) -> Result<Span, ReadError> {
        let cells = self.cells(row, header);
        let has_end = !matches!(cells.value("end")?, Value::Null | Value::Int(-1));
        let has_types = header.column("type").is_some();
        let outcome = if has_types { None } else { cells.outcome()? };
        let told = cells.text(if outcome.is_some() { "result" } else { "type" });
        let kind = match outcome {
            Some(kind) => kind,
            None if has_types && (has_end || !told.is_empty() && !is_marker(told)) => {
                cells.kind()?
            }
            None if has_end && cells.value("error")?.is_null() => EventKind::Ok,
            None => EventKind::Info,
        };
        if has_types && kind == EventKind::Ok {
            cells.expect_success()?;
        }
        if kind == EventKind::Invoke || kind == EventKind::Ok && !has_end {
            let expected = "an operation that is `ok` and has an end, or is `fail` or `info`";
            return Err(row.malformed(expected, format!("`{told}`")));
        }
        let process = match header.column("process") {
            Some(_) => cells.process(EventKind::Invoke, &mut self.clients)?,
            None => Process::Client(row.line),
        };
        let mut time = |field| {
            let got = || format!("`{}`", quoted_excerpt(cells.text(field).as_bytes()));
            let time = cells.time(field, &mut self.times)?;
            time.ok_or_else(|| row.malformed(&format!("a time as `{field}`"), got()))
        };
        // The end may change the unit of the file, so the start is read again.
        time("start")?;
        let end = if has_end { Some(time("end")?) } else { None };
        let start = time("start")?;
        let event = cells.event(kind, process, self.spellings.value(&cells, "value")?)?;
        self.spellings.check(&cells, &event)?;
        let mut completion = Event { time: end.unwrap_or(start), ..event };
        let mut invocation =
            Event { time: start, kind: EventKind::Invoke, error: None, ..completion.clone() };
        if outcome.is_none()
            && let Some(result) = self.result(&cells)?
        {
            completion.value = result;
        } else if cells.is_query() {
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
        let got = format!("`{}`", quoted_excerpt(self.text(field).as_bytes()));
        self.row.malformed(&format!("{expected} as `{field}`"), got)
    }

    /// An error for a cell that may have several meanings.
    fn unclear(&self, field: &str, expected: &str, hint: &str) -> ReadError {
        let got = format!("`{}`\n{hint}", quoted_excerpt(self.text(field).as_bytes()));
        self.row.malformed(&format!("{expected} as `{field}`"), got)
    }

    fn function(&self) -> &str {
        &self.function
    }

    fn is_query(&self) -> bool {
        WITHOUT_ARGUMENT.contains(&self.function())
    }

    fn value(&self, field: &str) -> Result<Value, ReadError> {
        match field {
            "error" if is_no_error(self.text(field)) => Ok(Value::Null),
            "end" | "node" if is_marker(self.text(field)) => Ok(Value::Null),
            "error" | "node" if self.text(field).starts_with(['[', '{', '(']) => {
                Ok(self.text(field).into())
            }
            _ => rows::parse_cell(self.text(field)).ok_or_else(|| self.unfit(field, "JSON or EDN")),
        }
    }

    fn process(&self, kind: EventKind, clients: &mut Clients) -> Result<Process, ReadError> {
        let process = self.value("process")?;
        match (client_number(&process), &process) {
            (Some(number), _) => Ok(clients.numbered_process(number)),
            (None, Value::Text(name)) => Ok(clients.named_process(name, kind, self.text("f"))),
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
            Some(unit) => times.read_with_unit(&time, unit),
            None => times.read(Some(&time)),
        })
    }

    /// The event of the row, without its index and time.
    fn event(&self, kind: EventKind, process: Process, value: Value) -> Result<Event, ReadError> {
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
            value,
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
