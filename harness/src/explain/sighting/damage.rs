//! Tells lost data from stale reads, whichever check has noticed them. Pure.
//!
//! A history alone often allows both. So the faults decide: an old value that is read after a restart
//! has ended was lost, unless a later read has the newer one. So was one that another node has too after
//! any fault. A value that is read while nodes are apart counts as stale.

use std::collections::BTreeMap;

use record::FaultRecord;
use workloads::checker::{Counterexample, CounterexampleOperation};
use workloads::history::{Event, EventKind, Value};

use super::Sighting;
use crate::scenario::{Damage, FaultClass};

/// Anomalies that prove a loss.
const LOSSES: [&str; 5] = ["counter-too-low", "lost", "lost-element", "lost-row", "lost-write"];
/// Anomalies in which a client got an older state than it should have.
const OLD_STATES: [&str; 8] = [
    "G-single-realtime",
    "monotonic-reads",
    "monotonic-writes",
    "read-went-back",
    "read-your-writes",
    "stale",
    "unbounded-staleness",
    "writes-follow-reads",
];

/// An operation that succeeded.
struct Done<'a> {
    invoke_index: u64,
    began: u64,
    end: &'a Event,
}

/// The damage of a violation, if it is of these kinds. The events are those of its workload.
pub(super) fn of(sighting: &Sighting, events: &[Event], faults: &[FaultRecord]) -> Option<Damage> {
    let has = |names: &[&str]| names.iter().any(|name| sighting.symptom.anomalies.contains(*name));
    if has(&LOSSES) {
        return Some(Damage::Lost);
    }
    let is_old = has(&OLD_STATES) || OLD_STATES.contains(&sighting.check.name.as_str());
    if !is_old && !sighting.symptom.anomalies.is_empty() {
        return None;
    }
    let of_anomalies = sighting.check.anomalies.iter().map(|anomaly| {
        let wrong = anomaly.wrong.last().and_then(|position| anomaly.operations.get(*position));
        (&anomaly.operations, wrong.or(anomaly.operations.last()))
    });
    let done = succeeded(events);
    let of_anomalies = of_anomalies
        .filter_map(|(operations, wrong)| of_operation(wrong?, operations, &done, events, faults));
    let examples = sighting.check.counterexamples.iter();
    let of_examples = examples.filter_map(|example| of_example(example, &done, events, faults));
    of_anomalies.chain(of_examples).max().or(is_old.then_some(Damage::Stale))
}

/// Puts a counterexample with a loss first. Another one may show a milder defect.
pub(super) fn show_worst(sighting: &mut Sighting, events: &[Event], faults: &[FaultRecord]) {
    let done = succeeded(events);
    let examples = &mut sighting.check.counterexamples;
    let is_lost = |example| of_example(example, &done, events, faults) == Some(Damage::Lost);
    if let Some(position @ 1..) = examples.iter().position(is_lost) {
        examples.swap(0, position);
        sighting.locate();
    }
}

fn of_example(
    example: &Counterexample,
    done: &[Done<'_>],
    events: &[Event],
    faults: &[FaultRecord],
) -> Option<Damage> {
    let stuck = example.operations.get(example.stuck.last()?.operation)?;
    of_operation(stuck, &example.operations, done, events, faults)
}

fn succeeded(events: &[Event]) -> Vec<Done<'_>> {
    let mut open = BTreeMap::new();
    let mut done = Vec::new();
    for event in events {
        if event.kind == EventKind::Invoke {
            open.insert(event.process, event);
        } else if let Some(invoke) = open.remove(&event.process)
            && event.kind == EventKind::Ok
        {
            done.push(Done { invoke_index: invoke.index, began: invoke.time, end: event });
        }
    }
    done
}

/// The value that an operation of a register has found, and the one that it has left.
fn found_and_left(event: &Event) -> (Option<&Value>, Option<&Value>) {
    match (event.f.as_str(), event.value.as_list()) {
        ("read" | "get", _) => (Some(&event.value), Some(&event.value)),
        ("cas", Some([expected, new])) => (Some(expected), Some(new)),
        ("write" | "put", _) => (None, Some(&event.value)),
        _ => (None, None),
    }
}

/// The damage that `wrong` has met; none unless it found an earlier state.
fn of_operation(
    wrong: &CounterexampleOperation,
    operations: &[CounterexampleOperation],
    done: &[Done<'_>],
    events: &[Event],
    faults: &[FaultRecord],
) -> Option<Damage> {
    let wrong = done.iter().find(|done| done.invoke_index == wrong.invoke_index)?;
    let old = found_and_left(wrong.end).0?;
    let of_key = || done.iter().filter(|other| other.end.key == wrong.end.key);
    let earlier = || of_key().filter(|other| other.end.time < wrong.began);
    let earlier_values: Vec<&Value> =
        earlier().filter_map(|other| found_and_left(other.end).1).collect();
    if !old.is_null() && !earlier_values.contains(&old) {
        return None;
    }
    // The last of the operations that the wrong one has ignored.
    let ignored = operations.iter().filter(|other| other.invoke_index != wrong.invoke_index);
    let ignored = ignored.filter(|other| other.complete_time.is_some_and(|end| end < wrong.began));
    let since = ignored.map(|other| other.invoke_time).max()?;

    let restarts = || faults.iter().filter(|fault| FaultClass::of(&fault.kind).restarts());
    let next_restart = restarts().filter_map(|fault| fault.installed_time);
    let until = next_restart.filter(|time| *time > wrong.end.time).min().unwrap_or(u64::MAX);
    let later = || of_key().filter(|other| other.began > wrong.began && other.end.time < until);
    // With few values, a later read may have its value from a later write.
    let attempts =
        events.iter().filter(|event| event.key == wrong.end.key && event.time >= wrong.began);
    let changes = attempts.filter(|event| {
        event.kind != EventKind::Fail && !matches!(event.f.as_str(), "read" | "get")
    });
    let rewritten: Vec<&Value> = changes.filter_map(|event| found_and_left(event).1).collect();
    let is_back = later().filter_map(|other| found_and_left(other.end).0).any(|value| {
        value != old && earlier_values.contains(&value) && !rewritten.contains(&value)
    });
    let has_passed = |fault: &FaultRecord| {
        fault.healed_time.is_some_and(|time| (since..=wrong.end.time).contains(&time))
    };
    let is_confirmed = || {
        later().any(|other| {
            found_and_left(other.end).0 == Some(old) && other.end.node != wrong.end.node
        })
    };
    let has_restarted = restarts()
        .any(|fault| has_passed(fault) && fault.installed_time.is_some_and(|time| time > since));
    let has_failed_over =
        faults.iter().any(has_passed) && !rewritten.contains(&old) && is_confirmed();
    let is_cut_off = faults.iter().any(|fault| is_in_force(fault, wrong.began, wrong.end.time));
    let is_lost = !is_back && !is_cut_off && (has_restarted || has_failed_over);
    Some(if is_lost { Damage::Lost } else { Damage::Stale })
}

/// Whether a fault that keeps nodes from each other lasted during a part of this time.
fn is_in_force(fault: &FaultRecord, from: u64, to: u64) -> bool {
    FaultClass::of(&fault.kind).and_milder().any(|class| class == FaultClass::Outage)
        && fault.installed_time.is_some_and(|time| time <= to)
        && fault.healed_time.is_none_or(|time| time >= from)
}

#[cfg(test)]
mod tests {
    use record::FaultOutcome;
    use report::fixtures::{self, MS, Op};

    use super::*;
    use crate::scenario::Symptom;

    #[test]
    fn a_loss_after_a_kill_is_shown_in_place_of_an_earlier_stale_read() {
        let starts = [("write", 1_000), ("read", 2_000), ("write", 3_000), ("read", 7_000)];
        let operation =
            |(f, start)| Op { process: 0, f, start, latency: 10, outcome: EventKind::Ok };
        let mut events = fixtures::history(&starts.map(operation));
        for read in events.iter_mut().filter(|event| event.f == "read") {
            read.value = Value::Null;
        }
        let mut check = fixtures::invalid_check();
        let example = |first: usize| {
            let mut example = check.counterexamples[0].clone();
            for (shown, position) in example.operations.iter_mut().zip([first, first, first + 2]) {
                shown.invoke_index = events[position].index;
                shown.invoke_time = events[position].time;
                shown.complete_time = Some(events[position + 1].time);
            }
            example
        };
        check.counterexamples = vec![example(0), example(4)];
        let mut sighting = Sighting::new(Symptom::default(), check, "");
        let faults = [fixtures::fault("kill", FaultOutcome::Installed)];
        show_worst(&mut sighting, &events, &faults);
        assert_eq!(sighting.span, Some(3_000 * MS..7_010 * MS));
        assert_eq!(of(&sighting, &events, &faults), Some(Damage::Lost));
    }
}
