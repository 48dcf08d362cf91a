//! Prevents vacuous passes: in a history without any answer, nothing can contradict a property.

use std::collections::BTreeMap;

use history::effect::{Dependence, Effect, well_known_effect};
use history::plural::format_count;
use history::{Operation, Outcome};
use rustc_hash::FxHashSet;

use super::{Check, Guarantee, Verdict};

/// Functions that show the state of an object, for the checkers that compare nothing else. For other
/// properties, any operation that succeeded may contradict the others.
const OBSERVERS: &[(&str, &[&str])] = &[
    ("bank-total", &["read"]),
    ("bank-total-signed", &["read"]),
    ("bank-balances", &["read"]),
    ("counter-bounds", &["read"]),
    ("set-full", &["read"]),
    ("total-queue", &["dequeue", "drain"]),
    ("exactly-once", &["dequeue", "drain"]),
    ("unique-ids", &["generate"]),
    ("monotonic", &["read"]),
    ("monotonic-per-process", &["read"]),
    ("watch", &["watch"]),
];

/// Functions that fail if the object is in another state. Such a failure counts as an answer, unless it names an error.
const CONDITIONAL: &[&str] =
    &["cas", "acquire", "release", "dequeue", "pop", "delete-min", "delete-max", "transfer"];

/// The end of the summary of a check that had nothing to compare.
pub(crate) const NOTHING_PROVED: &str = ", so the result is inconclusive";

impl Check {
    /// Whether it is unknown because the history had nothing to compare. Other unknown checks could
    /// not decide their history.
    pub fn is_vacuous(&self) -> bool {
        self.verdict == Verdict::Unknown && self.summary.ends_with(NOTHING_PROVED)
    }
}

/// Whether an operation returned something that a checker can find wrong: it succeeded, and is no
/// change that was only acknowledged.
pub(crate) fn is_observation(operation: &Operation) -> bool {
    let result = &operation.result;
    let is_receipt = result.is_null() || *result == operation.invoked;
    operation.outcome == Outcome::Ok && !(is_change(operation) && is_receipt)
}

/// Whether it only changes its object, and all models allow it at any time.
fn is_change(operation: &Operation) -> bool {
    matches!(
        well_known_effect(&operation.f),
        Some((Effect::Write | Effect::Removal, Dependence::None))
    )
}

/// Turns a valid verdict into an unknown one if no operation succeeded that could have contradicted
/// the property. Returns a note if only changes succeeded, of which any order is legal.
pub fn doubt_vacuous(check: &mut Check, operations: &[Operation]) -> Option<String> {
    // Measures how many operations succeeded, so none is a result.
    if check.verdict == Verdict::Invalid || check.name == "availability" {
        return None;
    }
    let succeeded = || operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
    let observers = OBSERVERS.iter().find(|(property, _)| *property == check.name);
    let observers = observers.map_or(&[][..], |(_, functions)| functions);
    let observes = |operation: &Operation| observers.contains(&operation.f.as_str());
    let guarantee = Guarantee::ALL.into_iter().find(|guarantee| guarantee.name() == check.name);
    let is_refusal = |operation: &Operation| {
        operation.outcome == Outcome::Fail
            && operation.error.is_none()
            && CONDITIONAL.contains(&operation.f.as_str())
    };
    let has_refusal = operations.iter().any(is_refusal);
    let lack = if succeeded().next().is_none() && !has_refusal {
        "no operation succeeded".to_owned()
    } else if operations.iter().any(observes) && !succeeded().any(observes) {
        format!("no {} succeeded", observers.join(" or "))
    } else if !has_refusal
        && !operations.iter().all(is_change)
        && !operations.iter().any(is_observation)
    {
        "no read succeeded".to_owned()
    } else if let Some(lack) = guarantee.and_then(|guarantee| untested(guarantee, operations)) {
        lack
    } else {
        return (succeeded().all(is_change) && check.verdict == Verdict::Valid)
            .then(|| "nothing was read: any order of the changes is legal".to_owned());
    };
    check.verdict = Verdict::Unknown;
    check.summary = format!("{lack}{NOTHING_PROVED}");
    check.reason = Some(outcomes(operations));
    None
}

/// Describes what is missing if no session has the two operations whose order a guarantee is about.
fn untested(guarantee: Guarantee, operations: &[Operation]) -> Option<String> {
    let (first, second) = match guarantee {
        Guarantee::ReadYourWrites => ("write", "read"),
        Guarantee::MonotonicReads => ("read", "read"),
        Guarantee::MonotonicWrites => ("write", "write"),
        Guarantee::WritesFollowReads => ("read", "write"),
    };
    let is = |operation: &Operation, kind: &str| {
        operation.f == "cas" || (operation.f == "read") == (kind == "read")
    };
    let mut begun = FxHashSet::default();
    for operation in operations.iter().filter(|operation| operation.outcome == Outcome::Ok) {
        let session = (operation.process, &operation.key);
        if is(operation, second) && begun.contains(&session) {
            return None;
        }
        if is(operation, first) {
            begun.insert(session);
        }
    }
    Some(format!("no process has a {second} after a {first} of the same key"))
}

/// The outcomes of operations that did not succeed, with the most frequent error.
fn outcomes(operations: &[Operation]) -> String {
    let count = |outcome: Outcome| operations.iter().filter(|it| it.outcome == outcome).count();
    let (failed, unknown) = (count(Outcome::Fail), count(Outcome::Info));
    let mut errors: BTreeMap<&str, u64> = BTreeMap::new();
    for error in operations.iter().filter_map(|operation| operation.error.as_deref()) {
        *errors.entry(error).or_default() += 1;
    }
    let all = format_count(operations.len() as u64, "operation");
    let text = format!("{all}: {failed} failed, {unknown} with unknown outcome");
    match errors.into_iter().max_by_key(|&(_, count)| count) {
        Some((error, count)) => format!("{text}; most frequent error: {error} ({count})"),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use history::notation;

    use super::*;

    fn doubted(name: &str, text: &str) -> (Verdict, Option<String>) {
        let operations = history::operations(&notation::parse(text).unwrap()).unwrap();
        let mut check = Check::new(name, Verdict::Valid, String::new());
        let note = doubt_vacuous(&mut check, &operations);
        (check.verdict, note)
    }

    #[test]
    fn a_history_that_shows_nothing_proves_nothing() {
        assert_eq!(doubted("linearizable", "p0 w1! ; p1 r_!"), (Verdict::Unknown, None));
        assert_eq!(doubted("linearizable", "p0 w1 ; p1 r1"), (Verdict::Valid, None));
        assert_eq!(doubted("bank-total", "p0 w1 ; p1 r1?"), (Verdict::Unknown, None));
        assert_eq!(doubted("bank-total", "p0 w1? ; p1 r1"), (Verdict::Valid, None));
        assert_eq!(doubted("availability", "p0 w1!"), (Verdict::Valid, None));
        // The register had another value, which is an answer.
        assert_eq!(doubted("linearizable", "p0 c1:2!").0, Verdict::Valid);
        assert_eq!(doubted("linearizable", "p0 c_:2").0, Verdict::Valid);
        assert_eq!(doubted("counter-bounds", "p0 w1").0, Verdict::Valid);
        assert_eq!(doubted("linearizable", "p0 w1 ; p1 r1?"), (Verdict::Unknown, None));
    }

    #[test]
    fn the_result_of_a_change_is_evidence() {
        let mut check = Check::new("linearizable", Verdict::Valid, String::new());
        let note = doubt_vacuous(&mut check, &crate::script::parse_script("0 add 1 -> [1,true]"));
        assert!(check.verdict == Verdict::Valid && note.is_some());
    }

    #[test]
    fn a_session_guarantee_needs_a_session_that_tests_it() {
        assert_eq!(doubted("read-your-writes", "p0 w1 ; p1 r1").0, Verdict::Unknown);
        assert_eq!(doubted("read-your-writes", "p0 w1 ; p0 r1").0, Verdict::Valid);
        assert_eq!(doubted("monotonic-reads", "p0 w1 ; p0 r1").0, Verdict::Unknown);
        assert_eq!(doubted("writes-follow-reads", "p0 r_ ; p0 w1").0, Verdict::Valid);
    }
}
