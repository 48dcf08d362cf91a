//! Finds the objects of a JSON text that does not have one on each line: an array, or objects over
//! several lines.

use std::io::{self, BufRead};

use super::source::EVENT_BYTES_MAX;

/// The position in such a text.
#[derive(Debug)]
pub(super) struct Objects {
    /// The current line, counted from 1.
    line: u64,
    is_in_array: bool,
    /// The bytes of the current object, and its first line.
    pub(super) object: Vec<u8>,
    pub(super) first_line: u64,
}

/// The next part of the text.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// An object.
    Object,
    /// Anything else, which begins with this byte.
    Other(u8),
    /// The end of the text.
    End,
    /// The end of the text, within an object or the array.
    Truncated,
    /// An object that is too long.
    TooLong,
}

/// Whether a text with this beginning does not have one object on each line.
pub(super) fn is_multiline(beginning: &[u8]) -> bool {
    let text = beginning.trim_ascii_start();
    let line = text.split(|&byte| byte == b'\n').next().unwrap_or_default();
    match text.first() {
        Some(b'[') => true,
        Some(b'{') => {
            let has_several = line.windows(2).any(|signs| signs == b"}{");
            has_several || line.len() < text.len() && !line.trim_ascii_end().ends_with(b"}")
        }
        _ => false,
    }
}

impl Objects {
    /// The beginning of a text, which is at this line of its file.
    pub(super) fn new(line: u64) -> Self {
        Self { line, is_in_array: false, object: Vec::new(), first_line: line }
    }

    /// Reads up to the end of the next object.
    pub(super) fn next(&mut self, source: &mut impl BufRead) -> io::Result<Part> {
        self.object.clear();
        self.first_line = self.line;
        let (mut depth, mut is_text, mut is_escaped) = (0_usize, false, false);
        let (mut is_comment, mut has_slash) = (false, false);
        loop {
            let chunk = source.fill_buf()?;
            if chunk.is_empty() {
                let is_open = depth > 0 || self.is_in_array;
                return Ok(if is_open { Part::Truncated } else { Part::End });
            }
            let (mut used, mut found) = (0, None);
            for &byte in chunk {
                used += 1;
                self.line += u64::from(byte == b'\n');
                if depth == 0 {
                    let follows_slash = std::mem::take(&mut has_slash);
                    match byte {
                        b'/' if follows_slash => is_comment = true,
                        _ if follows_slash => {
                            self.first_line = self.line - u64::from(byte == b'\n');
                            found = Some(Part::Other(b'/'));
                            break;
                        }
                        b'\n' => is_comment = false,
                        _ if is_comment => {}
                        b'#' | b';' => is_comment = true,
                        b'/' => has_slash = true,
                        b' ' | b'\t' | b'\r' => continue,
                        // Some programs end each line with a comma, also outside an array.
                        b',' => continue,
                        b'[' if !self.is_in_array => self.is_in_array = true,
                        b']' if self.is_in_array => self.is_in_array = false,
                        b'{' => {
                            depth = 1;
                            self.first_line = self.line;
                            self.object.push(byte);
                        }
                        other => {
                            self.first_line = self.line;
                            found = Some(Part::Other(other));
                            break;
                        }
                    }
                    continue;
                }
                self.object.push(byte);
                match byte {
                    _ if is_escaped => is_escaped = false,
                    b'\\' if is_text => is_escaped = true,
                    b'"' => is_text = !is_text,
                    b'{' | b'[' if !is_text => depth += 1,
                    b'}' | b']' if !is_text => depth -= 1,
                    _ => {}
                }
                if depth == 0 {
                    found = Some(Part::Object);
                    break;
                }
            }
            source.consume(used);
            if let Some(found) = found {
                return Ok(found);
            }
            if self.object.len() > EVENT_BYTES_MAX {
                return Ok(Part::TooLong);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Cursor};

    use super::*;

    #[test]
    fn objects_are_found_wherever_they_begin_and_end() {
        let text = "[ {\"a\":\"}]\\\"\"},{\"b\":[{}]}\n,{\n\"c\":1\n}]\n {}";
        for buffer in 1..text.len() {
            let mut source = BufReader::with_capacity(buffer, Cursor::new(text));
            let mut objects = Objects::new(1);
            let mut found = Vec::new();
            while objects.next(&mut source).unwrap() == Part::Object {
                let object = String::from_utf8(objects.object.clone()).unwrap();
                found.push((objects.first_line, object));
            }
            let expected =
                [(1, "{\"a\":\"}]\\\"\"}"), (1, "{\"b\":[{}]}"), (2, "{\n\"c\":1\n}"), (5, "{}")];
            assert_eq!(found, expected.map(|(line, object)| (line, object.to_owned())));
        }
    }

    #[test]
    fn what_is_no_object_is_told() {
        let part = |text: &str| Objects::new(1).next(&mut Cursor::new(text)).unwrap();
        assert_eq!(part("[1]"), Part::Other(b'1'));
        assert_eq!(part("[{\"a\":"), Part::Truncated);
        assert_eq!(part("["), Part::Truncated);
        assert_eq!(part("[]\n"), Part::End);
    }
}
