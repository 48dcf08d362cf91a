//! Verdicts that leave out some kinds of anomalies.

use history::Operation;

use super::model::UnsuitableOperation;
use super::{Budget, Check, CheckOptions, CheckerInfo, Verdict, isolation};

/// The kinds of anomalies that count for a verdict, by their names. All others are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AnomalyFilter {
    /// Kinds that do not count.
    pub ignored: Vec<String>,
    /// If not empty, only these kinds count.
    pub only: Vec<String>,
}

impl AnomalyFilter {
    /// Whether all kinds count.
    pub fn is_empty(&self) -> bool {
        self.ignored.is_empty() && self.only.is_empty()
    }

    /// Whether this kind counts.
    pub fn includes_kind(&self, kind: &str) -> bool {
        let is_in = |names: &[String]| names.iter().any(|name| name.eq_ignore_ascii_case(kind));
        !is_in(&self.ignored) && (self.only.is_empty() || is_in(&self.only))
    }
}

/// Judges a history, but leaves out some kinds of anomalies. An invalid verdict with a
/// counterexample, or without anomalies, has no name, so it always counts.
pub fn check_filtered(
    checker: &CheckerInfo,
    filter: &AnomalyFilter,
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    if let Some(check) = isolation::check_filtered(checker, filter, operations, options, budget) {
        return check;
    }
    let mut check = (checker.check)(operations, options, budget)?;
    let has_names = check.counterexamples.is_empty() && !check.anomalies.is_empty();
    if check.verdict != Verdict::Invalid || !has_names || filter.is_empty() {
        return Ok(check);
    }
    let all = check.anomalies.len();
    check.anomalies.retain(|anomaly| filter.includes_kind(&anomaly.kind));
    if check.anomalies.is_empty() {
        // A budget may have ended the search for others.
        check.verdict = if check.reason.is_some() { Verdict::Unknown } else { Verdict::Valid };
    }
    if check.anomalies.len() < all {
        check.summary.push_str("; not all of these count here");
    }
    Ok(check)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_without_a_name_always_counts() {
        let checker = CheckerInfo {
            models: &["tickets"],
            property: "distinct",
            about: "",
            check: |_, _, _| Ok(Check::new("distinct", Verdict::Invalid, String::new())),
        };
        let filter = AnomalyFilter { ignored: vec!["other".to_owned()], only: Vec::new() };
        let check = check_filtered(
            &checker,
            &filter,
            &[],
            &CheckOptions::default(),
            &crate::linearizable::Unlimited,
        );
        assert_eq!(check.unwrap().verdict, Verdict::Invalid);
    }
}
