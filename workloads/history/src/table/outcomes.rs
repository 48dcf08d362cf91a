//! Outcomes in the words of other programs, as the `type` of a row or among its results.

use super::Cells;
use super::spellings::is_marker;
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
fn named(word: &str) -> Option<EventKind> {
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
        let text = self.text("type");
        match (EventKind::from_name(text).or_else(|| named(text)), truth(text)) {
            (Some(kind), _) => Ok(kind),
            (None, Some(true)) => Ok(EventKind::Ok),
            (None, Some(false)) if !self.value("error")?.is_null() => Ok(EventKind::Info),
            (None, Some(false)) if matches!(self.function(), "read" | "cas") => Ok(EventKind::Fail),
            _ => Err(self.unclear("type", "`invoke`, `ok`, `fail` or `info`", HINT)),
        }
    }

    /// Whether a word in `result` may be an outcome. It is a value if it repeats the argument, or
    /// if the model judges the answers of this function.
    fn may_have_outcome(&self) -> bool {
        let is_plain = matches!(self.function(), "read" | "write");
        (is_plain || !self.keeps_answers) && self.text("result") != self.text("value")
    }

    /// The outcome in `result`, for a table without types. None if the result is a value.
    pub(super) fn outcome(&self) -> Result<Option<EventKind>, ReadError> {
        if !self.may_have_outcome() {
            return Ok(None);
        }
        let result = self.text("result");
        let is_acknowledged = ACKNOWLEDGED.contains(&self.function());
        let is_unclear = match named(result) {
            Some(kind) if is_acknowledged => return Ok(Some(kind)),
            Some(_) => true,
            None if truth(result).is_some() => self.function() == "write",
            None => {
                is_acknowledged
                    && !self.keeps_answers
                    && !is_marker(result)
                    && self.value("result")?.as_str().is_some()
                    && self.value("error")?.is_null()
            }
        };
        if is_unclear {
            let hint = "hint: add a column `type` with `ok`, `fail` or `info`, or pass --field \
                type=result if the column has only outcomes";
            return Err(self.unclear("result", "a value that cannot be an outcome", hint));
        }
        Ok(None)
    }

    /// Refuses a change whose type is `ok`, and whose result says the opposite.
    pub(super) fn expect_success(&self) -> Result<(), ReadError> {
        if self.may_have_outcome()
            && ACKNOWLEDGED.contains(&self.function())
            && named(self.text("result")).is_some_and(|kind| kind != EventKind::Ok)
        {
            let hint = "hint: the outcome belongs into the column `type`";
            return Err(self.unclear("result", "no other outcome than the type `ok`", hint));
        }
        Ok(())
    }
}
