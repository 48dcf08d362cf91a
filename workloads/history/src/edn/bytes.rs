//! Reads a source byte by byte, and tracks the position.

use std::io::BufRead;

use crate::source::{EVENT_BYTES_MAX, ReadError, quoted_excerpt, too_long};

/// A source with one byte of lookahead.
pub(super) struct Bytes<'a> {
    source: Box<dyn BufRead + 'a>,
    buffer: Vec<u8>,
    next: usize,
    line: u64,
    column: usize,
    /// Number of bytes since the last call of `begin`.
    taken: usize,
}

impl<'a> Bytes<'a> {
    /// Reads `source`, whose first line has this number.
    pub(super) fn new(source: Box<dyn BufRead + 'a>, line: u64, column: usize) -> Self {
        Self { source, buffer: Vec::new(), next: 0, line, column, taken: 0 }
    }

    /// Marks the beginning of an event.
    pub(super) fn begin_event(&mut self) {
        self.taken = 0;
    }

    /// Number of bytes since the beginning of the event.
    pub(super) fn event_length(&self) -> usize {
        self.taken
    }

    /// The line and column of the next byte, counted from 1.
    pub(super) fn line_and_column(&self) -> (u64, usize) {
        (self.line, self.column)
    }

    /// The next byte. None at the end.
    #[inline]
    pub(super) fn peek(&mut self) -> Result<Option<u8>, ReadError> {
        match self.buffer.get(self.next) {
            Some(&byte) => Ok(Some(byte)),
            None => self.refill(),
        }
    }

    #[cold]
    fn refill(&mut self) -> Result<Option<u8>, ReadError> {
        if self.taken > EVENT_BYTES_MAX {
            return Err(too_long(self.line));
        }
        self.buffer.clear();
        self.next = 0;
        let line = self.line;
        let chunk = self.source.fill_buf().map_err(|source| ReadError::Io { line, source })?;
        self.buffer.extend_from_slice(chunk);
        let length = self.buffer.len();
        self.source.consume(length);
        Ok(self.buffer.first().copied())
    }

    /// The byte after the one returned by `peek`. None at the end.
    pub(super) fn peek_second(&mut self) -> Result<Option<u8>, ReadError> {
        if self.peek()?.is_some() && self.next + 1 == self.buffer.len() {
            self.extend()?;
        }
        Ok(self.buffer.get(self.next + 1).copied())
    }

    /// Reads more bytes, and keeps those that were not used yet.
    fn extend(&mut self) -> Result<(), ReadError> {
        let line = self.line;
        let chunk = self.source.fill_buf().map_err(|source| ReadError::Io { line, source })?;
        let length = chunk.len();
        self.buffer.drain(..self.next);
        self.next = 0;
        self.buffer.extend_from_slice(chunk);
        self.source.consume(length);
        Ok(())
    }

    /// Skips the byte returned by `peek`.
    #[inline]
    pub(super) fn bump(&mut self) {
        if self.buffer.get(self.next) == Some(&b'\n') {
            self.line += 1;
            self.column = 1;
        } else {
            self.column += 1;
        }
        self.next += 1;
        self.taken += 1;
    }

    /// Takes the next byte. The end of the source is an error, because the event is truncated.
    pub(super) fn take(&mut self) -> Result<u8, ReadError> {
        match self.peek()? {
            Some(byte) => {
                self.bump();
                Ok(byte)
            }
            None => Err(self.truncated_error()),
        }
    }

    /// The error of a source that ends too early.
    pub(super) fn truncated_error(&self) -> ReadError {
        ReadError::Truncated { line: self.line, column: self.column }
    }

    /// An error at the position of the next byte.
    pub(super) fn malformed_error(&self, expected: String, got: String) -> ReadError {
        ReadError::Malformed { line: self.line, column: self.column, expected, got }
    }

    /// An error at the position of the next byte, with a quotation of the source.
    pub(super) fn unexpected_error(&mut self, expected: &str) -> ReadError {
        match self.peek().and_then(|byte| self.extend().map(|()| byte)) {
            Err(error) => error,
            Ok(None) => self.truncated_error(),
            Ok(Some(_)) => {
                let rest = &self.buffer[self.next..];
                let end = rest.iter().position(|&byte| byte == b'\n').unwrap_or(rest.len());
                let got = format!("`{}`", quoted_excerpt(&rest[..end.max(1)]).trim_end());
                self.malformed_error(expected.to_owned(), got)
            }
        }
    }
}
