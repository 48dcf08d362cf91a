//! Divides a log into entries: a line with the stack trace and the causes that belong to it. Pure.
//!
//! The entries of all languages have the order of Java: the error, its frames from the innermost on,
//! and then each cause with its own frames.

use crate::fatal_lines::{Alarm, detect_alarm, is_rust_panic};
use crate::log_level::{LogLevel, log_level};
use crate::log_lines::Line;
use crate::tracebacks::{Part, Tracebacks};

/// Begins the line of an exception that has caused the exception above.
pub const CAUSE: &str = "Caused by: ";
/// Begins the line of an exception whose handler has raised the exception above.
pub const CONTEXT: &str = "While handling: ";
/// Maximum number of lines that are kept of an entry, and (below) of characters in each line but a message.
pub(crate) const LINES_MAX: usize = 1_000;
const LINE_MAX: usize = 1_000;
/// Maximum number of message lines between an error and its stack trace.
const MESSAGE_LINES_MAX: usize = 30;
/// The beginnings of the lines of a report that are not indented.
const HEADINGS: [&str; 14] = [
    "Caused by:",
    "stack backtrace:",
    "Stack backtrace:",
    "note: ",
    "goroutine ",
    GO_RUNTIME_STACK,
    "[signal ",
    "created by ",
    "exit status ",
    "Emitted '",
    "(Use `node",
    "----- JavaScript stack trace",
    NODE_FOOTER,
    "}",
];
/// Begins the frames of a fatal error of Go's runtime, which stand before those of the goroutine.
pub const GO_RUNTIME_STACK: &str = "runtime stack:";
/// The last line of an uncaught exception of Node.js.
const NODE_FOOTER: &str = "Node.js v";
/// Parts of the lines with which runtimes and servers announce the exception of a thread or handler.
pub(crate) const ANNOUNCEMENTS: [&str; 12] = [
    "Exception in thread",
    "Exception in callback",
    "Exception in ASGI",
    "Exception on /",
    "Exception ignored",
    "during processing of request",
    "exception was never retrieved",
    "Error handling request",
    "ncaught exception",
    "ncaughtException",
    "nhandled exception",
    "nhandledRejection",
];
/// Number of lines, from an announcement on, in which its exception must begin.
const ANNOUNCED_LINES: usize = 3;
/// Exceptions that are defects also where they were caught.
const DEFECTS: [&str; 3] = ["AssertionError", "OutOfMemoryError", "StackOverflowError"];

/// A line of a log, with the lines that belong to it.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The line that names the error. A traceback of Python has it at its end.
    pub first: Line,
    /// The frames, the causes, and the message of a Rust panic.
    pub rest: Vec<String>,
    /// The further lines of the message of a Go panic, such as joined errors.
    pub further_message: Vec<String>,
    /// The level of the first line.
    pub level: Option<LogLevel>,
    /// None unless the entry reports a crash.
    pub alarm: Option<Alarm>,
    /// Whether the reader was told that one of its lines is fatal.
    pub is_flagged: bool,
    /// Number of lines of free text at its end, which may be unrelated.
    pub trailing_lines: usize,
    pub(crate) is_traceback: bool,
    /// Whether free text may come before the next frame.
    pub(crate) awaits_stack: bool,
    pub(crate) is_announced: bool,
    pub(crate) has_goroutines: bool,
    /// Whether the next line may continue the message of a Go panic.
    pub(crate) is_in_message: bool,
}

impl Entry {
    pub(crate) fn new(first: Line, level: Option<LogLevel>, alarm: Option<Alarm>) -> Entry {
        Entry {
            awaits_stack: alarm.is_some_and(|it| it != Alarm::FatalLevel) || is_error(&first.text),
            alarm: alarm.or(is_defect(&first.text).then_some(Alarm::Survived)),
            is_in_message: first.text.starts_with("panic: "),
            first,
            rest: Vec::new(),
            further_message: Vec::new(),
            level,
            is_flagged: false,
            trailing_lines: 0,
            is_traceback: false,
            is_announced: false,
            has_goroutines: false,
        }
    }

    /// Whether the entry has a stack trace.
    pub fn has_stack(&self) -> bool {
        self.is_traceback || self.rest.iter().any(|line| is_frame(line))
    }

    /// The lines that say what went wrong: the message and its causes, without frames and lines of source code.
    pub fn message_lines(&self) -> impl Iterator<Item = &String> {
        let begins_stack = |line: &String| {
            is_frame(line)
                || line.trim_start().starts_with("File \"")
                || line.starts_with("goroutine ")
                || line == GO_RUNTIME_STACK
                || line.ends_with("tack backtrace:")
        };
        let own = self.rest.iter().take_while(|line| !line.starts_with(CONTEXT));
        let message = own.clone().take_while(move |line| !begins_stack(line));
        let causes = own.filter(|line| cause_in(line).is_some());
        [&self.first.text].into_iter().chain(&self.further_message).chain(message).chain(causes)
    }

    /// Whether `line` stands between the braces in which Node.js lists the properties of an error. The
    /// name of a property, such as `[error]`, is no log level.
    fn has_property(&self, line: &str) -> bool {
        let opens = |line: &str| is_frame(line) && line.ends_with('{');
        let brace = || self.rest.iter().rfind(|it| *it == "}" || opens(it));
        line.starts_with(' ') && brace().is_some_and(|it| opens(it))
    }

    pub(crate) fn add(&mut self, line: &str) {
        let cause = cause_in(line);
        if line.starts_with(NODE_FOOTER) {
            self.alarm = Some(Alarm::Exception);
        } else if line.trim_start().starts_with("panic(") || cause.is_some_and(is_defect) {
            self.alarm.get_or_insert(Alarm::Survived);
        } else if self.is_announced && line.trim_start().starts_with("at ") {
            self.alarm.get_or_insert(Alarm::ThreadException);
        }
        self.awaits_stack = cause.is_some() || self.awaits_stack && !is_frame(line);
        self.has_goroutines |= line.starts_with("goroutine ") || line == GO_RUNTIME_STACK;
        if !line.trim().is_empty() && self.rest.len() < LINES_MAX {
            // A message has its cause at its end.
            let limit = if cause.is_some() || self.rest.is_empty() { usize::MAX } else { LINE_MAX };
            self.rest.push(line.chars().take(limit).collect());
        }
    }

    /// Appends a line that has no level and no alarm, if the line can belong to this entry. Returns whether it did.
    fn takes(&mut self, line: &str) -> bool {
        let is_go_function = self.has_goroutines && line.ends_with(')');
        let is_heading = HEADINGS.iter().any(|heading| line.starts_with(heading));
        // An empty line ends the message.
        self.is_in_message &= !(is_heading || line.is_empty() || is_frame(line));
        if self.is_in_message && self.further_message.len() < MESSAGE_LINES_MAX {
            self.further_message.push(line.to_owned());
        }
        if is_heading || is_go_function || is_frame(line) {
            self.add(line);
            self.trailing_lines = 0;
        } else if line.is_empty() || line.starts_with(char::is_whitespace) {
            self.add(line);
        } else if is_error(line) && !self.is_in_message {
            return false;
        } else if self.alarm != Some(Alarm::Dump) {
            if !self.awaits_stack || self.trailing_lines == MESSAGE_LINES_MAX {
                return false;
            }
            self.trailing_lines += 1;
        }
        true
    }
}

/// Reads a log line by line.
#[derive(Debug, Default)]
pub struct Entries {
    open: Option<Entry>,
    tracebacks: Tracebacks,
    /// Number of further lines that may begin an announced exception.
    announced_lines: usize,
}

impl Entries {
    /// Reads the next line, and returns the entry that it has ended. `is_flagged` makes the line fatal.
    pub fn read(&mut self, line: Line, is_flagged: bool) -> Option<Entry> {
        let is_announced = self.announced_lines > 0;
        self.announced_lines = self.announced_lines.saturating_sub(1);
        let is_logged = |it: &Entry| matches!(it.level, Some(LogLevel::Warn | LogLevel::Error));
        let of_traceback = match &self.open {
            _ if is_announced => Some(Alarm::ThreadException),
            // `logging.exception` writes a line before the traceback of a caught exception.
            Some(previous) if is_logged(previous) => None,
            _ => Some(Alarm::Exception),
        };
        let mut entry = match self.tracebacks.read(&line, of_traceback, &mut self.open) {
            Part::Inner if !is_flagged => return None,
            Part::Exception(entry) => entry,
            Part::Inner | Part::Foreign => {
                let announces = ANNOUNCEMENTS.iter().any(|part| line.text.contains(part));
                if announces {
                    self.announced_lines = ANNOUNCED_LINES;
                }
                Entry { is_announced: is_announced || announces, ..self.begin(line, is_flagged)? }
            }
        };
        if is_flagged {
            entry.is_flagged = true;
            entry.alarm.get_or_insert(Alarm::Fatal);
        }
        if entry.is_traceback || entry.alarm.is_some() {
            self.announced_lines = 0;
        }
        self.open.replace(entry)
    }

    /// The last entry, which further lines may still extend.
    pub fn open(&self) -> Option<&Entry> {
        self.open.as_ref()
    }

    /// Returns the last entry, and starts anew.
    pub fn finish(&mut self) -> Option<Entry> {
        std::mem::take(self).open
    }

    /// The entry that `line` begins; none if the line has joined the open entry.
    fn begin(&mut self, line: Line, is_flagged: bool) -> Option<Entry> {
        let text = &line.text;
        let level = log_level(text);
        let alarm = detect_alarm(text, level);
        if let Some(open) = &mut self.open {
            // Since Rust 1.73 the message of a panic is in the next line.
            let lacks_message = open.rest.is_empty() && open.first.text.ends_with(':');
            if lacks_message && is_rust_panic(&open.first.text) && !is_rust_panic(text) {
                open.add(text);
                open.is_flagged |= is_flagged;
                return None;
            }
            // The message of a cause may have any words.
            let is_plain = alarm.is_none() && (level.is_none() || open.has_property(text))
                || cause_in(text).is_some();
            if is_plain && !is_flagged && open.takes(text) {
                return None;
            }
        }
        // Go's structured loggers write the message of a panic with its fields, and then panic.
        let fields = text.strip_prefix("panic: ").and_then(|message| {
            let has_fields = |it: &mut Entry| {
                it.alarm == Some(Alarm::FatalLevel) && it.first.text.contains(message)
            };
            self.open.take_if(has_fields)
        });
        let mut entry = (!text.trim().is_empty()).then(|| Entry::new(line, level, alarm))?;
        entry.rest.extend(fields.map(|fields| fields.first.text));
        Some(entry)
    }
}

/// The exception in a line that names a cause, or the exception that was being handled.
pub fn cause_in(line: &str) -> Option<&str> {
    let of_node = || {
        let fields = ["[cause]: ", "[suppressed]: "];
        fields.iter().find_map(|field| line.trim_start().strip_prefix(field))
    };
    line.strip_prefix(CAUSE).or(line.strip_prefix(CONTEXT)).or_else(of_node)
}

/// The class of the exception with which `text` begins, without its package.
pub fn class_of(text: &str) -> &str {
    let name = text.split([':', ' ']).next().unwrap_or_default();
    name.rsplit(['.', '$']).next().unwrap_or_default()
}

/// Whether `text` begins with an exception that is a defect whatever has caused it.
pub fn is_defect(text: &str) -> bool {
    DEFECTS.contains(&class_of(text))
}

fn is_error(line: &str) -> bool {
    ["Error", "Exception"].iter().any(|end| class_of(line).ends_with(end))
}

/// The function and the place in a frame of an abort of Node.js: `1: append (/db/log.js:4:9)`, or `2: /db/a.js:1:2`.
pub fn frame_of_abort(line: &str) -> Option<&str> {
    let (number, frame) = line.split_once(": ").filter(|(_, frame)| frame.contains('/'))?;
    let mut place = frame.trim_suffix(')').rsplit(':');
    [Some(number), place.next(), place.next()]
        .iter()
        .all(|it| it.is_some_and(|it| it.parse::<u32>().is_ok()))
        .then_some(frame)
}

/// Matches the frames of Java, Node.js, Rust, Go, sanitizers and glibc's `backtrace_symbols`.
fn is_frame(line: &str) -> bool {
    let text = line.trim_start();
    let is_numbered = text.strip_prefix('#').is_some_and(|it| it.starts_with(char::is_numeric));
    text.len() < line.len() && (text.starts_with("at ") || text.contains(".go:"))
        || is_numbered
        || frame_of_abort(line).is_some()
        || line.ends_with(']') && (line.contains(")[0x") || line.contains(") [0x"))
}
