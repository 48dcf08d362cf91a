//! Finds the faults that met no operation, and the custom faults whose effect nobody saw. They test nothing, and so
//! do not count. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nemesis::fault::fault_kind;
use nemesis::faults::WITHOUT_PROBE;
use nemesis::record::{FaultOutcome, FaultRecord};
use record::refusal;
use report::operations::{TimedOperation, pair_events};
use report::words;
use workloads::history::{Event, EventKind};

use crate::failure::without_numbers;
use crate::run::judging::serving::AFTERMATH_MIN;

/// A shorter fault counts only if an operation began under it, or if it ended processes.
const LENGTH_MIN: Duration = Duration::from_millis(100);

/// Nanoseconds after a crash in which operations still meet a node that has just started.
const AFTER_RESTART: u64 = 1_000_000_000;

/// Nanoseconds by which a fault must at least slow the answers of a node, beside doubling their latency.
const SLOWDOWN_MIN: u64 = 5_000_000;
/// Fewer slow answers may be jitter, unless one of them took [`STALL_MIN`] nanoseconds.
const SLOW_ANSWERS_MIN: usize = 4;
const STALL_MIN: u64 = 200_000_000;
const NO_EFFECT: &str = "clients saw no errors or slower answers; if the fault works, give its [[fault]] a \
                         command that succeeds only while it acts: `probe = [...]`";

/// New records for these faults, with the outcome `indeterminate`. `is_declared` knows the errors of a healthy system.
pub(in crate::run) fn untested(
    faults: &[FaultRecord],
    events: &[Event],
    time_limit: Duration,
    is_declared: &dyn Fn(&str) -> bool,
) -> Vec<FaultRecord> {
    let times = |is_invocation: bool| -> Vec<u64> {
        let chosen =
            events.iter().filter(|event| (event.kind == EventKind::Invoke) == is_invocation);
        chosen.map(|event| event.time).collect()
    };
    let invocations = times(true);
    let completions = times(false);
    let before = |times: &[u64], end: u64| times.partition_point(|&time| time < end);
    let reason = |fault: &FaultRecord| {
        let start = fault.in_force()?.start;
        let end = fault.healed_time.unwrap_or(u64::MAX).max(start);
        if Duration::from_nanos(start) >= time_limit {
            return Some("it began after the time limit".to_owned());
        }
        if fault.parameters[WITHOUT_PROBE] == true
            && !was_seen_by_clients(fault, faults, events, is_declared)
        {
            return Some(NO_EFFECT.to_owned());
        }
        let has_crashed = fault_kind(&fault.kind).is_ok_and(|kind| kind.forgets);
        let is_long = Duration::from_nanos(end - start) >= LENGTH_MIN;
        let is_lasting = has_crashed || is_long;
        let affected_until = if has_crashed { end.saturating_add(AFTER_RESTART) } else { end };
        let unaffected = before(if is_lasting { &completions } else { &invocations }, start);
        (before(&invocations, affected_until) <= unaffected).then(|| match fault.healed_time {
            Some(_) => {
                format!(
                    "no operation ran in the {} that the fault lasted",
                    words::duration(end - start)
                )
            }
            None => "no operation ran while the fault was active".to_owned(),
        })
    };
    let installed = faults.iter().filter(|fault| fault.outcome == FaultOutcome::Installed);
    installed
        // Such a fault tests whether the cluster forms.
        .filter(|fault| !fault.was_in_first_start())
        .filter_map(|fault| {
            let reason = Some(reason(fault)?);
            Some(FaultRecord { outcome: FaultOutcome::Indeterminate, reason, ..fault.clone() })
        })
        .collect()
}

/// Whether some node answered worse under `fault` alone than before the first fault: with a new kind of error,
/// or mostly much slower than it ever was.
fn was_seen_by_clients(
    fault: &FaultRecord,
    all: &[FaultRecord],
    events: &[Event],
    is_declared: &dyn Fn(&str) -> bool,
) -> bool {
    let overlaps = |operation: &TimedOperation<'_>, fault: &FaultRecord, margin: u64| {
        fault.had_begun_by(operation.end().unwrap_or(u64::MAX))
            && fault.healed_time.is_none_or(|end| operation.invocation.time < end + margin)
    };
    let has_error = |operation: &&TimedOperation<'_>| {
        let error = operation.completion.and_then(|it| it.error.as_deref());
        operation.outcome() != EventKind::Ok
            && !error.is_some_and(|it| refusal::is_correct(it) || is_declared(it))
    };
    let latency = |it: &&TimedOperation<'_>| it.end().unwrap_or(u64::MAX) - it.invocation.time;
    let injected = || all.iter().filter(|it| it.was_injected());
    let operations = pair_events(events);
    let mut series = BTreeMap::<_, [Vec<&TimedOperation<'_>>; 2]>::new();
    for operation in operations.iter().filter(|it| it.completion.is_some()) {
        let [before, during] =
            series.entry((operation.node(), &operation.invocation.f)).or_default();
        let mut met = injected().filter(|it| overlaps(operation, it, AFTERMATH_MIN));
        if !injected().any(|it| it.had_begun_by(operation.end().unwrap_or(u64::MAX))) {
            before.push(operation);
        } else if overlaps(operation, fault, 0) && met.all(|it| it.index == fault.index) {
            during.push(operation);
        }
    }
    series.values().any(|[before, during]| {
        let Some(usual) = before.iter().map(latency).max() else { return false };
        let error = |it: &TimedOperation<'_>| it.completion?.error.as_deref().map(without_numbers);
        let usual_errors = BTreeSet::from_iter(before.iter().copied().filter(has_error).map(error));
        let limit = usual.saturating_mul(2).max(usual + SLOWDOWN_MIN);
        let slow = Vec::from_iter(during.iter().map(latency).filter(|it| *it > limit));
        let is_beyond_jitter =
            slow.len() >= SLOW_ANSWERS_MIN || slow.iter().any(|it| *it >= STALL_MIN);
        during.iter().filter(|it| has_error(it)).any(|it| !usual_errors.contains(&error(it)))
            || is_beyond_jitter && slow.len() * 2 > during.len()
    })
}

#[cfg(test)]
mod tests {
    use report::fixtures::{self, MS, Op};

    use super::*;

    #[test]
    fn a_custom_fault_without_a_probe_counts_only_if_clients_saw_it() {
        let counts = |latency, outcome, has_probe: bool| {
            let before =
                Op { process: 0, f: "read", start: 100, latency: 2, outcome: EventKind::Ok };
            let during = Op { process: 0, f: "read", start: 1500, latency, outcome };
            let fault = FaultRecord {
                installed_time: Some(1000 * MS),
                healed_time: Some(2000 * MS),
                parameters: serde_json::json!({ WITHOUT_PROBE: !has_probe }),
                ..fixtures::fault("command", FaultOutcome::Installed)
            };
            untested(&[fault], &fixtures::history(&[before, during]), Duration::MAX, &|_| false)
                .is_empty()
        };
        assert!(!counts(3, EventKind::Ok, false));
        assert!(counts(3, EventKind::Ok, true));
        assert!(counts(3, EventKind::Fail, false));
        assert!(!counts(50, EventKind::Ok, false));
        assert!(counts(250, EventKind::Ok, false));
    }

    #[test]
    fn a_fault_counts_only_if_operations_ran_under_it() {
        // One operation, from 4 s to 7 s.
        let outcome = EventKind::Ok;
        let events =
            fixtures::history(&[Op { process: 0, f: "read", start: 4000, latency: 3000, outcome }]);
        let reason = |start: u64, end: u64| {
            let fault = FaultRecord {
                installed_time: Some(start),
                healed_time: Some(end),
                ..fixtures::fault("pause", FaultOutcome::Installed)
            };
            untested(&[fault], &events, Duration::from_secs(6), &|_| false).pop()?.reason
        };
        assert_eq!(reason(3999 * MS, 4001 * MS), None);
        assert_eq!(reason(5000 * MS, 5500 * MS), None);
        assert_eq!(
            reason(1000 * MS, 3000 * MS).unwrap(),
            "no operation ran in the 2 s that the fault lasted"
        );
        assert!(reason(5000 * MS, 5000 * MS + 10_000).is_some());
        assert_eq!(reason(6000 * MS, 6900 * MS).unwrap(), "it began after the time limit");
    }
}
