//! Queues that are drained at the end: every inserted element must be removed.
//!
//! This is Jepsen's `checker/total-queue`, for any order of elements. The history must end with an
//! empty queue. An acknowledged element that was never removed is then lost, unless an operation
//! with an unknown outcome may have removed it: each crashed `dequeue` accounts for one element, a
//! crashed `drain` for all. An element may be enqueued more than once; its k-th removal requires k
//! insertions.

use history::plural::format_count;
use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use super::findings::{
    Findings, Spending, VerdictBasis, format_at_most, format_truncated, measurement,
};
use super::order::{Moment, by_key, moments};
use crate::model::UnsuitableOperation;
use crate::{Budget, Check, CheckOptions};

/// Maximum number of lost elements that are named.
const NAMED_MAX: usize = 10;

/// The history of one element so far.
#[derive(Default, Clone)]
struct Element {
    /// Number of invoked enqueues that did not fail.
    asked: u64,
    /// Number of acknowledged enqueues, and the last one.
    acknowledged: u64,
    last_enqueue: Option<usize>,
    failed: Option<usize>,
    taken: u64,
    /// Number of removals before as many enqueues had been invoked.
    surplus: u64,
}

/// Checks at-least-once delivery: no element is lost or invented.
pub(super) fn check(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    judge(operations, options, budget, "total-queue", Repetition::Counted)
}

/// Like [`check`], and no element is removed twice: exactly-once delivery.
pub(super) fn check_exactly_once(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    judge(operations, options, budget, "exactly-once", Repetition::Forbidden)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Repetition {
    Counted,
    Forbidden,
}

#[derive(Default)]
struct Tally {
    attempted: u64,
    acknowledged: u64,
    out: u64,
    lost: u64,
    perhaps_taken: u64,
    duplicated: u64,
    recovered: u64,
}

fn judge(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
    name: &str,
    repetition: Repetition,
) -> Result<Check, UnsuitableOperation> {
    for operation in operations {
        taken(operation)?;
    }
    let mut findings = Findings::new(operations);
    let mut spending = Spending::new(budget);
    let mut tally = Tally::default();
    let mut spent = None;
    for (key, members) in by_key(operations) {
        let mut queue = Queue {
            operations,
            key,
            repetition,
            elements: FxHashMap::default(),
            takers: 0,
            drained_perhaps: false,
            findings: &mut findings,
            tally: &mut tally,
        };
        if let Err(reason) = queue.judge(&members, &mut spending) {
            spent = Some(reason);
            break;
        }
    }
    let measurements = vec![
        measurement("attempted", tally.attempted),
        measurement("acknowledged", tally.acknowledged),
        measurement("came out", tally.out),
        measurement("lost", tally.lost),
        measurement("perhaps taken by crashed dequeues", tally.perhaps_taken),
        measurement("duplicated", tally.duplicated),
        measurement("recovered", tally.recovered),
    ];
    let lost = if tally.perhaps_taken == 0 { "none is lost" } else { "none is known to be lost" };
    let summary = format!("{} came out, {lost}", format_count(tally.out, "element"));
    let valid = VerdictBasis::new(tally.out, summary, "no element came out").with_unchecked(
        tally.perhaps_taken,
        "element",
        "that dequeues of unknown outcome may have taken",
    );
    Ok(findings.into_check(name, spent, valid, measurements))
}

/// The elements that an acknowledged operation removed.
fn taken(operation: &Operation) -> Result<&[Value], UnsuitableOperation> {
    let acknowledged = operation.outcome == Outcome::Ok;
    match (operation.f.as_str(), &operation.result) {
        ("enqueue", _) => Ok(&[]),
        ("dequeue" | "drain", _) if !acknowledged => Ok(&[]),
        ("dequeue" | "drain", Value::Null) => Ok(&[]),
        ("dequeue", element) => Ok(std::slice::from_ref(element)),
        ("drain", Value::List(elements)) => Ok(elements),
        _ => Err(UnsuitableOperation {
            index: operation.invoke_index,
            expected: "enqueue with an element, dequeue with its result, or drain with a list",
            got: format!(
                "{} {} -> {}",
                operation.f,
                format_truncated(&operation.invoked),
                format_truncated(&operation.result)
            ),
        }),
    }
}

/// Whether an operation left the queue empty, or found it so.
fn found_empty(operation: &Operation) -> bool {
    match (operation.f.as_str(), operation.outcome) {
        ("drain", Outcome::Ok) | ("dequeue", Outcome::Fail) => true,
        ("dequeue", Outcome::Ok) => operation.result.is_null(),
        _ => false,
    }
}

struct Queue<'a, 'f> {
    operations: &'a [Operation],
    key: Option<&'a Value>,
    repetition: Repetition,
    elements: FxHashMap<&'a Value, Element>,
    /// Number of dequeues with an unknown outcome; each may have removed one element.
    takers: u64,
    /// Whether a drain with an unknown outcome may have removed any number of elements.
    drained_perhaps: bool,
    findings: &'f mut Findings<'a>,
    tally: &'f mut Tally,
}

impl<'a> Queue<'a, '_> {
    fn judge(&mut self, members: &[usize], spending: &mut Spending<'_>) -> Result<(), String> {
        for &position in members {
            let operation = &self.operations[position];
            if operation.f == "enqueue" && operation.outcome == Outcome::Fail {
                self.elements.entry(&operation.invoked).or_default().failed = Some(position);
            }
        }
        let operations = self.operations;
        for moment in moments(operations, members) {
            spending.step(1, self.elements.capacity() * (size_of::<Element>() + 9))?;
            let (Moment::Invoked(position) | Moment::Completed(position)) = moment;
            let operation = &operations[position];
            match (operation.f.as_str(), moment, operation.outcome) {
                (_, _, Outcome::Fail) => {}
                ("enqueue", Moment::Invoked(_), _) => {
                    self.tally.attempted += 1;
                    self.elements.entry(&operation.invoked).or_default().asked += 1;
                }
                ("enqueue", Moment::Completed(_), Outcome::Ok) => {
                    self.tally.acknowledged += 1;
                    let element = self.elements.entry(&operation.invoked).or_default();
                    element.acknowledged += 1;
                    element.last_enqueue = Some(position);
                }
                ("dequeue", Moment::Invoked(_), Outcome::Info) => self.takers += 1,
                ("drain", Moment::Invoked(_), Outcome::Info) => self.drained_perhaps = true,
                (_, Moment::Completed(_), Outcome::Ok) => {
                    for element in taken(operation).unwrap_or(&[]) {
                        self.take(element, position);
                    }
                }
                (_, Moment::Invoked(_) | Moment::Completed(_), Outcome::Ok | Outcome::Info) => {}
            }
        }
        self.duplicates(members);
        self.lost(members);
        Ok(())
    }

    /// An element was removed at this moment, so it must have been inserted by now.
    fn take(&mut self, value: &'a Value, position: usize) {
        self.tally.out += 1;
        let element = self.elements.entry(value).or_default();
        let name = format_truncated(value);
        if element.asked == 0 {
            match element.failed {
                Some(failed) => {
                    self.findings.add(
                        "failed-enqueue-visible",
                        self.key,
                        &[failed, position],
                        || {
                            vec![
                                format!("A, the only enqueue of {name} by then, failed."),
                                format!("B took {name} out: what failed must have no effect."),
                            ]
                        },
                    );
                }
                None => self.findings.add("unexpected-element", self.key, &[position], || {
                    vec![format!(
                        "A took out {name}, and by the time it ended nobody had tried to put it in."
                    )]
                }),
            }
            return;
        }
        element.taken += 1;
        element.surplus = element.surplus.max(element.taken.saturating_sub(element.asked));
    }

    /// Reports elements that were removed more often than they can have been inserted.
    fn duplicates(&mut self, members: &[usize]) {
        let surplus: u64 = self.elements.values().map(|it| it.surplus).sum();
        self.tally.duplicated += surplus;
        if surplus == 0 || self.repetition == Repetition::Counted {
            return;
        }
        let mut takers: FxHashMap<&Value, Vec<usize>> = FxHashMap::default();
        for &position in members {
            for value in taken(&self.operations[position]).unwrap_or(&[]) {
                if self.elements[value].surplus > 0 {
                    takers.entry(value).or_default().push(position);
                }
            }
        }
        let mut takers: Vec<(&Value, Vec<usize>)> = takers.into_iter().collect();
        takers.sort_by_cached_key(|(_, positions)| positions.first().copied());
        for (value, mut positions) in takers {
            let (times, surplus) = (positions.len() as u64, self.elements[value].surplus);
            positions.truncate(4);
            let enqueue = self.elements[value].last_enqueue;
            let once = enqueue.filter(|_| self.elements[value].asked == 1);
            positions.splice(0..0, once);
            let came_out =
                format!("{} came out {}", format_truncated(value), format_count(times, "time"));
            self.findings.add("duplicate-element", self.key, &positions, || match once {
                Some(_) => vec![
                    format!("A put in {}, once, and nobody else did.", format_truncated(value)),
                    format!("But {came_out}: B took it, and so did C."),
                    "An element that is enqueued once may be dequeued only once.".to_owned(),
                ],
                None => vec![format!(
                    "{came_out}: {surplus} more than anybody had tried to put in by then."
                )],
            });
        }
    }

    /// Reports acknowledged elements that were never removed, except for those that crashed
    /// dequeues explain.
    fn lost(&mut self, members: &[usize]) {
        let mut missing: Vec<(&Value, usize, u64)> = self
            .elements
            .iter()
            .filter(|(_, it)| it.acknowledged > it.taken)
            .filter_map(|(value, it)| Some((*value, it.last_enqueue?, it.acknowledged - it.taken)))
            .collect();
        missing.sort_by_cached_key(|&(_, position, _)| position);
        self.tally.recovered += self
            .elements
            .values()
            .map(|it| it.taken.min(it.asked).saturating_sub(it.acknowledged))
            .sum::<u64>();
        let count: u64 = missing.iter().map(|(_, _, count)| count).sum();
        let explained = if self.drained_perhaps { count } else { count.min(self.takers) };
        self.tally.perhaps_taken += explained;
        self.tally.lost += count - explained;
        if count == explained {
            return;
        }
        let end = if members.iter().any(|&it| found_empty(&self.operations[it])) {
            "The history drains the queue, so the element was lost."
        } else {
            "No drain or dequeue found the queue empty: unless the test emptied it, the element may \
            still be there."
        };
        if explained == 0 {
            let dequeues = members.iter().filter(|&&it| self.operations[it].f != "enqueue").count();
            for (value, position, _) in missing {
                self.findings.add("lost-element", self.key, &[position], || {
                    vec![
                        format!("A put in {} and was acknowledged.", format_truncated(value)),
                        format!(
                            "None of the {} took it out, and none is of unknown outcome.",
                            format_count(dequeues as u64, "dequeue")
                        ),
                        end.to_owned(),
                    ]
                });
            }
            return;
        }
        let shown: Vec<usize> = missing.iter().map(|&(_, position, _)| position).take(4).collect();
        let takers = self.takers;
        self.findings.add("lost-element", self.key, &shown, || {
            let names: Vec<&Value> = missing.iter().map(|&(value, _, _)| value).collect();
            vec![
                format!(
                    "{} acknowledged and never came out: {}.",
                    if count == 1 { "1 element was".to_owned() } else { format!("{count} elements were") },
                    format_at_most(names.into_iter(), NAMED_MAX)
                ),
                format!(
                    "The {} of unknown outcome may have taken {explained} of them; at least {} lost.",
                    format_count(takers, "dequeue"),
                    if count - explained == 1 { "1 is".to_owned() } else { format!("{} are", count - explained) },
                ),
            ]
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::script::{
        anomaly_kinds, assert_proves_nothing, check_script, explanations, measurement_value,
    };

    #[track_caller]
    fn valid(text: &str) {
        let check = check_script(check_exactly_once, text);
        assert_eq!(check.verdict, Verdict::Valid, "{text}: {}", explanations(&check));
    }

    #[track_caller]
    fn invalid(text: &str, kind: &str) {
        let check = check_script(check, text);
        assert_eq!(check.verdict, Verdict::Invalid, "{text}");
        assert_eq!(anomaly_kinds(&check), [kind], "{text}: {}", explanations(&check));
    }

    #[test]
    fn what_goes_in_comes_out() {
        valid("0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue -> 2 ; 1 dequeue -> 1 ; 1 dequeue -> null");
        valid("0 enqueue 1 ; 0 enqueue 2 ; 1 drain -> [2,1]");
        invalid("0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue -> 2", "lost-element");
    }

    #[test]
    fn a_queue_that_was_not_drained_is_told() {
        let told =
            |text: &str| explanations(&check_script(check, text)).contains("may still be there");
        assert!(told("0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue -> 2"));
        assert!(!told("0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue -> 2 ; 1 dequeue -> null"));
    }

    #[test]
    fn what_nobody_put_in_does_not_come_out() {
        invalid("0 dequeue -> 7", "unexpected-element");
        invalid("0 enqueue 7 ! ; 0 dequeue -> 7", "failed-enqueue-visible");
        invalid("0 dequeue -> 7 ; 0 enqueue 7 ; 1 drain -> [7]", "unexpected-element");
        // The enqueue may have taken effect while the dequeue ran.
        valid("0 dequeue ... ; 1 enqueue 7 ; 0 ok -> 7");
        valid("0 enqueue 7 ! ; 0 enqueue 7 ; 0 dequeue -> 7");
    }

    #[test]
    fn an_enqueue_of_unknown_outcome_may_come_out_or_not() {
        valid("0 enqueue 1 ? ; 1 enqueue 2 ; 1 drain -> [2]");
        let check = check_script(check, "0 enqueue 1 ? ; 1 dequeue -> 1");
        assert_eq!(check.verdict, Verdict::Valid);
        assert_eq!(measurement_value(&check, "recovered"), 1.into());
    }

    #[test]
    fn a_dequeue_of_unknown_outcome_may_have_taken_one() {
        assert_proves_nothing(check, "0 enqueue 1 ; 1 dequeue ? ; 2 drain -> []");
        valid("0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue ? ; 2 drain -> [2]");
        valid("0 enqueue 1 ; 0 enqueue 2 ; 0 enqueue 3 ; 1 drain ? ; 2 drain -> [3]");
        invalid("0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue ? ; 2 drain -> []", "lost-element");
        invalid("0 enqueue 1 ; 1 dequeue ! ; 2 drain -> []", "lost-element");
    }

    #[test]
    fn duplicates_are_counted_or_forbidden() {
        let twice = "0 enqueue 1 ; 1 dequeue -> 1 ; 2 dequeue -> 1";
        let at_least_once = check_script(check, twice);
        assert_eq!(at_least_once.verdict, Verdict::Valid);
        assert_eq!(measurement_value(&at_least_once, "duplicated"), 1.into());
        let exactly_once = check_script(check_exactly_once, twice);
        assert_eq!(anomaly_kinds(&exactly_once), ["duplicate-element"]);
        valid("0 enqueue 1 ; 0 enqueue 1 ; 1 dequeue -> 1 ; 2 dequeue -> 1");
        valid("0 enqueue 1 ; 0 enqueue 1 ? ; 1 dequeue -> 1 ; 2 dequeue -> 1");
    }

    #[test]
    fn a_duplicate_is_told_with_what_was_put_in() {
        let check =
            check_script(check_exactly_once, "0 enqueue 1 ; 1 dequeue -> 1 ; 2 dequeue -> 1");
        let told = explanations(&check);
        for expected in [
            "A: enqueue 1",
            "A put in 1, once, and nobody else did.",
            "But 1 came out 2 times: B took it, and so did C.",
        ] {
            assert!(told.contains(expected), "{told}");
        }
    }

    #[test]
    fn each_key_is_a_queue() {
        invalid("0 @a enqueue 1 ; 1 @b dequeue ? ; 2 @a drain -> []", "lost-element");
    }

    #[test]
    fn how_many_are_lost_is_told() {
        let check = check_script(check, "0 enqueue 1 ; 0 enqueue 2 ; 1 dequeue ? ; 2 drain -> []");
        expect_test::expect![[r#"
            lost-element
              A: enqueue 1
              B: enqueue 2
              2 elements were acknowledged and never came out: 1, 2.
              The 1 dequeue of unknown outcome may have taken 1 of them; at least 1 is lost.
        "#]]
        .assert_eq(&explanations(&check));
    }
}
