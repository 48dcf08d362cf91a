//! Finds the faults that acted, but met no operation. They test nothing, and so do not count. Pure.

use std::time::Duration;

use nemesis::fault::fault_kind;
use nemesis::record::{FaultOutcome, FaultRecord};
use report::words;
use workloads::history::{Event, EventKind};

/// A shorter fault counts only if an operation began under it, or if it ended processes.
const LENGTH_MIN: Duration = Duration::from_millis(100);

/// Nanoseconds after a crash in which operations still meet a node that has just started.
const AFTER_RESTART: u64 = 1_000_000_000;

/// New records for these faults, with the outcome `indeterminate`.
pub(in crate::run) fn untested(
    faults: &[FaultRecord],
    events: &[Event],
    time_limit: Duration,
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
        .filter_map(|fault| {
            let reason = Some(reason(fault)?);
            Some(FaultRecord { outcome: FaultOutcome::Indeterminate, reason, ..fault.clone() })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use report::fixtures::{self, MS, Op};

    use super::*;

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
            untested(&[fault], &events, Duration::from_secs(6)).pop()?.reason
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
