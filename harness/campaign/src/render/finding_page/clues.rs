//! Collects the context of a failure for its bug report: log lines of the nodes, the last client
//! error, and the changes of leader.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use logs::pattern::strip_numbers;
use nemesis::faults::PAUSE;
use record::{NodeId, refusal};
use report::log_text::log_text;
use report::node_log::{self, Level, LineKind, LogLine};
use report::recorded_run::RecordedRun;
use report::words;
use runner::failure::{Kind, Stack};
use runner::node_journal::{self, Change, NodeEvent};
use runner::run::logs::node_logs;
use runner::run::story::Story;
use workloads::history::{Event, EventKind};

use super::service_clues;
use crate::outcome::UsualLines;

/// Maximum number of distinct lines to show from the end of a node's log.
const LAST_MAX: usize = 6;
/// Maximum number of lines in an excerpt of rare log lines.
const RARE_MAX: usize = 5;
/// A line without a warning is not rare if the nodes have logged it more often than this.
const RARE_TIMES_MAX: u64 = 5;
/// Maximum number of leader changes to list.
const CHANGES_MAX: usize = 8;
/// Number of log lines to show before a crash message, unless a stack trace begins earlier.
const BEFORE_CRASH: usize = 3;
/// Maximum number of characters to show of a log line or an error.
const LINE_MAX: usize = 240;

/// A few lines of a log, with a heading, for a bug report.
pub(super) struct Excerpt {
    pub(super) heading: String,
    pub(super) lines: Vec<String>,
    /// The position in `lines` of the line to highlight.
    pub(super) marked: Option<usize>,
}

/// What the nodes and the clients reported around a failure.
pub(super) struct FailureContext {
    /// The output of a failed test command, the log of the affected node, and unusual log lines.
    pub(super) logs: Vec<Excerpt>,
    /// The last error that a client got, with its operation, node and time.
    pub(super) client_error: Option<String>,
    /// The last leader changes before the failure, one line each.
    pub(super) leaders: Vec<String>,
}

impl FailureContext {
    /// `run` is the story's run with its history, and `stack` that of the thread which crashed or spun.
    pub(super) fn new(
        story: &Story<'_>,
        run: &RecordedRun,
        stack: Option<&Stack>,
        usual: &UsualLines,
    ) -> FailureContext {
        let (folder, failure) = (story.run.folder(), story.failure);
        let end = if story.moment == u64::MAX { run.facts.end } else { story.moment };
        let kinds = node_log::kinds(folder, &run.facts, end);
        let targets = story.faults.last().into_iter().flat_map(|fault| &fault.targets);
        let concerned: Vec<String> =
            failure.node.iter().chain(targets).map(ToString::to_string).collect();
        // A node that restarts prints its configuration again, and those lines would look rare.
        let first_start =
            (1..=run.info.nodes).flat_map(|node| node_log::texts_until(folder, NodeId(node), 0));
        let first_start = BTreeSet::from_iter(first_start.map(|text| strip_numbers(&text)));
        let mut unusual = kinds.clone();
        unusual.retain(|kind| !first_start.contains(&strip_numbers(&kind.first.text)));
        // Among several services, the target of the last fault says little.
        let has_services = run.info.services_text().is_some();
        let node = concerned.first().filter(|_| failure.node.is_some() || !has_services);
        let last = node.and_then(|node| {
            (at_failure(story).or_else(|| last_lines(&kinds, node)))
                .or_else(|| (story.moment == u64::MAX).then(|| end_of_log(folder, node))?)
        });
        let further = match has_services {
            true => service_clues::unusual_lines(story, &node_log::of_run(folder, &run.facts), end),
            false => unusual_lines(&unusual, &concerned, usual, last.as_ref()),
        };
        let stack = stack.filter(|stack| !stack.lines.is_empty());
        let heading = "The stack of the thread".to_owned();
        let stack = stack.map(|it| Excerpt { heading, lines: it.lines.clone(), marked: None });
        FailureContext {
            logs: service_clues::command_output(folder, failure)
                .into_iter()
                .chain(stack)
                .chain(last)
                .chain(further)
                .collect(),
            client_error: client_error(run, story),
            leaders: leaders(run, end),
        }
    }
}

/// The excerpt of a node's log around the line that reports its failure, including the stack trace.
fn at_failure(story: &Story<'_>) -> Option<Excerpt> {
    let (node, offset) = (story.failure.node?, story.failure.logged_line()?.offset);
    let events = node_journal::of_node(story.run.journal(), node);
    let starts = events.filter(|it| matches!(it.change, Change::Started)).map(|it| it.log_length);
    let process = starts.clone().filter(|it| *it <= offset).max().unwrap_or(0)
        ..starts.filter(|it| *it > offset).min().unwrap_or(u64::MAX);
    let log = node_logs::path(story.run.folder(), node);
    let (mut lines, quoted) = node_logs::excerpt(&log, process, offset)?;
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

/// The last lines that `node` logged before the failure. A repeated line is shown once with its
/// count, so that it does not crowd out the others.
fn last_lines(kinds: &[LineKind], node: &str) -> Option<Excerpt> {
    let own = Vec::from_iter(kinds.iter().filter(|kind| kind.last.node == node));
    let last = own.rchunks(LAST_MAX).next()?;
    let shown = |kind: &&LineKind| {
        format!(
            "{}  {}{}",
            words::format_time(kind.last.time),
            kind.last.text,
            repeats(kind.times, "")
        )
    };
    Some(Excerpt {
        heading: format!("The last lines of {node}"),
        lines: last.iter().map(shown).collect(),
        marked: last.iter().rposition(|kind| kind.last.level == Level::Error),
    })
}

fn repeats(times: u64, place: &str) -> String {
    if times > 1 { format!("  [{times} such lines{place}]") } else { String::new() }
}

/// Up to two excerpts: the log lines that no valid run had, and the rarest other lines that are not
/// already `shown`. Severe lines are preferred.
fn unusual_lines(
    kinds: &[LineKind],
    concerned: &[String],
    usual: &UsualLines,
    shown: Option<&Excerpt>,
) -> Vec<Excerpt> {
    let mut joined: BTreeMap<String, (&LogLine, u64)> = BTreeMap::new();
    for kind in kinds {
        let (first, times) =
            joined.entry(strip_numbers(&kind.first.text)).or_insert((&kind.first, 0));
        *first = std::cmp::min_by_key(*first, &kind.first, |line| line.time);
        *times += kind.times;
    }
    let mut all = Vec::from_iter(joined.into_values());
    all.sort_by_cached_key(|(line, times)| {
        let is_elsewhere = !concerned.contains(&line.node);
        (Reverse(line.level), usual.runs_with(&line.text), *times, is_elsewhere, Reverse(line.time))
    });
    let (new, mut rare): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|(line, _)| usual.runs_with(&line.text) == Some(0));
    rare.retain(|(line, times)| line.level > Level::Info || *times <= RARE_TIMES_MAX);
    rare.retain(|(line, _)| {
        !shown.iter().flat_map(|shown| &shown.lines).any(|other| other.contains(line.text.trim()))
    });
    let excerpt = |(heading, mut lines): (String, Vec<(&LogLine, u64)>)| {
        lines.truncate(RARE_MAX);
        lines.sort_by_key(|(line, _)| line.time);
        let text = |(line, times): &(&LogLine, u64)| {
            format!(
                "{}  {}  {}{}",
                words::format_time(line.time),
                line.node,
                line.text,
                repeats(*times, " on all nodes together")
            )
        };
        (!lines.is_empty()).then(|| Excerpt {
            heading,
            lines: lines.iter().map(text).collect(),
            marked: lines.iter().rposition(|(line, _)| line.level == Level::Error),
        })
    };
    let lacked =
        format!("Log lines that {} did not have", words::format_count(usual.runs, "valid run"));
    [(lacked, new), ("Warnings and rare log lines before the failure".to_owned(), rare)]
        .into_iter()
        .filter_map(excerpt)
        .collect()
}

/// Lists the last changes, up to the time `end`, in which nodes claimed to be leader. Empty for a
/// system without a single leader.
fn leaders(run: &RecordedRun, end: u64) -> Vec<String> {
    let samples = run.facts.roles.iter().filter(|sample| sample.time <= end);
    let mut changes = Vec::from_iter(samples.map(|sample| {
        let leading = sample.nodes.iter().filter(|(_, role)| role.is_leader());
        let leading = Vec::from_iter(leading.map(|(node, _)| node));
        // A sample has the time of its request, which a paused node answers only after its pause.
        let pauses = run.faults.iter().filter(|fault| {
            fault.kind == PAUSE.name && leading.iter().any(|node| fault.targets.contains(node))
        });
        let pause = pauses.filter_map(|it| it.until_healed()).find(|it| it.contains(&sample.time));
        let names = Vec::from_iter(leading.iter().map(ToString::to_string));
        (pause.map_or(sample.time, |it| it.end), names)
    }));
    changes.dedup_by(|later, earlier| later.1 == earlier.1);
    if changes.first().is_none_or(|(_, nodes)| nodes.len() != 1 || run.info.nodes == 1) {
        return Vec::new();
    }
    let line = |(time, nodes): &(u64, Vec<String>)| {
        let nodes = if nodes.is_empty() { "none".to_owned() } else { words::join_with_and(nodes) };
        format!("from {}: {nodes}", words::format_time(*time))
    };
    let (earlier, last) = changes.split_at(changes.len().saturating_sub(CHANGES_MAX));
    let earlier = (!earlier.is_empty())
        .then(|| format!("after {}", words::format_count(earlier.len() as u64, "earlier change")));
    earlier.into_iter().chain(last.iter().map(line)).collect()
}

/// Describes the last error of any client up to the failure. A crash causes
/// its errors afterwards, so those count until its node starts again or the next fault begins. A correct "no",
/// such as that of a `cas`, is not an error.
fn client_error(run: &RecordedRun, story: &Story<'_>) -> Option<String> {
    let end = match story.failure.kind {
        Kind::Crash(_) => {
            let is_restart = |it: &&NodeEvent| {
                Some(it.node) == story.failure.node && matches!(it.change, Change::Started)
            };
            let restarts = story.run.journal().iter().filter(is_restart).filter_map(|it| it.time);
            let faults = story.later_faults.iter().filter_map(|fault| fault.install_began());
            restarts.chain(faults).filter(|time| *time > story.moment).min().unwrap_or(u64::MAX)
        }
        _ => story.moment,
    };
    let errors = || {
        run.events
            .iter()
            .rev()
            .filter(|event| event.time <= end && event.error.is_some() && event.node.is_some())
    };
    let is_refusal = |event: &&Event| {
        event.kind == EventKind::Fail && event.error.as_deref().is_some_and(refusal::is_correct)
    };
    let mut errors = errors().filter(|event| !is_refusal(event));
    let event = errors.next()?;
    let error = words::shorten(event.error.as_deref()?, LINE_MAX);
    Some(format!(
        "{} on {} at {}: {error}",
        event.f,
        event.node.as_deref()?,
        words::format_time(event.time)
    ))
}
