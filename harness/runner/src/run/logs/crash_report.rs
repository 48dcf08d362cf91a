//! Takes the message, the root cause and the location of a crash from its entry in a log. Pure.
//!
//! A location has its line number only if the message comes from the language's runtime, such as
//! "index out of bounds". A message that the program wrote names its place well enough, and survives
//! edits of the file.
//!
//! The location is the innermost frame outside of the runtime, which may be in a library. The function is the
//! program's own: the caller of that library, or the function whose recursion has overflowed the stack.

use std::path::Path;

use logs::entries::{CAUSE, Entry, GO_RUNTIME_STACK, cause_in};
use logs::fatal_lines::is_rust_panic;
use platform::NodeId;
use report::words::shorten;

use super::frames::{Frame, own_frame, own_function, recursing_function};
use super::node_logs::{CONTINUED, RAISED_IN, SENTENCE_MAX, normalize_line};
use crate::failure::{CRASH, Failure, PANICKED, Signature, identity_of};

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

/// Parts of the messages with which Go, Java, Python, Node.js and sanitizers report a stack overflow.
const OVERFLOWS: [&str; 5] =
    ["stack overflow", "StackOverflowError", "RecursionError", "call stack size", "stack-overflow"];

/// The first line of an abort of Node.js, which has no message.
const NODE_ABORT: &str = "----- Native stack trace -----";

/// The failure that `entry` reports. `deed` begins its sentence after the node, such as `logged`, and
/// `project` is the folder of the adapter file.
pub(super) fn failure(entry: &Entry, node: NodeId, deed: &str, project: &Path) -> Failure {
    let short = |line: &str| shorten(&normalize_line(line), SENTENCE_MAX);
    let first = normalize_line(&entry.first.text);
    let (message, continuation, frame) = match own_place(&first, &entry.rest) {
        Some(found) => found,
        None => {
            let (cause, frame) = root_cause(&entry.rest);
            let message =
                if first == NODE_ABORT { "aborted" } else { exception_in(&first) }.to_owned();
            (
                cause.iter().fold(message, |it, cause| format!("{it} {}", normalize_line(cause))),
                cause,
                frame,
            )
        }
    };
    // A bare name of an exception is no message of the program either.
    let needs_line = !message.contains(' ') || OF_RUNTIMES.iter().any(|it| message.contains(it));
    // The runtime of Go may give up in any function.
    let frame = frame.filter(|_| !entry.rest.iter().any(|line| line == GO_RUNTIME_STACK));
    let location = frame.as_ref().map(|frame| match frame.line.filter(|_| needs_line) {
        Some(line) => format!("{}:{line}", frame.name(project)),
        None => frame.name(project),
    });
    // Without a stack trace, the further lines may be those of other threads.
    let further = entry.further_message.iter().filter(|_| entry.has_stack());
    let further = Vec::from_iter(further.map(|line| normalize_line(line))).join("; ");
    let signature = Signature {
        message: Some(identity_of(&message)),
        cause: Some(identity_of(&further)).filter(|it| !it.is_empty()),
        location,
        function: Some(function(entry, &message, frame.as_ref()).unwrap_or_default()),
        ..Signature::of_check(CRASH)
    };
    let continuation = continuation.or(Some(further).filter(|it| !it.is_empty()));
    let mut sentence = format!("{node} {deed}: {}", short(&first));
    sentence.extend(continuation.map(|more| format!("{CONTINUED}{}", short(&more))));
    let function = frame.map(|frame| frame.function).filter(|it| !it.is_empty());
    let function = function.or(signature.function.clone()).filter(|it| !it.is_empty());
    sentence.extend(function.map(|function| format!("{RAISED_IN}{function}]")));
    Failure::logged(signature, node, sentence, entry.first.offset)
}

/// The program's own function in the crash that `entry` reports with this `message` and innermost `frame`.
fn function(entry: &Entry, message: &str, frame: Option<&Frame<'_>>) -> Option<String> {
    // The function stays out of a Rust panic in the program's own file, so that the signature does not depend on
    // `RUST_BACKTRACE`.
    if message.starts_with(PANICKED)
        && frame.is_some_and(|it| it.function.is_empty() && !it.is_of_library())
    {
        return None;
    }
    let mut traces = entry.rest.rsplit(|line| cause_in(line).is_some());
    let recursing = match OVERFLOWS.iter().any(|it| message.contains(it)) {
        true => traces.clone().find_map(recursing_function),
        false => None,
    };
    let of_assertion = frame.filter(|it| !it.is_of_library()).map(|it| it.function.clone());
    recursing.or_else(|| traces.find_map(own_function)).or(of_assertion)
}

/// The line without Java's `Exception in thread "main" `.
pub(super) fn exception_in(line: &str) -> &str {
    let rest = line.strip_prefix("Exception in thread \"").and_then(|rest| rest.split_once("\" "));
    rest.map_or(line, |(_, exception)| exception)
}

/// The message, its part after the first line, and the place of a crash whose first line names its place:
/// a Rust panic, or glibc's ``program: file.c:12: function: Assertion `a > 0' failed.``
fn own_place<'a>(
    first: &'a str,
    rest: &'a [String],
) -> Option<(String, Option<String>, Option<Frame<'a>>)> {
    if !is_rust_panic(first) {
        let (before, condition) = first.split_once(": Assertion `")?;
        let mut parts = before.rsplit(": ");
        let frame = Frame::new(parts.next()?, parts.next()?);
        return Some((format!("Assertion `{condition}"), None, Some(frame)));
    }
    let (_, after) = first.split_once("panicked at ")?;
    // Before Rust 1.73 the line ended with `'message', src/a.rs:7:9`.
    let (message, place, continuation) = match after.strip_prefix('\'') {
        Some(quoted) => {
            quoted.rsplit_once("', ").map(|(it, place)| (it.to_owned(), place, None))?
        }
        None => {
            let cause = root_cause(rest).0.map(|cause| format!(" {cause}")).unwrap_or_default();
            let message = normalize_line(rest.first().map_or("", String::as_str)) + &cause;
            (message.clone(), after.strip_suffix(':')?, Some(message))
        }
    };
    let frame = Frame::new("", place);
    let caller = own_frame(rest).filter(|_| frame.is_of_runtime());
    Some((format!("{PANICKED}{message}"), continuation, caller.or(Some(frame))))
}

/// The last cause in the lines of an entry, and the own frame of the deepest error that has one.
fn root_cause(lines: &[String]) -> (Option<String>, Option<Frame<'_>>) {
    let frame = lines.rsplit(|line| cause_in(line).is_some()).find_map(own_frame);
    // Rust's `anyhow` lists the causes below a heading.
    let listed = lines.iter().skip_while(|line| *line != CAUSE.trim_end()).skip(1);
    let listed = listed.take_while(|line| line.starts_with(' ')).last();
    let cause = lines.iter().rev().find_map(|line| cause_in(line)).or(listed.map(|it| it.trim()));
    let of_cpp = lines.iter().map(|line| line.trim()).find(|line| line.starts_with("what():"));
    (cause.map(|cause| format!("{CAUSE}{cause}")).or(of_cpp.map(str::to_owned)), frame)
}

#[cfg(test)]
mod tests;
