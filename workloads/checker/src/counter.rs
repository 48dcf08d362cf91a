//! Counters: every read must lie between the sum of the certain additions and that of the possible
//! ones.
//!
//! This is Jepsen's `checker/counter`, with decrements, other initial values and several keys. The
//! bounds are necessary for linearizability, but not sufficient: two reads within their bounds may
//! still contradict each other.

use history::plural::format_count;
use history::{Operation, Outcome, Value};

use super::bounds::Bounds;
use super::findings::{Findings, Spending, VerdictBasis, format_truncated, measurement};
use super::order::{Moment, by_key, moments};
use crate::model::{Initial, UnsuitableOperation};
use crate::{Budget, Check, CheckOptions};

/// The effect of an operation on a counter.
#[derive(Clone, Copy)]
enum Action {
    Add(i64),
    Read,
}

/// The state when a read began.
#[derive(Clone, Copy)]
struct Begun {
    position: usize,
    since: u64,
    /// The last acknowledged addition.
    last: Option<usize>,
}

/// A read, with the initial values that could explain it.
#[derive(Clone, Copy)]
struct Demand {
    position: usize,
    from: i128,
    to: i128,
}

/// Checks that each counter stays within its bounds.
///
/// Operations: `add` (an integer), `increment` and `decrement` (by 1, or by their value), `read`.
/// Counters start at 0, at the given initial value, or at an unknown value (`any`).
pub(super) fn check(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let start = match &options.initial {
        None | Some(Initial::Value(Value::Null)) => Some(0),
        Some(Initial::Value(value)) => value.as_i64(),
        Some(Initial::Any) => None,
    };
    let actions: Vec<Action> = operations.iter().map(action).collect::<Result<_, _>>()?;
    let mut judge = Judge {
        operations,
        actions: &actions,
        start,
        findings: Findings::new(operations),
        reads: 0,
    };
    let mut spending = Spending::new(budget);
    let held = actions.len() * size_of::<Action>();
    let mut spent = None;
    for (key, members) in by_key(operations) {
        if let Err(reason) = judge.key(key, &members, held, &mut spending) {
            spent = Some(reason);
            break;
        }
    }
    let reads = judge.reads;
    let measurements = vec![
        measurement("reads", reads),
        measurement("reads too low", judge.findings.count("counter-too-low")),
        measurement("reads too high", judge.findings.count("counter-too-high")),
    ];
    let summary = format!("{} within bounds", format_count(reads, "read"));
    // Additions alone are valid, as the published verdicts of such histories say.
    let has_only_additions = actions.iter().all(|action| matches!(action, Action::Add(_)));
    let compared = if has_only_additions { actions.len() as u64 } else { reads };
    let valid =
        VerdictBasis::new(compared, summary, "no read succeeded").without_unread_keys(operations);
    Ok(judge.findings.into_check("counter-bounds", spent, valid, measurements))
}

fn action(operation: &Operation) -> Result<Action, UnsuitableOperation> {
    let amount = || match (&operation.invoked, operation.f.as_str()) {
        (Value::Null, "increment" | "decrement") => Some(1),
        // Otherwise the amount could not be negated, or sums might overflow.
        (Value::Int(amount), _) => Some(*amount).filter(|it| *it != i64::MIN),
        _ => None,
    };
    let action = match operation.f.as_str() {
        "add" | "increment" => amount().map(Action::Add),
        "decrement" => amount().map(|amount| Action::Add(-amount)),
        "read" if operation.outcome != Outcome::Ok || operation.result.as_i64().is_some() => {
            Some(Action::Read)
        }
        _ => None,
    };
    action.ok_or_else(|| UnsuitableOperation {
        index: operation.invoke_index,
        expected: "add, increment or decrement with an integer, or read with an integer result",
        got: format!(
            "{} {} -> {}",
            operation.f,
            format_truncated(&operation.invoked),
            format_truncated(&operation.result)
        ),
    })
}

struct Judge<'a> {
    operations: &'a [Operation],
    actions: &'a [Action],
    /// The initial value; none if it is unknown.
    start: Option<i64>,
    findings: Findings<'a>,
    reads: u64,
}

impl<'a> Judge<'a> {
    fn key(
        &mut self,
        key: Option<&Value>,
        members: &[usize],
        held: usize,
        spending: &mut Spending<'_>,
    ) -> Result<(), String> {
        let mut bounds = Bounds::default();
        let mut open: Vec<Begun> = Vec::new();
        let mut last = None;
        // With an unknown initial value: the reads that restrict it most.
        let mut highest: Option<Demand> = None;
        let mut lowest: Option<Demand> = None;
        for (now, moment) in (0_u64..).zip(moments(self.operations, members)) {
            spending.step(1, held + members.len() * 96)?;
            let (Moment::Invoked(position) | Moment::Completed(position)) = moment;
            let operation = &self.operations[position];
            if operation.outcome == Outcome::Fail {
                continue;
            }
            let acknowledged = operation.outcome == Outcome::Ok;
            match (self.actions[position], moment) {
                (Action::Add(amount), Moment::Invoked(_)) => bounds.on_invoked(now, amount),
                (Action::Add(amount), Moment::Completed(_)) if acknowledged => {
                    bounds.on_acknowledged(now, amount);
                    last = Some(position);
                }
                (Action::Read, Moment::Invoked(_)) if acknowledged => {
                    bounds.record_read_start(now);
                    open.push(Begun { position, since: now, last });
                }
                (Action::Read, Moment::Completed(_)) if acknowledged => {
                    let begun = open.iter().position(|begun| begun.position == position);
                    let begun = open.swap_remove(begun.expect("a completion has an invocation"));
                    self.reads += 1;
                    let value = i128::from(operation.result.as_i64().unwrap_or(0));
                    let (low, high) = bounds.range_since(begun.since);
                    match self.start.map(i128::from) {
                        Some(start) if value < start + low => {
                            self.too_low(key, begun, start + low, value);
                        }
                        Some(start) if value > start + high => {
                            self.too_high(key, position, members, start + high, value);
                        }
                        Some(_) => {}
                        None => {
                            let demand = Demand { position, from: value - high, to: value - low };
                            if highest.is_none_or(|it| demand.from > it.from) {
                                highest = Some(demand);
                            }
                            if lowest.is_none_or(|it| demand.to < it.to) {
                                lowest = Some(demand);
                            }
                            self.contradiction(key, &mut highest, &mut lowest);
                        }
                    }
                }
                (_, Moment::Completed(_)) | (Action::Read, Moment::Invoked(_)) => {}
            }
        }
        Ok(())
    }

    fn too_low(&mut self, key: Option<&Value>, begun: Begun, least: i128, value: i128) {
        let operations = self.operations;
        let involved: Vec<usize> = std::iter::once(begun.position).chain(begun.last).collect();
        self.findings.add("counter-too-low", key, &involved, || {
            let mut words = vec![format!("A read {value}.")];
            let began = operations[begun.position].invoke_index;
            words.push(format!(
                "By event {began}, where A began, the acknowledged additions put the counter at \
                 {least} or more, even if no operation of unknown outcome took effect."
            ));
            if begun.last.is_some() {
                words.push(
                    "B was the last addition that was acknowledged before A began.".to_owned(),
                );
            }
            words.push(format!("A is too low by at least {}.", least - value));
            words
        });
    }

    fn too_high(
        &mut self,
        key: Option<&Value>,
        position: usize,
        members: &[usize],
        most: i128,
        value: i128,
    ) {
        let operations = self.operations;
        let actions = self.actions;
        self.findings.add("counter-too-high", key, &[position], || {
            let mut words = vec![
                format!("A read {value}."),
                format!(
                    "By the time A ended, the attempted additions put the counter at {most} or \
                     less, even if every operation of unknown outcome took effect."
                ),
                format!("A is too high by at least {}.", value - most),
            ];
            let mut failed = members.iter().filter(|&&it| {
                let earlier = operations[it].invoke_index < operations[position].invoke_index;
                operations[it].outcome == Outcome::Fail
                    && earlier
                    && matches!(actions[it], Action::Add(amount) if i128::from(amount) == value - most)
            });
            if let Some(&failed) = failed.next_back() {
                words.push(format!(
                    "One possible cause is the addition of exactly that amount by process {} (event {}), which \
                    had failed. Another is an addition that was applied twice.",
                    operations[failed].process, operations[failed].invoke_index
                ));
            }
            words
        });
    }

    /// With an unknown initial value: reports two reads that no initial value explains, and then
    /// starts again.
    fn contradiction(
        &mut self,
        key: Option<&Value>,
        highest: &mut Option<Demand>,
        lowest: &mut Option<Demand>,
    ) {
        let (Some(high), Some(low)) = (*highest, *lowest) else { return };
        if high.from <= low.to {
            return;
        }
        let kind =
            if high.position > low.position { "counter-too-high" } else { "counter-too-low" };
        let mut involved = [high.position, low.position];
        // The range of a read is never empty: `from` is at most `to`.
        involved.sort_unstable();
        let (first, second) = if high.position < low.position { ("A", "B") } else { ("B", "A") };
        self.findings.add(kind, key, &involved, || {
            vec![
                format!(
                    "{first} is possible only if the counter started at {} or more.",
                    high.from
                ),
                format!("{second} is possible only if it started at {} or less.", low.to),
                "Both cannot be true.".to_owned(),
            ]
        });
        *highest = None;
        *lowest = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::script::{
        anomaly_kinds, assert_proves_nothing, check_script, explanations, judged_with,
        measurement_value, options,
    };

    #[track_caller]
    fn valid(text: &str) {
        let check = check_script(check, text);
        assert_eq!(check.verdict, Verdict::Valid, "{text}: {}", explanations(&check));
    }

    #[track_caller]
    fn invalid(text: &str, kind: &str) {
        let check = check_script(check, text);
        assert_eq!(check.verdict, Verdict::Invalid, "{text}");
        assert_eq!(anomaly_kinds(&check), [kind], "{text}");
    }

    #[test]
    fn a_read_sees_what_was_acknowledged() {
        valid("0 add 2 ; 1 read -> 2");
        invalid("0 add 2 ; 1 read -> 1", "counter-too-low");
        invalid("0 add 2 ; 1 read -> 3", "counter-too-high");
    }

    #[test]
    fn a_read_may_or_may_not_see_what_runs_beside_it() {
        for seen in [0, 2] {
            valid(&format!("0 add 2 | 1 read -> {seen}"));
            valid(&format!("0 add 2 ? ; 1 read -> {seen}"));
            valid(&format!("0 add 2 ... ; 1 read -> {seen}"));
        }
        invalid("0 add 2 | 1 read -> 4", "counter-too-high");
    }

    #[test]
    fn a_crashed_addition_may_take_effect_late() {
        valid("0 add 2 ? ; 1 read -> 0 ; 1 read -> 2");
    }

    #[test]
    fn a_failed_addition_is_not_seen() {
        valid("0 add 2 ! ; 1 read -> 0");
        let check = check_script(check, "0 add 2 ! ; 1 read -> 2");
        assert!(explanations(&check).contains("had failed"), "{}", explanations(&check));
    }

    #[test]
    fn decrements_count_downwards() {
        valid("0 add 5 ; 0 decrement 2 ; 1 read -> 3");
        valid("0 add 5 ; 0 decrement 2 ? ; 1 read -> 5 ; 1 read -> 3");
        invalid("0 add 5 ; 0 decrement 2 ; 1 read -> 4", "counter-too-high");
        invalid("0 add 5 ; 0 add -2 ; 1 read -> 2", "counter-too-low");
        valid("0 increment ; 0 increment ; 0 decrement ; 1 read -> 1");
    }

    #[test]
    fn each_key_is_a_counter() {
        valid("0 @x add 2 ; 1 @y read -> 0 ; 1 @x read -> 2");
        invalid("0 @x add 2 ; 1 @y read -> 2", "counter-too-high");
    }

    #[test]
    fn a_history_without_reads_is_valid_unless_some_were_tried() {
        valid("0 add 1 ; 0 add 1");
        assert_proves_nothing(check, "0 add 1 ; 0 read !");
    }

    #[test]
    fn the_start_can_be_given_or_unknown() {
        let with = |initial, text| {
            judged_with(check, &CheckOptions { initial: Some(initial), ..options() }, text)
        };
        assert_eq!(with(Initial::Value(7.into()), "0 read -> 7").verdict, Verdict::Valid);
        assert_eq!(with(Initial::Value(7.into()), "0 read -> 0").verdict, Verdict::Invalid);
        assert_eq!(
            with(Initial::Any, "0 read -> 9 ; 0 add 1 ; 0 read -> 10").verdict,
            Verdict::Valid
        );
        let check = with(Initial::Any, "0 read -> 9 ; 0 add 1 ; 0 read -> 9");
        assert_eq!(anomaly_kinds(&check), ["counter-too-low"]);
        let check = with(Initial::Any, "0 read -> 9 ; 0 add 1 ; 0 read -> 11");
        assert_eq!(anomaly_kinds(&check), ["counter-too-high"]);
    }

    #[test]
    fn all_reads_out_of_bounds_are_counted() {
        let text = vec!["0 read -> 1"; 20].join(" ; ");
        let check = check_script(check, &text);
        assert_eq!(measurement_value(&check, "reads too high"), 20.into());
        assert_eq!(check.anomalies.len(), 8);
    }

    #[test]
    fn other_operations_are_refused() {
        let history = crate::script::parse_script("0 add \"x\"");
        assert!(check(&history, &options(), &crate::linearizable::Unlimited).is_err());
    }
}
