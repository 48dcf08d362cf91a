//! Reads the logs of nodes for signs of a crash.

use std::ops::Range;
use std::path::Path;

use platform::NodeId;

/// Lines at the end of a log in which the cause of an end is looked for. A stack trace follows it.
const LAST_LINES: usize = 200;
/// Longest cause in characters.
const CAUSE_MAX: usize = 240;
/// Most findings that are reported for one node.
const FINDINGS_MAX: usize = 3;

/// Log lines that a healthy node never writes, panics first. Errors in the excused ranges are left
/// out.
pub(super) fn findings_in_log(node: NodeId, log: &Path, excused: &[Range<u64>]) -> Vec<String> {
    let Ok(bytes) = std::fs::read(log) else { return Vec::new() };
    let mut end = 0;
    let mut panics = Vec::new();
    let mut errors = Vec::new();
    for line in bytes.split_inclusive(|&byte| byte == b'\n') {
        let begin = end;
        end += line.len() as u64;
        let line = String::from_utf8_lossy(line);
        if is_panic(&line) {
            panics.push(line);
        } else if is_error(&line) && !excused.iter().any(|part| part.contains(&begin)) {
            errors.push(line);
        }
    }
    panics
        .into_iter()
        .chain(errors)
        .take(FINDINGS_MAX)
        .map(|line| format!("{node} logged: {}", line.trim()))
        .collect()
}

/// Matches `thread 'raft' (17) panicked at src/core.rs:7:9:`
fn is_panic(line: &str) -> bool {
    line.starts_with("thread '") && line.contains(" panicked at ")
}

/// Matches `2026-11-22T13:05:01.123456Z ERROR server::driver: ...`. The word ERROR elsewhere in a
/// line has no meaning.
fn is_error(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let time = words.next().unwrap_or_default();
    time.starts_with(|first: char| first.is_ascii_digit()) && words.next() == Some("ERROR")
}

/// The line with which a server has probably said why it ends: a panic of Go, or a fatal error.
pub(super) fn cause_of_end(log: &Path) -> Option<String> {
    const MARKS: [&str; 6] =
        ["panic: ", "fatal error: ", r#""level":"fatal""#, "FATAL", "PANIC", "[FTL]"];
    let tail = tail(log, LAST_LINES);
    let fatal = tail.lines().rev().find(|line| MARKS.iter().any(|mark| line.contains(mark)));
    // Consul ends with an ordinary error. An earlier one may be unrelated.
    let line = fatal.or(tail.lines().rev().take(2).find(|line| line.contains("[ERROR]")))?;
    Some(line.trim().chars().take(CAUSE_MAX).collect())
}

/// The last lines of a log.
pub(crate) fn tail(log: &Path, lines: usize) -> String {
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_an_end_is_found_above_its_stack_trace() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let cause = |text: &str| {
            std::fs::write(&log, text).unwrap();
            cause_of_end(&log)
        };
        let panic = "started\npanic: page 5 is free\n\ngoroutine 1 [running]:\nmain.main()\n";
        assert_eq!(cause(panic).unwrap(), "panic: page 5 is free");
        assert_eq!(cause("[ERROR] no node ID\n[INFO] exit\n").unwrap(), "[ERROR] no node ID");
        assert_eq!(cause("[ERROR] no leader\nstarted\nserving\n"), None);
    }

    #[test]
    fn only_the_level_of_a_line_makes_it_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let lines = [
            "2026-11-22T13:05:01.1Z  INFO server: the peer answered ERROR once, retrying",
            "2026-11-22T13:05:01.2Z  WARN server: a key named panicked at noon",
            "2026-11-22T13:05:01.3Z ERROR server::driver: the disk is gone",
            "thread 'raft' (17) panicked at src/core.rs:7:9:",
        ];
        std::fs::write(&log, lines.join("\n")).unwrap();
        assert_eq!(
            findings_in_log(NodeId(2), &log, &[]),
            [format!("n2 logged: {}", lines[3]), format!("n2 logged: {}", lines[2])]
        );
        // A node may log errors while its disk fails, but must not panic.
        let panic = [format!("n2 logged: {}", lines[3])];
        let excused = std::slice::from_ref(&(10..u64::MAX));
        assert_eq!(findings_in_log(NodeId(2), &log, excused), panic);
    }
}
