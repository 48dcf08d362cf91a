//! The result of a run in one sentence, for the terminal and the report. For example:
//! `Linearizable: 15,045 operations under 23 partitions and 19 leader changes`.

use workloads::checker::{Check, Verdict};

use crate::exit_code::Exit;
use crate::metrics::Metrics;
use crate::numbers::FaultCounts;
use crate::results::Results;
use crate::words;

const LINEARIZABLE: &str = "linearizable";
/// Maximum number of kinds of fault that are named. More kinds are only counted.
const KINDS_MAX: usize = 3;

/// The whole sentence, without a full stop.
pub(crate) fn sentence(results: &Results, metrics: &Metrics) -> String {
    let faults = words::join_with_and(&Vec::from_iter(
        [describe_faults(results)].into_iter().chain(describe_leader_changes(metrics)),
    ));
    let unconfirmed = describe_unconfirmed(results).map(|text| format!("; {text}"));
    format!("{} under {faults}{}", of_history(results), unconfirmed.unwrap_or_default())
}

/// What the checks say about the history, such as `Linearizable: 15,045 operations`.
pub(crate) fn of_history(results: &Results) -> String {
    let operations: u64 = results.operations.iter().map(|counts| counts.invoked).sum();
    // Without these words, a reader could take the number for that of the wrong operations.
    let history = if results.exit() == Exit::Valid { "" } else { "a history of " };
    format!("{}: {history}{}", claim(results), words::format_count(operations, "operation"))
}

fn claim(results: &Results) -> String {
    let first = |verdict| results.checks.iter().find(|check| check.verdict == verdict);
    let name = |verdict| first(verdict).map_or("", |check: &Check| &check.name);
    // In a run with several workloads, the check `linearizable` covers only some of the operations.
    let is_linearizable = results.checks.first().is_some_and(|check| {
        let is_of_all = check.workload.is_none();
        check.name == LINEARIZABLE && check.verdict == Verdict::Valid && is_of_all
    });
    let passed = if is_linearizable { "Linearizable" } else { "All checks passed" };
    match (results.verdict, results.exit()) {
        (Verdict::Invalid, _) => match name(Verdict::Invalid) {
            LINEARIZABLE => "Not linearizable".to_owned(),
            name if is_linearizable => format!("Linearizable, but the check `{name}` failed"),
            name => format!("The check `{name}` failed"),
        },
        (Verdict::Valid, Exit::Valid) => passed.to_owned(),
        (Verdict::Valid, Exit::NotRecovered) => {
            format!("{passed}, but the cluster did not recover")
        }
        (_, Exit::NotRecovered) => "The cluster did not recover".to_owned(),
        (Verdict::Unknown, Exit::Unknown) => {
            format!("The check `{}` was inconclusive", name(Verdict::Unknown))
        }
        _ => "The harness failed".to_owned(),
    }
}

/// The faults that took effect, such as `3 partitions, 1 clock-jump fault`.
pub(crate) fn describe_faults(results: &Results) -> String {
    let has_unconfirmed = describe_unconfirmed(results).is_some();
    let none = if has_unconfirmed { "no confirmed faults" } else { "no faults" };
    count_by_kind(results, |counts| counts.installed).unwrap_or_else(|| none.to_owned())
}

/// The faults that were injected, but are not known to have tested anything, such as `1 kill not confirmed`.
pub(crate) fn describe_unconfirmed(results: &Results) -> Option<String> {
    Some(count_by_kind(results, |counts| counts.indeterminate)? + " not confirmed")
}

fn count_by_kind(results: &Results, count: fn(&FaultCounts) -> u64) -> Option<String> {
    let kinds = Vec::from_iter(results.faults.iter().filter(|counts| count(counts) > 0));
    let counted = |counts: &&FaultCounts| match counts.kind.as_str() {
        noun @ ("partition" | "kill" | "pause" | "restart") => {
            words::format_count(count(counts), noun)
        }
        kind => words::format_count(count(counts), &format!("{kind} fault")),
    };
    match kinds.len() {
        0 => None,
        1..=KINDS_MAX => Some(Vec::from_iter(kinds.iter().map(counted)).join(", ")),
        number => {
            let all = kinds.into_iter().map(count).sum();
            Some(format!("{} faults of {number} kinds", words::count(all)))
        }
    }
}

/// Such as `19 leader changes`; none if no leader change was seen.
pub(crate) fn describe_leader_changes(metrics: &Metrics) -> Option<String> {
    let count = metrics.asked?.leader_changes.filter(|count| *count > 0)?;
    Some(words::format_count(count, "leader change"))
}
