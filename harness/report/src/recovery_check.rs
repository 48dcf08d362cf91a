//! Compares the recoveries of a run with `--recovery-limit`. The result is not a check, because it must not affect the
//! verdict.

use std::collections::{BTreeMap, BTreeSet};

use workloads::checker::{Check, Verdict};
use workloads::history::EventKind;

use crate::metrics::{Measurement, Pacing};
use crate::numbers::{Recovery, RecoveryOutcome};
use crate::operations::TimedOperation;
use crate::results::RunFacts;
use crate::words;

/// The system must serve at the end of the run, and no recovery may be proved to exceed the limit.
pub(crate) fn judge(
    facts: &RunFacts,
    measurement: &Measurement<'_>,
    operations: &[TimedOperation<'_>],
) -> Recovery {
    let faults = &measurement.metrics.faults;
    let last = faults.iter().max_by_key(|fault| fault.end).and_then(|fault| fault.recovery);
    let time = facts.recovery.map(|probed| last.map_or(probed, |last| last.time));
    // Some setups extend the limit, which is named only if a recovery has needed that.
    let longest = faults.iter().filter_map(|fault| Some(fault.recovery?.at_least)).max();
    let is_extended = facts.recovery.is_some() && longest > Some(facts.recovery_limit);
    let limit = if is_extended { measurement.load.recovery_limit } else { facts.recovery_limit };
    let result = |outcome, mut summary: String| {
        for node in &facts.remedied {
            summary += &format!("; Breakwater restarted {node} after a documented failure");
        }
        Recovery { outcome, time, limit, summary }
    };
    let limit_text = words::duration(limit);
    let origin = if last.is_some() { "the last heal" } else { "the end of the load" };

    let Some(probed_from) = facts.final_heal else {
        let reason = match facts.interrupted {
            true => "the run was stopped before the cluster had recovered",
            false if facts.proved.is_some() => "the run ended at its first failure",
            false => "the run ended without a final heal",
        };
        return result(RecoveryOutcome::NotMeasured, format!("not measured: {reason}"));
    };
    let Some(time) = time else {
        // The wait ends early for a node that has exited for good.
        let mut summary = match facts.end.saturating_sub(probed_from) < limit {
            true if !facts.node_findings.is_empty() => format!("not recovered after {origin}"),
            _ => format!("not recovered {limit_text} after {origin}"),
        };
        if !facts.unrecovered.is_empty() {
            summary += &format!(": {}", facts.unrecovered.join("; "));
        }
        return result(RecoveryOutcome::NotRecovered, summary);
    };
    let took = format!("{} after {origin} (limit {limit_text})", words::duration(time));
    if facts.recovery > Some(facts.recovery_limit) || last.is_some_and(|it| it.at_least > limit) {
        return result(RecoveryOutcome::NotRecovered, format!("recovered only {took}"));
    }
    for fault in faults {
        if let Some(late) = fault.recovery.filter(|recovery| recovery.at_least > limit) {
            let summary = format!(
                "the recovery from `{}`, healed at {}, took {late} (limit {limit_text})",
                fault.description,
                words::format_time(fault.end)
            );
            return result(RecoveryOutcome::NotRecovered, summary);
        }
    }
    let since = served_since(last.map_or(probed_from, |last| last.start), operations);
    let summary = match last {
        None => format!("the final probes passed {took}; {since}"),
        // Only the probes at the end show whether services work.
        Some(_) if measurement.load.pacing == Pacing::Commands => {
            format!("recovered at most {took}; {since}")
        }
        Some(last) if last.time > limit => format!(
            "recovered between {} and {took}: the history allows no better estimate; {since}",
            words::duration(last.at_least)
        ),
        Some(_) => format!("recovered {took}; {since}"),
    };
    result(RecoveryOutcome::Recovered, summary)
}

/// Withdraws a missed recovery if the harness was starved during each wait that missed the limit.
/// Returns the unknown check that stands in its place.
pub(crate) fn excuse_starved(
    recovery: &mut Recovery,
    facts: &RunFacts,
    measurement: &Measurement<'_>,
) -> Option<Check> {
    let load = &measurement.load;
    let has_missed_at_end = facts.recovery.is_none_or(|time| time > facts.recovery_limit);
    let at_end = facts.final_heal.filter(|_| has_missed_at_end).map(|heal| heal..facts.end);
    let outages = measurement.metrics.faults.iter().filter_map(|fault| fault.recovery);
    let late = outages.filter(|outage| outage.at_least > recovery.limit);
    let mut missed = late.map(|outage| outage.start..outage.start + outage.at_least).chain(at_end);
    // A crash explains a missed recovery, however busy the machine was.
    if recovery.outcome != RecoveryOutcome::NotRecovered
        || !facts.node_findings.is_empty()
        || !missed.all(|span| load.was_starved(span))
    {
        return None;
    }
    let reason = Some(load.starvation_warning()?);
    recovery.outcome = RecoveryOutcome::NotMeasured;
    let seen = std::mem::replace(
        &mut recovery.summary,
        "not measured: the harness was starved of CPU time".into(),
    );
    Some(Check { reason, ..Check::new(crate::checklist::STARVED, Verdict::Unknown, seen) })
}

/// Counts the operations that began after this time and succeeded, and names their nodes.
fn served_since(time: u64, operations: &[TimedOperation<'_>]) -> String {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    let mut nodes = BTreeSet::new();
    for operation in operations {
        if operation.invocation.time >= time && operation.outcome() == EventKind::Ok {
            *counts.entry(&operation.invocation.f).or_default() += 1;
            nodes.extend(operation.node().map(|node| (node.len(), node)));
        }
    }
    let counts: Vec<String> =
        counts.iter().map(|(f, count)| format!("{} {f}", words::count(*count))).collect();
    let nodes: Vec<&str> = nodes.into_iter().map(|(_, node)| node).collect();
    match (counts.is_empty(), nodes.is_empty()) {
        (true, _) => {
            "only a probe request of the harness confirms the recovery, not an operation of the \
             workload"
                .to_owned()
        }
        (false, true) => format!("since then {} succeeded", words::join_with_and(&counts)),
        (false, false) => {
            format!(
                "since then {} succeeded, on {}",
                words::join_with_and(&counts),
                words::join_with_and(&nodes)
            )
        }
    }
}
