//! The failures of a node that its log and its exit status show.

use std::collections::BTreeMap;
use std::path::Path;

use logs::fatal_lines::{Alarm, FatalLines, is_rust_panic};
use nix::errno::Errno;
use nix::sys::signal::Signal;
use platform::NodeId;
use report::files;
use report::log_level::{LogLevel, log_level};
use report::log_lines::{self, Line};
use report::words::shorten;
use systems::LogRules;

use super::crash_report::{CrashReport, LINES_MAX, error_above_stack, last_trace_place};
use super::expected_errors::Expected;
use super::node_logs::{CONTINUED, RAISED_IN, SENTENCE_MAX, plain, tail};
use crate::failure::{CRASH, Failure, Signature};

/// The file with the failures that were observed on the running nodes, such as crashes. A run
/// without such failures does not have the file.
pub(in crate::run) const OF_NODES: &str = "node-failures.json";
/// Lines at the end of a log in which the cause of an exit is looked for. A stack trace follows it.
const LAST_LINES: usize = 200;
/// Most different failures of each severity that are listed for one node.
const FAILURES_MAX: usize = 32;

#[derive(Clone, Copy)]
enum Severity {
    Defect,
    Fatal,
    Error,
}

/// An alarming line, with the lines after it.
struct Passage {
    first: Line,
    following: Vec<String>,
    /// The innermost frame of the stack trace before it.
    function: Option<String>,
}

impl Passage {
    fn new(first: Line, reader: &FatalLines) -> Passage {
        Passage { first, following: Vec::new(), function: reader.raised_in().map(str::to_owned) }
    }

    fn add(&mut self, line: &str) {
        if self.following.len() < LINES_MAX {
            let indent = if line.starts_with(char::is_whitespace) { " " } else { "" };
            self.following.push(format!("{indent}{}", shorten(&plain(line), SENTENCE_MAX)));
        }
    }

    /// `deed` is the beginning of its sentence after the node, such as `logged`.
    fn failure(&self, node: NodeId, deed: &str) -> Failure {
        let first = shorten(&plain(&self.first.text), SENTENCE_MAX);
        let report = CrashReport::parse(&first, &self.following, self.function.as_deref());
        let mut sentence = format!("{node} {deed}: {first}");
        sentence.extend(self.function.iter().map(|function| format!("{RAISED_IN}{function}]")));
        sentence.extend(report.continuation.iter().map(|more| format!("{CONTINUED}{more}")));
        Failure {
            log_offset: Some(self.first.offset),
            ..Failure::new(report.signature(), Some(node), sentence)
        }
    }
}

pub(in crate::run) fn write_of_nodes(
    run: &Path,
    failures: &[Failure],
) -> Result<(), files::WriteError> {
    if failures.is_empty() { Ok(()) } else { files::write_json(&run.join(OF_NODES), &failures) }
}

/// Each different thing in a log that a healthy node never writes, the most severe first.
pub(in crate::run) fn in_log(
    node: NodeId,
    log: &Path,
    expected: &Expected,
    rules: &LogRules,
) -> Vec<Failure> {
    let mut by_severity: [Vec<Failure>; 3] = Default::default();
    // The first crash of each process, by the number of starts before it.
    let mut first_crashes: BTreeMap<usize, Signature> = BTreeMap::new();
    let mut close = |open: Option<(Severity, Passage)>| {
        let Some((severity, passage)) = open else { return };
        let listed = &mut by_severity[severity as usize];
        if listed.len() > FAILURES_MAX {
            return;
        }
        let mut failure = passage.failure(node, "logged");
        let process =
            expected.process_starts.partition_point(|start| *start <= passage.first.offset);
        // A plain error line is no crash, and so explains nothing that follows it.
        if !matches!(severity, Severity::Error) {
            first_crashes.entry(process).or_insert_with(|| failure.signature.clone());
        }
        let first = first_crashes.get(&process);
        failure.caused_by.extend(first.filter(|first| **first != failure.signature).cloned());
        failure.is_first_of_last_process =
            first == Some(&failure.signature) && process == expected.process_starts.len();
        if let Some(known) = listed.iter_mut().find(|known| known.signature == failure.signature) {
            known.add_repetition(failure);
        } else {
            // The rest is a failure too, so that it cannot hide behind accepted failures.
            let rest = || {
                Failure::new(
                    Signature::of_check(CRASH),
                    Some(node),
                    format!("{node} logged more failures than are listed"),
                )
            };
            listed.push(if listed.len() < FAILURES_MAX { failure } else { rest() });
        }
    };
    let mut reader = FatalLines::default();
    let mut open: Option<(Severity, Passage)> = None;
    for line in log_lines::all(log) {
        open.iter_mut().for_each(|(_, passage)| passage.add(&line.text));
        if let Some(severity) = severity(log, &line, reader.read(&line.text), expected, rules) {
            close(open.replace((severity, Passage::new(line, &reader))));
        }
    }
    close(open);
    by_severity.concat()
}

fn severity(
    log: &Path,
    line: &Line,
    alarm: Option<Alarm>,
    expected: &Expected,
    rules: &LogRules,
) -> Option<Severity> {
    let Line { offset, text, .. } = line;
    let has_disk_fault = expected.after_disk_faults.iter().any(|part| part.contains(offset));
    let may_end = has_disk_fault || expected.end_from.is_some_and(|from| *offset >= from);
    let may_fail = has_disk_fault
        || expected.errors_outside.as_ref().is_some_and(|part| !part.contains(offset));
    let is_error =
        || is_error(text) || rules.never_has_errors() && log_level(text) == Some(LogLevel::Error);
    match alarm {
        _ if rules.is_expected(text.trim_end()) => None,
        _ if rules.is_fatal(text.trim_end()) => Some(Severity::Defect),
        Some(Alarm::Defect) => (!is_disk_panic(log, line, expected)).then_some(Severity::Defect),
        Some(Alarm::Fatal) => (!may_end).then_some(Severity::Fatal),
        None => (!may_fail && is_error()).then_some(Severity::Error),
    }
}

/// Whether `line` begins a Rust panic that follows a disk fault and quotes the error which that fault
/// has injected. Such a panic is the program's way to give up on its disk.
pub(in crate::run) fn is_disk_panic(log: &Path, line: &Line, expected: &Expected) -> bool {
    let quotes = |text: &str, error: &Errno| {
        let (code, name) = (*error as i32, format!("{error:?}"));
        let (words, kind) = match error {
            Errno::ENOSPC => ("No space left on device", "StorageFull"),
            _ => ("Input/output error", name.as_str()),
        };
        let forms = [words, &format!("(os error {code})"), &format!("Os {{ code: {code},")];
        forms.iter().any(|form| text.contains(form))
            || text.split(|sign: char| !sign.is_alphanumeric()).any(|it| it == name || it == kind)
    };
    if expected.disk_errors.is_empty()
        || !is_rust_panic(&line.text)
        || !expected.after_disk_faults.iter().any(|part| part.contains(&line.offset))
    {
        return false;
    }
    // Since Rust 1.73 the message begins in the next line. Its causes may follow it.
    let first_lines = if line.text.ends_with(':') { 2 } else { 1 };
    let is_of_message = |(number, Line { text, .. }): &(usize, Line)| {
        *number < first_lines || text.is_empty() || text.starts_with(' ') || text == "Caused by:"
    };
    let mut message =
        log_lines::since(log, line.offset).take(LINES_MAX).enumerate().take_while(is_of_message);
    message.any(|(_, line)| expected.disk_errors.iter().any(|error| quotes(&line.text, error)))
}

/// Reads a growing log, and looks for lines that are a failure under any fault, such as a panic.
#[derive(Default)]
pub(in crate::run) struct DefectScanner {
    reader: FatalLines,
    /// The offset of the last line that was read.
    last_line: Option<u64>,
    /// The offset of the latest panic whose message was given time to arrive.
    awaited: Option<u64>,
}

impl DefectScanner {
    /// Whether the log has got such a line since the last call.
    pub(in crate::run) fn finds_defect(
        &mut self,
        log: &Path,
        expected: &Expected,
        rules: &LogRules,
    ) -> bool {
        let known = self.last_line;
        let lines = log_lines::since(log, known.unwrap_or_default());
        for line in lines.filter(|line| Some(line.offset) > known) {
            // The message that excuses a panic may not be written yet, so the next call decides.
            let may_be_excused = !expected.disk_errors.is_empty() && is_rust_panic(&line.text);
            if may_be_excused && self.awaited.replace(line.offset) != Some(line.offset) {
                break;
            }
            self.last_line = Some(line.offset);
            let alarm = self.reader.read(&line.text);
            if matches!(severity(log, &line, alarm, expected, rules), Some(Severity::Defect)) {
                return true;
            }
        }
        false
    }
}

/// Matches `2026-11-22T13:05:01.123456Z ERROR server::driver: ...`. The word ERROR elsewhere in a
/// line has no meaning.
fn is_error(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let time = words.next().unwrap_or_default();
    time.starts_with(|first: char| first.is_ascii_digit()) && words.next() == Some("ERROR")
}

/// The failure of a node that has exited by itself. Its process has logged from the offset `from` on.
pub(in crate::run) fn of_exit(node: NodeId, status: Option<i32>, log: &Path, from: u64) -> Failure {
    let signal = status.and_then(|status| Signal::try_from(status - 128).ok());
    let status = status.map_or("no status".to_owned(), |status| format!("status {status}"));
    let deed = format!("ended by itself with {status}");
    let is_on_purpose = signal.is_none_or(|signal| signal == Signal::SIGABRT);
    let mut failure = match last_words(log, from, is_on_purpose) {
        Some(passage) => passage.failure(node, &deed),
        None => Failure::new(Signature::of_check(CRASH), Some(node), format!("{node} {deed}")),
    };
    failure.signature.ended = Some(signal.map_or(status, |signal| signal.to_string()));
    failure
}

/// The last alarming line. A program that exits on purpose may give its reason in any form, so there
/// the error above a final stack trace will do, or else its last line.
fn last_words(log: &Path, from: u64, is_on_purpose: bool) -> Option<Passage> {
    let mut lines =
        Vec::from_iter(log_lines::last(log, LAST_LINES).filter(|line| line.offset >= from));
    // Python draws a frame around the tracebacks of an exception group. The last one names the crash.
    let group = lines.iter().position(|line| line.text.trim_start().starts_with("+-+---"));
    for line in lines.iter_mut().skip(group.unwrap_or(usize::MAX)) {
        line.text = line.text.trim_start().strip_prefix("| ").unwrap_or(&line.text).to_owned();
    }
    let mut reader = FatalLines::default();
    let mut last: Option<Passage> = None;
    for line in &lines {
        last.iter_mut().for_each(|passage| passage.add(&line.text));
        if reader.read(&line.text).is_some() || line.text.contains("FATAL") {
            last = Some(Passage::new(line.clone(), &reader));
        }
    }
    if last.is_some() || !is_on_purpose {
        return last;
    }
    lines.retain(|line| !line.text.trim().is_empty());
    let texts = Vec::from_iter(lines.iter().map(|line| line.text.clone()));
    if let Some(position) = error_above_stack(&texts) {
        let mut passage = Passage::new(lines[position].clone(), &FatalLines::default());
        texts[position + 1..].iter().for_each(|line| passage.add(line));
        return Some(passage);
    }
    // Consul and the store write one more line after their error.
    let is_error = |line: &&Line| {
        line.text.contains("[ERROR]") || line.text.to_lowercase().starts_with("error: ")
    };
    let plain = lines.iter().rev().take(2).find(is_error).or(lines.last())?;
    let mut passage = Passage::new(plain.clone(), &reader);
    passage.function = passage.function.or_else(|| last_trace_place(&texts));
    Some(passage)
}

/// The last `count` lines of a log. If a stack trace has pushed the error out of them, as many lines
/// from that error on.
pub(crate) fn final_lines(log: &Path, count: usize) -> String {
    let tail_start = log_lines::last(log, count).next().map_or(0, |line| line.offset);
    let error = last_words(log, 0, true).map(|passage| passage.first.offset);
    let Some(start) = error.filter(|start| *start < tail_start) else { return tail(log, count) };
    Vec::from_iter(log_lines::since(log, start).take(count).map(|line| line.text)).join("\n")
}

/// The failure of a node whose child process has crashed.
pub(in crate::run) fn of_child(node: NodeId, signal: &str, program: &str) -> Failure {
    let signature = Signature {
        name: Some(program.to_owned()),
        ended: Some(signal.to_owned()),
        ..Signature::of_check(CRASH)
    };
    Failure::new(
        signature,
        Some(node),
        format!("{node} had a child process that died of {signal}: {program}"),
    )
}

/// The failure that a background client or a watcher has reported in these words.
pub(in crate::run) fn reported(sentence: String) -> Failure {
    Failure::new(CrashReport::parse(&sentence, &[], None).signature(), None, sentence)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::logs::node_logs::{excerpt, quotes};

    fn findings_in_log(
        node: NodeId,
        log: &Path,
        expected: &Expected,
        rules: &LogRules,
    ) -> Vec<String> {
        crate::failure::sentences(&in_log(node, log, expected, rules))
    }

    /// Each case in the file is a line `=== SIGNATURE`, and the output of a program that has crashed.
    #[test]
    fn real_crashes_of_each_runtime_are_named_by_their_error_and_their_own_frame() {
        let log = tempfile::NamedTempFile::new().unwrap();
        for case in include_str!("real_crashes.txt").split("\n=== ").skip(1) {
            let (expected, output) = case.split_once('\n').unwrap();
            std::fs::write(&log, format!("serving\n{output}\n")).unwrap();
            let exit = of_exit(NodeId(1), Some(1), log.path(), 0);
            let signature = Signature { ended: None, ..exit.signature.clone() };
            assert_eq!(signature.to_string(), format!("crash: {expected}"), "{output}");
            let quoted = final_lines(log.path(), 3);
            assert!(quoted.lines().any(|line| quotes(exit.sentence(), line)), "{quoted}");
        }
    }

    #[test]
    fn a_panic_is_excused_only_by_the_injected_error_in_its_own_message() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let after_disk_faults = std::iter::once(0..1).collect();
        let expected =
            Expected { after_disk_faults, disk_errors: vec![Errno::EIO], ..Expected::default() };
        let (panic, rules) = ("thread 'a' panicked at a.rs:1:1:\n", LogRules::default());
        for (message, is_defect) in [
            ("Os { code: 5, kind: Uncategorized, message: \"I/O error\" }", false),
            ("sync\n\nCaused by:\n    Input/output error (os error 5)", false),
            ("sync: EIO", false),
            ("No space left on device (os error 28)", true),
            ("no vote\nWARN Input/output error", true),
            (&format!("EIO\n{panic}EIO"), true),
        ] {
            let mut scanner = DefectScanner::default();
            std::fs::write(&log, panic).unwrap();
            assert!(!scanner.finds_defect(log.path(), &expected, &rules));
            std::fs::write(&log, format!("{panic}{message}\n")).unwrap();
            let ends_run = (0..2).any(|_| scanner.finds_defect(log.path(), &expected, &rules));
            let is_listed = !in_log(NodeId(1), log.path(), &expected, &rules).is_empty();
            assert_eq!([ends_run, is_listed], [is_defect; 2], "{message}");
        }
    }

    #[test]
    fn repeated_failures_displace_no_other() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let known: String =
            (0..100).map(|number| format!("panic: page {number} is free\n")).collect();
        std::fs::write(&log, known + "panic: the log is gone\n").unwrap();
        let found =
            findings_in_log(NodeId(1), log.path(), &Expected::default(), &LogRules::default());
        assert_eq!(
            found,
            ["n1 logged: panic: page 0 is free", "n1 logged: panic: the log is gone"]
        );
        // These lines are from before the last start.
        assert_eq!(
            of_exit(NodeId(1), Some(139), log.path(), 1 << 20).signature.to_string(),
            "crash: SIGSEGV"
        );
    }

    #[test]
    fn the_cause_of_an_end_is_found_above_its_stack_trace() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let cause = |text: &str| {
            std::fs::write(&log, text).unwrap();
            of_exit(NodeId(1), Some(1), &log, 0).signature.message
        };
        let panic = "started\npanic: page 5 is free\n\ngoroutine 1 [running]:\nmain.main()\n";
        assert_eq!(cause(panic).unwrap(), "panic: page # is free");
        assert_eq!(cause("[ERROR] no node ID\n[INFO] exit\n").unwrap(), "[ERROR] no node ID");
        let structured = r#"{"level":"fatal","ts":1,"msg":"no start","error":"bad wal"}"#;
        assert_eq!(cause(structured).unwrap(), "fatal: no start: bad wal");
        assert_eq!(cause("[ERROR] no leader\nstarted\nserving\n").unwrap(), "serving");
    }

    #[test]
    fn exits_with_the_same_words_differ_by_the_java_exception_just_before() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let location = |between: usize| {
            let trace = "a.Failed\n\tat a.Main.run(Main.java:1)\nCaused by: a.Eof\n\tat a.Log.open(Log.java:2)\n";
            std::fs::write(&log, format!("{trace}{}exiting\n", "serving\n".repeat(between)))
                .unwrap();
            of_exit(NodeId(1), Some(1), log.path(), 0).signature.location
        };
        assert_eq!([1, 9].map(location), [Some("a.Log.open".to_owned()), None]);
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
        let first = in_log(NodeId(1), &log, &Expected::default(), &LogRules::default()).remove(0);
        assert_eq!(first.signature.location.as_deref(), Some("apply"));
        assert_eq!(excerpt(run.path(), &first).unwrap()[16..], ["AssertionError", "panic: late"]);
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
