//! The rows of a table, and the values in their cells.

use std::io::{Read, Take};

use csv::{ByteRecord, ReaderBuilder, StringRecord};

use crate::edn::value_of_text;
use crate::fields::with_exact_numbers;
use crate::source::{EVENT_BYTES_MAX, ReadError, quoted_excerpt, too_long};
use crate::unpack::Source;
use crate::{Float, Value};

/// A row with at least one cell that is not empty.
pub(super) struct Row {
    pub(super) line: u64,
    pub(super) cells: StringRecord,
}

impl Row {
    /// An error in this row.
    pub(super) fn malformed(&self, expected: &str, got: String) -> ReadError {
        ReadError::Malformed { line: self.line, column: 1, expected: expected.to_owned(), got }
    }
}

/// Reads rows one at a time.
pub(super) struct Rows<'a> {
    reader: csv::Reader<Take<Source<'a>>>,
    pub(super) delimiter: u8,
    /// Number of lines before the source begins.
    before: u64,
}

impl<'a> Rows<'a> {
    pub(super) fn new(source: Source<'a>, delimiter: u8, before: u64) -> Self {
        let mut builder = ReaderBuilder::new();
        builder.delimiter(delimiter).has_headers(false).flexible(true);
        // A carriage return is trimmed with the last cell, which keeps the numbers of lines right.
        builder.terminator(csv::Terminator::Any(b'\n'));
        Self { reader: builder.from_reader(source.take(0)), delimiter, before }
    }

    /// The next row that is neither empty nor a comment.
    pub(super) fn next(&mut self) -> Result<Option<Row>, ReadError> {
        loop {
            let line = self.before + self.reader.position().line();
            self.reader.get_mut().set_limit(EVENT_BYTES_MAX as u64);
            let mut record = ByteRecord::new();
            let read = self.reader.read_byte_record(&mut record);
            let is_row = read.map_err(|error| ReadError::Io { line, source: error.into() })?;
            if self.reader.get_ref().limit() == 0 {
                return Err(too_long(line));
            }
            if !is_row {
                return Ok(None);
            }
            let cells =
                StringRecord::from_byte_record(record).map_err(|_| ReadError::Malformed {
                    line,
                    column: 1,
                    expected: "text in UTF-8".to_owned(),
                    got: "other bytes".to_owned(),
                })?;
            let row = Row { line, cells };
            // A quote that is not closed takes the following rows into its cell.
            let is_like_row = |text: &str| text.matches(char::from(self.delimiter)).count() >= 2;
            let has_rows = |cell: &&str| cell.lines().skip(1).any(is_like_row);
            if let Some(cell) = row.cells.iter().find(has_rows) {
                let got = format!("further rows in the cell `{}`", quoted_excerpt(cell.as_bytes()));
                return Err(row.malformed("a closing quote", got));
            }
            let first = row.cells.get(0).unwrap_or_default();
            let is_comment = first.starts_with("# ") || first.starts_with("//");
            if !is_comment && row.cells.iter().any(|cell| !cell.trim().is_empty()) {
                return Ok(Some(row));
            }
        }
    }
}

/// The value in a cell: JSON if it is that, else a text. None for a list or a map that cannot be
/// read.
pub(super) fn parse_cell(cell: &str) -> Option<Value> {
    let is = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(cell));
    if is(&["", "null", "nil", "none"]) {
        return Some(Value::Null);
    }
    if is(&["true", "false"]) {
        return Some(Value::Bool(is(&["true"])));
    }
    match serde_json::from_slice(&with_exact_numbers(cell.as_bytes())) {
        // Programs write a column of integers so if some of its cells are empty.
        Ok(Value::Float(Float(number))) if number.fract() == 0.0 && number.abs() < 1e15 => {
            Some(Value::Int(number as i64))
        }
        Ok(value) => Some(value),
        // In EDN, the strings and constants of Python would be other values without a word.
        Err(_) if cell.starts_with(['[', '{', '(']) => {
            let is_python = ["'", "None", "True", "False"].iter().any(|word| cell.contains(word));
            let (value, rest) = value_of_text(cell, 1, 1).ok()?;
            (rest.is_empty() && !is_python).then_some(value)
        }
        Err(_) => Some(Value::from(cell)),
    }
}
