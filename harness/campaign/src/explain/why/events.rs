//! Describes the events of a run around the moment at which its violation became certain.

use report::node_log::LogLine;
use report::recorded_run::RecordedRun;
use report::results::Results;
use report::words::{self, format_time};
use workloads::checker::Verdict;

use super::bisect::{Bounds, PRECISION};

/// Maximum time by which a decision may precede its record, in nanoseconds.
const SLACK: u64 = 5_000_000;
/// Log lines are shown from this long before and after the moment, in nanoseconds. Below: their maximum number.
const LOGS_AROUND: u64 = 100_000_000;
const LOGS_MAX: usize = 8;

/// The source of an event. Of simultaneous events, the first kind is the most likely cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Fault,
    Counterexample,
    Log,
}

struct Event {
    time: u64,
    source: Source,
    text: String,
}

/// Returns a sentence that says when the violation became certain, and the events around that moment.
pub(super) fn explain(
    run: &RecordedRun,
    results: &Results,
    logs: &[LogLine],
    Bounds { avoidable, certain }: Bounds,
    futures: u32,
) -> String {
    let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let mut text: String =
        invalid.map(|check| format!("{}: {}\n", check.name, check.summary)).collect();
    if text.is_empty() {
        text = format!("{}\n", results.recovery.summary);
    }
    let tried = format!("{futures} of {futures} fault-free branches were invalid");
    let Some(avoidable) = avoidable else {
        return text + &format!("\nThe violation needs no fault: from the start, {tried}.\n");
    };
    let until = format!("\nUntil {} the violation could be avoided", format_time(avoidable));
    let Some(certain) = certain else {
        return text + &format!("{until}.\nIt is unknown when it became certain.\n");
    };
    let mut events = faults(run, avoidable, certain + SLACK);
    events.extend(counterexample(results));
    events.extend(log_lines(logs, certain));
    let is_between = |time: u64| (avoidable..=certain + SLACK).contains(&time);
    events.sort_by_key(|event| event.time);
    let cause =
        events.iter().filter(|event| is_between(event.time)).min_by_key(|event| event.source);
    let next = if certain - avoidable > PRECISION {
        "the search ended too early to find the cause".to_owned()
    } else {
        let cause = cause.map_or_else(|| without_event(run, certain), |event| event.text.clone());
        format!("then {cause}")
    };
    text += &format!("{until}; {next}.\nAt {}, {tried}.\n\n", format_time(certain));
    for event in &events {
        let mark = if is_between(event.time) { '>' } else { ' ' };
        text += &format!("{mark} {:>9}  {}\n", format_time(event.time), event.text);
    }
    text
}

/// Describes a moment at which the run recorded no event, such as the expiry of a timeout.
fn without_event(run: &RecordedRun, time: u64) -> String {
    let in_force = run.faults.iter().filter(|fault| fault.healed_time.is_none_or(|end| end > time));
    let lasted = in_force.filter_map(|fault| {
        let lasted = words::duration(time.checked_sub(fault.installed_time?)?);
        Some(format!("`{}` had lasted {lasted}", fault.description))
    });
    match lasted.collect::<Vec<_>>().as_slice() {
        [] => "the nodes changed their state without logging it".to_owned(),
        faults => format!("{}, and the fault was healed too late", words::join_with_and(faults)),
    }
}

/// The starts and ends of the faults between two times, and of the last fault before `from`.
fn faults(run: &RecordedRun, from: u64, to: u64) -> Vec<Event> {
    let ends = run.faults.iter().filter_map(|fault| fault.healed_time);
    let since = ends.filter(|&end| end <= from).max().unwrap_or(from);
    let mut events = Vec::new();
    for fault in run.faults.iter().filter(|fault| fault.installed_time.is_some()) {
        if fault.planned_time > to || fault.healed_time.is_some_and(|end| end < since) {
            continue;
        }
        let mut add = |time, text| events.push(Event { time, source: Source::Fault, text });
        let evidence =
            fault.evidence["summary"].as_str().and_then(|summary| summary.split("; ").next());
        let evidence = words::shorten(evidence.unwrap_or_default(), 160);
        // A fault begins between its planned time and the time at which all of it is in force.
        let start = from.max(fault.planned_time).min(fault.installed_time.unwrap_or(to));
        add(start, format!("the fault `{}` began ({evidence})", fault.description));
        if let Some(end) = fault.healed_time {
            add(end, format!("the fault `{}` was healed", fault.description));
        }
    }
    events
}

/// The operations that show the violation.
fn counterexample(results: &Results) -> Vec<Event> {
    let mut events = Vec::new();
    for operation in results.earliest_counterexample() {
        let mut add =
            |time, text| events.push(Event { time, source: Source::Counterexample, text });
        let node = operation.node.as_deref().unwrap_or("a node");
        add(operation.invoke_time, format!("a client sent `{}` to {node}", operation.text));
        if let Some(end) = operation.complete_time {
            add(end, format!("{node} answered `{}`", operation.text));
        }
    }
    events
}

/// The log lines that are closest to a time.
fn log_lines(logs: &[LogLine], time: u64) -> impl Iterator<Item = Event> {
    let mut near: Vec<_> =
        logs.iter().filter(|line| line.time.abs_diff(time) <= LOGS_AROUND).collect();
    near.sort_by_key(|line| line.time.abs_diff(time));
    near.into_iter().take(LOGS_MAX).map(|line| Event {
        time: line.time,
        source: Source::Log,
        text: format!("{} logged `{}`", line.node, words::shorten(&line.text, 120)),
    })
}
