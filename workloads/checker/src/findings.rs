//! Shared by the checkers that look for anomalies: a limited list of findings, and texts for
//! operations.

use std::collections::BTreeMap;

use history::plural::{count, format_count};
use history::{EventKind, Operation, Outcome, Value};

use crate::order::by_key;
use crate::{Anomaly, Budget, Check, CounterexampleOperation, Measurement, Verdict};

/// Maximum number of anomalies of a kind that are shown; further ones are only counted.
pub(super) const SHOWN_MAX: usize = 8;
/// Maximum number of characters of a value that are shown.
const VALUE_CHARS: usize = 60;
/// Number of steps between two checks of the budget.
const STEPS_PER_QUESTION: u64 = 4096;

/// The basis of a valid verdict: how many results were compared, and what was not checked.
pub(super) struct VerdictBasis {
    compared: u64,
    claim: String,
    lack: &'static str,
    left_out: Vec<String>,
}

impl VerdictBasis {
    /// `claim` is the summary if `compared` results could have been wrong and were not. If there
    /// were none, `lack` is the reason for an unknown verdict.
    pub(super) fn new(compared: u64, claim: String, lack: &'static str) -> VerdictBasis {
        VerdictBasis { compared, claim, lack, left_out: Vec::new() }
    }

    /// Notes things that were not checked, for example 3 of `noun` "key" with `which` "without a read".
    pub(super) fn with_unchecked(mut self, count: u64, noun: &str, which: &str) -> VerdictBasis {
        if count > 0 {
            self.left_out.push(format!("{} {which}", format_count(count, noun)));
        }
        self
    }

    /// Notes, as not checked, the operations that have none of these functions.
    pub(super) fn without_others(
        self,
        operations: &[Operation],
        functions: &[&str],
    ) -> VerdictBasis {
        let others = operations.iter().filter(|other| !functions.contains(&other.f.as_str()));
        self.with_unchecked(others.count() as u64, "operation", "of other functions")
    }

    /// Notes, as not checked, the keys on which no read succeeded.
    pub(super) fn without_unread_keys(self, operations: &[Operation]) -> VerdictBasis {
        let is_read = |&position: &usize| {
            operations[position].f == "read" && operations[position].outcome == Outcome::Ok
        };
        let keys = by_key(operations);
        let unread = keys.iter().filter(|(_, members)| !members.iter().any(is_read));
        self.with_unchecked(unread.count() as u64, "key", "without a read")
    }

    fn summary(self, operations: &[Operation]) -> String {
        let mut summary = self.claim + &describe_unanswered(operations);
        if !self.left_out.is_empty() {
            summary += &format!("; left out: {}", self.left_out.join(", "));
        }
        summary
    }
}

/// The end of the summary of a valid history: the operations that returned nothing to compare, such
/// as `; of 20 operations 3 had no effect and 1 has an unknown outcome`. Empty if there are none.
pub(super) fn describe_unanswered(operations: &[Operation]) -> String {
    let with = |outcome| operations.iter().filter(|other| other.outcome == outcome).count() as u64;
    let failed = with(Outcome::Fail);
    let unknown = with(Outcome::Info);
    let has = if unknown == 1 { "has" } else { "have" };
    let parts = [
        (failed > 0).then(|| format!("{} had no effect", count(failed))),
        (unknown > 0).then(|| format!("{} {has} an unknown outcome", count(unknown))),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() {
        return String::new();
    }
    format!("; of {} {}", format_count(operations.len() as u64, "operation"), parts.join(" and "))
}

/// The anomalies found in `operations`.
pub(crate) struct Findings<'a> {
    operations: &'a [Operation],
    counts: BTreeMap<&'static str, u64>,
    shown: Vec<Anomaly>,
}

impl<'a> Findings<'a> {
    /// An empty list.
    pub(super) fn new(operations: &'a [Operation]) -> Self {
        Self { operations, counts: BTreeMap::new(), shown: Vec::new() }
    }

    /// Adds an anomaly that is shown by the operations at the positions `involved`.
    ///
    /// `words` returns the explanation, and is called only if the anomaly is shown. It calls the
    /// operations A, B and so on, in the order of `involved`.
    pub(super) fn add(
        &mut self,
        kind: &'static str,
        key: Option<&Value>,
        involved: &[usize],
        words: impl FnOnce() -> Vec<String>,
    ) {
        self.add_told(kind, key, involved, &[], text, words);
    }

    /// Like `add`, with given texts for the operations. Those at the positions `wrong` of
    /// `involved` contradict the others.
    pub(super) fn add_told(
        &mut self,
        kind: &'static str,
        key: Option<&Value>,
        involved: &[usize],
        wrong: &[usize],
        text: impl Fn(&Operation) -> String,
        words: impl FnOnce() -> Vec<String>,
    ) {
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        if *count > SHOWN_MAX as u64 {
            return;
        }
        let operations = involved
            .iter()
            .enumerate()
            .map(|(number, &position)| {
                let operation = &self.operations[position];
                evidence(label(number), text(operation), operation)
            })
            .collect();
        self.shown.push(Anomaly {
            kind: kind.to_owned(),
            key: key.cloned(),
            operations,
            edges: Vec::new(),
            wrong: wrong.to_vec(),
            explanation: words(),
        });
    }

    /// Number of anomalies of this kind, shown or not.
    pub(super) fn count(&self, kind: &str) -> u64 {
        self.counts.get(kind).copied().unwrap_or(0)
    }

    /// The check: invalid if there are anomalies, else unknown if `spent` names an exhausted
    /// budget or nothing was compared, else valid.
    pub(super) fn into_check(
        self,
        name: &str,
        spent: Option<String>,
        valid: VerdictBasis,
        measurements: Vec<Measurement>,
    ) -> Check {
        #[cfg(test)]
        crate::anomaly_kinds::assert_listed(name, &self.shown);
        let (verdict, summary, reason) = match (spent, self.counts.is_empty()) {
            (spent, false) => (Verdict::Invalid, self.summary(), spent),
            (Some(spent), true) => (Verdict::Unknown, format!("not decided: {spent}"), Some(spent)),
            (None, true) if valid.compared == 0 => {
                let summary = format!("nothing was compared{}", crate::vacuous::NOTHING_PROVED);
                (Verdict::Unknown, summary, Some(valid.lack.to_owned()))
            }
            (None, true) => (Verdict::Valid, valid.summary(self.operations), None),
        };
        Check { reason, anomalies: self.shown, measurements, ..Check::new(name, verdict, summary) }
    }

    /// The check, for a checker that has found an anomaly.
    pub(super) fn into_invalid(self, name: &str) -> Check {
        let summary = self.summary();
        Check { anomalies: self.shown, ..Check::new(name, Verdict::Invalid, summary) }
    }

    /// A summary such as `found 2 lost-element, 1 duplicate-element`.
    fn summary(&self) -> String {
        let counts: Vec<String> =
            self.counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        format!("found {}", counts.join(", "))
    }
}

/// The label of the `number`th operation: A, B, ..., Z, A1, B1, ...
pub fn label(number: usize) -> String {
    let letter = char::from(b'A' + u8::try_from(number % 26).expect("less than 26"));
    match number / 26 {
        0 => letter.to_string(),
        round => format!("{letter}{round}"),
    }
}

fn evidence(label: String, text: String, operation: &Operation) -> CounterexampleOperation {
    CounterexampleOperation {
        label,
        process: operation.process,
        node: operation.node.as_ref().map(ToString::to_string),
        f: operation.f.to_string(),
        text,
        outcome: match operation.outcome {
            Outcome::Ok => EventKind::Ok,
            Outcome::Fail => EventKind::Fail,
            Outcome::Info => EventKind::Info,
        },
        invoke_index: operation.invoke_index,
        invoke_time: operation.invoke_time,
        complete_time: operation.complete_time.filter(|_| operation.outcome == Outcome::Ok),
    }
}

/// An operation in words, such as `add 3`, `read -> [1,2]` or `add 3 (unknown outcome)`.
pub(super) fn text(operation: &Operation) -> String {
    let argument = match &operation.invoked {
        Value::Null => String::new(),
        value => format!(" {}", format_truncated(value)),
    };
    let f = &operation.f;
    match operation.outcome {
        Outcome::Ok if operation.result == operation.invoked && !operation.invoked.is_null() => {
            format!("{f}{argument}")
        }
        Outcome::Ok if operation.result.is_null() => format!("{f}{argument} -> nothing"),
        Outcome::Ok if operation.invoked.is_null() => {
            format!("{f} -> {}", format_truncated(&operation.result))
        }
        Outcome::Ok => format!("{f}{argument} -> {}", format_truncated(&operation.result)),
        Outcome::Fail => format!("{f}{argument} (failed)"),
        Outcome::Info => format!("{f}{argument} (unknown outcome)"),
    }
}

/// Formats a value, and cuts it if it is long.
pub(super) fn format_truncated(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(VALUE_CHARS) {
        Some((cut, _)) => format!("{}... ({} characters)", &text[..cut], text.chars().count()),
        None => text,
    }
}

/// Formats at most `limit` values, and the number of the others.
pub(super) fn format_at_most<'v>(
    values: impl ExactSizeIterator<Item = &'v Value>,
    limit: usize,
) -> String {
    let total = values.len();
    let mut words: Vec<String> = values.take(limit).map(format_truncated).collect();
    if total > limit {
        words.push(format!("and {} more", total - limit));
    }
    words.join(", ")
}

/// A measurement of a check.
pub(super) fn measurement(name: &str, value: impl Into<Value>) -> Measurement {
    Measurement { name: name.to_owned(), value: value.into() }
}

/// Checks the budget at intervals.
pub(super) struct Spending<'a> {
    budget: &'a dyn Budget,
    steps: u64,
}

impl<'a> Spending<'a> {
    /// Starts to count steps against `budget`.
    pub(super) fn new(budget: &'a dyn Budget) -> Self {
        Self { budget, steps: 0 }
    }

    /// Counts `steps`. The error names the exhausted budget. `bytes` is the memory in use.
    pub(super) fn step(&mut self, steps: usize, bytes: usize) -> Result<(), String> {
        let before = self.steps / STEPS_PER_QUESTION;
        self.steps += steps as u64;
        if self.steps / STEPS_PER_QUESTION == before {
            return Ok(());
        }
        self.budget.exhausted(bytes).map_or(Ok(()), Err)
    }
}
