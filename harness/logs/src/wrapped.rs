//! Takes the report of a crash out of what a logger or a wrapper script has put around it. Pure.
//!
//! ```text
//! 13:05:01 [db] Traceback (most recent call last):     ──> Traceback (most recent call last):
//! {"level":"error","msg":"uncaughtException: a\n b"}   ──> the line itself, and then its two inner lines
//! ```

use serde_json::Value;

use crate::entries::ANNOUNCEMENTS;
use crate::log_level::{LogLevel, is_prose, log_level};
use crate::log_lines::Line;

/// The beginnings of reports, which a prefix would hide.
const STARTS: [&str; 9] = [
    "thread '",
    "Exception in thread",
    "Traceback (most recent call last):",
    "  + Exception Group Traceback",
    "panic: ",
    "fatal error: ",
    "terminate called ",
    "Assertion failed: ",
    "Fatal Python error: ",
];
const PANICKED: &str = "panicked at ";
/// The fields of a JSON line that may hold a report, the message first.
const FIELDS: [&str; 9] = [
    "/msg",
    "/message",
    "/fields/message",
    "/exc_info",
    "/exception",
    "/stack",
    "/stack_trace",
    "/err/stack",
    "/error/stack",
];

/// Unwraps the lines of one log, in their order.
#[derive(Debug, Default)]
pub struct Unwrapper {
    /// The prefix of the current report, whose further lines have it too, with other digits.
    prefix: String,
}

impl Unwrapper {
    /// The lines that `line` stands for. They all have its offset.
    pub fn lines(&mut self, mut line: Line) -> Vec<Line> {
        let is_crash = |text: &str| {
            text.contains(PANICKED) || ANNOUNCEMENTS.iter().any(|part| text.contains(part))
        };
        if line.text.starts_with('{') && is_crash(&line.text) {
            return inner_lines(line);
        }
        if !self.has_prefix(&line.text) {
            prefix_of(&line.text).clone_into(&mut self.prefix);
        }
        line.text.drain(..self.prefix.len());
        vec![line]
    }

    fn has_prefix(&self, text: &str) -> bool {
        let is_same = |(a, b): (u8, u8)| a == b || a.is_ascii_digit() && b.is_ascii_digit();
        !self.prefix.is_empty()
            && text.len() >= self.prefix.len()
            && self.prefix.bytes().zip(text.bytes()).all(is_same)
            // A line of the program's own logger needs its time.
            && log_level(&text[self.prefix.len()..]).is_none()
    }
}

/// The text before the start of a report. It is empty if the line only quotes one in a message.
fn prefix_of(text: &str) -> &str {
    let Some(start) = STARTS.iter().filter_map(|start| text.find(start)).min() else { return "" };
    let (prefix, report) = text.split_at(start);
    let is_panic = text.contains("thread '") && report.contains(PANICKED);
    // A logger may print a panic as an error. Any other report with a level was caught.
    let is_report = match log_level(prefix) {
        None => is_panic || !report.starts_with("thread '"),
        Some(level) => is_panic && level >= LogLevel::Error,
    };
    let is_wrapper = prefix.contains(|it: char| it.is_ascii_digit() || "[|".contains(it));
    let is_apart = prefix.ends_with([' ', '\t']) && !prefix.trim_end().ends_with(':');
    if is_report && is_wrapper && is_apart && !is_prose(prefix) { prefix } else { "" }
}

fn inner_lines(line: Line) -> Vec<Line> {
    let fields: Value = serde_json::from_str(&line.text).unwrap_or_default();
    let is_error = log_level(&line.text) >= Some(LogLevel::Error);
    let texts = FIELDS.iter().filter_map(|field| fields.pointer(field)?.as_str());
    let inner = texts.filter(|_| is_error).flat_map(str::lines).map(|text| Line {
        text: if text.starts_with(PANICKED) { format!("thread '' {text}") } else { text.into() },
        ..line.clone()
    });
    [line.clone()].into_iter().chain(inner).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entries::Entries;

    fn has_crash(log: &str) -> bool {
        let (mut unwrapper, mut reader) = (Unwrapper::default(), Entries::default());
        let lines = (0..).zip(log.lines()).map(|(offset, it)| Line {
            offset,
            text: it.to_owned(),
            is_shortened: false,
        });
        let lines = lines.flat_map(|line| unwrapper.lines(line));
        let mut entries = Vec::from_iter(lines.filter_map(|line| reader.read(line, false)));
        entries.extend(reader.finish());
        entries.iter().any(|entry| entry.alarm.is_some())
    }

    #[test]
    fn a_prefix_or_json_hides_no_crash() {
        for log in [
            "2027-01-05T04:00:00Z thread 'w' panicked at src/a.rs:3:4:\nboom",
            "[db] thread 'w' panicked at src/a.rs:3:4:\n[db] boom",
            "panicked at src/a.rs:3:4:\nboom",
            "[2027-01-05T04:00:00Z ERROR db] panicked at src/a.rs:3:4:\nboom",
            "panicked at 'boom', src/a.rs:3:4",
            "db-1 | panic: index out of range",
            "04:00:00 Exception in thread \"main\" java.lang.NullPointerException",
            "04:00:09 Exception in thread a:\n04:00:10 Traceback (most recent call last):\n\
             04:00:10   File \"a.py\", line 1, in f\n04:00:10 KeyError: 1",
            r#"{"level":"ERROR","message":"panicked at src/a.rs:3:4: boom"}"#,
            r#"{"level":"error","message":"uncaughtException: a\nError: a\n    at f (a.js:1:2)"}"#,
            r#"{"level":"error","msg":"Uncaught exception","exc_info":"Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nKeyError: 1"}"#,
        ] {
            assert!(has_crash(log), "{log}");
        }
    }

    #[test]
    fn a_quoted_crash_is_none() {
        for log in [
            "04:00:00 WARN a peer answered panic: no",
            "04:00:00 WARN a plugin panicked at src/a.rs:3:4:",
            "the peer has panicked at src/a.rs:3:4:",
            "04:00:00 the peer said panic: no",
            "04:00:00 WARN Traceback (most recent call last):\n  File \"a.py\", line 1\nKeyError: 1",
            r#"{"level":"info","msg":"installed a handler for each uncaught exception"}"#,
        ] {
            assert!(!has_crash(log), "{log}");
        }
    }
}
