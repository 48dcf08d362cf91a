//! Runs checks on histories in the notation of [`synthetic::script`], for tests.

use history::{Operation, Value};
pub(crate) use synthetic::parse_script;

use crate::linearizable::Unlimited;
use crate::{Budget, Check, CheckFn, CheckOptions, Verdict};

/// Default options.
pub(crate) fn options() -> CheckOptions {
    CheckOptions::default()
}

/// A budget that is exhausted from the start.
struct Nothing;

impl Budget for Nothing {
    fn exhausted(&self, _bytes: usize) -> Option<String> {
        Some("nothing to spend".to_owned())
    }
}

/// Checks a history in this notation.
pub(crate) fn check_script(check: CheckFn, text: &str) -> Check {
    judged_with(check, &options(), text)
}

/// Checks a history in this notation, with options.
pub(crate) fn judged_with(check: CheckFn, options: &CheckOptions, text: &str) -> Check {
    check(&parse_script(text), options, &Unlimited).expect("the operations are those of the model")
}

/// Asserts that a history has no anomaly, and nothing that could have been one.
#[track_caller]
pub(crate) fn assert_proves_nothing(check: CheckFn, text: &str) {
    let Check { verdict, summary, .. } = check_script(check, text);
    let is_vacuous = verdict == Verdict::Unknown && summary.starts_with("nothing was compared");
    assert!(is_vacuous, "{text}: {summary}");
}

/// Checks operations with an exhausted budget.
pub(crate) fn judged_for_nothing(check: CheckFn, operations: &[Operation]) -> Check {
    check(operations, &options(), &Nothing).expect("the operations are those of the model")
}

/// The kinds of the anomalies, sorted and without duplicates.
pub(crate) fn anomaly_kinds(check: &Check) -> Vec<&str> {
    let mut kinds: Vec<&str> = check.anomalies.iter().map(|it| it.kind.as_str()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

/// The measurement of this name.
pub(crate) fn measurement_value(check: &Check, name: &str) -> Value {
    let found = check.measurements.iter().find(|it| it.name == name);
    found.unwrap_or_else(|| panic!("no measurement {name}")).value.clone()
}

/// The explanations of all anomalies, one per line.
pub(crate) fn explanations(check: &Check) -> String {
    let mut text = String::new();
    for anomaly in &check.anomalies {
        text.push_str(&format!("{}\n", anomaly.kind));
        for operation in &anomaly.operations {
            text.push_str(&format!("  {}: {}\n", operation.label, operation.text));
        }
        for line in &anomaly.explanation {
            text.push_str(&format!("  {line}\n"));
        }
    }
    text
}
