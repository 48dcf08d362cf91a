//! Reads the logs of nodes for signs of a crash.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::Path;

use logs::fatal_lines::{Alarm, FatalLines};
use platform::NodeId;
use report::log_level::{LogLevel, log_level};
use report::log_lines::{self, Line};
use report::log_text::log_text;
use report::words::shorten;
use sealed::RUN;
use systems::LogRules;

/// Lines at the end of a log in which the cause of an end is looked for. A stack trace follows it.
const LAST_LINES: usize = 200;
/// Longest cause in characters.
const CAUSE_MAX: usize = 240;
/// Longest line of a finding in characters.
const FINDING_MAX: usize = 1_000;
/// Most findings that are reported for one node.
const FINDINGS_MAX: usize = 3;
/// Stands between an exception and the function that raised it.
const RAISED_IN: &str = " [in ";
/// Stands between a run's folder and the name of a node in the paths of its files.
const NODES: &str = "/nodes/";
/// Number of lines that are shown before and after the line of a finding. They hold its stack trace.
const CONTEXT: usize = 16;

/// The parts of a log in which a healthy node may write alarming lines. Offsets are in bytes.
#[derive(Debug, Default)]
pub(in crate::run) struct Expected {
    /// Errors and fatal lines are expected here, because the node's disk has failed.
    pub(in crate::run) after_disk_faults: Vec<Range<u64>>,
    /// Fatal lines are expected from here on, because the node was removed or is shut down.
    pub(in crate::run) end_from: Option<u64>,
    /// Errors are expected outside of this part; none if the system must never log one.
    pub(in crate::run) errors_outside: Option<Range<u64>>,
}

/// Log lines that a healthy node never writes, the most severe first.
pub(in crate::run) fn findings_in_log(
    node: NodeId,
    log: &Path,
    expected: &Expected,
    rules: &LogRules,
) -> Vec<String> {
    let mut reader = FatalLines::default();
    let mut defects = Vec::new();
    let mut fatal = Vec::new();
    let mut errors = Vec::new();
    for Line { offset: begin, text: line, .. } in log_lines::all(log) {
        let has_disk_fault = expected.after_disk_faults.iter().any(|part| part.contains(&begin));
        let may_end = has_disk_fault || expected.end_from.is_some_and(|from| begin >= from);
        let may_fail = has_disk_fault
            || expected.errors_outside.as_ref().is_some_and(|part| !part.contains(&begin));
        let is_error = is_error(&line)
            || (rules.never_has_errors() && log_level(&line) == Some(LogLevel::Error));
        let found = match reader.read(&line) {
            _ if rules.is_expected(line.trim_end()) => continue,
            _ if rules.is_fatal(line.trim_end()) => &mut defects,
            Some(Alarm::Defect) => &mut defects,
            Some(Alarm::Fatal) if !may_end => &mut fatal,
            None if !may_fail && is_error => &mut errors,
            Some(Alarm::Fatal) | None => continue,
        };
        if found.len() < FINDINGS_MAX {
            found.push(told(&line, &reader, FINDING_MAX));
        }
    }
    let lines = defects.into_iter().chain(fatal).chain(errors).take(FINDINGS_MAX);
    lines.map(|line| format!("{node} logged: {line}")).collect()
}

/// A line that `reader` has just read, for a finding.
fn told(line: &str, reader: &FatalLines, most: usize) -> String {
    let function = reader.raised_in().map(|function| format!("{RAISED_IN}{function}]"));
    shorten(&plain(line), most) + &function.unwrap_or_default()
}

/// A line as text, in which the paths of a node's files begin at the run's folder. They are then short,
/// and the same in every run.
fn plain(line: &str) -> String {
    let text = log_text(line.trim());
    let mut rest = text.trim();
    let mut plain = String::new();
    while let Some((before, after)) = rest.split_once(NODES) {
        let below = after.split_once('/').map_or("", |(_, below)| below);
        let word =
            before.rsplit(|sign: char| sign.is_whitespace() || "\"'`=([".contains(sign)).next();
        let is_of_node = below.starts_with("data") || below.starts_with("disk");
        plain.extend(match word.filter(|folder| is_of_node && folder.starts_with('/')) {
            Some(folder) => [&before[..before.len() - folder.len()], &NODES[1..]],
            None => [before, NODES],
        });
        rest = after;
    }
    plain + rest
}

/// Whether a node's finding quotes this line of its log.
pub(crate) fn quotes(finding: &str, line: &str) -> bool {
    let quote = finding.rsplit_once(RAISED_IN).map_or(finding, |(quote, _)| quote);
    let quote = quote.split_once(": ").map_or("", |(_, quote)| quote).trim_end_matches('…');
    // The findings of a sealed run have all paths below the run's folder.
    !quote.is_empty() && plain(line).replace(&format!("{RUN}/"), "").starts_with(&plain(quote))
}

/// The node of a finding, and the part of its log around the line that the finding quotes.
pub(crate) fn excerpt<'a>(run: &Path, finding: &'a str) -> Option<(&'a str, Vec<String>)> {
    let node = finding.split(' ').next().filter(|node| node.chars().all(char::is_alphanumeric))?;
    let mut lines = log_lines::all(&run.join("nodes").join(node).join("log")).map(|line| line.text);
    let mut before = VecDeque::new();
    let quoted = loop {
        let line = lines.next()?;
        if quotes(finding, &line) {
            break line;
        }
        if before.len() == CONTEXT {
            before.pop_front();
        }
        before.push_back(line);
    };
    let context = |line: String| shorten(&log_text(&line), CAUSE_MAX);
    let mut shown: Vec<String> = before.into_iter().map(context).collect();
    // A line in JSON has its stack trace in a field.
    shown.push(shorten(&quoted, 2 * FINDING_MAX));
    shown.extend(lines.take(CONTEXT).map(context));
    Some((node, shown))
}

/// Matches `2026-11-22T13:05:01.123456Z ERROR server::driver: ...`. The word ERROR elsewhere in a
/// line has no meaning.
fn is_error(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let time = words.next().unwrap_or_default();
    time.starts_with(|first: char| first.is_ascii_digit()) && words.next() == Some("ERROR")
}

/// The line with which a server has probably said why it ends.
pub(in crate::run) fn cause_of_end(log: &Path) -> Option<String> {
    let mut reader = FatalLines::default();
    let mut fatal = None;
    for Line { text, .. } in log_lines::last(log, LAST_LINES) {
        if reader.read(&text) == Some(Alarm::Fatal) || text.contains("FATAL") {
            fatal = Some(told(&text, &reader, CAUSE_MAX));
        }
    }
    // Consul and the store end with an ordinary error. An earlier one may be unrelated.
    let is_error =
        |line: &&str| line.contains("[ERROR]") || line.to_lowercase().starts_with("error: ");
    fatal.or_else(|| {
        // The last line may be empty, and is then dropped by `lines`.
        let end = tail(log, 3);
        let error = end.lines().rev().take(2).find(is_error)?;
        Some(shorten(&plain(error), CAUSE_MAX))
    })
}

/// The last lines of a log.
pub(crate) fn tail(log: &Path, lines: usize) -> String {
    let lines: Vec<String> = log_lines::last(log, lines).map(|line| line.text).collect();
    lines.join("\n")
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
        let structured = r#"{"level":"fatal","ts":1,"msg":"no start","error":"bad wal"}"#;
        assert_eq!(cause(structured).unwrap(), "fatal: no start: bad wal");
        assert_eq!(cause("[ERROR] no leader\nstarted\nserving\n"), None);
    }

    #[test]
    fn the_paths_of_a_node_begin_at_the_folder_of_its_run() {
        let line = "error: move /tmp/a+b/7/nodes/n1/disk/data/x to \"/tmp/nodes/n12/data\"";
        let short = "error: move nodes/n1/disk/data/x to \"nodes/n12/data\"";
        assert_eq!(plain(line), short);
        for quote in [line, short] {
            assert!(quotes(&format!("n1 logged: {quote}"), line));
        }
        for other in
            ["no key /registry/nodes/n1/lease", "GET http://n1/v1/nodes/n1/data", "/nodes/"]
        {
            assert_eq!(plain(other), other);
        }
    }

    #[test]
    fn an_exception_is_named_with_its_function_and_found_again() {
        let run = tempfile::tempdir().unwrap();
        let log = run.path().join("nodes/n1/log");
        std::fs::create_dir_all(log.parent().unwrap()).unwrap();
        let traceback = "Traceback (most recent call last):\n  File \"a.py\", line 1, in tick\n    \
            apply()\n  File \"a.py\", line 9, in apply\n    assert 0\nAssertionError\npanic: late\n";
        std::fs::write(&log, "started\n".repeat(40) + traceback).unwrap();
        let found = findings_in_log(NodeId(1), &log, &Expected::default(), &LogRules::default());
        assert_eq!(found, ["n1 logged: AssertionError [in apply]", "n1 logged: panic: late"]);
        let (node, lines) = excerpt(run.path(), &found[0]).unwrap();
        assert_eq!((node, lines.len(), &*lines[CONTEXT]), ("n1", CONTEXT + 2, "AssertionError"));
        assert_eq!(excerpt(run.path(), "n1 ended by itself with status 1"), None);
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
            findings_in_log(NodeId(2), &log, &Expected::default(), &LogRules::default()),
            [format!("n2 logged: {}", lines[3]), format!("n2 logged: {}", lines[2])]
        );
        // A node may log errors while its disk fails, but must not panic.
        let panic = [format!("n2 logged: {}", lines[3])];
        let after_disk_faults = std::iter::once(10..u64::MAX).collect();
        let expected = Expected { after_disk_faults, ..Expected::default() };
        assert_eq!(findings_in_log(NodeId(2), &log, &expected, &LogRules::default()), panic);
        // Other systems may log errors once faults have begun.
        let expected = Expected { errors_outside: Some(0..10), ..Expected::default() };
        assert_eq!(findings_in_log(NodeId(2), &log, &expected, &LogRules::default()), panic);
    }

    #[test]
    fn a_description_adds_fatal_lines_and_expected_ones() {
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, "two leaders\nCRITICAL: no peer\n[ERROR] lost\n").unwrap();
        let found = |rules: &str| {
            findings_in_log(
                NodeId(1),
                log.path(),
                &Expected::default(),
                &toml::from_str(rules).unwrap(),
            )
        };
        assert_eq!(found(""), ["n1 logged: CRITICAL: no peer"]);
        assert_eq!(
            found("fatal = ['leaders$']\nexpected = ['no peer']"),
            ["n1 logged: two leaders"]
        );
        assert_eq!(found("expected = ['peer']\nerrors = 'never'"), ["n1 logged: [ERROR] lost"]);
    }

    #[test]
    fn rules_see_lines_without_their_colours() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let lines = [
            "\x1b[1mtwo\x1b[0m leaders\x1b[0m",
            "\x1b[31mFATAL\x1b[0m no peer",
            "\x1b[31mpanic: \x1b[0mlate",
            "\x1b[2m13:05:01\x1b[0m \x1b[31mERROR\x1b[0m lost",
        ];
        std::fs::write(&log, lines.join("\n")).unwrap();
        let rules = toml::from_str("fatal = ['^two leaders$']\nexpected = ['^FATAL no']").unwrap();
        let found = findings_in_log(NodeId(1), log.path(), &Expected::default(), &rules);
        assert_eq!(
            found,
            ["n1 logged: two leaders", "n1 logged: panic: late", "n1 logged: 13:05:01 ERROR lost"]
        );
        assert!(quotes(&found[1], lines[2]));
    }

    #[test]
    fn a_node_that_is_removed_may_end_with_a_fatal_line() {
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, "started\npanic: the member was removed\n").unwrap();
        let count = |end_from| {
            let expected = Expected { end_from, ..Expected::default() };
            findings_in_log(NodeId(1), log.path(), &expected, &LogRules::default()).len()
        };
        assert_eq!([None, Some(20), Some(8)].map(count), [1, 1, 0]);
    }

    #[test]
    fn a_huge_line_is_cut_and_the_offsets_after_it_are_exact() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let huge = "x".repeat(4 << 20) + "\n";
        std::fs::write(&log, format!("{huge}panic: removed")).unwrap();
        let count = |end_from| {
            let expected = Expected { end_from: Some(end_from), ..Expected::default() };
            findings_in_log(NodeId(1), log.path(), &expected, &LogRules::default()).len()
        };
        assert_eq!([huge.len() as u64, huge.len() as u64 + 1].map(count), [0, 1]);
        let end = tail(log.path(), 2);
        assert!(end.len() < 1 << 20 && end.ends_with("x\npanic: removed"));
    }

    #[test]
    fn a_defect_after_many_errors_comes_first() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let errors = "1 ERROR lost\n".repeat(100);
        std::fs::write(&log, errors + "panic: late\nWARNING: DATA RACE\n").unwrap();
        assert_eq!(
            findings_in_log(NodeId(1), log.path(), &Expected::default(), &LogRules::default()),
            ["n1 logged: WARNING: DATA RACE", "n1 logged: panic: late", "n1 logged: 1 ERROR lost"]
        );
    }
}
