//! Outcomes in the words of other programs, as the `type` of a row or among its results.

use super::Cells;
use super::spellings::{Spellings, is_marker};
use crate::EventKind;
use crate::source::ReadError;

/// Words in lower case, without punctuation. An error does not show that an operation had no effect.
const WORDS: &[(EventKind, &[&str])] = &[
    (
        EventKind::Ok,
        &[
            "ok",
            "okay",
            "success",
            "succeeded",
            "successful",
            "done",
            "ack",
            "acked",
            "acknowledged",
            "commit",
            "committed",
            "applied",
            "stored",
            "written",
        ],
    ),
    (EventKind::Fail, &["fail", "failed", "failure", "abort", "aborted", "rejected", "refused"]),
    (
        EventKind::Info,
        &["info", "unknown", "indeterminate", "timeout", "timedout", "error", "err", "exception"],
    ),
];

/// Functions whose result is no text of its own, so that such a text is an outcome.
const ACKNOWLEDGED: &[&str] = &["write", "cas", "add", "enqueue", "push", "insert", "txn"];

const HINT: &str = "hint: `fail` is for an operation that surely had no effect, `info` for one that \
    may have had one";

/// The outcome that a word stands for.
pub(super) fn named(word: &str) -> Option<EventKind> {
    let letters = || word.bytes().filter(|byte| !b":_- ".contains(byte));
    let is = |known: &&str| letters().map(|byte| byte.to_ascii_lowercase()).eq(known.bytes());
    WORDS.iter().find(|(_, words)| words.iter().any(is)).map(|(kind, _)| *kind)
}

/// Whether the cell of an error says that there was none.
pub(super) fn is_no_error(cell: &str) -> bool {
    const NONE: &[&str] = &["0", "0.0", "false", "no", "no error"];
    is_marker(cell)
        || NONE.iter().any(|word| word.eq_ignore_ascii_case(cell))
        || named(cell) == Some(EventKind::Ok)
}

fn truth(cell: &str) -> Option<bool> {
    let is = |word: &str| word.eq_ignore_ascii_case(cell);
    (is("true") || is("false")).then(|| is("true"))
}

impl Cells<'_> {
    /// The type of the row.
    pub(super) fn kind(&self) -> Result<EventKind, ReadError> {
        match EventKind::named(self.text("type")) {
            Some(kind) => Ok(kind),
            None => self.outcome("type"),
        }
    }

    fn outcome(&self, field: &str) -> Result<EventKind, ReadError> {
        let text = self.text(field);
        match (named(text), truth(text)) {
            (Some(kind), _) => Ok(kind),
            (None, Some(true)) => Ok(EventKind::Ok),
            (None, Some(false)) if !self.value("error")?.is_null() => Ok(EventKind::Info),
            (None, Some(false)) if matches!(self.function(), "read" | "cas") => Ok(EventKind::Fail),
            _ => Err(self.unclear(field, "`invoke`, `ok`, `fail` or `info`", HINT)),
        }
    }
}

/// Tells outcomes from values in the column `result`.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// Whether the model may judge answers such as `refused`. Then only reads and writes have outcomes.
    pub(super) keeps_answers: bool,
    /// Whether a write has an outcome as its result.
    has_outcomes: bool,
    /// Whether a write has true or false as its result.
    has_truths: bool,
    /// Whether a read has a value as its result.
    has_values: bool,
    /// The first result that was taken for an outcome.
    outcome: Option<String>,
    /// The first result that looks like a failure, and was left to the model.
    answer: Option<String>,
}

impl Results {
    /// Looks at a row, before any is read.
    pub(super) fn learn(&mut self, cells: &Cells<'_>) {
        let result = cells.text("result");
        if cells.is_query() {
            let is_word = named(result).is_some() || truth(result).is_some() || is_marker(result);
            self.has_values |= !result.is_empty() && !is_word;
        } else if cells.function() == "write" && result != cells.text("value") {
            self.has_outcomes |= named(result).is_some();
            self.has_truths |= truth(result).is_some();
        }
    }

    /// The outcome in the result of a row that has no type. None if the result is a value.
    pub(super) fn outcome(
        &mut self,
        cells: &Cells<'_>,
        spellings: &Spellings,
    ) -> Result<Option<EventKind>, ReadError> {
        const OWN_COLUMN: &str = "hint: with the outcomes in a column `type`, results are values";
        let result = cells.text("result");
        let function = cells.function();
        let word = named(result);
        let is_plain = matches!(function, "read" | "write");
        if self.keeps_answers && !is_plain {
            if word.is_some_and(|kind| kind != EventKind::Ok) {
                self.answer.get_or_insert_with(|| format!("`{result}` of {function}"));
            }
            return Ok(None);
        }
        if spellings.is_written(result) {
            if self.has_outcomes && word.is_some_and(|kind| kind != EventKind::Ok) {
                let expected = "an outcome or a value, but no word that is both,";
                return Err(cells.unclear("result", expected, OWN_COLUMN));
            }
            return Ok(None);
        }
        let has_written_truths = spellings.is_written("true") || spellings.is_written("false");
        let is_truth =
            is_plain && self.has_truths && !has_written_truths && truth(result).is_some();
        if word.is_none() && !is_truth {
            let may_be_outcome = ACKNOWLEDGED.contains(&function)
                && !self.keeps_answers
                && !is_marker(result)
                && cells.value("result")?.as_str().is_some_and(|text| !spellings.is_written(text))
                && cells.value("error")?.is_null();
            if may_be_outcome {
                let hints = format!("{HINT}\n{OWN_COLUMN}");
                return Err(cells.unclear("result", "`ok`, `fail`, `info` or a value", &hints));
            }
            return Ok(None);
        }
        let kind = cells.outcome("result")?;
        let lacks_value = cells.is_query() && cells.text("value").is_empty();
        if kind == EventKind::Ok && lacks_value && self.has_values {
            return Err(cells.unclear("result", &format!("the value of {function}"), OWN_COLUMN));
        }
        self.outcome.get_or_insert_with(|| format!("`{result}` on line {}", cells.row.line));
        Ok(Some(kind))
    }

    /// Refuses a change whose type is `ok`, and whose result says the opposite.
    pub(super) fn expect_success(
        &self,
        cells: &Cells<'_>,
        spellings: &Spellings,
    ) -> Result<(), ReadError> {
        let result = cells.text("result");
        let is_judged = match cells.function() {
            "write" => true,
            function => ACKNOWLEDGED.contains(&function) && !self.keeps_answers,
        };
        if is_judged
            && named(result).is_some_and(|kind| kind != EventKind::Ok)
            && !spellings.is_written(result)
        {
            let hint = "hint: the outcome belongs into the column `type`";
            return Err(cells.unclear("result", "no other outcome than the type `ok`", hint));
        }
        Ok(())
    }

    /// Notes about results that look like outcomes.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let outcome = self.outcome.iter();
        let outcome = outcome.map(|first| format!("results such as {first} are read as outcomes"));
        outcome.chain(self.answer.iter().map(|first| {
            format!("results such as {first} are values; only a column `type` makes them outcomes")
        }))
    }
}
