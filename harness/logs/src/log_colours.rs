//! Removes colour codes, and the other escape sequences of terminals, from log lines. Pure.

use std::borrow::Cow;

/// The text that a terminal shows for a line.
pub(crate) fn without_colours(line: &str) -> Cow<'_, str> {
    if line.contains('\x1b') {
        anstream::adapter::strip_str(line).to_string().into()
    } else {
        line.into()
    }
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
            "\x1b]0;tïtle\x07FATAL \x1b]8;;file:///a\x1b\\é\x1b]8;;\x1b\\",
        ] {
            assert_eq!(without_colours(line), "FATAL é", "{line:?}");
        }
        assert_eq!(without_colours("\x1b[0m\tat Main"), "\tat Main");
        assert_eq!(without_colours("[31m a[0]"), "[31m a[0]");
    }
}
