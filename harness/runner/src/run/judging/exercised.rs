//! The part of the check `exercised` that depends on the times of faults. Pure.
//!
//! Operations go on after the last heal, until the system has recovered. Their successes do not show
//! that the faults met a system at work.

use nemesis::record::FaultRecord;
use report::numbers::FaultWindow;
use report::operations::{TimedOperation, pair_events};
use report::results::RunFacts;
use report::{measure, words};
use workloads::checker::{Check, Verdict, commonest_error};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind};
use workloads::workload::Workload;

const NAME: &str = report::checklist::EXERCISED;
/// Without a fault, at least one in this many operations must succeed. A contended lock, or a system in which only the
/// leader serves, rightly refuses most.
const OPERATIONS_PER_SUCCESS_MAX: usize = 50;
/// Minimum number of attempted changes for a conclusion. Fewer may all fail by chance.
const CHANGES_MIN: usize = 20;
/// Longest error in a sentence, in characters.
const ERROR_MAX: usize = 200;

/// Makes a valid check `exercised` unknown if its successes came too late, or were too rare.
pub(crate) fn downgrade_if_underexercised(
    checks: &mut [Check],
    workload: &Workload,
    effects: &Effects,
    events: &[Event],
    faults: &[FaultRecord],
    facts: &RunFacts,
) {
    let is_valid = |check: &&mut Check| check.name == NAME && check.verdict == Verdict::Valid;
    let Some(check) = checks.iter_mut().find(is_valid) else { return };
    let Some(last_heal) = facts.final_heal else { return };
    let windows = measure::fault_windows(faults, last_heal);
    if let Some(reason) = gap(workload.required, effects, &pair_events(events), &windows, last_heal)
    {
        let summary = "the run tested too little".to_owned();
        *check = Check { reason: Some(reason), ..Check::new(NAME, Verdict::Unknown, summary) };
    }
}

/// An unknown check for a workload of a combined run that met none of its faults. The other workloads
/// are no evidence for it.
pub(crate) fn beside_others(
    events: &[Event],
    faults: &[FaultRecord],
    facts: &RunFacts,
) -> Option<Check> {
    let mut windows = measure::fault_windows(faults, facts.end);
    windows.retain(|window| window.outcome == nemesis::record::FaultOutcome::Installed);
    let operations = pair_events(events);
    // A crash also tests the writes before it.
    let has_met = |window: &FaultWindow| {
        let forgets = nemesis::fault::fault_kind(&window.kind).is_ok_and(|kind| kind.forgets);
        operations.iter().any(|operation| {
            operation.overlaps(window)
                || forgets && is_ok(&operation) && operation.invocation.time < window.start
        })
    };
    let summary = "no operation ran while a fault was active".to_owned();
    (!windows.is_empty() && !windows.iter().any(has_met))
        .then(|| Check::new(report::checklist::EXERCISED_UNDER_FAULT, Verdict::Unknown, summary))
}

fn gap(
    required: &[&str],
    effects: &Effects,
    operations: &[TimedOperation<'_>],
    windows: &[FaultWindow],
    last_heal: u64,
) -> Option<String> {
    let before = |time: u64| {
        operations.iter().filter(move |operation| operation.end().is_some_and(|end| end <= time))
    };
    let is_quiet =
        |operation: &&TimedOperation<'_>| !windows.iter().any(|window| operation.overlaps(window));
    let is_change = |operation: &&TimedOperation<'_>| {
        !effects.only_reads(&operation.invocation.f, &operation.invocation.value)
    };
    let has_read =
        |operation: &&TimedOperation<'_>| !is_change(operation) || has_read_step(operation);

    for f in required {
        let changes: Vec<_> = before(last_heal)
            .filter(|change| is_change(change) && change.invocation.f == *f)
            .collect();
        if !changes.is_empty() && !changes.iter().any(is_ok) {
            return Some(format!("no {f} succeeded before the last heal{}", errors(&changes)));
        }
    }
    if let Some(end) = windows.iter().map(|window| window.end).max() {
        let changes: Vec<_> = before(end).filter(is_change).collect();
        if changes.iter().copied().filter(is_quiet).count() >= CHANGES_MIN
            && !changes.iter().any(is_ok)
        {
            let errors = errors(&changes);
            return Some(format!("no write succeeded before the last fault ended{errors}"));
        }
    }
    let reads: Vec<_> = before(last_heal).filter(has_read).collect();
    if !reads.is_empty() && !reads.iter().any(is_ok) {
        return Some(format!("no read succeeded before the last heal{}", errors(&reads)));
    }
    let quiet: Vec<_> = before(last_heal).filter(is_quiet).collect();
    let succeeded = quiet.iter().copied().filter(is_ok).count();
    (succeeded < quiet.len() / OPERATIONS_PER_SUCCESS_MAX).then(|| {
        format!(
            "only {} of {} succeeded while no fault was active{}",
            words::count(succeeded as u64),
            words::format_count(quiet.len() as u64, "operation"),
            errors(&quiet)
        )
    })
}

fn is_ok(operation: &&TimedOperation<'_>) -> bool {
    operation.outcome() == EventKind::Ok
}

/// Whether the operation is a transaction with a step that reads.
fn has_read_step(operation: &TimedOperation<'_>) -> bool {
    let Event { f, value, .. } = operation.invocation;
    let steps = value.as_list().filter(|_| f == "txn").unwrap_or_default();
    steps.iter().any(|step| step[0].as_str() == Some("r"))
}

/// The most frequent error, as the end of a sentence.
fn errors(operations: &[&TimedOperation<'_>]) -> String {
    let all = operations.iter().filter_map(|operation| operation.completion?.error.as_deref());
    commonest_error(all).map_or_default(|(error, count)| {
        format!(
            "; {} failed with: {}",
            words::count(count as u64),
            words::shorten(error, ERROR_MAX)
        )
    })
}

#[cfg(test)]
mod tests {
    use nemesis::record::FaultOutcome;
    use report::fixtures;
    use workloads::history::{Process, Value};

    use super::*;

    /// One operation at each time below 300, with a fault in this period and the last heal at 200.
    fn reason(fault: Option<[u64; 2]>, succeeds: impl Fn(&str, u64) -> bool) -> Option<String> {
        let operation = |time: u64| {
            let f = if time.is_multiple_of(2) { "write" } else { "read" };
            let outcome = if succeeds(f, time) { EventKind::Ok } else { EventKind::Fail };
            [EventKind::Invoke, outcome].map(|kind| Event {
                index: 0,
                time,
                scheduled: None,
                process: Process::Client(0),
                kind,
                f: f.into(),
                key: None,
                value: Value::Null,
                error: (kind == EventKind::Fail).then(|| "locked".into()),
                node: None,
            })
        };
        let events: Vec<Event> = (0..300).flat_map(operation).collect();
        let fault = fault.map(|[start, end]| FaultRecord {
            installed_time: Some(start),
            healed_time: Some(end),
            ..fixtures::fault("kill", FaultOutcome::Installed)
        });
        let windows = measure::fault_windows(fault.as_slice(), 200);
        gap(&["read", "write"], Effects::FAMILIAR, &pair_events(&events), &windows, 200)
    }

    #[test]
    fn changes_that_succeed_only_during_the_recovery_do_not_count() {
        assert_eq!(
            reason(None, |f, time| f == "read" || time > 200).unwrap(),
            "no write succeeded before the last heal; 101 failed with: locked"
        );
    }

    #[test]
    fn a_workload_needs_a_successful_read() {
        let gap = reason(None, |f, time| f == "write" || time > 200).unwrap();
        assert!(gap.starts_with("no read succeeded before the last heal"), "{gap}");
    }

    #[test]
    fn faults_must_meet_an_acknowledged_change_unless_they_come_at_the_start() {
        let late = |f: &str, time: u64| f == "read" || time > 150;
        let gap = reason(Some([100, 150]), late).unwrap();
        assert!(gap.starts_with("no write succeeded before the last fault ended"), "{gap}");
        assert_eq!(reason(Some([2, 150]), late), None);
    }

    #[test]
    fn nearly_everything_may_fail_only_under_a_fault() {
        let rare = |_: &str, time: u64| time < 2;
        let gap = reason(None, rare).unwrap();
        assert!(gap.starts_with("only 2 of 201 operations succeeded while no fault"), "{gap}");
        assert_eq!(reason(Some([10, 200]), rare), None);
        assert_eq!(reason(None, |_, time| time % 20 < 2), None);
    }
}
