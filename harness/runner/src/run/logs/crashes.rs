//! The failures of a node that its log and its exit status show.

#[cfg(test)]
mod tests;

use std::path::Path;

use logs::entries::{CAUSE, Entries, Entry};
use logs::fatal_lines::{ABORTED, Alarm, is_rust_panic};
use logs::wrapped::Unwrapper;
use nix::sys::signal::Signal;
use platform::NodeId;
use report::files;
use report::log_level::LogLevel;
use report::log_lines::{self, Line};
use systems::LogRules;

use super::expected_errors::Expected;
use super::node_logs::{RAISED_IN, tail};
use super::{crash_report, excuses};
use crate::failure::{CRASH, Crash, Failure, Kind, Signature, identity_of};
use crate::node_journal::Exit;

/// The file with the failures that were observed on the running nodes, such as crashes. A run
/// without such failures does not have the file.
pub(in crate::run) const OF_NODES: &str = "node-failures.json";
/// Lines at the end of a log in which the cause of an exit is looked for. Stack traces follow it.
const LAST_LINES: usize = 5_000;
/// Maximum number of other lines between a crash or a stack trace and the exit that belongs to it.
const LAST_WORDS_MAX: usize = 5;
/// Words that mark one of the last lines of a log as an error of its own.
const ERROR_WORDS: [&str; 4] = ["error", "fail", "fatal", "cannot"];
/// Maximum number of distinct crashes, and of distinct errors, that are listed for one node.
const FAILURES_MAX: usize = 32;

pub(in crate::run) fn write_of_nodes(
    run: &Path,
    failures: &[Failure],
) -> Result<(), files::WriteError> {
    if failures.is_empty() { Ok(()) } else { files::write_json(&run.join(OF_NODES), &failures) }
}

/// The entries in the `lines` of a node whose processes began to log at the offsets `starts`.
fn entries<'a>(
    lines: impl Iterator<Item = Line> + 'a,
    starts: &'a [u64],
    rules: &'a LogRules,
) -> impl Iterator<Item = Entry> + 'a {
    let (mut reader, mut process) = (Entries::default(), 0);
    let mut unwrapper = Unwrapper::default();
    let lines = lines.flat_map(move |line| unwrapper.lines(line)).map(Some).chain([None]);
    let ended = lines.flat_map(move |line| {
        let Some(line) = line else { return [reader.finish(), None] };
        let previous = process;
        process = starts.partition_point(|start| *start <= line.offset);
        let last = if process == previous { None } else { reader.finish() };
        [last, read(&mut reader, line, rules)]
    });
    ended.flatten()
}

fn read(reader: &mut Entries, line: Line, rules: &LogRules) -> Option<Entry> {
    let is_flagged = rules.is_fatal(line.text.trim_end());
    reader.read(line, is_flagged)
}

/// The failures of a node: its `ends`, then each different crash in its log, then each different error.
/// A crash and the exit that it has caused are one failure.
pub(in crate::run) fn of_node(
    node: NodeId,
    log: &Path,
    ends: Vec<Failure>,
    expected: &Expected,
    rules: &LogRules,
) -> Vec<Failure> {
    let (mut crashes, mut errors) = (ends, Vec::new());
    let starts = &expected.process_starts;
    // The first crash of the latest process that had one, with the number of starts before it.
    let mut first: Option<(usize, Signature)> = None;
    let all = entries(log_lines::all(log), starts, rules);
    for entry in all.filter(|entry| excuses::is_failure(entry, expected, rules)) {
        let listed = if entry.alarm.is_some() { &mut crashes } else { &mut errors };
        if listed.len() > FAILURES_MAX {
            continue;
        }
        let mut failure = crash_report::failure(&entry, node, "logged", rules.project());
        let process = starts.partition_point(|start| *start <= entry.first.offset);
        match first.as_ref().filter(|(of, _)| *of == process) {
            Some((_, first)) if failure.signature.is_echo_of_panic() => {
                failure.caused_by.extend(Some(first.clone()).filter(|it| *it != failure.signature));
            }
            None if entry.alarm.is_some() => {
                first = Some((process, failure.signature.clone()));
                let line = failure.logged_line_mut();
                line.into_iter()
                    .for_each(|it| it.is_first_of_last_process = process == starts.len());
            }
            _ => {}
        }
        if let Some(known) =
            listed.iter_mut().find(|known| known.signature.is_traced_form_of(&failure.signature))
        {
            if known.logged_line().is_some_and(|line| line.offset == entry.first.offset) {
                known.caused_by.clone_from(&failure.caused_by);
            }
            known.add_repetition(failure);
        } else if listed.len() < FAILURES_MAX {
            listed.push(failure);
        } else {
            // The rest is a failure too, so that it cannot hide behind accepted failures.
            let sentence = format!("{node} logged more failures than are listed");
            listed.push(Failure::new(Signature::of_check(CRASH), Some(node), sentence));
        }
    }
    link_type_to_message(&mut crashes);
    [crashes, errors].concat()
}

/// The message of an uncaught C++ exception is an entry of its own if it has a fatal level. Puts the line with the
/// exception's type on the same page.
fn link_type_to_message(crashes: &mut [Failure]) {
    let says = |it: &Failure, part: &str| {
        it.signature.message.as_ref().is_some_and(|it| it.contains(part))
    };
    let is_type = |it: &Failure| says(it, "terminate called after");
    let messages = crashes.iter().filter(|it| says(it, "what():") && !is_type(it));
    let messages = Vec::from_iter(messages.map(|it| it.signature.clone()));
    for crash in crashes.iter_mut().filter(|it| is_type(it) && !says(it, "what():")) {
        crash.caused_by.extend(messages.iter().cloned());
    }
}

/// The output of one process of a node.
#[derive(Clone, Copy)]
pub(in crate::run) struct ProcessLog<'a> {
    pub(in crate::run) log: &'a Path,
    /// The offsets between which the process has logged.
    pub(in crate::run) from: u64,
    pub(in crate::run) until: u64,
    pub(in crate::run) rules: &'a LogRules,
}

impl ProcessLog<'_> {
    /// The failure of a process that has exited by itself. If its last words are a crash that causes this
    /// status, the exit has the signature of that crash.
    pub(in crate::run) fn exit(&self, node: NodeId, exit: &Exit) -> Failure {
        let deed = format!("ended by itself with status {}", exit.status);
        let entry = self.last_words(exit.status);
        let mut failure = match &entry {
            Some(entry) => crash_report::failure(entry, node, &deed, self.rules.project()),
            None => Failure::new(Signature::of_check(CRASH), Some(node), format!("{node} {deed}")),
        };
        if !entry.is_some_and(|entry| causes(&entry, exit.status)) {
            failure.signature.ended = Some(exit.name());
        }
        as_crash(failure, exit)
    }

    /// Whether the last words of the process give up on its failed disk, so that it may abort.
    pub(in crate::run) fn announces_abort(&self, expected: &Expected) -> bool {
        self.last_words(ABORTED).is_some_and(|it| excuses::gives_up(&it, expected, self.rules))
    }

    /// Whether the process, or a child, has given up on its failed disk at any time.
    pub(in crate::run) fn has_given_up(&self, expected: &Expected) -> bool {
        self.all().any(|it| causes(&it, ABORTED) && excuses::gives_up(&it, expected, self.rules))
    }

    /// Whether a thread has given up on its failed disk with a Rust panic.
    pub(in crate::run) fn has_disk_panic(&self, expected: &Expected) -> bool {
        let mut panics = self.all().filter(|it| is_rust_panic(&it.first.text));
        panics.any(|it| excuses::quotes_disk_error(&it, expected))
    }

    fn all(&self) -> impl Iterator<Item = Entry> {
        let lines = log_lines::read_from_offset(self.log, self.from);
        entries(lines.take_while(|line| line.offset < self.until), &[], self.rules)
    }

    /// The entry at the end of the log that belongs to an exit with `status`. A program that exits on
    /// purpose may give its reason in any form, so there a stack trace or a last line will do.
    fn last_words(&self, status: i32) -> Option<Entry> {
        let last = |count| log_lines::last_within(self.log, self.from..self.until, count);
        let mut distance = 0;
        let all = Vec::from_iter(entries(last(LAST_LINES), &[], self.rules));
        let recent = Vec::from_iter(all.into_iter().rev().take_while(|entry| {
            distance += entry.trailing_lines + 1;
            distance <= LAST_WORDS_MAX + 1
        }));
        let crash = recent.iter().find(|entry| causes(entry, status));
        if crash.is_some() || signal_of(status).is_some() && status != ABORTED {
            return crash.cloned();
        }
        if let Some(position) = recent.iter().position(Entry::has_stack) {
            let (trace, later) = (&recent[position], &recent[..position]);
            let is_error = |it: &&Entry| {
                ERROR_WORDS.iter().any(|word| it.first.text.to_lowercase().contains(word))
            };
            // The exception of another thread names an exit only if nothing was logged after it.
            let may_name = trace.alarm.is_none() || position + trace.trailing_lines == 0;
            match later.iter().find(is_error).cloned() {
                Some(mut error) if may_name => {
                    error.rest.push(format!("{CAUSE}{}", trace.first.text));
                    error.rest.extend(trace.rest.iter().cloned());
                    return Some(error);
                }
                None if may_name => return Some(trace.clone()),
                _ => {}
            }
        }
        // Consul and the store write one more line after their error, and PostgreSQL writes several.
        let is_error = |(position, it): &(usize, &Entry)| {
            let has_level = it.level >= Some(LogLevel::Error)
                || it.first.text.to_lowercase().starts_with("error: ");
            *position < 2 && has_level || it.first.text.contains("FATAL")
        };
        let error = recent.iter().enumerate().find(is_error).map(|(_, error)| error);
        let whole = recent.first().filter(|it| it.trailing_lines == 0);
        error.or(whole).cloned().or_else(|| entries(last(1), &[], self.rules).next())
    }
}

fn causes(entry: &Entry, status: i32) -> bool {
    entry.alarm.is_some_and(|alarm| alarm.causes_exit_status(status))
}

fn signal_of(status: i32) -> Option<Signal> {
    Signal::try_from(status - 128).ok()
}

/// Reads a growing log, and looks for crashes that no later event can excuse.
#[derive(Default)]
pub(in crate::run) struct CrashScanner {
    unwrapper: Unwrapper,
    reader: Entries,
    /// The offset of the last line that was read.
    last_line: Option<u64>,
}

impl CrashScanner {
    /// Whether the latest process of a node has logged a crash that nothing can excuse.
    pub(in crate::run) fn has_crashed(log: &Path, expected: &Expected, rules: &LogRules) -> bool {
        let last_line = expected.process_start().checked_sub(1);
        let mut scanner = CrashScanner { last_line, ..CrashScanner::default() };
        // The second call judges the last entry.
        (0..2).any(|_| scanner.finds_crash(log, expected, rules))
    }

    /// Whether a crash that nothing can excuse has appeared in the log. The last entry counts only from the call after
    /// its first line, because the rest of the entry may excuse it.
    pub(in crate::run) fn finds_crash(
        &mut self,
        log: &Path,
        expected: &Expected,
        rules: &LogRules,
    ) -> bool {
        let is_crash = |entry: &Entry| {
            // No later exit excuses a line of `logs.fatal`.
            let may_give_up = expected.is_after_disk_fault(entry.first.offset) && !entry.is_flagged;
            entry.alarm.is_some_and(|alarm| alarm != Alarm::FatalLevel || !may_give_up)
                && excuses::is_failure(entry, expected, rules)
        };
        let known = self.last_line;
        let lines = log_lines::read_from_offset(log, known.unwrap_or_default());
        let lines = lines.filter(|line| Some(line.offset) > known);
        for line in lines.flat_map(|line| self.unwrapper.lines(line)) {
            self.last_line = Some(line.offset);
            if read(&mut self.reader, line, rules).is_some_and(|entry| is_crash(&entry)) {
                return true;
            }
        }
        self.reader.open().is_some_and(|it| Some(it.first.offset) <= known && is_crash(it))
    }
}

/// The last `count` lines of a log. If a stack trace has pushed the error out of them, as many lines
/// from that error on.
pub fn final_lines(log: &Path, count: usize) -> String {
    let tail_start = log_lines::last(log, count).next().map_or(0, |line| line.offset);
    let error =
        ProcessLog { log, from: 0, until: u64::MAX, rules: &LogRules::default() }.last_words(1);
    let start = error.map(|entry| entry.first.offset).filter(|start| *start < tail_start);
    let Some(start) = start else { return tail(log, count) };
    Vec::from_iter(log_lines::read_from_offset(log, start).take(count).map(|line| line.text))
        .join("\n")
}

/// The failure of a node whose child process has crashed.
pub(in crate::run) fn of_child(node: NodeId, program: &str, exit: &Exit) -> Failure {
    let (program, signal) = (program.escape_debug().to_string(), exit.name());
    let how = if exit.is_by_signal() { "died of" } else { "exited with" };
    let sentence = format!("{node} had a child process that {how} {signal}: {program}");
    let signature =
        Signature { name: Some(program), ended: Some(signal), ..Signature::of_check(CRASH) };
    as_crash(Failure::new(signature, Some(node), sentence), exit)
}

/// `failure` as the crash that has ended with `exit`. The sentence and the signature get the function of the stack,
/// unless the log has named a place.
fn as_crash(mut failure: Failure, exit: &Exit) -> Failure {
    let function = exit.stack.as_ref().and_then(|stack| stack.function.as_ref());
    if let Some(function) = function
        && failure.signature.location.is_none()
        && failure.signature.own_function().is_none()
    {
        failure.signature.function = Some(function.clone());
        failure.check.summary += &format!("{RAISED_IN}{function}]");
    }
    let crash = Crash {
        exit: exit.name(),
        stays_down: false,
        last_words: failure.logged_line(),
        stack: exit.stack.clone(),
    };
    Failure { kind: Kind::Crash(crash), ..failure }
}

/// The failure that a background client or a watcher has reported in these words.
pub(in crate::run) fn reported(sentence: String) -> Failure {
    let message = Some(identity_of(&sentence));
    Failure::new(Signature { message, ..Signature::of_check(CRASH) }, None, sentence)
}
