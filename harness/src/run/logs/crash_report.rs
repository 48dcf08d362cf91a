//! Takes the message and the location of a crash from its lines in a log. Pure.
//!
//! A location has its line number only if the message comes from the language's runtime, such as
//! "index out of bounds". A message that the program wrote names its place well enough, and survives
//! edits of the file.

use logs::fatal_lines::is_python_library;

use crate::failure::{CRASH, SIGNAL_LOCATION_SUFFIX, Signature, is_script, without_numbers};

/// Most lines after the first that belong to a report.
pub(super) const LINES_MAX: usize = 100;
/// Most lines that a program writes between a stack trace and its exit.
const LAST_WORDS_MAX: usize = 3;
/// Words by which one of these lines is an error of its own.
const ERROR_WORDS: [&str; 4] = ["error", "fail", "fatal", "cannot"];
/// Most lines of the message of a Node.js error, which stand between its name and its stack.
const MESSAGE_LINES_MAX: usize = 30;
/// The beginning of the message of a Rust panic.
pub(crate) const PANICKED: &str = "panicked: ";
/// Parts of messages that runtimes write for any place in a program.
const OF_RUNTIMES: [&str; 19] = [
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
    "Cannot read properties",
    " is not a function",
    "Expected values to be",
];
/// The beginnings of frames that only report a crash, or that the crashed code has called.
const OF_LIBRARIES: [&str; 15] = [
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
    "std::",
];
/// Further packages of Go's standard library that panic when they are misused.
const GO_PACKAGES: &str = "bufio bytes container context database encoding fmt io maps math net os \
                           reflect regexp slices sort strconv strings sync time";
/// Parts of the paths of source files of runtimes, and of the crate that captures Rust's backtraces.
const RUNTIME_PATHS: [&str; 7] =
    ["node:", "/rustc/", "/rustlib/", "/anyhow-", "/include/c++/", "/libsanitizer/", "/sysdeps/"];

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
            None if first.starts_with("Fatal Python error") => python_frame(following),
            None if error_stack(first, following).iter().any(|it| source_of(it).is_some()) => {
                source_frame(error_stack(first, following))
            }
            None if ["panic", "fatal error: ", "DATA RACE"]
                .iter()
                .any(|mark| first.contains(mark))
                || following.first().is_some_and(|line| line.starts_with("goroutine ")) =>
            {
                go_frame(following)
            }
            None => java_frame(&stack[cause.unwrap_or(0)..])
                .or_else(|| java_frame(stack))
                .or_else(|| signalled_frame(following))
                .or_else(|| glibc_frame(following)),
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
            place: Some(rust_place(place, following)),
            continuation: None,
        });
    }
    let place = Some(rust_place(rest.strip_suffix(':')?, following));
    let continuation = following.first().map(|line| line.trim().to_owned());
    let message = format!("{PANICKED}{}", continuation.as_deref().unwrap_or_default());
    Some(CrashReport { message, place, continuation })
}

/// The place of a panic, or its caller if the standard library has panicked and there is a backtrace.
/// A program without debug information has only functions there, such as `6: db::apply`.
fn rust_place(place: &str, following: &[String]) -> Place {
    let start = following.iter().position(|line| line == "stack backtrace:");
    let frames = start.filter(|_| is_of_runtime(place)).map_or(&[][..], |it| &following[it + 1..]);
    let frames = &frames[..frames.iter().take_while(|line| line.starts_with(' ')).count()];
    let function = |line: &String| {
        let name = line.split_once(": ")?.1.rsplit(" - ").next()?.trim();
        let (root, _) = name.trim_start_matches(['<', '&']).split_once([':', '['])?;
        let is_own = !["std", "core", "alloc", "__rustc"].contains(&root.rsplit(' ').next()?);
        is_own.then(|| Place { name: name.to_owned(), line: None })
    };
    source_frame(frames)
        .or_else(|| frames.iter().find_map(function))
        .unwrap_or_else(|| file_place(place))
}

/// The `FILE:LINE:COLUMN` of a frame of Node.js or Rust: `at FUNCTION (PLACE)` or `at PLACE`.
fn source_of(frame: &str) -> Option<&str> {
    let rest = frame.trim().strip_prefix("at ")?.trim_end_matches([')', ' ', '{']);
    let place = rest.rsplit(['(', ' ']).next()?;
    let numbers = place.rsplit(':').take(2).filter(|part| part.parse::<u32>().is_ok());
    (numbers.count() == 2).then(|| place.trim_start_matches("file://").trim_start_matches("./"))
}

fn source_frame(lines: &[String]) -> Option<Place> {
    lines.iter().filter_map(|line| source_of(line)).find(|it| !is_of_runtime(it)).map(file_place)
}

fn is_of_runtime(place: &str) -> bool {
    RUNTIME_PATHS.iter().any(|part| place.contains(part))
}

/// Whether a line begins with the class of an error, such as `TypeError: ` or `Error [CODE]: `.
fn names_error(line: &str) -> bool {
    line.split([':', ' '])
        .next()
        .is_some_and(|it| it.ends_with("Error") || it.ends_with("Exception"))
}

/// The indented lines after `first`. The message of a named error may have more lines before them.
fn error_stack<'a>(first: &str, following: &'a [String]) -> &'a [String] {
    let mut message = following.iter().take(if names_error(first) { MESSAGE_LINES_MAX } else { 0 });
    let stack = &following[message.position(|line| source_of(line).is_some()).unwrap_or(0)..];
    &stack[..stack.iter().take_while(|line| line.starts_with(char::is_whitespace)).count()]
}

/// If a log ends with a stack trace, the position of the error that the trace belongs to. `lines`
/// has no empty line.
pub(super) fn error_above_stack(lines: &[String]) -> Option<usize> {
    const HEADINGS: [&str; 5] = ["goroutine ", "Caused by:", "Stack backtrace:", "Emitted '", "}"];
    let is_go_file = |line: &String| line.starts_with('\t') && line.contains(".go:");
    let is_frame = |line: &String| {
        line.starts_with(char::is_whitespace) && line.trim().starts_with("at ")
            || is_go_file(line)
            || glibc_function(line).is_some()
    };
    let is_of_stack = |&position: &usize| {
        let line = &lines[position];
        line.starts_with(char::is_whitespace)
            || is_frame(line)
            || HEADINGS.iter().any(|heading| line.starts_with(heading))
            || lines.get(position + 1).is_some_and(is_go_file)
    };
    let is_of_node =
        |line: &&String| line.starts_with("Node.js v") || line.starts_with("(Use `node");
    let footer = lines.iter().rev().take_while(is_of_node).count();
    // A program that catches its error may print the trace, log its shutdown in any words, and exit.
    let has_caught = footer == 0 && lines.iter().any(|line| source_of(line).is_some());
    // After a Java trace the last line stays the message, because accepted findings have it.
    let is_java = lines.iter().any(|line| line.starts_with("\tat "));
    let is_farewell = |line: &&String| {
        let has_any = |words: &[&str]| words.iter().any(|word| line.to_lowercase().contains(word));
        let is_parting =
            has_any(&["exit", "shutting down"]) || has_caught && !has_any(&ERROR_WORDS);
        is_parting && !is_frame(line) && !is_java
    };
    let farewell = lines.iter().rev().take(LAST_WORDS_MAX).take_while(is_farewell);
    let end = lines.len() - footer.max(farewell.count());
    let head = (0..end).rev().find(|position| !is_of_stack(position))?;
    let stack = &lines[head + 1..end];
    if !stack.iter().any(is_frame) {
        // Node.js prints no stack for a thrown value that is no `Error`.
        return (footer > 0).then_some(head);
    }
    let has_long_message =
        stack.iter().any(|line| source_of(line).is_some()) && !lines[head].contains("Error");
    let message = (0..head).rev().take(if has_long_message { MESSAGE_LINES_MAX } else { 0 });
    let mut message = message.take_while(|&position| !is_frame(&lines[position]));
    Some(message.find(|&position| names_error(&lines[position])).unwrap_or(head))
}

/// The function in `./db(append+0x1c)[0x55d1]`, as glibc's `backtrace_symbols` prints it. It is
/// empty if the program exports no symbols.
fn glibc_function(frame: &str) -> Option<&str> {
    let (place, _) = frame.strip_suffix(']')?.rsplit_once("[0x")?;
    place.trim_end().strip_suffix(')')?.rsplit_once('(')?.1.split('+').next()
}

fn glibc_frame(lines: &[String]) -> Option<Place> {
    let frames = lines.iter().map_while(|line| Some((line, glibc_function(line)?)));
    let mut own = frames.filter(|(line, function)| !function.is_empty() && !line.contains(".so"));
    own.find_map(|(_, function)| own_frame(function, ""))
}

/// `File "/db/log.py", line 8 in append`, as Python prints it at a fatal signal, the innermost first.
fn python_frame(lines: &[String]) -> Option<Place> {
    let mut frames =
        lines.iter().filter_map(|it| it.trim().strip_prefix("File \"")?.rsplit_once(" in "));
    let (_, function) = frames.find(|(file, _)| !is_python_library(file))?;
    Some(Place { name: format!("{function}{SIGNAL_LOCATION_SUFFIX}"), line: None })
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
        let package = function.split(['.', '/']).next()?;
        // The path of a module can begin with a host such as `io.example.com`.
        let is_standard = GO_PACKAGES.split(' ').any(|it| it == package)
            && function.split_once('/').is_none_or(|(root, _)| root == package);
        own_frame(function, file).filter(|_| !is_standard)
    })
}

/// `at org.db.Log.append(Log.java:12)`, perhaps with a module before a slash.
fn java_frame(lines: &[String]) -> Option<Place> {
    lines.iter().find_map(|line| {
        let (function, file) = line.trim().strip_prefix("at ")?.split_once('(')?;
        // Node.js has a space before the parenthesis.
        let function = Some(function).filter(|it| !it.contains(' '))?;
        own_frame(function.rsplit('/').next()?, file.split(')').next()?)
    })
}

/// The place of the root cause in a trace of Java or Node.js, if only a few last words follow it.
pub(super) fn last_trace_place(lines: &[String]) -> Option<String> {
    let is_frame = |line: &String| line.starts_with(char::is_whitespace);
    let end = lines.len() - lines.iter().rev().take(LAST_WORDS_MAX + 1).position(is_frame)?;
    let start = lines[..end].iter().rposition(|line| !is_frame(line))?;
    Some(java_frame(&lines[start..end]).or_else(|| source_frame(&lines[start..end]))?.name)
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
    let own = Vec::from_iter(lines.iter().filter(|line| !is_of_runtime(line)).cloned());
    numbered_frames(&own).find_map(|function| own_frame(function, ""))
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
    // A script has the path from which it runs, and any folder above the project may be called `src`.
    let start = path
        .rfind("/src/")
        .filter(|_| !is_script(path))
        .or(path.rfind('/'))
        .filter(|_| path.starts_with('/'));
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
