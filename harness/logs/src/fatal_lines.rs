//! Recognises the lines with which programs report a defect: panics, failed assertions, uncaught
//! exceptions, reports of sanitizers, and the fatal levels of logs. Pure.

use crate::log_level::{LogLevel, log_level};

/// The meaning of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alarm {
    /// A panic of Rust, damaged memory, or a data race. No fault explains it, unless it is a panic
    /// that quotes the error of a disk.
    Defect,
    /// Programs also give up in this way when their disk fails.
    Fatal,
}

/// Reports of sanitizers, Go's race detector, and glibc's checks of memory.
const DEFECTS: [&str; 11] = [
    "ERROR: AddressSanitizer",
    "ERROR: LeakSanitizer",
    "WARNING: ThreadSanitizer",
    "WARNING: MemorySanitizer",
    "SUMMARY: UndefinedBehaviorSanitizer",
    "WARNING: DATA RACE",
    "*** stack smashing detected",
    "*** buffer overflow detected",
    "double free or corruption",
    "free(): double free detected",
    "free(): invalid ",
];
/// Starts of lines of Go, C++, Python, Java and Redis.
const FATAL_STARTS: [&str; 8] = [
    "panic: ",
    "fatal error: ",
    "terminate called ",
    "Assertion failed: ",
    "Segmentation fault",
    "Fatal Python error: ",
    "# A fatal error has been detected by the Java",
    "=== REDIS BUG REPORT START",
];
/// Exceptions that are defects also where they were caught and logged.
const FATAL_EXCEPTIONS: [&str; 4] = [
    "AssertionError",
    "java.lang.AssertionError",
    "java.lang.OutOfMemoryError",
    "java.lang.StackOverflowError",
];
/// Parts of the names of exceptions that faults and shutdowns cause in a healthy program.
const EXPECTED_EXCEPTIONS: [&str; 14] = [
    "OSError",
    "IOError",
    "IOException",
    "Connect",
    "BrokenPipe",
    "Socket",
    "socket.",
    "Timeout",
    "EOF",
    "Incomplete",
    "Interrupt",
    "Cancel",
    "Closed",
    "URLError",
];

/// Most lines of other threads that may stand between a traceback and its exception.
const FOREIGN_LINES_MAX: usize = 8;

/// Reads a log line by line. A traceback of Python has its exception in its last line.
#[derive(Debug, Default)]
pub struct FatalLines {
    /// Whether a traceback that begins now belongs to an exception that a program has caught.
    is_caught: bool,
    is_in_traceback: bool,
    /// Number of lines of other threads since it began.
    foreign_lines: usize,
    /// The function of its latest frame, preferably one outside the standard library.
    function: Option<String>,
    is_own_function: bool,
}

impl FatalLines {
    /// The function that raised the exception of Python in the line that was just read.
    pub fn raised_in(&self) -> Option<&str> {
        self.function.as_deref()
    }

    /// The meaning of the next line; none if it is harmless.
    pub fn read(&mut self, line: &str) -> Option<Alarm> {
        if !self.is_in_traceback {
            (self.function, self.is_own_function) = (None, false);
        }
        if is_rust_panic(line)
            || is_undefined(line)
            || DEFECTS.iter().any(|mark| line.contains(mark))
        {
            return Some(Alarm::Defect);
        }
        let level = log_level(line);
        let exception = self.uncaught_exception(line, level);
        let is_fatal = level == Some(LogLevel::Fatal)
            || FATAL_STARTS.iter().chain(&FATAL_EXCEPTIONS).any(|start| line.starts_with(start))
            || (line.contains(": Assertion `") && line.trim_end().ends_with("' failed."))
            || line.contains("http: panic serving ")
            || exception.is_some_and(|name| !is_expected(name));
        is_fatal.then_some(Alarm::Fatal)
    }

    /// The name of the uncaught exception of Python or Java in this line.
    fn uncaught_exception<'a>(
        &mut self,
        line: &'a str,
        level: Option<LogLevel>,
    ) -> Option<&'a str> {
        let name = |text: &'a str| text.split(':').next();
        if line.starts_with("Traceback (most recent call last):") {
            self.is_in_traceback = true;
            self.foreign_lines = 0;
        } else if line.starts_with(char::is_whitespace) || line.is_empty() {
            // A frame of a traceback, or the gap between two chained ones.
            let frame = line.strip_prefix("  File \"").and_then(|frame| frame.rsplit_once(", in "));
            if let Some((file, function)) = frame.filter(|_| self.is_in_traceback)
                && !(self.is_own_function && is_python_library(file))
            {
                self.function = Some(function.trim().to_owned());
                self.is_own_function = !is_python_library(file);
            }
        } else if self.is_in_traceback {
            let exception = name(line).filter(|name| is_class(name));
            self.foreign_lines += 1;
            self.is_in_traceback = exception.is_none() && self.foreign_lines < FOREIGN_LINES_MAX;
            return exception.filter(|_| !self.is_caught);
        } else if let Some(rest) = line.strip_prefix("Exception in thread \"") {
            return name(rest.split_once("\" ")?.1);
        } else if !line.contains("above exception") {
            // `logging.exception` and `socketserver` write a line before the traceback.
            self.is_caught = matches!(level, Some(LogLevel::Warn | LogLevel::Error))
                || line.starts_with("Exception occurred during processing")
                || line.starts_with("Exception ignored");
        }
        None
    }
}

/// Whether a line is the first of a Rust panic.
pub fn is_rust_panic(line: &str) -> bool {
    line.starts_with("thread '") && line.contains(" panicked at ")
}

/// Whether the file of a Python frame belongs to the standard library.
pub fn is_python_library(file: &str) -> bool {
    file.starts_with("<frozen ") || file.contains("/python3.") && !file.contains("-packages/")
}

/// Whether a text can be the name of a class, unlike a time, a level or a sentence.
fn is_class(name: &str) -> bool {
    name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.contains(char::is_lowercase)
        && !name.trim_end().contains([' ', '='])
}

fn is_expected(exception: &str) -> bool {
    EXPECTED_EXCEPTIONS.iter().any(|part| exception.contains(part))
}

/// Matches `raft.c:12:5: runtime error: ...` of UndefinedBehaviorSanitizer.
fn is_undefined(line: &str) -> bool {
    line.split_once(": runtime error: ").is_some_and(|(place, _)| {
        place.ends_with(|last: char| last.is_ascii_digit()) && !place.contains(' ')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alarms(log: &str) -> Vec<Alarm> {
        let mut reader = FatalLines::default();
        log.lines().filter_map(|line| reader.read(line)).collect()
    }

    const TRACEBACK: &str =
        "Traceback (most recent call last):\n  File \"s.py\", line 3\n    f()\n";

    #[test]
    fn crashes_of_each_language_are_recognised() {
        for log in [
            "panic: runtime error: index out of range [5]\n\ngoroutine 1 [running]:",
            "fatal error: concurrent map writes",
            "2026/11/22 13:05:01 http: panic serving 10.0.0.1:5: nil map",
            "Exception in thread \"raft-1\" java.lang.NullPointerException: connection is null",
            "java.lang.OutOfMemoryError: Java heap space",
            &format!("Exception in thread Thread-3 (apply):\n{TRACEBACK}KeyError: 'Timeout'"),
            &format!("ERROR:root:apply failed\n{TRACEBACK}AssertionError"),
            "CRITICAL:raft:two leaders in term 4",
            "store: raft.c:12: append: Assertion `index > 0' failed.",
            "terminate called after throwing an instance of 'std::out_of_range'",
        ] {
            assert_eq!(alarms(log), [Alarm::Fatal], "{log}");
        }
        for log in [
            "thread 'raft' (17) panicked at src/core.rs:7:9:",
            "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x60",
            "WARNING: ThreadSanitizer: data race (pid=7)",
            "raft.c:12:5: runtime error: signed integer overflow",
            "WARNING: DATA RACE",
        ] {
            assert_eq!(alarms(log), [Alarm::Defect], "{log}");
        }
    }

    #[test]
    fn lines_of_other_threads_are_not_the_exception_of_a_traceback() {
        let others = "Exception in thread Thread-4:\nINFO:root:elected\n13:05:01 sent 3 entries\n";
        assert_eq!(alarms(&format!("{TRACEBACK}{others}BrokenPipeError: [Errno 32]")), []);
        assert_eq!(alarms(&format!("{TRACEBACK}{others}KeyError: 1")), [Alarm::Fatal]);
        // A kill has cut the traceback short.
        assert_eq!(alarms(&format!("{TRACEBACK}{}ready", others.repeat(3))), []);
    }

    #[test]
    fn errors_of_a_healthy_system_under_faults_are_no_alarm() {
        let chained = "\n\nDuring handling of the above exception, another exception occurred:\n\n";
        for log in [
            "2026-11-22T13:05:01.1Z [ERROR] agent: no cluster leader",
            r#"{"level":"error","msg":"panic: not really"}"#,
            "2026-11-22 13:05:01.660 UTC FATAL:  could not connect to the primary server",
            "Exception in thread \"peer-2\" java.net.SocketException: Connection reset",
            &format!("Exception in thread Thread-3:\n{TRACEBACK}ConnectionResetError: [Errno 104]"),
            &format!("ERROR: poll\n{TRACEBACK}KeyError: 1{chained}{TRACEBACK}RetryFailedError"),
            &format!("Exception occurred during processing of request\n{TRACEBACK}ValueError: cut"),
            "INFO a key named panic: noon",
        ] {
            assert_eq!(alarms(log), [], "{log}");
        }
    }
}
