//! Spellings of null, and of numbers.
//!
//! `NA` is null, so no operation may write it. `1.1` and `1.10` are one number, but a table that has
//! both as keys, or writes both, may mean two texts.

use rustc_hash::FxHashMap;
use smol_str::SmolStr;

use super::Cells;
use crate::source::ReadError;
use crate::{Event, Value};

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

/// Maximum number of keys, and of numbers, whose first spelling is kept. A table of events may be endless.
const KEPT_MAX: usize = 1 << 18;

/// Whether a cell may stand for a missing value.
pub(super) fn is_marker(cell: &str) -> bool {
    MARKERS.contains(&cell)
}

fn has_marker(value: &Value) -> bool {
    match value {
        Value::Text(text) => is_marker(text),
        Value::List(list) => list.iter().any(has_marker),
        Value::Map(map) => map.iter().any(|(_, part)| has_marker(part)),
        _ => false,
    }
}

/// The text of the first cell with each key and number, so that two spellings of one value are refused.
#[derive(Debug, Default)]
pub(super) struct Spellings {
    /// A note about the first marker that was read as null.
    pub(super) note: Option<String>,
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
        let text = if field == "key" { text } else { text.trim_suffix(".0") };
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
    /// The value of a field, with null for a marker.
    pub(super) fn value(&mut self, cells: &Cells<'_>, field: &str) -> Result<Value, ReadError> {
        let (text, value) = (cells.text(field), cells.value(field)?);
        if !is_marker(text) && !has_marker(&value) {
            return Ok(value);
        }
        if !is_marker(text) || field == "value" && STORING.contains(&cells.function()) {
            let hint = "hint: write `null` for a missing value; for such a text, use JSON lines";
            return Err(cells.unclear(field, "no text that may stand for a missing value", hint));
        }
        let line = cells.row.line;
        self.note.get_or_insert_with(|| format!("`{text}` is read as null, first on line {line}"));
        Ok(Value::Null)
    }

    /// Refuses a second spelling of the key of an invocation, or of the number that it writes.
    pub(super) fn check(&mut self, cells: &Cells<'_>, invocation: &Event) -> Result<(), ReadError> {
        let key = invocation.key.clone().unwrap_or_default();
        if !cells.text("key").is_empty()
            && !matches!(key, Value::Text(_) | Value::List(_) | Value::Map(_))
        {
            self.keys.expect_same(cells, "key", key)?;
        }
        let is_number = matches!(invocation.value, Value::Int(_) | Value::Float(_));
        if is_number && STORING.contains(&cells.function()) {
            self.numbers.expect_same(cells, "value", invocation.value.clone())?;
        }
        Ok(())
    }
}
