//! Detects the format of a history from its beginning.

use std::io::{BufRead, Cursor, Read};

use super::reader::Format;
use super::source::{ReadError, quoted_excerpt};
use super::text::is_event;
use super::unpack::{Source, with_newlines};
use super::{etcd, table};

/// Longest part of a line that is looked at, in bytes.
const LINE_MAX: usize = 1 << 16;
/// Longest text before the first event of a log, in bytes.
const LOG_MAX: usize = 16 << 20;

/// Maximum number of lines of an object that are inspected.
const OBJECT_LINES_MAX: usize = 64;
/// Maximum number of lines above the header of a table.
const TITLE_LINES_MAX: u64 = 16;

/// The way in which a text is read.
pub(super) enum Layout {
    Of(Format),
    /// A table, whose text begins with its header. `before` lines above it were left out.
    Table {
        delimiter: u8,
        before: u64,
    },
    /// A report of etcd's robustness tests.
    Etcd,
}

/// The beginning of a text, line by line.
struct Beginning<'a> {
    source: Source<'a>,
    text: Vec<u8>,
}

impl<'a> Beginning<'a> {
    /// Reads the next line, or its first part. None at the end of the text.
    fn line(&mut self) -> Result<Option<std::ops::Range<usize>>, ReadError> {
        let start = self.text.len();
        let read = self.source.by_ref().take(LINE_MAX as u64).read_until(b'\n', &mut self.text);
        read.map_err(|source| ReadError::Io { line: 1, source })?;
        Ok((self.text.len() > start).then_some(start..self.text.len()))
    }

    /// Whether the JSON so far begins a report of etcd. Reads on only within the first object,
    /// because a stream may not have more yet.
    fn is_of_etcd(&mut self) -> Result<bool, ReadError> {
        for _ in 0..OBJECT_LINES_MAX {
            let mut text = String::from_utf8_lossy(&self.text).into_owned();
            text.retain(|sign| !sign.is_whitespace());
            if etcd::is_report(&text) {
                return Ok(true);
            }
            let is_open = text.matches('{').count() > text.matches('}').count();
            if !is_open || self.text.len() >= LINE_MAX || self.line()?.is_none() {
                break;
            }
        }
        Ok(false)
    }

    /// The text as a table whose header begins at `start`.
    fn table(mut self, start: usize, delimiter: u8) -> (Layout, Source<'a>) {
        let before = self.text.drain(..start).filter(|&byte| byte == b'\n').count() as u64;
        (Layout::Table { delimiter, before }, self.again())
    }

    /// The whole text from its start, including the part that was already read.
    fn again(self) -> Source<'a> {
        // Nothing but carriage returns ends the lines of some old files.
        let line = self.text.trim_ascii_end();
        let is_old = !self.text.contains(&b'\n') && line.contains(&b'\r');
        let source: Source<'a> = Box::new(Cursor::new(self.text).chain(self.source));
        if is_old { with_newlines(source) } else { source }
    }
}

/// Detects the layout of a text, and returns the text. An empty text may have any format.
///
/// [`Format::Jsonl`] as the given format stands for all layouts that have no format of their own.
pub(super) fn detect(
    source: Source<'_>,
    given: Option<Format>,
) -> Result<(Layout, Source<'_>), ReadError> {
    if let Some(format) = given.filter(|&format| format != Format::Jsonl) {
        return Ok((Layout::Of(format), source));
    }
    let of = |format| Layout::Of(given.unwrap_or(format));
    let mut beginning = Beginning { source, text: Vec::new() };
    // The first line that says something.
    let (mut number, mut first) = (0, None);
    while let Some(line) = beginning.line()? {
        number += 1;
        let start = first.map_or(line.start, |(start, _)| start);
        let text = String::from_utf8_lossy(&beginning.text[start..]).into_owned();
        if first.is_none() && is_blank(text.trim()) && known_header(&text).is_none() {
            continue;
        }
        first.get_or_insert((start, number));
        match structure(&text) {
            Structure::Is(Format::Jsonl) if beginning.is_of_etcd()? => {
                return Ok((Layout::Etcd, beginning.again()));
            }
            Structure::Is(format) => return Ok((of(format), beginning.again())),
            Structure::Continues if beginning.text.len() < LINE_MAX => {}
            Structure::Continues | Structure::None => break,
        }
    }
    let Some((start, number)) = first else { return Ok((of(Format::Jsonl), beginning.again())) };
    let line = String::from_utf8_lossy(&beginning.text[start..]).into_owned();
    let line = line.split(['\n', '\r']).next().unwrap_or_default().trim();
    if let Some(format) = format_of(line).filter(|_| given.is_none()) {
        return Ok((of(format), beginning.again()));
    }
    if let Some(delimiter) = known_header(line) {
        return Ok(beginning.table(start, delimiter));
    }
    // A log begins with other lines, and a table may have a title.
    let mut lines = 0;
    while beginning.text.len() < LOG_MAX
        && (given.is_none() || lines < TITLE_LINES_MAX)
        && let Some(next) = beginning.line()?
    {
        lines += 1;
        let text = String::from_utf8_lossy(&beginning.text[next.clone()]);
        if given.is_none() && is_event(&text) {
            return Ok((of(Format::JepsenLog), beginning.again()));
        }
        if lines <= TITLE_LINES_MAX
            && let Some(delimiter) = known_header(&text)
        {
            return Ok(beginning.table(next.start, delimiter));
        }
    }
    match (table::detect_delimiter(line), given) {
        (Some((delimiter, _)), _) => Ok(beginning.table(start, delimiter)),
        (None, Some(format)) => Ok((Layout::Of(format), beginning.again())),
        (None, None) => Err(ReadError::UnknownFormat {
            line: number,
            got: format!("`{}`", quoted_excerpt(line.as_bytes())),
            hint: "docs/reference/histories.md shows the formats; --format names one",
        }),
    }
}

/// The delimiter of a line with at least three names that the columns of histories have. A comment
/// or an event of a log is none.
fn known_header(line: &str) -> Option<u8> {
    let is_other = line.starts_with(['#', '/']) || line.starts_with("; ") || is_event(line);
    let (delimiter, known) = table::detect_delimiter(line.lines().next()?).filter(|_| !is_other)?;
    (known >= 3).then_some(delimiter)
}

/// Whether a line is empty or a comment.
fn is_blank(line: &str) -> bool {
    line.is_empty()
        || line.starts_with(';')
        || line.starts_with("//")
        || line
            .strip_prefix('#')
            .is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '#', '@', '\t']))
}

/// A format that is recognised by its brackets.
enum Structure {
    Is(Format),
    /// The next line decides.
    Continues,
    None,
}

fn structure(text: &str) -> Structure {
    let lines = text.lines().filter(|line| !is_blank(line.trim()));
    let mut signs = lines.flat_map(str::chars).filter(|sign| !sign.is_whitespace()).peekable();
    let is_list = signs.next_if_eq(&'[').is_some();
    match (signs.next(), signs.next()) {
        (None, _) | (Some('{'), None) => Structure::Continues,
        (Some('{'), Some('"')) => Structure::Is(Format::Jsonl),
        (Some('{'), _) => Structure::Is(Format::Edn),
        (Some('('), _) => Structure::Is(Format::Edn),
        (Some('#'), Some(sign)) if sign.is_ascii_alphabetic() || sign == '_' => {
            Structure::Is(Format::Edn)
        }
        (Some(']'), _) if is_list => Structure::Is(Format::Jsonl),
        (Some(';'), _) if is_list => Structure::Is(Format::Edn),
        _ => Structure::None,
    }
}

/// The format of a text whose first relevant line is `line`.
fn format_of(line: &str) -> Option<Format> {
    if is_event(line) {
        return Some(Format::JepsenLog);
    }
    let is_number = |word: &str| word.parse::<i64>().is_ok();
    if let Some((id, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return is_number(id).then_some(Format::Calls);
    }
    match line.split_whitespace().collect::<Vec<_>>().as_slice() {
        ["r" | "w", key, value] if is_number(key) && is_number(value) => Some(Format::Sessions),
        [_, _, start, end] if is_number(start) && is_number(end) => Some(Format::Intervals),
        _ if line.starts_with("--") || line.starts_with("==") => Some(Format::Sessions),
        _ if line.starts_with("r(") || line.starts_with("w(") => Some(Format::Accesses),
        _ => None,
    }
}
