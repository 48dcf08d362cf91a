//! Removes colour codes, and the other escape sequences of terminals, from log lines. Pure.

use std::borrow::Cow;

const ESCAPE: char = '\x1b';
/// The short form of `ESC [`.
const CONTROL_SEQUENCE: char = '\u{9b}';
/// Some terminals need it after a colour, so `tput sgr0` may write it.
const SHIFT_IN: char = '\x0f';
const BELL: char = '\x07';

/// The text that a terminal shows for a line.
pub(crate) fn without_colours(line: &str) -> Cow<'_, str> {
    const STARTS: [char; 3] = [ESCAPE, CONTROL_SEQUENCE, SHIFT_IN];
    if !STARTS.iter().any(|&start| line.contains(start)) {
        return Cow::Borrowed(line);
    }
    let mut shown = String::with_capacity(line.len());
    let mut rest = line;
    while let Some(position) = rest.find(STARTS) {
        shown.push_str(&rest[..position]);
        let mut signs = rest[position..].chars();
        rest = match signs.next() {
            Some(ESCAPE) => after_escape(signs.as_str()),
            Some(CONTROL_SEQUENCE) => after_control_sequence(signs.as_str()),
            _ => signs.as_str(),
        };
    }
    Cow::Owned(shown + rest)
}

/// The text behind a sequence whose `ESC` has been read. The forms are those of ECMA-48.
fn after_escape(text: &str) -> &str {
    if let Some(parameters) = text.strip_prefix('[') {
        return after_control_sequence(parameters);
    }
    // A title or a link. One without an end must not hide the rest of the line.
    if let Some(command) = text.strip_prefix(']') {
        let end = command.find([BELL, ESCAPE]).map_or("", |end| &command[end..]);
        return end.strip_prefix(BELL).or(end.strip_prefix("\x1b\\")).unwrap_or(command);
    }
    let last = text.trim_start_matches(|sign| matches!(sign, ' '..='/'));
    last.strip_prefix(|sign| matches!(sign, '0'..='~')).unwrap_or(text)
}

fn after_control_sequence(text: &str) -> &str {
    let last = text.trim_start_matches(|sign| matches!(sign, '0'..='?'));
    last.strip_prefix(|sign| matches!(sign, '@'..='~')).unwrap_or(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_remains() {
        for line in [
            "\x1b[31mFATAL\x1b[0m é",
            "\x1b[1;38;5;196mFA\x1b[38:2::1:2:3mTAL\x1b[m\x1b[K é\x1b[0",
            "\x1b[31mFATAL\x1b(B\x1b[m\x0f é\x1b",
            "\u{9b}31mFATAL \x1bé",
            "\x1b]0;title\x07FATAL \x1b]8;;file:///a\x1b\\é\x1b]8;;\x1b\\",
            "\x1b]FATAL\x1b[0m é",
        ] {
            assert_eq!(without_colours(line), "FATAL é", "{line:?}");
        }
        assert_eq!(without_colours("[31m a[0]"), "[31m a[0]");
    }
}
