//! Errors of reading a history.

use std::io;

use thiserror::Error;

/// Largest event in bytes.
pub(super) const EVENT_BYTES_MAX: usize = 64 << 20;

/// The error for an event that is larger.
pub(super) fn too_long(line: u64) -> ReadError {
    let expected = format!("an event of at most {} MiB", EVENT_BYTES_MAX >> 20);
    ReadError::Malformed { line, column: 1, expected, got: "a longer one".to_owned() }
}

/// A history that could not be read.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The source failed.
    #[error("line {line}: cannot read")]
    Io {
        /// Counted from 1.
        line: u64,
        /// The error of the source.
        #[source]
        source: io::Error,
    },
    /// The text is not an event.
    #[error("line {line}, column {column}: expected {expected}, got {got}")]
    Malformed {
        /// Counted from 1.
        line: u64,
        /// Counted from 1, in bytes; the position at which the error was noticed.
        column: usize,
        /// The expected form.
        expected: String,
        /// The actual text.
        got: String,
    },
    /// The history ends in the middle of an event, as after a killed run.
    #[error("line {line}, column {column}: expected the rest of the last event, got end of file")]
    Truncated {
        /// Counted from 1.
        line: u64,
        /// Counted from 1, in bytes.
        column: usize,
    },
    /// The format of the text is unknown.
    #[error("line {line}: expected a history, got {got}\nhint: {hint}")]
    UnknownFormat {
        /// Counted from 1.
        line: u64,
        /// The beginning of that line, or a description.
        got: String,
        /// A hint for the user.
        hint: &'static str,
    },
}

/// Treatment of a truncated last event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TruncatedTail {
    /// It is an error.
    Refuse,
    /// It is left out, and the reader reports it.
    Tolerate,
}

/// The beginning of a text, as quoted in errors.
pub(super) fn quoted_excerpt(text: &[u8]) -> String {
    const CHARACTERS: usize = 40;
    let text = String::from_utf8_lossy(&text[..text.len().min(4 * CHARACTERS)]);
    match text.char_indices().nth(CHARACTERS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.into_owned(),
    }
}
