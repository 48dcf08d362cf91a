//! Selects the events that led to a violation, from the first one that concerns it. Pure.
//!
//! The selection only explains a violation. It has no influence on the verdict.

use std::ops::RangeInclusive;

use server::types::GroupId;
use workloads::checker::Counterexample;
use workloads::history::{Event, EventKind, Operation, Outcome, Process, Value, operations};

use super::report::Violation;

/// Numbers of lines that are kept from the beginning and from the end of a long story.
const FIRST_LINES: usize = 16;
const LAST_LINES: usize = 20;
/// Number of votes and log operations that are shown of a node that has crashed.
const LAST_STEPS: usize = 6;
/// The words before a log index in a violation. The id of a lease or a session is a log index too.
const INDEX_WORDS: &[&str] = &["entry", "index", "applied", "revision", "lease", "session"];

/// An event in words.
#[derive(Debug, Clone)]
pub(super) struct Note {
    /// Virtual microseconds.
    pub(super) time: u64,
    pub(super) topic: Topic,
    pub(super) text: String,
}

/// The subject of a [`Note`], which decides the stories in which it appears.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Topic {
    /// A crash, a start, a change of members, or the like.
    Cluster,
    /// A fault that lasts this many microseconds.
    Fault(u64),
    /// The election of the leader of a term.
    Leader(GroupId, u64),
    /// A vote in a term.
    Vote(GroupId, u64),
    /// An operation on the log entries with these indexes.
    Entries(GroupId, RangeInclusive<u64>),
}

/// The events that led to `violation`, one line each.
pub(super) fn tell(
    violation: &Violation,
    counterexample: Option<&Counterexample>,
    notes: &[Note],
    history: &[Event],
) -> Vec<String> {
    let text = violation.to_string();
    let mut focus = Focus {
        node: numbers_after(&["node", "nodes"], &text).first().copied(),
        term: numbers_after(&["term"], &text).into_iter().max(),
        index: numbers_after(INDEX_WORDS, &text).first().copied(),
        group: None,
    };
    let mut lines = Vec::new();
    if let Some(counterexample) = counterexample {
        lines = operation_lines(counterexample, history, notes, &mut focus);
    }
    let end = lines.iter().map(|(time, _)| *time).max().unwrap_or(u64::MAX);
    let notes = &notes[..notes.partition_point(|note| note.time <= end)];
    // Every group has the same terms and indexes. The violation is in the one that acted last.
    focus.group = focus.group.or_else(|| notes.iter().rev().find_map(|note| focus.group_of(note)));

    let first = notes.iter().find(|note| focus.group_of(note).is_some());
    let of_node = || (0..notes.len()).rev().filter(|it| focus.is_of_node(&notes[*it]));
    let last_crash = of_node().map(|it| &notes[it]).filter(|it| it.topic == Topic::Cluster).nth(1);
    let start = lines.iter().map(|(time, _)| *time).chain(first.map(|note| note.time)).min();
    let start = start.or(last_crash.map(|note| note.time)).unwrap_or(0);

    // The leader and the last change of the node say in which state the story begins.
    let before = &notes[..notes.partition_point(|note| note.time < start)];
    let is_in_focus = |group| focus.group.is_none_or(|it| it == group);
    let is_leader = |it: &Note| matches!(it.topic, Topic::Leader(group, _) if is_in_focus(group));
    let mut added = Vec::from_iter(before.iter().rposition(is_leader));
    added.extend(before.iter().rposition(|it| it.topic == Topic::Cluster && focus.is_of_node(it)));
    if matches!(violation, Violation::Crash { .. }) {
        added.extend(of_node().take(LAST_STEPS));
    }
    let is_shown = |(position, note): &(usize, &Note)| {
        added.contains(position)
            || match note.topic {
                Topic::Cluster | Topic::Leader(..) => note.time >= start,
                Topic::Fault(duration) => note.time + duration >= start,
                Topic::Vote(..) | Topic::Entries(..) => focus.group_of(note).is_some(),
            }
    };
    // The first starts of the nodes, at time 0, explain nothing.
    let shown = notes.iter().enumerate().filter(is_shown).filter(|(_, note)| note.time > 0);
    lines.extend(shown.map(|(_, note)| (note.time, note.text.clone())));
    lines.sort_by_key(|(time, _)| *time);
    // One line stands for all nodes that do the same at the same time.
    lines.dedup_by(|(time, text), (earlier, kept)| {
        match (text.split_once(' '), kept.split_once(' ')) {
            _ if time != earlier || text == kept => time == earlier,
            (Some((node, event)), Some((nodes, same))) if event == same => {
                *kept = format!("{nodes}+{node} {event}");
                true
            }
            _ => false,
        }
    });
    let line = |(time, text): (u64, String)| format!("{:>8.4} s  {text}", time as f64 / 1e6);
    let mut lines = Vec::from_iter(lines.into_iter().map(line));
    if lines.len() > FIRST_LINES + LAST_LINES + 1 {
        let middle = FIRST_LINES..lines.len() - LAST_LINES;
        let gap =
            format!("  ... {} more events; `explore --plan FILE --trace` prints all", middle.len());
        lines.splice(middle, [gap]);
    }
    lines
}

/// The things that a violation is about.
#[derive(Default)]
struct Focus {
    node: Option<u64>,
    group: Option<GroupId>,
    term: Option<u64>,
    index: Option<u64>,
}

impl Focus {
    /// The group of `note`, if the note is about the term or the index.
    fn group_of(&self, note: &Note) -> Option<GroupId> {
        let group = match &note.topic {
            Topic::Leader(group, term) | Topic::Vote(group, term) => {
                self.term.filter(|it| it == term).and(Some(*group))
            }
            Topic::Entries(group, all) => {
                self.index.filter(|it| all.contains(it)).and(Some(*group))
            }
            Topic::Cluster | Topic::Fault(_) => None,
        };
        group.filter(|group| self.group.is_none_or(|it| it == *group))
    }

    fn is_of_node(&self, note: &Note) -> bool {
        self.node.is_some_and(|node| note.text.starts_with(&format!("n{node} ")))
    }
}

/// The numbers in `text` that follow one of `words`, such as 7 in `term 7`.
fn numbers_after(words: &[&str], text: &str) -> Vec<u64> {
    let all = Vec::from_iter(text.split([' ', ',', ':', ';']));
    all.windows(2)
        .filter(|pair| words.contains(&pair[0]))
        .flat_map(|pair| pair[1].parse())
        .collect()
}

/// The invocations and completions of the counterexample, and of the writes that explain it: those
/// whose values it saw, and the last one that was acknowledged before its last operation began.
/// Turns `focus` to the log entry of that last write.
fn operation_lines(
    counterexample: &Counterexample,
    history: &[Event],
    notes: &[Note],
    focus: &mut Focus,
) -> Vec<(u64, String)> {
    let mut all = operations(history).unwrap_or_default();
    all.retain(|it| it.key == counterexample.key);
    let label = |it: &Operation| {
        counterexample.operations.iter().find(|own| own.invoke_index == it.invoke_index)
    };
    let part = |value: &Value, position: usize| {
        value.as_list().and_then(|pair| pair.get(position)).unwrap_or(value).clone()
    };
    let seen =
        |it: &Operation| if it.f == "read" { it.result.clone() } else { part(&it.invoked, 0) };
    let seen = Vec::from_iter(all.iter().filter(|it| label(it).is_some()).map(seen));
    let began = counterexample.operations.iter().map(|it| it.invoke_index).max();
    let acknowledged = all
        .iter()
        .filter(|it| it.f != "read" && it.outcome == Outcome::Ok && it.complete_index < began)
        .max_by_key(|it| it.complete_index);
    let entry = acknowledged.and_then(|write| {
        let (end, client) = (write.complete_time? / 1_000, format!(" to p{}", write.process));
        let since = notes.iter().rev().take_while(|it| it.time >= write.invoke_time / 1_000);
        since.filter(|it| it.time <= end).find(|it| it.text.ends_with(&client))
    });
    *focus = match entry.map(|note| &note.topic) {
        Some(Topic::Entries(group, indexes)) => {
            Focus { group: Some(*group), index: Some(*indexes.start()), ..Focus::default() }
        }
        _ => Focus::default(),
    };
    let is_shown = |it: &&Operation| {
        label(it).is_some()
            || Some(it.invoke_index) == acknowledged.map(|write| write.invoke_index)
            || it.f != "read" && seen.contains(&part(&it.invoked, 1))
    };
    let events = all.iter().filter(is_shown).flat_map(|it| {
        let label = label(it).map(|own| format!(" [{}]", own.label)).unwrap_or_default();
        let events = [Some(it.invoke_index), it.complete_index].into_iter().flatten();
        events.map(move |index| {
            let event = &history[index as usize];
            (event.time / 1_000, format!("{}{label}", DisplayEvent(event)))
        })
    });
    events.collect()
}

/// Formats an event of the history, such as `p3 Info write 17, key 0, at n2: no answer in time`.
pub(super) struct DisplayEvent<'a>(pub(super) &'a Event);

impl std::fmt::Display for DisplayEvent<'_> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Event { process, kind, f, key, value, node, error, .. } = self.0;
        let (key, node) =
            (key.as_ref().unwrap_or(&Value::Null), node.as_deref().unwrap_or_default());
        if let Process::Client(process) = process {
            write!(out, "p{process} ")?;
        }
        write!(out, "{kind:?} {f}")?;
        if *value != Value::Null || *kind == EventKind::Ok {
            write!(out, " {value}")?;
        }
        write!(out, ", key {key}, at {node}")?;
        error.iter().try_for_each(|error| write!(out, ": {error}"))
    }
}
