//! Checks the `cas` operations that failed with [`OTHER_VALUE`].
//!
//! Such a refusal reads "any value but this one", so every concurrent or crashed write might explain it.
//! In the search for an order, no crashed write could be dropped any more, and healthy histories with
//! faults would stay undecided. So the search leaves refusals out, and a refusal is wrong if the register
//! holds the expected value during the whole operation in every order:
//!
//! 1. The value was there before the `cas` began, and no change can have come in between.
//! 2. Or the value has one source only, and was seen both before and after the `cas`.
//!
//! Both rules are sound. They miss a refusal that only the order of concurrent operations refutes.

use history::{OTHER_VALUE, Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use crate::findings::{Findings, format_truncated};
use crate::kinds::FALSE_REFUSAL;
use crate::linearizable::{check_object, partition_by_key};
use crate::model::{Initial, OPEN, ObjectModel, Register, UnsuitableOperation};
use crate::{Budget, Check, CheckOptions, Verdict};

/// Checks that each key is a linearizable register, and then the refusals.
pub(crate) fn check_registers(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let check = check_object::<Register>(operations, options, budget)?;
    if check.verdict == Verdict::Invalid || !operations.iter().any(is_refusal) {
        return Ok(check);
    }
    let initial = options.initial.clone().unwrap_or_else(Register::usual_initial);
    let mut wrong = Vec::new();
    for (_, operations) in partition_by_key(operations) {
        let timeline = Timeline::new(&operations, &initial);
        let refusals = operations.iter().filter(|it| is_refusal(it));
        wrong.extend(refusals.filter_map(|it| Some((*it, timeline.refute(it)?))));
    }
    if wrong.is_empty() {
        return Ok(check);
    }
    wrong.sort_by_key(|(refusal, _)| refusal.complete_index);
    let position =
        |of: &Operation| operations.partition_point(|it| it.invoke_index < of.invoke_index);
    let mut findings = Findings::new(operations);
    for (refusal, proof) in wrong {
        let value = match &refusal.invoked[0] {
            Value::Null => "nothing".to_owned(),
            value => format_truncated(value),
        };
        let (witnesses, reason) = match proof {
            Proof::Untouched => (vec![], "no write can have come before A".to_owned()),
            Proof::Undisturbed(before) => (
                vec![before],
                "B shows that, and no write can have come between B and A".to_owned(),
            ),
            Proof::Enclosed(before, after) => (
                vec![before, after],
                "B shows that before A, C shows it after A, and nothing wrote it again".to_owned(),
            ),
        };
        let involved = Vec::from_iter([refusal].into_iter().chain(witnesses).map(position));
        let words = || {
            vec![
                format!("A expected {value}, and was told that the register has another value."),
                format!("But the register held {value} all the time: {reason}."),
            ]
        };
        let text = crate::findings::text;
        findings.add_told(FALSE_REFUSAL, refusal.key.as_ref(), &involved, &[0], text, words);
    }
    Ok(findings.into_invalid(&check.name))
}

fn is_refusal(operation: &Operation) -> bool {
    operation.outcome == Outcome::Fail
        && operation.f == "cas"
        && operation.error.as_deref() == Some(OTHER_VALUE)
}

/// The index by which an operation has taken effect.
fn end(operation: &Operation) -> u64 {
    operation.complete_index.filter(|_| operation.outcome == Outcome::Ok).unwrap_or(OPEN)
}

/// The value that an operation leaves in the register.
fn value_after(operation: &Operation) -> &Value {
    match operation.f.as_str() {
        "read" => &operation.result,
        "write" => &operation.invoked,
        "cas" => &operation.invoked[1],
        _ => &Value::Null,
    }
}

/// The reason why a register held the expected value during a whole refusal.
enum Proof<'a> {
    /// It is the initial value.
    Untouched,
    /// Rule 1, with the operation that shows the value.
    Undisturbed(&'a Operation),
    /// Rule 2, with the operations that show the value.
    Enclosed(&'a Operation, &'a Operation),
}

/// The operations that concern one value.
#[derive(Default)]
struct Sightings<'a> {
    writers: usize,
    /// Of the successful operations that show the value, the first to end and the last to begin.
    first: Option<&'a Operation>,
    last: Option<&'a Operation>,
}

/// The operations on one register.
struct Timeline<'a> {
    initial: &'a Initial,
    /// The changes that did not fail, by invocation, each with the latest end of the changes before it.
    changes: Vec<(&'a Operation, Option<u64>)>,
    /// For each end of a successful read, in order: the read that began last among those that have ended.
    reads: Vec<(u64, &'a Operation)>,
    values: FxHashMap<&'a Value, Sightings<'a>>,
}

impl<'a> Timeline<'a> {
    fn new(operations: &[&'a Operation], initial: &'a Initial) -> Timeline<'a> {
        let (mut changes, mut reads, mut latest) = (Vec::new(), Vec::new(), None);
        let mut values: FxHashMap<&Value, Sightings<'_>> = FxHashMap::default();
        for &operation in operations.iter().filter(|it| it.outcome != Outcome::Fail) {
            if operation.f != "read" {
                changes.push((operation, latest));
                latest = latest.max(Some(end(operation)));
                values.entry(value_after(operation)).or_default().writers += 1;
            } else if end(operation) != OPEN {
                reads.push((end(operation), operation));
            }
            let replaced = (operation.f == "cas").then(|| &operation.invoked[0]);
            let shown = replaced.into_iter().chain([value_after(operation)]);
            for value in shown.filter(|_| end(operation) != OPEN) {
                let seen = values.entry(value).or_default();
                seen.first = seen.first.filter(|it| end(it) < end(operation)).or(Some(operation));
                seen.last = Some(operation);
            }
        }
        reads.sort_by_key(|(end, _)| *end);
        for position in 1..reads.len() {
            if reads[position - 1].1.invoke_index > reads[position].1.invoke_index {
                reads[position].1 = reads[position - 1].1;
            }
        }
        Timeline { initial, changes, reads, values }
    }

    fn refute(&self, refusal: &Operation) -> Option<Proof<'a>> {
        let (expected, began, ended) =
            (&refusal.invoked[0], refusal.invoke_index, refusal.complete_index?);
        let is_initial = matches!(self.initial, Initial::Value(value) if value == expected);
        let begun = self.changes.partition_point(|(change, _)| change.invoke_index < ended);
        let last_change = self.changes[..begun].last().copied();
        if last_change.is_none() && is_initial {
            return Some(Proof::Untouched);
        }
        let settled = last_change.and_then(|(change, others)| others.max(Some(end(change))));
        let last_read = self.reads[..self.reads.partition_point(|(end, _)| *end < began)].last();
        // Each candidate, with the moment by which all other changes have taken effect.
        let mut candidates = last_change.into_iter().chain(last_read.map(|it| (it.1, settled)));
        let undisturbed = candidates.find(|&(shown, others)| {
            end(shown) < began
                && others < Some(shown.invoke_index)
                && value_after(shown) == expected
        });
        if let Some((shown, _)) = undisturbed {
            return Some(Proof::Undisturbed(shown));
        }
        let seen = self.values.get(expected)?;
        let sources = seen.writers + usize::from(is_initial || *self.initial == Initial::Any);
        let (first, last) = seen.first.zip(seen.last)?;
        (sources == 1 && end(first) < began && last.invoke_index > ended)
            .then_some(Proof::Enclosed(first, last))
    }
}

#[cfg(test)]
mod tests {
    use history::notation;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::linearizable::Unlimited;

    fn verdict(text: &str, error: Option<&str>) -> Verdict {
        let mut operations = history::operations(&notation::parse(text).unwrap()).unwrap();
        for operation in operations.iter_mut().filter(|it| it.outcome == Outcome::Fail) {
            operation.error = error.map(Into::into);
        }
        check_registers(&operations, &CheckOptions::default(), &Unlimited).unwrap().verdict
    }

    #[test]
    fn only_the_fixed_error_says_something_about_the_value() {
        for text in [
            "p0 c_:1!",
            "p0 w1 ; p1 c1:2!",
            "p0 w1 | p1 w2 ; p0 r1 ; p1 c1:2!",
            "p0 w3? ; p1 w1 ; p1 c1:2! ; p1 r1",
        ] {
            assert_eq!(verdict(text, Some(OTHER_VALUE)), Verdict::Invalid, "{text}");
            for error in [None, Some("answered no: conflict")] {
                assert_eq!(verdict(text, error), Verdict::Valid, "{text}");
            }
        }
    }

    #[test]
    fn any_write_that_may_have_come_between_explains_a_refusal() {
        for text in [
            "p0 w1 ; p1 c2:3!",
            "p0 w1 | p1 c1:2!",
            "p0 w1 | p1 w2 ; p1 c1:2!",
            "p0 w1 ; p0 w2 | p1 c1:3!",
            "p0 w3? ; p1 w1 ; p1 c1:2!",
            "p0 w3? ; p1 w1 ; p1 c1:2! ; p1 w1 ; p1 r1",
        ] {
            assert_eq!(verdict(text, Some(OTHER_VALUE)), Verdict::Valid, "{text}");
        }
    }

    /// A history of a real register, in which operations overlap and crash.
    fn correct_history(rng: &mut ChaCha8Rng) -> String {
        let (mut steps, mut held, mut open) = (Vec::new(), 0, Vec::new());
        let name = |value: u8| if value == 0 { "_".to_owned() } else { value.to_string() };
        for process in 0..40 {
            // The invocation is written at an earlier step, and the completion at a later one.
            let (expected, new) = (rng.random_range(0..4), rng.random_range(0..4));
            let (operation, outcome) = match rng.random_range(0..3) {
                0 => (format!("r{}", name(held)), "ok"),
                1 => {
                    held = new;
                    (format!("w{}", name(new)), "ok")
                }
                _ => {
                    let swaps = held == expected;
                    held = if swaps { new } else { held };
                    (
                        format!("c{}:{}", name(expected), name(new)),
                        if swaps { "ok" } else { "fail" },
                    )
                }
            };
            let at = steps.len().saturating_sub(rng.random_range(0..3));
            steps.insert(at, format!("p{process} {operation} ..."));
            if rng.random_bool(0.95) {
                open.push(format!("p{process} {outcome}"));
            }
            steps.extend(open.extract_if(.., |_| rng.random_bool(0.7)));
        }
        steps.join(" ; ")
    }

    #[test]
    fn a_correct_register_is_valid() {
        for seed in 0..1_000 {
            let text = correct_history(&mut ChaCha8Rng::seed_from_u64(seed));
            assert_eq!(verdict(&text, Some(OTHER_VALUE)), Verdict::Valid, "{text}");
        }
    }
}
