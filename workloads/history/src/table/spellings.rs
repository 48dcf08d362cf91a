//! Cells whose meaning depends on the rest of their table.
//!
//! `NA` is null unless an operation writes it. `1.1` and `1.10` are one number, but a table that has
//! both as keys, or writes both, may mean two texts.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};
use smol_str::SmolStr;

use super::{Cells, outcomes};
use crate::Value;
use crate::source::ReadError;

/// Ways in which languages, databases and spreadsheets write a missing value.
const MARKERS: &[&str] = &[
    "<nil>",
    "(nil)",
    "<null>",
    "(null)",
    "NA",
    "N/A",
    "n/a",
    "<NA>",
    "#N/A",
    "NaN",
    "nan",
    "NaT",
    "\\N",
    "undefined",
    "-",
];

/// Functions that need a value to store.
const STORING: &[&str] = &["write", "put", "append", "add", "enqueue", "push", "insert", "send"];

/// Most keys, and most numbers, whose first spelling is kept. A table of events may have no end.
const KEPT_MAX: usize = 1 << 18;

/// Whether a cell may stand for a missing value.
pub(super) fn is_marker(cell: &str) -> bool {
    MARKERS.contains(&cell)
}

/// The spellings of a table so far.
#[derive(Debug, Default)]
pub(super) struct Spellings {
    /// The texts that operations write. For a table of events, only markers and names of outcomes.
    written: FxHashSet<SmolStr>,
    /// The markers that were taken for null, each with its first line.
    missing: BTreeMap<SmolStr, u64>,
    keys: FirstSpellings,
    numbers: FirstSpellings,
}

#[derive(Debug, Default)]
struct FirstSpellings(FxHashMap<Value, SmolStr>);

impl FirstSpellings {
    /// Refuses a second spelling of a value.
    fn expect_same(
        &mut self,
        cells: &Cells<'_>,
        field: &str,
        value: Value,
    ) -> Result<(), ReadError> {
        let text = cells.text(field);
        // Programs write integers as `3.0` in a column that has empty cells.
        let text = if field == "key" { text } else { text.strip_suffix(".0").unwrap_or(text) };
        match self.0.get(&value) {
            Some(first) if first != text => {
                let hint = format!(
                    "hint: `{first}` and `{text}` both are {value}; write them alike, or put a letter \
                    before them if they differ"
                );
                return Err(cells.unclear(field, &format!("one spelling of {value}"), &hint));
            }
            None if self.0.len() < KEPT_MAX => drop(self.0.insert(value, text.into())),
            Some(_) | None => {}
        }
        Ok(())
    }
}

impl Spellings {
    /// Whether an operation writes this text.
    pub(super) fn is_written(&self, text: &str) -> bool {
        self.written.contains(text)
    }

    /// Looks at the key and the argument of a row that invokes an operation.
    pub(super) fn learn(&mut self, cells: &Cells<'_>) -> Result<(), ReadError> {
        let key = cells.value("key")?;
        if !cells.text("key").is_empty()
            && !matches!(key, Value::Text(_) | Value::List(_) | Value::Map(_))
        {
            self.keys.expect_same(cells, "key", key)?;
        }
        let text = cells.text("value");
        let is_storing = STORING.contains(&cells.function());
        if is_marker(text) && is_storing {
            self.written.insert(text.into());
        } else if is_marker(text) {
            // Without a value as its result, this cell is the result of a read.
            let result = cells.text("result");
            let has_result = !result.is_empty() && outcomes::named(result).is_none();
            if cells.is_query() && (has_result || !cells.header.has_operations()) {
                self.missing.entry(text.into()).or_insert(cells.row.line);
            }
        } else if !cells.is_query() {
            let value = cells.value("value")?;
            self.learn_texts(&value, cells);
            if is_storing && matches!(value, Value::Int(_) | Value::Float(_)) {
                self.numbers.expect_same(cells, "value", value)?;
            }
        }
        match self.missing.get(text).filter(|_| self.is_written(text)) {
            Some(line) => {
                let hint = format!(
                    "hint: `{text}` is written as a value, but stands for a missing one on line \
                    {line}; leave the cells of missing values empty"
                );
                Err(cells.unclear("value", "a text with one meaning", &hint))
            }
            None => Ok(()),
        }
    }

    fn learn_texts(&mut self, value: &Value, cells: &Cells<'_>) {
        match value {
            Value::List(list) => list.iter().for_each(|part| self.learn_texts(part, cells)),
            Value::Map(map) => map.iter().for_each(|(_, part)| self.learn_texts(part, cells)),
            Value::Bool(truth) => drop(self.written.insert(truth.to_string().into())),
            Value::Text(text) => {
                let is_kept = match is_marker(text) {
                    true => cells.text("value").contains('"'),
                    false => cells.header.has_operations() || outcomes::named(text).is_some(),
                };
                self.written.extend(is_kept.then(|| text.clone()));
            }
            _ => {}
        }
    }

    /// Whether a cell is a marker that stands for null.
    pub(super) fn is_missing(&self, cell: &str) -> bool {
        is_marker(cell) && !self.is_written(cell)
    }

    /// The value of a field, with null for markers.
    pub(super) fn value(&mut self, cells: &Cells<'_>, field: &str) -> Result<Value, ReadError> {
        let text = cells.text(field);
        if self.is_missing(text) {
            self.missing.entry(text.into()).or_insert(cells.row.line);
            return Ok(Value::Null);
        }
        let value = cells.value(field)?;
        // A list such as `[<nil> 1]`. In one with quotes, the marker may be a string.
        let has_markers = matches!(value, Value::List(_))
            && !text.contains('"')
            && MARKERS.iter().any(|marker| text.contains(marker));
        Ok(if has_markers { self.without_markers(&value, cells.row.line) } else { value })
    }

    fn without_markers(&mut self, value: &Value, line: u64) -> Value {
        match value {
            Value::List(list) => {
                Value::list(list.iter().map(|part| self.without_markers(part, line)))
            }
            Value::Text(text) if text != "-" && self.is_missing(text) => {
                self.missing.entry(text.clone()).or_insert(line);
                Value::Null
            }
            other => other.clone(),
        }
    }

    /// Notes about the markers that were taken for null.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let note = |(marker, line)| format!("`{marker}` is read as null, first on line {line}");
        self.missing.iter().map(note)
    }
}
