//! Output for the user. A closed pipe (`harness list faults | head -1`) is not an error.
//!
//! Texts of histories and of systems under test must not steer the terminal, so control characters
//! are escaped here. Only the caller knows which line breaks are its own: see [`one_line`].

use std::io::{ErrorKind, IsTerminal, Write};

/// The escape sequences of the harness's own colours.
const COLOURS: &[&str] = &["\x1b[0m", "\x1b[1m", "\x1b[1;31m", "\x1b[1;32m", "\x1b[1;33m"];

/// Prints results to stdout.
pub fn result(text: &str) {
    let mut out = std::io::stdout().lock();
    let text = escaped(text, &["\n", "\t"], out.is_terminal());
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            note(&format!("error: cannot write to stdout: {error}"));
        }
        Ok(()) | Err(_) => {}
    }
}

/// Prints a line that is not a result to stderr.
pub fn note(line: &str) {
    // A failure of stderr cannot be reported.
    let _ = writeln!(std::io::stderr(), "{}", printable(line));
}

/// Escapes all control characters except line breaks and tabs. Also fit for XML, HTML and JSON.
pub fn printable(text: &str) -> String {
    escaped(text, &["\n", "\t"], false)
}

/// Escapes all control characters, so that a text cannot add a line of its own. The hint of a quoted error
/// follows after a semicolon.
pub fn one_line(text: &str) -> String {
    escaped(&text.replace("\nhint: ", "; hint: "), &[], false)
}

/// Whether a character steers a terminal, breaks a line, turns the direction of text, or is forbidden
/// in XML.
fn is_control(sign: char) -> bool {
    sign.is_control()
        || matches!(sign, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
}

/// Escapes control characters as JSON does, so that a JSON text keeps its meaning.
fn escaped(text: &str, kept: &[&str], has_colours: bool) -> String {
    let colours = if has_colours { COLOURS } else { &[] };
    let mut escaped = String::with_capacity(text.len());
    for (position, sign) in text.char_indices() {
        let is_kept = || kept.iter().chain(colours).any(|kept| text[position..].starts_with(kept));
        match sign {
            _ if !is_control(sign) || is_kept() => escaped.push(sign),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            _ => escaped.push_str(&format!("\\u{:04x}", u32::from(sign))),
        }
    }
    escaped
}

/// Formats an error with its causes, each only once: some messages contain their cause already.
pub fn format_error_chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let said = error.to_string();
        if !text.contains(&said) {
            text = format!("{text}: {said}");
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{text}")]
    struct Told {
        text: &'static str,
        source: std::io::Error,
    }

    #[test]
    fn control_characters_are_escaped_as_in_json() {
        let text = "a\x1b[2J\r\n\t\x7f\u{9b}\u{2028}\u{202e}\u{ffff}é";
        let line = one_line(text);
        assert_eq!(line, r"a\u001b[2J\r\n\t\u007f\u009b\u2028\u202e\uffffé");
        assert_eq!(serde_json::from_str::<String>(&format!("\"{line}\"")).unwrap(), text);
        assert_eq!(one_line("no space\nhint: free some"), "no space; hint: free some");
        assert_eq!(printable("a\tb\n\x1b[0m"), "a\tb\n\\u001b[0m");
    }

    #[test]
    fn only_the_colours_of_the_harness_reach_a_terminal() {
        let text = "\x1b[1;31mInvalid\x1b[0m\x1b[8m";
        assert_eq!(escaped(text, &[], true), "\x1b[1;31mInvalid\x1b[0m\\u001b[8m");
    }

    #[test]
    fn a_cause_is_told_once() {
        let error = |text| Told { text, source: std::io::Error::other("no space left") };
        assert_eq!(format_error_chain(&error("write x")), "write x: no space left");
        assert_eq!(
            format_error_chain(&error("write x: no space left\nhint: y")),
            "write x: no space left\nhint: y"
        );
    }
}
