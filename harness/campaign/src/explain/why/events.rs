//! Describes the events of a run around the moment at which its violation became certain.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use report::node_log::LogLine;
use report::recorded_run::RecordedRun;
use report::results::Results;
use report::words::{self, format_time};
use workloads::checker::Verdict;

use super::bisect::Bounds;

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

/// What the branches of a run have shown.
pub(super) struct Conclusion {
    pub(super) bounds: Bounds,
    /// Number of branches from the moment `certain` of the bounds.
    pub(super) branches: u32,
    /// Whether further branches have confirmed that the bounds enclose one deciding moment.
    pub(super) is_moment: bool,
}

/// Returns a sentence that says when the violation became certain, and the events around that moment.
pub(super) fn explain(
    run: &RecordedRun,
    results: &Results,
    logs: &[LogLine],
    Conclusion { bounds: Bounds { avoidable, certain }, branches, is_moment }: Conclusion,
) -> String {
    let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let mut text: String = invalid
        .map(|check| format!("{}: {}\n", check.name, check.with_workload(&check.summary)))
        .collect();
    if text.is_empty() {
        text = format!("{}\n", results.recovery.summary);
    }
    let tried = format!("{branches} of {branches} fault-free branches were invalid");
    let Some(avoidable) = avoidable else {
        return text + &format!("\nThe violation needs no fault: from the start, {tried}.\n");
    };
    let until = format!("\nUntil {} the violation could be avoided", format_time(avoidable));
    let Some(certain) = certain else {
        return text + &format!("{until}.\nIt is unknown when it became certain.\n");
    };
    let mut events = faults(run, avoidable, certain + SLACK);
    events.extend(counterexample(results));
    events.extend(log_lines(logs, avoidable..=certain, is_moment));
    let is_between = |time: u64| (avoidable..=certain + SLACK).contains(&time);
    events.sort_by_key(|event| event.time);
    let cause =
        events.iter().filter(|event| is_between(event.time)).min_by_key(|event| event.source);
    text += &if is_moment {
        let cause =
            cause.map_or_else(|| without_event(run, certain), |it| format!("then {}", it.text));
        format!(
            "{until}; {cause}.
At {}, {tried}.

",
            format_time(certain)
        )
    } else {
        format!(
            "{until}, and by {} it had happened.
The branches single out no moment in this interval, \
             so any of these events may be the cause:

",
            format_time(certain)
        )
    };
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
        let lasted = words::duration(time.checked_sub(fault.in_force()?.start)?);
        Some(format!("`{}` had lasted {lasted}", fault.description))
    });
    match lasted.collect::<Vec<_>>().as_slice() {
        [] => "the run has recorded no event at that moment".to_owned(),
        faults => {
            format!("then {}, and the fault was healed too late", words::join_with_and(faults))
        }
    }
}

/// The starts and ends of the faults between two times, and of the last fault before `from`.
fn faults(run: &RecordedRun, from: u64, to: u64) -> Vec<Event> {
    let ends = run.faults.iter().filter_map(|fault| fault.healed_time);
    let since = ends.filter(|&end| end <= from).max().unwrap_or(from);
    let mut events = Vec::new();
    for fault in run.faults.iter().filter(|fault| fault.was_injected()) {
        if fault.planned_time > to || fault.healed_time.is_some_and(|end| end < since) {
            continue;
        }
        let mut add = |time, text| events.push(Event { time, source: Source::Fault, text });
        let evidence = fault.evidence_summary().and_then(|summary| summary.split("; ").next());
        let evidence = words::shorten(evidence.unwrap_or_default(), 160);
        // A fault begins between its planned time and the time at which all of it is in force.
        let start =
            from.max(fault.planned_time).min(fault.in_force().map_or(to, |span| span.start));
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

/// The log lines that are closest to a moment, or the most severe and latest lines of a longer interval.
fn log_lines(
    logs: &[LogLine],
    times: RangeInclusive<u64>,
    is_moment: bool,
) -> impl Iterator<Item = Event> {
    let around = times.start().saturating_sub(LOGS_AROUND)..=times.end() + LOGS_AROUND;
    let mut near = Vec::from_iter(logs.iter().filter(|line| around.contains(&line.time)));
    near.sort_by_key(|line| {
        (Reverse((!is_moment).then_some(line.level)), line.time.abs_diff(*times.end()))
    });
    near.into_iter().take(LOGS_MAX).map(|line| Event {
        time: line.time,
        source: Source::Log,
        text: format!("{} logged `{}`", line.node, words::shorten(&line.text, 120)),
    })
}
