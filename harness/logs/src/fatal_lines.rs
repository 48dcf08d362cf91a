//! Recognises the first line of a report of a crash: a panic, a failed assertion, a damaged heap, an
//! uncaught exception of Java, or a line with a fatal level. Pure.

use crate::log_level::{LogLevel, is_prose, log_level};

/// The exit status of a process that has aborted.
pub const ABORTED: i32 = 134;
/// The exit status of a Rust program whose main thread has panicked.
const PANICKED: i32 = 101;

/// The kind of a crash report in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Alarm {
    /// A line with the level fatal, critical or panic.
    FatalLevel,
    /// An uncaught exception of the main thread.
    Exception,
    /// An uncaught exception of another thread, a task or a request handler.
    ThreadException,
    /// A panic, a failed assertion or a damaged heap, at which the process gives up.
    Fatal,
    /// A Rust panic outside of the main thread.
    ThreadPanic,
    /// A defect that the process outlives, such as a data race or a recovered panic.
    Survived,
    /// The free-form output of a signal handler or of AddressSanitizer.
    Dump,
}

impl Alarm {
    /// Whether such a report ends its process with this exit status.
    pub fn causes_exit_status(self, status: i32) -> bool {
        let is_exit = status != 0 && !(129..=192).contains(&status);
        match self {
            Alarm::Dump => true,
            Alarm::FatalLevel | Alarm::Fatal => is_exit || status == ABORTED,
            Alarm::Exception => is_exit,
            Alarm::ThreadPanic => [PANICKED, ABORTED].contains(&status),
            Alarm::ThreadException | Alarm::Survived => false,
        }
    }
}

/// The line prefixes that begin a crash report.
const STARTS: [(&str, Alarm); 13] = [
    ("panic: ", Alarm::Fatal),
    ("fatal error: ", Alarm::Fatal),
    ("terminate called ", Alarm::Fatal),
    ("Assertion failed: ", Alarm::Fatal),
    ("Exception in thread \"main\" ", Alarm::Exception),
    ("Exception in thread \"", Alarm::ThreadException),
    ("Segmentation fault", Alarm::Dump),
    ("Fatal Python error: ", Alarm::Dump),
    ("# A fatal error has been detected by the Java", Alarm::Dump),
    ("SIGSEGV: ", Alarm::Dump),
    ("SIGABRT: ", Alarm::Dump),
    ("SIGBUS: ", Alarm::Dump),
    ("SIGILL: ", Alarm::Dump),
];
/// Substrings that begin a crash report anywhere in a line, because a program may crash in the middle of a line.
const PARTS: [(&str, Alarm); 28] = [
    ("corrupted size vs. prev_size", Alarm::Fatal),
    ("corrupted double-linked list", Alarm::Fatal),
    ("double free or corruption", Alarm::Fatal),
    ("invalid fastbin entry", Alarm::Fatal),
    ("break adjusted to free malloc space", Alarm::Fatal),
    ("Fatal glibc error: ", Alarm::Fatal),
    (" ***: terminated", Alarm::Fatal),
    ("*** stack smashing detected", Alarm::Fatal),
    ("*** buffer overflow detected", Alarm::Fatal),
    // jemalloc, tcmalloc, mimalloc, Scudo and hardened_malloc.
    (": Failed assertion: ", Alarm::Fatal),
    ("<jemalloc>: size mismatch", Alarm::Fatal),
    ("<jemalloc>: Invalid deallocation", Alarm::Fatal),
    ("Attempt to free invalid pointer", Alarm::Fatal),
    ("mimalloc: error: ", Alarm::Fatal),
    ("Scudo ERROR: ", Alarm::Fatal),
    ("fatal allocator error: ", Alarm::Fatal),
    // Valgrind.
    ("== Invalid read of size", Alarm::Survived),
    ("== Invalid write of size", Alarm::Survived),
    ("== Invalid free()", Alarm::Survived),
    ("WARNING: DATA RACE", Alarm::Survived),
    ("WARNING: ThreadSanitizer: ", Alarm::Survived),
    ("WARNING: MemorySanitizer: ", Alarm::Dump),
    (": panic serving ", Alarm::Survived),
    ("panic recovered", Alarm::Survived),
    ("ecovered from panic", Alarm::Survived),
    ("] Check failed: ", Alarm::Fatal),
    // Ruby.
    (" terminated with exception (report_on_exception", Alarm::ThreadException),
    // Redis and Valkey.
    (" BUG REPORT START", Alarm::Dump),
];
/// The functions of glibc that report a damaged heap, as in `free(): invalid size`.
const HEAP_FUNCTIONS: &str = "malloc calloc realloc free munmap_chunk mremap_chunk malloc_consolidate \
                              tcache_thread_shutdown int_mallinfo __malloc_info _int_memalign";
/// Each of glibc's reports of a damaged heap has one of these words.
const HEAP_DAMAGE: [&str; 6] =
    ["invalid", "corrupt", "unaligned", "double free", "too many chunks", "mismatching"];

/// The kind of report that a line with this `level` begins; none for a harmless line.
pub(crate) fn detect_alarm(line: &str, level: Option<LogLevel>) -> Option<Alarm> {
    if is_rust_panic(line) {
        let is_main = line.contains("thread 'main'");
        return Some(if is_main { Alarm::Fatal } else { Alarm::ThreadPanic });
    }
    let is_assertion = line.contains(": Assertion ") && line.trim_end().ends_with("' failed.");
    let start = STARTS.iter().find(|(start, _)| line.starts_with(start));
    (start.or_else(|| PARTS.iter().find(|(part, _)| line.contains(part))).map(|(_, alarm)| *alarm))
        .or((is_assertion || is_heap_damage(line)).then_some(Alarm::Fatal))
        .or(is_sanitizer_error(line).then_some(Alarm::Dump))
        .or(is_undefined(line).then_some(Alarm::Survived))
        .or((level == Some(LogLevel::Fatal)).then_some(Alarm::FatalLevel))
}

/// Whether a line is the first of a Rust panic. A panic hook may leave out the thread, and may print the panic
/// through a logger.
pub fn is_rust_panic(line: &str) -> bool {
    let Some((before, after)) = line.split_once("panicked at ") else { return false };
    if before.contains("thread '") || line.starts_with('{') {
        return line.starts_with("thread '");
    }
    // Before Rust 1.73 the message stood before the place.
    let place =
        if after.starts_with('\'') { after.rsplit(' ').next() } else { after.split(' ').next() };
    let number = place.and_then(|it| it.split_once(".rs:")).map(|(_, number)| number);
    let is_report = log_level(before).map_or(!is_prose(before), |level| level >= LogLevel::Error);
    is_report && number.is_some_and(|it| it.starts_with(|first: char| first.is_ascii_digit()))
}

fn is_heap_damage(line: &str) -> bool {
    line.split_once("(): ").is_some_and(|(function, report)| {
        let mut before = HEAP_FUNCTIONS.split(' ').filter_map(|name| function.strip_suffix(name));
        // The program may have a function such as `check_free`.
        before.any(|before| !before.ends_with('_'))
            && HEAP_DAMAGE.iter().any(|word| report.contains(word))
    })
}

/// Matches `==7==ERROR: AddressSanitizer: ...`, and the errors of the other sanitizers.
fn is_sanitizer_error(line: &str) -> bool {
    let tool = line.split_once("ERROR: ").and_then(|(_, rest)| rest.split([':', ' ']).next());
    tool.is_some_and(|tool| tool.ends_with("Sanitizer"))
}

/// Matches `raft.c:12:5: runtime error: ...` of UndefinedBehaviorSanitizer.
fn is_undefined(line: &str) -> bool {
    line.split_once(": runtime error: ").is_some_and(|(place, _)| {
        place.ends_with(|last: char| last.is_ascii_digit()) && !place.contains(' ')
    })
}
