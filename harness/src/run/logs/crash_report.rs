//! Takes the message and the location of a crash from its lines in a log. Pure.
//!
//! A location has its line number only if the message comes from the language's runtime, such as
//! "index out of bounds". A message that the program wrote names its place well enough, and survives
//! edits of the file.

use crate::failure::{CRASH, SIGNAL_LOCATION_SUFFIX, Signature, without_numbers};

/// Most lines after the first that belong to a report.
pub(super) const LINES_MAX: usize = 60;
/// The beginning of the message of a Rust panic.
pub(crate) const PANICKED: &str = "panicked: ";
/// Parts of messages that runtimes write for any place in a program.
const OF_RUNTIMES: [&str; 16] = [
    "::unwrap()",
    "out of bounds",
    "out of range",
    "attempt to ",
    "explicit panic",
    "entered unreachable code",
    "not implemented",
    "not yet implemented",
    "assertion `left",
    "already borrowed",
    "runtime error",
    "nil map",
    "NullPointerException",
    "by zero",
    "Assertion `0'",
    "Assertion `false'",
];
/// The beginnings of frames that only report a crash, or that the crashed code has called.
const OF_LIBRARIES: [&str; 14] = [
    "panic",
    "runtime.",
    "runtime/",
    "internal/",
    "sync.",
    "log.",
    "net/http.",
    "go.uber.org/zap",
    "java.",
    "jdk.",
    "sun.",
    "__",
    "free",
    "operator",
];

/// The words and the place of a crash.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CrashReport {
    message: String,
    place: Option<Place>,
    /// The part of the message that is not in the first line.
    pub(super) continuation: Option<String>,
}

#[derive(Debug, PartialEq, Eq)]
struct Place {
    name: String,
    line: Option<u32>,
}

impl CrashReport {
    /// `function` is the innermost frame of a stack trace that stands before `first`.
    pub(super) fn parse(first: &str, following: &[String], function: Option<&str>) -> CrashReport {
        if let Some(report) = rust(first, following).or_else(|| c_assertion(first)) {
            return report;
        }
        let thread_and_exception =
            first.strip_prefix("Exception in thread \"").and_then(|rest| rest.split_once("\" "));
        let line = thread_and_exception.map_or(first, |(_, exception)| exception);
        let is_of_stack = |line: &&String| {
            line.starts_with(char::is_whitespace) || line.starts_with("Caused by: ")
        };
        let stack = &following[..following.iter().take_while(is_of_stack).count()];
        let cause = stack.iter().rposition(|line| {
            line.starts_with("Caused by: ") || line.trim().starts_with("what():")
        });
        let continuation = cause.map(|position| stack[position].trim().to_owned());
        let place = match function {
            Some(function) => Some(Place { name: function.to_owned(), line: None }),
            None if first.contains("Sanitizer") => sanitizer_frame(following),
            None if ["panic", "fatal error: ", "DATA RACE"]
                .iter()
                .any(|mark| first.contains(mark)) =>
            {
                go_frame(following)
            }
            None => java_frame(&stack[cause.unwrap_or(0)..]).or_else(|| signalled_frame(following)),
        };
        let message =
            continuation.iter().fold(line.to_owned(), |line, more| format!("{line} {more}"));
        CrashReport { message, place, continuation }
    }

    pub(super) fn signature(&self) -> Signature {
        // A bare name of an exception is no message of the program either.
        let needs_line = !self.message.contains(' ')
            || OF_RUNTIMES.iter().any(|part| self.message.contains(part));
        let location =
            self.place.as_ref().map(|Place { name, line }| match line.filter(|_| needs_line) {
                Some(line) => format!("{name}:{line}"),
                None => name.clone(),
            });
        Signature {
            message: Some(without_numbers(&self.message)),
            location,
            ..Signature::of_check(CRASH)
        }
    }
}

/// `thread 'a' panicked at src/a.rs:7:9:` and the message in the next line. Before Rust 1.73 it was
/// `thread 'a' panicked at 'message', src/a.rs:7:9`.
fn rust(first: &str, following: &[String]) -> Option<CrashReport> {
    let (_, rest) = first.split_once(" panicked at ")?;
    if let Some((message, place)) = rest.strip_prefix('\'').and_then(|rest| rest.rsplit_once("', "))
    {
        return Some(CrashReport {
            message: format!("{PANICKED}{message}"),
            place: Some(file_place(place)),
            continuation: None,
        });
    }
    let place = Some(file_place(rest.strip_suffix(':')?));
    let continuation = following.first().map(|line| line.trim().to_owned());
    let message = format!("{PANICKED}{}", continuation.as_deref().unwrap_or_default());
    Some(CrashReport { message, place, continuation })
}

/// glibc's ``program: file.c:12: function: Assertion `a > 0' failed.``
fn c_assertion(first: &str) -> Option<CrashReport> {
    let (before, condition) = first.split_once(": Assertion `")?;
    let mut parts = before.rsplit(": ");
    let function = parts.next()?;
    let Place { name, line } = file_place(parts.next()?);
    let place = Some(Place { name: format!("{function} in {name}"), line });
    Some(CrashReport { message: format!("Assertion `{condition}"), place, continuation: None })
}

/// `main.(*log).append(0xc0)`, and in the next line `/src/log.go:12 +0x1d`.
fn go_frame(lines: &[String]) -> Option<Place> {
    lines.windows(2).find_map(|pair| {
        let (function, _) = pair[0].trim().rsplit_once('(')?;
        let file = pair[1].split_whitespace().next().filter(|file| file.contains(".go:"))?;
        own_frame(function, file)
    })
}

/// `at org.db.Log.append(Log.java:12)`, perhaps with a module before a slash.
fn java_frame(lines: &[String]) -> Option<Place> {
    lines.iter().find_map(|line| {
        let (function, file) = line.trim().strip_prefix("at ")?.split_once('(')?;
        own_frame(function.rsplit('/').next()?, file.split(')').next()?)
    })
}

/// The function that threw the root cause of a Java stack trace, if only a few last words follow it.
pub(super) fn last_java_function(lines: &[String]) -> Option<String> {
    const LAST_WORDS_MAX: usize = 3;
    let is_frame = |line: &String| line.starts_with(char::is_whitespace);
    let end = lines.len() - lines.iter().rev().take(LAST_WORDS_MAX + 1).position(is_frame)?;
    let start = lines[..end].iter().rposition(|line| !is_frame(line))?;
    Some(java_frame(&lines[start..end])?.name)
}

/// `#0 0x4f in append /src/log.c:12` or `#0 0x4f in append+1c`; ThreadSanitizer leaves out the address.
fn numbered_frames(lines: &[String]) -> impl Iterator<Item = &str> {
    lines.iter().filter_map(|line| {
        let mut words = line.trim().strip_prefix('#')?.split_whitespace().skip(1);
        words
            .find(|word| !word.starts_with("0x") && *word != "in")
            .filter(|it| !it.starts_with('('))
    })
}

fn sanitizer_frame(lines: &[String]) -> Option<Place> {
    numbered_frames(lines).find_map(|function| own_frame(function, ""))
}

/// The function that a signal has interrupted, in the stack that a signal handler has printed.
fn signalled_frame(lines: &[String]) -> Option<Place> {
    const TRAMPOLINES: [&str; 4] = ["__sigaction", "__restore_rt", "killpg", "<signal"];
    let is_abort =
        |it: &str| it.starts_with("pthread_") || ["raise", "gsignal", "abort"].contains(&it);
    let functions = numbered_frames(lines).filter_map(|frame| frame.split('+').next());
    let below = functions.skip_while(|it| !TRAMPOLINES.contains(it)).skip(1);
    let place = below.filter(|it| !is_abort(it)).find_map(|it| own_frame(it, ""))?;
    Some(Place { name: place.name + SIGNAL_LOCATION_SUFFIX, line: None })
}

fn own_frame(function: &str, file: &str) -> Option<Place> {
    let is_of_library =
        |start: &&str| match start.ends_with(char::is_alphabetic) && !start.contains('/') {
            true => function == *start,
            false => function.starts_with(start),
        };
    (!OF_LIBRARIES.iter().any(is_of_library))
        .then(|| Place { name: function.to_owned(), line: file_place(file).line })
}

/// Reads `FILE:LINE`. An absolute path loses the folders that differ between machines.
fn file_place(text: &str) -> Place {
    let mut parts = text.split(':');
    let path = parts.next().unwrap_or_default();
    let start = path.rfind("/src/").or(path.rfind('/')).filter(|_| path.starts_with('/'));
    Place {
        name: path[start.map_or(0, |slash| slash + 1)..].to_owned(),
        line: parts.next().and_then(|line| line.parse().ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_runtime_gives_a_message_and_a_location() {
        for (text, expected) in [
            (
                "thread 'a' (7) panicked at src/log2.rs:8:1:\nentry 5 is gone",
                "panicked: entry # is gone, at src/log2.rs",
            ),
            (
                "thread 'a' panicked at 'explicit panic', /home/ci/db/src/a.rs:8:1",
                "panicked: explicit panic, at src/a.rs:8",
            ),
            (
                "panic: no page\n\ngoroutine 1 [running]:\nlog.Panicf(0x1)\n\t/go/log.go:3 +0x1\nmain.(*db).get(0x2)\n\t/db/a.go:9 +0x2",
                "panic: no page, at main.(*db).get",
            ),
            (
                "Exception in thread \"t-1\" a.Wrapped\n\tat a.B.run(B.java:1)\nCaused by: a.Gone: 7\n\tat java.base/java.util.X.y(X.java:2)\n\tat a.Log.get(Log.java:3)",
                "a.Wrapped Caused by: a.Gone: #, at a.Log.get",
            ),
            (
                "java.lang.AssertionError\n\tat a.Log.get(Log.java:3)",
                "java.lang.AssertionError, at a.Log.get:3",
            ),
            (
                "kv: kv.c:12: store: Assertion `n > m' failed.",
                "Assertion `n > m' failed., at store in kv.c",
            ),
            (
                "terminate called after 'E'\n  what():  gone",
                "terminate called after 'E' what():  gone",
            ),
            (
                "==7==ERROR: AddressSanitizer: SEGV\n    #0 0x1 in __memcpy a.c:1\n    #1 0x2 in free_page b.c:2",
                "==#==ERROR: AddressSanitizer: SEGV, at free_page",
            ),
            ("FATAL no disk\nWARN retrying\n\tat a.Other.run(Other.java:1)", "FATAL no disk"),
        ] {
            let lines = Vec::from_iter(text.lines().map(str::to_owned));
            let signature = CrashReport::parse(&lines[0], &lines[1..], None).signature();
            assert_eq!(signature.to_string(), format!("crash: {expected}"));
        }
    }

    #[test]
    fn a_signal_is_named_by_the_function_that_it_interrupted() {
        let [first, second, unknown] = ["wake+0", "allocate+1c", ""].map(|function| {
            let frames =
                ["print_stack+9", "__sigaction+40", function].map(|it| format!("#1 0x5a in {it}"));
            CrashReport::parse("Segmentation fault", &frames, None).signature()
        });
        assert_eq!(first.location.as_deref(), Some("wake()"));
        assert!(!first.names(&second) && unknown.names(&second));
    }
}
