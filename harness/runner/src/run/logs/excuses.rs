//! Decides which entries of a log are failures. Pure.
//!
//! A report of a crash is a failure at any time and in any thread. There are four excuses: the adapter
//! file expects it, a disk fault explains it, the node refuses a damaged file, or it is an exception about a lost
//! connection. A logged error is a failure only if the adapter file asks for that.

use logs::entries::{CONTEXT, Entry, cause_in, class_of, is_defect};
use logs::fatal_lines::Alarm;
use logs::log_level::LogLevel;
use nix::errno::Errno;
use systems::LogRules;

use super::crash_report::exception_in;
use super::expected_errors::Expected;

/// The classes of Python, Java and their usual libraries that stand for a lost connection or a timeout.
const LOST_CONNECTIONS: &str = "AsynchronousCloseException BrokenPipeError ClientConnectorError \
    ClosedChannelException ConnectError ConnectException ConnectTimeout ConnectTimeoutError \
    ConnectTimeoutException ConnectionAbortedError ConnectionClosed ConnectionClosedError \
    ConnectionClosedException ConnectionError ConnectionRefusedError ConnectionResetError \
    HttpConnectTimeoutException HttpTimeoutException IncompleteRead IncompleteReadError \
    NoRouteToHostException ReadTimeout ReadTimeoutError ReadTimeoutException RemoteDisconnected \
    SSLEOFError ServerDisconnectedError SocketException SocketTimeoutException TimeoutError \
    TimeoutException timeout";
/// The classes of any error of IO. Their messages tell whether a connection was lost.
const IO_ERRORS: &str = "Error IOError IOException NativeIoException OSError URLError error";
const OF_CONNECTIONS: [&str; 14] = [
    "broken pipe",
    "connection refused",
    "connection reset",
    "is not connected",
    "is unreachable",
    "no route to host",
    "socket hang up",
    "timed out",
    "econnrefused",
    "econnreset",
    "ehostunreach",
    "enetunreach",
    "epipe",
    "etimedout",
];
/// The ways in which runtimes and SQLite write the errors that disk faults inject.
const QUOTES: [(Errno, &[&str]); 2] = [
    (Errno::ENOSPC, &["no space left on device", "enospc", "storagefull", "disk is full"]),
    (Errno::EIO, &["input/output error", "i/o error", "eio"]),
];

/// Whether `entry` reports a crash that nothing excuses, or an error that the adapter file forbids.
pub(super) fn is_failure(entry: &Entry, expected: &Expected, rules: &LogRules) -> bool {
    let offset = &entry.first.offset;
    let is_alarming = match entry.alarm {
        _ if entry.is_flagged => true,
        _ if expected.has_damaged_file(*offset) => false,
        None if is_unprovoked_repair(entry, expected, rules) => true,
        None => {
            entry.level == Some(LogLevel::Error)
                && !rules.allows_errors()
                && !expected.is_after_disk_fault(*offset)
                && expected.errors_outside.as_ref().is_none_or(|quiet| quiet.contains(offset))
        }
        Some(_) if quotes_disk_error(entry, expected) => false,
        // Such a line gives the reason for the ordinary exit that follows it.
        Some(Alarm::FatalLevel) => {
            !(expected.is_after_disk_fault(*offset)
                && expected.gave_up.iter().any(|process| process.contains(offset)))
        }
        // Python reports a signal in this way. The exit is judged by itself.
        Some(Alarm::Exception)
            if class_of(exception_in(&entry.first.text)) == "KeyboardInterrupt" =>
        {
            false
        }
        Some(Alarm::Exception | Alarm::ThreadException) => !is_lost_connection(entry),
        Some(_) => true,
    };
    is_alarming && !is_expected(entry, rules)
}

/// A node that repairs itself without a disk fault has damaged its own data.
fn is_unprovoked_repair(entry: &Entry, expected: &Expected, rules: &LogRules) -> bool {
    let offset = entry.first.offset;
    rules.is_repair(entry.first.text.trim_end())
        && expected.first_damage.is_none_or(|first| offset < first)
        && !expected.is_after_disk_fault(offset)
}

/// Whether a node gives up on its failed disk with `entry`, and so may abort.
pub(super) fn gives_up(entry: &Entry, expected: &Expected, rules: &LogRules) -> bool {
    quotes_disk_error(entry, expected)
        || expected.is_after_disk_fault(entry.first.offset) && is_expected(entry, rules)
}

fn is_expected(entry: &Entry, rules: &LogRules) -> bool {
    entry.message_lines().any(|line| rules.is_expected(line.trim_end()))
}

/// The lines of an entry, without the exception in whose handler it was raised. A handler can have a
/// defect of its own.
fn own_lines(entry: &Entry) -> impl Iterator<Item = &String> {
    let lines = [&entry.first.text].into_iter().chain(&entry.rest);
    lines.take_while(|line| !line.starts_with(CONTEXT))
}

pub(super) fn quotes_disk_error(entry: &Entry, expected: &Expected) -> bool {
    let mut injected = QUOTES.iter().filter(|(error, _)| expected.disk_errors.contains(error));
    expected.is_after_disk_fault(entry.first.offset)
        && injected.any(|(error, quotes)| {
            let code = *error as i32;
            let codes = [format!("os error {code}"), format!("os {{ code: {code}")];
            let quotes = || quotes.iter().copied().chain(codes.iter().map(String::as_str));
            own_lines(entry).any(|line| quotes().any(|quote| has_words(line, quote)))
        })
}

fn is_lost_connection(entry: &Entry) -> bool {
    let causes = own_lines(entry).filter_map(|line| cause_in(line));
    let chain = Vec::from_iter([exception_in(&entry.first.text)].into_iter().chain(causes));
    // Python's `asyncio` cancels a task that has timed out.
    let root = chain.iter().rfind(|it| class_of(it) != "CancelledError").unwrap_or(&chain[0]);
    let is_among = |classes: &str| classes.split(' ').any(|class| class == class_of(root));
    !chain.iter().any(|exception| is_defect(exception))
        && (is_among(LOST_CONNECTIONS)
            || is_among(IO_ERRORS) && OF_CONNECTIONS.iter().any(|words| has_words(root, words)))
}

/// Whether `text` has these whole `words`, in any case.
fn has_words(text: &str, words: &str) -> bool {
    let text = text.to_lowercase();
    text.match_indices(words).any(|(start, _)| {
        !text[..start].ends_with(char::is_alphanumeric)
            && !text[start + words.len()..].starts_with(char::is_alphanumeric)
    })
}
