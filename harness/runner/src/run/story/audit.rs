//! For tests: compares the sentences of a story with the records of its run, as a sceptical reader would. It
//! works on the finished text, and uses nothing that [`Story`] has worked out.

use std::collections::BTreeSet;

use record::{FaultRecord, NodeId};
use report::words::format_time;
use workloads::history::{EventKind, Process};

use super::Story;
use crate::failure::{Failure, title};
use crate::node_journal::{self, Change};
use crate::run::recorded::Run;

/// The false statements in the stories of all failures of `run`.
pub fn of_run(run: &Run) -> Vec<String> {
    let Ok(recorded) = run.recorded() else { return Vec::new() };
    let of_failure = |failure: &Failure| {
        let story = Story::new(run, failure);
        let narrative = story.narrative(recorded);
        let is_whole = !narrative.notes.iter().any(|note| note.starts_with("The list leaves out"));
        let mut found = of_title(run, failure, &story.title());
        found.extend(of_steps(run, failure, &narrative.list, is_whole));
        found
    };
    run.failures().iter().flat_map(of_failure).collect()
}

/// The latest time at which `failure` can have happened. An example may end before a write turns out to be missing.
fn latest(failure: &Failure) -> u64 {
    let is_open = failure.signature.is_missing_write() && failure.wrong_operation().is_none();
    if is_open { u64::MAX } else { failure.span.end() }
}

fn nodes_in(text: &str) -> BTreeSet<NodeId> {
    text.split([' ', ',', '.']).filter_map(|word| word.to_owned().try_into().ok()).collect()
}

pub(super) fn of_title(run: &Run, failure: &Failure, title: &str) -> Vec<String> {
    let mut found = Vec::new();
    let injected = Vec::from_iter(run.faults.iter().filter(|fault| fault.was_injected()));
    let is_early = |fault: &&&FaultRecord| fault.had_begun_by(latest(failure));
    for noun in BTreeSet::from_iter(injected.iter().map(|fault| title::noun(&fault.kind))) {
        let mut own =
            injected.iter().filter(|fault| title::noun(&fault.kind) == noun).filter(is_early);
        if title.contains(&format!(" {noun}")) && own.clone().next().is_none() {
            found.push(format!("`{title}` names {noun} that began after the failure"));
        }
        let overlaps =
            |it: &&FaultRecord| it.healed_time.is_none_or(|end| end > failure.span.start());
        if title.contains(&format!(" during {noun}"))
            && !(failure.span.exact().is_some() && own.any(overlaps))
        {
            found.push(format!("`{title}`: {noun} does not overlap the failure"));
        }
    }
    if title.contains(" without faults") && !injected.is_empty() {
        found.push(format!("`{title}`: the run had faults"));
    }
    let crashed = title.split_once(": crash of ").map(|(_, nodes)| nodes_in(nodes));
    for node in crashed.into_iter().flatten().filter(|_| !run.journal().is_empty()) {
        let mut events = node_journal::of_node(run.journal(), node);
        if !events.any(|it| matches!(it.change, Change::Exited(_) | Change::ChildDied { .. })) {
            found.push(format!("`{title}`: no process of {node} has ended"));
        }
    }
    found
}

/// `is_whole` says that the list claims to leave out no earlier event.
pub(super) fn of_steps(
    run: &Run,
    failure: &Failure,
    steps: &[String],
    is_whole: bool,
) -> Vec<String> {
    let history = run.recorded().map_or(&[][..], |recorded| &recorded.events);
    let journal = || run.journal().iter().filter_map(|it| Some((it.node, it.time?, &it.change)));
    let mut found = Vec::new();
    let mut told_starts = BTreeSet::new();
    for step in steps.iter().skip(1) {
        let (at, text) = step.trim_prefix("At ").split_once(", ").unwrap_or_default();
        let is_at = |time: u64| format_time(time) == at;
        let is_recorded = if text.starts_with("client ") {
            history.iter().any(|it| {
                let is_sender = matches!(it.process, Process::Client(n) if text.starts_with(&format!("client {n} ")));
                it.kind == EventKind::Invoke && is_at(it.time) && is_sender
            })
        } else if text.starts_with("inject ") {
            run.faults.iter().any(|it| {
                text.starts_with(&format!("inject `{}`", it.description))
                    && it.had_begun_by(latest(failure))
                    && it
                        .in_force()
                        .map(|span| span.start)
                        .into_iter()
                        .chain(it.install_began())
                        .any(is_at)
            })
        } else if text.starts_with("end the ") {
            let is_told = |it: &&FaultRecord| text.starts_with(&format!("end the `{}`", it.kind));
            run.faults.iter().filter(is_told).any(|it| it.healed_time.is_some_and(is_at))
        } else {
            let is_start = text.ends_with(" again.");
            let nodes = nodes_in(text);
            told_starts
                .extend(nodes.iter().filter(|_| is_start).map(|node| (*node, at.to_owned())));
            !nodes.is_empty()
                && nodes.iter().all(|node| {
                    journal().any(|(of, time, change)| {
                        of == *node && is_at(time) && matches!(change, Change::Started) == is_start
                    })
                })
        };
        if !is_recorded {
            found.push(format!("the run has no event for `{step}`"));
        }
    }
    let certain = failure.span.start();
    for (node, time, _) in
        journal().filter(|(_, time, it)| matches!(it, Change::Started) && *time < certain)
    {
        if is_whole && !told_starts.contains(&(node, format_time(time))) {
            found.push(format!("the steps omit the start of {node} at {}", format_time(time)));
        }
    }
    found
}
