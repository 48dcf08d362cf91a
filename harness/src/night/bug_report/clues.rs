//! The words of the nodes and the clients around a violation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::log_text::log_text;
use report::node_log::{self, Level, LogLine};
use report::recorded_run::RecordedRun;
use report::words;
use workloads::history::{Event, EventKind};

use super::service_clues;
use crate::failure::{CRASH, Failure};
use crate::run::logs::node_logs;
use crate::run::logs::pattern::pattern;

/// Most last lines, and most rare ones.
const LAST_MAX: usize = 6;
const RARE_MAX: usize = 5;
/// A line is rare if all logs of the run have at most so many like it.
const RARE_TIMES: usize = 2;
/// Lines before the one that a crash quotes, unless a traceback begins earlier.
const BEFORE_CRASH: usize = 3;
/// Most characters of a line.
const LINE_MAX: usize = 240;

/// Some lines of logs.
pub(super) struct Excerpt {
    pub(super) heading: String,
    pub(super) lines: Vec<String>,
    /// The position of the line that matters most.
    pub(super) marked: Option<usize>,
}

pub(super) struct Clues {
    /// The log of the node concerned, and then rare lines of it and of the nodes that faults hit.
    pub(super) logs: Vec<Excerpt>,
    /// The last error that a client got, in a sentence.
    pub(super) client_error: Option<String>,
}

impl Clues {
    pub(super) fn new(folder: &Path, run: &RecordedRun, failure: &Failure) -> Clues {
        let end = failure.span.as_ref().map_or(run.facts.end, |span| span.end);
        let lines = node_log::of_run(folder, &run.facts);
        let begun =
            run.faults.iter().filter(|fault| fault.installed_time.is_some_and(|time| time <= end));
        let targets = begun
            .max_by_key(|fault| fault.installed_time)
            .into_iter()
            .flat_map(|fault| &fault.targets);
        let concerned: Vec<String> =
            failure.node.iter().chain(targets).map(ToString::to_string).collect();
        // Among several services, the target of the last fault says little.
        let has_services = run.info.services().is_some();
        let node = concerned.first().filter(|_| failure.node.is_some() || !has_services);
        let last = node.and_then(|node| match failure.check.name.as_str() {
            CRASH => at_crash(folder, node, failure).or_else(|| end_of_log(folder, node)),
            _ => last_lines(&lines, node, end)
                .or_else(|| failure.span.is_none().then(|| end_of_log(folder, node))?),
        });
        let further = match has_services {
            true => service_clues::unusual_lines(folder, run, &lines, end),
            false => Vec::from_iter(rare_lines(&lines, &concerned, end, last.as_ref())),
        };
        Clues {
            logs: service_clues::command_output(folder, failure)
                .into_iter()
                .chain(last)
                .chain(further)
                .collect(),
            client_error: client_error(run, node, failure),
        }
    }
}

/// The line that the crash quotes, with the stack before or after it.
fn at_crash(folder: &Path, node: &str, crash: &Failure) -> Option<Excerpt> {
    let mut lines = node_logs::excerpt(folder, crash)?;
    let quoted =
        lines.iter().position(|line| node_logs::quotes(crash.sentence(), line)).unwrap_or(0);
    let traceback = lines[..quoted].iter().rposition(|line| line.starts_with("Traceback"));
    let is_in_stack = quoted > 0 && lines[quoted - 1].starts_with(char::is_whitespace);
    let first =
        traceback.unwrap_or(if is_in_stack { 0 } else { quoted.saturating_sub(BEFORE_CRASH) });
    lines.drain(..first);
    Some(Excerpt {
        heading: format!("The log of {node} at its failure"),
        lines,
        marked: Some(quoted - first),
    })
}

fn end_of_log(folder: &Path, node: &str) -> Option<Excerpt> {
    let tail = node_logs::tail(&folder.join("nodes").join(node).join("log"), 2 * LAST_MAX);
    let lines: Vec<String> =
        tail.lines().map(|line| words::shorten(&log_text(line), LINE_MAX)).collect();
    let marked = Some(lines.len().checked_sub(1)?);
    Some(Excerpt { heading: format!("The last lines of {node}"), lines, marked })
}

/// The last lines up to a time. One that is repeated stands once, so that it hides no other.
fn last_lines(lines: &[LogLine], node: &str, end: u64) -> Option<Excerpt> {
    let own = || lines.iter().filter(|line| line.node == node && line.time <= end);
    let mut seen = BTreeSet::new();
    let mut last: Vec<&LogLine> =
        own().rev().filter(|line| seen.insert(pattern(&line.text))).take(LAST_MAX).collect();
    last.reverse();
    let shown = |line: &&LogLine| {
        let like = pattern(&line.text);
        let times = own().filter(|other| pattern(&other.text) == like).count();
        let again = (times > 1).then(|| format!("  [{times} such lines]"));
        format!("{}  {}{}", words::moment(line.time), line.text, again.unwrap_or_default())
    };
    (!last.is_empty()).then(|| Excerpt {
        heading: format!("The last lines of {node}"),
        lines: last.iter().map(shown).collect(),
        marked: last.iter().rposition(|line| line.level == Level::Error),
    })
}

/// Warnings and errors come first, and of those the latest. Without a node concerned, all are.
fn rare_lines(
    lines: &[LogLine],
    concerned: &[String],
    end: u64,
    shown: Option<&Excerpt>,
) -> Option<Excerpt> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    lines.iter().for_each(|line| *counts.entry(pattern(&line.text)).or_default() += 1);
    let is_shown = |line: &LogLine| {
        shown.iter().flat_map(|shown| &shown.lines).any(|other| other.contains(line.text.trim()))
    };
    let is_rare = |line: &&LogLine| {
        (concerned.is_empty() || concerned.contains(&line.node) || line.level > Level::Info)
            && line.time <= end
            && counts[&pattern(&line.text)] <= RARE_TIMES
            && !is_shown(line)
    };
    let mut rare: Vec<&LogLine> = lines.iter().filter(is_rare).collect();
    rare.sort_by_key(|line| {
        Reverse((line.level, concerned.first() == Some(&line.node), line.time))
    });
    rare.truncate(RARE_MAX);
    rare.sort_by_key(|line| line.time);
    let text =
        |line: &&LogLine| format!("{}  {}  {}", words::moment(line.time), line.node, line.text);
    (!rare.is_empty()).then(|| Excerpt {
        heading: "Rare log lines before it".to_owned(),
        lines: rare.iter().map(text).collect(),
        marked: rare.iter().rposition(|line| line.level == Level::Error),
    })
}

/// A wrong answer has its errors before it, and a node that fails has them afterwards. A `cas` that is
/// refused is no error.
fn client_error(run: &RecordedRun, node: Option<&String>, failure: &Failure) -> Option<String> {
    let wrong = failure.span.as_ref().filter(|_| !failure.operations().is_empty());
    let end = wrong.map_or(u64::MAX, |span| span.end);
    let errors = || {
        run.events
            .iter()
            .rev()
            .filter(|event| event.time <= end && event.error.is_some() && event.node.is_some())
    };
    let is_refused_cas = |event: &&Event| event.f == "cas" && event.kind == EventKind::Fail;
    let mut errors = errors().filter(|event| !is_refused_cas(event));
    let event = errors.find(|event| node.is_none_or(|node| event.node.as_deref() == Some(node)))?;
    let error = words::shorten(event.error.as_deref()?, LINE_MAX);
    Some(format!(
        "{} on {} at {}: {error}",
        event.f,
        event.node.as_deref()?,
        words::moment(event.time)
    ))
}
