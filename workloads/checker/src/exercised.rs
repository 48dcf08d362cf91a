//! Prevents vacuous passes: if no operation of a kind succeeded, the run proves nothing about that
//! kind.

use std::collections::BTreeMap;

use history::{Operation, Outcome, plural};

use super::{Check, Verdict};

/// Checks that each of the `required` functions succeeded at least once.
pub fn check_exercised(operations: &[Operation], required: &[&str]) -> Check {
    let count = |f: &str| {
        operations
            .iter()
            .filter(|operation| operation.f == f && operation.outcome == Outcome::Ok)
            .count()
    };
    let missing: Vec<&str> = required.iter().copied().filter(|f| count(f) == 0).collect();
    let (verdict, summary, reason) = if missing.is_empty() {
        let counts: Vec<String> =
            required.iter().map(|f| format!("{} {f}", plural::count(count(f) as u64))).collect();
        (Verdict::Valid, format!("operations that succeeded: {}", counts.join(", ")), None)
    } else {
        let summary = format!("no {} ever succeeded", missing.join(" and no "));
        let failed = operations.iter().filter(|operation| missing.contains(&operation.f.as_str()));
        let reason = match commonest_error(failed.filter_map(|failure| failure.error.as_deref())) {
            Some((error, count)) => format!("{summary}; {count} of them failed with: {error}"),
            None => summary.clone(),
        };
        (
            Verdict::Unknown,
            format!("the run is inconclusive for {}", missing.join(", ")),
            Some(reason),
        )
    };
    Check { reason, ..Check::new("exercised", verdict, summary) }
}

/// The most frequent of these errors, with its count.
pub fn commonest_error<'a>(errors: impl Iterator<Item = &'a str>) -> Option<(&'a str, usize)> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for error in errors {
        *counts.entry(error).or_default() += 1;
    }
    counts.into_iter().max_by_key(|&(_, count)| count)
}
